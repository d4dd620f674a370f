//! The parts that the tests with the module `plant` share.

use crate::support::agent::{Agent, Settings};
use crate::support::reply::Reply;
use crate::support::session::{Session, edit_config};
use crate::support::socket::{Socket, command};
use serde_json::{Value, json};
use std::path::Path;

pub(super) const PORT: &str = "/plant:plant/port";

pub(super) fn settings() -> Settings {
    Settings { modules: Some(vec!["plant".to_owned()]), ..super::device::settings() }
}

/// Returns a configuration. A word is a bridge, or a port with its bridge, such as `lan/a1`. The slot
/// of a port is its name without the first letter.
pub(super) fn plant(words: &str) -> String {
    let entry = |word: &str| match word.split_once('/') {
        Some((bridge, port)) => format!(
            "<port><name>{port}</name><bridge>{bridge}</bridge><slot>{}</slot></port>",
            port.split_at(1).1
        ),
        None => format!("<bridge><name>{word}</name></bridge>"),
    };
    format!(
        "<plant xmlns='urn:plant'>{}</plant>",
        words.split_whitespace().map(entry).collect::<String>()
    )
}

/// Returns the request that makes a datastore equal to this configuration.
pub(super) fn replacement(datastore: &str, words: &str) -> String {
    let replace =
        "<plant xmlns:nc='urn:ietf:params:xml:ns:netconf:base:1.0' nc:operation='replace' ";
    edit_config(datastore, "", &plant(words).replacen("<plant ", replace, 1))
}

#[track_caller]
pub(super) fn set(session: &mut Session, words: &str) -> Reply {
    let reply = session.request(&replacement("running", words));
    reply.ok();
    reply
}

/// Attaches the application `ports`, and returns it with its first commit, which it has accepted.
#[track_caller]
pub(super) fn ports(agent: &Agent, mut params: Value) -> (Socket, Value) {
    if params["subscriptions"].is_null() {
        params["subscriptions"] = json!([{ "path": PORT }]);
    }
    let mut socket = Socket::attach(agent, "ports", params);
    let first = socket.accept("commit");
    (socket, first)
}

/// Returns the entries or items of a request, each as `-` or `+` and the last step of its path.
pub(super) fn steps(request: &Value) -> String {
    let changes = request["params"]["changes"].as_array().unwrap().iter();
    let all = changes.flat_map(|it| it["entries"].as_array().or(it["items"].as_array()).unwrap());
    let step = |it: &Value| {
        let is_there = !it["after"].is_null() || !it["new"].is_null() || it["op"] == "created";
        let last = it["path"].as_str().unwrap().rsplit('/').next().unwrap();
        format!("{}{}", if is_there { '+' } else { '-' }, last.split('\'').nth(1).unwrap_or(last))
    };
    all.map(step).collect::<Vec<_>>().join(" ")
}

/// Returns the rows below `Not applied` in `quorate applications`, with single spaces.
pub(super) fn unapplied(agent: &Agent) -> Vec<String> {
    let (_, text) = command(agent, &["applications"]);
    let rows = text.lines().skip_while(|line| *line != "Not applied:").skip(2);
    rows.map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

/// Replaces the data of a stopped agent by a backup.
#[track_caller]
pub(super) fn restore(agent: &Agent, backup: &Path) {
    std::fs::remove_dir_all(agent.path("data")).unwrap();
    let arguments = settings().arguments;
    let output = agent.restore(backup, &Vec::from_iter(arguments.iter().map(String::as_str)));
    assert!(output.status.success(), "{output:?}");
}
