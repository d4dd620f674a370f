//! The extension `node-local`, and node-local data at a change of the YANG modules.

use super::refusal;
use crate::support::agent::Settings;
use crate::support::cluster::Cluster;
use std::path::Path;

const MARKED: &str = "leaf own { type string; qx:node-local; } leaf all { type string; }";

fn write_module(directory: &Path, leafs: &str) {
    let text = format!(
        "module marked {{ yang-version 1.1; namespace \"urn:marked\"; prefix m; \
         import quorate-extensions {{ prefix qx; }} container c {{ {leafs} }} }}"
    );
    std::fs::write(directory.join("marked.yang"), text).expect("a file");
}

fn content(leafs: &str) -> String {
    format!("<c xmlns=\"urn:marked\">{leafs}</c>")
}

fn restart(cluster: &mut Cluster, directory: &Path, leafs: &str) {
    cluster.await_same_data();
    cluster.nodes.iter_mut().for_each(|node| assert!(node.agent.terminate().success()));
    write_module(directory, leafs);
    cluster.nodes.iter_mut().for_each(|node| node.spawn_with(&[]));
    (0..2).for_each(|node| cluster.ready(node));
}

#[test]
#[ignore = "slow"]
fn marked_data_are_node_local_and_each_view_is_converted() {
    let directory = tempfile::tempdir().expect("a directory");
    write_module(directory.path(), MARKED);
    let arguments = vec!["--yang-dir".to_owned(), directory.path().display().to_string()];
    let settings =
        Settings { modules: Some(vec!["marked".to_owned()]), arguments, ..Settings::default() };
    let mut cluster = Cluster::start_like(2, &settings);
    cluster.session(0).edit("running", &content("<own>short</own><all>x</all>")).ok();
    cluster.session(1).edit("running", &content("<own>much too long</own>")).ok();
    assert!(
        refusal(&cluster.nodes[0], &["layout", "shared", "/marked:c/own"]).contains("node-local")
    );

    // The data fit, but the nodes get other numbers, and one more is marked.
    let more = "leaf new { type string; } leaf own { type string; qx:node-local; } leaf all { type string; qx:node-local; }";
    restart(&mut cluster, directory.path(), more);
    cluster.session(0).edit("running", &content("<all>y</all>")).ok();
    cluster.session(1).holds("running", &content("<own>much too long</own><all>x</all>"));

    restart(
        &mut cluster,
        directory.path(),
        "leaf own { type string { length 1..5; } } leaf all { type string; }",
    );
    crate::support::alarms::await_alarm(
        &cluster.nodes[0].agent,
        "models-blocked",
        "*node-0 and node-1*in the view of member node-1*\n*\n*",
    );
    cluster.nodes[0].cluster_command(&["switch-models", "--accept-loss"]);
    crate::support::eventually("the switch", || {
        (cluster.nodes[1].try_status()?["phase"] == "ready").then_some(())
    });
    cluster.session(0).holds("running", &content("<own>short</own><all>y</all>"));
    cluster.session(1).holds("running", &content("<all>x</all>"));
    let file = cluster.nodes[0].status()["set-aside"][0].as_str().expect("a file").to_owned();
    let parts =
        std::fs::read_to_string(cluster.nodes[0].agent.path("data").join(file)).expect("its text");
    assert!(
        parts.contains("much too long") && parts.contains("in the view of member node-1"),
        "{parts}"
    );
}
