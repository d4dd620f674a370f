//! Values from hardware that do not fit their types.

use super::device::{provide, provider, push, settings};
use super::pages::serve;
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::http::{self, Client};
use crate::support::push::{Subscriber, brief, terms};
use crate::support::socket::{Socket, await_listed};
use serde_json::{Value, json};

const CAGES: &str = "/sfp:cages";
const MODULE: &str = "/sfp:cages/cage[name='a']/module";
const SPECTRUM: &str = "/sfp:spectrum";

fn with_sfp() -> Settings {
    let settings = settings();
    let modules = Some(vec!["sfp".to_owned()]);
    Settings { file: settings.file.clone() + http::TABLE, modules, ..settings }
}

/// Starts an agent with the cage `a`, and attaches an application that can push everything.
fn pusher() -> (Agent, Socket) {
    let agent = Agent::start_with(with_sfp());
    let mut socket = Socket::attach(&agent, "optics", json!({ "states": [CAGES, SPECTRUM] }));
    let cage = json!({ "path": "/sfp:cages/cage[name='a']", "value": { "target": "-1.0" } });
    socket.request("edit", json!({ "datastore": "running", "edits": [cage] })).unwrap();
    (agent, socket)
}

fn reading(path: &str) -> Value {
    json!({ "datastore": "operational", "path": path, "defaults": true })
}

/// Returns the content of the top-level node, and whether the result is complete.
fn content(mut result: Value) -> (Value, bool) {
    let top = result["data"].as_object_mut().unwrap().values_mut().next().map(Value::take);
    (top.unwrap_or_default(), result["incomplete"].is_null())
}

fn read(socket: &mut Socket, path: &str) -> (Value, bool) {
    content(socket.request("get", reading(path)).unwrap())
}

/// Checks that pushed and provided data give the same result.
#[track_caller]
fn check(path: &str, cases: &[(Value, Value, bool)]) {
    let (agent, mut socket) = pusher();
    for (data, expected, is_complete) in cases {
        push(&mut socket, json!([{ "path": path, "op": "replace", "value": data }])).unwrap();
        assert_eq!(read(&mut socket, path), (expected.clone(), *is_complete), "pushed {data}");
    }

    push(&mut socket, json!([{ "path": path, "op": "remove" }])).unwrap();
    let mut device = provider(&agent, "device", json!({ "path": path }));
    for (data, expected, is_complete) in cases {
        let id = socket.send_request("get", reading(path));
        provide(&mut device, data.clone());
        let result = socket.response(id).unwrap();
        assert_eq!(content(result), (expected.clone(), *is_complete), "provided {data}");
        device.catch_up();
    }
}

fn cage(module: Value) -> Value {
    json!({ "cage": [{ "name": "a", "target": "-1.0", "module": module }] })
}

#[test]
fn numbers_are_rounded_and_forbidden_characters_replaced() {
    let xml = "<cages xmlns='urn:quorate:test:sfp'><cage><name>a</name><module>\
               <vendor>\u{1b}a&#x7;&#66;</vendor><power>-3.0103</power></module></cage></cages>";
    check(
        CAGES,
        &[
            (
                cage(
                    json!({ "power": -3.0103, "celsius": 41.5, "gain": 2.675, "samples": ["1e-30", 0.999] }),
                ),
                cage(
                    json!({ "power": "-3.01", "celsius": 42, "gain": "2.68", "samples": ["0.0", "1.0"] }),
                ),
                true,
            ),
            (
                cage(json!({ "vendor": "ACME\0\0\n", "dump": { "sfp:text": "\u{7}" } })),
                cage(
                    json!({ "vendor": "ACME\u{fffd}\u{fffd}\n", "celsius": 25, "dump": "<text xmlns=\"urn:quorate:test:sfp\">\u{fffd}</text>" }),
                ),
                true,
            ),
            (
                json!(xml),
                cage(json!({ "vendor": "\u{fffd}a\u{fffd}B", "power": "-3.01", "celsius": 25 })),
                true,
            ),
        ],
    );
}

#[test]
fn an_invalid_leaf_costs_only_itself_and_nothing_takes_its_place() {
    let module = json!({ "built": "2025-3-7", "vendor": "v", "celsius": 300, "power": "-INF", "samples": [1, "NaN"] });
    check(
        CAGES,
        &[
            (cage(module), cage(json!({ "vendor": "v", "samples": ["1.0"] })), false),
            (
                json!({ "cage": [{ "target": "NaN", "name": "a", "module": { "celsius": [] } }] }),
                json!({ "cage": [{ "name": "a" }] }),
                false,
            ),
            (cage(json!({ "vendor": "v" })), cage(json!({ "vendor": "v", "celsius": 25 })), true),
        ],
    );
}

#[test]
fn an_invalid_key_costs_its_entry_and_is_not_repaired() {
    let xml = "<spectrum xmlns='urn:quorate:test:sfp'><peer><name>\u{1b}</name></peer>\
               <peer><name>b</name></peer></spectrum>";
    let readings = json!([{ "number": 1 }, { "number": 2, "celsius": "hot" }, { "number": 3 }]);
    check(
        SPECTRUM,
        &[
            (
                json!({ "channel": [{ "celsius": "hot", "ghz": 1.234 }, { "ghz": 2 }] }),
                json!({ "channel": [{ "ghz": "2.0", "celsius": 25 }] }),
                false,
            ),
            (json!({ "peer": [{ "name": "\0", "greeting": "x" }] }), Value::Null, false),
            (json!(xml), json!({ "peer": [{ "name": "b" }] }), false),
            (
                json!({ "peer": [{ "name": "b", "greeting": "x" }, { "name": "a" }, { "name": "b" }] }),
                json!({ "peer": [{ "name": "b", "greeting": "x" }, { "name": "a" }] }),
                false,
            ),
            (
                json!({ "reading": readings }),
                json!({ "reading": [{ "number": 1, "celsius": 25 }, { "number": 2 }, { "number": 3, "celsius": 25 }] }),
                false,
            ),
        ],
    );
}

#[test]
fn an_invalid_push_ends_the_earlier_value_and_a_valid_one_ends_the_gap() {
    let (_agent, mut socket) = pusher();
    let celsius = format!("{MODULE}/celsius");
    let other = json!({ "path": "/sfp:cages/cage[name='b']/module/power", "value": 1 });
    push(&mut socket, json!([{ "path": MODULE, "value": { "vendor": "v" } }, other])).unwrap();

    for (path, value, expected, is_complete) in [
        (&*celsius, json!(30), json!(30), true),
        (&celsius, json!("NaN"), Value::Null, false),
        (MODULE, json!({ "vendor": "w" }), Value::Null, false),
        (MODULE, json!({ "celsius": 31 }), json!(31), true),
        (MODULE, json!({ "celsius": 999 }), Value::Null, false),
        (&celsius, json!(32), json!(32), true),
        (MODULE, json!({ "celsius": null }), json!(25), true),
        (&celsius, json!(33), json!(33), true),
        (&celsius, Value::Null, json!(25), true),
    ] {
        push(&mut socket, json!([{ "path": path, "value": value }])).unwrap();
        let (cages, is_found_complete) = read(&mut socket, MODULE);
        let found = (&cages["cage"][0]["module"]["celsius"], is_found_complete);
        assert_eq!(found, (&expected, is_complete), "after {value}");
        assert!(read(&mut socket, "/sfp:cages/cage[name='b']").1, "other entries are complete");
    }

    // The only leaf of an entry that nobody has configured does not take the entry with it.
    let dark = json!({ "path": other["path"], "value": "-INF" });
    push(&mut socket, json!([dark])).unwrap();
    let cage = read(&mut socket, "/sfp:cages/cage[name='b']");
    assert_eq!((&cage.0["cage"][0]["name"], cage.1), (&json!("b"), false));
    push(&mut socket, json!([{ "path": other["path"], "op": "delete" }])).unwrap();
    assert!(read(&mut socket, CAGES).1);
}

#[test]
fn an_invalid_key_in_a_path_costs_only_its_edit() {
    let (_agent, mut socket) = pusher();
    let peers = "/sfp:spectrum/peer";
    let edits = json!([
        { "path": peers, "keys": { "name": "\u{7}" }, "value": { "greeting": "x" } },
        { "path": "/sfp:spectrum/channel[ghz='1.234']/celsius", "value": 1 },
        { "path": peers, "keys": { "name": "b" } },
    ]);
    push(&mut socket, edits).unwrap();
    assert_eq!(read(&mut socket, SPECTRUM), (json!({ "peer": [{ "name": "b" }] }), false));

    let removals = json!([
        { "path": "/sfp:spectrum/channel[ghz='1.234']", "op": "delete" },
        { "path": peers, "keys": { "name": "\u{7}" }, "op": "remove" },
    ]);
    push(&mut socket, removals).unwrap();
    assert_eq!(read(&mut socket, SPECTRUM), (json!({ "peer": [{ "name": "b" }] }), true));
}

#[test]
fn mistakes_of_the_program_and_odd_configuration_are_still_refused() {
    let (_agent, mut socket) = pusher();
    for (edit, tag) in [
        (json!({ "path": MODULE, "value": { "vendor": "v", "colour": 1 } }), "unknown-element"),
        (json!({ "path": MODULE, "value": { "samples": 1 } }), "invalid-value"),
        (json!({ "path": "/sfp:spectrum/peer/greeting", "value": "x" }), "invalid-value"),
        (
            json!({ "path": "/sfp:spectrum/peer[name='a']", "value": { "name": "\0" } }),
            "invalid-value",
        ),
    ] {
        assert_eq!(push(&mut socket, json!([edit])).unwrap_err(), tag, "{edit}");
    }

    for value in [json!({ "target": 1.234 }), json!({ "target": "NaN" }), json!({ "label": "\0" })]
    {
        let edit = json!({ "path": "/sfp:cages/cage[name='a']", "value": value });
        let result = socket.request("edit", json!({ "datastore": "running", "edits": [edit] }));
        assert_eq!(result.unwrap_err()["data"]["tag"], "invalid-value", "{value}");
    }
}

#[test]
fn a_repeated_fault_is_logged_once_and_the_last_one_is_listed() {
    let (agent, mut socket) = pusher();
    let mut device = provider(&agent, "device", json!({ "path": SPECTRUM }));
    let mut hints = Vec::new();
    for celsius in 200..205 {
        let id = socket.send_request("get", reading(SPECTRUM));
        provide(&mut device, json!({ "channel": [{ "ghz": 1, "celsius": celsius }] }));
        socket.response(id).unwrap();
        hints.extend(device.catch_up());
        push(&mut socket, json!([{ "path": MODULE, "value": { "celsius": celsius } }])).unwrap();
    }

    hints.extend(socket.catch_up());
    assert_eq!(Vec::from_iter(hints.iter().map(|hint| &hint["method"])), ["invalid"; 2]);
    for (name, place) in [("device", "/sfp:spectrum/channel[ghz='1.0']"), ("optics", MODULE)] {
        let reason = format!("it sent invalid data: {place}/celsius: 204 is out of range");
        await_listed(&agent, name, "last-error", json!(reason));
    }
    let lines = || agent.log().matches("left out invalid state").count();
    eventually("a line for each application", || (lines() >= 2).then_some(()));
    assert_eq!(lines(), 2);
}

#[test]
fn output_and_notifications_are_repaired_and_lose_only_leafs_without_a_number() {
    let agent = Agent::start_with(with_sfp());
    let offers = json!({ "operations": [{ "path": "/sfp:measure" }] });
    let (mut socket, mut session) = (Socket::attach(&agent, "optics", offers), agent.session());
    let mut subscriber = agent.session().subscribed("<filter><measured/></filter>");

    for (json, expected) in [
        (
            r#"{"power":-3.0103,"floor":-39.999,"report":"\u001b[32mok\udc80"}"#,
            "power=-3.01 floor=-40.0 report=\u{fffd}[32mok\u{fffd}",
        ),
        (r#"{"power":"-INF","floor":"NaN","samples":["INF",1,null]}"#, "samples=1.0"),
        (r#"{"power":null,"floor":1}"#, "floor=1.0"),
    ] {
        session.send("<measure xmlns='urn:quorate:test:sfp'/>");
        let id = &socket.expect("call")["id"];
        let response = format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{{"output":{json}}}}}"#);
        socket.send_bytes((response + "\n").as_bytes());
        let output = Vec::from_iter(session.reply().element.children.iter().map(brief));
        assert_eq!(output.join(" "), expected);

        let params = format!(r#"{{"event":{{"sfp:measured":{json}}}}}"#);
        let request =
            format!(r#"{{"jsonrpc":"2.0","id":900,"method":"notify","params":{params}}}"#);
        socket.send_bytes((request + "\n").as_bytes());
        socket.response(900).unwrap();
        assert_eq!(subscriber.notification().text(), format!("measured{{{expected}}}"));
    }

    for content in
        [json!({ "power": "hot" }), json!({ "power": 29.999 }), json!({ "floor": "NaN" })]
    {
        let event = json!({ "event": { "sfp:measured": content } });
        assert!(socket.request("notify", event).is_err(), "{content}");
    }

    // The text of an error can come from a tool, too.
    session.send("<measure xmlns='urn:quorate:test:sfp'/>");
    let id = &socket.expect("call")["id"];
    let error =
        format!(r#"{{"jsonrpc":"2.0","id":{id},"error":{{"code":1,"message":"a\udc80"}}}}"#);
    socket.send_bytes((error + "\n").as_bytes());
    assert_eq!(session.reply().error().message, "a\u{fffd}");
}

#[test]
fn a_subscriber_sees_an_invalid_leaf_go_and_come_back() {
    let (agent, mut socket) = pusher();
    let mut set = |value: Value| {
        push(&mut socket, json!([{ "path": "/sfp:spectrum/channel", "value": [value] }])).unwrap()
    };
    set(json!({ "ghz": 1 }));
    let mut changes = Subscriber::at(&agent);
    changes.establish(&terms("operational", SPECTRUM, "on-change{sync-on-start=false}"));

    set(json!({ "ghz": 1, "celsius": 30 }));
    changes.gets("#0 [create /sfp:spectrum/channel=1.0/celsius celsius=30]");
    set(json!({ "ghz": 1, "celsius": "NaN" }));
    changes.gets("#1 [delete /sfp:spectrum/channel=1.0/celsius]");

    let mut samples = Subscriber::at(&agent);
    samples.establish(&terms("operational", SPECTRUM, "periodic{period=10}"));
    samples.gets("push-update{spectrum{channel{ghz=1.0}} incomplete-update}");
    let mut late = Subscriber::at(&agent);
    late.establish(&terms("operational", SPECTRUM, "on-change"));
    late.gets("push-update{spectrum{channel{ghz=1.0}} incomplete-update}");
    set(json!({ "ghz": 1, "celsius": 31 }));
    changes.gets("#2 [create /sfp:spectrum/channel=1.0/celsius celsius=31]");
    samples.awaits("push-update{spectrum{channel{ghz=1.0 celsius=31}}}");
}

#[test]
fn a_dark_port_affects_no_other_one_and_each_fault_is_named() {
    let agent = Agent::start_with(with_sfp());
    let mut device = provider(&agent, "device", json!({ "path": "/sfp:cages/cage" }));
    let client = Client::at(&agent);
    let cages = json!([
        { "name": "dark", "module": { "power": "-INF", "celsius": 300, "vendor": "v" } },
        { "name": "b", "module": { "vendor": { "@bytes": "QUNNRQ==" } } },
    ]);

    let mut hints = Vec::new();
    for (path, status, is_complete) in [
        ("b/module/vendor", 200, true),
        ("b/module/power", 404, true),
        ("zz", 404, true),
        ("dark", 200, false),
        ("dark/module/power", 404, true),
    ] {
        let response = std::thread::scope(|scope| {
            scope.spawn(|| provide(&mut device, cages.clone()));
            client.get(&format!("/restconf/data/sfp:cages/cage={path}"))
        });
        let found = (response.status, response.header("quorate-incomplete").is_none());
        assert_eq!(found, (status, is_complete), "{path}: {response:?}");
        assert!(!path.ends_with("vendor") || response.body.contains("ACME"), "{response:?}");
        hints.extend(device.catch_up());
    }

    let module = "/sfp:cages/cage[name='dark']/module";
    let faults = [
        format!("{module}/celsius: 300 is out of range"),
        format!("{module}/power: -INF is not a finite number"),
    ];
    assert_eq!(
        Vec::from_iter(hints.iter().map(|hint| hint["params"]["message"].as_str().unwrap())),
        faults
    );
    let reason = format!("it sent invalid data, with 2 faults: {}", faults.join("; "));
    await_listed(&agent, "device", "last-error", json!(reason));
}

#[test]
fn a_page_without_keys_has_its_gap_in_the_right_entry() {
    let agent = Agent::start_with(with_sfp());
    let _reads = serve(&agent, "/sfp:spectrum/reading", |_| {
        let entry = |number: u8| json!({ "@cursor": number, "number": number });
        vec![entry(1), json!({ "@cursor": 2, "number": 2, "celsius": "hot" }), entry(3)]
    });

    let query = "offset=1&limit=5&with-defaults=report-all";
    let page = Client::at(&agent).get(&format!("/restconf/data/sfp:spectrum/reading?{query}"));
    let expected = json!([{ "number": 2 }, { "number": 3, "celsius": 25 }]);
    assert_eq!(page.json()["sfp:reading"], expected);
    assert!(page.header("quorate-incomplete").is_some(), "{page:?}");
}

#[test]
#[ignore = "slow"]
fn other_members_know_the_gaps_in_replicated_state() {
    let cluster = Cluster::start_like(2, &with_sfp());
    let offers = json!({ "replicated-states": [SPECTRUM] });
    let [mut first, mut second] =
        [0, 1].map(|node| Socket::attach(&cluster.nodes[node].agent, "optics", offers.clone()));
    let channel = |celsius: Value| json!({ "channel": [{ "ghz": "1.0", "celsius": celsius }] });

    push(&mut first, json!([{ "path": SPECTRUM, "value": channel(json!(30)) }])).unwrap();
    eventually("the value", || (read(&mut second, SPECTRUM).0 == channel(json!(30))).then_some(()));

    // The later push has priority over that of the other member.
    let gap = (json!({ "channel": [{ "ghz": "1.0" }] }), false);
    eventually("the gap on both members", || {
        push(&mut second, json!([{ "path": SPECTRUM, "value": channel(json!("hot")) }])).unwrap();
        (read(&mut first, SPECTRUM) == gap && read(&mut second, SPECTRUM) == gap).then_some(())
    });
}
