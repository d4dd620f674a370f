//! The parts that the tests of state and operations share. They use the module `box`.

use crate::support::access::{self, People, nacm};
use crate::support::agent::{Agent, Settings, root};
use crate::support::reply::Reply;
use crate::support::session::{Session, data};

pub(super) const PORT: &str = "/box:ports/port";
pub(super) const SENSOR: &str = "/box:health/sensor";

/// Starts an agent with the ports `a` and `b`.
pub(super) fn agent() -> Agent {
    let directory = root().join("netconf-tests/applications/yang");
    let arguments = vec!["--yang-dir".to_owned(), directory.display().to_string()];
    let modules = Some(vec!["box".to_owned()]);
    let agent = Agent::start_with(Settings { arguments, modules, ..access::settings() });
    agent.session().edit("running", &xml("ports{port{name=a speed=10} port{name=b}}")).ok();
    agent
}

/// Converts the notation of `access::xml`, in which the prefix `a` then stands for `box`.
pub(super) fn xml(text: &str) -> String {
    in_box(&access::xml(text))
}

fn in_box(xml: &str) -> String {
    xml.replace("urn:quorate:test:access\"", "urn:quorate:test:box\"")
}

/// Replaces the access rules, which have the notation of `access::nacm`.
pub(super) fn set_rules(people: &mut People<'_>, rules: &str) {
    people.session("root").edit("running", &xml("n:nacm@remove")).ok();
    people.session("root").edit("running", &in_box(&nacm(rules))).ok();
}

/// Sends a `<get>` with an XPath filter, or with a subtree filter in the notation of `xml`.
pub(super) fn send_get(session: &mut Session, filter: &str) {
    session.send(&match filter.starts_with('/') {
        true => format!("<get><filter type=\"xpath\" select=\"{filter}\"/></get>"),
        false => format!("<get><filter>{}</filter></get>", xml(filter)),
    });
}

pub(super) fn get(session: &mut Session, filter: &str) -> Reply {
    send_get(session, filter);
    session.reply()
}

/// Checks the data of a reply, and the paths that it reports as missing.
#[track_caller]
pub(super) fn has(reply: &Reply, expected: &str, missing: Option<&str>) {
    assert_eq!(reply.data().canonical(), data(&xml(expected)));
    let name = ("urn:quorate:netconf".to_owned(), "incomplete".to_owned());
    assert_eq!(reply.element.attributes.get(&name).map(String::as_str), missing);
}
