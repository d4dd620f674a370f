//! Keys in the paths of subscriptions, state and operations: one application for each entry.

use super::device::{PORT, agent, check_failed, get, has, provide, provider, push, send_get, xml};
use crate::support::session::edit_config;
use crate::support::socket::Socket;
use serde_json::{Value, json};

fn port(name: &str) -> String {
    format!("{PORT}[name=\"{name}\"]")
}

fn paths(request: &Value, form: &str) -> Vec<String> {
    let entries = request["params"]["changes"][0][form].as_array().unwrap();
    entries.iter().map(|it| it["path"].as_str().unwrap().replace(PORT, "")).collect()
}

#[test]
#[ignore = "slow"]
fn a_subscription_gets_only_its_entry_and_delays_no_other() {
    for (form, changed) in [("entries", "[name='a']"), ("items", "[name='a']/speed")] {
        let agent = agent();
        let params = json!({ "phases": ["prepare", "commit"], "subscriptions": [{ "path": port("a"), "form": form }], "deadline-ms": 60_000 });
        let (mut card, mut session) = (Socket::attach(&agent, "a", params), agent.session());
        assert!(paths(&card.accept("commit"), form).iter().all(|it| it.starts_with("[name='a']")));
        card.expect("voting");
        session.send(&edit_config(
            "running",
            "",
            &xml("ports{port{name=a speed=1} port{name=b speed=1}}"),
        ));
        assert_eq!(paths(&card.accept("prepare"), form), [changed]);
        session.reply().ok();
        let commit = card.expect("commit");
        session.edit("running", &xml("ports{port{name=b speed=2}}")).ok();
        card.answer(&commit, json!({}));
        session.send(&edit_config("running", "", &xml("ports{port@delete{name=a}}")));
        assert_eq!(paths(&card.accept("prepare"), form), ["[name='a']"]);
        session.reply().ok();
    }
}

#[test]
fn each_entry_has_its_own_provider() {
    let (agent, counters) = (agent(), |name| port(name) + "/counters");
    let [mut a, mut b] =
        ["a", "b"].map(|name| provider(&agent, name, json!({ "path": counters(name) })));
    for taken in [counters("a"), format!("{PORT}/counters")] {
        let error = Socket::connect(&agent)
            .try_attach("c", json!({ "providers": [{ "path": taken }] }))
            .unwrap_err();
        assert_eq!(error["data"]["tag"], "in-use");
    }
    let mut session = agent.session();
    send_get(&mut session, "ports{port{name=b counters}}");
    assert_eq!(provide(&mut b, json!({ "out": 2 }))["path"], counters("b"));
    has(&session.reply(), "ports{port{name=b counters{out=2}}}", None);
    assert!(a.catch_up().is_empty());
    drop(b);
    check_failed(&get(&mut session, "ports{port{name=b counters}}"), "connected");
    send_get(&mut session, "/ports/port/counters/in");
    provide(&mut a, json!({ "in": 1 }));
    has(&session.reply(), "ports{port{name=a counters{in=1}}}", Some(&counters("b")));
}

#[test]
fn state_outside_the_keys_is_left_out() {
    let agent = agent();
    let mut card = Socket::attach(
        &agent,
        "a",
        json!({ "providers": [{ "path": port("a") }], "states": [port("a")] }),
    );
    let mut session = agent.session();
    for (data, missing) in [
        (json!({ "up": true }), None),
        (json!([{ "name": "a", "up": true }, { "name": "b", "up": true }]), Some(port("a"))),
    ] {
        send_get(&mut session, "/ports/port/up");
        provide(&mut card, data);
        has(&session.reply(), "ports{port{name=a up=true}}", missing.as_deref());
    }
    assert!(card.expect("invalid").to_string().contains("the name b is outside"));
    for (path, is_own) in [(port("a"), true), (port("b"), false), (PORT.to_owned(), false)] {
        assert_eq!(push(&mut card, json!([{ "path": path, "op": "remove" }])).is_ok(), is_own);
    }
}

#[test]
fn an_action_goes_to_the_application_of_its_entry() {
    let (agent, erase) = (agent(), |name| port(name) + "/erase");
    let cards = ["a", "b"].map(|name| {
        (name, Socket::attach(&agent, name, json!({ "operations": [{ "path": erase(name) }] })))
    });
    let mut user = Socket::attach(&agent, "user", json!({}));
    for (name, mut card) in cards {
        let id = user.send_request("call", json!({ "path": erase(name) }));
        assert_eq!(card.accept("call")["params"]["operation"], erase(name));
        user.response(id).unwrap();
    }
}

#[test]
fn a_silent_or_dead_card_hinders_no_other() {
    let (agent, sensor) = (
        agent(),
        |id| json!([{ "path": format!("/box:health/sensor[id='{id}']"), "deadline-ms": 60_000 }]),
    );
    let mut card = Socket::attach(
        &agent,
        "one",
        json!({ "providers": sensor(1), "operations": [{ "path": "/box:ping" }] }),
    );
    let (mut other, mut session) =
        (Socket::attach(&agent, "two", json!({ "providers": sensor(2) })), agent.session());
    let id = card.send_request(
        "notify",
        json!({ "event": { "box:overheated": { "celsius": 50, "sensor": 1 } } }),
    );
    provide(&mut card, json!({}));
    card.response(id).unwrap();
    send_get(&mut session, "/health/sensor[id=1]");
    provide(&mut card, json!({}));
    has(&session.reply(), "health{sensor{id=1}}", None);
    assert!(other.catch_up().is_empty());
    drop(other);
    session.send(&xml("ping{host=h sensor=1}"));
    provide(&mut card, json!({}));
    assert_eq!(card.expect("call")["params"]["input"]["sensor"], 1);
}
