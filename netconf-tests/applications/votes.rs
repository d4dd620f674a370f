//! Applications that can refuse changes, and the failures of either side.

use super::support::{
    NAME, REQUIRED, ROUTE, Relay, add_route, added, agent_with, follower, route_edit, voter,
};
use crate::support::agent::Agent;
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use crate::support::session::{Session, edit_config};
use crate::support::socket::{Socket, await_listed, command};
use serde_json::json;

/// A deadline that no test reaches.
const PATIENT: u64 = 60_000;

/// Checks that the next reply is a refusal with this text.
#[track_caller]
/// Attaches a voter that changes pass while it is away.
fn adviser(agent: &Agent, deadline_ms: u64) -> Socket {
    let params =
        json!({ "phases": ["prepare", "commit"], "advisory": true, "deadline-ms": deadline_ms });
    let mut socket = follower(agent, params);
    socket.expect("voting");
    socket
}

fn check(session: &mut Session, text: &str) {
    let error = session.reply().fails_with("operation-failed");
    assert!(error.message.contains("routes") && error.message.contains(text), "{error:?}");
}

#[test]
fn a_change_is_validated_prepared_and_committed_in_the_order_of_priorities() {
    let agent = Agent::start();
    let mut last = voter(&agent, PATIENT);
    let params = json!({
        "phases": ["validate", "prepare"], "priority": -1, "subscriptions": [{ "path": "/" }],
    });
    let (mut early, mut session) = (Socket::attach(&agent, "early", params), agent.session());
    early.expect("voting");
    add_route(&mut session, 1);
    early.accept("validate");
    let (prepared, asked) = (early.accept("prepare"), last.expect("prepare"));
    let error = json!({ "app-tag": "no-room", "path": format!("{ROUTE}[id='0000001']") });
    last.fail(&asked, json!({ "code": 1, "message": "the table is full", "data": error }));
    let error = session.reply().fails_with("operation-failed");
    assert!(error.message.ends_with("the table is full"), "{error:?}");
    assert_eq!(error.app_tag.as_deref(), Some("no-room"));
    assert!(error.path.unwrap().ends_with("id='0000001']"));
    assert_eq!(early.expect("abort")["params"]["question"], prepared["id"]);
    await_listed(&agent, "routes", "refusals", json!(1));

    add_route(&mut session, 2);
    early.accept("validate");
    let (prepared, asked) = (early.accept("prepare"), last.accept("prepare"));
    session.reply().ok();
    let commit = last.accept("commit");
    assert_eq!((added(&commit), &commit["params"]["question"]), (vec![2], &asked["id"]));
    assert_eq!(early.expect("committed")["params"]["question"], prepared["id"]);
}

#[test]
fn a_voter_that_thinks_can_read_both_sides_and_delays_no_other_path() {
    let agent = Agent::start();
    let (mut socket, mut session) = (voter(&agent, PATIENT), agent.session());
    add_route(&mut session, 1);
    let question = socket.expect("prepare");
    agent.session().edit("running", NAME).ok();
    let mut side = |side| {
        let params = json!({ "question": question["id"], "side": side, "path": ROUTE });
        socket.request("get", params).unwrap()["data"]["bench-routes:routes"]["route"][0]["id"]
            .clone()
    };
    assert_eq!([side("before"), side("after")], [json!(null), json!("0000001")]);
    let error = socket.request("edit", route_edit(2)).unwrap_err();
    assert_eq!(error["data"]["app-tag"], "quorate:question-open");
    let lock =
        json!({ "path": "/ietf-netconf:lock", "input": { "target": { "running": [null] } } });
    assert_eq!(socket.request("call", lock).unwrap_err()["data"], error["data"]);
    // If each of these waited for the answer behind them, the deadline would be over.
    (0..300).for_each(|_| _ = socket.send_request("edit", json!({ "edits": [] })));
    socket.answer(&question, json!({}));
    session.reply().ok();
}

#[test]
fn an_application_is_asked_about_its_commit_but_not_about_its_own_edit() {
    let agent = Agent::start();
    let mut socket = voter(&agent, PATIENT);
    socket.request("edit", route_edit(1)).unwrap();
    assert_eq!(socket.accept("commit")["params"]["own"], true);
    agent.session().edit("candidate", &routes([2])).ok();
    let id = socket.send_request("call", json!({ "path": "/ietf-netconf:commit" }));
    assert_eq!(added(&socket.accept("prepare")), [2]);
    socket.response(id).unwrap();
}

#[test]
fn an_application_that_dies_has_refused_unless_it_has_accepted() {
    let agent = Agent::start();
    let (mut socket, mut session) = (adviser(&agent, PATIENT), agent.session());
    add_route(&mut session, 1);
    socket.expect("prepare");
    drop(socket);
    check(&mut session, "it disconnected before it answered");
    session.edit("running", &routes([2])).ok();

    let mut socket = adviser(&agent, PATIENT);
    add_route(&mut session, 3);
    socket.accept("prepare");
    drop(socket);
    session.reply().ok();
    let params = json!({ "subscriptions": [{ "path": ROUTE }] });
    assert_eq!(added(&Socket::attach(&agent, "routes", params).expect("commit")), [2, 3]);
}

#[test]
fn a_silent_advisory_application_refuses_once_and_its_late_yes_is_aborted() {
    let agent = Agent::start();
    let (mut socket, mut session) = (adviser(&agent, 400), agent.session());
    add_route(&mut session, 1);
    check(&mut session, "it did not answer within 400 ms");
    session.edit("running", &routes([2])).ok();
    assert_eq!(await_listed(&agent, "routes", "presence", json!("late"))["missed-deadlines"], 1);
    let text = "major routes: The application routes has not answered since 20*Z. Changes are \
                committed without its vote.\n\
                If this lasts, restart it. See: quorate applications";
    await_alarm(&agent, "application-late", text);
    let late = socket.accept("prepare");
    assert_eq!(socket.expect("abort")["params"]["question"], late["id"]);
    assert_eq!(added(&socket.accept("commit")), [2]);
    socket.expect("voting");
    await_listed(&agent, "routes", "presence", json!("present"));
    await_no_alarm(&agent, "application-late");
}

#[test]
fn a_required_application_that_is_away_blocks_only_its_own_paths() {
    let agent = agent_with(REQUIRED);
    let mut session = agent.session();
    let mut check_blocked = || {
        add_route(&mut session, 1);
        assert!(session.reply().error().message.contains("routes"));
        session.edit("running", NAME).ok();
        let (status, text) = command(&agent, &["cluster", "status"]);
        assert!(
            status == 4
                && text.contains("! The required application routes has not been connected"),
            "{text}"
        );
    };
    check_blocked();
    let text = "major routes: The required application routes has not been connected since 20*Z. \
                Changes of its paths are refused until it works.\n\
                Start it. See: quorate applications\n\
                To change its data without it: quorate applications --release routes";
    await_alarm(&agent, "application-missing", text);
    let elsewhere = json!({ "subscriptions": [{ "path": "/quorate-test:top" }] });
    let error = Socket::connect(&agent).try_attach("routes", elsewhere).unwrap_err();
    assert!(error["message"].as_str().unwrap().contains("is required for /bench-routes:routes"));
    assert!(command(&agent, &["applications"]).1.contains("could not attach: the application"));
    let mut socket = follower(&agent, json!({}));
    socket.expect("voting");
    await_no_alarm(&agent, "application-missing");
    agent.session().edit("running", &routes([2])).ok();
    drop(socket);
    await_listed(&agent, "routes", "presence", json!("absent"));
    check_blocked();
}

#[test]
fn an_agent_that_dies_after_prepare_tells_afterwards_what_was_decided() {
    let mut agent = Agent::start();
    let (mut socket, mut session) = (voter(&agent, PATIENT), agent.session());
    add_route(&mut session, 1);
    socket.accept("prepare");
    session.reply().ok();
    socket.accept("commit");
    add_route(&mut session, 2);
    socket.expect("prepare");
    agent.crash();
    assert_eq!(socket.next(), None);
    let params = json!({ "subscriptions": [{ "path": ROUTE }] });
    assert_eq!(added(&Socket::attach(&agent, "routes", params).expect("commit")), [1]);
}

#[test]
#[ignore = "slow"]
fn the_applications_of_all_members_vote_and_survive_the_leader() {
    let mut cluster = Cluster::start_with(3, REQUIRED);
    let mut sockets: Vec<Socket> =
        cluster.nodes.iter().map(|it| voter(&it.agent, PATIENT)).collect();
    let (leader, origin) = (cluster.leader(), cluster.follower());
    let mut session = cluster.session(origin);
    add_route(&mut session, 1);
    let asked: Vec<_> = sockets.iter_mut().map(|socket| socket.expect("prepare")).collect();
    assert!(asked.iter().all(|it| it["params"]["node"] == *cluster.nodes[origin].name));
    // The leader dies before its own application has answered.
    let others: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
    others.iter().for_each(|node| sockets[*node].answer(&asked[*node], json!({})));
    cluster.nodes[leader].agent.kill();
    for node in &others {
        assert_eq!(sockets[*node].expect("abort")["params"]["question"], asked[*node]["id"]);
        assert_eq!(added(&sockets[*node].accept("prepare")), [1]);
    }
    session.reply().ok();
    others.iter().for_each(|node| assert_eq!(added(&sockets[*node].accept("commit")), [1]));

    // The required application of one member is missed on all of them.
    let other = others.iter().copied().find(|node| *node != origin).unwrap();
    add_route(&mut session, 2);
    sockets.remove(other).expect("prepare");
    check(&mut session, &cluster.nodes[other].name);
    add_route(&mut session, 3);
    assert!(session.reply().error().message.contains(&cluster.nodes[other].name));
    assert_eq!(read_ids(&mut session), [1].into());
}

#[test]
#[ignore = "slow"]
fn a_member_that_is_paused_blocks_nobody_and_its_application_misses_nothing() {
    let cluster = Cluster::start_with(3, REQUIRED);
    let mut sockets: Vec<Socket> =
        cluster.nodes.iter().map(|it| follower(&it.agent, json!({}))).collect();
    sockets.iter_mut().for_each(|socket| drop(socket.expect("voting")));
    let (paused, mut session) = (cluster.follower(), cluster.session(cluster.leader()));
    cluster.nodes[paused].pause();
    for id in 1..=3 {
        eventually("the others go on", || {
            session.edit("running", &routes([id])).is_ok().then_some(())
        });
    }
    cluster.nodes[paused].resume();
    (1..=3).for_each(|id| assert_eq!(added(&sockets[paused].accept("commit")), [id]));
}

#[test]
fn an_edit_from_within_a_commit_neither_hangs_nor_lets_another_change_pass() {
    let agent = Agent::start();
    let (mut socket, mut session) = (voter(&agent, PATIENT), agent.session());
    add_route(&mut session, 1);
    socket.accept("prepare");
    session.reply().ok();
    let commit = socket.expect("commit");
    // Another voter shows when the vote on the next change has begun.
    let params =
        json!({ "phases": ["validate"], "subscriptions": [{ "path": "/quorate-test:top" }] });
    let mut other = Socket::attach(&agent, "other", params);
    other.expect("voting");
    session.send(&edit_config("running", "", &(routes([2]) + NAME)));
    other.accept("validate");
    socket.request("edit", route_edit(3)).unwrap();
    let error = session.reply().fails_with("in-use");
    assert_eq!(error.app_tag.as_deref(), Some("quorate:refused"));
    assert!(error.message.contains("a change of its own"), "{error:?}");
    socket.answer(&commit, json!({}));
    assert_eq!(added(&socket.accept("commit")), [3]);
}

/// Lets the process of an application of `agent` fail in each way, while `session` makes changes.
fn check_failing_processes(agent: &Agent, mut session: Session) {
    let start = |deadline_ms| {
        let (mut relay, path) = (Relay::new(agent), json!([{ "path": ROUTE }]));
        let params = json!({ "phases": ["prepare"], "advisory": true, "subscriptions": path, "deadline-ms": deadline_ms });
        eventually("the name is free", || relay.socket.try_attach("routes", params.clone()).ok());
        relay.socket.expect("voting");
        relay
    };
    let mut killed = start(PATIENT);
    add_route(&mut session, 1);
    killed.socket.expect("prepare");
    drop(killed);
    check(&mut session, "it disconnected before it answered");

    let mut paused = start(400);
    paused.pause();
    add_route(&mut session, 2);
    check(&mut session, "it did not answer within 400 ms");
    session.edit("running", &routes([3])).ok();
    paused.resume();
    paused.socket.accept("prepare");
    paused.socket.expect("abort");
    paused.socket.expect("voting");

    // This change is longer than all buffers, and nobody reads it.
    session.send(&edit_config("running", "", &routes(10..10_000)));
    check(&mut session, "it did not answer within 400 ms");
    // If a slow member has used up the deadline itself, only the next vote makes the application late.
    assert!((0..2).any(|_| session.edit("running", &routes([4])).is_ok()));
    assert_eq!(read_ids(&mut session), [3, 4].into());
}

#[test]
#[ignore = "slow"]
fn a_process_that_is_killed_paused_or_deaf_refuses_one_change() {
    let agent = Agent::start();
    check_failing_processes(&agent, agent.session());
    drop(follower(&agent, json!({})));
    await_listed(&agent, "routes", "presence", json!("absent"));
    agent.session().edit("running", &routes([5])).ok();
    let status = command(&agent, &["cluster", "status"]).1;
    assert!(status.contains("- The application routes has not been connected since"), "{status}");
    let text = "minor routes: The application routes has not been connected since 20*Z, and has \
                not got the newest changes. (not applied: /bench-routes:routes/route[id='0000005'])\n\
                Start it. See: quorate applications\n\
                If it is gone for good: quorate applications --forget routes";
    await_alarm(&agent, "application-behind", text);
    let _started = follower(&agent, json!({}));
    await_no_alarm(&agent, "application-behind");
}

#[test]
#[ignore = "slow"]
fn the_same_holds_on_a_follower_of_three_members() {
    let cluster = Cluster::start(3);
    let session = cluster.session(cluster.leader());
    check_failing_processes(&cluster.nodes[cluster.follower()].agent, session);
}

#[test]
fn a_pipeline_keeps_the_order_and_commits_only_what_was_accepted() {
    let agent = Agent::start();
    let mut socket = follower(&agent, json!({ "phases": ["prepare", "commit"], "pipeline": true }));
    socket.expect("voting");
    let mut sessions: Vec<Session> = (0..24).map(|_| agent.session()).collect();
    (0..).zip(&mut sessions).for_each(|(id, session)| add_route(session, id));
    let (mut prepared, mut committed) = (std::collections::VecDeque::new(), Vec::new());
    while committed.len() < 16 {
        let message = socket.next().unwrap();
        let question = &message["params"]["question"];
        match message["method"].as_str().unwrap() {
            "abort" => prepared.retain(|(id, _)| id != question),
            "prepare" if added(&message)[0].is_multiple_of(3) => {
                socket.fail(&message, json!({ "code": 1 }))
            }
            "prepare" => {
                prepared.push_back((message["id"].clone(), added(&message)));
                socket.answer(&message, json!({}));
            }
            _ => {
                assert_eq!(prepared.pop_front(), Some((question.clone(), added(&message))));
                committed.extend(added(&message));
                socket.answer(&message, json!({}));
            }
        }
    }
    committed.sort_unstable();
    assert_eq!(committed, Vec::from_iter((0..24_u32).filter(|id| !id.is_multiple_of(3))));
}

#[test]
fn a_refusal_of_an_aborted_change_is_not_counted() {
    let agent = Agent::start();
    let (mut socket, mut session) = (voter(&agent, 200), agent.session());
    add_route(&mut session, 1);
    check(&mut session, "it did not answer within 200 ms");
    let late = socket.expect("prepare");
    socket.fail(&late, json!({ "code": 1 }));
    socket.expect("voting");
    assert_eq!(await_listed(&agent, "routes", "presence", json!("present"))["refusals"], 0);
}

#[test]
fn an_application_for_which_the_ok_waits_gets_one_vote_at_a_time() {
    let agent = Agent::start();
    let mut socket = follower(
        &agent,
        json!({ "phases": ["prepare", "commit"], "pipeline": true, "wait": true }),
    );
    socket.expect("voting");
    let mut sessions: Vec<Session> = (0..24).map(|_| agent.session()).collect();
    (0..).zip(&mut sessions).for_each(|(id, session)| add_route(session, id));
    let (mut messages, mut commits) = (std::collections::VecDeque::new(), 0);
    while commits < sessions.len() {
        let message = messages.pop_front().unwrap_or_else(|| socket.next().unwrap());
        messages.extend(socket.catch_up());
        assert!(message["method"] != "prepare" || messages.is_empty(), "{messages:?}");
        commits += usize::from(message["method"] == "commit");
        if !message["id"].is_null() {
            socket.answer(&message, json!({}));
        }
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn a_member_that_starts_alone_gives_its_application_what_it_has() {
        let mut cluster = Cluster::start(3);
        cluster.session(0).edit("running", &routes([1])).ok();
        cluster.await_same_data();
        cluster.nodes.iter_mut().for_each(|node| assert!(node.agent.terminate().success()));
        cluster.nodes[0].agent.spawn();
        let params = json!({ "subscriptions": [{ "path": ROUTE }] });
        let first = Socket::attach(&cluster.nodes[0].agent, "routes", params).expect("commit");
        assert_eq!((added(&first), &first["params"]["stale"]), (vec![1], &json!(true)));
        cluster.nodes[1].agent.spawn();
        cluster.ready(1);
        eventually("there is a leader", || cluster.nodes[0].status()["leader"].as_str().map(drop));
        let params = json!({ "subscriptions": [{ "path": ROUTE }] });
        let later = Socket::attach(&cluster.nodes[0].agent, "later", params).expect("commit");
        assert_eq!(later["params"].get("stale"), None);
    }
}
