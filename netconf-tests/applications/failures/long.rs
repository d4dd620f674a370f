//! The rows of the table that need much time.

use super::{PATIENT, accept_up_to, check, followers_except, insist, last_voter, member, process};
use crate::applications::fault::{FAULTS, Fault, ballast};
use crate::applications::support::{REQUIRED, ROUTE, add_route, added, voter};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::network::Network;
use crate::support::routes::{no_routes, read_ids, routes};
use crate::support::socket::Socket;
use serde_json::{Value, json};

/// Checks that the first message aborts this `prepare`, and that no later one refers to it.
#[track_caller]
fn check_aborted(messages: &[Value], prepared: &Value) {
    let about = messages.iter().filter(|it| it["params"]["question"] == prepared["id"]);
    assert_eq!(Vec::from_iter(about.map(|it| &it["method"])), ["abort"], "{messages:?}");
    assert_eq!(messages[0]["method"], "abort");
}

#[test]
#[ignore = "it waits for deadlines: `tools/check --long` runs it"]
fn a_required_application_fails_on_three_nodes() {
    check(3);
}

#[test]
#[ignore = "it waits for the network: `tools/check --long` runs it"]
fn a_member_that_is_cut_off_blocks_only_a_fully_synchronous_cluster() {
    let network = Network::new(3);
    let cluster = network.cluster_with(REQUIRED);
    let (leader, alone) = (cluster.leader(), cluster.follower());
    let _others = followers_except(&cluster, alone);
    let (mut socket, mut session) =
        (voter(&cluster.nodes[alone].agent, PATIENT), cluster.session(leader));
    network.isolate(&[alone]);
    (1..=3).for_each(|id| insist(&mut session, &routes([id])));
    assert_eq!(socket.catch_up(), [] as [Value; 0]);
    network.heal();
    let commits = accept_up_to(&mut socket, 3).into_iter().filter(|it| it["method"] == "commit");
    assert_eq!(Vec::from_iter(commits.map(|it| added(&it))), [[1], [2], [3]]);

    eventually("all members are connected", || {
        let output = cluster.nodes[leader].try_cluster_command(&["policy", "fully-synchronous"]);
        output.status.success().then_some(())
    });
    network.isolate(&[alone]);
    let error = session.edit("running", &routes([4])).error();
    assert!(error.message.contains(&cluster.nodes[alone].name), "{error:?}");
    assert_eq!(read_ids(&mut session), [1, 2, 3].into());
}

/// The connection ends, and the next one has the change exactly if it was decided.
fn check_end_of_agent(members: usize) {
    let mut cluster = Cluster::start(members);
    let cases = [true, false].into_iter().flat_map(|it| FAULTS.map(|fault| (it, fault)));
    for (id, (is_decided, fault)) in (1..).zip(cases) {
        let (node, mut session) = (member(&cluster), cluster.session(cluster.leader()));
        let agent = &mut cluster.nodes[node].agent;
        let ((mut relay, _), mut last) = (process(agent, PATIENT), last_voter(agent));
        add_route(&mut session, id);
        relay.socket.accept("prepare");
        let open = last.expect("prepare");
        relay.suffer(agent, fault);
        if is_decided {
            last.answer(&open, json!({}));
            session.reply().ok();
        }
        agent.kill();
        // The other members decide without this one.
        let is_committed = is_decided || (members > 1 && session.reply().is_ok());
        agent.run();
        if relay.recover(fault) {
            let rest = Vec::from_iter(std::iter::from_fn(|| relay.socket.next()));
            assert!(is_decided || rest.is_empty(), "{fault:?}: {rest:?}");
        }
        cluster.await_same_data();
        let first = process(&cluster.nodes[node].agent, PATIENT).1;
        assert_eq!(first.contains(&id), is_committed, "{fault:?}");
    }
}

#[test]
#[ignore = "it restarts an agent six times: `tools/check --long` runs it"]
fn the_agent_ends_after_prepare_on_one_node() {
    check_end_of_agent(1);
}

#[test]
#[ignore = "it restarts a member six times: `tools/check --long` runs it"]
fn the_agent_ends_after_prepare_on_three_nodes() {
    check_end_of_agent(3);
}

#[test]
#[ignore = "it needs six elections: `tools/check --long` runs it"]
fn a_new_leader_asks_again() {
    let mut cluster = Cluster::start(3);
    let cases = [Fault::Killed, Fault::Paused].into_iter();
    for (id, (of_leader, fault)) in (1..).zip(cases.flat_map(|it| FAULTS.map(|fault| (it, fault))))
    {
        let (leader, node) = (cluster.leader(), cluster.follower());
        let (mut relay, _) = process(&cluster.nodes[node].agent, PATIENT);
        let (mut last, mut session) =
            (last_voter(&cluster.nodes[leader].agent), cluster.session(node));
        add_route(&mut session, id);
        let prepared = relay.socket.accept("prepare");
        last.expect("prepare");
        relay.suffer(&cluster.nodes[node].agent, fault);
        match of_leader {
            Fault::Killed => cluster.nodes[leader].agent.kill(),
            _ => cluster.nodes[leader].pause(),
        }
        eventually("a new leader", || cluster.leader_among(&[node, 3 - node - leader]));
        if relay.recover(fault) {
            let messages = accept_up_to(&mut relay.socket, id);
            check_aborted(&messages, &prepared);
            let asked = messages.iter().rfind(|it| it["method"] == "prepare").unwrap();
            assert_eq!(messages.last().unwrap()["params"]["question"], asked["id"]);
        }
        session.reply().ok();
        drop(last);
        match of_leader {
            Fault::Killed => cluster.nodes[leader].agent.run(),
            _ => cluster.nodes[leader].resume(),
        }
        cluster.await_same_data();
        drop(relay);
        assert!(process(&cluster.nodes[node].agent, PATIENT).1.contains(&id));
    }
}

/// The member is cut off during a vote, as a follower and as the leader.
#[test]
#[ignore = "it cuts the network six times: `tools/check --long` runs it"]
fn the_failed_application_of_a_member_that_is_cut_off_misses_nothing() {
    let network = Network::new(3);
    let cluster = network.cluster_with(REQUIRED);
    let cases = [false, true].into_iter().flat_map(|it| FAULTS.map(|fault| (it, fault)));
    for (id, (is_leader, fault)) in (1..).zip(cases) {
        let alone = if is_leader { cluster.leader() } else { cluster.follower() };
        let (agent, _others) = (&cluster.nodes[alone].agent, followers_except(&cluster, alone));
        let ((mut relay, _), mut last) = (process(agent, PATIENT), last_voter(agent));
        let mut session = cluster.session((alone + 1) % 3);
        add_route(&mut session, id);
        let prepared = relay.socket.accept("prepare");
        last.expect("prepare");
        relay.suffer(agent, fault);
        network.isolate(&[alone]);
        let is_committed = session.reply().is_ok();
        insist(&mut session, &routes([100 + id]));
        assert_eq!(read_ids(&mut session).contains(&id), is_committed);
        drop(last);
        network.heal();
        cluster.await_same_data();
        if relay.recover(fault) {
            let messages = accept_up_to(&mut relay.socket, 100 + id);
            check_aborted(&messages, &prepared);
            let commits = messages.iter().filter(|it| it["method"] == "commit");
            assert_eq!(commits.count(), 1 + usize::from(is_committed), "{messages:?}");
        }
        drop(relay);
        assert!(process(&cluster.nodes[alone].agent, PATIENT).1.contains(&(100 + id)));
    }
}

#[test]
#[ignore = "it writes many MiB: `tools/check --long` runs it"]
fn a_member_that_is_rebuilt_aborts_and_sends_the_whole_content() {
    let cluster = Cluster::start_with(3, "[storage]\nlog-segment-kib = 64\n");
    let mut numbers = 1..;
    for (id, fault) in (1..).zip(FAULTS) {
        let (leader, node) = (cluster.leader(), cluster.follower());
        let (agent, mut session) = (&cluster.nodes[node].agent, cluster.session(leader));
        let ((mut relay, _), mut last) = (process(agent, PATIENT), last_voter(agent));
        add_route(&mut session, 100);
        let prepared = relay.socket.accept("prepare");
        last.expect("prepare");
        let stalls = || agent.log().matches("it read nothing for").count();
        let stalls_before = stalls();
        relay.suffer(agent, fault);
        cluster.nodes[node].pause();
        session.reply();
        // The buffers of the member are full after this, so it cannot get the route from the log.
        (0..16).for_each(|_| insist(&mut session, &ballast(numbers.next().unwrap())));
        insist(&mut session, &routes([id]));
        let log = |name| cluster.nodes[leader].status()["log"][name].as_u64();
        let needed = log("last-index");
        eventually("the leader deletes the log that the member needs", || {
            insist(&mut session, &ballast(numbers.next().unwrap()));
            (log("first-index") > needed).then_some(())
        });
        cluster.nodes[node].resume();
        cluster.await_same_data();
        drop(last);
        // On a busy machine, the fault can outlast the time for which the agent keeps a connection.
        if relay.recover(fault) && stalls() == stalls_before {
            let messages = accept_up_to(&mut relay.socket, id);
            check_aborted(&messages, &prepared);
            assert_eq!(messages.last().unwrap()["params"]["first"], true);
        }
        drop(relay);
        assert!(process(&cluster.nodes[node].agent, PATIENT).1.contains(&id));
        insist(&mut session, &no_routes());
    }
}

/// A failed application does not keep its agent from the restart, and then learns which path is gone.
fn check_other_modules(members: usize) {
    for fault in FAULTS {
        let mut cluster = Cluster::start(members);
        let node = member(&cluster);
        let (mut relay, _) = process(&cluster.nodes[node].agent, PATIENT);
        relay.suffer(&cluster.nodes[node].agent, fault);
        for node in &mut cluster.nodes {
            assert!(node.agent.terminate().success());
            node.agent.settings().modules = Some(vec!["quorate-test".to_owned()]);
        }
        cluster.nodes.iter_mut().for_each(|node| node.agent.spawn());
        (0..members).for_each(|node| cluster.ready(node));
        assert!(!relay.recover(fault) || relay.socket.next().is_none());
        let mut socket = Socket::connect(&cluster.nodes[node].agent);
        let to = |path| json!({ "subscriptions": [{ "path": path }] });
        let error = socket.try_attach("routes", to(ROUTE)).unwrap_err();
        assert!(error["message"].as_str().unwrap().contains(ROUTE), "{error}");
        socket.try_attach("routes", to("/quorate-test:top")).unwrap();
        assert_eq!(socket.expect("commit")["params"]["first"], true);
    }
}

#[test]
#[ignore = "it waits for the end of agents: `tools/check --long` runs it"]
fn the_modules_change_on_one_node() {
    check_other_modules(1);
}

#[test]
#[ignore = "it restarts three clusters: `tools/check --long` runs it"]
fn the_modules_change_on_three_nodes() {
    check_other_modules(3);
}
