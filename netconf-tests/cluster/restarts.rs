//! Members that end or crash, and start again.

use super::{CONFIRM, PERSIST, commit_to_be_confirmed};
use crate::support::agent::{Agent, program};
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;
use crate::support::routes::{ids, read_ids, read_routes, routes};
use std::process::Command;
use std::time::Instant;

/// On SIGTERM, the leader transfers leadership before its process ends, so the cluster is never
/// without a leader.
#[test]
#[ignore = "slow"]
fn a_leader_transfers_leadership_before_it_ends() {
    let mut cluster = Cluster::start(3);
    for round in 0..3 {
        let leader = cluster.leader();
        let others: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
        let writer = others[0];
        let term =
            |cluster: &Cluster| cluster.nodes[writer].status()["term"].as_u64().expect("a term");
        let before = term(&cluster);
        let mut session = cluster.session(writer);
        assert!(cluster.nodes[leader].agent.terminate().success());
        cluster.leader();
        assert_eq!(term(&cluster), before + 1, "more than one election");
        let log = cluster.nodes[leader].agent.log();
        assert!(log.contains("this node is about to end: leadership is handed over"), "{log}");
        session.edit("running", &routes([round])).ok();
        cluster.nodes[leader].agent.run();
        cluster.await_same_data();
    }
}

/// A leader without other members does not wait for a successor.
#[test]
#[ignore = "slow"]
fn a_leader_without_other_members_ends_at_once() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.leader();
    for node in (0..3).filter(|node| *node != leader) {
        cluster.nodes[node].agent.kill();
    }
    assert!(cluster.nodes[leader].agent.terminate().success());
}

/// The leader crashes, and the timeout ends before there is a new one.
#[test]
#[ignore = "slow"]
fn the_next_leader_refuses_a_late_confirmation() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.leader();
    let others: Vec<usize> = (0..3).filter(|&node| node != leader).collect();
    let mut session = cluster.session(others[0]);
    let parameters = format!("<confirm-timeout>2</confirm-timeout>{PERSIST}");
    commit_to_be_confirmed(&mut session, &[1], &parameters);
    let committed = Instant::now();
    cluster.nodes[others[1]].pause();
    cluster.nodes[leader].agent.kill();
    eventually("the end of the timeout", || (committed.elapsed().as_secs() >= 3).then_some(()));
    let late = session.send(CONFIRM);
    cluster.nodes[others[1]].resume();
    let refused = session.reply_to(&late);
    assert!(refused.element.find("rpc-error").is_some(), "{}", refused.raw);
    cluster.leader();
    eventually("the rollback", || {
        let reply = session.request(&read_routes());
        reply.element.find("data").is_some().then(|| assert!(ids(&reply).is_empty()))
    });
}

/// The log gets the new address only when a majority works. The member must have the snapshot before
/// that, so it is sent to the address that the member states when it connects.
#[test]
#[ignore = "slow"]
fn a_member_with_a_new_address_can_complete_the_majority_with_a_snapshot() {
    let mut cluster = Cluster::start_with(3, "[storage]\nlog-segment-kib = 64\n");
    let leader = cluster.leader();
    let moved = cluster.follower();
    let last = cluster.nodes[moved].status()["log"]["last-index"].as_u64();
    assert!(cluster.nodes[moved].agent.terminate().success());
    let mut metrics = 1..;
    eventually("the other members delete the log that the member needs", || {
        let metric = metrics.next().expect("a number");
        let content = format!(
            "<routes xmlns=\"urn:bench:routes\"><route><id>0000007</id><next-hop>192.0.2.1</next-hop>\
             <metric>1</metric><description>{metric}{}</description></route></routes>",
            "x".repeat(1 << 20)
        );
        cluster.session(leader).edit("running", &content).ok();
        let first = cluster.nodes[leader].status()["log"]["first-index"].as_u64();
        (first > last.map(|last| last + 1)).then_some(())
    });
    cluster.nodes[3 - leader - moved].agent.kill();
    let node = &mut cluster.nodes[moved];
    node.move_to(free_address());
    node.spawn_with(&[]);
    node.ready();
    cluster.session(moved).edit("running", &routes([1])).ok();
}

/// A site moves: each member knows only old addresses of the others.
#[test]
#[ignore = "slow"]
fn members_with_new_addresses_find_each_other_through_their_contacts() {
    let mut cluster = Cluster::start(3);
    cluster.session(0).edit("running", &routes([1])).ok();
    for node in &mut cluster.nodes {
        node.agent.kill();
        node.move_to(free_address());
    }
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.address.clone()).collect();
    for node in &mut cluster.nodes {
        node.agent.settings().file = format!("[cluster]\ncontacts = {addresses:?}\n");
        node.spawn_with(&[]);
    }
    cluster.nodes.iter_mut().for_each(crate::support::cluster::Node::ready);
    cluster.session(1).edit("running", &routes([2])).ok();
    // The log contains the new addresses now.
    eventually("the new addresses", || {
        let status = cluster.nodes[2].status();
        let members = status["member"].as_array()?;
        let known = members.iter().filter_map(|member| member["address"].as_str());
        known.eq(addresses.iter().map(String::as_str)).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn a_node_that_ran_alone_keeps_its_data_when_it_founds_a_cluster() {
    let mut agent = Agent::start();
    agent.session().edit("running", &routes([1])).ok();
    assert!(agent.terminate().success());
    let mut agent = agent.with_arguments(&["--node-name", "n1", "--peer", &free_address()]);
    agent.run();
    let mut command = Command::new(program());
    command.args(["cluster", "init", "--name", "lab", "--socket"]).arg(agent.socket());
    assert!(command.output().expect("the command runs").status.success());
    assert_eq!(read_ids(&mut agent.session()), [1].into());
}

/// Without this setting, it would found a cluster of its own if it lost its data.
#[test]
#[ignore = "slow"]
fn a_member_that_does_not_listen_is_warned_at_its_start() {
    let mut cluster = Cluster::start_single(&[]);
    let agent = &mut cluster.nodes[0].agent;
    assert!(agent.terminate().success());
    let arguments = &mut agent.settings().arguments;
    let flag = arguments.iter().position(|argument| argument == "--peer").expect("the flag");
    arguments.drain(flag..flag + 2);
    agent.run();
    agent.await_log("no address to listen for members");
}
