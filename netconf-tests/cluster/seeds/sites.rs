//! Seeds at one of two sites (PROTOCOL G7).

use super::{await_log, await_members, lose_volume, seeds, start, start_learners};
use crate::cluster::takeover::take_over;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use std::time::Duration;

/// Waits until a member at west knows this many members, of which only those at west vote.
#[track_caller]
fn await_west(cluster: &Cluster, count: usize) {
    eventually("the members", || {
        let members = cluster.nodes[3].try_status()?["member"].as_array()?.clone();
        let is_right = members
            .iter()
            .all(|it| it["site"].is_string() && (it["voting"] == true) == (it["site"] == "west"));
        (is_right && members.len() == count).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn the_votes_stay_at_their_site_through_maintenance_and_lost_volumes() {
    let mut cluster = seeds(4);
    cluster.nodes.iter_mut().for_each(|it| it.agent.settings().file += "site = 'east'\n");
    start(&mut cluster, &[0, 1, 2]);
    await_members(&cluster, 3);
    cluster.file += "site = 'west'\n";
    start_learners(&mut cluster, 2);
    eventually("the flip", || {
        let output = cluster.nodes[3].try_cluster_command(&["flip", "--to", "west"]);
        output.status.success().then_some(())
    });

    // The third node of the site has missed the flip.
    start_learners(&mut cluster, 1);
    await_west(&cluster, 6);

    for round in 1..=2 {
        (0..3).for_each(|node| cluster.nodes[node].agent.kill());
        await_west(&cluster, 3);

        lose_volume(&mut cluster.nodes[3 + round]);
        start(&mut cluster, &[3 + round]);
        cluster.await_role(3 + round, "voter");

        start(&mut cluster, &[0, 1, 2]);
        await_west(&cluster, 6);
        cluster.session(0).edit("running", &routes([round.try_into().unwrap()])).ok();
        (0..3).for_each(|node| assert_eq!(cluster.nodes[node].status()["role"], "learner"));
    }

    assert_eq!(cluster.nodes[3].status()["voting-site"], "west");
    let output = cluster.nodes[3].cluster_command(&["set", "node-0", "--role", "voter"]);
    assert!(output.contains("has forgotten the voting site west"), "{output}");
    assert!(cluster.nodes[3].status()["voting-site"].is_null());
}

#[test]
#[ignore = "slow"]
fn a_removed_site_keeps_serving_its_data_until_somebody_can_admit_it() {
    let mut cluster = seeds(4);
    cluster.nodes.iter_mut().for_each(|it| it.agent.settings().file += "site = 'east'\n");
    start(&mut cluster, &[0, 1, 2]);
    await_members(&cluster, 3);
    cluster.file += "site = 'west'\n";
    start_learners(&mut cluster, 3);
    eventually("the flip", || {
        let output = cluster.nodes[3].try_cluster_command(&["flip", "--to", "west"]);
        output.status.success().then_some(())
    });
    cluster.session(3).edit("running", &routes([1])).ok();
    cluster.await_same_data();

    (0..3).for_each(|node| assert!(cluster.nodes[node].agent.terminate().success()));
    await_west(&cluster, 3);
    (4..6).for_each(|node| cluster.nodes[node].agent.kill());
    (0..3).for_each(|node| cluster.nodes[node].agent.spawn());

    // A member would believe its removal after 2 s.
    await_log(&cluster.nodes[0], "removed");
    std::thread::sleep(Duration::from_secs(6));
    for node in &cluster.nodes[..3] {
        assert_eq!(node.status()["revision"], 1);
    }

    cluster.nodes[3].agent.kill();
    let lost = cluster.nodes[1..].iter().flat_map(|node| ["--lost", &node.name]);
    take_over(&cluster.nodes[0], &Vec::from_iter(["takeover"].into_iter().chain(lost)));
    assert_eq!(read_ids(&mut cluster.session(0)), [1].into());
}
