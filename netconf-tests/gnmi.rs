//! gNMI 0.10 with real clients. `gnmi/client.py` explains the notation of the scripts.

mod access;
mod channels;
mod clients;
mod cluster;
mod collectors;
mod error_classes;
mod get;
mod long;
mod receiver;
mod set;
mod subscribe;

use crate::interop::program;
use crate::support::access::nacm;
use crate::support::agent::{Agent, PASSWORD, Settings, root};
use crate::support::socket::Socket;
use crate::support::wire::Wire;
use crate::support::{eventually, http};
use serde_json::{Value, json};
use std::process::Command;

/// Creates the ports `a` and `b`.
const PORTS: &str = "set update @a/config/name a update @a/config/mtu 9000 update @b/config/name b";

/// A process of `gnmi/client.py`.
pub(crate) struct Client(Wire);

impl Client {
    /// Logs in as `boss`.
    pub(crate) fn at(agent: &Agent) -> Self {
        let mut command = Command::new(program("python"));
        command.arg(root().join("netconf-tests/gnmi/client.py")).arg(PASSWORD);
        let mut client = Self(Wire::command(&mut command).unwrap());
        client.check(&format!("user boss\n{}", connect(agent)));
        client
    }

    #[track_caller]
    pub(crate) fn ask(&mut self, request: &str) -> String {
        self.0.send(format!("{request}\n").as_bytes());
        String::from_utf8(self.0.until(b"\n").expect(request)).unwrap()
    }

    /// Runs lines of `REQUEST => ANSWER`, and reports all that fail. The default answer is `ok`,
    /// and `~` matches any text. With `=>>`, the request is repeated until it has the answer.
    #[track_caller]
    pub(crate) fn check(&mut self, script: &str) {
        let mut failures = String::new();
        for line in script.lines().map(str::trim) {
            if let Some((request, expected)) = line.split_once(" =>> ") {
                assert!(failures.is_empty(), "{failures}");
                eventually(line, || matches(&self.ask(request), expected).then_some(()));
                continue;
            }
            let (request, expected) = line.split_once(" => ").unwrap_or((line, "ok"));
            let answer = self.ask(request);
            if !matches(&answer, expected) {
                failures += &format!("\n{request:.300} => {expected}\n  got {answer:.1000}");
            }
        }
        assert!(failures.is_empty(), "{failures}");
    }
}

fn matches(text: &str, pattern: &str) -> bool {
    let Some((start, more)) = pattern.split_once('~') else { return text == pattern };
    text.strip_prefix(start).is_some_and(|rest| {
        (0..=rest.len()).rev().filter_map(|at| rest.get(at..)).any(|it| matches(it, more))
    })
}

/// Returns the address of an agent, and the file of its certificate.
fn endpoint(agent: &Agent) -> [String; 2] {
    let client = http::Client::at(agent);
    [client.origin.replace("https://", ""), client.authority.display().to_string()]
}

fn connect(agent: &Agent) -> String {
    format!("connect {}", endpoint(agent).join(" "))
}

fn settings() -> Settings {
    let directory = root().join("netconf-tests/gnmi").display().to_string();
    Settings {
        modules: Some(["openconfig-lab", "openconfig-lab-more"].map(str::to_owned).to_vec()),
        arguments: vec!["--yang-dir".to_owned(), directory],
        ..http::settings()
    }
}

/// Starts an agent with `PORTS`.
fn start() -> (Agent, Client) {
    let agent = Agent::start_with(settings());
    let mut client = Client::at(&agent);
    client.check(PORTS);
    (agent, client)
}

/// Runs a script at such an agent.
#[track_caller]
fn check(script: &str) {
    let (_agent, mut client) = start();
    client.check(script);
}

/// Replaces the access rules for `ann`. Returns false if the agent refuses.
fn set_rules(agent: &Agent, rules: &str) -> bool {
    let rules = nacm(&format!("{rules}; for admin; permit *"));
    agent.session().edit("running", &rules.replacen('>', " nc:operation='replace'>", 1)).is_ok()
}

fn application(agent: &Agent) -> Socket {
    let states = ["/openconfig-lab:ports/port/state", "/openconfig-lab:health/event"];
    Socket::attach(agent, "links", json!({ "states": states }))
}

/// Merges state into a port. Null removes it.
#[track_caller]
fn push(application: &mut Socket, port: &str, value: Value) {
    let path = format!("/openconfig-lab:ports/port[name='{port}']/state");
    let edit = match value {
        Value::Null => json!({ "op": "remove", "path": path }),
        _ => json!({ "op": "merge", "path": path, "value": value }),
    };
    application.request("state", json!({ "edits": [edit] })).unwrap();
}
