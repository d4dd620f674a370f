//! The containers `cluster-state` and `commit-history` of the module `quorate-cluster`
//! (`yang/quorate-cluster.yang`).
//!
//! A leaf without a value is left out: an empty text, or a zero where the first real value is 1, as
//! in incarnations and terms.

use super::SuppliedState;
use super::applications::{add_unapplied, application, home_target};
use super::builder::StateBuilder;
use crate::datastore::layout::DataClass;
use crate::datastore::store::Datastore;
use crate::state::cluster::pair::PairState;
use crate::state::server::Server;
use crate::state::view::OwnDataState;
use crate::state::view::{
    AckDegraded, Blocker, ClusterState, HistoryLine, MemberState, NodePhase, PendingCommit,
};
use crate::yang::schema::{Lookup, NodeId, Schema};
use crate::yang::tree::Container;
use std::sync::atomic::Ordering;

/// The name of the module.
pub const MODULE: &str = "quorate-cluster";
/// The namespace of the module.
pub const NAMESPACE: &str = "urn:quorate:cluster";
/// The operations of the module that a session carries out itself, like those of the device.
pub const SESSION_OPERATIONS: [&str; 2] = ["get-changes", "get-support-archive"];
/// The top-level containers of the module. There are two, so that a client that polls the state
/// does not pay for the history.
const STATE: &str = "cluster-state";
const HISTORY: &str = "commit-history";
/// The value of `role` on the leader.
const LEADER: &str = "leader";

/// Returns the node `cluster-state`, if the schema has it.
pub fn state_node(schema: &Schema) -> Option<NodeId> {
    schema.child_in_module(None, MODULE, STATE).found()
}

/// Adds the state of the cluster to `root`: the containers that the schema has and `wanted`
/// accepts.
pub(crate) fn add_current(
    server: &Server,
    cluster: &ClusterState,
    supplied: &SuppliedState,
    wanted: impl Fn(NodeId) -> bool,
    root: &mut Container,
) {
    let schema = &*server.schema;
    let grow = |name| match schema.child_in_module(None, MODULE, name) {
        Lookup::Found(node) if wanted(node) => StateBuilder::top(schema, MODULE, name),
        Lookup::Found(_) | Lookup::UnknownNamespace | Lookup::UnknownElement => None,
    };
    if let Some(mut top) = grow(STATE) {
        state(&mut top, cluster);
        top.leaf("reads", server.statistics.reads.load(Ordering::Relaxed).to_string());
        top.container("failed-changes", |entry| {
            for (reason, count) in server.statistics.failed_changes.counts() {
                entry.leaf(reason, count.to_string());
            }
        });
        top.list("member", &cluster.members, |entry, it| {
            member(entry, it);
            let offset = supplied.clocks.member_offset(cluster, it.incarnation);
            entry.leaf_if("clock-offset", offset.map(|ms| ms.to_string()));
        });
        let https_addresses = server.https_addresses.get().into_iter().flatten();
        top.leaf_list("https-address", https_addresses.map(String::as_str));
        if let Some(cards) = &cluster.pair {
            top.container("pair", |entry| pair(entry, cards));
        }
        top.list("application", &supplied.applications, |entry, it| {
            application(entry, cluster, it)
        });
        add_unapplied(&mut top, schema, cluster, &supplied.applications);
        top.list("call-home-target", &supplied.home_targets, home_target);
        super::alarms::add(&mut top, &supplied.alarms);
        super::alarms::add_of_members(&mut top, &cluster.member_alarms);
        top.finish(root);
    }
    if let Some(mut top) = grow(HISTORY) {
        top.list("commit", &cluster.history, commit);
        top.finish(root);
    }
}

/// Adds what can keep a change out: locks, a confirmed commit, and the edits in the candidate.
fn blockers(top: &mut StateBuilder<'_>, cluster: &ClusterState) {
    top.list("lock", &cluster.locks, |entry, lock| {
        let is_candidate = lock.datastore == Datastore::Candidate;
        entry.leaf("datastore", if is_candidate { "candidate" } else { "running" });
        blocker(entry, &lock.holder);
    });
    if let Some(PendingCommit { owner, is_persistent, remaining_s, .. }) = &cluster.confirmed {
        top.container("confirmed-commit", |entry| {
            blocker(entry, owner);
            entry.leaf("persistent", truth(*is_persistent));
            entry.leaf_if("remaining-time", remaining_s.map(|seconds| seconds.to_string()));
        });
    }
    if let Some(changes) = &cluster.candidate_changes {
        top.container("candidate-changes", |entry| {
            if let Some(first) = changes.editors.first() {
                blocker(entry, first);
                entry.leaf_if("age", changes.age_ms(first).map(|ms| (ms / 1000).to_string()));
                entry.leaf("sessions", changes.editors.len().to_string());
            }
            entry.leaf_if("node-local-data-of", changes.local_member.clone());
        });
    }
}

fn state(top: &mut StateBuilder<'_>, cluster: &ClusterState) {
    top.leaf_if("cluster-name", non_empty(&cluster.cluster_name));
    top.leaf_if("cluster-id", identifier(cluster.cluster_id));
    top.leaf_if("lineage", identifier(cluster.lineage));
    top.leaf("policy", cluster.policy.name());
    top.leaf_if("read-only", cluster.is_read_only.then_some(truth(true)));
    top.leaf_if("voting-site", cluster.voting_site.as_deref().and_then(non_empty));
    top.leaf_if("member-name", non_empty(&cluster.node_name));
    top.leaf_if("incarnation", number(cluster.incarnation));
    top.leaf_if("publisher-id", number(cluster.publisher_id().into()));
    top.leaf_if("boot", number(cluster.boot));
    top.leaf("phase", phase(cluster.phase));
    top.leaf("in-sync", truth(is_in_sync(cluster)));
    if let Some(progress) = cluster.join_progress {
        top.container("join", |join| {
            join.leaf("received", progress.received_bytes.to_string());
            join.leaf("size", progress.size_bytes.to_string());
        });
    }
    top.leaf_if("role", non_empty(cluster.role));
    let own = cluster.members.iter().find(|member| member.incarnation == cluster.incarnation);
    top.leaf_if("voting", own.map(|own| truth(own.voter)));
    top.leaf_if("leader", cluster.leader.as_deref());
    top.leaf_if("term", number(cluster.term));
    top.leaf_if("voted-for", cluster.voted_for.as_deref());
    top.leaf("leadership-changes", cluster.leadership_changes.to_string());
    let changed = cluster.last_leadership_change;
    top.leaf_if("last-leadership-change", changed.map(|at| at.date_and_time()));
    top.container("log", |entry| log(entry, cluster));
    top.container("snapshot", |entry| {
        entry.leaf("index", cluster.snapshot_index.to_string());
    });
    top.leaf("revision", cluster.revision.to_string());
    let back_to = cluster.own_data.back_to.or(cluster.before_unconfirmed);
    top.leaf_if("fallen-back-to", back_to.map(|revision| revision.to_string()));
    top.leaf_if("virtual-addresses", cluster.held_addresses.as_deref());
    top.leaf_if("digest", non_empty(&cluster.digest));
    top.leaf_if("schema-id", non_empty(&cluster.schema_id));
    top.leaf_if("feature-level", number(cluster.feature_level.into()));
    // A node without data does not know the feature level of its cluster.
    top.leaf_if(
        "access-control",
        (cluster.feature_level > 0).then(|| cluster.access_control.name()),
    );
    top.leaf_list("host-key", cluster.host_keys.iter().map(String::as_str));
    top.leaf_list("set-aside", cluster.set_aside.iter().map(String::as_str));
    top.container("node-local", |entry| node_local(entry, cluster));
    top.container("transactions", |entry| transactions(entry, cluster));
    top.container("ack-degraded", |entry| {
        let AckDegraded { count, last, missing } = &cluster.ack_degraded;
        entry.leaf("count", count.to_string());
        entry.leaf_if("last", last.map(|at| at.date_and_time()));
        entry.leaf_list("missing", missing.iter().map(String::as_str));
    });
    blockers(top, cluster);
    top.leaf_list("outgoing-voter", cluster.outgoing_voters.iter().map(String::as_str));
    top.list("replicated-state", &cluster.copies, |entry, copy| {
        entry.leaf("member", &copy.member).leaf("application", &copy.application);
        entry.leaf("age", copy.age_ms.to_string()).leaf("size", copy.bytes.to_string());
    });
}

fn pair(entry: &mut StateBuilder<'_>, pair: &PairState) {
    entry.leaf("role", pair.role.name());
    entry.leaf_if("partner", pair.partner.as_deref());
    entry.leaf_if("active", pair.active.as_deref());
    entry.leaf("failover-possible", truth(pair.obstacle.is_none()));
    entry.leaf_if("obstacle", pair.obstacle.as_ref().map(ToString::to_string));
}

fn transactions(entry: &mut StateBuilder<'_>, cluster: &ClusterState) {
    entry.leaf("committed", cluster.committed.to_string());
    entry.leaf("failed", cluster.failed.to_string());
    entry.leaf("queue-depth", cluster.queue.to_string());
    entry.leaf_if("last-commit", cluster.last_commit.map(|at| at.date_and_time()));
    entry.list("waiting-for", &cluster.waits, |entry, wait| {
        entry.leaf("member", &wait.member).leaf("step", wait.step.name());
        entry.leaf_if("application", wait.application.as_deref());
    });
}

fn node_local(entry: &mut StateBuilder<'_>, cluster: &ClusterState) {
    for (name, class) in [("local", DataClass::Local), ("shared", DataClass::Shared)] {
        entry.leaf_list(name, cluster.layout.iter().filter(|it| it.1 == class).map(|it| &*it.0));
    }
    entry.leaf_list("former-member", cluster.previous_members.iter().map(String::as_str));
    let OwnDataState { is_provisional, refusal, invalid, .. } = &cluster.own_data;
    entry.leaf_if("provisional", is_provisional.then_some(truth(true)));
    entry.leaf_if("refusal", refusal.as_deref()).leaf_if("invalid", invalid.as_deref());
}

fn blocker(entry: &mut StateBuilder<'_>, blocker: &Blocker) {
    entry.leaf("session-id", blocker.session.to_string());
    entry.leaf_if("user", non_empty(&blocker.user));
    entry.leaf_if("member", non_empty(&blocker.member));
    entry.leaf_if("since", blocker.since.map(|since| since.date_and_time()));
}

fn log(entry: &mut StateBuilder<'_>, cluster: &ClusterState) {
    let &ClusterState { first_index: first, last_index: last, commit_index: committed, .. } =
        cluster;
    entry.leaf_if("first-index", number(first));
    entry.leaf("last-index", last.to_string());
    entry.leaf_if("last-term", number(cluster.last_term));
    entry.leaf("commit-index", committed.to_string());
    entry.leaf("applied-index", cluster.applied_index.to_string());
    let kept = (first > 0).then(|| last.saturating_add(1).saturating_sub(first));
    entry.leaf_if("entries", kept.map(|count| count.to_string()));
    entry.leaf_if("replicated-to-all", replicated_to_all(cluster).map(|index| index.to_string()));
}

/// Returns the last committed index that every member has, as far as the leader knows. Returns
/// `None` if this node is not the leader. In a cluster of one, the result is the commit index,
/// because the end of the log may not be on the disk yet.
fn replicated_to_all(cluster: &ClusterState) -> Option<u64> {
    if cluster.role != LEADER {
        return None;
    }
    let others = cluster.members.iter().filter(|member| member.incarnation != cluster.incarnation);
    let matched = others.map(|member| member.progress.as_ref().map_or(0, |it| it.matched)).min();
    Some(matched.map_or(cluster.commit_index, |matched| matched.min(cluster.commit_index)))
}

fn is_in_sync(cluster: &ClusterState) -> bool {
    cluster.phase == NodePhase::Ready && cluster.applied_index >= cluster.commit_index
}

fn member(entry: &mut StateBuilder<'_>, member: &MemberState) {
    entry.leaf("name", &member.name);
    entry.leaf_if("incarnation", number(member.incarnation));
    entry.leaf_if("address", non_empty(&member.address));
    entry.leaf_if("site", member.site());
    entry.leaf_if("different-settings", member.harmless_differences.as_deref());
    entry.leaf("voting", truth(member.voter)).leaf("active", truth(member.active));
    entry.leaf_if("stays-learner", member.stays_learner.then_some(truth(true)));
    entry.leaf_if("witness", member.is_witness.then_some(truth(true)));
    entry.leaf("connected", truth(member.connected));
    entry.leaf_if("version", member.version.as_deref());
    entry.leaf_if("newest-feature-level", number(member.newest_feature_level.into()));
    entry.leaf_if("last-contact", member.last_contact_ms.map(|ms| ms.to_string()));
    entry.leaf_if("disk-full", member.disk_full.then_some(truth(true)));
    entry.leaf_if("offered-schema-id", member.offer.as_ref().map(|it| it.schema_id.to_string()));
    entry.leaf_list("broken-link", member.broken_links.iter().map(String::as_str));
    entry.leaf_if("refused", non_empty(&member.refused));
    if let Some(progress) = &member.progress {
        entry.container("progress", |entry| {
            entry.leaf("match-index", progress.matched.to_string());
            entry.leaf("lag", progress.lag.to_string());
            entry.leaf_if("state", non_empty(progress.state));
        });
    }
}

fn commit(entry: &mut StateBuilder<'_>, line: &HistoryLine) {
    entry.leaf("number", line.number.to_string());
    entry.leaf("revision", line.revision.to_string());
    entry.leaf_if("transaction-id", non_empty(&line.transaction));
    entry.leaf_if("user", non_empty(&line.user));
    entry.leaf_if("session-id", line.session.map(|session| session.to_string()));
    entry.leaf("time", line.at.date_and_time());
    entry.leaf_if("origin", non_empty(&line.origin));
    entry.leaf_if("comment", line.comment.as_deref());
    entry.leaf_if("confirmed-commit", line.confirmed);
}

fn phase(phase: NodePhase) -> &'static str {
    match phase {
        NodePhase::Recovering => "recovering",
        NodePhase::Joining => "joining",
        NodePhase::Syncing => "syncing",
        NodePhase::Converting => "converting",
        NodePhase::Subscribers => "subscribers",
        NodePhase::Ready => "ready",
        NodePhase::Stale => "stale",
        NodePhase::Diverged => "diverged",
        NodePhase::Unfounded => "unfounded",
        NodePhase::Unconfigured => "unconfigured",
        NodePhase::Quarantined => "quarantined",
        NodePhase::Outdated => "outdated",
        NodePhase::Stopped => "stopped",
    }
}

fn truth(value: bool) -> &'static str {
    if value { "true" } else { "false" }
}

fn non_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

fn number(number: u64) -> Option<String> {
    (number > 0).then(|| number.to_string())
}

fn identifier(number: u128) -> Option<String> {
    (number > 0).then(|| format!("{number:032x}"))
}

#[cfg(test)]
mod tests;
