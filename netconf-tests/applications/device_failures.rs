//! Providers and handlers whose process is killed, is paused, or stops reading.

use super::device::{
    LOAD, SENSOR, agent, check_failed, get, has, provide, provider, push, send_get, send_part, xml,
};
use super::fault::{FAULTS, Fault};
use super::support::Relay;
use crate::support::agent::Agent;
use crate::support::eventually;
use crate::support::session::data;
use serde_json::json;

const SAMPLE: &str = "/box:health/sample";

/// Lets a provider fail in the middle of its parts, and a handler before its output.
pub(super) fn check(agent: &Agent, fault: Fault) {
    let is_killed = fault == Fault::Killed;
    let deadline_ms = if is_killed { 60_000 } else { 200 };
    let offer = |path| json!([{ "path": path, "deadline-ms": deadline_ms }]);
    let offers = json!({ "providers": offer(SENSOR), "operations": offer("/box:reboot"), "states": [SAMPLE] });
    let mut relay = Relay::attach(agent, "sensors", &offers);
    let mut load = provider(agent, "load", json!({ "path": LOAD, "deadline-ms": 60_000 }));
    let [mut narrow, mut wide, mut caller] = [(); 3].map(|()| agent.session());
    push(&mut relay.socket, json!([{ "path": SAMPLE, "value": [7] }])).unwrap();
    send_get(&mut narrow, "health{sensor}");
    let read = relay.socket.expect("read");
    send_part(&mut relay.socket, &read, json!([{ "id": 1 }]));
    caller.send(&xml("reboot"));
    while relay.socket.next().unwrap()["method"] != "call" {}
    relay.suffer(agent, fault);

    check_failed(&narrow.reply(), if is_killed { "disconnected" } else { "within 200 ms" });
    let error = caller.reply().fails_with("operation-failed");
    let app_tag = if is_killed { "quorate:outcome-unknown" } else { "quorate:handler-timeout" };
    assert_eq!(error.app_tag.as_deref(), Some(app_tag));
    send_get(&mut wide, "health{load sensor}");
    provide(&mut load, json!(5));
    has(&wide.reply(), "health{load=5}", Some(SENSOR));
    let pushed = data(&xml(if is_killed { "" } else { "health{sample=7}" }));
    eventually("pushed state lasts as long as the connection", || {
        (get(&mut wide, "health{sample}").data().canonical() == pushed).then_some(())
    });

    if relay.recover(fault) {
        // The rest of the old answer must not become a part of the next one.
        relay.socket.answer(&read, json!({ "data": [{ "id": 2 }] }));
        let waiting = relay.socket.catch_up();
        assert!(waiting.iter().all(|it| it["method"] == "cancel"), "{waiting:?}");
    } else {
        relay = Relay::attach(agent, "sensors", &offers);
    }
    let reply = eventually("an answer in time", || {
        relay.socket.catch_up();
        send_get(&mut narrow, "health{sensor}");
        provide(&mut relay.socket, json!([{ "id": 3 }]));
        Some(narrow.reply()).filter(|reply| reply.element.find("data").is_some())
    });
    has(&reply, "health{sensor{id=3}}", None);
}

#[test]
#[ignore = "slow"]
fn a_failed_process_leaves_no_partial_state_and_delays_no_other_provider() {
    let agent = agent();
    FAULTS.into_iter().for_each(|fault| check(&agent, fault));
}

#[test]
fn a_provider_that_is_killed_in_the_middle_of_a_line_has_failed() {
    let agent = agent();
    let offers = json!({ "providers": [{ "path": SENSOR, "deadline-ms": 60_000 }] });
    let (mut relay, mut session) = (Relay::attach(&agent, "sensors", &offers), agent.session());
    send_get(&mut session, "ports{port{name=b}} health");
    let read = relay.socket.expect("read");
    send_part(&mut relay.socket, &read, (0..2000).map(|id| json!({ "id": id })).collect());
    // The line is longer than all buffers, so the agent has its beginning.
    let line = format!("{{\"id\":{},\"result\":{{\"data\":[{}", read["id"], " ".repeat(1 << 20));
    assert!(relay.socket.send_bytes(line.as_bytes()));
    drop(relay);
    has(&session.reply(), "ports{port{name=b}}", Some(SENSOR));
}
