//! The address after a takeover on the wrong side (PROTOCOL T11).

use super::Site;
use crate::cluster::takeover::take_over;
use crate::support::alarms::{await_no_alarm, await_second_cluster};
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};

#[track_caller]
fn await_holders(site: &Site, expected: &[usize]) {
    eventually(&format!("the holders {expected:?}"), || {
        let holds = |node| site.shell(node, "ip address").contains("10.77.0.100");
        (0..3).all(|node| holds(node) == expected.contains(&node)).then_some(())
    });
}

#[test]
#[ignore = "slow, needs namespaces"]
fn only_one_of_two_clusters_keeps_the_address_when_they_meet() {
    let mut site = Site::start("10.77.0.100/24");
    site.cluster.await_role(2, "voter");
    site.cluster.session(0).edit("running", &routes([1])).ok();

    // With one voter, no election moves the address on a busy machine.
    site.cluster.nodes[0].cluster_command(&["set", "node-1", "node-2", "--role", "learner"]);
    await_holders(&site, &[0]);
    site.bridge.network.isolate(&[2]);
    take_over(&site.cluster.nodes[2], &["takeover", "--lost", "node-0", "--lost", "node-1"]);
    site.cluster.session(0).edit("running", &routes([2])).ok();
    await_holders(&site, &[0, 2]);

    site.bridge.network.heal();
    for node in &site.cluster.nodes {
        await_second_cluster(&node.agent, "--discard-local-data");
    }
    await_holders(&site, &[0]);

    // The leader that yields the address does not blame its `quorate attend`.
    let alarms = eventually("a split that has lasted longer than a failover", || {
        let alarms = site.cluster.nodes[2].try_status()?["alarm"].take();
        (alarms[0]["age"].as_u64()? >= 7).then_some(alarms)
    });
    assert!(!alarms.to_string().contains("attend"), "{alarms}");

    // The others no longer connect to a member that they have removed.
    site.bridge.network.isolate(&[2]);
    site.cluster.nodes[0].cluster_command(&["remove", "node-2"]);
    await_no_alarm(&site.cluster.nodes[0].agent, "second-cluster");
    await_holders(&site, &[0, 2]);
    site.bridge.network.heal();
    await_second_cluster(&site.cluster.nodes[0].agent, "--discard-local-data");
    await_holders(&site, &[0]);

    site.cluster.nodes[2].agent.kill();
    site.cluster.join_again(2, 0);
    assert_eq!(read_ids(&mut site.cluster.session(2)), [1, 2].into());
}
