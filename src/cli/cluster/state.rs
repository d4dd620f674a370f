//! The container `cluster-state`, as the agent reports it.

use super::alarms::AlarmStatus;
use super::applications::{ApplicationStatus, UnappliedStatus, unapplied_of};
use super::local::NodeLocalStatus;
use super::pair::PairStatus;
use crate::cli::client::{NetconfClient, XmlElement};
use anyhow::Context;
use quorate_cluster::level::PAIRS;
use quorate_model::management::failures::REASONS;
use quorate_model::management::operational::cluster::NAMESPACE;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// The state of the cluster. Commands show it, and print it as JSON.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::cli) struct ClusterStatus {
    pub(in crate::cli) cluster_name: Option<String>,
    pub(super) cluster_id: Option<String>,
    pub(in crate::cli) lineage: Option<String>,
    pub(super) policy: String,
    pub(super) read_only: bool,
    pub(in crate::cli) member_name: Option<String>,
    pub(in crate::cli) incarnation: Option<u64>,
    pub(super) boot: Option<u64>,
    pub(super) phase: String,
    pub(in crate::cli) in_sync: bool,
    pub(super) join: Option<JoinStatus>,
    pub(super) role: Option<String>,
    pub(super) voting: Option<bool>,
    pub(super) leader: Option<String>,
    pub(super) term: Option<u64>,
    pub(super) voted_for: Option<String>,
    pub(super) leadership_changes: u64,
    pub(super) last_leadership_change: Option<String>,
    pub(super) log: LogStatus,
    pub(in crate::cli) snapshot: SnapshotStatus,
    pub(super) revision: u64,
    pub(super) fallen_back_to: Option<u64>,
    pub(super) virtual_addresses: Option<String>,
    pub(in crate::cli) pair: Option<PairStatus>,
    pub(super) digest: Option<String>,
    pub(super) schema_id: Option<String>,
    pub(super) feature_level: Option<u64>,
    pub(super) access_control: Option<String>,
    pub(super) set_aside: Vec<String>,
    pub(super) node_local: NodeLocalStatus,
    pub(super) transactions: TransactionCounts,
    pub(super) reads: u64,
    pub(super) failed_changes: BTreeMap<&'static str, u64>,
    pub(super) ack_degraded: AckDegradedStatus,
    #[serde(rename = "lock")]
    pub(super) locks: Vec<LockStatus>,
    pub(in crate::cli) confirmed_commit: Option<ConfirmedCommitStatus>,
    #[serde(rename = "outgoing-voter")]
    pub(super) outgoing_voters: Vec<String>,
    #[serde(rename = "member")]
    pub(in crate::cli) members: Vec<MemberStatus>,
    #[serde(rename = "application")]
    pub(super) applications: Vec<ApplicationStatus>,
    pub(super) replicated_state: Vec<CopyStatus>,
    /// `None` if the agent is too old to report alarms.
    pub(super) alarm_count: Option<usize>,
    #[serde(rename = "alarm")]
    pub(super) alarms: Vec<AlarmStatus>,
    #[serde(rename = "member-alarm")]
    pub(super) member_alarms: Vec<AlarmStatus>,
    pub(super) unapplied: Vec<UnappliedStatus>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct JoinStatus {
    pub(super) received: u64,
    pub(super) size: u64,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct LogStatus {
    pub(super) first_index: Option<u64>,
    pub(super) last_index: u64,
    pub(super) last_term: Option<u64>,
    pub(super) commit_index: u64,
    pub(super) applied_index: u64,
    pub(super) entries: Option<u64>,
    pub(super) replicated_to_all: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(in crate::cli) struct SnapshotStatus {
    pub(in crate::cli) index: u64,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct TransactionCounts {
    pub(super) committed: u64,
    pub(super) failed: u64,
    pub(super) queue_depth: u64,
    pub(super) last_commit: Option<String>,
    pub(super) waiting_for: Vec<WaitStatus>,
}

/// The replicated state of an application.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct CopyStatus {
    member: String,
    application: String,
    /// In milliseconds.
    age: u64,
    size: u64,
}

/// A member for which a commit waits.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct WaitStatus {
    pub(super) member: String,
    pub(super) step: String,
    pub(super) application: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct AckDegradedStatus {
    pub(super) count: u64,
    pub(super) last: Option<String>,
    pub(super) missing: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct LockStatus {
    pub(super) datastore: String,
    #[serde(flatten)]
    pub(super) holder: BlockerStatus,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(in crate::cli) struct ConfirmedCommitStatus {
    #[serde(flatten)]
    pub(super) owner: BlockerStatus,
    pub(super) persistent: bool,
    /// In seconds.
    #[serde(rename = "remaining-time")]
    pub(super) remaining_time: Option<u64>,
}

/// A session that keeps others from changing the configuration.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct BlockerStatus {
    pub(super) session_id: u64,
    pub(super) user: Option<String>,
    pub(super) member: Option<String>,
    pub(super) since: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::cli) struct MemberStatus {
    pub(super) name: String,
    pub(super) incarnation: Option<u64>,
    pub(super) address: Option<String>,
    pub(super) site: Option<String>,
    pub(super) different_settings: Option<String>,
    pub(super) voting: bool,
    pub(super) stays_learner: bool,
    pub(super) witness: bool,
    pub(super) active: bool,
    pub(super) connected: bool,
    pub(super) version: Option<String>,
    pub(super) newest_feature_level: Option<u64>,
    /// The milliseconds by which its clock is ahead of that of this node.
    pub(super) clock_offset: Option<i64>,
    /// The time since the last contact, in milliseconds.
    pub(super) last_contact: Option<u64>,
    pub(super) disk_full: bool,
    #[serde(rename = "broken-link")]
    pub(super) broken_links: Vec<String>,
    pub(super) refused: Option<String>,
    pub(super) progress: Option<ReplicationStatus>,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct ReplicationStatus {
    pub(super) match_index: u64,
    pub(super) lag: u64,
    pub(super) state: Option<String>,
}

/// Returns whether the files of this node have other models than those in force.
pub(in crate::cli) fn has_other_models(
    client: &mut NetconfClient,
    own: &ClusterStatus,
) -> anyhow::Result<bool> {
    let state = read(client, "member")?;
    let mut members = state.iter().flat_map(|state| state.all("member"));
    let member = members.find(|member| member.value("name") == own.member_name.as_deref());
    Ok(member.is_some_and(|member| member.value("offered-schema-id").is_some()))
}

/// Reads `cluster-state`, or only the child `part` of it if that is not empty. Returns `None` if
/// there is no such data.
pub(super) fn read(client: &mut NetconfClient, part: &str) -> anyhow::Result<Option<XmlElement>> {
    let reply = get(client, "cluster-state", part)?;
    Ok(reply.child("data").and_then(|data| data.all("cluster-state").next()).cloned())
}

/// Returns the cause of an alarm with this id, if the node has one.
pub(in crate::cli) fn alarm_cause(
    client: &mut NetconfClient,
    id: &str,
) -> anyhow::Result<Option<String>> {
    let Some(state) = read(client, "alarm")? else { return Ok(None) };
    let alarm = state.all("alarm").find(|alarm| alarm.value("id") == Some(id));
    Ok(alarm.and_then(|alarm| alarm.value("cause")).map(str::to_owned))
}

/// Reads the whole state.
pub(in crate::cli) fn status(client: &mut NetconfClient) -> anyhow::Result<ClusterStatus> {
    Ok(ClusterStatus::of(&read(client, "")?.context("the agent has no cluster-state")?))
}

/// Reads the whole state as another member knows it.
pub(super) fn status_of_member(
    client: &mut NetconfClient,
    name: &str,
) -> anyhow::Result<ClusterStatus> {
    let reply = client.request(|writer| {
        writer.declare("qc", NAMESPACE).attribute("qc:member", name);
        writer.start("get").start("filter").attribute("type", "subtree");
        writer.start("cluster-state").default_namespace(NAMESPACE);
        writer.end("cluster-state").end("filter").end("get");
    })?;

    let state = reply.child("data").and_then(|data| data.child("cluster-state"));
    Ok(ClusterStatus::of(state.context("it has no cluster-state")?))
}

/// Returns the reply to a `<get>` of a container of the module quorate-cluster.
pub(super) fn get(
    client: &mut NetconfClient,
    container: &str,
    part: &str,
) -> anyhow::Result<XmlElement> {
    client.request(|writer| {
        writer.start("get").start("filter").attribute("type", "subtree");
        writer.start(container).default_namespace(NAMESPACE);
        if !part.is_empty() {
            writer.empty(part);
        }
        writer.end(container).end("filter").end("get");
    })
}

impl ClusterStatus {
    /// Returns whether the node has no data, and waits for `init` or a join.
    pub(in crate::cli) fn is_unfounded(&self) -> bool {
        self.phase == "unfounded"
    }

    /// Returns whether the rules of a pair apply.
    pub(super) fn is_pair(&self) -> bool {
        let has_level = self.feature_level >= Some(u64::from(PAIRS.0));
        self.pair.is_some() && has_level && self.members.len() <= 2
    }

    /// Returns the address where the other members reach this node.
    pub(super) fn own_address(&self) -> Option<&str> {
        let own =
            self.members.iter().find(|member| Some(&member.name) == self.member_name.as_ref());
        own.and_then(|own| own.address.as_deref())
    }

    pub(super) fn of(state: &XmlElement) -> Self {
        let text = |name| state.value(name).map(str::to_owned);
        let counted = |name| state.get(name).unwrap_or(0);
        Self {
            cluster_name: text("cluster-name"),
            cluster_id: text("cluster-id"),
            lineage: text("lineage"),
            policy: text("policy").unwrap_or_default(),
            read_only: state.get("read-only").unwrap_or(false),
            member_name: text("member-name"),
            incarnation: state.get("incarnation"),
            boot: state.get("boot"),
            phase: text("phase").unwrap_or_default(),
            in_sync: state.get("in-sync").unwrap_or(false),
            join: state.child("join").map(JoinStatus::of),
            role: text("role"),
            voting: state.get("voting"),
            leader: text("leader"),
            term: state.get("term"),
            voted_for: text("voted-for"),
            leadership_changes: counted("leadership-changes"),
            last_leadership_change: text("last-leadership-change"),
            log: state.child("log").map(LogStatus::of).unwrap_or_default(),
            snapshot: state.child("snapshot").map(SnapshotStatus::of).unwrap_or_default(),
            revision: counted("revision"),
            virtual_addresses: state.get("virtual-addresses"),
            fallen_back_to: state.get("fallen-back-to"),
            pair: state.child("pair").map(PairStatus::of),
            digest: text("digest"),
            schema_id: text("schema-id"),
            feature_level: state.get("feature-level"),
            access_control: text("access-control"),
            node_local: state.child("node-local").map(NodeLocalStatus::of).unwrap_or_default(),
            set_aside: state.all("set-aside").map(|file| file.text().to_owned()).collect(),
            transactions: state
                .child("transactions")
                .map(TransactionCounts::of)
                .unwrap_or_default(),
            reads: counted("reads"),
            failed_changes: state
                .all("failed-changes")
                .flat_map(|counts| REASONS.map(|reason| (reason, number(counts, reason))))
                .collect(),
            ack_degraded: state
                .child("ack-degraded")
                .map(AckDegradedStatus::of)
                .unwrap_or_default(),
            locks: state.all("lock").map(LockStatus::of).collect(),
            confirmed_commit: state.child("confirmed-commit").map(ConfirmedCommitStatus::of),
            outgoing_voters: (state.all("outgoing-voter"))
                .map(|name| name.text().to_owned())
                .collect(),
            members: state.all("member").map(MemberStatus::of).collect(),
            applications: state.all("application").map(ApplicationStatus::of).collect(),
            replicated_state: state.all("replicated-state").map(CopyStatus::of).collect(),
            alarm_count: state.get("alarm-count"),
            alarms: AlarmStatus::all_of(state, "alarm"),
            member_alarms: AlarmStatus::of_members(state),
            unapplied: unapplied_of(state),
        }
    }
}

impl JoinStatus {
    fn of(join: &XmlElement) -> Self {
        Self { received: number(join, "received"), size: number(join, "size") }
    }
}

impl LogStatus {
    fn of(log: &XmlElement) -> Self {
        Self {
            first_index: log.get("first-index"),
            last_index: number(log, "last-index"),
            last_term: log.get("last-term"),
            commit_index: number(log, "commit-index"),
            applied_index: number(log, "applied-index"),
            entries: log.get("entries"),
            replicated_to_all: log.get("replicated-to-all"),
        }
    }
}

impl SnapshotStatus {
    fn of(snapshot: &XmlElement) -> Self {
        Self { index: number(snapshot, "index") }
    }
}

impl TransactionCounts {
    fn of(transactions: &XmlElement) -> Self {
        Self {
            committed: number(transactions, "committed"),
            failed: number(transactions, "failed"),
            queue_depth: number(transactions, "queue-depth"),
            last_commit: transactions.value("last-commit").map(str::to_owned),
            waiting_for: transactions.all("waiting-for").map(WaitStatus::of).collect(),
        }
    }
}

impl CopyStatus {
    fn of(copy: &XmlElement) -> Self {
        let text = |name| copy.value(name).unwrap_or_default().to_owned();
        let (age, size) = (number(copy, "age"), number(copy, "size"));
        Self { member: text("member"), application: text("application"), age, size }
    }
}

impl WaitStatus {
    fn of(wait: &XmlElement) -> Self {
        let text = |name| wait.value(name).map(str::to_owned);
        Self {
            member: text("member").unwrap_or_default(),
            step: text("step").unwrap_or_default(),
            application: text("application"),
        }
    }
}

impl AckDegradedStatus {
    fn of(degraded: &XmlElement) -> Self {
        let missing = degraded.all("missing").map(|name| name.text().to_owned());
        Self {
            count: number(degraded, "count"),
            last: degraded.value("last").map(str::to_owned),
            missing: missing.collect(),
        }
    }
}

impl LockStatus {
    fn of(lock: &XmlElement) -> Self {
        let datastore = lock.value("datastore").unwrap_or_default().to_owned();
        Self { datastore, holder: BlockerStatus::of(lock) }
    }
}

impl ConfirmedCommitStatus {
    fn of(commit: &XmlElement) -> Self {
        let persistent = commit.get("persistent").unwrap_or(false);
        Self {
            owner: BlockerStatus::of(commit),
            persistent,
            remaining_time: commit.get("remaining-time"),
        }
    }
}

impl BlockerStatus {
    fn of(blocker: &XmlElement) -> Self {
        let text = |name| blocker.value(name).map(str::to_owned);
        Self {
            session_id: number(blocker, "session-id"),
            user: text("user"),
            member: text("member"),
            since: text("since"),
        }
    }
}

impl fmt::Display for BlockerStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Session {}", self.session_id)?;
        self.user.iter().try_for_each(|user| write!(f, " of user {user}"))?;
        self.member.iter().try_for_each(|member| write!(f, " on member {member}"))
    }
}

impl MemberStatus {
    fn of(member: &XmlElement) -> Self {
        Self {
            name: member.value("name").unwrap_or_default().to_owned(),
            incarnation: member.get("incarnation"),
            address: member.value("address").map(str::to_owned),
            site: member.get("site"),
            different_settings: member.get("different-settings"),
            voting: member.get("voting").unwrap_or(false),
            stays_learner: member.get("stays-learner").unwrap_or(false),
            witness: member.get("witness").unwrap_or(false),
            version: member.value("version").map(str::to_owned),
            newest_feature_level: member.get("newest-feature-level"),
            clock_offset: member.get("clock-offset"),
            active: member.get("active").unwrap_or(false),
            connected: member.get("connected").unwrap_or(false),
            last_contact: member.get("last-contact"),
            disk_full: member.get("disk-full").unwrap_or(false),
            broken_links: member.all("broken-link").map(|name| name.text().to_owned()).collect(),
            refused: member.value("refused").map(str::to_owned),
            progress: member.child("progress").map(|progress| ReplicationStatus {
                match_index: number(progress, "match-index"),
                lag: number(progress, "lag"),
                state: progress.value("state").map(str::to_owned),
            }),
        }
    }
}

fn number(parent: &XmlElement, name: &str) -> u64 {
    parent.get(name).unwrap_or(0)
}
