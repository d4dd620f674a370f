//! A validator that is away refuses changes, until it is back, released or withdrawn (PROTOCOL L19, L21).

use super::plant::{self, PORT, replacement, set};
use crate::shell::script;
use crate::support::access::{People, nacm};
use crate::support::agent::{Agent, Settings, instead};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::reply::Reply;
use crate::support::session::Session;
use crate::support::socket::{Socket, await_listed, command};
use serde_json::{Value, json};

const SKIPPED: &str = "unchecked-by=\"guard\"";
const WAY_OUT: &str = "quorate applications --release guard";

/// Attaches a validator of the ports, and waits until it votes.
fn attach(agent: &Agent, name: &str, mut params: Value) -> Socket {
    params["subscriptions"] = json!([{ "path": PORT }]);
    if params["phases"].is_null() {
        params["phases"] = json!(["validate"]);
    }
    let mut socket = Socket::attach(agent, name, params);
    socket.expect("voting");
    socket
}

fn guard(agent: &Agent) -> Socket {
    attach(agent, "guard", json!({ "deadline-ms": 1000 }))
}

fn crash(agent: &Agent, name: &str, validator: Socket) {
    drop(validator);
    await_listed(agent, name, "presence", "absent".into());
}

#[track_caller]
fn check_missing(reply: &Reply) {
    reply.fails_with("resource-denied");
    assert!(reply.raw.contains("quorate:validator-missing"), "{}", reply.raw);
    assert!(reply.raw.contains(WAY_OUT), "{}", reply.raw);
}

#[track_caller]
fn refuses(session: &mut Session, words: &str) {
    check_missing(&session.request(&replacement("running", words)));
}

#[track_caller]
fn set_checked(session: &mut Session, guard: &mut Socket, words: &str) {
    session.send(&replacement("running", words));
    guard.accept("validate");
    let reply = session.reply();
    assert!(reply.is_ok() && !reply.raw.contains("unchecked"), "{}", reply.raw);
}

#[track_caller]
fn release(agent: &Agent, name: &str) {
    for _ in 0..2 {
        let (status, text) = command(agent, &["applications", "--release", name]);
        assert_eq!(status, 0, "{text}");
    }
}

#[test]
fn a_crashed_validator_refuses_its_paths_until_it_is_released_and_again_after_it_has_worked() {
    let agent = Agent::start_with(plant::settings());
    let mut session = agent.session();
    crash(&agent, "guard", guard(&agent));

    for port in ["lan lan/a1", "lan lan/a2"] {
        refuses(&mut session, port);
        session.ok(&replacement("candidate", port));
        check_missing(&session.request("<validate><source><candidate/></source></validate>"));
        check_missing(&session.request("<commit/>"));
        session.ok("<discard-changes/>");
        script(&agent, "configure; set plant port a9; commit").fails_with(WAY_OUT);
        script(&agent, &format!("configure; set panel label \"{port}\"; commit")).ok();

        let text = "major guard: The application guard cannot check changes, so those of its paths are refused.\n\
                    Get it to work. See: quorate applications\n\
                    To go on without its checks: quorate applications --release guard";
        await_alarm(&agent, "validator-missing", text);
        release(&agent, "guard");
        await_no_alarm(&agent, "validator-missing");
        assert!(set(&mut session, port).raw.contains(SKIPPED));

        let mut socket = guard(&agent);
        set_checked(&mut session, &mut socket, "lan");
        await_listed(&agent, "guard", "released", false.into());
        crash(&agent, "guard", socket);
    }
    agent.await_log("release-application");
    assert_eq!(command(&agent, &["applications", "--release", "nobody"]).0, 1);
}

#[test]
fn a_change_waits_for_a_restart_of_the_validator_and_of_the_agent() {
    let mut agent = Agent::start_with(plant::settings());
    let patient = |agent: &Agent| attach(agent, "guard", json!({ "deadline-ms": 60_000 }));
    crash(&agent, "guard", patient(&agent));

    for port in ["lan lan/a1", "lan lan/a2"] {
        let mut session = agent.session();
        session.send(&replacement("running", port));
        agent
            .session()
            .edit("running", "<panel xmlns='urn:plant'><label>free</label></panel>")
            .ok();

        let mut socket = patient(&agent);
        let vote = socket.expect("validate");
        socket.fail(&vote, json!({ "code": 1, "message": "no such port" }));
        assert!(session.reply().raw.contains("no such port"));

        agent.kill();
        agent.run();
    }
}

#[test]
fn a_hung_validator_refuses_later_changes_and_a_released_one_may_crash_at_them() {
    let agent = Agent::start_with(plant::settings());
    let mut session = agent.session();
    let hung = guard(&agent);
    assert!(session.request(&replacement("running", "lan lan/a1")).raw.contains(WAY_OUT));
    refuses(&mut session, "lan lan/a1");

    release(&agent, "guard");
    assert!(set(&mut session, "lan lan/a1").raw.contains(SKIPPED));
    crash(&agent, "guard", hung);

    let mut crashing = guard(&agent);
    session.send(&replacement("running", "lan lan/a2"));
    crashing.expect("validate");
    drop(crashing);
    assert!(session.reply().raw.contains(SKIPPED));
}

#[test]
fn an_absent_amender_refuses_also_a_change_that_it_would_have_completed() {
    let agent = Agent::start_with(plant::settings());
    crash(
        &agent,
        "guard",
        attach(&agent, "guard", json!({ "phases": ["amend"], "deadline-ms": 300 })),
    );

    refuses(&mut agent.session(), "lan lan/a1");
    refuses(&mut agent.session(), "lan/a1");
}

#[test]
fn the_rollback_of_a_confirmed_commit_and_the_own_edit_of_a_validator_are_free() {
    let agent = Agent::start_with(plant::settings());
    let (mut session, mut socket) = (agent.session(), guard(&agent));
    session.ok(&replacement("candidate", "lan lan/a1"));
    session.send("<commit><confirmed/></commit>");
    socket.accept("validate");
    session.reply().ok();
    crash(&agent, "guard", socket);
    session.ok("<cancel-commit/>");
    assert!(!session.read("running").contains("a1"));

    let edit = |name: &str| {
        let edits =
            json!([{ "path": format!("{PORT}[name='{name}']"), "value": { "name": name } }]);
        Socket::attach(&agent, name, json!({})).request("edit", json!({ "edits": edits }))
    };
    edit("guard").unwrap();
    assert_eq!(edit("other").unwrap_err()["data"]["app-tag"], "quorate:validator-missing");
}

#[test]
fn a_validator_that_is_withdrawn_forgotten_or_retired_blocks_nothing() {
    let mut agent = Agent::start_with(plant::settings());
    let mut socket = guard(&agent);
    socket.request("withdraw", json!({})).unwrap();
    crash(&agent, "guard", socket);
    set(&mut agent.session(), "lan lan/a1");

    crash(&agent, "guard", guard(&agent));
    Socket::attach(&agent, "shelf", json!({}))
        .request("withdraw", json!({ "application": "guard" }))
        .unwrap();
    set(&mut agent.session(), "lan lan/a2");

    crash(&agent, "guard", guard(&agent));
    release(&agent, "guard");
    assert_eq!(command(&agent, &["applications", "--forget", "guard"]).0, 0);
    set(&mut agent.session(), "lan lan/a3");

    crash(&agent, "guard", guard(&agent));
    assert!(agent.terminate().success());
    agent.run();
    refuses(&mut agent.session(), "lan lan/a4");

    assert!(agent.terminate().success());
    agent.settings().file += "\n[applications]\nretired = ['guard']\n";
    agent.run();
    set(&mut agent.session(), "lan lan/a4");
}

#[test]
#[ignore = "slow"]
fn one_copy_is_enough_and_any_member_releases_those_of_a_dead_one() {
    let mut cluster = Cluster::start_like(3, &plant::settings());
    let [first, mut second] = [1, 2].map(|node| guard(&cluster.nodes[node].agent));
    let mut session = cluster.session(0);

    crash(&cluster.nodes[1].agent, "guard", first);
    set_checked(&mut session, &mut second, "lan lan/a1");
    assert_eq!(command(&cluster.nodes[1].agent, &["applications", "--forget", "guard"]).0, 0);

    cluster.nodes[2].agent.kill();
    refuses(&mut session, "lan lan/a2");
    cluster.nodes[0].cluster_command(&["transfer-leadership", "--to", "node-1"]);
    refuses(&mut session, "lan lan/a2");

    release(&cluster.nodes[0].agent, "guard");
    assert!(set(&mut cluster.session(1), "lan lan/a2").raw.contains(SKIPPED));

    // A healthy copy still vetoes.
    let mut third = guard(&cluster.nodes[0].agent);
    session.send(&replacement("running", "lan lan/a3"));
    let vote = third.expect("validate");
    third.fail(&vote, json!({ "code": 1, "message": "no such port" }));
    assert!(session.reply().raw.contains("no such port"));
}

#[test]
#[ignore = "slow"]
fn a_required_application_is_released_with_an_alarm_until_it_works() {
    let file = "[[applications.required]]\nname = 'guard'\npaths = ['/plant:plant/port']\n";
    let mut settings = plant::settings();
    settings.file += file;
    let mut agent = Agent::start_with(settings);
    let reply = agent.session().request(&replacement("running", "lan lan/a1"));
    assert!(reply.raw.contains("quorate:refused") && reply.raw.contains(WAY_OUT), "{}", reply.raw);

    let mut people = People::at(&agent);
    people.session("root").edit("running", &nacm("deny read /n:nacm; permit *")).ok();
    people.ask("ann", "c:release-application{name=guard}").fails_with("access-denied");
    drop(people);

    release(&agent, "guard");
    agent.kill();
    agent.run();
    let text = "major guard: The required application guard is released, so its data can change without it.\n*";
    await_alarm(&agent, "application-released", text);
    let mut session = agent.session();
    assert!(set(&mut session, "lan lan/a1").raw.contains(SKIPPED));

    let mut socket = guard(&agent);
    set_checked(&mut session, &mut socket, "lan lan/a2");
    await_no_alarm(&agent, "application-released");
    crash(&agent, "guard", socket);
    eventually("a refusal", || {
        (!session.request(&replacement("running", "lan lan/a3")).is_ok()).then_some(())
    });
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn the_end_of_an_upgrade_names_the_validators_that_now_block() {
    let earlier = instead(&std::env::var("QUORATE_TEST_EARLIER").expect("QUORATE_TEST_EARLIER"));
    let mut cluster = Cluster::start_like(2, &Settings { runner: earlier, ..plant::settings() });
    for node in &mut cluster.nodes {
        assert!(node.agent.terminate().success());
        node.agent.settings().runner.clear();
        node.agent.run();
    }
    cluster.await_same_data();

    let agent = &cluster.nodes[0].agent;
    crash(agent, "guard", guard(agent));
    assert!(set(&mut agent.session(), "lan lan/a1").raw.contains(SKIPPED));
    let text = cluster.nodes[0].cluster_command(&["finish-upgrade"]);
    assert!(text.contains(WAY_OUT), "{text}");
    refuses(&mut cluster.session(0), "lan lan/a2");
}
