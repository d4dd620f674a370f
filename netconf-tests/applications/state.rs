//! State of the device: providers, and state that is pushed.

use super::device::{
    COUNTERS, LOAD, PORT, SENSOR, agent, check_failed, get, has, provide, provider, push, send_get,
    send_part, set_rules, xml,
};
use crate::support::access::People;
use crate::support::agent::Agent;
use crate::support::eventually;
use crate::support::session::Session;
use crate::support::socket::{Socket, await_listed};
use serde_json::{Value, json};

/// Checks that the agent has sent nothing to an application.
#[track_caller]
fn was_not_asked(socket: &mut Socket) {
    let id = socket.send_request("nothing", json!({}));
    assert_eq!(socket.next().unwrap()["id"], id);
}

/// Requests the counters of a port, and waits until this read is queued. The request also reads a
/// sensor that no other session reads. Providers are asked in the order of the schema.
fn request_counters(session: &mut Session, sensors: &mut Socket, port: &str) {
    let sensor = format!("health{{sensor{{id={}}}}}", session.id);
    send_get(session, &format!("ports{{port{{name={port} counters}}}} {sensor}"));
    provide(sensors, Value::Null);
    // If the session ended before the agent has this answer, the agent would cancel its read.
    sensors.catch_up();
}

#[test]
fn providers_are_asked_at_once_and_merged_into_configured_entries() {
    let agent = agent();
    let mut ports = provider(&agent, "ports", json!({ "path": PORT }));
    let mut counters = provider(&agent, "counters", json!({ "path": COUNTERS }));
    let mut session = agent.session();
    send_get(&mut session, "ports");
    let (first, second) = (ports.expect("read"), counters.expect("read"));
    counters
        .answer(&second, json!({ "data": [{ "keys": { "name": "a" }, "value": { "in": "7" } }] }));
    send_part(&mut ports, &first, json!([{ "name": "z", "up": false }]));
    ports.answer(&first, json!({ "data": [{ "name": "a", "up": true }] }));
    let all =
        "ports{port{name=a speed=10 up=true counters{in=7}} port{name=b} port{name=z up=false}}";
    has(&session.reply(), all, None);

    session.send(&xml(
        "nmda:get-data{datastore=ds:operational subtree-filter{a:ports} config-filter=false}",
    ));
    provide(&mut ports, json!([{ "name": "b", "up": true }]));
    provide(&mut counters, Value::Null);
    let reply = session.reply().raw;
    assert!(reply.contains("<port><name>b</name><up>true</up></port>") && !reply.contains("speed"));
    session.read("running");
    was_not_asked(&mut ports);
}

#[test]
fn only_the_providers_that_a_filter_needs_are_asked() {
    let agent = agent();
    let mut counters = provider(&agent, "counters", json!({ "path": COUNTERS }));
    let mut load = provider(&agent, "load", json!({ "path": LOAD }));
    let mut session = agent.session();
    for filter in ["ports{port{name=a speed}}", "/ports/port[name='a']/speed"] {
        has(&get(&mut session, filter), "ports{port{name=a speed=10}}", None);
    }
    let both = ["a", "b"].map(|name| json!({ "keys": { "name": name }, "value": { "in": 1 } }));
    let (a, b) = ("port{name=a counters{in=1}}", "port{name=b counters{in=1}}");
    for (filter, keys, expected) in [
        ("ports{port{name=b counters}}", json!({ "name": "b" }), b.to_owned()),
        ("/ports/port[name='b']/counters", json!({ "name": "b" }), b.to_owned()),
        ("ports{port{name=a counters} port{name=b counters}}", Value::Null, format!("{a} {b}")),
        ("/ports/port[name='a']/../port[2]/counters", Value::Null, b.to_owned()),
    ] {
        send_get(&mut session, filter);
        assert_eq!(provide(&mut counters, json!(both))["keys"], keys, "{filter}");
        has(&session.reply(), &format!("ports{{{expected}}}"), None);
    }
    was_not_asked(&mut load);
    send_get(&mut session, "/ports/port[speed > /health/load]/speed");
    provide(&mut load, json!(9));
    has(&session.reply(), "ports{port{name=a speed=10}}", None);
    was_not_asked(&mut counters);
}

#[test]
fn missing_state_is_always_reported() {
    let agent = agent();
    let mut session = agent.session();
    has(&get(&mut session, "health"), "", None);
    let mut sensors = provider(&agent, "sensors", json!({ "path": SENSOR }));
    for (data, reason) in [
        (json!([7]), "expected an object"),
        (json!([{ "id": 1, "@": {} }]), "state and keys have none"),
        (json!({ "id": 1 }), "expected an array"),
    ] {
        send_get(&mut session, "health{sensor}");
        provide(&mut sensors, data);
        check_failed(&session.reply(), reason);
        assert!(sensors.expect("invalid")["params"]["message"].as_str().unwrap().contains(reason));
    }
    send_get(&mut session, "ports{port{name=b}} health");
    let read = sensors.expect("read");
    sensors.fail(&read, json!({ "code": 2, "message": "bus error" }));
    has(&session.reply(), "ports{port{name=b}}", Some(SENSOR));
    await_listed(
        &agent,
        "sensors",
        "last-error",
        json!(format!("could not provide {SENSOR}: bus error")),
    );

    send_get(&mut session, "/health/sensor/value");
    let read = sensors.expect("read");
    send_part(&mut sensors, &read, json!([{ "id": 1 }]));
    drop(sensors);
    check_failed(&session.reply(), "disconnected");
    check_failed(&get(&mut session, "health{sensor{id=1}}"), "not connected");
    has(&get(&mut session, "health"), "", Some(SENSOR));
    let lines = || agent.log().matches("a provider has failed").count();
    eventually("three lines in the log", || (lines() >= 3).then_some(()));
    assert_eq!(lines(), 3, "the log is limited");
    let _without_provider = Socket::attach(&agent, "sensors", json!({ "states": [LOAD] }));
    has(&get(&mut session, "health"), "", None);
}

#[test]
fn a_provider_that_does_not_answer_delays_only_its_readers() {
    let agent = agent();
    let mut asleep = provider(&agent, "asleep", json!({ "path": SENSOR, "deadline-ms": 60_000 }));
    let mut late = provider(&agent, "late", json!({ "path": COUNTERS, "deadline-ms": 20 }));
    let mut load = provider(&agent, "load", json!({ "path": LOAD }));
    let (mut waiting, mut other) = (agent.session(), agent.session());
    send_get(&mut waiting, "health{sensor}");
    let read = asleep.expect("read");
    send_get(&mut other, "health{load}");
    provide(&mut load, json!(5));
    has(&other.reply(), "health{load=5}", None);
    check_failed(&get(&mut other, "ports{port{name counters}}"), "within 20 ms");
    let missed = late.expect("read");
    assert_eq!(late.expect("cancel")["params"]["question"], missed["id"]);
    await_listed(&agent, "late", "missed-deadlines", json!(1));
    drop(waiting);
    assert_eq!(asleep.expect("cancel")["params"]["question"], read["id"]);
}

#[test]
fn reads_take_turns_and_share_answers() {
    let agent = agent();
    let mut sensors = provider(&agent, "sensors", json!({ "path": SENSOR }));
    let mut counters = provider(&agent, "counters", json!({ "path": COUNTERS }));
    let mut sessions = ["a", "a", "b"].map(|port| {
        let mut session = agent.session();
        request_counters(&mut session, &mut sensors, port);
        (port, session)
    });
    for port in ["a", "b"] {
        let (read, keys) = (counters.expect("read"), json!({ "name": port }));
        assert_eq!(read["params"]["keys"], keys);
        was_not_asked(&mut counters);
        counters.answer(&read, json!({ "data": [{ "keys": keys, "value": { "in": 1 } }] }));
    }
    for (port, session) in &mut sessions {
        has(&session.reply(), &format!("ports{{port{{name={port} counters{{in=1}}}}}}"), None);
    }
    was_not_asked(&mut counters);
}

#[test]
fn cancelled_reads_count_as_open_until_the_provider_answers_them() {
    let agent = agent();
    let offer = |path| json!({ "path": path, "deadline-ms": 60_000, "parallel": 2 });
    let mut sensors = provider(&agent, "sensors", offer(SENSOR));
    let mut counters = provider(&agent, "counters", offer(COUNTERS));
    let mut request = |port| {
        let mut session = agent.session();
        request_counters(&mut session, &mut sensors, port);
        session
    };
    let leaving = ["a", "b"].map(&mut request);
    let reads = [(); 2].map(|()| counters.expect("read"));
    drop(leaving);
    reads.iter().for_each(|_| drop(counters.expect("cancel")));
    let [third, mut last] = ["c", "d"].map(&mut request);
    send_part(&mut counters, &reads[0], json!([]));
    was_not_asked(&mut counters);
    counters.fail(&reads[0], json!({ "code": 1 }));
    assert_eq!(counters.expect("read")["params"]["keys"]["name"], "c");
    drop(third);
    counters.expect("cancel");
    was_not_asked(&mut counters);
    drop(counters);
    check_failed(&last.reply(), "connected");
    assert!(!agent.log().contains("busy"), "the end of the connection must free the turns");
}

#[test]
fn users_take_turns_at_a_provider() {
    let agent = agent();
    let mut sensors = provider(&agent, "sensors", json!({ "path": SENSOR }));
    let mut counters = provider(&agent, "counters", json!({ "path": COUNTERS }));
    let (mut sessions, mut people) = ([1, 2, 3, 4].map(|_| agent.session()), People::at(&agent));
    // The last read is identical to one at the end of the queue of the other user.
    let all = sessions.iter_mut().chain([people.session("ann")]);
    for (session, port) in all.zip(["a", "b", "c", "d", "d"]) {
        request_counters(session, &mut sensors, port);
    }
    let order = [(); 4].map(|()| provide(&mut counters, Value::Null)["keys"]["name"].take());
    assert_eq!(order, ["a", "b", "d", "c"]);
    has(&sessions[3].reply(), "", None);
    was_not_asked(&mut counters);
}

#[test]
fn a_cached_answer_serves_the_reads_that_it_covers() {
    let agent = agent();
    let mut sensors = provider(&agent, "sensors", json!({ "path": SENSOR, "cache-ms": 600_000 }));
    let mut session = agent.session();
    for filter in ["health{sensor{id=1}}", "health"] {
        send_get(&mut session, filter);
        provide(&mut sensors, json!([{ "id": 1 }, { "id": 2 }]));
        session.reply().data();
    }
    has(&get(&mut session, "health{sensor{id=2}}"), "health{sensor{id=2}}", None);
    let result = sensors.request("get", json!({ "datastore": "operational", "path": SENSOR }));
    assert_eq!(
        result.unwrap()["data"],
        json!({ "box:health": { "sensor": [{ "id": 1 }, { "id": 2 }] } })
    );
}

#[test]
fn access_rules_hide_state_and_its_failures() {
    let agent = agent();
    let mut people = People::at(&agent);
    let mut sensors = provider(&agent, "sensors", json!({ "path": SENSOR }));
    let mut load = provider(&agent, "load", json!({ "path": LOAD }));
    set_rules(&mut people, "deny read /a:health/a:load; deny read /a:health/a:sensor[a:id='2']");
    let ann = people.session("ann");
    for (filter, expected) in
        [("health", "health{sensor{id=1}}"), ("/ports[/health/sensor/id=2]", "")]
    {
        send_get(ann, filter);
        provide(&mut sensors, json!([{ "id": 1 }, { "id": 2 }]));
        has(&ann.reply(), expected, None);
    }
    was_not_asked(&mut load);
    send_get(ann, "health{sensor}");
    provide(&mut sensors, json!("secret"));
    let reply = ann.reply();
    check_failed(&reply, "quorate applications");
    assert!(!reply.raw.contains("secret"));
}

#[test]
fn wrong_offers_are_refused() {
    let agent = agent();
    let offers =
        json!({ "providers": [{ "path": LOAD }], "operations": [{ "path": "/box:ping" }] });
    let _first = Socket::attach(&agent, "first", offers);
    let mut second = Socket::connect(&agent);
    for (offers, message) in [
        (json!({ "providers": [{ "path": LOAD }] }), "belongs to the application first"),
        (json!({ "operations": [{ "path": "/box:ping" }] }), "belongs to the application first"),
        (json!({ "operations": [{ "path": "/ietf-netconf:get" }] }), "not an rpc or action"),
        (
            json!({ "operations": [{ "path": "/box:reboot", "deadline-ms": 3_600_001 }] }),
            "to 3600000",
        ),
        (json!({ "providers": [{ "path": SENSOR, "deadline-ms": 60_001 }] }), "to 60000"),
        (json!({ "providers": [{ "path": SENSOR, "parallel": 1025 }] }), "to 1024"),
        (json!({ "providers": [{ "path": SENSOR, "cache-ms": 86_400_001 }] }), "to 86400000"),
        (json!({ "providers": [{ "path": "/box:ports/port/name" }] }), "is a key"),
        (json!({ "states": ["/box:health/event/text"] }), "without keys"),
        (json!({ "states": ["/ietf-netconf-monitoring:netconf-state"] }), "of the agent"),
        (json!({ "states": [LOAD], "linger-ms": 86_400_001 }), "to 86400000"),
    ] {
        let error = second.try_attach("second", offers).unwrap_err();
        assert!(error["message"].as_str().unwrap().contains(message), "{error}");
    }
}

#[test]
fn pushed_state_changes_in_transactions_and_goes_with_its_connection() {
    let agent = agent();
    let mut socket =
        Socket::attach(&agent, "pusher", json!({ "states": ["/box:health", COUNTERS] }));
    let mut session = agent.session();
    let health = json!({ "sample": [2, 1, 2], "event": [{ "text": "x" }, { "text": "x" }] });
    let counters = format!("{PORT}[name='z']/counters");
    let edits = json!([
        { "path": "/box:health", "value": health },
        { "path": counters, "value": { "in": 1, "out": 2 } },
        { "path": counters, "op": "replace", "value": { "in": 3 } },
    ]);
    push(&mut socket, edits).unwrap();
    let events = "sample=2 sample=1 sample=2 event{text=x} event{text=x}";
    let all = format!("ports{{port{{name=z counters{{in=3}}}}}} health{{{events}}}");
    for (edit, tag) in [
        (json!({ "path": format!("{PORT}[name='a']/up"), "value": true }), "invalid-value"),
        (json!({ "path": LOAD, "op": "create", "value": 2 }), "data-exists"),
        (json!({ "path": SENSOR, "op": "delete" }), "data-missing"),
    ] {
        assert_eq!(
            push(&mut socket, json!([{ "path": LOAD, "value": 1 }, edit])).unwrap_err(),
            tag
        );
    }
    has(&get(&mut session, "ports{port{name=z}} health"), &all, None);
    let edits = json!([
        { "path": counters, "op": "delete" },
        { "path": "/box:health/sample[.='2']", "op": "remove" },
        { "path": "/box:health/event", "value": [{ "text": "y" }] },
    ]);
    push(&mut socket, edits).unwrap();
    has(&get(&mut session, "ports{port{name=z}} health"), "health{sample=1 event{text=y}}", None);
    drop(socket);
    eventually("the state goes", || {
        get(&mut session, "health").data().children.is_empty().then_some(())
    });
}

#[test]
fn lingering_state_stays_until_it_is_replaced_or_its_time_is_over() {
    let agent = agent();
    let attach = |ms| {
        Socket::attach(&agent, "pusher", json!({ "states": ["/box:health"], "linger-ms": ms }))
    };
    let mut session = agent.session();
    push(&mut attach(600_000), json!([{ "path": LOAD, "value": 1 }])).unwrap();
    let mut again = attach(20);
    has(&get(&mut session, "health"), "health{load=1}", None);
    push(&mut again, json!([{ "path": format!("{SENSOR}[id='1']") }])).unwrap();
    has(&get(&mut session, "health"), "health{sensor{id=1}}", None);
    drop(again);
    eventually("the state goes", || {
        get(&mut session, "health").data().children.is_empty().then_some(())
    });
}

fn peak_mib(agent: &Agent) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", agent.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim_end_matches("kB").trim().parse::<u64>().unwrap() >> 10
}

#[test]
#[ignore = "it sends 150 MiB: `tools/check --long` runs it"]
fn much_state_takes_bounded_memory() {
    let agent = agent();
    let offers =
        json!({ "providers": [{ "path": SENSOR, "deadline-ms": 60_000 }], "states": [SENSOR] });
    let (mut socket, mut session) = (Socket::attach(&agent, "sensors", offers), agent.session());
    let before = peak_mib(&agent);
    send_get(&mut session, "health");
    let read = socket.expect("read");
    for part in 0..100 {
        let entry =
            |at| json!({ "id": part * 1000 + at, "value": at, "unit": "celsius", "place": "rack" });
        send_part(&mut socket, &read, (0..1000).map(entry).collect());
    }
    socket.answer(&read, json!({}));
    assert_eq!(session.read_message().unwrap().matches("<sensor>").count(), 100_000);
    let grown = peak_mib(&agent) - before;
    assert!(grown < 64, "{grown} MiB");
    eprintln!("100,000 entries took {grown} MiB");

    let large = |id: u32| json!([{ "id": id, "place": "x".repeat(1 << 20) }]);
    send_get(&mut session, "health{sensor}");
    let read = socket.expect("read");
    (0..64).for_each(|id| send_part(&mut socket, &read, large(id)));
    check_failed(&session.reply(), "more than 64 MiB");
    let mut add = |id| push(&mut socket, json!([{ "path": SENSOR, "value": large(id) }]));
    (0..63).for_each(|id| drop(add(id).unwrap()));
    assert_eq!(add(63).unwrap_err(), "resource-denied");
    add(0).unwrap();
}
