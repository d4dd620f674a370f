//! Each class of errors means the same through NETCONF, RESTCONF, gNMI and the CLI.

use super::{Client, settings};
use crate::shell::script;
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::socket::{Socket, await_listed};
use crate::support::{eventually, http};
use quorate_model::request::app_tag::AppTag;
use serde_json::json;

/// The answers to a change of one leaf.
struct Expected {
    app_tag: AppTag,
    status: u16,
    code: &'static str,
    /// A part of the message in all four.
    text: &'static str,
}

#[track_caller]
fn check(agent: &Agent, gnmi: &mut Client, Expected { app_tag, status, code, text }: Expected) {
    let edit = "<box xmlns='urn:quorate:test:access'><text>netconf</text></box>";
    let error = agent.session().edit("running", edit).error();
    assert_eq!(error.app_tag.as_deref(), Some(app_tag.name()), "{error:?}");
    assert!(error.message.contains(text), "{error:?}");

    let reply = http::Client::at(agent).user("boss").request(
        "PATCH",
        "/restconf/data",
        &["Content-Type: application/json"],
        r#"{"ietf-restconf:data":{"openconfig-lab:box":{"text":"restconf"}}}"#,
    );
    let found = &reply.json()["ietf-restconf:errors"]["error"][0]["error-app-tag"];
    assert_eq!((reply.status, found), (status, &json!(app_tag.name())));
    assert_eq!(reply.header("retry-after").is_some(), status == 503);

    gnmi.check(&format!("set update /box/text gnmi => {code} ~{text}~"));
    script(agent, "configure; set box text cli; commit").fails_with(text);
}

#[test]
fn all_front_ends_say_whether_to_try_again() {
    let mut cluster = Cluster::start_like(3, &settings());
    let mut gnmi = Client::at(&cluster.nodes[0].agent);
    gnmi.check("set update /box/small 1");

    let command = |cluster: &Cluster, words: &[&str]| cluster.nodes[0].cluster_command(words);
    command(&cluster, &["read-only", "on"]);
    let (app_tag, text) = (AppTag::ReadOnly, "read-only");
    let expected = Expected { app_tag, status: 409, code: "FAILED_PRECONDITION", text };
    check(&cluster.nodes[0].agent, &mut gnmi, expected);
    command(&cluster, &["read-only", "off"]);

    command(&cluster, &["policy", "fully-synchronous"]);
    cluster.nodes[2].agent.kill();
    eventually("the loss", || (cluster.nodes[0].status_text().0 == 5).then_some(()));
    let (app_tag, text) = (AppTag::MemberUnreachable, "node-2");
    let expected = Expected { app_tag, status: 503, code: "UNAVAILABLE", text };
    check(&cluster.nodes[0].agent, &mut gnmi, expected);
}

#[test]
fn all_front_ends_report_a_refusal_as_final() {
    let agent = Agent::start_with(settings());
    let mut gnmi = Client::at(&agent);
    let subscriptions = json!([{ "path": "/openconfig-lab:box" }]);
    let mut voter = Socket::attach(
        &agent,
        "box",
        json!({ "phases": ["prepare"], "subscriptions": subscriptions }),
    );
    voter.expect("voting");

    std::thread::scope(|scope| {
        scope.spawn(|| {
            for _ in 0..4 {
                let question = voter.expect("prepare");
                voter.fail(&question, json!({ "code": 1, "message": "not today" }));
            }
        });

        let (app_tag, text) = (AppTag::Refused, "not today");
        check(&agent, &mut gnmi, Expected { app_tag, status: 412, code: "INVALID_ARGUMENT", text });
    });
}

#[test]
fn all_front_ends_invite_a_retry_while_a_validator_is_away() {
    let agent = Agent::start_with(settings());
    let mut gnmi = Client::at(&agent);
    let subscriptions = json!([{ "path": "/openconfig-lab:box" }]);
    let params =
        json!({ "phases": ["validate"], "deadline-ms": 300, "subscriptions": subscriptions });
    Socket::attach(&agent, "box", params).expect("voting");
    await_listed(&agent, "box", "presence", "absent".into());

    let (app_tag, text) = (AppTag::ValidatorMissing, "--release box");
    check(&agent, &mut gnmi, Expected { app_tag, status: 503, code: "UNAVAILABLE", text });
}

/// A change that cannot be saved to startup is in running, so it has neither failed nor succeeded.
#[test]
fn all_front_ends_report_an_unknown_outcome_as_such() {
    let mut settings = settings();
    settings.file += "[datastores]\nstartup = true\n";
    let agent = Agent::start_with(settings);
    let mut gnmi = Client::at(&agent);

    std::fs::remove_file(agent.path("data/startup.xml")).ok();
    std::fs::create_dir_all(agent.path("data/startup.xml/in-the-way")).unwrap();

    let text = "lost at a restart";
    let reply = http::Client::at(&agent).user("boss").request(
        "PATCH",
        "/restconf/data",
        &["Content-Type: application/json"],
        r#"{"ietf-restconf:data":{"openconfig-lab:box":{"text":"restconf"}}}"#,
    );
    assert_eq!(reply.status, 500);
    gnmi.check(&format!("set update /box/text gnmi => UNKNOWN ~{text}~"));
    script(&agent, "configure; set box text cli; commit").fails_with("The next commit of a change");

    // The standard operations of NETCONF do not save.
    let rollback = "<rollback-to-revision xmlns='urn:quorate:cluster'><revision>1</revision>\
                    </rollback-to-revision>";
    let error = agent.session().request(rollback).error();
    assert_eq!(error.app_tag.as_deref(), Some(AppTag::OutcomeUnknown.name()), "{error:?}");
}
