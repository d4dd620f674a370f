//! The notifications of applications (RFC 7950, 7.16).

use super::device::{SENSOR, agent, provide, provider, settings};
use super::support::Relay;
use crate::support::agent::Agent;
use crate::support::events::{ALL, SlowReader};
use crate::support::needs;
use crate::support::resident;
use crate::support::socket::Socket;
use serde_json::{Value, json};

const PORT_A: &str = "/box:ports/port[name='a']";

fn overheated(content: Value) -> Value {
    json!({ "event": { "box:overheated": content } })
}

#[test]
fn a_notification_is_sent_with_its_defaults_and_stored_before_its_result() {
    let mut agent = agent();
    let filter = "<filter><overheated/><ports><port><name>a</name><down/></port></ports></filter>";
    let mut subscriber = agent.session().subscribed(filter);
    let mut socket = Socket::attach(&agent, "sender", json!({}));
    for params in [
        overheated(json!({ "port": "b", "celsius": 50 })),
        json!({ "event": { "flapped": {} }, "path": PORT_A }),
        json!({ "event": { "down": {} }, "path": "/box:ports/port[name='gone/1']" }),
        json!({ "event": { "box:down": { "wanted": 10 } }, "path": PORT_A }),
    ] {
        assert_eq!(socket.request("notify", params), Ok(json!({})));
    }
    let told = [subscriber.notification(), subscriber.notification()];
    assert_eq!(told[0].text(), "overheated{celsius=50 action=none port=b}");
    assert_eq!(told[1].text(), "ports{port{name=a down{wanted=10}}}");
    agent.crash();
    assert_eq!(agent.session().replay(&format!("{filter}{ALL}")), told);
    let xpath = "<filter type='xpath' select=\"/ports/port[name='gone/1']/down\"/>";
    assert_eq!(agent.session().replay(&format!("{xpath}{ALL}")).len(), 1);
}

#[test]
fn an_invalid_or_forged_notification_is_refused_and_not_sent() {
    let agent = agent();
    let mut socket = Socket::attach(&agent, "sender", json!({}));
    let start = json!({ "username": "root", "session-id": 1 });
    for (params, tag) in [
        (overheated(json!({})), "operation-failed"),
        (overheated(json!({ "celsius": 40 })), "operation-failed"),
        (overheated(json!({ "celsius": 300 })), "invalid-value"),
        (overheated(json!({ "celsius": 50, "colour": "red" })), "unknown-element"),
        (overheated(json!({ "celsius": 50, "port": "absent" })), "data-missing"),
        (overheated(json!({ "celsius": 50, "action": "x".repeat(256 << 10) })), "too-big"),
        (json!({ "event": { "down": { "wanted": 11 } }, "path": PORT_A }), "operation-failed"),
        (json!({ "event": { "down": {} }, "path": "/box:ports/port" }), "invalid-value"),
        (json!({ "event": { "box:ping": {} } }), "invalid-value"),
        (json!({ "event": {} }), "invalid-value"),
        (
            json!({ "event": { "ietf-netconf-notifications:netconf-session-start": start } }),
            "invalid-value",
        ),
        (json!({ "event": { "nc-notifications:replayComplete": {} } }), "invalid-value"),
    ] {
        let error = socket.request("notify", params).unwrap_err();
        assert_eq!(error["data"]["tag"], tag, "{error}");
    }
    let wrong =
        socket.request("notify", json!({ "event": { "down": { "wanted": "x" } }, "path": PORT_A }));
    assert_eq!(wrong.unwrap_err()["data"]["path"], format!("{PORT_A}/down/wanted"));
    assert_eq!(
        agent.session().replay(&format!("<filter><overheated/><opened/><ports/></filter>{ALL}")),
        []
    );
}

#[test]
#[ignore = "needs accounts"]
fn an_account_that_may_not_take_part_sends_no_notification() {
    needs::ACCOUNTS.require();

    let mut settings = settings();
    settings.file += "[applications]\ngroup = 'daemon'\n";
    let agent = Agent::start_with(settings);
    let mut stranger = Relay::of_account(&agent, "nobody");
    stranger.socket.try_attach("stranger", json!({})).unwrap();

    let error = stranger.socket.request("notify", json!({ "event": { "box:opened": {} } }));
    assert_eq!(error.unwrap_err()["data"]["tag"], "access-denied");
    assert_eq!(agent.session().replay(&format!("<filter><opened/></filter>{ALL}")), []);
}

#[test]
fn a_notification_that_waits_for_state_keeps_its_place() {
    let agent = agent();
    let mut subscriber = agent.session().subscribed("<filter><overheated/><opened/></filter>");
    let mut socket = provider(&agent, "sensors", json!({ "path": SENSOR }));
    socket.send_request("notify", overheated(json!({ "celsius": 50, "sensor": 7 })));
    socket.send_request("notify", json!({ "event": { "box:opened": {} } }));
    provide(&mut socket, json!([{ "id": 7 }]));
    assert_eq!(subscriber.notification().number("sensor"), 7);
    assert_eq!(subscriber.notification().text(), "opened");
}

#[test]
fn a_notification_that_could_refer_to_anything_asks_providers_only_if_it_must() {
    let agent = agent();
    let mut socket = provider(&agent, "sensors", json!({ "path": SENSOR }));
    let touched = |content| json!({ "event": { "box:touched": content } });
    for content in [json!({}), json!({ "what": PORT_A })] {
        assert_eq!(socket.request("notify", touched(content)), Ok(json!({})));
    }
    assert_eq!(socket.catch_up(), [] as [Value; 0]);
    let id = socket.send_request("notify", touched(json!({ "what": format!("{SENSOR}[id='7']") })));
    provide(&mut socket, json!([{ "id": 7 }]));
    assert_eq!(socket.response(id), Ok(json!({})));
}

/// The events have 40 MB. The reader takes one byte for each thousand of them.
#[test]
#[ignore = "slow"]
fn a_slow_reader_delays_nobody_takes_no_memory_and_misses_nothing() {
    let agent = agent();
    let mut slow = SlowReader::subscribe(&agent, "<filter><opened/></filter>");
    let mut socket = Socket::attach(&agent, "sender", json!({}));
    let mut send = |thousand: usize| {
        for first in (thousand * 1000..).step_by(50).take(20) {
            let event =
                |at| json!({ "event": { "box:opened": { "door": format!("{at:04000}") } } });
            let ids: Vec<u64> =
                (first..first + 50).map(|at| socket.send_request("notify", event(at))).collect();
            ids.into_iter().for_each(|id| assert_eq!(socket.response(id), Ok(json!({}))));
        }
        slow.read_byte();
    };
    send(0);
    let before = resident(agent.pid());
    (1..10).for_each(send);
    let grown = resident(agent.pid()).saturating_sub(before);
    assert!(grown < 16 << 20, "{grown} bytes");
    let doors = slow.read_up_to(10_000).into_iter().map(|event| event.number("door"));
    assert!(doors.eq(0..10_000));
}
