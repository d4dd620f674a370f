//! Runs the examples as the manual shows them.

use super::edit_when_voting;
use super::program::{Language, Program, python};
use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh, root};
use crate::support::session::{REPLACE, edit_config};
use crate::support::socket;
use std::process::Command;

const REQUIRED: &str =
    "[[applications.required]]\nname = 'interfaces'\npaths = ['/ietf-interfaces:interfaces']\n";
const INTERFACES: &str = "urn:ietf:params:xml:ns:yang:ietf-interfaces";

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// Returns a configuration with these interfaces. A name that begins with `!` is disabled.
fn interfaces(names: &str) -> String {
    let entry = |name: &str| {
        let enabled = if name.starts_with('!') { "<enabled>false</enabled>" } else { "" };
        format!(
            "<interface><name>{}</name>{enabled}<type xmlns:t=\"urn:ietf:params:xml:ns:yang:\
             iana-if-type\">t:ethernetCsmacd</type></interface>",
            name.trim_start_matches('!')
        )
    };
    let entries: String = names.split(' ').map(entry).collect();
    format!("<interfaces xmlns=\"{INTERFACES}\">{entries}</interfaces>")
}

/// Checks an example, which prints `removed` when eth1 is deleted. Returns the state that it
/// provides in the end.
fn check(command: Command, removed: &str) -> String {
    let mut agent = Agent::stopped(Settings {
        file: REQUIRED.to_owned(),
        modules: Some(["ietf-interfaces", "iana-if-type"].map(str::to_owned).to_vec()),
        ..Settings::default()
    });
    let example = Program::start(command, &agent.path("applications.sock"));
    agent.run();
    let mut session = agent.session();
    edit_when_voting(&mut session, &interfaces("eth0 eth1 eth2"));
    example.prints(&["eth0 up", "eth1 up", "eth2 up"]);
    let message = session.edit("running", &interfaces("!eth0")).error().message;
    assert!(message.ends_with("eth0 carries the management connection and must stay enabled"));
    session.edit("candidate", &interfaces("!eth0")).ok();
    assert_eq!(
        session.request("<validate><source><candidate/></source></validate>").error().message,
        message
    );

    // The configuration changes while the example cannot reach the agent.
    let elsewhere = format!("[applications]\npath = {:?}\n", agent.path("elsewhere.sock"));
    agent.settings().file = elsewhere;
    agent.crash();
    assert_eq!(socket::command(&agent, &["applications", "--release", "interfaces"]).0, 0);
    agent.session().ok(&edit_config("running", REPLACE, &interfaces("eth0 !eth2")));
    agent.settings().file = REQUIRED.to_owned();
    agent.crash();
    example.prints(&[removed, "eth2 down"]);
    let filter = format!("<interfaces-state xmlns=\"{INTERFACES}\"/>");
    agent.session().request(&format!("<get><filter>{filter}</filter></get>")).raw
}

#[track_caller]
fn check_state(state: &str) {
    for (name, status) in [("eth0", "up"), ("eth2", "down")] {
        let entry = format!("<name>{name}</name><oper-status>{status}</oper-status>");
        assert!(state.contains(&entry), "{state}");
    }
}

#[test]
fn the_python_example_works() {
    check(Language::Python.example(), "eth1 removed");
}

#[test]
#[ignore = "slow"]
fn the_c_example_works() {
    check_state(&check(Language::C.example(), "eth1 down"));
}

#[test]
fn the_rust_example_works() {
    check_state(&check(Language::Rust.example(), "eth1 removed"));
}

#[test]
#[ignore = "Go is large: `tools/check --long` installs it"]
fn the_go_example_works() {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join("example");
    let mut build = Command::new("go");
    build.args(["build", "-o"]).arg(&program).arg(root().join("tools/clients/go/main.go"));
    assert!(build.env("GOCACHE", directory.path().join("cache")).status().unwrap().success());
    check_state(&check(Command::new(program), "eth1 removed"));
}

#[test]
fn the_manual_shows_the_examples_and_the_others_are_short() {
    for (language, path) in [("python", "python/example.py"), ("c", "c/example.c")] {
        let block = format!("```{language}\n{}```", read(&format!("tools/clients/{path}")));
        assert!(read("src/docs/applications.md").contains(&block), "the page does not show {path}");
    }
    for path in ["tools/clients/go/main.go", "tools/clients/rust/main.rs"] {
        assert!(read(path).lines().count() < 150, "{path}");
    }
}

/// Returns the words of a text. It omits the numbers that differ in each run, and a declaration
/// that the client adds and the manual leaves out.
fn comparable(text: &str) -> String {
    let text = text.replace(r#" xmlns:nc="urn:ietf:params:xml:ns:netconf:base:1.0""#, "");
    let varying = regex::Regex::new(">[0-9]+<|urn:uuid:[-0-9a-f]+").unwrap();
    let text = varying.replace_all(&text, "><");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "slow"]
fn the_device_answers_as_the_manual_shows() {
    let console = crate::interop::program("netconf-console2");
    let device = root().join("tools/device");
    let user =
        format!("[[users]]\nname = 'admin'\npassword-hash = {PASSWORD_HASH:?}\nadmin = true");
    let (directory, initial) = (device.display(), device.join("initial.xml"));
    let arguments = [
        format!("--yang-dir={directory}"),
        format!("--initial-config={}", initial.display()),
        "--node-name=router".to_owned(),
    ];
    let agent = Agent::start_with(Settings {
        file: read("tools/device/required.toml") + &user,
        arguments: arguments.to_vec(),
        modules: Some(vec!["example-device".to_owned(), "ietf-alarms".to_owned()]),
        ssh: Ssh::On,
        ..Settings::default()
    });
    let program =
        Program::start(python("tools/device/device.py"), &agent.path("applications.sock"));
    let mut session = agent.session();
    let enabled = read("tools/device/disable-eth1.xml").replace("false", "true");
    edit_when_voting(&mut session, &enabled);
    let removed = read("tools/device/disable-eth1.xml");
    let refusal = session.request(&edit_config("running", REPLACE, &removed)).error();
    assert_eq!(refusal.app_tag.as_deref(), Some("management-link"));

    let page = read("tools/device/README.md");
    for step in page.split("\n$ nc2 ").skip(1) {
        let (arguments, expected) = step.split("```").next().unwrap().split_once('\n').unwrap();
        let mut command = Command::new(&console);
        command.args(["--host", "127.0.0.1", "--port", &agent.ssh_port().to_string()]);
        command.args(["-u", "admin", "-p", PASSWORD]).args(arguments.split(' '));
        let output = command.current_dir(&device).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(comparable(&printed), comparable(expected), "{printed}");
    }
    program.prints(&["device: eth1 is up", "device: mgmt0 is up"]);
    program.prints(&["device: eth1 is up", "device: eth1 is down", "device: eth1 was reset"]);
}
