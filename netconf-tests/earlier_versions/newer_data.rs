//! Release 0.1.8 opens data that it would refuse in an edit, because a later release has accepted them.

use super::releases::await_service;
use crate::support::agent::{Settings, instead, program};
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use std::process::{Command, Output};

const DEVICE: &str = "module device { yang-version 1.1; namespace urn:device; prefix d;
    import ietf-yang-schema-mount { prefix mount; }
    feature vrfs;
    leaf note { type string; }
    list tunnel { key name; leaf name { type string; }
        leaf key-length { status obsolete; type uint16; mandatory true; }
        container old { status obsolete; must mode; leaf-list mode { type string; min-elements 1; } } }
    list peer { key name; unique 'address vrf'; leaf name { type string; }
        leaf address { type string; } leaf vrf { if-feature vrfs; type string; } }
    leaf metric { type union { type uint32; type string { pattern '[+-][0-9]+'; } } }
    list element { key name; leaf name { type string; } container root { mount:mount-point root; } } }";
const MOUNTED: &str = "module mounted { yang-version 1.1; namespace urn:mounted; prefix m;
    list port { key name; leaf name { type string; } }
    leaf uplink { type instance-identifier; } }";
const MOUNT: &str = "[[mounts]]\nmodule = 'device'\nlabel = 'root'\nmodules = ['mounted']\n";

fn earlier() -> Vec<String> {
    instead(&std::env::var("QUORATE_TEST_EARLIER").expect("QUORATE_TEST_EARLIER"))
}

fn install(node: &mut Node, runner: Vec<String>) {
    assert!(node.agent.terminate().success());
    node.agent.settings().runner = runner;
    node.agent.spawn();
    await_service(node);
}

fn import(node: &Node, json: &str) -> Output {
    let file = node.agent.path("data.json");
    std::fs::write(&file, json).unwrap();
    let mut command = Command::new(program());
    command.args(["import", "--merge", "--socket"]).arg(node.agent.socket()).arg(file);
    command.output().unwrap()
}

/// Checks that 0.1.8 refuses these data, but takes them from a newer leader and from its own disk.
/// It shows them with the text `shown`, and its reply to another change contains `reply`.
#[track_caller]
fn check(json: &str, shown: &str, reply: &str) {
    let models = tempfile::tempdir().unwrap();
    std::fs::write(models.path().join("device.yang"), DEVICE).unwrap();
    std::fs::write(models.path().join("mounted.yang"), MOUNTED).unwrap();
    let settings = Settings {
        file: MOUNT.to_owned(),
        arguments: vec![format!("--yang-dir={}", models.path().display())],
        modules: Some(vec!["device".to_owned()]),
        runner: earlier(),
        ..Settings::default()
    };
    let mut cluster = Cluster::start_like(1, &settings);
    assert!(!import(&cluster.nodes[0], json).status.success());

    install(&mut cluster.nodes[0], Vec::new());
    let imported = import(&cluster.nodes[0], json);
    assert!(imported.status.success(), "{imported:?}");
    let written = cluster.session(0).read("running");

    let joined = cluster.add_like(&settings);
    cluster.start_node(joined);
    cluster.await_role(joined, "voter");
    cluster.await_same_data();

    install(&mut cluster.nodes[0], earlier());
    let note = "<note xmlns='urn:device'>other</note>";
    eventually("a write", || {
        cluster.session(0).edit("running", note).raw.contains(reply).then_some(())
    });
    cluster.await_same_data();
    for node in [0, joined] {
        let running = cluster.session(node).read("running");
        assert!(running.contains(shown), "{running}");
    }

    install(&mut cluster.nodes[0], Vec::new());
    let removal = "<note xmlns='urn:device' xmlns:nc='urn:ietf:params:xml:ns:netconf:base:1.0'
        nc:operation='remove'/>";
    eventually("a write", || cluster.session(0).edit("running", removal).is_ok().then_some(()));
    assert_eq!(cluster.session(0).read("running"), written);
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn an_entry_without_its_obsolete_nodes_opens() {
    check(r#"{"device:tunnel": [{"name": "plain"}]}"#, "plain", "<ok/>");
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn entries_that_share_the_remaining_leafs_of_a_unique_open() {
    let peers = r#"{"name": "first", "address": "a"}, {"name": "second", "address": "a"}"#;
    check(&format!(r#"{{"device:peer": [{peers}]}}"#), "second", "<ok/>");
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn a_string_in_a_union_that_looks_like_a_number_opens() {
    check(r#"{"device:metric": "+20"}"#, "+20", "<ok/>");
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn an_instance_identifier_that_starts_at_its_mount_point_opens() {
    let root = r#""mounted:port": [{"name": "p"}], "mounted:uplink": "/mounted:port[name='p']""#;
    let json = format!(r#"{{"device:element": [{{"name": "e", "root": {{{root}}}}}]}}"#);
    // 0.1.8 looks for the target at the top level, whatever is changed.
    check(&json, "name='p']", "instance-required");
}
