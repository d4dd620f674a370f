//! Pushed state that all members hold (PROTOCOL E3).

use super::device::{COUNTERS, LOAD, SENSOR, get, has, push, set_rules, settings, xml};
use crate::support::access::People;
use crate::support::agent::Agent;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::session::data;
use crate::support::socket::Socket;
use serde_json::{Value, json};

const EVENT: &str = "/box:health/event";
const SAMPLE: &str = "/box:health/sample";

/// Starts three members, and waits until each of them knows that all vote.
fn three_voters() -> Cluster {
    let cluster = Cluster::start_like(3, &settings());
    for node in &cluster.nodes {
        eventually("three voters", || {
            let status = node.status();
            let voters = status["member"].as_array()?.iter().filter(|it| it["voting"] == true);
            (voters.count() == 3 && status["outgoing-voter"] == json!([])).then_some(())
        });
    }
    cluster
}

fn attach(agent: &Agent) -> Socket {
    let offers =
        json!({ "states": [LOAD], "replicated-states": [SENSOR, EVENT, SAMPLE, COUNTERS] });
    Socket::attach(agent, "device", offers)
}

fn sensor(id: u32, value: u32) -> Value {
    json!([{ "path": SENSOR, "value": [{ "id": id, "value": value }] }])
}

#[track_caller]
fn await_health(agent: &Agent, expected: &str) {
    let (mut session, wanted) = (agent.session(), data(&xml(expected)));
    eventually(expected, || {
        (get(&mut session, "health").data().canonical() == wanted).then_some(())
    });
}

/// Returns the age of the state that the application on `node-2` has pushed, in milliseconds.
fn age(cluster: &Cluster, node: usize) -> u64 {
    let copy = &cluster.nodes[node].status()["replicated-state"][0];
    assert_eq!((&copy["member"], &copy["application"]), (&json!("node-2"), &json!("device")));
    copy["age"].as_u64().unwrap()
}

#[test]
#[ignore = "slow"]
fn a_push_on_a_joining_node_waits_for_the_data_of_the_cluster() {
    let mut cluster = Cluster::start_like(1, &settings());
    let new = cluster.add_like(&settings());
    cluster.start_joining(new, 0);

    let mut device = attach(&cluster.nodes[new].agent);
    push(&mut device, sensor(1, 10)).unwrap();

    await_health(&cluster.nodes[0].agent, "health{sensor{id=1 value=10}}");
}

#[test]
#[ignore = "slow"]
fn replicated_state_outlives_its_member_and_restarts_of_the_others() {
    let mut cluster = three_voters();
    let mut device = attach(&cluster.nodes[2].agent);
    let edits = json!([
        { "path": LOAD, "value": 9 },
        { "path": SENSOR, "value": [{ "id": 2, "value": 20 }, { "id": 1, "value": 10 }] },
        { "path": EVENT, "value": [{ "text": "b" }, { "text": "b" }] },
        { "path": SAMPLE, "value": [3, 3] },
    ]);
    push(&mut device, edits).unwrap();
    let replicated =
        "sample=3 sample=3 event{text=b} event{text=b} sensor{id=2 value=20} sensor{id=1 value=10}";
    has(&get(&mut cluster.session(2), "health"), &format!("health{{load=9 {replicated}}}"), None);
    cluster.nodes[2].agent.kill();
    let replicated = format!("health{{{replicated}}}");
    cluster.nodes[..2].iter().for_each(|node| await_health(&node.agent, &replicated));

    eventually("the state gets older", || (age(&cluster, 0) > 1000).then_some(()));
    cluster.nodes[0].agent.crash();
    await_health(&cluster.nodes[0].agent, &replicated);
    assert!(age(&cluster, 0) > 1000);
    cluster.nodes[2].agent.run();
    await_health(&cluster.nodes[2].agent, &replicated);
    // A new connection begins with nothing.
    push(&mut attach(&cluster.nodes[2].agent), sensor(3, 30)).unwrap();
    await_health(&cluster.nodes[0].agent, "health{sensor{id=3 value=30}}");
    cluster.nodes[0].cluster_command(&["remove", "node-2"]);
    // It waits for a successor first.
    await_health(&cluster.nodes[1].agent, "");
}

fn adopt(socket: &mut Socket, member: &str) -> Result<Value, Value> {
    socket
        .request("state", json!({ "adopt": member }))
        .map_err(|error| error["data"]["tag"].clone())
}

#[test]
#[ignore = "slow"]
fn an_application_adopts_the_state_of_a_dead_member() {
    let mut cluster = three_voters();
    let mut first = attach(&cluster.nodes[2].agent);
    for id in 1..=3 {
        push(&mut first, sensor(id, 10)).unwrap();
    }
    let all = "health{sensor{id=1 value=10} sensor{id=2 value=10} sensor{id=3 value=10}}";
    await_health(&cluster.nodes[0].agent, all);
    let mut heir = attach(&cluster.nodes[0].agent);
    for (member, tag) in [("node-2", "in-use"), ("node-0", "in-use"), ("none", "invalid-value")] {
        assert_eq!(adopt(&mut heir, member).unwrap_err(), tag);
    }

    cluster.nodes[2].agent.kill();
    let removal = json!([{ "path": format!("{SENSOR}[id='1']"), "op": "remove" }]);
    assert_eq!(push(&mut heir, removal.clone()).unwrap_err(), "in-use");
    let offers = json!({ "replicated-states": [EVENT] });
    let mut narrow = Socket::attach(&cluster.nodes[1].agent, "device", offers);
    eventually("a refusal", || {
        adopt(&mut narrow, "node-2").err().filter(|tag| tag == "invalid-value")
    });

    push(&mut heir, sensor(2, 20)).unwrap();
    eventually("the adoption", || adopt(&mut heir, "node-2").ok());
    assert_eq!(adopt(&mut heir, "node-2").unwrap_err(), "data-missing");
    push(&mut heir, removal).unwrap();
    cluster.nodes[2].agent.run();
    for node in &cluster.nodes {
        await_health(&node.agent, "health{sensor{id=2 value=20} sensor{id=3 value=10}}");
        assert_eq!(node.status()["replicated-state"].as_array().unwrap().len(), 1);
    }

    push(&mut heir, json!([{ "path": SENSOR, "op": "remove" }])).unwrap();
    push(&mut attach(&cluster.nodes[2].agent), sensor(4, 40)).unwrap();
    await_health(&cluster.nodes[1].agent, "health{sensor{id=4 value=40}}");
}

#[test]
#[ignore = "slow"]
fn the_newest_value_counts_and_the_access_rules_apply() {
    let cluster = three_voters();
    let mut devices = [1, 2].map(|node| attach(&cluster.nodes[node].agent));
    push(&mut devices[1], sensor(1, 10)).unwrap();
    push(&mut devices[1], sensor(2, 20)).unwrap();
    eventually("the state gets older", || {
        let copies = &cluster.nodes[0].status()["replicated-state"];
        (copies[0]["age"].as_u64()? > 500).then_some(())
    });
    push(&mut devices[0], sensor(1, 11)).unwrap();
    for node in &cluster.nodes {
        await_health(&node.agent, "health{sensor{id=1 value=11} sensor{id=2 value=20}}");
    }
    let mut people = People::at(&cluster.nodes[0].agent);
    set_rules(&mut people, "deny read /a:health/a:sensor/a:value");
    has(&get(people.session("ann"), "health{sensor{id=2}}"), "health{sensor{id=2}}", None);
}

#[test]
#[ignore = "slow"]
fn without_a_majority_the_outcome_of_a_push_is_unknown_and_nothing_else_waits() {
    let mut cluster = three_voters();
    let mut device = attach(&cluster.nodes[2].agent);
    cluster.nodes[..2].iter_mut().for_each(|node| node.agent.kill());
    let waiting = device.send_request("state", json!({ "edits": sensor(1, 10) }));
    let local = device.send_request("state", json!({ "edits": [{ "path": LOAD, "value": 1 }] }));
    assert_eq!(device.next().unwrap()["id"], local);
    assert_eq!(device.response(waiting).unwrap_err()["data"]["app-tag"], "quorate:outcome-unknown");
    cluster.nodes[0].agent.run();
    await_health(&cluster.nodes[0].agent, "health{sensor{id=1 value=10}}");
    push(&mut device, sensor(1, 11)).unwrap();
    has(&get(&mut cluster.session(0), "health"), "health{sensor{id=1 value=11}}", None);
}

#[test]
#[ignore = "slow"]
fn wrong_paths_and_too_much_state_are_refused() {
    let agent = Agent::start_with(settings());
    for (offers, reason) in [
        (json!({ "replicated-states": ["/box:ports/port"] }), "is configuration"),
        (json!({ "replicated-states": [SENSOR], "states": ["/box:health"] }), "overlaps"),
    ] {
        let error = Socket::connect(&agent).try_attach("wrong", offers).unwrap_err();
        assert!(error["message"].as_str().unwrap().contains(reason), "{error}");
    }
    let mut device = attach(&agent);
    let large = |id: u8| {
        let sensors = json!([{ "id": id, "place": "x".repeat(3 << 20) }]);
        json!([{ "path": LOAD, "value": id }, { "path": SENSOR, "value": sensors }])
    };
    push(&mut device, large(1)).unwrap();
    assert_eq!(push(&mut device, large(2)).unwrap_err(), "resource-denied");
    push(&mut device, sensor(3, 30)).unwrap();
    let reply = get(&mut agent.session(), "health{load sensor{id}}");
    has(&reply, "health{load=1 sensor{id=1} sensor{id=3}}", None);
}
