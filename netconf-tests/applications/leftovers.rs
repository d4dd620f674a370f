//! Applications that are absent, and the deletions that they miss.

use super::plant::{self, ports, set, steps, unapplied};
use crate::support::agent::Agent;
use crate::support::alarms::{alarm_texts, await_alarm, await_no_alarm};
use crate::support::socket::{Socket, await_listed, command};
use serde_json::{Value, json};

/// Deletes the port `a2` while the application is away. Returns its next connection and first commit.
fn miss_deletion(agent: &mut Agent, params: &Value, restarts: bool) -> (Socket, Value) {
    set(&mut agent.session(), "lan lan/a1 lan/a2");
    let (socket, _) = ports(agent, params.clone());
    await_listed(agent, "ports", "presence", "present".into());
    drop(socket);
    await_listed(agent, "ports", "presence", "absent".into());
    assert_eq!(command(agent, &["applications", "--retry", "ports"]).0, 1, "it is absent");

    set(&mut agent.session(), "lan lan/a1 lan/a3");
    set(&mut agent.session(), "lan lan/a1");
    if restarts {
        assert!(agent.terminate().success());
        agent.run();
    }
    let attached = ports(agent, params.clone());
    await_listed(agent, "ports", "presence", "present".into());
    attached
}

#[test]
#[ignore = "slow"]
fn a_missed_deletion_is_named_until_an_operator_ends_the_alarm() {
    for restarts in [false, true] {
        let mut agent = Agent::start_with(plant::settings());
        let (_socket, first) =
            miss_deletion(&mut agent, &json!({ "leftovers": "report" }), restarts);
        assert_eq!(steps(&first), "+a1");

        let text = "minor ports: The application ports has missed deletions while it was away. The device may \
                    still use the deleted configuration. (not applied: /plant:plant/port[name='a2'])\n\
                    Remove it from the device. See: quorate applications\n\
                    Then end the alarm: quorate applications --forget ports";
        await_alarm(&agent, "deletions-missed", text);
        assert_eq!(command(&agent, &["applications", "--forget", "ports"]).0, 0);
        await_no_alarm(&agent, "deletions-missed");
        await_listed(&agent, "ports", "presence", "present".into());
    }
}

#[test]
#[ignore = "slow"]
fn a_program_gets_its_missed_deletions() {
    for (params, restarts) in
        [(json!({}), false), (json!({}), true), (json!({ "leftovers": "send" }), true)]
    {
        let mut agent = Agent::start_with(plant::settings());
        let (_socket, first) = miss_deletion(&mut agent, &params, restarts);
        assert_eq!(steps(&first), "-a2 +a1");
        assert_eq!(first["params"]["changes"][0]["entries"][0]["before"]["slot"], "2");
        assert_eq!(unapplied(&agent), [""; 0]);
    }
}

#[test]
#[ignore = "slow"]
fn a_program_that_sweeps_or_remembers_has_no_leftovers() {
    for params in [json!({ "leftovers": "sweep" }), json!({ "instance": "same" })] {
        let mut agent = Agent::start_with(plant::settings());
        let (_socket, first) = miss_deletion(&mut agent, &params, true);
        assert_eq!((&*steps(&first), unapplied(&agent)), ("+a1", vec![]), "{params}");
    }
}

#[test]
#[ignore = "slow"]
fn a_repair_does_not_prove_a_deletion_that_has_failed() {
    let agent = Agent::start_with(plant::settings());
    let mut session = agent.session();
    set(&mut session, "lan lan/a1");
    let (mut socket, _) = ports(&agent, json!({}));
    set(&mut session, "lan");
    for _ in 0..2 {
        let commit = socket.expect("commit");
        assert_eq!(steps(&commit), "-a1");
        socket.fail(&commit, json!({ "code": 2, "message": "it is in use" }));
    }
    assert_eq!(steps(&socket.accept("commit")), "");

    let text = "major ports: * (it is in use; not applied: /plant:plant/port[name='a1'])\n\
                The agent cannot repeat this change, so correct the device. See: quorate applications\n\
                Then end the alarm: quorate applications --forget ports";
    await_alarm(&agent, "participant-failed", text);
    assert_eq!(command(&agent, &["applications", "--forget", "ports"]).0, 0);
    await_no_alarm(&agent, "participant-failed");
}

#[test]
#[ignore = "slow"]
fn a_crashed_advisory_validator_has_an_alarm_across_a_restart_until_it_is_forgotten() {
    let mut agent = Agent::start_with(plant::settings());
    let mut socket = Socket::attach(
        &agent,
        "guard",
        json!({ "phases": ["validate"], "advisory": true, "subscriptions": [{ "path": "/" }] }),
    );
    socket.expect("voting");
    drop(socket);

    let text = "minor guard: The application guard has not been connected since *. Changes are committed \
                without its vote.\nStart it. See: quorate applications\n\
                If it is gone for good: quorate applications --forget guard";
    await_alarm(&agent, "application-absent", text);
    assert!(agent.terminate().success());
    agent.run();
    await_alarm(&agent, "application-absent", text);
    set(&mut agent.session(), "lan");
    assert_eq!(command(&agent, &["health", "--writes"]).0, 0);

    assert_eq!(command(&agent, &["applications", "--forget", "guard"]).0, 0);
    await_no_alarm(&agent, "application-absent");
    agent.crash();
    assert_eq!(alarm_texts(&agent, "application-absent"), Some(vec![]));
}

#[test]
#[ignore = "slow"]
fn a_missed_deletion_inside_an_entry_is_named() {
    for leftovers in ["report", "send"] {
        let subscriptions = json!([{ "path": "/plant:plant", "form": "entries" }]);
        let params = json!({ "leftovers": leftovers, "subscriptions": subscriptions });
        let mut agent = Agent::start_with(plant::settings());
        let _attached = miss_deletion(&mut agent, &params, true);
        await_alarm(
            &agent,
            "deletions-missed",
            "* (not applied: /plant:plant/port[name='a2'])\n*\n*",
        );
    }
}

#[test]
#[ignore = "slow"]
fn an_entry_that_a_new_process_could_not_apply_is_named_when_it_is_deleted() {
    let agent = Agent::start_with(plant::settings());
    set(&mut agent.session(), "lan lan/a1 lan/a2");
    let params =
        json!({ "protocol": 2, "instance": "1", "subscriptions": [{ "path": plant::PORT }] });
    let mut socket = Socket::attach(&agent, "ports", params);
    let first = socket.expect("commit");
    let failed =
        json!([{ "path": "/plant:plant/port[name='a2']", "change": "create", "message": "busy" }]);
    let error = json!({ "code": 2, "message": "busy", "data": { "failed": failed } });
    socket.fail(&first, error.clone());

    // Its library skips the hook for that entry.
    set(&mut agent.session(), "lan");
    let mut commit = socket.expect("commit");
    while commit["params"]["repair"] == true {
        socket.fail(&commit, error.clone());
        commit = socket.expect("commit");
    }
    socket.answer(&commit, json!({}));
    await_alarm(&agent, "deletions-missed", "* (not applied: /plant:plant/port[name='a2'])\n*\n*");
}

#[test]
fn a_crash_of_the_program_and_the_agent_at_a_missed_deletion_causes_no_loop() {
    let mut agent = Agent::start_with(plant::settings());
    set(&mut agent.session(), "lan lan/a1 lan/a2");
    let (socket, _) = ports(&agent, json!({}));
    await_listed(&agent, "ports", "presence", "present".into());
    drop(socket);
    await_listed(&agent, "ports", "presence", "absent".into());
    set(&mut agent.session(), "lan lan/a1");

    let mut socket =
        Socket::attach(&agent, "ports", json!({ "subscriptions": [{ "path": plant::PORT }] }));
    assert_eq!(steps(&socket.expect("commit")), "-a2 +a1");
    agent.kill();
    agent.run();

    let (_socket, first) = ports(&agent, json!({}));
    assert_eq!(steps(&first), "+a1");
    await_alarm(&agent, "deletions-missed", "minor ports: *[name='a2'])\n*\n*");
}
