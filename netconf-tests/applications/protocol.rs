//! Wrong messages, and the limits of a connection.

use super::support::{ROUTE, add_route, follower, route_edit, voter};
use crate::support::RandomNumbers;
use crate::support::agent::Agent;
use crate::support::routes::{read_ids, routes};
use crate::support::socket::{Socket, await_listed, command};
use serde_json::{Value, json};

/// Checks that the agent says why it closes the connection.
#[track_caller]
fn check(mut socket: Socket, reason: &str) {
    let farewell = socket.next().unwrap();
    assert!(farewell["error"]["message"].as_str().unwrap().contains(reason), "{farewell}");
    assert_eq!(socket.next(), None);
}

#[test]
fn a_wrong_attach_names_its_fault_and_can_be_repeated() {
    let agent = Agent::start();
    let (_first, mut socket) = (follower(&agent, json!({})), Socket::connect(&agent));
    assert_eq!(
        socket.request("get", json!({})).unwrap_err()["message"],
        "the first request must be attach"
    );
    let to = |path: &str| json!({ "subscriptions": [{ "path": path }] });
    for (name, params, text) in [
        ("routes", to(ROUTE), &*format!("already attached, as process {}", std::process::id())),
        ("a b", json!({}), "letters, digits"),
        (&"a".repeat(65), json!({}), "1 to 64 letters"),
        ("a", to("/bench-routes:gone"), "/bench-routes:gone is not a data node"),
        ("a", to("/quorate-cluster:cluster-state"), "is state data"),
        ("a", to("/bench-routes:routes/route[next-hop='1']"), "next-hop is not a key of route"),
        ("a", to("/bench-routes:routes/route[id=1]"), "write a key as [name='value']"),
        ("a", json!({ "notifications": ["/bench-routes:routes"] }), "no notification at or below"),
        ("a", json!({ "notifications": ["alarms"] }), "no such stream, only NETCONF"),
        ("a", json!({ "subscriptions": [{ "path": "/", "form": "entries" }] }), "is not a list"),
        ("a", json!({ "subscriptions": vec![json!({ "path": "/" }); 257] }), "at most 256 paths"),
        ("a", json!({ "phases": ["rewrite"] }), "unknown variant `rewrite`"),
        ("a", json!({ "phases": ["prepare"] }), "need a subscription"),
        ("a", json!({ "deadline-ms": 60_001 }), "from 1 to 60000"),
        ("a", json!({ "wait": true }), "needs the phase commit"),
        ("a", json!({ "merge-ms": 10_001 }), "at most 10000"),
        ("a", json!({ "merge-ms": 0.5 }), "merge-ms: invalid type"),
        ("a", json!({ "merge-ms": 1 }), "only the phase commit"),
    ] {
        let error = socket.try_attach(name, params).unwrap_err();
        assert!(error["message"].as_str().unwrap().contains(text), "{error}");
    }
    let welcome = socket.try_attach("a", json!({ "new": 1 })).unwrap();
    assert_eq!(welcome["protocol"], 1);
    assert!(welcome["modules"].to_string().contains("bench-routes"));
    assert!(socket.try_attach("a", json!({})).is_err());
    assert_eq!(socket.request("new", json!({})).unwrap_err()["code"], -32601);
}

#[test]
fn a_line_that_is_no_message_or_too_long_closes_its_connection() {
    let agent = Agent::start();
    for (line, reason) in
        [(b"hello\n".to_vec(), "one JSON object"), (vec![b' '; (4 << 20) + 1], "longer than")]
    {
        let mut socket = follower(&agent, json!({}));
        socket.send_bytes(&line);
        check(socket, reason);
        let listed = await_listed(&agent, "routes", "presence", json!("absent"));
        assert!(listed["last-error"].as_str().unwrap().contains(reason));
    }
}

#[test]
fn invalid_json_has_another_code_than_an_invalid_request() {
    let agent = Agent::start();
    for (line, code) in [
        (&b"hello\n"[..], -32700),
        (b"{\"jsonrpc\":2,\n", -32700),
        (b"{\"jsonrpc\":\"\xff\"}\n", -32700),
        (b"{\"jsonrpc\":2}\n", -32600),
        (b"[]\n", -32600),
    ] {
        let mut socket = Socket::connect(&agent);
        socket.send_bytes(line);
        assert_eq!(socket.next().unwrap()["error"]["code"], code);
    }
}

#[test]
fn requests_in_pieces_are_all_answered_after_the_end_of_the_input() {
    let agent = Agent::start();
    let mut socket = Socket::attach(&agent, "tool", json!({}));
    let line =
        |id| json!({ "jsonrpc": "2.0", "id": id, "method": "edit", "params": route_edit(id) });
    let text: String = (100..140).map(|id| format!("{}\r\n\n", line(id))).collect();
    text.as_bytes().chunks(37).for_each(|piece| assert!(socket.send_bytes(piece)));
    socket.stop_sending();
    (100..140).for_each(|id| assert_eq!(socket.next().unwrap()["id"], id));
    assert_eq!((socket.next(), read_ids(&mut agent.session()).len()), (None, 40));
}

#[test]
fn the_agent_stops_reading_while_too_many_requests_have_no_response() {
    let agent = Agent::start();
    let (mut voter, mut socket) =
        (voter(&agent, 60_000), Socket::attach(&agent, "tool", json!({})));
    (0..16).for_each(|id| _ = socket.send_request("edit", route_edit(id)));
    socket.send_request("unknown", json!({}));
    voter.accept("prepare");
    assert_eq!(socket.next().unwrap()["result"], json!({}), "an edit must be answered first");
}

#[test]
#[ignore = "slow"]
fn connections_and_listed_applications_are_limited() {
    let agent = Agent::start();
    let follow = json!({ "subscriptions": [{ "path": ROUTE }] });
    let attach = |number: u32| Socket::attach(&agent, &number.to_string(), follow.clone());
    let all: Vec<Socket> = (0..256).map(attach).collect();
    check(Socket::connect(&agent), "too many applications");
    for mut socket in all {
        socket.stop_sending();
        while socket.next().is_some() {}
    }
    (256..520).for_each(|number| drop(attach(number)));
    let (_, list) = command(&agent, &["applications"]);
    assert_eq!(list.lines().take_while(|line| !line.is_empty()).count(), 1 + 512);
}

/// Replaces one value somewhere in a message.
fn damage(value: &mut Value, random: &mut RandomNumbers) {
    let mut children: Vec<&mut Value> = match value {
        Value::Object(members) => members.values_mut().collect(),
        Value::Array(elements) => elements.iter_mut().collect(),
        _ => Vec::new(),
    };
    if !children.is_empty() && random.below(8) > 0 {
        let at = random.below(children.len() as u64) as usize;
        return damage(children[at], random);
    }
    let others =
        json!([null, -1, 1e99, u64::MAX, "", "/", "\u{0}", "//*", ROUTE, "]['\"", [[]], {}, true]);
    *value = others[random.below(13) as usize].clone();
}

#[test]
#[ignore = "slow"]
fn damaged_messages_affect_only_their_own_connection() {
    let long = crate::support::is_long_run();
    let (agent, mut random) = (Agent::start(), RandomNumbers::new(16));
    let request =
        |method, params| json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
    let state = "/bench-routes:routes";
    let messages = [
        request(
            "attach",
            json!({
                "protocol": 1, "application": "a", "phases": ["validate", "prepare", "commit"],
                "deadline-ms": 5, "wait": true, "subscriptions": [{ "path": ROUTE, "form": "items" }],
            }),
        ),
        json!({ "jsonrpc": "2.0", "method": "part", "params": { "response": 1, "data": [1] } }),
        json!({ "jsonrpc": "2.0", "id": 1, "error": { "code": 1, "message": "m", "data": { "path": ROUTE } } }),
        request("edit", route_edit(1)),
        request("state", json!({ "edits": [{ "path": state, "op": "replace", "value": {} }] })),
        request("get", json!({ "datastore": "operational", "xpath": ROUTE })),
        request(
            "call",
            json!({ "path": "/ietf-netconf:lock", "input": { "target": { "running": [null] } } }),
        ),
    ];
    for _ in 0..if long { 10_000 } else { 150 } {
        let mut messages = messages.clone();
        damage(&mut messages[random.below(7) as usize], &mut random);
        let mut bytes: Vec<u8> =
            messages.iter().flat_map(|it| format!("{it}\n").into_bytes()).collect();
        if random.below(3) == 0 {
            let at = random.below(bytes.len() as u64) as usize;
            bytes[at] = random.below(256) as u8;
        }
        let mut socket = Socket::connect(&agent);
        socket.send_bytes(&bytes);
        socket.stop_sending();
        while socket.next().is_some() {}
    }
    let listed: Vec<Value> =
        serde_json::from_str(&command(&agent, &["applications", "--json"]).1).unwrap();
    for application in listed {
        command(
            &agent,
            &["applications", &format!("--release={}", application["name"].as_str().unwrap())],
        );
    }

    let (mut socket, mut session) = (voter(&agent, 60_000), agent.session());
    add_route(&mut session, 7);
    socket.accept("prepare");
    session.reply().ok();
    session.edit("candidate", &routes([8])).ok();
    assert!(!agent.log().contains("panic"), "{}", agent.log());
}

mod long {
    use super::*;

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn a_connection_without_attach_is_closed() {
        let agent = Agent::start();
        check(Socket::connect(&agent), "no attach within 10 s");
    }
}
