//! Stopped clusters and backups of each release. `data/releases.py` has recorded them.

use super::{copy, directories};
use crate::cluster::pair::chassis::Chassis;
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::{Cluster, Node, free_address};
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use quorate_cluster::level::{NEWEST, OLDEST};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The clusters of three members, by release and name. They have the levels 5, 12, 16, 19, 20 and 21.
const CLUSTERS: [(&str, &str); 8] = [
    ("5664671", "migrated"),
    ("3f93ec5", "cluster"),
    ("3f93ec5", "witness"),
    ("5664671", "cluster"),
    ("094edc5", "cluster"),
    ("094edc5", "encrypted"),
    ("328efaf", "cluster"),
    ("186f12c", "cluster"),
];

const RELEASES: [&str; 7] =
    ["3f93ec5", "5664671", "094edc5", "237546d", "026c8c8", "328efaf", "186f12c"];

/// One scenario of a release, unpacked.
pub(super) struct Recording {
    directory: tempfile::TempDir,
    name: &'static str,
}

impl Recording {
    pub(super) fn unpack(release: &str, name: &'static str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let archive = directories().join(format!("releases/{release}.tar.xz"));
        let mut tar = Command::new("tar");
        tar.arg("-xf").arg(archive).arg("-C").arg(directory.path()).arg(name);
        assert!(tar.status().unwrap().success());
        Self { directory, name }
    }

    pub(super) fn path(&self, file: &str) -> PathBuf {
        self.directory.path().join(self.name).join(file)
    }

    fn read<T: serde::de::DeserializeOwned>(&self, file: &str) -> T {
        serde_json::from_slice(&fs::read(self.path(file)).unwrap()).unwrap()
    }

    /// Returns the three members, which have not started. Each has a new address.
    pub(super) fn cluster(&self) -> Cluster {
        let mut nodes = Vec::from_iter(["n1", "n2", "n3"].map(node));
        let contacts = Vec::from_iter(nodes.iter().map(|node| node.address.clone()));

        for node in &mut nodes {
            copy(&self.path(&node.name), &node.agent.path("data"));
            fs::write(node.agent.path("key"), "this key is only for the tests of Quorate").unwrap();
            let own = match (self.name, &*node.name) {
                ("witness", "n3") => "leads = false",
                ("encrypted", _) => "[storage]\nkey-file = 'key'",
                _ => "",
            };
            node.agent.settings().file = format!("[cluster]\ncontacts = {contacts:?}\n{own}\n");
        }
        Cluster { nodes, file: String::new() }
    }

    /// Returns the two cards, which have not started.
    pub(super) fn chassis(&self) -> Chassis {
        let mut chassis = Chassis::stopped(&Settings::default());
        let contacts =
            Vec::from_iter(chassis.cluster.nodes.iter().map(|card| card.address.clone()));

        for (card, name) in chassis.cluster.nodes.iter_mut().zip(["n1", "n2"]) {
            copy(&self.path(name), &card.agent.path("data"));
            card.name = name.to_owned();
            let settings = card.agent.settings();
            settings.arguments[1] = name.to_owned();
            settings.file += &format!("contacts = {contacts:?}\n");
        }
        chassis
    }

    /// Checks that the nodes have the recorded routes and history at the oldest level that is served.
    #[track_caller]
    pub(super) fn check_content(&self, nodes: &[Node]) {
        let old_history: Vec<Value> = self.read("history.json");
        for node in nodes {
            assert_eq!(read_ids(&mut node.agent.session()), self.read("routes.json"));
            let status = node.status();
            assert_eq!(status["feature-level"], OLDEST.0);
            assert_eq!(status["access-control"], "enforced");
            assert!(status["confirmed-commit"].is_null(), "{status}");

            let history = node.cluster_command(&["history", "--json"]);
            let history: Vec<Value> = serde_json::from_str(&history).unwrap();
            let oldest = &history[history.len() - old_history.len()..];
            let facts = |line: &Value| ["revision", "time", "user"].map(|name| line[name].clone());
            assert!(oldest.iter().map(facts).eq(old_history.iter().map(facts)), "{history:#?}");
        }
    }

    /// Checks the content, and that writes, a rollback and the end of the upgrade survive a crash of all.
    #[track_caller]
    pub(super) fn check(&self, cluster: &mut Cluster) {
        self.check_content(&cluster.nodes);
        let revision = self.read::<Value>("history.json")[0]["revision"].to_string();
        let mut expected: BTreeSet<u32> = self.read("routes.json");

        cluster.session(0).edit("running", &routes([20])).ok();
        cluster.nodes[0].cluster_command(&["rollback", &revision]);
        for (node, id) in cluster.nodes.iter().zip(21..) {
            node.agent.session().edit("running", &routes([id])).ok();
            expected.insert(id);
        }
        cluster.nodes[0].cluster_command(&["finish-upgrade"]);

        cluster.nodes.iter_mut().for_each(|node| node.agent.kill());
        start_all(cluster);
        cluster.await_same_data();
        for node in &cluster.nodes {
            assert_eq!(read_ids(&mut node.agent.session()), expected);
            let status = node.status();
            assert_eq!(status["feature-level"], NEWEST.0);
            assert_eq!(status["access-control"], "enforced");
        }
    }
}

pub(super) fn node(name: &str) -> Node {
    let address = free_address();
    let modules = Some(vec!["bench-routes".to_owned()]);
    let agent = Agent::stopped(Settings { modules, ..Settings::default() }).with_arguments(&[
        "--node-name",
        name,
        "--peer",
        &address,
    ]);
    Node { name: name.to_owned(), address, agent }
}

/// Waits until a node follows a leader. On a busy machine, NETCONF can open before that.
#[track_caller]
pub(super) fn await_service(node: &mut Node) {
    node.ready();
    eventually("a ready node", || (node.try_status()?["phase"] == "ready").then_some(()));
}

pub(super) fn start_all(cluster: &mut Cluster) {
    cluster.nodes.iter_mut().for_each(|node| node.agent.spawn());
    cluster.nodes.iter_mut().for_each(await_service);
}

#[test]
#[ignore = "slow"]
fn the_cluster_of_each_release_opens_whole() {
    for (release, name) in CLUSTERS {
        let recording = Recording::unpack(release, name);
        let mut cluster = recording.cluster();
        start_all(&mut cluster);
        recording.check(&mut cluster);

        let is_witness = cluster.nodes[0].status()["member"][2]["witness"] == true;
        assert_eq!(is_witness, name == "witness");
    }
}

/// The stopped leader has the longest log, and holds a lock.
#[test]
#[ignore = "slow"]
fn a_majority_raises_the_level_without_the_former_leader() {
    let recording = Recording::unpack("5664671", "migrated");
    let mut cluster = recording.cluster();
    cluster.nodes[1..].iter_mut().for_each(|node| node.agent.spawn());
    cluster.nodes[1..].iter_mut().for_each(await_service);
    recording.check_content(&cluster.nodes[1..]);

    cluster.nodes[0].agent.spawn();
    await_service(&mut cluster.nodes[0]);
    recording.check(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn a_member_without_a_majority_keeps_its_level_until_it_takes_over() {
    let recording = Recording::unpack("3f93ec5", "cluster");
    let mut cluster = recording.cluster();
    cluster.nodes.truncate(1);
    let node = &mut cluster.nodes[0];
    node.agent.run();
    assert_eq!(node.status()["feature-level"], 12);

    let takeover = ["takeover", "--lost", "n2", "--lost", "n3", "--yes"];
    eventually("the takeover", || {
        node.try_cluster_command(&takeover).status.success().then_some(())
    });
    eventually("a ready node", || (node.try_status()?["phase"] == "ready").then_some(()));
    recording.check(&mut cluster);
}

#[test]
#[ignore = "slow"]
fn a_pair_opens_whole_and_can_fail_over_again() {
    for release in ["094edc5", "328efaf"] {
        let recording = Recording::unpack(release, "pair");
        let mut chassis = recording.chassis();
        chassis.start_both();
        recording.check_content(&chassis.cluster.nodes);

        chassis.agent(0).kill();
        chassis.await_leaf(1, "role", "active");
        chassis.cluster.session(1).edit("running", &routes([20])).ok();
        chassis.bring_back(0);
        assert!(read_ids(&mut chassis.cluster.session(0)).contains(&20));
    }
}

#[test]
#[ignore = "slow"]
fn the_backup_of_each_release_is_restored_whole() {
    for release in RELEASES {
        let recording = Recording::unpack(release, "backup");
        let mut node = node("n1");
        // No earlier program has run with the new directory, so this needs no flag.
        node.agent.settings().file = "model-switch = 'manual'\n".to_owned();
        let output = node.agent.restore(&recording.path("backup"), &["--node-name", "n1"]);
        assert!(output.status.success(), "{release}: {output:?}");

        let mut cluster = Cluster { nodes: vec![node], file: String::new() };
        start_all(&mut cluster);
        recording.check(&mut cluster);
    }
}

/// Kills all members when one of them reaches a sync of its log: first the first one, and then each later one.
fn check_kills(release: &str, name: &'static str) {
    let recording = Recording::unpack(release, name);
    for count in 1.. {
        let mut cluster = recording.cluster();
        for Node { agent, .. } in &mut cluster.nodes {
            let log =
                |number| format!("-P {}", agent.path(&format!("data/log-{number:016}")).display());
            let logs = Vec::from_iter((1..9).map(log)).join(" ");
            let strace = format!(
                "strace -D -f -o /dev/null {logs} -e inject=fdatasync:signal=KILL:when={count}"
            );
            agent.settings().runner = strace.split(' ').map(str::to_owned).collect();
            agent.spawn();
        }

        let is_ready =
            |node: &Node| node.try_status().is_some_and(|status| status["phase"] == "ready");
        let is_raised = eventually("a kill or the raise", || {
            let is_raised = cluster.nodes.iter().all(is_ready);
            (is_raised || cluster.running().len() < 3).then_some(is_raised)
        });
        for Node { agent, .. } in &mut cluster.nodes {
            agent.kill();
            agent.settings().runner.clear();
        }

        start_all(&mut cluster);
        recording.check_content(&cluster.nodes);
        cluster.session(2).edit("running", &routes([20])).ok();
        cluster.await_same_data();
        if is_raised {
            return assert!(count > 1, "no member was killed");
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_raise_from_the_first_level_survives_a_kill_at_each_sync() {
    check_kills("5664671", "migrated");
}

mod long {
    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn each_raise_survives_a_kill_at_each_sync() {
        for (release, name) in super::CLUSTERS {
            super::check_kills(release, name);
        }
    }
}
