//! A switch restarts all members at once, but does not forget what they have only in memory.

use super::lossless::roll_out;
use super::{NEW, OLD, await_new, start, write_module};
use crate::support::alarms::await_alarm;
use crate::support::cluster::Cluster;
use crate::support::routes::{read_ids, routes};
use crate::support::socket::Socket;
use serde_json::json;

fn switch(cluster: &Cluster) {
    let leader = &cluster.nodes[cluster.leader()];
    await_alarm(&leader.agent, "models-differ", "*\nThe configuration fits*");
    leader.cluster_command(&["switch-models"]);
    await_new(cluster);
}

#[test]
#[ignore = "slow"]
fn the_earlier_models_are_released_after_each_switch() {
    let mut cluster =
        start(|_, agent| agent.settings().file = "model-switch = 'manual'\n".to_owned());
    for leafs in [NEW.to_owned(), format!("leaf z {{ type string; }} {NEW}")] {
        roll_out(&mut cluster, &leafs);
        switch(&cluster);

        for node in &cluster.nodes {
            node.agent.await_log("released the memory of the earlier models");
        }
        assert_eq!(read_ids(&mut cluster.session(1)), [8_000_000].into());
    }
}

#[test]
#[ignore = "slow"]
fn replicated_state_stays_as_far_as_the_new_models_have_its_nodes() {
    let leases = |leaf| {
        format!(
            "list lease {{ config false; key id; leaf id {{ type uint8; }} leaf {leaf} {{ type string; }} }}"
        )
    };
    let mut cluster = start(|_, agent| {
        agent.settings().file = "model-switch = 'manual'\n".to_owned();
        write_module(&agent.path("models"), &format!("{OLD} {}", leases("dropped")));
    });
    roll_out(&mut cluster, &format!("{NEW} {}", leases("other")));

    let path = "/added:c/lease";
    let mut dhcp =
        Socket::attach(&cluster.nodes[0].agent, "dhcp", json!({ "replicated-states": [path] }));
    let entries: Vec<_> = (0..50).map(|id| json!({ "id": id, "dropped": "x" })).collect();
    dhcp.request("state", json!({ "edits": [{ "path": path, "value": entries }] })).unwrap();
    drop(dhcp);

    switch(&cluster);
    for node in 0..3 {
        let reply =
            cluster.session(node).request("<get><filter><c xmlns='urn:added'/></filter></get>");
        assert_eq!(reply.raw.matches("<lease>").count(), 50, "{}", reply.raw);
    }
}

#[test]
#[ignore = "slow"]
fn a_commit_fails_if_the_switch_has_discarded_its_edits() {
    for restarts in [false, true] {
        let mut cluster =
            start(|_, agent| agent.settings().file = "model-switch = 'manual'\n".to_owned());
        roll_out(&mut cluster, NEW);
        cluster.session(1).edit("candidate", &routes([1])).ok();
        switch(&cluster);
        for node in (0..3).filter(|_| restarts) {
            cluster.nodes[node].agent.crash();
            cluster.leader();
        }

        let mut session = cluster.session(2);
        session.edit("candidate", &routes([2])).ok();
        for _ in 0..2 {
            assert_eq!(
                session.request("<commit/>").error().app_tag.unwrap(),
                "quorate:candidate-discarded"
            );
        }
        session.edit("candidate", &routes([1, 2])).ok();
        session.ok("<commit/>");
        assert_eq!(read_ids(&mut session), [1, 2, 8_000_000].into());
    }
}
