//! The failures of an application, of its agent and of its member, with the tests for each.
//!
//! Each function `check_…` lets the process of the application fail in all three ways of `Fault`:
//! `kill -9`, SIGSTOP, and a reader that stops. The tests `…_on_one_node` and `…_on_three_nodes` call it.
//!
//! | row | tests |
//! |---|---|
//! | The application dies before it answers `prepare`. | required: `check_no_answer`; optional: `votes::check_failing_processes` |
//! | It dies after it accepted `prepare`. | `check_failure_after_yes` |
//! | It does not answer. | as in the first row; `votes::a_silent_application_refuses_once_and_its_late_yes_is_aborted` |
//! | It stops reading. | as in the first row; `limits::long::an_application_that_reads_nothing_loses_its_connection` |
//! | A second application has the same name. | `check_second_application` |
//! | The agent ends after `prepare`. | `long::check_end_of_agent`; `votes::an_agent_that_dies_after_prepare_tells_afterwards_what_was_decided` |
//! | The leader changes. | `long::a_new_leader_asks_again`; `votes::the_applications_of_all_members_vote_and_survive_the_leader` |
//! | The member is cut off. | `long::a_member_that_is_cut_off_blocks_only_a_fully_synchronous_cluster` |
//! | | `long::the_failed_application_of_a_member_that_is_cut_off_misses_nothing` |
//! | | `votes::a_member_that_is_paused_blocks_nobody_and_its_application_misses_nothing` |
//! | The member has diverged or is rebuilt. | `long::a_member_that_is_rebuilt_aborts_and_sends_the_whole_content` |
//! | The YANG modules change. | `long::check_other_modules` |
//!
//! A single node has no other leader, is never cut off, and has no member from which it could be
//! rebuilt. The participants of a diverged member are tested in `src/cluster/agent/tests/cluster/failures/divergence.rs`.

mod long;

use super::fault::{FAULTS, Fault};
use super::support::{NAME, REQUIRED, ROUTE, Relay, add_route, added, follower, voter};
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use crate::support::session::Session;
use crate::support::socket::{Socket, await_listed};
use serde_json::{Value, json};

/// A deadline that no test reaches.
const PATIENT: u64 = 60_000;

/// Returns the member with the application under test, which is a follower if there is one.
fn member(cluster: &Cluster) -> usize {
    if cluster.nodes.len() == 1 { 0 } else { cluster.follower() }
}

/// Starts the application `routes` as a process. Returns it when it votes, with its first routes.
#[track_caller]
fn process(agent: &Agent, deadline_ms: u64) -> (Relay, Vec<u32>) {
    let (phases, paths) = (["prepare", "commit"], json!([{ "path": ROUTE }]));
    let params = json!({ "phases": phases, "subscriptions": paths, "deadline-ms": deadline_ms });
    let mut relay = Relay::attach(agent, "routes", &params);
    let first = relay.socket.accept("commit");
    relay.socket.expect("voting");
    (relay, added(&first))
}

/// Attaches a voter that is asked after `routes`. A vote stays open until it answers.
#[track_caller]
fn last_voter(agent: &Agent) -> Socket {
    let params = json!({
        "phases": ["prepare"], "subscriptions": [{ "path": ROUTE }], "priority": 1, "deadline-ms": PATIENT,
    });
    let mut socket = Socket::attach(agent, "last", params);
    socket.expect("voting");
    socket
}

/// Accepts all requests up to the `commit` that adds a route. Returns all messages.
#[track_caller]
fn accept_up_to(socket: &mut Socket, id: u32) -> Vec<Value> {
    let mut messages: Vec<Value> = Vec::new();
    while !messages.last().is_some_and(|it| it["method"] == "commit" && added(it).contains(&id)) {
        let message = socket.next().expect("the connection is closed");
        if !message["id"].is_null() {
            socket.answer(&message, json!({}));
        }
        messages.push(message);
    }
    messages
}

/// Repeats an edit until the cluster accepts it.
#[track_caller]
fn insist(session: &mut Session, config: &str) {
    eventually("the change is accepted", || session.edit("running", config).is_ok().then_some(()));
}

/// Attaches the required application, without a vote, to all members but one.
fn followers_except(cluster: &Cluster, node: usize) -> Vec<Socket> {
    let others = cluster.nodes.iter().enumerate().filter(|(at, _)| *at != node);
    let mut sockets: Vec<_> = others.map(|(_, it)| follower(&it.agent, json!({}))).collect();
    sockets.iter_mut().for_each(|socket| drop(socket.expect("voting")));
    sockets
}

/// The required application refuses the change, and blocks its paths until it is back.
fn check_no_answer(agent: &Agent, session: &mut Session) {
    for (id, fault) in (10..).zip(FAULTS) {
        let is_killed = fault == Fault::Killed;
        let (mut relay, _) = process(agent, if is_killed { PATIENT } else { 300 });
        if is_killed {
            add_route(session, 1);
            relay.socket.expect("prepare");
            relay.suffer(agent, fault);
        } else {
            relay.suffer(agent, fault);
            add_route(session, 1);
        }
        let reason = if is_killed { "disconnected before it answered" } else { "within 300 ms" };
        let error = session.reply().error();
        assert!(error.message.contains(reason), "{fault:?}: {error:?}");
        eventually("changes are refused without a vote", || {
            session.edit("running", &routes([1])).error().message.contains("required").then_some(())
        });
        await_listed(agent, "routes", "presence", json!(if is_killed { "absent" } else { "late" }));
        session.edit("running", &NAME.replace("other", &format!("n{id}"))).ok();
        if !relay.recover(fault) {
            relay = process(agent, PATIENT).0;
        }
        std::thread::scope(|scope| {
            scope.spawn(|| accept_up_to(&mut relay.socket, id));
            insist(session, &routes([id]));
        });
    }
    assert_eq!(read_ids(session), [10, 11, 12].into());
}

/// The change is decided, and the application gets it when it is back.
fn check_failure_after_yes(agent: &Agent, session: &mut Session) {
    let mut last = last_voter(agent);
    for (id, fault) in (20..).zip(FAULTS) {
        let (mut relay, _) = process(agent, PATIENT);
        add_route(session, id);
        let (prepared, open) = (relay.socket.accept("prepare"), last.expect("prepare"));
        relay.suffer(agent, fault);
        last.answer(&open, json!({}));
        session.reply().ok();
        last.expect("committed");
        if relay.recover(fault) {
            let commit = relay.socket.accept("commit");
            assert_eq!(
                (added(&commit), &commit["params"]["question"]),
                (vec![id], &prepared["id"])
            );
        } else {
            assert!(process(agent, PATIENT).1.contains(&id));
        }
    }
}

/// Only the end of a process frees its name.
fn check_second_application(agent: &Agent) {
    for fault in FAULTS {
        let (mut first, _) = process(agent, PATIENT);
        first.suffer(agent, fault);
        if fault == Fault::Killed {
            voter(agent, PATIENT);
            continue;
        }
        let params = json!({ "subscriptions": [{ "path": ROUTE }] });
        let error = Socket::connect(agent).try_attach("routes", params).unwrap_err();
        let owner = format!("as process {}", first.process.id());
        assert!(error["message"].as_str().unwrap().contains(&owner), "{error}");
    }
}

fn check(members: usize) {
    let cluster = Cluster::start_with(members, REQUIRED);
    let node = member(&cluster);
    let _others = followers_except(&cluster, node);
    let (agent, mut session) = (&cluster.nodes[node].agent, cluster.session(cluster.leader()));
    check_no_answer(agent, &mut session);
    check_failure_after_yes(agent, &mut session);
    check_second_application(agent);
}

#[test]
#[ignore = "slow"]
fn a_required_application_fails_on_one_node() {
    check(1);
}
