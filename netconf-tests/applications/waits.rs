//! The ok of a client waits for the device by default, but not for ever, and not for itself.

use super::plant::{self, PORT, ports, replacement, set};
use crate::support::agent::Agent;
use crate::support::alarms::{alarm_texts, await_alarm, await_no_alarm};
use crate::support::socket::{Socket, await_listed, command};
use serde_json::{Value, json};

const UNAPPLIED: &str = "applied=\"false\"";

/// Attaches a driver that names no option. A wait for its deadline would outlast the patience of the test.
fn driver(agent: &Agent, mut params: Value) -> Socket {
    params["wait"] = Value::Null;
    if params["deadline-ms"].is_null() {
        params["deadline-ms"] = json!(60_000);
    }
    let (socket, _) = ports(agent, params);
    await_listed(agent, "ports", "presence", "present".into());
    socket
}

#[test]
fn the_ok_tells_of_a_failure_without_an_option_unless_revisions_are_merged() {
    let agent = Agent::start_with(plant::settings());
    let (mut session, mut socket) = (agent.session(), driver(&agent, json!({})));
    session.send(&replacement("running", "lan lan/a1"));
    let commit = socket.expect("commit");
    socket.fail(&commit, json!({ "code": 1, "message": "no card" }));
    let reply = session.reply().raw;
    assert!(reply.contains(UNAPPLIED) && reply.contains("no card"), "{reply}");

    drop(socket);
    let _merging = driver(&agent, json!({ "merge-ms": 10 }));
    assert!(!set(&mut session, "lan lan/a2").raw.contains(UNAPPLIED));
}

#[test]
fn after_a_missed_deadline_the_reply_names_the_driver_at_once_until_it_has_caught_up() {
    let agent = Agent::start_with(plant::settings());
    let (mut session, mut socket) =
        (agent.session(), driver(&agent, json!({ "deadline-ms": 1000 })));
    for port in ["lan lan/a1", "lan lan/a2", "lan lan/a3"] {
        assert!(set(&mut session, port).raw.contains(UNAPPLIED));
    }
    await_listed(&agent, "ports", "missed-deadlines", 1.into());

    (0..3).for_each(|_| drop(socket.accept("commit")));
    await_no_alarm(&agent, "participant-failed");
    session.send(&replacement("running", "lan lan/a4"));
    socket.accept("commit");
    assert!(!session.reply().raw.contains(UNAPPLIED));
}

#[test]
fn the_ok_of_a_confirmed_commit_leaves_half_of_its_timeout() {
    let agent = Agent::start_with(plant::settings());
    let (mut session, _hung) = (agent.session(), driver(&agent, json!({})));
    session.ok(&replacement("candidate", "lan lan/a1"));

    let reply =
        session.request("<commit><confirmed/><confirm-timeout>4</confirm-timeout></commit>");
    assert!(reply.is_ok() && reply.raw.contains(UNAPPLIED), "{}", reply.raw);
    assert!(session.read("running").contains("a1"), "the timeout is over");
    assert_eq!(alarm_texts(&agent, "participant-failed"), Some(Vec::new()));
}

#[test]
fn an_application_waits_neither_for_itself_nor_for_one_that_waits_for_it() {
    let agent = Agent::start_with(plant::settings());
    let (mut session, mut socket) = (agent.session(), driver(&agent, json!({})));
    let params = json!({ "wait": null, "deadline-ms": 60_000, "subscriptions": [{ "path": "/plant:panel" }] });
    let mut other = Socket::attach(&agent, "panel", params);
    other.accept("commit");

    // A handler commits the candidate, and repeats an edit.
    session.ok(&replacement("candidate", "lan lan/a1"));
    assert_eq!(socket.request("call", json!({ "path": "/ietf-netconf:commit" })), Ok(json!({})));
    let commit = socket.expect("commit");

    // Its hook edits the data of the other application, whose hook edits the ports.
    let label = json!({ "edits": [{ "path": "/plant:panel/label", "value": "x" }] });
    let first = socket.send_request("edit", label);
    other.expect("commit");
    let slot = json!({ "edits": [{ "path": format!("{PORT}[name='a1']/slot"), "value": "7" }] });
    assert_eq!(other.request("edit", slot).unwrap()["application"], "ports");
    assert_eq!(socket.response(first).unwrap()["application"], "panel");
    socket.answer(&commit, json!({}));
    await_listed(&agent, "ports", "missed-deadlines", 0.into());
}

#[test]
fn the_alarm_of_a_discarded_change_outlasts_a_restart_and_later_commits() {
    let mut agent = Agent::start_with(plant::settings());
    let (mut socket, _) = ports(&agent, json!({}));
    socket.request("discarded", json!({ "message": "see /etc/kept.xml" })).unwrap();
    agent.kill();
    agent.run();

    let (mut socket, _) = ports(&agent, json!({}));
    set(&mut agent.session(), "lan lan/a1");
    socket.accept("commit");
    let text = "major ports: The application ports has undone a change on the device, which running did not \
                take. (see /etc/kept.xml)\n\
                Repeat the change if you need it. See: quorate applications\n\
                Then end the alarm: quorate applications --forget ports";
    await_alarm(&agent, "change-discarded", text);
    assert_eq!(command(&agent, &["applications", "--forget", "ports"]).0, 0);
    await_no_alarm(&agent, "change-discarded");
}
