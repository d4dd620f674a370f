//! Data directories that earlier versions of the program have written. Each later version must open
//! all of them.
//!
//! After a change of the formats, add one: `cargo test --test netconf -- --ignored write_data`.

mod fallback;
mod format2;
mod newer_data;
mod releases;
mod unfinished;

use crate::cluster::pair::chassis::Chassis;
use crate::support::agent::{Agent, Settings, program, root};
use crate::support::cluster::free_address;
use crate::support::http;
use crate::support::socket::Socket;
use quorate_cluster::level::{NEWEST, OLDEST};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The configuration in each directory.
const CONTENT: &str = "<top xmlns=\"http://example.com/schema/1.2/config\"><users><user>\
                       <name>fred</name></user><user><name>jane</name></user></users></top>";

fn directories() -> PathBuf {
    root().join("netconf-tests/data")
}

/// Returns an agent that has not started. Its log has small files.
fn agent() -> Agent {
    let file = "[storage]\nreserve-mib = 0\nlog-segment-kib = 64\n".to_owned();
    let modules = Some(vec!["example-config".to_owned()]);
    Agent::stopped(Settings { file, modules, ..Settings::default() })
}

pub(crate) fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for file in fs::read_dir(from).expect("a directory") {
        let file = file.expect("a file");
        if !["lock", "spare"].iter().any(|name| file.file_name() == *name) {
            fs::copy(file.path(), to.join(file.file_name())).expect("a copy");
        }
    }
}

/// Gives an agent the data directory with this name.
pub(crate) fn copy_data(name: &str, agent: &Agent) {
    copy(&directories().join(name), &agent.path("data"));
}

#[test]
#[ignore = "slow"]
fn data_of_earlier_versions_can_be_opened() {
    let mut opened = 0;
    for directory in fs::read_dir(directories()).expect("a directory") {
        let directory = directory.expect("a directory").path();
        if !directory.file_name().expect("a name").to_string_lossy().starts_with("level-") {
            continue;
        }
        let mut agent = agent();
        copy(&directory, &agent.path("data"));
        if directory.join("member.pem").exists() {
            agent.add_arguments(&["--peer", &free_address()]);
        }
        agent.run();
        let mut session = agent.session();
        session.holds("running", CONTENT);
        let status = crate::shell::quorate(&agent, "cluster status --json");
        let level = if directory.ends_with(format!("level-{NEWEST}")) { NEWEST } else { OLDEST };
        assert_eq!(
            serde_json::from_str::<Value>(&status.output).unwrap()["feature-level"],
            level.0
        );

        let rollback = "<rollback-to-revision xmlns=\"urn:quorate:cluster\"><revision>1</revision>\
                        </rollback-to-revision>";
        session.ok(rollback);
        let left = CONTENT.replace("<user><name>jane</name></user>", "");
        session.holds("running", &left);
        // The command that `quorate cluster status` names, if there is a newer level.
        let mut command = Command::new(program());
        command.args(["cluster", "finish-upgrade", "--socket"]).arg(agent.socket());
        assert!(command.output().expect("the command runs").status.success());
        agent.crash();
        agent.session().holds("running", &left);
        opened += 1;
    }
    assert!(opened > 0, "there are no directories");
}

#[test]
#[ignore = "slow"]
fn one_command_finishes_an_upgrade_with_a_new_level_and_new_models() {
    let mut agent = agent();
    copy_data("level-16", &agent);
    agent.settings().file.insert_str(0, "model-switch = 'manual'\n");
    agent.add_arguments(&["--accept-level-raise"]);
    agent.settings().modules.as_mut().unwrap().push("quorate-test".to_owned());
    agent.run();
    agent.session().edit("running", "<tag>new</tag>").error();

    let output = crate::shell::quorate(&agent, "cluster finish-upgrade");
    assert!(output.ok().contains("feature level"));
    agent.session().edit("running", "<tag>new</tag>").ok();
}

fn sign_in_and_out(agent: &Agent) {
    let page = http::Client::at(agent).with(&["-H", "Sec-Fetch-Site: same-origin"]);
    let login = page.request("POST", "/session", &[], "");
    let cookie = format!("Cookie: {}", login.header("Set-Cookie").expect("a cookie"));
    assert_eq!(page.user("").request("DELETE", "/session", &[&cookie], "").status, 204);
}

/// Gives an agent the data of a card whose partner has stopped, was fenced, and was removed.
fn begin_as_card(agent: &mut Agent) {
    let mut chassis = Chassis::start_like(agent.settings());
    assert!(chassis.agent(1).terminate().success());
    chassis.bring_back(1);

    chassis.agent(1).kill();
    chassis.card(0).agent.await_log("going on alone");
    chassis.card(0).cluster_command(&["remove", "node-1"]);
    assert!(chassis.agent(0).terminate().success());

    copy(&chassis.card(0).agent.path("data"), &agent.path("data"));
    agent.add_arguments(&["--node-name", "node-0", "--peer", &free_address()]);
}

#[test]
#[ignore = "writes into the source tree"]
fn write_data() {
    let mut agent = agent();
    begin_as_card(&mut agent);
    agent.settings().file += &http::settings().file;
    agent.run();
    let mut session = agent.session();
    session.ok("<replace-cookie-key xmlns='urn:quorate:cluster'/>");
    session.ok("<end-logins xmlns='urn:quorate:cluster'><user>ann</user></end-logins>");
    sign_in_and_out(&agent);
    let params = json!({ "phases": ["validate"], "subscriptions": [{ "path": "/" }] });
    Socket::attach(&agent, "guard", params).expect("voting");
    session.ok(
        "<release-application xmlns='urn:quorate:cluster'><name>guard</name></release-application>",
    );
    session.edit("running", &CONTENT.replace("<user><name>jane</name></user>", "")).ok();
    session.edit("candidate", CONTENT).ok();
    session.ok("<commit/>");
    let lock = "<partial-lock xmlns='urn:ietf:params:xml:ns:netconf:partial-lock:1.0'><select>/*</select></partial-lock>";
    assert!(session.request(lock).element.find("lock-id").is_some());
    let filter = "<get><filter><cluster-state xmlns=\"urn:quorate:cluster\"><feature-level/>\
                  </cluster-state></filter></get>";
    let state = session.request(filter).data().child("cluster-state").value("feature-level");
    agent.kill();
    for name in ["data/https.pem", "data/https.crt"] {
        fs::remove_file(agent.path(name)).expect("a file");
    }

    // Without snapshots, a start must read every entry of the log.
    for file in fs::read_dir(agent.path("data")).expect("a directory").flatten() {
        if file.file_name().to_string_lossy().starts_with("snapshot") {
            fs::remove_file(file.path()).expect("a file");
        }
    }

    let level = state.expect("a feature level");
    copy(&agent.path("data"), &directories().join(format!("level-{level}")));
}
