//! A candidate goes out of use at `cluster init`, and at the raise to feature level 22 (PROTOCOL Q8).

use super::{DISCARDED, app_tag, scope_setting};
use crate::cluster::{lock, unlock};
use crate::earlier_versions::copy_data;
use crate::support::agent::Settings;
use crate::support::cluster::Cluster;
use crate::support::session::{Session, edit_config};

const LOCK_LOST: &str = "quorate:lock-lost";

fn user(name: &str) -> String {
    let users = format!("<users><user><name>{name}</name></user></users>");
    format!("<top xmlns='http://example.com/schema/1.2/config'>{users}</top>")
}

#[track_caller]
fn has(session: &mut Session, datastore: &str, name: &str) -> bool {
    session.read(datastore).contains(&format!("name = {name}"))
}

/// Starts nodes with this scope. The first one has the data directory with this name.
fn start(members: usize, scope: &str, data: &str) -> Cluster {
    let modules = Some(vec!["example-config".to_owned()]);
    let settings = Settings { file: scope_setting(scope), modules, ..Settings::default() };
    let mut cluster = Cluster { nodes: Vec::new(), file: String::new() };

    cluster.add_like(&settings);
    copy_data(data, &cluster.nodes[0].agent);
    cluster.nodes[0].agent.run();

    for _ in 1..members {
        let node = cluster.add_like(&settings);
        cluster.start_node(node);
    }
    cluster
}

/// Checks that the command ends an edit without a lock on the last node, and that its commit fails.
#[track_caller]
fn check_lost_edit(cluster: &Cluster, command: &[&str]) {
    let mut session = cluster.session(cluster.nodes.len() - 1);
    session.edit("candidate", &user("lost")).ok();
    cluster.nodes[0].cluster_command(command);

    assert!(!has(&mut session, "candidate", "lost"));
    session.edit("candidate", &user("half")).ok();
    assert_eq!(app_tag(&mut session, "<commit/>"), DISCARDED);
    assert!(!has(&mut session, "running", "half"));

    session.ok("<discard-changes/>");
    session.edit("candidate", &user("again")).ok();
    cluster.session(0).ok("<commit/>");
    assert!(has(&mut session, "running", "again") && !has(&mut session, "running", "lost"));
}

/// Checks that the command ends a lock on the last node, and that its session cannot harm others.
#[track_caller]
fn check_ended_lock(cluster: &Cluster, command: &[&str]) {
    let mut holder = cluster.session(cluster.nodes.len() - 1);
    holder.ok(&lock("candidate"));
    holder.edit("candidate", &user("lost")).ok();
    cluster.nodes[0].cluster_command(command);

    assert_eq!(app_tag(&mut holder, &edit_config("candidate", "", &user("half"))), LOCK_LOST);
    assert_eq!(app_tag(&mut holder, "<commit/>"), DISCARDED);

    let mut other = cluster.session(0);
    other.ok(&lock("candidate"));
    other.edit("candidate", &user("other")).ok();
    holder.ok(&unlock("candidate"));
    other.ok("<commit/>");
    other.ok(&unlock("candidate"));

    holder.ok(&lock("candidate"));
    holder.edit("candidate", &user("again")).ok();
    holder.ok("<commit/>");
    let found = ["lost", "half", "other", "again"].map(|name| has(&mut other, "running", name));
    assert_eq!(found, [false, false, true, true]);
}

#[test]
fn cluster_init_ends_the_edits_and_the_lock_of_a_single_node() {
    for check in [check_lost_edit, check_ended_lock] {
        let cluster = start(1, "node", "level-16");
        cluster.nodes[0].cluster_command(&["finish-upgrade"]);
        check(&cluster, &["init", "--name", "lab"]);
    }
}

#[test]
#[ignore = "slow"]
fn the_raise_ends_the_edits_and_the_lock_of_a_member() {
    for check in [check_lost_edit, check_ended_lock] {
        check(&start(3, "node", "level-21"), &["finish-upgrade"]);
    }
}

#[test]
#[ignore = "slow"]
fn the_raise_ends_the_logged_candidate_of_a_single_node() {
    for check in [check_lost_edit, check_ended_lock] {
        check(&start(1, "cluster", "level-16"), &["finish-upgrade"]);
    }
}

#[test]
#[ignore = "slow"]
fn the_raise_keeps_a_candidate_that_stays_in_use() {
    for (members, scope, data) in [(3, "cluster", "level-21"), (1, "node", "level-16")] {
        let cluster = start(members, scope, data);
        let mut holder = cluster.session(members - 1);
        holder.ok(&lock("candidate"));
        holder.edit("candidate", &user("before")).ok();
        cluster.nodes[0].cluster_command(&["finish-upgrade"]);

        cluster.session(0).request(&lock("candidate")).fails_with("lock-denied");
        holder.edit("candidate", &user("after")).ok();
        holder.ok("<commit/>");
        assert!(has(&mut holder, "running", "before") && has(&mut holder, "running", "after"));
    }
}

#[test]
#[ignore = "slow"]
fn the_raise_revives_no_edit_from_a_time_with_another_scope() {
    let mut cluster = start(1, "cluster", "level-21");
    cluster.session(0).edit("candidate", &user("old")).ok();
    cluster.nodes[0].agent.settings().file = scope_setting("node");
    cluster.nodes[0].agent.crash();
    cluster.nodes[0].cluster_command(&["finish-upgrade"]);
    cluster.nodes[0].agent.crash();

    let mut session = cluster.session(0);
    assert!(!has(&mut session, "candidate", "old"));
    assert_eq!(app_tag(&mut session, "<commit/>"), DISCARDED);
    session.ok("<discard-changes/>");
    session.ok("<commit/>");
}

#[test]
#[ignore = "slow"]
fn below_level_22_a_node_with_another_scope_cannot_join() {
    let mut cluster = start(1, "cluster", "level-21");
    let modules = cluster.nodes[0].agent.settings().modules.clone();
    let node = cluster.add_like(&Settings { modules, ..Settings::default() });
    cluster.start_joining(node, 0);
    assert!(cluster.nodes[node].agent.await_end().contains("candidate-scope"));
}

#[test]
#[ignore = "slow"]
fn a_restart_with_startup_empties_a_logged_candidate() {
    let mut cluster = start(1, "cluster", "level-16");
    let agent = &mut cluster.nodes[0].agent;
    agent.settings().file += "startup = true\n";
    agent.crash();

    for name in ["first", "second"] {
        agent.session().edit("candidate", &user(name)).ok();
        agent.crash();

        let mut session = agent.session();
        session.ok(&lock("candidate"));
        session.ok("<commit/>");
        assert!(!has(&mut session, "running", name));
        session.close();
    }
}
