//! `quorate run --check`.

use crate::shell::Outcome;
use crate::support::agent::{Agent, Settings, program};
use crate::support::socket::Socket;
use serde_json::json;
use std::fs::write;

fn set_model(agent: &Agent, leaf_type: &str) {
    let model = format!(
        "module m {{ namespace urn:m; prefix m;\nleaf a {{ type {leaf_type}; mandatory true; }} }}"
    );
    write(agent.path("m.yang"), model).unwrap();
}

fn check(agent: &Agent, settings: &str) -> Outcome {
    write(
        agent.path("new.toml"),
        format!("data-dir = 'data'\nyang-dirs = ['.']\nmodules = ['m']\n{settings}"),
    )
    .unwrap();
    let mut command = std::process::Command::new(program());
    command.args(["run", "--check", "--config"]).arg(agent.path("new.toml"));
    Outcome::of(command, "")
}

#[test]
#[ignore = "slow"]
fn settings_models_and_data_are_checked_beside_a_running_agent() {
    let mut agent =
        Agent::stopped(Settings { modules: Some(vec!["m".to_owned()]), ..Settings::default() });
    agent.add_arguments(&["--yang-dir", agent.path("").to_str().unwrap()]);
    set_model(&agent, "string");
    write(agent.path("empty.json"), "{}").unwrap();
    check(&agent, "initial-config = 'empty.json'").fails_with("empty.json is not valid: Mandatory");
    check(&agent, "").ok();
    check(&agent, "datastores.url-dir = './data'").fails_with("must not be the data directory");
    assert!(!agent.path("data").exists());
    agent.run();
    agent.session().edit("running", "<a>text</a>").ok();
    check(&agent, "").ok();
    check(&agent, "colour = 1").fails_with("colour");
    check(&agent, "[[users]]\nname = 'u'\nauthorized-keys-file = 'absent'").fails_with("absent");
    check(&agent, "[ssh]\nhost-keys = ['empty.json']").fails_with("empty.json");
    set_model(&agent, "nothing");
    check(&agent, "").fails_with("m.yang");
    set_model(&agent, "uint8");
    check(&agent, "").fails_with("does not fit the models: /m:a");
    check(&agent, "data-converter = '/bin/cat'").fails_with("was not tried");
    agent.session().edit("running", "<a>7</a>").ok();
    check(&agent, "").ok();
    check(&agent, "data-converter = 'absent'").fails_with("cannot start the data-converter");
}

#[test]
#[ignore = "slow"]
fn a_budget_that_is_too_small_for_running_gives_a_warning() {
    let mut agent =
        Agent::stopped(Settings { modules: Some(vec!["m".to_owned()]), ..Settings::default() });
    agent.add_arguments(&["--yang-dir", agent.path("").to_str().unwrap()]);
    set_model(&agent, "string");
    agent.run();
    agent.session().edit("running", &format!("<a>{}</a>", "x".repeat(6 << 20))).ok();

    check(&agent, "memory-mib = 128").ok();
    let small = check(&agent, "memory-mib = 56");
    assert!(small.status == 0 && small.errors.contains("raise memory-mib"), "{small:?}");
}

#[test]
#[ignore = "slow"]
fn new_models_give_a_warning_for_each_validator_that_is_not_retired() {
    let mut agent =
        Agent::stopped(Settings { modules: Some(vec!["m".to_owned()]), ..Settings::default() });
    agent.add_arguments(&["--yang-dir", agent.path("").to_str().unwrap()]);
    set_model(&agent, "string");
    agent.run();
    agent.session().edit("running", "<a>7</a>").ok();
    let params = json!({ "phases": ["validate"], "subscriptions": [{ "path": "/m:a" }] });
    Socket::attach(&agent, "guard", params).expect("voting");
    assert!(agent.terminate().success());

    let warns = |settings| check(&agent, settings).errors.contains("--release guard");
    assert!(!warns(""));
    set_model(&agent, "uint8");
    assert!(warns(""));
    assert!(!warns("applications.retired = ['guard']"));
}

#[test]
#[ignore = "slow"]
fn each_file_that_is_not_utf_8_is_named() {
    let agent = Agent::stopped(Settings::default());
    std::fs::create_dir(agent.path("files")).unwrap();
    write(agent.path("files/old.xml"), b"<a>\n\xfc</a>").unwrap();
    write(agent.path("m.yang"), b"module m { namespace urn:m; prefix m; } // f\xfcr alle").unwrap();

    let outcome = check(&agent, "datastores.url-dir = 'files'");
    for expected in ["old.xml: line 2: this is not valid UTF-8", "schema-id", "iconv"] {
        assert!(outcome.status == 0 && outcome.errors.contains(expected), "{outcome:?}");
    }
    check(&agent, "initial-config = 'files/old.xml'").fails_with("save the file as UTF-8");
}
