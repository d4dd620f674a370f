//! The repair of a member that is cut off, at its console.

use super::{
    HOSTNAME, INTERFACES, element, file_with, hostname, interface, own, refusal, route, site,
    view_of, with,
};
use crate::cluster::advice::{DEGRADED, NOT_SERVING, WELL, await_status, follow};
use crate::cluster::{lock, unlock};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::session::{data, edit_config};
use crate::support::socket::Socket;
use serde_json::{Value, json};

/// Attaches an application to node-2, and returns it with the host name that it gets.
#[track_caller]
fn application(cluster: &Cluster) -> (Socket, Value) {
    let params = json!({ "subscriptions": [{ "path": HOSTNAME }] });
    let mut socket = Socket::attach(&cluster.nodes[2].agent, "names", params);
    let first = next_name(&mut socket).0;
    (socket, first)
}

/// Returns the next host name that the application gets, and the mark `provisional`.
#[track_caller]
fn next_name(socket: &mut Socket) -> (Value, Value) {
    let params = socket.accept("commit")["params"].take();
    (params["changes"][0]["items"][0]["new"].clone(), params["provisional"].clone())
}

/// Stops the other members, and changes the host name of node-2.
#[track_caller]
fn repair_alone(cluster: &mut Cluster, name: &str) {
    (0..2).for_each(|node| cluster.nodes[node].agent.kill());
    let node = &cluster.nodes[2];
    eventually("no leader", || node.status()["leader"].is_null().then_some(()));
    let text = node.cluster_command(&["local", "--edit", &file_with(node, &hostname(name))]);
    assert!(text.contains("provisionally, because there is no leader"), "{text}");
}

fn start(cluster: &mut Cluster, nodes: &[usize]) {
    nodes.iter().for_each(|node| cluster.nodes[*node].spawn_with(&[]));
    nodes.iter().for_each(|node| cluster.ready(*node));
}

#[test]
#[ignore = "slow"]
fn a_provisional_change_is_used_at_once_outlasts_a_crash_and_is_proposed() {
    let mut cluster = site();
    let (mut socket, _) = application(&cluster);
    repair_alone(&mut cluster, "repaired");
    assert_eq!(next_name(&mut socket), (json!("repaired"), json!(true)));
    let node = &cluster.nodes[2];
    await_status(node, NOT_SERVING, &["uses a provisional change", "as soon as there is a leader"]);
    let text = "major node-2: This node uses a provisional change of its node-local data. It is \
                proposed as soon as there is a leader.\n\
                Start the missing members, or repair the network.";
    await_alarm(&node.agent, "provisional-change", text);
    let invalid = element("interfaces", "<interface><name>x</name><vrf>none</vrf></interface>");
    for (content, expected) in
        [(route("eth0"), "touches shared data at /site:services"), (invalid, "instance-required")]
    {
        let error = refusal(node, &["local", "--edit", &file_with(node, &content)]);
        assert!(error.contains(expected), "{error}");
    }

    cluster.nodes[2].agent.kill();
    start(&mut cluster, &[2]);
    assert_eq!(application(&cluster).1, "repaired");
    assert!(cluster.nodes[2].cluster_command(&["local"]).contains("<hostname>repaired</hostname>"));
    start(&mut cluster, &[0, 1]);
    await_no_alarm(&cluster.nodes[2].agent, "provisional-change");
    await_status(&cluster.nodes[2], WELL, &[]);
    assert_eq!(view_of(&mut cluster.session(0), 2), data(&own(2).replace("h2", "repaired")));
    assert!(!cluster.nodes[2].agent.path("data/provisional").exists());
}

#[test]
#[ignore = "slow"]
fn a_provisional_change_waits_for_a_lock_and_is_taken_back_if_it_is_refused() {
    let mut cluster = site();
    let (mut socket, _) = application(&cluster);
    repair_alone(&mut cluster, "repaired");
    next_name(&mut socket);
    cluster.nodes[2].pause();
    start(&mut cluster, &[0, 1]);
    let mut session = cluster.session(0);
    session.ok(&lock("running"));
    cluster.nodes[2].resume();
    let node = &cluster.nodes[2];
    await_status(node, DEGRADED, &["uses a provisional change", "has not accepted it yet"]);
    eventually("a refusal", || (node.status()["transactions"]["failed"] != 0).then_some(()));
    // Other changes of its data do not wait.
    let mut ports =
        Socket::attach(&node.agent, "ports", json!({ "subscriptions": [{ "path": INTERFACES }] }));
    ports.accept("commit");
    with(&mut session, "qc:member=\"node-2\"", &edit_config("running", "", &interface("e9", "")))
        .ok();
    assert!(ports.accept("commit").to_string().contains("e9"));
    assert!(node.cluster_command(&["local"]).contains("<hostname>repaired</hostname>"));

    // After this edit, the next attempt of the node takes its change back, with or without the lock.
    with(&mut session, "qc:member=\"node-2\"", &edit_config("running", "", &hostname("prepared")))
        .ok();
    session.ok(&unlock("running"));

    assert_eq!(next_name(&mut socket), (json!("prepared"), Value::Null));
    cluster.nodes[2].agent.kill();
    start(&mut cluster, &[2]);
    let node = &cluster.nodes[2];
    let page = await_status(
        node,
        DEGRADED,
        &["taken back: /site:system/hostname: the cluster has changed these data in the meantime"],
    );
    let text = "major node-2: The provisional change of this node was taken back. \
                (/site:system/hostname: the cluster has changed these data in the meantime)\n\
                To make another change, or to end this message with an empty FILE: quorate \
                cluster local --edit FILE";
    await_alarm(&node.agent, "provisional-taken-back", text);
    follow(
        node,
        &page.replace("--edit FILE", &format!("--edit {}", file_with(node, ""))),
        "with an empty FILE: ",
    );
    await_no_alarm(&node.agent, "provisional-taken-back");
    await_status(node, WELL, &[]);
}

#[test]
#[ignore = "slow"]
fn a_provisional_change_waits_for_a_required_application_which_can_refuse_it() {
    let mut cluster = site();
    repair_alone(&mut cluster, "bad");
    cluster.nodes[2].agent.kill();
    cluster.nodes[2].agent.settings().file =
        format!("[[applications.required]]\nname = 'names'\npaths = ['{HOSTNAME}']\n");
    start(&mut cluster, &[0, 1, 2]);
    let node = &cluster.nodes[2];
    eventually("a refusal", || (node.status()["transactions"]["failed"] != 0).then_some(()));
    let params =
        json!({ "phases": ["validate", "commit"], "subscriptions": [{ "path": HOSTNAME }] });
    let mut socket = Socket::attach(&node.agent, "names", params);
    assert_eq!(next_name(&mut socket).0, "bad");
    socket.expect("voting");
    let question = socket.expect("validate");
    socket.fail(&question, json!({ "code": 1, "message": "a bad name" }));
    assert_eq!(next_name(&mut socket).0, "h2");
    await_status(node, DEGRADED, &["taken back", "a bad name"]);
}

#[test]
#[ignore = "slow"]
fn a_provisional_change_outlasts_a_new_name_and_new_modules() {
    let mut cluster = site();
    repair_alone(&mut cluster, "repaired");
    cluster.nodes[2].agent.kill();
    cluster.nodes[2].agent.settings().arguments[1] = "renamed".to_owned();
    cluster
        .nodes
        .iter_mut()
        .for_each(|node| node.agent.add_arguments(&["--module", "bench-routes"]));
    start(&mut cluster, &[0, 1, 2]);
    await_status(&cluster.nodes[2], WELL, &[]);
    cluster.session(2).holds("running", &own(2).replace(">h2", ">repaired"));
}

#[test]
#[ignore = "slow"]
fn a_damaged_provisional_change_is_not_proposed() {
    let mut cluster = site();
    repair_alone(&mut cluster, "repaired");
    cluster.nodes[2].agent.kill();
    let file = cluster.nodes[2].agent.path("data/provisional");
    let mut bytes = std::fs::read(&file).expect("the file");
    let place = bytes.windows(8).position(|it| it == b"repaired").expect("the name");
    bytes[place] ^= 1;
    std::fs::write(file, bytes).expect("the file");
    start(&mut cluster, &[0, 1, 2]);
    await_status(&cluster.nodes[2], DEGRADED, &["taken back: its file is damaged"]);
    cluster.session(2).holds("running", &own(2));
}
