//! RESTCONF: operations, actions and event streams (RFC 8040, 3.6 and 6).

use crate::support::http::Response;
use crate::support::restconf::Shop;
use crate::support::socket::Socket;
use crate::support::wire::Wire;
use crate::support::xml::Element;
use serde_json::{Value, json};

#[test]
#[ignore = "slow"]
fn an_application_answers_operations_and_actions() {
    let mut shop = Shop::start("");
    let paths =
        ["/shop:ring", "/shop:order", "/shop:shop/item/sell"].map(|it| json!({ "path": it }));
    let mut clerk = Socket::attach(&shop.agent, "clerk", json!({ "operations": paths }));
    let clerk = std::thread::spawn(move || {
        while let Some(call) = clerk.next() {
            match call["params"]["input"]["count"].as_u64() {
                None => clerk.answer(&call, json!({})),
                Some(0) => clerk.fail(
                    &call,
                    json!({ "code": 1, "message": "busy", "data": { "tag": "in-use" } }),
                ),
                Some(count) => {
                    let name = if call["params"]["keys"]["id"] == "a" { "left" } else { "number" };
                    clerk.answer(&call, json!({ "output": { name: count } }));
                }
            }
        }
    });
    shop.check(r#"
        POST operations/shop:ring => 204 | empty
        POST operations/shop:ring {"shop:input":{"count":1}} => 400
        POST operations/shop:ring?depth=1 => 400
        POST operations/shop:other => 404
        POST operations/shop:order {"shop:input":{"count":2}} => 200 | {"shop:output":{"number":2}}
        POST operations/shop:order <input xmlns="urn:shop"><count>3</count></input> => 200 | <output xmlns="urn:shop"><number>3</number></output>
        POST operations/shop:order => 400 | has count
        POST operations/shop:order {"shop:input":{"count":-1}} => 400 | invalid-value | has "/shop:input/count"
        POST operations/shop:order <input xmlns="urn:shop"><count>x</count></input> => 400 | has >/s:input/s:count<
        POST operations/shop:order {"shop:input":{"count":0}} => 409 | in-use | has busy
        POST ~/item=a/sell => 404
        POST ~ {"shop:item":[{"id":"a"}]} => 201
        POST ~/item=a/sell => 200 | {"shop:output":{"left":1}}
        POST ~/item=a/sell {"shop:input":{"count":-1}} => 400 | has "/shop:input/count"
        POST @operational/shop:shop/item=a/sell {"shop:input":{"count":4}} | xml => 200 | <output xmlns="urn:shop"><left>4</left></output>
        POST @running/shop:shop/item=a/sell => 400
        GET ~/item=a/sell => 405"#);
    drop(shop);
    clerk.join().unwrap();
}

/// Opens a stream. It uses HTTP/1.1 for XML, and HTTP/2 for JSON.
fn subscribe(shop: &Shop, rest: &str) -> Wire {
    let version = if rest.starts_with("xml") { "--http1.1" } else { "--http2" };
    let client = shop.client.with(&[version, "-H", "Accept: text/event-stream"]);
    let mut wire =
        Wire::command(&mut client.command(&format!("/restconf/streams/NETCONF/{rest}"))).unwrap();
    let head = Response::parse(&String::from_utf8(wire.until(b"\r\n\r\n").unwrap()).unwrap());
    assert_eq!((head.status, head.header("content-type")), (200, Some("text/event-stream")));
    wire
}

fn next_event(wire: &mut Wire) -> Option<String> {
    loop {
        let event = String::from_utf8(wire.until(b"\n\n")?).unwrap();
        let data = Vec::from_iter(event.lines().filter_map(|it| it.strip_prefix("data: ")));
        if !data.is_empty() {
            return Some(data.join("\n"));
        }
    }
}

#[test]
fn a_stream_that_ends_with_its_login_gets_an_audit_line() {
    let shop = Shop::start("");
    let mut stream = subscribe(&shop, "json");

    shop.agent
        .session()
        .ok("<end-logins xmlns='urn:quorate:cluster'><user>boss</user></end-logins>");

    while next_event(&mut stream).is_some() {}
    shop.agent.await_log("result=\"revoked\"");
}

#[test]
#[ignore = "slow"]
fn streams_filter_and_replay_events() {
    let mut shop = Shop::start("");
    let mut door = Socket::attach(&shop.agent, "door", json!({}));
    let mut json = subscribe(&shop, "json?filter=%2Fshop%3Aopened%5Bby%3D'b'%5D");
    let mut xml = subscribe(&shop, "xml?filter=/shop:opened");
    for by in ["two\n\nlines", "b", "c"] {
        door.request("notify", json!({ "event": { "shop:opened": { "by": by } } })).unwrap();
    }
    let first = Element::parse(&next_event(&mut xml).unwrap()).unwrap();
    assert_eq!(first.namespace, "urn:ietf:params:xml:ns:netconf:notification:1.0");
    assert_eq!(first.child("opened").child("by").text, "two\n\nlines");
    let second: Value = next_event(&mut json).unwrap().parse().unwrap();
    let stop = second["ietf-restconf:notification"]["eventTime"].as_str().unwrap();
    assert_eq!(
        second,
        json!({ "ietf-restconf:notification": { "eventTime": stop, "shop:opened": { "by": "b" } } })
    );

    // A replay begins after its start, so that a client can continue without duplicates.
    let start = &first.child("eventTime").text;
    let mut replay =
        subscribe(&shop, &format!("json?filter=/shop:opened&start-time={start}&stop-time={stop}"));
    for part in ["\"b\"", "replayComplete", "notificationComplete"] {
        let event = next_event(&mut replay).expect(part);
        assert!(event.contains(part) && event.parse::<Value>().is_ok(), "{part}: {event}");
    }
    assert_eq!(next_event(&mut replay), None);
    shop.check(r#"
        GET data/ietf-restconf-monitoring:restconf-state/streams/stream=NETCONF => 200 | has "replay-support":true | has /restconf/streams/NETCONF/xml
        HEAD streams/NETCONF/json => 200 | Content-Type: text/event-stream
        GET streams/other/json => 404
        GET streams/NETCONF/json?filter=( | Accept: text/event-stream => 400
        GET streams/NETCONF/json?depth=1 => 400
        GET streams/NETCONF/json?start-time=now => 400
        GET streams/NETCONF/json?start-time=2999-01-01T00:00:00Z => 400
        GET streams/NETCONF/json?stop-time=2999-01-01T00:00:00Z => 400
        GET streams/NETCONF/json?start-time=2001-01-01T00:00:00Z&stop-time=2001-01-01T00:00:00Z => 400
        POST streams/NETCONF/json => 405"#);
}
