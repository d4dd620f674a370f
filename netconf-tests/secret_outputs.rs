//! A value of each kind of secret goes through every front end and through failing hooks. No output has it.

use crate::gnmi;
use crate::shell::{quorate, script};
use crate::support::access::{People, nacm};
use crate::support::agent::{Agent, Settings, Ssh, root};
use crate::support::cluster::Cluster;
use crate::support::session::Session;
use crate::support::socket::Socket;
use crate::support::{eventually, http};
use crate::support_archive::collect;
use serde_json::{Value, json};

const SECRET: &str = "Hunter2";
/// Only the archive may take this for a secret.
const GUESSED: &str = "Guessed7";
const TUNNELS: &str = "/restconf/data/tunnels:tunnels";
const JSON: [&str; 1] = ["Content-Type: application/json"];

fn settings() -> Settings {
    let models = ["secret_outputs", "secrets"].map(|it| root().join("netconf-tests").join(it));
    let secret_paths = "secret-paths = ['/tunnels:tunnels/tunnel/by-path']\n";
    Settings {
        file: format!("{secret_paths}{}", http::settings().file),
        modules: Some(vec!["tunnels".to_owned()]),
        arguments: models.iter().map(|it| format!("--yang-dir={}", it.display())).collect(),
        ssh: Ssh::On,
        ..Settings::default()
    }
}

fn xml(content: &str) -> String {
    format!("<tunnels xmlns='urn:quorate:test:tunnels'>{content}</tunnels>")
}

fn tunnel(name: &str, leaf: &str, value: &str) -> String {
    xml(&format!("<tunnel><name>{name}</name><{leaf}>{value}</{leaf}></tunnel>"))
}

/// Attaches an application that repeats all that it gets in its errors. It fails each commit with data, and
/// refuses changes that have the word `veto`.
fn attach_talker(agent: &Agent) {
    let subscriptions = ["tunnel", "grant", "client"]
        .map(|list| json!({ "path": format!("/tunnels:tunnels/{list}") }));
    let params =
        json!({ "phases": ["validate", "commit"], "subscriptions": subscriptions, "wait": true });
    let mut socket = Socket::attach(agent, "talker", params);
    socket.accept("commit");
    socket.expect("voting");
    socket.wait_without_limit();

    std::thread::spawn(move || {
        while let Some(request) = socket.next() {
            let text = request["params"]["changes"].to_string();
            let code = if text.contains("veto-by-exception") { 2 } else { 1 };
            if request["method"] == "commit" || text.contains("veto") {
                socket
                    .fail(&request, json!({ "code": code, "message": format!("failed: {text}") }));
            } else if request["id"] != Value::Null {
                socket.answer(&request, json!({}));
            }
        }
    });
}

/// Sends valid and invalid values as `ann`, and returns all that she has received.
fn write_through_all_front_ends(agent: &Agent, ann: &mut Session) -> String {
    let web = http::Client::at(agent).user("ann");
    let mut gnmi = gnmi::Client::at(agent);
    gnmi.check("user ann");

    let mut received = String::new();
    for leaf in ["by-mark", "by-path", "by-type", "psk"] {
        for (ending, is_valid) in [("", true), ("!is-not-a-word-and-is-too-long", false)] {
            let value = |front_end: &str| format!("{SECRET}{front_end}{leaf}{ending}");

            let reply = ann.edit("running", &tunnel("n", leaf, &value("n")));
            assert_eq!(reply.is_ok(), is_valid, "{}", reply.raw);
            received += &reply.raw;

            let body =
                json!({ "tunnels:tunnels": { "tunnel": [{ "name": "r", leaf: value("r") }] } });
            let response = web.request("PATCH", TUNNELS, &JSON, &body.to_string());
            assert_eq!(response.status == 204, is_valid, "{response:?}");
            received += &format!("{response:?}");

            let answer =
                gnmi.ask(&format!("set update /tunnels/tunnel[name=g]/{leaf} {}", value("g")));
            assert_eq!(answer == "ok", is_valid, "{answer}");
            received += &answer;

            let lines = format!("configure; set tunnels tunnel c {leaf} {}; commit", value("c"));
            let result = script(agent, &lines).result();
            assert_eq!(result.is_ok(), is_valid, "{result:?}");
        }
    }
    received
}

#[test]
fn no_output_has_a_secret_although_hooks_repeat_it() {
    let cluster = Cluster::start_like(2, &settings());
    cluster.nodes.iter().for_each(|node| attach_talker(&node.agent));
    let agent = &cluster.nodes[cluster.follower()].agent;

    let rules = nacm("permit create,update,delete /; for admin; permit *");
    agent.session().edit("running", &rules.replacen('>', " nc:operation='replace'>", 1)).ok();
    let mut people = People::at(agent);
    let ann = people.session("ann");
    let mut received = write_through_all_front_ends(agent, ann);

    let grant =
        |ticket: &str| format!("<grant><ticket>{SECRET}{ticket}</ticket><seat>1</seat></grant>");
    let client = format!("<client><token>{GUESSED}key</token></client>");
    for (edit, is_valid) in [
        (xml(&grant("a")), true),
        (xml(&grant("b")), false),
        (tunnel("n", "by-reference", SECRET), false),
        (tunnel("n", "pin", GUESSED), true),
        (tunnel("n", "pin", "replaced"), true),
        (tunnel("veto", "by-mark", &format!("{SECRET}refused")), false),
        (xml(&client), true),
    ] {
        let reply = ann.edit("running", &edit);
        assert_eq!(reply.is_ok(), is_valid, "{}", reply.raw);
        received += &reply.raw;
    }

    let dangling = agent.session().edit("running", &tunnel("n", "by-reference", SECRET));
    received += &dangling.error().message;
    received += &ann.request("<get/>").raw;
    assert!(!received.contains(SECRET), "{received}");

    assert!(agent.log().contains("change committed"));
    for node in &cluster.nodes {
        check_outputs(&node.agent);
    }
    assert!(agent.session().read("running").contains(&format!("{SECRET}nby-mark")));
}

fn check_outputs(agent: &Agent) {
    let status = eventually("the paths of both members", || {
        let status = script(agent, "show operational cluster-state unapplied | display json").ok();
        (status.matches("grant[ticket=").count() >= 2).then_some(status)
    });
    let replay = "<create-subscription xmlns='urn:ietf:params:xml:ns:netconf:notification:1.0'>\
                  <startTime>2000-01-01T00:00:00Z</startTime></create-subscription>";
    let mut people = People::at(agent);
    let ann = people.session("ann");
    ann.ok(replay);
    let events = format!("{:?}", ann.notifications_before("replayComplete"));

    let log = agent.log();
    assert!(log.contains("failed: "), "{log}");
    assert!(log.contains(GUESSED), "a guess from a name must not spread: {log}");

    let alarms = script(agent, "show alarms; show cluster | display json").ok();
    let applications = format!("{:?}", quorate(agent, "applications").result());
    for text in [status, events, log, alarms, applications] {
        assert!(!text.contains(SECRET), "{text}");
    }

    // The archive also has the metrics.
    let files = collect(agent, "--with-configuration ");
    assert!(files["node-0/status.json"].contains("failed: "), "{files:?}");
    for (name, text) in files {
        assert!(!text.contains(SECRET) && !text.contains(GUESSED), "{name}: {text}");
        assert!(!name.ends_with(".json") || serde_json::from_str::<Value>(&text).is_ok(), "{text}");
    }
}

#[test]
fn an_exception_in_a_vote_gives_no_stored_secret_to_the_client() {
    let agent = Agent::start_with(settings());
    attach_talker(&agent);
    agent.session().edit("running", &tunnel("a", "by-mark", SECRET)).ok();

    let reply = agent.session().edit("running", &tunnel("a", "note", "veto-by-exception"));
    assert!(reply.error().message.contains("`quorate applications` shows"), "{}", reply.raw);
    assert!(!reply.raw.contains(SECRET), "{}", reply.raw);

    let shown = format!("{:?}", quorate(&agent, "applications --json"));
    assert!(shown.contains("veto-by-exception") && !shown.contains(SECRET), "{shown}");
}

#[test]
fn a_veto_loses_only_the_secrets_that_its_client_has_sent() {
    let agent = Agent::start_with(settings());
    attach_talker(&agent);
    agent.session().edit("running", &tunnel("a", "by-mark", SECRET)).ok();

    // A mask would confirm the guess.
    let guess = agent.session().edit("running", &tunnel("veto", "note", SECRET));
    assert!(guess.error().message.contains(SECRET), "{}", guess.raw);

    let mut session = agent.session();
    session.edit("candidate", &tunnel("veto", "by-path", "Sesame")).ok();
    let refused = session.request("<commit/>");
    assert!(refused.raw.contains("***") && !refused.raw.contains("Sesame"), "{}", refused.raw);
}

#[test]
fn a_later_outcome_loses_the_secret_that_its_revision_has_replaced() {
    let agent = Agent::start_with(settings());
    let subscriptions = json!([{ "path": "/tunnels:tunnels/tunnel" }]);
    agent.session().edit("running", &tunnel("a", "by-mark", SECRET)).ok();
    let mut socket = Socket::attach(&agent, "late", json!({ "subscriptions": subscriptions }));
    socket.accept("commit");

    agent.session().edit("running", &tunnel("a", "by-mark", "other")).ok();
    let commit = socket.expect("commit");
    socket.answer(&commit, json!({}));
    let error = format!("cannot remove {SECRET}");
    socket
        .request("applied", json!({ "revision": commit["params"]["revision"], "error": error }))
        .unwrap();

    let state = script(&agent, "show operational cluster-state | display json").ok();
    assert!(state.contains("cannot remove ***") && !state.contains(SECRET), "{state}");
}

#[test]
fn a_long_reason_does_not_make_a_committed_change_look_failed() {
    let agent = Agent::start_with(settings());
    let params = json!({ "subscriptions": [{ "path": "/tunnels:tunnels/tunnel" }], "wait": true });
    let mut socket = Socket::attach(&agent, "driver", params);
    socket.accept("commit");
    socket.wait_without_limit();
    std::thread::spawn(move || {
        while let Some(request) = socket.next() {
            socket.fail(&request, json!({ "code": 1, "message": "失敗".repeat(512) }));
        }
    });

    let body = json!({ "tunnels:tunnels": { "tunnel": [{ "name": "r" }] } }).to_string();
    let response = http::Client::at(&agent).request("PATCH", TUNNELS, &JSON, &body);
    let reason = response.header("quorate-unapplied-reason").unwrap();
    assert!(reason.len() <= 1024 && reason.ends_with("..."), "{reason}");

    // The client refuses long metadata only with some probability.
    let mut client = gnmi::Client::at(&agent);
    for number in 0..20 {
        client.check(&format!("set update /tunnels/tunnel[name=g]/note {number}"));
    }
}

#[test]
fn the_start_names_the_leafs_that_it_hides_and_a_setting_shows_one_again() {
    const PSK: &str = "/tunnels:tunnels/tunnel/psk";
    let mut agent = Agent::start_with(settings());
    agent.session().edit("running", &tunnel("a", "psk", SECRET)).ok();
    agent.session().edit("running", &tunnel("a", "by-path", GUESSED)).ok();
    let read = |agent: &Agent| People::at(agent).session("ann").read("running");
    let schema_id = |agent: &Agent| script(agent, "show operational cluster-state schema-id").ok();

    agent.await_log(PSK);
    assert!(!read(&agent).contains(SECRET));
    let id_before = schema_id(&agent);

    let cancellations = format!("['!{PSK}', '!/tunnels:tunnels/tunnel/by-path', ");
    agent.settings().file = settings().file.replacen('[', &cancellations, 1);
    agent.crash();
    agent.await_log("by-path\" shows nothing");
    let shown = read(&agent);
    assert!(shown.contains(SECRET) && !shown.contains(GUESSED), "{shown}");
    assert_eq!(schema_id(&agent), id_before);
}
