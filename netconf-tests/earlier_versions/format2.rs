//! Data directories of format 2. `data/format-2.py` has written them.

use super::{copy_data, directories};
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::{Node, free_address};
use crate::support::routes::{read_ids, routes};
use serde_json::Value;
use std::fs;

fn node(name: &str) -> Node {
    let modules = Some(vec!["bench-routes".to_owned()]);
    let address = free_address();
    let agent = Agent::stopped(Settings { modules, ..Settings::default() })
        .with_arguments(&["--peer", &address]);
    copy_data(&format!("format-2/{name}"), &agent);
    Node { name: name.to_owned(), address, agent }
}

fn ids(node: &Node) -> Vec<u32> {
    read_ids(&mut node.agent.session()).into_iter().collect()
}

fn verify(node: &Node) -> Value {
    serde_json::from_slice(&node.agent.verify(&node.agent.path("data"), &["--json"]).stdout)
        .unwrap()
}

/// Returns the history as the earlier program has printed it, newest first.
fn old_history(node: &Node) -> Vec<Value> {
    history(
        &fs::read_to_string(directories().join(format!("format-2/{}.json", node.name))).unwrap(),
    )
}

/// The comment about a new voter is not in the log. Each version has its own words for it.
fn history(json: &str) -> Vec<Value> {
    serde_json::from_str(&json.replace(" votes\"", " became a voter\"")).unwrap()
}

/// Starts the node. It must have these routes, and the old history with `added` further lines.
#[track_caller]
fn check(node: &mut Node, expected: &[u32], added: usize) {
    node.agent.run();
    assert_eq!(ids(node), expected);
    let mut lines = history(&node.cluster_command(&["history", "--json"]));
    // The earlier program did not print this mark.
    for line in &mut lines {
        line.as_object_mut().unwrap().remove("confirmed-commit");
    }
    // One more line is that of the raise, which has added the first access rules.
    assert_eq!(lines[0]["comment"], "feature level 21");
    assert_eq!(lines[added + 1..], old_history(node));
    assert_eq!(node.status()["revision"], lines[0]["revision"]);
    let outcome = node.cluster_command(&["outcome", "--session-id", "1", "--message-id", "1"]);
    assert!(outcome.starts_with("committed"), "{outcome}");
    node.agent.session().edit("running", &routes([9])).ok();
    node.cluster_command(&["rollback", "1"]);
    node.cluster_command(&["finish-upgrade"]);
    node.agent.crash();
    assert_eq!(ids(node), [1]);
}

#[track_caller]
fn assert_unchanged(node: &Node) {
    for file in fs::read_dir(directories().join("format-2").join(&node.name)).unwrap() {
        let file = file.unwrap();
        let found = fs::read(node.agent.path("data").join(file.file_name())).unwrap();
        assert!(found == fs::read(file.path()).unwrap(), "{file:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_log_and_a_snapshot_open_whole() {
    for mut node in ["log", "snapshot"].map(node) {
        let report = verify(&node);
        assert_eq!(report["sound"], true, "{report}");
        assert_eq!(report["revision"], old_history(&node)[0]["revision"]);
        assert_eq!(report["snapshot"].is_null(), node.name == "log");
        assert_unchanged(&node);
        check(&mut node, &[1, 2, 3], 0);
    }
}

#[test]
#[ignore = "slow"]
fn a_pending_confirmed_commit_is_rolled_back_as_after_any_restart() {
    check(&mut node("pending"), &[1], 1);
}

#[test]
#[ignore = "slow"]
fn a_member_does_not_go_on_alone_until_it_is_restored() {
    for mut node in ["n1", "n2", "n3"].map(node) {
        assert!(node.agent.try_run().unwrap_err().log.contains("man quorate-migrate"));
        assert!(verify(&node)["findings"].to_string().contains("man quorate-migrate"));
        assert_unchanged(&node);
        let old = node.agent.path("old");
        fs::rename(node.agent.path("data"), &old).unwrap();
        assert!(node.agent.restore(&old, &[]).status.success());
        check(&mut node, &[1], 1);
    }
}

#[test]
#[ignore = "slow"]
fn a_start_with_other_models_changes_nothing() {
    for mut node in ["log", "snapshot"].map(node) {
        let modules = node.agent.settings().modules.replace(vec!["example-config".to_owned()]);
        let log = node.agent.try_run().unwrap_err().log;
        assert!(log.contains("bench-routes:routes") && log.contains("used last"), "{log}");
        assert_eq!(verify(&node)["sound"], false);
        assert_unchanged(&node);
        node.agent.settings().modules = modules;
        check(&mut node, &[1, 2, 3], 0);
    }
}

#[test]
#[ignore = "slow"]
fn damage_is_found() {
    for (file, offset) in [("identity", 30), ("log-0000000000000001", 600)] {
        let mut node = node("log");
        let path = node.agent.path("data").join(file);
        let mut bytes = fs::read(&path).unwrap();
        bytes[offset] ^= 1;
        fs::write(path, bytes).unwrap();
        let damage = format!("{file} is damaged");
        assert!(verify(&node)["findings"].to_string().contains(&damage));
        assert!(node.agent.try_run().unwrap_err().log.contains(&damage));
    }
}

/// A sync follows each write and each change of a name.
#[test]
#[ignore = "slow"]
fn a_migration_survives_a_kill_at_each_sync() {
    for call in ["fsync", "fdatasync"] {
        for count in 1.. {
            let mut node = node("snapshot");
            let strace =
                format!("strace -D -o /dev/null -e inject={call}:signal=KILL:when={count}");
            node.agent.settings().runner = strace.split(' ').map(str::to_owned).collect();
            node.agent.try_run().unwrap_err();
            let report = verify(&node);
            assert_eq!(report["sound"], true, "{call} {count}: {report}");
            node.agent.settings().runner.clear();
            check(&mut node, &[1, 2, 3], 0);
            if !report["notes"].to_string().contains("format 2") {
                assert!(count > 3);
                break;
            }
        }
    }
}
