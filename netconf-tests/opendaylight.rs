//! The parser of OpenDaylight skips whatever directly follows the end tag of anydata or anyxml.

use crate::support::access::NMDA;
use crate::support::agent::Agent;
use crate::support::push::{self, Subscriber, terms};

#[track_caller]
fn check(message: &str, names: &[&str]) {
    for name in names {
        let ends = message.matches(&format!("</{name}>")).count();
        let separated = message.matches(&format!("</{name}>\n")).count();
        assert!(ends > 0 && separated == ends, "{name} in {message}");
    }
}

#[test]
fn a_newline_follows_anydata_in_replies_and_changes_no_value() {
    let agent = Agent::start();
    let mut session = agent.session();

    // The printer writes a long value in pieces.
    for text in ["short".to_owned(), "long".repeat(5000)] {
        let content = format!(
            "<payload xmlns='urn:quorate:test'><x xmlns='urn:x'>{text}</x></payload>\
             <markup xmlns='urn:quorate:test'>{text}</markup>"
        );
        session.set_running(&content);

        let reply = session.request("<get-config><source><running/></source></get-config>");
        check(&reply.raw, &["payload", "markup"]);
        assert_eq!(reply.data().child("markup").text, text);
    }

    let prefix = "xmlns:ds='urn:ietf:params:xml:ns:yang:ietf-datastores'";
    let get_data =
        format!("<get-data xmlns='{NMDA}' {prefix}><datastore>ds:running</datastore></get-data>");
    check(&session.request(&get_data).raw, &["data", "payload"]);

    session.edit("candidate", "<markup xmlns='urn:quorate:test'>new</markup>").ok();
    let compare = format!(
        "<compare xmlns='urn:ietf:params:xml:ns:yang:ietf-nmda-compare' {prefix}>\
         <source>ds:running</source><target>ds:candidate</target></compare>"
    );
    let reply = session.request(&compare);
    check(&reply.raw, &["value", "source-value", "markup"]);
}

#[test]
fn a_newline_follows_anydata_in_notifications() {
    let agent = push::agent();
    let mut subscriber = Subscriber::at(&agent);
    push::edit(&agent, "rack{label=a}");

    subscriber.establish(&terms("running", "a:rack", "on-change"));
    check(&subscriber.next().raw, &["datastore-contents"]);

    push::edit(&agent, "rack{label=b}");
    check(&subscriber.next().raw, &["value"]);
}
