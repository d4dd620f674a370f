//! Members that are disconnected from each other. `support/network.rs` says what these tests need.

use super::load::{check_ledgers, under_load};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, Node};
use crate::support::network::Network;
use crate::support::routes::{read_ids, read_routes, routes};
use crate::support::session::edit_config;
use crate::support::{eventually, is_long_run};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Returns the nodes that are not in this list.
fn others(cluster: &Cluster, cut_off: &[usize]) -> Vec<usize> {
    (0..cluster.nodes.len()).filter(|node| !cut_off.contains(node)).collect()
}

#[test]
#[ignore = "slow, needs namespaces"]
fn the_majority_continues_and_the_minority_refuses_requests() {
    let network = Network::new(3);
    let cluster = network.cluster();
    let mut expected = BTreeSet::new();
    for (id, alone) in [cluster.leader(), cluster.follower()].into_iter().enumerate() {
        let mut lonely = cluster.session(alone);
        network.isolate(&[alone]);
        let cut = Instant::now();
        let majority = others(&cluster, &[alone]);
        eventually("a leader of the majority", || cluster.leader_among(&majority));
        eprintln!("the majority had a leader after {:?}", cut.elapsed());
        for &node in &majority {
            let id = (id * 10 + node) as u32;
            cluster.session(node).edit("running", &routes([id])).ok();
            expected.insert(id);
        }
        for &node in &majority {
            assert_eq!(read_ids(&mut cluster.session(node)), expected);
        }
        eventually("the member notices that it has no leader", || {
            cluster.nodes[alone].status()["leader"].is_null().then_some(())
        });
        let read = lonely.request(&read_routes()).fails_with("resource-denied");
        assert_eq!(read.app_tag.as_deref(), Some("quorate:no-quorum"), "{}", read.message);
        // This is tested only once, because the edit waits some seconds for a leader.
        if id == 0 {
            let write = lonely.edit("running", &routes([999])).fails_with("resource-denied");
            assert_eq!(write.app_tag.as_deref(), Some("quorate:no-leader"), "{}", write.message);
        }
        network.heal();
        let healed = Instant::now();
        eventually("the member serves clients again", || {
            let reply = lonely.request(&read_routes());
            reply.element.find("data").is_some().then_some(())
        });
        eprintln!("the member served clients again after {:?}", healed.elapsed());
        assert_eq!(read_ids(&mut lonely), expected, "reads must not return old data");
        cluster.await_same_data();
    }
}

#[test]
#[ignore = "slow, needs namespaces"]
fn partitions_under_load_lose_no_data() {
    let network = Network::new(3);
    let mut cluster = network.cluster();
    let ledgers = under_load(&mut cluster, |cluster| {
        let rounds = if is_long_run() { 6 } else { 3 };
        for round in 0..rounds {
            std::thread::sleep(Duration::from_millis(300));
            let (leader, follower) = (cluster.leader(), cluster.follower());
            match round % 3 {
                0 => network.isolate(&[leader]),
                1 => network.isolate(&[follower]),
                // Only one direction is blocked.
                _ => network.cut(leader, follower),
            }
            std::thread::sleep(Duration::from_millis(900));
            network.heal();
        }
    });
    check_ledgers(&cluster, &ledgers);
}

/// If no two members are connected, there is no leader. When the network works again, there is one.
#[test]
#[ignore = "slow, needs namespaces"]
fn without_any_connection_no_member_accepts_changes() {
    let network = Network::new(3);
    let cluster = network.cluster();
    let mut sessions: Vec<_> = (0..3).map(|node| cluster.session(node)).collect();
    sessions[0].edit("running", &routes([1])).ok();
    network.isolate(&[0]);
    network.isolate(&[1]);
    let sent: Vec<String> = (0..3)
        .map(|node| {
            eventually("the member notices that it has no leader", || {
                cluster.nodes[node].status()["leader"].is_null().then_some(())
            });
            let edit = edit_config("running", "", &routes([2]));
            sessions[node].send(&edit)
        })
        .collect();
    for (session, id) in sessions.iter_mut().zip(sent) {
        session.reply_to(&id).fails_with("resource-denied");
    }
    network.heal();
    cluster.leader();
    sessions[2].edit("running", &routes([3])).ok();
    assert_eq!(read_ids(&mut sessions[1]), BTreeSet::from([1, 3]));
}

/// The third member reaches both sides, so it takes over. Otherwise, clients of the member without
/// the link would be refused until the link works again.
#[test]
#[ignore = "slow, needs namespaces"]
fn a_broken_link_to_the_leader_stops_no_member_for_long() {
    let network = Network::new(3);
    let cluster = network.cluster();
    let (leader, follower) = (cluster.leader(), cluster.follower());
    network.cut(leader, follower);
    network.cut(follower, leader);
    let cut = Instant::now();
    let mut session = cluster.session(follower);
    eventually("another leader", || cluster.leader_among(&[0, 1, 2]).filter(|now| *now != leader));
    eprintln!("the link did not matter any more after {:?}", cut.elapsed());
    session.edit("running", &routes([1])).ok();
    assert_eq!(read_ids(&mut cluster.session(leader)), BTreeSet::from([1]));
    let (one, other) = (leader.min(follower), leader.max(follower));
    let link = format!("The link between node-{one} and node-{other} is broken");
    for node in &cluster.nodes {
        eventually(&link, || node.status_text().1.contains(&link).then_some(()));
    }
}

/// The new node reaches only one of three voters, so it stays a learner.
#[test]
#[ignore = "slow, needs namespaces"]
fn an_unfinished_join_does_not_count_as_a_failed_voter() {
    let network = Network::new(4);
    let mut cluster = Cluster::start_at((0..3).map(|node| network.place(node)));
    let has_votes = |node: &Node, votes: &[bool]| {
        let status = node.try_status()?;
        let members = status["member"].as_array()?.iter();
        members.map(|member| member["voting"] == true).eq(votes.iter().copied()).then_some(())
    };
    eventually("three voters", || has_votes(&cluster.nodes[0], &[true; 3]));
    network.cut(3, 1);
    network.cut(3, 2);
    let (address, runner) = network.place(3);
    let learner = cluster.add_at(address, runner);
    cluster.start_joining(learner, 0);
    eventually("a learner", || has_votes(&cluster.nodes[1], &[true, true, true, false]));
    let advice = "at least half of the voters";
    eventually(advice, || cluster.nodes[learner].status_text().1.contains(advice).then_some(()));
    cluster.nodes[learner].agent.kill();
    cluster.nodes[2].agent.kill();
    cluster.nodes[1].agent.crash();
    let mut session = cluster.session(1);
    eventually("a change", || session.edit("running", &routes([1])).is_ok().then_some(()));
}

/// No member reaches more than the leader, so the link stays in the way.
#[test]
#[ignore = "slow, needs namespaces"]
fn a_member_that_only_the_leader_cannot_reach_is_not_replaced() {
    let network = Network::new(4);
    let cluster = network.cluster();
    let leader = cluster.leader();
    let [apart, one, other] = others(&cluster, &[leader])[..] else { panic!() };
    network.cut(leader, apart);
    network.cut(one, other);
    let (leader, name) = (&cluster.nodes[leader], &cluster.nodes[apart].name);
    eventually("both links", || {
        (leader.status_text().1.matches("is broken").count() == 2).then_some(())
    });
    let refused = String::from_utf8(leader.try_cluster_command(&["replace", name]).stderr).unwrap();
    assert!(refused.contains("is still running"), "{refused}");
    let text = format!(
        "major node-{one},node-{other}: The link between node-{one} and node-{other} is broken: \
         both run, but they have no steady connection.\n\
         Check the network between them."
    );
    await_alarm(&leader.agent, "link-broken", &text);
    let text = format!(
        "critical {name}: This node has no contact with a leader, although a majority is \
         connected. Clients cannot change the configuration through it.\n\
         If this lasts, look at the status of the other members: they may know the reason. The \
         leader may be a member that this node cannot reach, or the network may be slower than \
         the setting round-trip-ms states."
    );
    await_alarm(&cluster.nodes[apart].agent, "no-leader", &text);
    network.heal();
    await_no_alarm(&leader.agent, "link-broken");
    await_no_alarm(&cluster.nodes[apart].agent, "no-leader");
}

#[test]
#[ignore = "slow, needs namespaces"]
fn a_node_that_the_leader_cannot_reach_completes_its_join() {
    let network = Network::new(3);
    let mut cluster = Cluster::start_at((0..2).map(|node| network.place(node)));
    let (leader, follower) = (cluster.leader(), cluster.follower());
    network.cut(leader, 2);
    network.cut(2, leader);
    let (address, runner) = network.place(2);
    let node = cluster.add_at(address, runner);
    cluster.start_joining(node, follower);
    cluster.ready(node);
    cluster.session(node).edit("running", &routes([1])).ok();
}
