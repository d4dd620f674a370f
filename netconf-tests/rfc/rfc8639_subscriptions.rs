//! Dynamic subscriptions (RFC 8639) over NETCONF (RFC 8640).

use crate::support::access::nacm;
use crate::support::agent::Agent;
use crate::support::events::subscription;
use crate::support::eventually;
use crate::support::push::{ONLY_CHANGES, Subscriber, agent, content, edit, terms};
use crate::support::socket::Socket;
use serde_json::json;
use std::process::Command;

const BELLS: &str = "stream=NETCONF stream-subtree-filter{a:bell}";
const SINCE_2001: &str = "replay-start-time=2001-01-01T00:00:00Z";

fn ring(agent: &Agent, notes: &[&str]) {
    let mut socket = Socket::attach(agent, "bell", json!({}));
    for note in notes {
        socket.request("notify", json!({ "event": { "rack:bell": { "note": note } } })).unwrap();
    }
}

#[test]
fn events_arrive_in_order_through_a_filter_that_can_be_modified() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    let id = own.establish(BELLS);
    edit(&agent, "rack{fan}");
    ring(&agent, &["a", "b"]);
    own.gets("bell{note=a}");
    own.gets("bell{note=b}");
    own.order("modify", id, "stream-xpath-filter=/a:bell[a:note='d']").ok();
    let fault = own.order("modify", id, "stream-xpath-filter=/[").fails_with("invalid-value");
    assert!(
        content(&fault.info.unwrap())
            .starts_with("modify-subscription-stream-error-info{filter-failure-hint=")
    );
    own.order("modify", id, &terms("running", "", "on-change")).fails_with("invalid-value");
    ring(&agent, &["c", "d"]);
    own.gets("bell{note=d}");
}

#[test]
fn a_replay_tells_its_real_start_and_its_end() {
    let agent = agent();
    let mut live = Subscriber::at(&agent);
    live.establish(BELLS);
    ring(&agent, &["a"]);
    let time = live.next().time;
    let mut own = Subscriber::at(&agent);
    let reply = own.try_establish(&format!("{BELLS} {SINCE_2001}")).element;
    let streams = own.read("operational", "sn:streams{stream{name=NETCONF}}");
    let stream = streams.child("streams").child("stream");
    stream.child("replay-support");
    let times =
        [reply.child("replay-start-time-revision"), stream.child("replay-log-creation-time")];
    let [revised, created] = times.map(|it| it.text.replace("+00:00", "Z"));
    assert_eq!(revised, created);
    assert_eq!(own.gets("bell{note=a}").time, time);
    assert_eq!(own.gets("replay-completed").content.value("id"), reply.value("id"));
    ring(&agent, &["b"]);
    own.gets("bell{note=b}");
    let reply = own.try_establish(&format!(
        "stream=NETCONF stream-subtree-filter{{a:bell{{note=c}}}} replay-start-time={time}"
    ));
    assert_eq!(content(&reply.element), "");
    own.gets("replay-completed");
    own.establish(&format!("{BELLS} {SINCE_2001} stop-time={time}"));
    own.gets("bell{note=a}");
    own.gets("replay-completed");
    own.await_listed(3);
}

#[test]
#[ignore = "slow"]
fn a_subscription_ends_silently_at_its_stop_time() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    let soon = || {
        let date = Command::new("date").args(["-ud", "1 second", "+stop-time=%FT%T.%3NZ"]).output();
        String::from_utf8(date.unwrap().stdout).unwrap()
    };
    let changes = terms("running", "", ONLY_CHANGES);
    for (parameters, target) in
        [(BELLS, "stream-xpath-filter=/a:bell"), (&changes, "yp:datastore=ds:running")]
    {
        eventually("a request in time", || {
            own.try_establish(&format!("{parameters} {}", soon())).element.value("id")
        });
        let [_, id] = [(); 2]
            .map(|()| own.establish(&format!("{parameters} stop-time=2999-01-01T00:00:00Z")));
        eventually("a modification in time", || {
            own.order("modify", id, &format!("{target} {}", soon())).is_ok().then_some(())
        });
    }
    own.await_listed(2);
    assert_eq!(own.early, []);
}

#[test]
fn subscriptions_belong_to_their_session_and_end_one_by_one_or_with_it() {
    let agent = agent();
    let [mut own, mut other] = [(); 2].map(|()| Subscriber::at(&agent));
    let [deleted, kept] = [(); 2].map(|()| own.establish(&terms("running", "", ONLY_CHANGES)));
    own.establish(BELLS);
    own.order("delete", deleted, "").ok();
    for reply in [
        own.order("delete", deleted, ""),
        own.order("kill", deleted, ""),
        other.order("delete", kept, ""),
        other.order("modify", kept, "yp:datastore=ds:running"),
    ] {
        assert_eq!(
            reply.fails_with("invalid-value").app_tag.unwrap(),
            "ietf-subscribed-notifications:no-such-subscription"
        );
    }
    edit(&agent, "rack{fan}");
    assert_eq!(own.next().number("id"), kept);
    ring(&agent, &["a"]);
    own.gets("bell{note=a}");
    other.await_listed(2);
    drop(own);
    other.await_listed(0);
}

#[test]
fn only_an_administrator_kills_and_no_rule_hides_that_from_the_receiver() {
    let agent = agent();
    let rules = "exec-default=permit; deny read notification-name=*";
    agent.session().edit("running", &nacm(rules)).ok();
    let [mut ann, mut boss] = ["ann", "boss"].map(|it| Subscriber::login(&agent, it));
    for parameters in [BELLS, &terms("running", "", ONLY_CHANGES)] {
        let id = ann.establish(parameters);
        ring(&agent, &["hidden"]);
        ann.order("kill", id, "").fails_with("access-denied");
        boss.order("kill", id, "").ok();
        assert_eq!(
            ann.gets("subscription-terminated{reason=no-such-subscription}").number("id"),
            id
        );
    }
    agent.session().edit("running", &nacm("deny exec rpc-name=establish-subscription")).ok();
    ann.try_establish(BELLS).fails_with("access-denied");
}

#[test]
fn a_session_has_only_one_kind_of_subscription() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    let id = own.establish(BELLS);
    own.session.request(&subscription("")).fails_with("operation-not-supported");
    own.order("delete", id, "").ok();
    own.session.ok(&subscription(""));
    own.try_establish(BELLS).fails_with("operation-not-supported");
}

#[test]
fn wrong_parameters_are_refused() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    let mut failures = Vec::new();
    for (parameters, tag, text) in [
        ("", "missing-element", "stream or datastore"),
        ("stream=syslog", "invalid-value", "no such stream"),
        ("stream=NETCONF encoding=encode-json", "invalid-value", ":encoding-unsupported"),
        (
            "stream=NETCONF stream-xpath-filter=/[",
            "invalid-value",
            "establish-subscription-stream-error-info{filter-failure-hint=",
        ),
        ("stream=NETCONF stream-filter-name=a", "unknown-element", "stream-filter-name"),
        ("stream=NETCONF dscp=1", "unknown-element", "dscp"),
        ("stream=NETCONF stop-time=2001-01-01T00:00:00Z", "invalid-value", "stop-time"),
        (
            "stream=NETCONF replay-start-time=2999-01-01T00:00:00Z",
            "bad-element",
            "replay-start-time",
        ),
        (
            &format!("{BELLS} {SINCE_2001} stop-time=2000-01-01T00:00:00Z"),
            "invalid-value",
            "stop-time",
        ),
        ("yp:datastore=ds:running", "missing-element", "periodic or on-change"),
        ("yp:datastore=ds:running yp:periodic", "missing-element", "period"),
    ] {
        let reply = content(&own.try_establish(parameters).element);
        failures.extend(
            (!reply.contains(&format!("error-tag={tag}")) || !reply.contains(text))
                .then_some(reply),
        );
    }
    assert!(failures.is_empty(), "{failures:#?}");
    own.await_listed(0);
    own.establish("stream=NETCONF encoding=encode-xml");
}

/// Returns a session with as many subscriptions as it may have, and the last id.
fn filled(mut own: Subscriber) -> (Subscriber, u64) {
    let id = (0..1_000).fold(0, |_, _| own.establish(&terms("running", "", ONLY_CHANGES)));
    (own, id)
}

#[track_caller]
fn has_no_room(own: &mut Subscriber) {
    let fault = own.try_establish(BELLS).fails_with("resource-denied");
    assert_eq!(fault.app_tag.unwrap(), "ietf-subscribed-notifications:insufficient-resources");
}

#[test]
#[ignore = "slow"]
fn a_session_has_at_most_a_thousand_subscriptions() {
    let agent = agent();
    let (mut own, id) = filled(Subscriber::at(&agent));
    has_no_room(&mut own);
    edit(&agent, "rack{fan}");
    (0..1_000).for_each(|_| drop(own.gets("#0 [create /rack:rack/fan fan]")));
    own.order("delete", id, "").ok();
    own.establish(BELLS);
}

#[test]
fn subscriptions_are_listed_with_their_terms_and_counters() {
    let agent = agent();
    let mut own = Subscriber::at(&agent);
    own.establish(&terms("running", "a:site", "periodic{period=360000}"));
    own.next();
    own.establish("stream=NETCONF stream-xpath-filter=/a:bell[a:note!='a']");
    ring(&agent, &["a", "b", "c"]);
    own.awaits("bell{note=c}");
    let all = content(&own.read("operational", "sn:subscriptions"));
    for part in [
        "datastore=running datastore-subtree-filter{site}",
        "periodic{period=360000}",
        "stream=NETCONF",
        "note!='a']",
        "encoding=encode-xml",
        "sent-event-records=1 excluded-event-records=0 state=active",
        "sent-event-records=2",
    ] {
        assert!(all.contains(part), "{part}: {all}");
    }
    assert_eq!(all.matches("excluded-event-records=0").count(), 1, "{all}");
}

mod long {
    use super::{Subscriber, agent, filled, has_no_room};

    #[test]
    #[ignore = "makes 16,000 subscriptions: `tools/check --long` runs it"]
    fn a_user_and_a_node_have_limits() {
        let agent = agent();
        let _root = [(); 12].map(|()| filled(Subscriber::at(&agent)));
        has_no_room(&mut Subscriber::at(&agent));
        let _boss = [(); 4].map(|()| filled(Subscriber::login(&agent, "boss")));
        has_no_room(&mut Subscriber::login(&agent, "boss"));
    }
}
