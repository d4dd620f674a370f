//! Configuration that the device reports (RFC 8342, 5.3 and 6.1).

use super::device::{
    COUNTERS, PORT, agent, get, has, has_data, provide, provider, push, send_get, send_part,
    set_rules, settings, xml,
};
use crate::support::access::People;
use crate::support::agent::{Agent, Settings};
use crate::support::reply::Reply;
use crate::support::session::Session;
use crate::support::socket::Socket;
use crate::support::xml::Element;
use serde_json::{Value, json};

const PORTS: &str = "subtree-filter{a:ports}";

fn request(parameters: &str) -> String {
    xml(&format!("nmda:get-data{{datastore=ds:operational {parameters}}}"))
}

fn read(session: &mut Session, parameters: &str) -> Reply {
    session.request(&request(parameters))
}

fn pusher(agent: &Agent, path: &str, value: Value) -> Socket {
    let mut socket = Socket::attach(agent, "pusher", json!({ "states": [path] }));
    push(&mut socket, json!([{ "path": path, "value": value }])).unwrap();
    socket
}

/// Returns the children in the notation of `xml`, with each origin after `@`.
fn outline(parent: &Element) -> String {
    let one = |element: &Element| {
        let origin = element
            .attributes
            .get(&("urn:ietf:params:xml:ns:yang:ietf-origin".to_owned(), "origin".to_owned()));
        let origin = origin
            .map(|it| format!("@{}", it.rsplit([':', '}']).next().unwrap()))
            .unwrap_or_default();
        match element.children.is_empty() {
            true => format!("{}{origin}={}", element.name, element.text),
            false => format!("{}{origin}{{{}}}", element.name, outline(element)),
        }
    };
    parent.children.iter().map(one).collect::<Vec<_>>().join(" ")
}

fn found_ports() -> Value {
    json!([
        { "name": "a", "speed": 10, "mtu": 1500 },
        { "name": "b", "speed": 5, "@speed": { "origin": "learned" }, "mtu": 9 },
        { "@": { "ietf-origin:origin": "ietf-origin:dynamic" }, "name": "y", "speed": 2 },
        { "name": "z", "speed": 1, "up": true },
    ])
}

#[test]
fn provided_and_pushed_configuration_has_its_origin_and_no_invented_defaults() {
    let expected = "ports@intended{port{name=a speed=10 mtu@default=1500} port{name=b speed@learned=5 mtu@system=9} \
        port@dynamic{name=y speed=2} port@system{name=z speed=1 up=true}}";
    let (asked, told) = (agent(), agent());
    let (mut ports, mut session) =
        (provider(&asked, "ports", json!({ "path": PORT })), asked.session());
    session.send(&request(&format!("{PORTS} with-origin")));
    provide(&mut ports, found_ports());
    assert_eq!(outline(session.reply().data()), expected);

    let (_pusher, mut session) = (pusher(&told, PORT, found_ports()), told.session());
    assert_eq!(outline(read(&mut session, &format!("{PORTS} with-origin")).data()), expected);
    has(
        &get(&mut session, "ports"),
        "ports{port{name=a speed=10} port{name=b} port{name=z up=true}}",
        None,
    );
}

#[test]
fn filters_and_access_rules_see_the_configuration_in_use() {
    let agent = agent();
    let (_pusher, mut people) = (pusher(&agent, PORT, found_ports()), People::at(&agent));
    for (parameters, expected) in [
        (
            &*format!("{PORTS} config-filter=true origin-filter=or:system"),
            "port{name=b mtu=9} port{name=z speed=1}",
        ),
        (
            &format!(
                "{PORTS} config-filter=true origin-filter=or:learned origin-filter=or:dynamic"
            ),
            "port{name=b speed=5} port{name=y speed=2}",
        ),
        (
            &format!(
                "{PORTS} config-filter=true negated-origin-filter=or:system negated-origin-filter=or:intended"
            ),
            "port{name=a mtu=1500} port{name=b speed=5} port{name=y speed=2}",
        ),
        ("xpath-filter=/ports/port[mtu>1000]", "port{name=a speed=10 mtu=1500}"),
        ("subtree-filter{a:ports{port{mtu=1500}}}", "port{name=a speed=10 mtu=1500}"),
    ] {
        has_data(&read(people.session("root"), parameters), &format!("ports{{{expected}}}"));
    }
    set_rules(
        &mut people,
        "deny read /a:ports/a:port/a:speed; deny read /a:ports/a:port[a:name='y']",
    );
    let shown = "ports@intended{port{name=a mtu@default=1500} port{name=b mtu@system=9} port@system{name=z up=true}}";
    assert_eq!(outline(read(people.session("ann"), &format!("{PORTS} with-origin")).data()), shown);
}

#[test]
fn data_that_are_not_applied_are_missing_until_their_node_is_replaced() {
    let (agent, no) = (agent(), json!({ "applied": false }));
    let mut socket = pusher(
        &agent,
        PORT,
        json!([{ "name": "a", "@speed": no, "@mtu": no }, { "name": "b", "@": no }]),
    );
    let mut session = agent.session();
    has_data(&read(&mut session, PORTS), "ports{port{name=a}}");
    has(&get(&mut session, "ports"), "ports{port{name=a speed=10} port{name=b}}", None);
    push(
        &mut socket,
        json!([{ "path": format!("{PORT}[name='a']"), "op": "replace", "value": { "speed": 7 } }]),
    )
    .unwrap();
    has_data(&read(&mut session, PORTS), "ports{port{name=a speed=7 mtu=1500}}");
    push(&mut socket, json!([{ "path": PORT, "op": "remove" }])).unwrap();
    for wrong in [
        json!({ "@": { "origin": "guessed" } }),
        json!({ "@name": no }),
        json!({ "@up": no }),
        json!({ "@": { "aplied": false } }),
    ] {
        assert_eq!(
            push(&mut socket, json!([{ "path": format!("{PORT}[name='a']"), "value": wrong }]))
                .unwrap_err(),
            "invalid-value"
        );
    }
    has_data(
        &read(&mut session, PORTS),
        "ports{port{name=a speed=10 mtu=1500} port{name=b mtu=1500}}",
    );
}

#[test]
fn a_long_entry_at_the_top_has_one_origin_and_a_reported_case_replaces_the_configured_one() {
    let agent =
        Agent::start_with(Settings { modules: Some(vec!["switch".to_owned()]), ..settings() });
    let mut socket = Socket::attach(
        &agent,
        "pusher",
        json!({ "states": ["/switch:port", "/switch:link", "/switch:mode"] }),
    );
    socket
        .request("edit", json!({ "edits": [{ "path": "/switch:link/rate", "value": 10 }] }))
        .unwrap();
    let name = "x".repeat(20_000);
    let values = [
        ("mode", json!("jumbo")),
        ("port", json!([{ "id": 1, "name": name }])),
        ("link/auto", json!(false)),
    ];
    push(
        &mut socket,
        json!(
            values
                .map(|(path, value)| json!({ "path": format!("/switch:{path}"), "value": value }))
        ),
    )
    .unwrap();
    let reply = read(&mut agent.session(), "xpath-filter=/mode|/port|/link with-origin");
    assert_eq!(
        outline(reply.data()),
        format!(
            "mode@system=jumbo port@system{{id=1 name={name}}} link@intended{{auto@system=false}}"
        )
    );
}

#[test]
#[ignore = "slow"]
fn an_invalid_value_costs_only_itself_and_the_provider_is_told() {
    let counters = |name: &str, value: Value| json!({ "keys": { "name": name }, "value": value });
    for (path, filter, data, expected, told) in [
        (
            PORT,
            "ports{port{name=z}}",
            json!([{ "name": "z", "up": true }, { "name": "y", "speed": -1 }, { "up": true }]),
            "ports{port{name=z up=true}}",
            "/box:ports/port[name='y']/speed",
        ),
        (
            "/box:health",
            "health",
            json!({ "sensor": [{ "id": 1, "value": "hot" }, { "id": 2 }], "load": 300 }),
            "health{sensor{id=1} sensor{id=2}}",
            "/box:health/load",
        ),
        (
            COUNTERS,
            "/ports/port/counters",
            json!([counters("a", json!(7)), counters("b", json!({ "in": 1 }))]),
            "ports{port{name=b counters{in=1}}}",
            "/box:ports/port[name='a']/counters",
        ),
    ] {
        let agent = agent();
        let (mut socket, mut session) =
            (provider(&agent, "device", json!({ "path": path })), agent.session());
        send_get(&mut session, filter);
        provide(&mut socket, data);
        has(&session.reply(), expected, Some(path));
        let invalid = &socket.expect("invalid")["params"];
        assert!(
            invalid["path"] == path && invalid["message"].as_str().unwrap().contains(told),
            "{invalid}"
        );
    }
}

#[test]
fn an_invalid_entry_takes_its_marks_with_it_but_no_earlier_part() {
    let (agent, no) = (agent(), json!({ "applied": false }));
    let (mut ports, mut session) =
        (provider(&agent, "ports", json!({ "path": PORT })), agent.session());
    session.send(&request(PORTS));
    let read = ports.expect("read");
    send_part(&mut ports, &read, json!([{ "name": "b", "@mtu": no, "up": true }]));
    ports.answer(
        &read,
        json!({ "data": [{ "name": "z" }, { "@": no }, { "name": "a", "@": no, "@up": no }] }),
    );
    has_data(
        &session.reply(),
        "ports{port{name=a speed=10 mtu=1500} port{name=b up=true} port{name=z}}",
    );
}

#[test]
fn notifications_and_operations_refer_to_entries_that_nobody_has_configured() {
    let agent = agent();
    let mut socket = pusher(&agent, PORT, json!([{ "name": "z", "speed": 9 }]));
    let mut notify = |port| {
        socket.request(
            "notify",
            json!({ "event": { "box:overheated": { "celsius": 90, "port": port } } }),
        )
    };
    notify("z").unwrap();
    assert_eq!(notify("y").unwrap_err()["data"]["app-tag"], "instance-required");

    let operations =
        json!({ "operations": [{ "path": "/box:ping" }, { "path": format!("{PORT}/reset") }] });
    let (mut handler, mut session) =
        (Socket::attach(&agent, "handler", operations), agent.session());
    session.send(&xml("yang:action{a:ports{port{name=z reset{delay=8}}}}"));
    handler.accept("call");
    session.reply().ok();
    session
        .request(&xml("yang:action{a:ports{port{name=z reset{delay=9}}}}"))
        .fails_with("operation-failed");

    let mut ports = provider(&agent, "ports", json!({ "path": PORT }));
    for (port, is_configured) in [("a", true), ("y", false)] {
        session.send(&xml(&format!("ping{{host=h port={port}}}")));
        if !is_configured {
            provide(&mut ports, json!([{ "name": port }]));
        }
        let call = handler.expect("call");
        handler.answer(&call, json!({ "output": { "sent": 1 } }));
        assert!(session.reply().raw.contains(">1</sent>"));
        assert!(ports.catch_up().is_empty());
    }
}
