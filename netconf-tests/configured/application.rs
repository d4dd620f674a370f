//! An application as the transport.

use super::{STARTED, agent, await_state, changes_of_rack, configure, follow_rack, gets_label};
use crate::support::agent::Agent;
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::collector::{Message, subscriptions};
use crate::support::eventually;
use crate::support::push::edit;
use crate::support::socket::Socket;
use serde_json::{Value, json};

const OWN: &str = "urn:quorate:configured-subscriptions";

fn subscription() -> String {
    let terms = changes_of_rack();
    let entry = format!(
        "subscription{{id=7 {terms} encoding=encode-json receivers{{receiver{{name=ves}}}}}}"
    );
    let transport = format!("<transport xmlns:q='{OWN}'>q:application</transport><receivers>");
    subscriptions(&entry).replace("<receivers>", &transport)
}

fn attach(agent: &Agent) -> Socket {
    let deliver = json!({ "path": "/quorate-configured-subscriptions:deliver" });
    Socket::attach(agent, "ves", json!({ "operations": [deliver] }))
}

/// Returns the next call, and its message.
#[track_caller]
fn delivery(application: &mut Socket) -> (Value, Message) {
    let call = application.expect("call");
    let text = call["params"]["input"]["message"].as_str().unwrap().to_owned();
    (call, Message::parse(text, Vec::new()))
}

#[track_caller]
fn accept(application: &mut Socket) -> Message {
    let (call, message) = delivery(application);
    application.answer(&call, json!({}));
    message
}

#[test]
#[ignore = "slow"]
fn the_application_gets_the_messages_and_a_new_start_after_each_failure() {
    let agent = agent();
    let refusal = agent.session().edit("running", &subscription()).error();
    assert!(refusal.message.contains("no application handles"), "{refusal}");

    let mut application = attach(&agent);
    edit(&agent, "rack{label=a}");
    configure(&agent, &subscription());
    let (call, message) = delivery(&mut application);
    let input = &call["params"]["input"];
    assert!(message.is(STARTED));
    assert_eq!((&input["subscription"], &input["receiver"]), (&json!(7), &json!("ves")));
    assert_eq!(input["configuration"], r#"{"name":"ves"}"#);

    application.fail(&call, json!({ "code": 2, "message": "the collector says 503" }));
    let (call, message) = delivery(&mut application);
    assert!(message.is(STARTED));
    await_state(&agent, &["state=connecting", "the collector says 503"]);
    application.answer(&call, json!({}));
    assert_eq!(accept(&mut application).brief(), "push-update{rack{label=a}}");

    drop(application);
    await_alarm(&agent, "receiver-failed", "minor subscriptions: * (subscription 7, *)\n*");
    configure(&agent, &subscriptions("subscription{id=7 purpose=changed}"));
    edit(&agent, "rack{label=b}");
    let mut application = attach(&agent);
    assert!(accept(&mut application).is(STARTED));
    assert_eq!(accept(&mut application).brief(), "push-update{rack{label=b}}");
    await_no_alarm(&agent, "receiver-failed");
}

#[test]
fn a_slow_application_delays_nobody_and_catches_up() {
    let agent = agent();
    let mut application = attach(&agent);
    let mut collector = follow_rack(&agent);
    configure(&agent, &subscription());
    let (held, _) = delivery(&mut application);

    for number in 0..3 {
        gets_label(&mut collector, &agent, &number.to_string());
    }
    application.answer(&held, json!({}));
    eventually("the last label", || {
        accept(&mut application).brief().contains("label=2").then_some(())
    });
}

#[test]
fn no_client_can_call_deliver_and_it_is_no_gap() {
    let agent = agent();
    let mut other = Socket::attach(&agent, "other", json!({}));
    let coverage = other.request("coverage", json!({})).unwrap().to_string();
    assert!(coverage.contains("rack") && !coverage.contains("subscri"), "{coverage}");

    let _application = attach(&agent);
    let call = format!(
        "<deliver xmlns='{OWN}'><subscription>1</subscription><transport>application</transport>
         <receiver>r</receiver><configuration/><message>forged</message></deliver>"
    );
    agent.session().request(&call).fails_with("operation-not-supported");
}
