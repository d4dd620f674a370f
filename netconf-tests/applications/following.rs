//! Applications that follow the configuration.

use super::support::{NAME, RESET, ROUTE, add_route, added, agent_with_actions, follower};
use crate::support::RandomNumbers;
use crate::support::agent::{Agent, Settings};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::routes::{no_routes, routes};
use crate::support::socket::{Socket, await_listed, command};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const PORT: &str = "/quorate-test-defaults:port";
const BOX: &str = "/quorate-test-access:box";

/// Follows a path, and compares the entries or items that each of these edits gives.
#[track_caller]
fn check(path: &str, steps: &[(Value, Value)]) {
    let agent = agent_with_actions();
    let mut socket = Socket::attach(&agent, "a", json!({ "subscriptions": [{ "path": path }] }));
    assert_eq!(socket.accept("commit")["params"]["changes"], json!([]));
    for (edits, expected) in steps {
        socket.request("edit", json!({ "edits": edits })).unwrap();
        if !expected.is_null() {
            let change = &socket.accept("commit")["params"]["changes"][0];
            assert_eq!(change.get("entries").unwrap_or(&change["items"]), expected, "{edits}");
        }
    }
}

#[test]
fn entries_are_whole_and_have_their_defaults() {
    let path = format!("{PORT}[id='1']");
    let (one, two) = (json!({ "id": 1, "mtu": 1500 }), json!({ "id": 1, "mtu": 9 }));
    check(
        PORT,
        &[
            (json!([{ "path": path, "value": {} }]), json!([{ "path": path, "after": one }])),
            (json!([{ "path": format!("{BOX}/name"), "value": "other" }]), Value::Null),
            (
                json!([{ "path": format!("{path}/mtu"), "value": 9 }]),
                json!([{ "path": path, "before": one, "after": two }]),
            ),
            (json!([{ "path": path, "op": "delete" }]), json!([{ "path": path, "before": two }])),
        ],
    );
}

#[test]
fn entries_of_an_inner_list_have_the_keys_around_them() {
    let port = format!("{PORT}[id='1']");
    let (path, queue) = (format!("{port}/queue[id='2']"), json!({ "id": 2, "class": [1, 2] }));
    check(
        &format!("{PORT}/queue"),
        &[
            (
                json!([{ "path": path, "value": {} }]),
                json!([{ "path": path, "keys": { "port/id": 1 }, "after": queue }]),
            ),
            (json!([{ "path": format!("{port}/mtu"), "value": 9 }]), Value::Null),
            (
                json!([{ "path": port, "op": "delete" }]),
                json!([{ "path": path, "keys": { "port/id": 1 }, "before": queue }]),
            ),
        ],
    );
}

#[test]
fn an_entry_at_another_place_has_moved() {
    let path = |x: &str| format!("{BOX}/step[x='{x}']");
    let order = [("c", None), ("a", Some("c")), ("b", Some("a"))];
    let created = order.map(|(x, previous)| json!({ "path": path(x), "after": { "x": x }, "previous": previous.map(path) }));
    let b = json!({ "x": "b" });
    check(
        &format!("{BOX}/step"),
        &[
            (
                json!(["c", "a", "b"].map(|x| json!({ "path": path(x), "value": {} }))),
                json!(created),
            ),
            (
                json!([{ "path": path("b"), "value": {}, "insert": "first" }]),
                json!([{ "path": path("b"), "before": b, "after": b, "moved": true, "previous": null }]),
            ),
            (
                json!([{ "path": path("n"), "value": {}, "insert": "after", "point": path("c") }]),
                json!([{ "path": path("n"), "after": { "x": "n" }, "previous": path("c") }]),
            ),
        ],
    );
}

#[test]
fn items_are_typed_and_name_the_default_that_follows() {
    let port = format!("{PORT}[id='1']");
    let path = format!("{port}/mtu");
    let set = |value: u16| json!([{ "path": path, "value": value }]);
    check(
        &format!("{PORT}/mtu"),
        &[
            (set(8), json!([{ "path": path, "op": "created", "new": 8 }])),
            (json!([{ "path": format!("{port}/queue[id='2']"), "value": {} }]), Value::Null),
            (set(9), json!([{ "path": path, "op": "modified", "old": 8, "new": 9 }])),
            (
                json!([{ "path": path, "op": "delete" }]),
                json!([{ "path": path, "op": "deleted", "old": 9, "default": 1500 }]),
            ),
            (json!([{ "path": port, "op": "delete" }]), json!([{ "path": port, "op": "deleted" }])),
        ],
    );
}

/// Applies the entries of a request to a copy, which must have what they call `before`.
fn apply(copy: &mut BTreeMap<String, Value>, request: &Value) {
    for change in request["params"]["changes"].as_array().unwrap() {
        for entry in change["entries"].as_array().unwrap() {
            let path = entry["path"].as_str().unwrap();
            assert_eq!(copy.remove(path).unwrap_or_default(), entry["before"], "{request}");
            copy.extend(entry.get("after").map(|after| (path.to_owned(), after.clone())));
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_entries_of_all_revisions_add_up_to_the_whole_content() {
    let (agent, mut random) = (agent_with_actions(), RandomNumbers::new(16));
    let paths = [PORT.to_owned(), format!("{PORT}/queue")].map(|path| json!({ "path": path }));
    let mut socket = Socket::attach(&agent, "a", json!({ "subscriptions": paths }));
    let mut last = 0;
    for _ in 0..150 {
        let port = format!("{PORT}[id='{}']", random.below(4));
        let queue = format!("{port}/queue[id='{}']", random.below(3));
        let edit = match random.below(7) {
            0 => json!({ "path": port, "op": "remove" }),
            1 => json!({ "path": queue, "op": "remove" }),
            2 => json!({ "path": port, "value": { "mtu": random.below(3) } }),
            _ => json!({ "path": queue, "op": "replace", "value": { "class": [random.below(3)] } }),
        };
        let result = socket.request("edit", json!({ "edits": [edit] }));
        assert!(result.err().is_none_or(|error| error["data"]["tag"] == "data-missing"));
    }
    socket
        .request("edit", json!({ "edits": [{ "path": format!("{PORT}[id='9']"), "value": {} }] }))
        .unwrap();
    let (mut followed, mut whole) = (BTreeMap::new(), BTreeMap::new());
    while !followed.contains_key(&format!("{PORT}[id='9']")) {
        let commit = socket.accept("commit");
        let revision = commit["params"]["revision"].as_u64().unwrap();
        assert!(revision == last + 1 || commit["params"]["first"] == true, "{commit}");
        last = revision;
        apply(&mut followed, &commit);
    }
    apply(
        &mut whole,
        &Socket::attach(&agent, "b", json!({ "subscriptions": paths })).expect("commit"),
    );
    assert_eq!(followed, whole);
}

#[test]
#[ignore = "slow"]
fn a_long_change_comes_in_parts_and_waits_for_its_reader_alone() {
    let agent = Agent::start();
    let (mut socket, mut session) = (follower(&agent, json!({})), agent.session());
    session.edit("running", &routes(0..5000)).ok();
    session.edit("running", &no_routes()).ok();
    let (mut ids, mut parts) = (Vec::new(), Vec::new());
    let commit = loop {
        let message = socket.next().unwrap();
        ids.extend(added(&message));
        if message["method"] == "commit" {
            break message;
        }
        assert!(message.to_string().len() < 256 << 10);
        parts.push([message["params"]["request"].clone(), message["params"]["user"].clone()]);
    };
    let expected = [commit["id"].clone(), commit["params"]["user"].clone()];
    assert!(parts.len() > 2 && parts.iter().all(|part| *part == expected && part[1].is_string()));
    assert_eq!(ids, Vec::from_iter(0..5000));
    assert_eq!(
        (&commit["params"]["user"], commit["params"]["session"].is_u64()),
        (&json!(crate::support::socket::account()), true)
    );
    await_listed(&agent, "routes", "revisions-behind", json!(2));
}

#[test]
#[ignore = "slow"]
fn an_application_that_falls_too_far_behind_gets_the_whole_content_again() {
    let agent = Agent::start();
    let (mut socket, mut session) = (follower(&agent, json!({})), agent.session());
    session.edit("running", &routes([0])).ok();
    let unanswered = socket.expect("commit");
    for id in 1..=1002 {
        session.edit("running", &routes([id])).ok();
    }
    socket.answer(&unanswered, json!({}));
    let first = socket.accept("commit");
    assert_eq!((&first["params"]["first"], added(&first).len()), (&json!(true), 1002));
    assert_eq!(added(&socket.accept("commit")), [1002]);
    await_listed(&agent, "routes", "revisions-behind", json!(0));
}

#[test]
fn the_ok_waits_for_an_application_that_asks_for_it() {
    let agent = Agent::start();
    let (mut socket, mut session) = (follower(&agent, json!({ "wait": true })), agent.session());
    let mut check = |id, answer: &mut dyn FnMut(), is_applied: bool| {
        add_route(&mut session, id);
        answer();
        let reply = session.reply();
        reply.ok();
        let attributes = "qnc:applied=\"false\" qnc:application=\"routes\"";
        assert_eq!(reply.raw.contains(attributes), !is_applied, "{}", reply.raw);
        assert_eq!(reply.raw.contains("xmlns:qnc=\"urn:quorate:netconf\""), !is_applied);
    };
    let mut fail = || {
        let commit = socket.expect("commit");
        socket.fail(&commit, json!({ "code": 2, "message": "the port is gone" }));
    };
    check(1, &mut fail, false);
    // A repetition causes a repair.
    check(1, &mut fail, false);
    let (status, text) = command(&agent, &["cluster", "status"]);
    assert!(
        status == 4 && text.contains("! The application routes could not apply revision"),
        "{text}"
    );
    assert!(command(&agent, &["applications"]).1.contains(": the port is gone"));
    let text = "major routes: The application routes could not apply revision 1. The change is \
                committed, but the device may not use it. (the port is gone; not applied: *)\n*\n*";
    await_alarm(&agent, "participant-failed", text);
    check(1, &mut || drop(socket.accept("commit")), true);
    check(2, &mut || drop(socket.accept("commit")), true);
    await_no_alarm(&agent, "participant-failed");
    assert_eq!(command(&agent, &["cluster", "status"]).0, 0);
    let mut socket = Some(socket);
    check(3, &mut || drop(socket.take().unwrap().expect("commit")), false);
    check(4, &mut || (), false);
    check(4, &mut || (), false);
    assert!(!session.edit("running", NAME).raw.contains("applied"));
}

#[test]
fn the_ok_waits_no_longer_than_the_deadline() {
    let agent = Agent::start();
    let _silent = follower(&agent, json!({ "wait": true, "deadline-ms": 20 }));
    let mut session = agent.session();
    let own = "xmlns:x=\"urn:quorate:netconf\" x:applied=\"true\"";
    session.send_with(own, &crate::support::session::edit_config("running", "", &routes([1])));
    let reply = session.reply();
    assert!(reply.is_ok() && reply.raw.contains("x:applied=\"false\""), "{}", reply.raw);
    assert_eq!(reply.raw.matches("applied").count(), 1);
    await_listed(&agent, "routes", "missed-deadlines", json!(1));
    assert!(session.edit("running", &routes([1])).raw.contains("applied"), "the same again");
    let (status, text) = command(&agent, &["cluster", "status"]);
    assert!(status == 4 && text.contains("routes has not applied revision 1."), "{text}");
    session.edit("candidate", &routes([2])).ok();
    session.ok("<commit><confirmed/></commit>");
    assert!(session.request("<commit/>").raw.contains("applied"), "the confirmation");
    let (_, text) = command(&agent, &["cluster", "rollback", "1"]);
    assert!(text.contains("These applications have not applied it: routes."), "{text}");
}

#[test]
fn a_node_that_stops_still_tells_the_rollback_of_a_confirmed_commit() {
    let mut agent = Agent::start();
    let (mut socket, mut session) = (follower(&agent, json!({})), agent.session());
    session.edit("candidate", &routes([1])).ok();
    session.ok("<commit><confirmed/></commit>");
    socket.accept("commit");
    agent.signal(rustix::process::Signal::TERM);
    let entry = &socket.accept("commit")["params"]["changes"][0]["entries"][0];
    assert_eq!(
        (&entry["path"], entry.get("after")),
        (&json!(format!("{ROUTE}[id='0000001']")), None)
    );
    assert_eq!(socket.next(), None);
    agent.await_end();
    assert!(!agent.path("applications.sock").exists());
}

#[test]
fn a_path_names_one_entry_whatever_its_key_is() {
    let (id, path) = ("a'b\"", format!("{BOX}/item[id=concat('a',\"'\",'b\"')]"));
    let edits = json!([{ "path": BOX, "value": { "item": [{ "id": id }] } }]);
    let expected = json!([{ "path": path, "after": { "id": id, "colour": "red" } }]);
    check(&format!("{BOX}/item"), &[(edits, expected)]);
}

#[test]
fn no_ok_waits_for_an_application_that_was_refused() {
    let agent = agent_with_actions();
    let mut params = json!({ "operations": [{ "path": RESET }] });
    let mut owner = Socket::attach(&agent, "a", params.clone());
    (params["subscriptions"], params["wait"]) = (json!([{ "path": BOX }]), json!(true));
    Socket::connect(&agent).try_attach("b", params).unwrap_err();
    let edits = json!({ "edits": [{ "path": format!("{BOX}/name"), "value": "x" }] });
    assert_eq!(owner.request("edit", edits), Ok(json!({})));
}

#[test]
#[ignore = "slow"]
fn the_places_of_entries_and_of_items_give_the_order_of_running() {
    let path = |x: usize| format!("{BOX}/step[x='{x}']");
    for form in ["entries", "items"] {
        let (agent, mut random, mut order) =
            (agent_with_actions(), RandomNumbers::new(47), Vec::<Value>::new());
        let mut socket = Socket::attach(
            &agent,
            "a",
            json!({ "subscriptions": [{ "path": format!("{BOX}/step"), "form": form }] }),
        );
        socket.accept("commit");
        for round in 0..40 {
            let mut wanted: Vec<_> =
                (0..6).filter(|_| random.below(4) > 0).chain([10 + round]).collect();
            wanted.sort_by_cached_key(|_| random.below(100));
            let steps: Vec<_> = wanted.iter().map(|x| json!({ "x": x.to_string() })).collect();
            socket.request("edit", json!({ "edits": [{ "path": BOX, "op": "replace", "value": { "step": steps } }] })).unwrap();
            let commit = socket.accept("commit");
            let changes = commit["params"]["changes"][0][form].as_array().unwrap();
            for change in changes.iter().filter(|it| it["path"].as_str().unwrap().ends_with(']')) {
                order.retain(|known| *known != change["path"]);
                let at = match change.get("previous") {
                    _ if change
                        .get("op")
                        .map_or(change["after"].is_null(), |op| op == "deleted") =>
                    {
                        continue;
                    }
                    None => order.len(),
                    Some(Value::Null) => 0,
                    Some(previous) => order.iter().position(|known| known == previous).unwrap() + 1,
                };
                order.insert(at, change["path"].clone());
            }
            assert_eq!(order, wanted.into_iter().map(path).collect::<Vec<_>>(), "{commit}");
        }
    }
}

#[test]
fn a_container_comes_like_an_entry_and_exists_by_its_defaults() {
    let agent = Agent::start_with(Settings {
        modules: Some(vec!["switch".to_owned()]),
        ..super::device::settings()
    });
    let (link, port) = ("/switch:link", "/switch:port[id='1']");
    let subscriptions =
        [link, "/switch:port/jumbo"].map(|path| json!({ "path": path, "form": "entries" }));
    let mut socket = Socket::attach(&agent, "a", json!({ "subscriptions": subscriptions }));
    let entries = |socket: &mut Socket| -> Vec<Value> {
        socket.accept("commit")["params"]["changes"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|it| it["entries"].as_array().unwrap().clone())
            .collect()
    };
    let (auto, rate) = (json!({ "auto": true }), json!({ "rate": 10 }));
    assert_eq!(entries(&mut socket), [json!({ "path": link, "after": auto })]);
    let jumbo = |side: &str| json!({ "path": format!("{port}/jumbo"), "keys": { "id": 1 }, side: { "buffers": 4 } });
    for (edits, expected) in [
        (
            json!([{ "path": link, "value": rate }, { "path": port }]),
            json!({ "path": link, "before": auto, "after": rate }),
        ),
        (
            json!([{ "path": link, "op": "delete" }]),
            json!({ "path": link, "before": rate, "after": auto }),
        ),
        (json!([{ "path": "/switch:mode", "value": "jumbo" }]), jumbo("after")),
        (json!([{ "path": port, "op": "delete" }]), jumbo("before")),
    ] {
        socket.request("edit", json!({ "edits": edits })).unwrap();
        assert_eq!(entries(&mut socket), [expected]);
    }
    for (defaults, data) in [(false, json!({})), (true, json!({ "switch:link": auto }))] {
        assert_eq!(
            socket.request("get", json!({ "path": link, "defaults": defaults })).unwrap()["data"],
            data
        );
    }
}

#[test]
fn revisions_that_wait_are_merged_if_the_application_asks_for_it() {
    let agent = Agent::start();
    let (mut socket, mut session) = (follower(&agent, json!({ "merge-ms": 1 })), agent.session());
    session.edit("running", &routes([1])).ok();
    let single = socket.expect("commit");
    assert!(single["params"]["user"].is_string() && single["params"]["merged"].is_null());
    for content in [routes([2]), no_routes(), routes([3]), routes([4])] {
        session.edit("running", &content).ok();
    }
    socket.answer(&single, json!({}));
    let merged = socket.accept("commit");
    let (params, revision) =
        (&merged["params"], single["params"]["revision"].as_u64().unwrap() + 4);
    assert_eq!(added(&merged), [3, 4]);
    assert_eq!(params["changes"][0]["entries"].as_array().unwrap().len(), 3, "route 1 is deleted");
    assert_eq!(
        [&params["merged"], &params["revision"], &params["user"]],
        [&json!(true), &json!(revision), &Value::Null]
    );
    await_listed(&agent, "routes", "revisions-behind", json!(0));
}
