//! Members with different versions of the program work together.

use super::load::{check_ledgers, under_load};
use crate::support::agent::instead;
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Changes that clients make before the next event.
const CHANGES: u64 = 50;

/// Waits until clients have made some changes on the members that run now.
pub(super) fn await_changes(cluster: &Cluster) {
    let node = cluster.running()[0];
    let revision = || cluster.nodes[node].try_status()?["revision"].as_u64();
    let before = eventually("a revision", revision);
    eventually("changes", || (revision()? >= before + CHANGES).then_some(()));
}

/// Ends a member and starts it with this runner. Then the leader crashes, so that members of both
/// versions lead.
pub(super) fn change_version(cluster: &mut Cluster, node: usize, runner: Vec<String>) {
    let agent = &mut cluster.nodes[node].agent;
    assert!(agent.terminate().success());
    agent.settings().runner = runner;
    agent.run();
    await_changes(cluster);
    let leader = cluster.leader();
    cluster.nodes[leader].agent.kill();
    await_changes(cluster);
    cluster.nodes[leader].agent.run();

    let validate = "<validate><source><running/></source></validate>";
    eventually("a validation", || cluster.session(node).request(validate).is_ok().then_some(()));
}

/// Until the upgrade is finished, each member can go back to the earlier version.
#[test]
#[ignore = "tools/check --long builds the earlier program, and names it in QUORATE_TEST_EARLIER"]
fn members_are_upgraded_one_after_the_other_while_clients_write() {
    let earlier = std::env::var("QUORATE_TEST_EARLIER").expect("QUORATE_TEST_EARLIER");
    let output = std::process::Command::new(&earlier).arg("--version").output().unwrap();
    let earlier_version = str::from_utf8(&output.stdout).unwrap().split_whitespace().nth(1);
    let newest = Cluster::start(1).nodes[0].status()["feature-level"].clone();
    assert!(newest.is_number(), "{newest}");

    let places = (0..3).map(|_| (free_address(), instead(&earlier)));
    let mut cluster = Cluster::start_at(places);
    let has_lower_level = cluster.nodes[0].status()["feature-level"] != newest;
    let ledgers = under_load(&mut cluster, |cluster| {
        change_version(cluster, 0, Vec::new());
        change_version(cluster, 1, Vec::new());
        await_versions(cluster, [Some(VERSION), Some(VERSION), earlier_version]);
        change_version(cluster, 0, instead(&earlier));
        change_version(cluster, 0, Vec::new());

        // While the last earlier program is stopped, a new one leads and gives the answer.
        assert!(cluster.nodes[2].agent.terminate().success());
        await_changes(cluster);
        if has_lower_level {
            let refusal = cluster.nodes[0].refused_command(&["finish-upgrade"]);
            assert!(
                refusal.contains(&format!("does not support feature level {newest}")),
                "{refusal}"
            );
        }
        cluster.nodes[2].agent.run();

        change_version(cluster, 2, Vec::new());
        let leader = cluster.leader();
        cluster.nodes[leader].cluster_command(&["finish-upgrade"]);
        await_changes(cluster);
    });
    check_ledgers(&cluster, &ledgers);
    for node in &cluster.nodes {
        let status = node.status();
        assert_eq!(
            (&status["feature-level"], status["access-control"].as_str()),
            (&newest, Some("enforced"))
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_status_shows_the_version_of_each_connected_member() {
    let mut cluster = Cluster::start(3);
    await_versions(&cluster, [Some(VERSION); 3]);

    cluster.nodes[2].agent.kill();
    await_versions(&cluster, [Some(VERSION), Some(VERSION), None]);

    cluster.nodes[2].agent.run();
    await_versions(&cluster, [Some(VERSION); 3]);
}

/// Waits until the first two members show these versions.
fn await_versions(cluster: &Cluster, expected: [Option<&str>; 3]) {
    for node in &cluster.nodes[..2] {
        eventually("the versions", || {
            let status = node.try_status()?;
            let versions = status["member"].as_array()?.iter().map(|it| it["version"].as_str());
            versions.eq(expected).then_some(())
        });
    }
}
