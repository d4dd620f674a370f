//! The parts that the tests of state and operations share. They use the module `box`.

use crate::support::access::{self, People, nacm};
use crate::support::agent::{Agent, Settings, root};
use crate::support::reply::Reply;
use crate::support::session::{Session, data};
use crate::support::socket::Socket;
use crate::support::xml::BASE;
use serde_json::{Value, json};

pub(crate) const COUNTERS: &str = "/box:ports/port/counters";
pub(crate) const LOAD: &str = "/box:health/load";
pub(crate) const PORT: &str = "/box:ports/port";
pub(crate) const SENSOR: &str = "/box:health/sensor";

/// Returns the settings of `access`, with the module `box`.
pub(crate) fn settings() -> Settings {
    let directory = root().join("netconf-tests/applications/yang");
    let arguments = vec!["--yang-dir".to_owned(), directory.display().to_string()];
    let modules = Some(vec!["box".to_owned()]);
    Settings { arguments, modules, ..access::settings() }
}

/// Starts an agent with the ports `a` and `b`.
pub(crate) fn agent() -> Agent {
    let agent = Agent::start_with(settings());
    agent.session().edit("running", &xml("ports{port{name=a speed=10} port{name=b}}")).ok();
    agent
}

/// Converts the notation of `access::xml`, in which the prefix `a` then stands for `box`.
pub(crate) fn xml(text: &str) -> String {
    in_box(&access::xml(text))
}

fn in_box(xml: &str) -> String {
    xml.replace("urn:quorate:test:access\"", "urn:quorate:test:box\"")
}

/// Replaces the access rules, which have the notation of `access::nacm`.
pub(crate) fn set_rules(people: &mut People<'_>, rules: &str) {
    people.session("root").edit("running", &xml("n:nacm@remove")).ok();
    people.session("root").edit("running", &in_box(&nacm(rules))).ok();
}

/// Sends a `<get>` with an XPath filter, or with a subtree filter in the notation of `xml`.
pub(crate) fn send_get(session: &mut Session, filter: &str) {
    session.send(&match filter.starts_with('/') {
        true => format!("<get><filter type=\"xpath\" select=\"{filter}\"/></get>"),
        false => format!("<get><filter>{}</filter></get>", xml(filter)),
    });
}

pub(crate) fn get(session: &mut Session, filter: &str) -> Reply {
    send_get(session, filter);
    session.reply()
}

/// Checks the data of a reply, and the paths that it reports as missing.
#[track_caller]
pub(crate) fn has(reply: &Reply, expected: &str, missing: Option<&str>) {
    assert_eq!(reply.data().canonical(), data(&xml(expected)));
    let name = ("urn:quorate:netconf".to_owned(), "incomplete".to_owned());
    assert_eq!(reply.element.attributes.get(&name).map(String::as_str), missing);
}

pub(crate) fn provider(agent: &Agent, name: &str, offer: Value) -> Socket {
    Socket::attach(agent, name, json!({ "providers": [offer] }))
}

/// Answers the next message, which must be a `read`. Returns its parameters.
#[track_caller]
pub(crate) fn provide(socket: &mut Socket, data: Value) -> Value {
    let mut read = socket.expect("read");
    socket.answer(&read, json!({ "data": data }));
    read["params"].take()
}

pub(crate) fn send_part(socket: &mut Socket, read: &Value, data: Value) {
    socket.send(json!({ "method": "part", "params": { "response": read["id"], "data": data } }));
}

#[track_caller]
pub(crate) fn check_failed(reply: &Reply, reason: &str) {
    let fault = reply.fails_with("operation-failed");
    assert_eq!(fault.app_tag.as_deref(), Some("quorate:provider-failed"));
    assert!(fault.path.is_some() && fault.info("application").is_some(), "{fault:?}");
    assert!(fault.info("reason").unwrap().contains(reason), "{fault:?}");
}

pub(crate) fn push(socket: &mut Socket, edits: Value) -> Result<Value, String> {
    let result = socket.request("state", json!({ "edits": edits }));
    result.map_err(|error| error["data"]["tag"].as_str().unwrap().to_owned())
}

/// Checks the data of a reply to `<get-data>`.
#[track_caller]
pub(crate) fn has_data(reply: &Reply, expected: &str) {
    let mut found = reply.data().clone();
    BASE.clone_into(&mut found.namespace);
    assert_eq!(found.canonical(), data(&xml(expected)));
}
