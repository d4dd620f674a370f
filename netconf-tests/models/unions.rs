//! A string of a union keeps its text, although a number could be read from it (RFC 7951, 6.10).

use super::{c, edit, module, read};
use crate::shell::script;
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::http;
use crate::support::socket::{Socket, command};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

const NODES: &str =
    "typedef metric { type union { type uint32; type string { pattern '[+-][0-9]+'; } } }
    container c { leaf metric { type metric; } leaf-list steps { type metric; }
      list rule { key by; leaf by { type metric; } } anydata copy; }";

fn data() -> Value {
    json!({"m:c": {"metric": "+20", "steps": ["+1", 1], "rule": [{"by": "+2"}, {"by": 2}],
        "copy": {"m:c": {"metric": "+3"}}}})
}

fn settings(directory: &Path) -> Settings {
    fs::write(directory.join("m.yang"), module("m", NODES)).unwrap();
    Settings {
        modules: Some(vec!["m".to_owned()]),
        arguments: vec!["--yang-dir".to_owned(), directory.display().to_string()],
        ..http::settings()
    }
}

fn put(agent: &Agent) {
    let response =
        http::Client::at(agent).request("PUT", "/restconf/data/m:c", &[], &data().to_string());
    assert_eq!(response.status, 204, "{response:?}");
}

#[track_caller]
fn check(agent: &Agent) {
    let shown = script(agent, "show configuration c | display json").ok();
    let shown: Value = serde_json::from_str(&shown).unwrap();
    for node in ["metric", "steps", "rule"] {
        assert_eq!(shown["m:c"][node], data()["m:c"][node]);
    }
    assert!(shown["m:c"]["copy"].to_string().contains(r#""metric":"+3""#), "{shown}");
}

#[test]
fn each_interface_can_name_such_a_string() {
    let directory = tempfile::tempdir().unwrap();
    let agent = Agent::start_with(settings(directory.path()));
    put(&agent);
    check(&agent);

    let entry = http::Client::at(&agent).get("/restconf/data/m:c/rule=%2B2").json();
    assert_eq!(entry, json!({"m:rule": [{"by": "+2"}]}));

    let mut application = Socket::attach(&agent, "policy", json!({}));
    let edits = json!([{"op": "merge", "path": "/m:c/metric", "value": "+21"}]);
    application.request("edit", json!({"edits": edits})).unwrap();
    let got =
        application.request("get", json!({"datastore": "running", "path": "/m:c/metric"})).unwrap();
    assert_eq!(got["data"]["m:c"]["metric"], "+21");

    script(&agent, "configure\ndelete c steps +1\ncommit").ok();
    assert!(read(&agent, "<steps/>").contains("\"><steps>1</steps></c>"));

    let marked = "<by xmlns:quorate-string=\"urn:quorate:string\">+2</by>";
    assert!(read(&agent, "<rule/>").contains(marked));
    edit(&agent, &format!("<rule nc:operation='delete'>{marked}</rule>")).ok();
    assert!(read(&agent, "<rule/>").contains("\"><rule><by>2</by></rule></c>"));

    edit(&agent, "<metric>+20</metric>").ok();
    assert!(read(&agent, "<metric/>").contains("<metric>20</metric>"));
}

#[test]
#[ignore = "slow"]
fn such_a_string_survives_restarts_exports_and_other_models() {
    let directory = tempfile::tempdir().unwrap();
    let mut agent = Agent::start_with(settings(directory.path()));
    put(&agent);
    agent.crash();
    check(&agent);

    for name in ["saved.xml", "saved.json"] {
        let file = agent.path(name).display().to_string();
        assert_eq!(command(&agent, &["export", &file]).0, 0);
        agent.session().edit("running", &c("").replace("<c ", "<c nc:operation='delete' ")).ok();
        assert_eq!(command(&agent, &["import", "--merge", &file]).0, 0);
        check(&agent);
    }

    assert!(agent.terminate().success());
    let models = directory.path().to_str().unwrap();
    let verified = agent.verify(&agent.path("data"), &["--yang-dir", models]);
    assert!(verified.status.success(), "{verified:?}");

    let more = format!("leaf added {{ type string; }} {NODES}");
    fs::write(directory.path().join("m.yang"), module("m", &more)).unwrap();
    agent.run();
    crate::support::eventually("the new models are in force", || {
        agent.session().edit("running", "<added xmlns='urn:m'>x</added>").is_ok().then_some(())
    });
    check(&agent);
}

#[test]
#[ignore = "slow"]
fn such_a_string_reaches_members_by_the_log_and_by_a_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let settings = settings(directory.path());
    let mut cluster = Cluster::start_like(2, &settings);
    put(&cluster.nodes[cluster.follower()].agent);

    let third = cluster.add_like(&settings);
    cluster.start_joining(third, cluster.leader());
    cluster.ready(third);
    cluster.await_same_data();
    cluster.nodes.iter().for_each(|node| check(&node.agent));
}
