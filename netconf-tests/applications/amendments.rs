//! Applications that amend changes, or refuse them with an error-tag, on another member than the leader.

use super::support::{ROUTE, add_route, added, follower, route_edit};
use crate::support::agent::Settings;
use crate::support::cluster::Cluster;
use crate::support::socket::{Socket, await_listed};
use serde_json::json;

#[test]
#[ignore = "slow"]
fn amendments_are_part_of_the_transaction() {
    let cluster = Cluster::start(3);
    let agent = &cluster.nodes[cluster.follower()].agent;
    let mut socket = follower(agent, json!({ "phases": ["amend", "prepare", "commit"] }));
    socket.expect("voting");
    let mut sessions = [0, 1, 2].map(|node| cluster.session(node));
    sessions.iter_mut().zip(1..).for_each(|(session, id)| add_route(session, id));
    for _ in 0..3 {
        let amend = socket.expect("amend");
        let id = added(&amend)[0];
        socket.answer(&amend, route_edit(id + 10));
        assert_eq!(
            ["prepare", "commit"].map(|phase| added(&socket.accept(phase))),
            [[id, id + 10]; 2]
        );
    }
    sessions.iter_mut().for_each(|session| session.reply().ok());
    await_listed(agent, "routes", "refusals", json!(0));
    for (edit, reason) in [
        (json!({ "path": "/nothing" }), "is not valid"),
        (json!({ "path": format!("{ROUTE}[id='0000009']"), "op": "delete" }), "cannot be made"),
    ] {
        add_route(&mut sessions[0], 4);
        let amend = socket.expect("amend");
        socket.answer(&amend, json!({ "edits": [edit] }));
        assert!(sessions[0].reply().error().message.contains(reason));
    }
    cluster.await_same_data();
    let running = sessions[0].read("running");
    assert!(running.contains("0000011") && !running.contains("0000004"), "{running}");
}

#[test]
#[ignore = "slow"]
fn a_refusal_has_its_own_tag() {
    let cluster = Cluster::start(3);
    let mut socket = follower(
        &cluster.nodes[cluster.follower()].agent,
        json!({ "phases": ["validate", "commit"] }),
    );
    socket.expect("voting");
    let mut session = cluster.session(cluster.leader());
    for (tag, expected) in
        [("resource-denied", "resource-denied"), ("malformed-message", "operation-failed")]
    {
        add_route(&mut session, 1);
        let vote = socket.expect("validate");
        socket.fail(&vote, json!({ "code": 1, "message": "full", "data": { "tag": tag } }));
        assert_eq!(session.reply().fails_with(expected).info("reason").unwrap(), "full");
    }
}

#[test]
#[ignore = "slow"]
fn an_amendment_can_make_a_change_valid() {
    let cluster = Cluster::start_like(
        3,
        &Settings {
            modules: Some(vec!["ietf-interfaces".to_owned(), "iana-if-type".to_owned()]),
            ..Settings::default()
        },
    );
    let list = "/ietf-interfaces:interfaces/interface";
    let mut socket = Socket::attach(
        &cluster.nodes[cluster.follower()].agent,
        "types",
        json!({ "phases": ["amend", "validate"], "subscriptions": [{ "path": list }] }),
    );
    socket.expect("voting");
    let mut session = cluster.session(cluster.leader());
    session.edit("candidate", "<interfaces xmlns='urn:ietf:params:xml:ns:yang:ietf-interfaces'><interface><name>a</name></interface></interfaces>").ok();
    for request in ["<validate><source><candidate/></source></validate>", "<commit/>"] {
        for leaf in [None, Some("description"), Some("type")] {
            session.send(request);
            let (amend, edit) = (socket.expect("amend"), leaf.map(|it| json!({ "path": format!("{list}[name='a']/{it}"), "value": "iana-if-type:other" })));
            socket.answer(&amend, json!({ "edits": Vec::from_iter(edit) }));
            if leaf == Some("type") {
                socket.accept("validate");
                session.reply().ok();
            } else {
                assert!(session.reply().error().message.starts_with("Mandatory node \"type\""));
            }
        }
    }
    cluster.await_same_data();
    assert!(session.read("running").contains(":other\n"));
}
