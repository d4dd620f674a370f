//! Nodes that join a cluster, that are refused, and that leave or are removed.

use super::load::{check_ledgers, under_load};
use super::warns_of_a_loss;
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// The exit status of a removed node. It is also `RestartPreventExitStatus` in
/// conf/quorate.service.
const REMOVED: i32 = 3;

impl Cluster {
    /// Starts another node that tries to join a member with this token. Returns its last log line.
    #[track_caller]
    fn refused(&mut self, member: usize, token: &str) -> String {
        let member = self.nodes[member].address.clone();
        let node = self.add();
        self.nodes[node].spawn_with(&["--join", &member, "--token", token]);
        let refused = self.nodes[node].agent.await_ready().expect_err("it must not join");
        assert!(!refused.status.success());
        let last = refused.log.lines().last().unwrap_or_default().to_owned();
        assert!(
            last.starts_with("quorate: this node cannot join the cluster: "),
            "{}",
            refused.log
        );
        last
    }

    /// Returns the names of the members from the status of a node.
    fn members(&self, node: usize) -> BTreeSet<String> {
        let status = self.nodes[node].status();
        let members = status["member"].as_array().expect("members").iter();
        members.map(|member| member["name"].as_str().expect("a name").to_owned()).collect()
    }
}

fn names(nodes: &[usize]) -> BTreeSet<String> {
    nodes.iter().map(|node| format!("node-{node}")).collect()
}

#[test]
#[ignore = "slow"]
fn a_node_joins_while_others_write() {
    let await_further_entries = |cluster: &Cluster| {
        let count = || read_ids(&mut cluster.session(0)).len();
        let enough = count() + 60;
        eventually("further entries", || (count() >= enough).then_some(()));
    };
    let mut cluster = Cluster::start(3);
    let ledgers = under_load(&mut cluster, |cluster| {
        await_further_entries(cluster);
        let node = cluster.join(2);
        // The node has all data before it serves clients.
        assert!(!read_ids(&mut cluster.session(node)).is_empty());
        eventually("the vote of the new member", || {
            cluster.nodes[node].status()["voting"].as_bool().filter(|voting| *voting)
        });
        await_further_entries(cluster);
    });
    check_ledgers(&cluster, &ledgers);
    assert_eq!(cluster.members(3), names(&[0, 1, 2, 3]));
}

/// Usually they get their votes in one change. The unit tests of the agent check this.
#[test]
#[ignore = "slow"]
fn two_nodes_that_join_at_the_same_time_get_their_votes() {
    let mut cluster = Cluster::start(1);
    cluster.session(0).edit("running", &routes([1])).ok();
    let joining = [cluster.spawn_join(0), cluster.spawn_join(0)];
    for node in joining {
        cluster.ready(node);
    }
    for node in &cluster.nodes[..3] {
        eventually("three voters", || {
            let status = node.status();
            let members = status["member"].as_array().expect("members").iter();
            let voting = members.filter(|member| member["voting"].as_bool() == Some(true)).count();
            let settled = status["outgoing-voter"].as_array().expect("names").is_empty();
            (voting == 3 && settled).then_some(())
        });
    }
    // Now one member may fail.
    let leader = cluster.leader();
    cluster.nodes[leader].agent.kill();
    let other = cluster.leader();
    let mut session = cluster.session(other);
    session.edit("running", &routes([2])).ok();
    assert_eq!(read_ids(&mut session), BTreeSet::from([1, 2]));
}

#[test]
#[ignore = "slow"]
fn a_member_that_leaves_the_cluster_ends() {
    let mut cluster = Cluster::start(4);
    cluster.session(3).edit("running", &routes([1])).ok();
    // Earlier lines do not count: two members that connect to each other at the same time may lose
    // a connection.
    let log_lengths: Vec<usize> =
        (0..3).map(|node| cluster.nodes[node].agent.log().len()).collect();
    cluster.nodes[3].cluster_command(&["leave"]);
    let log = cluster.nodes[3].agent.await_end();
    assert!(log.contains("this node was removed from its cluster"), "{log}");
    for node in 0..3 {
        eventually("three members", || (cluster.members(node) == names(&[0, 1, 2])).then_some(()));
        let log = cluster.nodes[node].agent.log();
        assert!(
            !warns_of_a_loss(&log[log_lengths[node]..]),
            "a planned removal must not cause a warning: {log}"
        );
        cluster.session(node).edit("running", &routes([node as u32])).ok();
    }
    // The leader can also leave.
    let leader = cluster.leader();
    cluster.nodes[leader].cluster_command(&["leave"]);
    cluster.nodes[leader].agent.await_end();
    let mut session = cluster.session(cluster.follower());
    session.edit("running", &routes([7])).ok();
    assert_eq!(read_ids(&mut session), BTreeSet::from([0, 1, 2, 7]));
}

#[test]
#[ignore = "slow"]
fn a_removed_member_ends_and_joins_again_only_with_a_token() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[0].cluster_command(&["remove", "node-2"]);
    let log = cluster.nodes[2].agent.await_end();
    assert!(log.contains("this node was removed from its cluster"), "{log}");
    assert_eq!(cluster.members(0), names(&[0, 1]));
    let mut session = cluster.session(1);
    session.edit("running", &routes([1])).ok();
    // Without a token, the node cannot join again.
    cluster.nodes[2].spawn_with(&[]);
    let refused = cluster.nodes[2].agent.await_ready().expect_err("a removed node must not start");
    assert_eq!(refused.status.code(), Some(REMOVED), "{}", refused.log);
    assert!(
        refused.log.contains("--token"),
        "the log must explain how to join again: {}",
        refused.log
    );
    // With a token, it can. It has old data of the cluster, so it needs --discard-local-data.
    let (token, member) = (cluster.nodes[0].token(), cluster.nodes[0].address.clone());
    let arguments = ["--join", &member, "--token", &token, "--discard-local-data"];
    cluster.nodes[2].spawn_with(&arguments);
    cluster.ready(2);
    assert_eq!(read_ids(&mut cluster.session(2)), BTreeSet::from([1]));
    assert_eq!(cluster.members(2), names(&[0, 1, 2]));
}

/// A member that was removed while it was stopped learns this at its next start.
#[test]
#[ignore = "slow"]
fn a_member_that_was_removed_while_stopped_ends_at_its_next_start() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[2].agent.kill();
    cluster.nodes[0].cluster_command(&["remove", "node-2"]);
    cluster.nodes[2].spawn_with(&[]);
    let refused = cluster.nodes[2].agent.await_ready().expect_err("a removed node must not start");
    assert!(refused.log.contains("removed"), "{}", refused.log);
    assert_eq!(refused.status.code(), Some(REMOVED), "{}", refused.log);
}

#[test]
#[ignore = "slow"]
fn a_removal_that_too_few_members_confirm_is_shown_until_enough_do() {
    let mut cluster = Cluster::start(4);
    cluster.nodes[3].agent.kill();
    cluster.nodes[0].cluster_command(&["remove", "node-3"]);
    eventually("the removal on the second member", || {
        (cluster.members(1) == names(&[0, 1, 2])).then_some(())
    });
    cluster.nodes[1].pause();
    cluster.nodes[2].pause();

    cluster.nodes[3].spawn_with(&[]);
    cluster.ready(3);
    eventually("the reason in the status", || {
        let status = cluster.nodes[3].try_status()?;
        let first = status["member"].as_array()?.iter().find(|it| it["name"] == "node-0")?;
        first["refused"].as_str()?.contains("node-3 was removed from the cluster").then_some(())
    });

    cluster.nodes[1].resume();
    let log = cluster.nodes[3].agent.await_end();
    assert!(log.contains("this node was removed from its cluster"), "{log}");
}

#[test]
#[ignore = "slow"]
fn a_token_is_valid_for_one_node_of_one_cluster_and_for_limited_time() {
    let mut cluster = Cluster::start(1);
    let used = cluster.nodes[0].token();
    let member = cluster.nodes[0].address.clone();
    let node = cluster.add();
    cluster.nodes[node].spawn_with(&["--join", &member, "--token", &used]);
    cluster.ready(node);
    for through in [0, node] {
        let error = cluster.refused(through, &used);
        assert!(error.contains("token"), "{error}");
    }
    let old = cluster.nodes[0].cluster_command(&["token", "--valid-for", "1s"]);
    std::thread::sleep(Duration::from_millis(1100));
    let error = cluster.refused(0, &old);
    assert!(error.contains("token") && error.contains("old"), "{error}");
    let other = Cluster::start(1).nodes[0].token();
    let error = cluster.refused(0, &other);
    assert!(error.contains("create a token in that cluster"), "{error}");
    let token = cluster.nodes[0].token();
    let broken = &token[..token.len() - 1];
    let node = cluster.add();
    cluster.nodes[node].spawn_with(&["--join", &member, "--token", broken]);
    let refused = cluster.nodes[node].agent.await_ready().expect_err("it must not join");
    assert!(refused.log.contains("copy the whole token again"), "{}", refused.log);
    assert_eq!(cluster.members(0), names(&[0, 1]));
}

#[test]
#[ignore = "slow"]
fn the_supervisor_learns_that_a_node_asks_to_join_and_that_it_has_stopped() {
    let mut cluster = Cluster::start(1);
    let (token, address) = (Cluster::start(1).nodes[0].token(), cluster.nodes[0].address.clone());
    let node = cluster.add();
    cluster.nodes[node].spawn_with(&["--join", &address, "--token", &token]);
    for status in [&format!("asking {address} to admit this node"), "STATUS=stopped"] {
        eventually(status, || {
            cluster.nodes[node].agent.notification().filter(|it| it.contains(status))
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_node_with_the_name_of_a_member_is_refused() {
    let mut cluster = Cluster::start(2);
    let token = cluster.nodes[0].token();
    let member = cluster.nodes[0].address.clone();
    let node = cluster.add();
    cluster.nodes[node].agent.settings().arguments =
        ["--node-name", "node-1", "--peer", &free_address()].map(str::to_owned).to_vec();
    cluster.nodes[node].spawn_with(&["--join", &member, "--token", &token]);
    let refused = cluster.nodes[node].agent.await_ready().expect_err("it must not join");
    assert!(refused.log.contains("node-1"), "{}", refused.log);
}

/// A node with its own configuration joins only with --discard-local-data, and saves the
/// configuration to a file.
#[test]
#[ignore = "slow"]
fn local_data_are_saved_before_they_are_discarded() {
    let mut cluster = Cluster::start(1);
    cluster.session(0).edit("running", &routes([1])).ok();
    let member = cluster.nodes[0].address.clone();
    let node = cluster.add();
    // Without `--peer`, the node is not part of a cluster.
    let arguments = std::mem::take(&mut cluster.nodes[node].agent.settings().arguments);
    cluster.nodes[node].spawn_with(&[]);
    cluster.ready(node);
    cluster.session(node).edit("running", &routes([7, 8])).ok();
    assert!(cluster.nodes[node].agent.terminate().success());
    let token = cluster.nodes[0].token();
    let join = ["--join", &member, "--token", &token];
    cluster.nodes[node].spawn_with(&join);
    let refused = cluster.nodes[node].agent.await_ready().expect_err("it must not join");
    assert!(refused.log.contains("listen = \"0.0.0.0:8830\""), "{}", refused.log);
    cluster.nodes[node].agent.settings().arguments = arguments;
    cluster.nodes[node].spawn_with(&join);
    let refused = cluster.nodes[node].agent.await_ready().expect_err("it must not join");
    assert!(refused.log.contains("--discard-local-data"), "{}", refused.log);
    assert!(exports(&cluster, node).is_empty());
    // The refused joins have not changed the configuration.
    cluster.nodes[node].agent.run();
    assert_eq!(read_ids(&mut cluster.session(node)), BTreeSet::from([7, 8]));
    assert!(cluster.nodes[node].agent.terminate().success());
    // The refused joins have not used the token.
    cluster.nodes[node].spawn_with(&[&join[..], &["--discard-local-data"]].concat());
    cluster.ready(node);
    assert_eq!(read_ids(&mut cluster.session(node)), BTreeSet::from([1]));
    let [export] = exports(&cluster, node).try_into().expect("one file");
    // Another node can use the file as its initial configuration.
    let file = export.display().to_string();
    let again = Cluster::start_single(&["--initial-config", &file]);
    assert_eq!(read_ids(&mut again.session(0)), BTreeSet::from([7, 8]));
}

fn exports(cluster: &Cluster, node: usize) -> Vec<PathBuf> {
    let files = std::fs::read_dir(cluster.nodes[node].agent.path("data")).expect("its data");
    let paths = files.map(|file| file.expect("a file").path());
    paths.filter(|path| path.extension().is_some_and(|it| it == "xml")).collect()
}

/// The log begins with a cluster of two members. After the restart, the last member must not wait
/// for the other one.
#[test]
#[ignore = "slow"]
fn the_last_member_of_a_cluster_serves_again_after_a_restart() {
    let mut cluster = Cluster::start(2);
    cluster.session(0).edit("running", &routes([1])).ok();
    cluster.nodes[1].cluster_command(&["leave"]);
    cluster.nodes[1].agent.await_end();
    cluster.session(0).edit("running", &routes([2])).ok();
    cluster.nodes[0].agent.kill();
    cluster.nodes[0].spawn_with(&[]);
    cluster.nodes[0].ready();
    let mut session = cluster.session(0);
    session.edit("running", &routes([3])).ok();
    assert_eq!(read_ids(&mut session), BTreeSet::from([1, 2, 3]));
}

/// A supervisor repeats the same command.
#[test]
#[ignore = "slow"]
fn a_node_that_is_interrupted_while_it_joins_can_try_again_with_its_token() {
    let mut cluster = Cluster::start(1);
    cluster.session(0).edit("running", &routes([1])).ok();
    let (member, token) = (cluster.nodes[0].address.clone(), cluster.nodes[0].token());
    let unused = cluster.nodes[0].token();
    let node = cluster.add();
    let join = ["--join", &*member, "--token", &*token];
    for ms in (0..).step_by(20) {
        cluster.nodes[node].spawn_with(&join);
        eventually("the node compiles its models", || {
            (!cluster.nodes[node].agent.log().is_empty()).then_some(())
        });
        std::thread::sleep(Duration::from_millis(ms));
        cluster.nodes[node].agent.kill();
        if cluster.members(0).len() > 1 {
            break;
        }
    }
    cluster.nodes[node].spawn_with(&join);
    cluster.ready(node);
    assert_eq!(read_ids(&mut cluster.session(node)), BTreeSet::from([1]));
    assert_eq!(cluster.members(0), names(&[0, 1]));
    let other = cluster.refused(0, &token);
    assert!(other.contains("the token is unknown, used or too old"), "{other}");
    // The tokens of other nodes are still valid.
    let third = cluster.add();
    cluster.nodes[third].spawn_with(&["--join", &member, "--token", &unused]);
    cluster.ready(third);
}

/// The new node hears of the leader before it has the names of the members.
#[test]
#[ignore = "slow"]
fn a_join_is_not_shown_as_a_commit_and_logs_no_leader_without_a_name() {
    let mut cluster = Cluster::start(1);
    cluster.session(0).edit("running", &routes([1])).ok();
    let last_commit =
        |cluster: &Cluster| cluster.nodes[0].status()["transactions"]["last-commit"].clone();
    let before = last_commit(&cluster);
    assert!(before.is_string(), "{before}");
    // The time is shown in seconds.
    std::thread::sleep(Duration::from_secs(1));
    let new = cluster.join(0);
    assert_eq!(last_commit(&cluster), before);
    cluster.nodes[new].agent.await_log("a leader was elected");
    let log = cluster.nodes[new].agent.log();
    assert!(log.contains("a leader was elected") && !log.contains("leader=\"\""), "{log}");
}
