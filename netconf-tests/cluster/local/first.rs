//! The first configuration of a cluster, written by an application.

use super::{HOSTNAME, hostname, settings};
use crate::cluster::advice::{NOT_SERVING, await_status};
use crate::support::agent::{Agent, Settings};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::socket::Socket;
use serde_json::{Value, json};

const WAITS: &str = "[applications]\nfirst-configuration = true\n";

fn name(value: &str) -> Value {
    json!({ "edits": [{ "path": HOSTNAME, "value": value }] })
}

#[track_caller]
fn application(agent: &Agent) -> Socket {
    Socket::attach(agent, "factory", json!({}))
}

#[test]
#[ignore = "slow"]
fn an_application_writes_the_first_configuration_once_in_the_life_of_a_cluster() {
    let mut cluster = Cluster { nodes: Vec::new(), file: WAITS.to_owned() };
    for _ in 0..2 {
        let node = cluster.add();
        cluster.nodes[node].agent.settings().modules = settings().modules;
    }
    cluster.nodes[0].spawn_with(&[]);
    cluster.ready(0);
    // A node without a cluster may have lost its disk, so the request waits.
    let mut socket = application(&cluster.nodes[0].agent);
    let route = json!({ "path": "/site:services/route[prefix='p']/interface", "value": "none" });
    let invalid = socket.send_request("initialize", json!({ "edits": [route] }));
    cluster.nodes[0].cluster_command(&["init", "--name", "lab"]);
    assert!(socket.response(invalid).is_err());
    await_status(
        &cluster.nodes[0],
        NOT_SERVING,
        &["until an application has written the first configuration"],
    );
    let text = "critical node-0: This node serves nobody until an application has written the \
                first configuration.\n\
                Start the application that writes it.";
    await_alarm(&cluster.nodes[0].agent, "unconfigured", text);
    cluster.session(0).edit("running", &hostname("too early")).fails_with("resource-denied");

    assert_eq!(socket.request("initialize", name("first")), Ok(json!({ "written": true })));
    assert_eq!(socket.request("initialize", name("second")), Ok(json!({ "written": false })));
    eventually("NETCONF", || (cluster.nodes[0].status()["phase"] == "ready").then_some(()));
    await_no_alarm(&cluster.nodes[0].agent, "unconfigured");
    cluster.start_joining(1, 0);
    cluster.ready(1);
    assert_eq!(
        application(&cluster.nodes[1].agent).request("initialize", name("third")),
        Ok(json!({ "written": false }))
    );
    cluster.session(1).holds("running", &hostname("first"));
}

#[test]
#[ignore = "slow"]
fn an_empty_first_configuration_opens_a_single_node_for_good() {
    let mut agent = Agent::stopped(Settings { file: WAITS.to_owned(), ..settings() });
    agent.spawn();
    eventually("the socket", || agent.path("applications.sock").exists().then_some(()));
    assert_eq!(
        application(&agent).request("initialize", json!({ "edits": [] })),
        Ok(json!({ "written": true }))
    );
    agent.await_ready().expect("a start");
    agent.crash();
    assert_eq!(
        application(&agent).request("initialize", name("late")),
        Ok(json!({ "written": false }))
    );
    agent.session().holds("running", "");
}

#[test]
#[ignore = "slow"]
fn without_the_setting_there_is_no_first_configuration() {
    let error = application(&Agent::start_with(settings()))
        .request("initialize", name("first"))
        .expect_err("an error");
    assert!(error.to_string().contains("set first-configuration in [applications]"), "{error}");
}
