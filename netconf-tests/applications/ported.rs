//! The additions for code that was written for sysrepo or ConfD: `serial`, and data as XML.

use super::device::{PORT, agent, get, has, provide, provider};
use super::support::{add_route, follower};
use crate::support::agent::Agent;
use crate::support::socket::Socket;
use serde_json::json;

#[test]
fn a_serial_application_gets_one_change_at_a_time() {
    let agent = Agent::start();
    let params = json!({ "phases": ["prepare", "commit"], "serial": true, "pipeline": true });
    let mut socket = follower(&agent, params);
    socket.expect("voting");

    let mut sessions: Vec<_> = (0..8).map(|_| agent.session()).collect();
    for (id, session) in (0..).zip(&mut sessions) {
        add_route(session, id);
    }
    for _ in &sessions {
        let prepare = socket.accept("prepare");
        assert_eq!(socket.accept("commit")["params"]["question"], prepare["id"]);
    }
    sessions.iter_mut().for_each(|session| session.reply().ok());
}

#[test]
fn state_can_be_xml() {
    let agent = agent();
    let mut session = agent.session();
    let mut socket = provider(&agent, "ports", json!({ "path": PORT }));
    let ports = "<port xmlns='urn:quorate:test:box'><name>a</name><up>true</up></port>\
                 <port xmlns='urn:quorate:test:box'><name>b</name><up>false</up></port>";
    super::device::send_get(&mut session, "ports{port{up}}");
    provide(&mut socket, json!(ports));
    has(&session.reply(), "ports{port{name=a up=true} port{name=b up=false}}", None);

    // As in JSON, a wrong value costs only its entry.
    super::device::send_get(&mut session, "ports{port{up}}");
    provide(
        &mut socket,
        json!([
            "<port><name>a</name><up>x</up></port>",
            "<port><name>b</name><up>true</up></port>"
        ]),
    );
    assert!(session.reply().raw.contains("<name>b</name><up>true</up>"));

    let mut socket = Socket::attach(&agent, "health", json!({ "states": ["/box:health"] }));
    let mut push = |path: &str, xml: &str| {
        socket
            .request("state", json!({ "edits": [{ "path": path, "op": "replace", "value": xml }] }))
    };
    push("/box:health", "<?xml version='1.0'?><health><load>3</load></health>").unwrap();
    push("/box:health/sensor[id='1']", "<sensor><id>1</id><value>-4</value></sensor>").unwrap();
    for wrong in [
        "<health><colour>x</colour></health>",
        "<health>",
        "<ports><port><name>a</name></port></ports>",
        "3",
    ] {
        assert!(push("/box:health", wrong).is_err(), "{wrong}");
    }
    has(&get(&mut session, "health"), "health{load=3 sensor{id=1 value=-4}}", None);
}

#[test]
fn a_notification_can_be_xml() {
    let agent = agent();
    let mut subscriber = agent.session().subscribed("<filter><overheated/><ports/></filter>");
    let mut socket = Socket::attach(&agent, "sender", json!({}));
    let overheated = "<overheated xmlns='urn:quorate:test:box'><celsius>50</celsius></overheated>";
    for wrong in ["", "<health/>", "<overheated/>", &overheated.repeat(2)] {
        assert!(socket.request("notify", json!({ "event": wrong })).is_err(), "{wrong}");
    }

    socket.request("notify", json!({ "event": overheated })).unwrap();
    let down = json!({ "event": "<down><reason>cut</reason></down>", "path": "/box:ports/port[name='a']" });
    socket.request("notify", down).unwrap();
    assert_eq!(subscriber.notification().text(), "overheated{celsius=50 action=none}");
    assert_eq!(subscriber.notification().text(), "ports{port{name=a down{reason=cut}}}");
}
