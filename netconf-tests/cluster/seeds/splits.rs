//! Seeds stay one cluster, or say that they are two (PROTOCOL G1, G6, T10).

use super::{await_log, await_members, formed, lose_volume, start, start_learners};
use crate::support::alarms::{await_alarm, await_no_alarm, await_second_cluster};
use crate::support::eventually;
use crate::support::routes::routes;
use std::fs;

#[test]
#[ignore = "slow"]
fn seeds_that_return_after_a_takeover_with_newer_changes_join_only_by_a_command() {
    let mut cluster = formed(300);
    cluster.session(2).edit("running", &routes([1])).ok();
    cluster.nodes[2].agent.kill();
    eventually("a write", || {
        cluster.session(0).edit("running", &routes([2])).is_ok().then_some(())
    });
    cluster.nodes[..2].iter_mut().for_each(|node| node.agent.kill());
    start(&mut cluster, &[2]);
    let takeover = ["takeover", "--lost", "node-0", "--lost", "node-1", "--yes"];
    eventually("the takeover", || {
        cluster.nodes[2].try_cluster_command(&takeover).status.success().then_some(())
    });
    await_alarm(
        &cluster.nodes[2].agent,
        "too-few-voters",
        "major cluster: *(1) than seeds (3)*\n*\n*",
    );

    start(&mut cluster, &[0, 1]);
    for node in &cluster.nodes {
        await_second_cluster(&node.agent, "quorate cluster rejoin --yes");
    }
    cluster.session(0).holds("running", &routes([1, 2]));

    for node in &cluster.nodes[..2] {
        node.cluster_command(&["rejoin", "--yes"]);
    }
    await_no_alarm(&cluster.nodes[2].agent, "too-few-voters");
    await_members(&cluster, 3);
    cluster.await_same_data();
    cluster.session(2).holds("running", &routes([1]));
    for node in &cluster.nodes[..2] {
        let former = fs::read_to_string(node.agent.path("data/discarded-2.xml")).unwrap();
        assert!(former.contains("0000002"), "{former}");
    }
}

#[test]
#[ignore = "slow"]
fn the_call_of_a_learner_to_any_seed_stops_the_founding_and_two_clusters_are_an_alarm() {
    let mut cluster = formed(300);
    start_learners(&mut cluster, 1);
    cluster.nodes[..3].iter_mut().for_each(lose_volume);
    cluster.nodes[2].agent.spawn();
    let note = cluster.nodes[2].agent.path("data/called-by");
    eventually("the call", || note.exists().then_some(()));
    cluster.nodes[3].pause();
    cluster.nodes[2].agent.kill();
    cluster.nodes[..3].iter_mut().for_each(|node| node.agent.spawn());
    await_log(&cluster.nodes[0], "waiting for the seeds");
    await_log(&cluster.nodes[2], &cluster.nodes[3].address);
    assert!(!cluster.nodes[0].agent.log().contains("founding the cluster"));

    cluster.nodes[2].agent.kill();
    fs::remove_file(note).unwrap();
    start(&mut cluster, &[2]);
    await_members(&cluster, 3);
    cluster.nodes[3].resume();
    for node in &cluster.nodes {
        await_alarm(&node.agent, "second-cluster", "critical cluster: A second cluster*\n*\n*");
    }

    lose_volume(&mut cluster.nodes[3]);
    start(&mut cluster, &[3]);
    for node in &cluster.nodes {
        await_no_alarm(&node.agent, "second-cluster");
    }
}
