//! A commit that fails, is slow or hangs, and the order of its changes.

use super::plant::{self, PORT, ports, replacement, set, steps, unapplied};
use crate::support::agent::Agent;
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::eventually;
use crate::support::socket::{Socket, await_listed, command};
use serde_json::{Value, json};
use std::time::Duration;

const OPERATIONAL: &str = "<get-data xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-nmda' \
    xmlns:ds='urn:ietf:params:xml:ns:yang:ietf-datastores'><datastore>ds:operational</datastore>\
    <subtree-filter><plant xmlns='urn:plant'/></subtree-filter></get-data>";
const COMPARE: &str = "<compare xmlns='urn:ietf:params:xml:ns:yang:ietf-nmda-compare' \
    xmlns:ds='urn:ietf:params:xml:ns:yang:ietf-datastores'><source>ds:intended</source>\
    <target>ds:operational</target></compare>";

fn panel(content: &str) -> String {
    format!("<panel xmlns='urn:plant'>{content}</panel>")
}

fn fail(socket: &mut Socket, data: Value) -> Value {
    let commit = socket.expect("commit");
    socket.fail(&commit, json!({ "code": 2, "message": "the bus is busy", "data": data }));
    commit
}

#[test]
fn deletions_come_first_and_with_the_second_protocol_in_reverse_order() {
    let cases = [
        (1, json!([{ "path": "/plant:plant/bridge" }, { "path": PORT }]), "-wan +lan -b1 +a1"),
        (2, json!([{ "path": "/plant:plant/bridge" }, { "path": PORT }]), "-b1 -wan +lan +a1"),
        (1, json!([{ "path": "/plant:plant" }]), "-b1 -wan +lan +name +a1 +name +bridge +slot"),
    ];
    for (protocol, subscriptions, expected) in cases {
        let agent = Agent::start_with(plant::settings());
        let mut session = agent.session();
        set(&mut session, "wan wan/b1");
        let (mut socket, _) =
            ports(&agent, json!({ "protocol": protocol, "subscriptions": subscriptions }));
        set(&mut session, "lan lan/a1");
        assert_eq!(steps(&socket.accept("commit")), expected);
    }
}

#[test]
fn a_default_goes_out_of_use_before_an_equal_value_is_set() {
    let agent = Agent::start_with(plant::settings());
    let (mut socket, _) =
        ports(&agent, json!({ "subscriptions": [{ "path": "/plant:panel/method" }] }));
    agent.session().edit("running", &panel("<method>key</method>")).ok();
    assert_eq!(steps(&socket.accept("commit")), "-key -password +key");
}

#[test]
fn failed_entries_are_repaired_without_a_further_commit_and_are_missing_in_operational() {
    let agent = Agent::start_with(plant::settings());
    let (mut socket, _) = ports(&agent, json!({}));
    let mut session = agent.session();
    set(&mut session, "lan lan/a1 lan/a2");
    let path = format!("{PORT}[name='a2']");
    fail(
        &mut socket,
        json!({ "failed": [{ "path": path, "change": "create", "message": "no card" }] }),
    );

    let text = format!(
        "major ports: The application ports could not apply revision 1. * (the bus is busy; not applied: {path})\n\
         Fix the cause. See: quorate applications\n\
         The agent tries again by itself, or at once with: quorate applications --retry ports"
    );
    await_alarm(&agent, "participant-failed", &text);
    let operational = session.request(OPERATIONAL).raw;
    assert!(operational.contains(">a1<") && !operational.contains(">a2<"), "{operational}");
    let differences = session.request(COMPARE).raw;
    assert!(differences.contains("port=a2") && !differences.contains("port=a1"), "{differences}");

    let repair = socket.accept("commit");
    assert_eq!((&repair["params"]["repair"], &*steps(&repair)), (&json!(true), "+a1 +a2"));
    await_no_alarm(&agent, "participant-failed");
    assert!(session.request(OPERATIONAL).raw.contains(">a2<"));
}

#[test]
fn operational_omits_the_changed_leafs_of_an_entry_that_has_failed() {
    let mut agent = Agent::start_with(plant::settings());
    set(&mut agent.session(), "lan wan lan/a1 lan/a2");
    let params = json!({ "instance": "one", "protocol": 3, "retry": false });
    let (mut socket, _) = ports(&agent, params.clone());
    let failed =
        json!([{ "path": format!("{PORT}[name='a2']"), "change": "modify", "message": "no" }]);

    set(&mut agent.session(), "lan wan wan/a1 wan/a2");
    for _ in 0..2 {
        fail(&mut socket, json!({ "failed": failed }));
        socket.catch_up();
        let expected = "<name>a1</name><bridge>wan</bridge><slot>1</slot></port><port><name>a2</name><slot>2</slot>";
        eventually("the omission", || {
            agent.session().request(OPERATIONAL).raw.contains(expected).then_some(())
        });

        assert!(agent.terminate().success());
        agent.run();
        let mut params = params.clone();
        params["subscriptions"] = json!([{ "path": PORT }]);
        socket = Socket::attach(&agent, "ports", params);
    }

    socket.accept("commit");
    await_no_alarm(&agent, "participant-failed");
    assert!(
        agent.session().request(OPERATIONAL).raw.contains("<name>a2</name><bridge>wan</bridge>")
    );
}

#[test]
fn failed_items_come_again_after_a_success_a_repetition_or_a_command() {
    let agent = Agent::start_with(plant::settings());
    let (mut socket, _) =
        ports(&agent, json!({ "retry": false, "subscriptions": [{ "path": "/plant:panel" }] }));
    let mut session = agent.session();
    session.edit("running", &panel("<brightness>70</brightness>")).ok();
    fail(&mut socket, json!({}));
    await_alarm(
        &agent,
        "participant-failed",
        "*\n*\nThen try again: quorate applications --retry ports",
    );

    session.edit("running", &panel("<label>hall</label>")).ok();
    assert_eq!(steps(&socket.accept("commit")), "+label");
    assert!(steps(&fail(&mut socket, json!({}))).contains("+brightness"));
    session.edit("running", &panel("<label>hall</label>")).ok();
    assert_eq!(fail(&mut socket, json!({}))["params"]["repair"], true);

    for expected in [1, 0] {
        std::thread::scope(|scope| {
            let retry = scope.spawn(|| command(&agent, &["applications", "--retry", "ports"]).0);
            drop(if expected == 0 {
                socket.accept("commit")
            } else {
                fail(&mut socket, json!({}))
            });
            assert_eq!(retry.join().unwrap(), expected);
        });
    }
    await_no_alarm(&agent, "participant-failed");
    assert_eq!(command(&agent, &["applications", "--retry", "nobody"]).0, 1);
}

#[test]
#[ignore = "slow"]
fn a_restart_of_the_agent_forgets_no_failure() {
    let mut agent = Agent::start_with(plant::settings());
    let (mut socket, _) = ports(&agent, json!({ "wait": true }));
    let mut session = agent.session();
    session.send(&replacement("running", "lan lan/a1"));
    fail(&mut socket, json!({}));
    session.reply().ok();
    let file = agent.path("data/applications.json");
    eventually("the file", || std::fs::read_to_string(&file).ok()?.find("the bus is busy"));

    agent.crash();
    await_alarm(&agent, "participant-failed", "* (the bus is busy; not applied: *)\nStart it. *");
    assert!(set(&mut agent.session(), "lan lan/a1 lan/a2").raw.contains("applied=\"false\""));
    eventually("the pending path", || {
        unapplied(&agent).iter().find_map(|it| it.find("pending create 2"))
    });

    let _present = ports(&agent, json!({}));
    await_no_alarm(&agent, "participant-failed");
}

#[test]
#[ignore = "slow"]
fn an_application_that_applies_for_longer_than_its_deadline_keeps_its_vote() {
    let agent = Agent::start_with(plant::settings());
    let (mut socket, _) =
        ports(&agent, json!({ "phases": ["validate", "commit"], "deadline-ms": 1000 }));
    socket.expect("voting");
    let mut session = agent.session();
    session.send(&replacement("running", "lan lan/a1"));
    socket.accept("validate");
    session.reply().ok();
    let commit = socket.expect("commit");

    session.send(&replacement("running", "lan lan/a2"));
    std::thread::sleep(Duration::from_millis(2500));
    socket.answer(&commit, json!({}));
    let vote = socket.expect("validate");
    socket.fail(&vote, json!({ "code": 1, "message": "too hot" }));
    assert!(session.reply().error().message.ends_with("too hot"));
    await_listed(&agent, "ports", "missed-deadlines", 0.into());
}

#[test]
#[ignore = "slow"]
fn a_commit_without_an_answer_raises_an_alarm_and_blocks_no_change_for_good() {
    let agent = Agent::start_with(plant::settings());
    let (mut socket, _) = ports(
        &agent,
        json!({ "phases": ["validate", "commit"], "advisory": true, "deadline-ms": 1000 }),
    );
    socket.expect("voting");
    let mut session = agent.session();
    session.send(&replacement("running", "lan lan/a1"));
    socket.accept("validate");
    session.reply().ok();
    let commit = socket.expect("commit");

    let refusal = session.request(&replacement("running", "lan lan/a2")).error();
    assert!(refusal.message.ends_with("it did not answer within 9500 ms"), "{refusal:?}");
    set(&mut session, "lan lan/a1 lan/a3");

    let text = "major ports: The application ports has not answered revision 1 within 30 s. * (not applied: \
                /plant:plant/port[name='a1'], /plant:plant/port[name='a3'])\nIf this lasts, restart it. *";
    await_alarm(&agent, "participant-failed", text);
    socket.answer(&commit, json!({}));
    await_no_alarm(&agent, "participant-failed");
}

#[test]
fn a_commit_hook_reads_its_revision_also_during_the_parts() {
    let agent = Agent::start_with(plant::settings());
    let (mut socket, _) = ports(&agent, json!({}));
    let mut session = agent.session();
    let many: String = (0..3000).map(|number| format!(" lan/a{number}")).collect();
    set(&mut session, &format!("lan{many}"));
    set(&mut session, "lan");

    let question = socket.expect("part")["params"]["request"].clone();
    let mut count = |side| {
        let read =
            socket.request("get", json!({ "question": question, "side": side, "path": PORT }));
        read.unwrap()["data"]["plant:plant"]["port"].as_array().map_or(0, Vec::len)
    };
    assert_eq!([count("before"), count("after")], [0, 3000]);
}

#[test]
fn a_loss_needs_a_path_that_the_application_applies() {
    let agent = Agent::start_with(plant::settings());
    set(&mut agent.session(), "lan lan/a1 lan/a2");
    let (mut socket, _) = ports(&agent, json!({ "protocol": 3 }));
    for (path, reason) in [
        ("/plant:plant/prot", "is not a data node"),
        ("/plant:plant/port[slot='1']", "is not a key"),
        ("/plant:plant/bridge", "applies nothing"),
    ] {
        let error = socket.request("lost", json!({ "paths": [path] })).unwrap_err();
        assert!(error["message"].as_str().unwrap().contains(reason), "{error}");
    }

    let report = json!({ "paths": [format!("{PORT}[name='a2']")], "number": 7 });
    socket.request("lost", report).unwrap();
    let repair = socket.accept("commit")["params"].take();
    let marks = [0, 1].map(|at| repair["changes"][0]["entries"][at]["lost"].clone());
    assert_eq!((&repair["lost"], marks), (&json!(7), [Value::Null, json!(true)]));
}
