//! The container `cluster-state`, as the agent reports it. A test requires a field for each leaf.

use super::alarms::AlarmStatus;
use super::element::XmlElement;
use super::parts::{ApplicationStatus, NodeLocalStatus, PairStatus, UnappliedStatus, unapplied_of};
use quorate_model::base::time::WallTime;
use quorate_model::state::view::failed_changes::REASONS;
use quorate_protocols::shell::output::alarms::DeviceAlarms;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// The state of the cluster. Commands show it, and print it as JSON.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct ClusterStatus {
    pub(crate) cluster_name: Option<String>,
    pub(crate) cluster_id: Option<String>,
    pub(crate) lineage: Option<String>,
    pub(crate) policy: String,
    pub(crate) read_only: bool,
    pub(crate) voting_site: Option<String>,
    pub(crate) member_name: Option<String>,
    pub(crate) incarnation: Option<u64>,
    pub(crate) boot: Option<u64>,
    pub(crate) phase: String,
    pub(crate) in_sync: bool,
    pub(crate) join: Option<JoinStatus>,
    pub(crate) role: Option<String>,
    pub(crate) voting: Option<bool>,
    pub(crate) leader: Option<String>,
    pub(crate) term: Option<u64>,
    pub(crate) voted_for: Option<String>,
    pub(crate) leadership_changes: u64,
    pub(crate) last_leadership_change: Option<String>,
    pub(crate) log: LogStatus,
    pub(crate) snapshot: SnapshotStatus,
    pub(crate) revision: u64,
    pub(crate) fallen_back_to: Option<u64>,
    pub(crate) virtual_addresses: Option<String>,
    pub(crate) pair: Option<PairStatus>,
    pub(crate) digest: Option<String>,
    pub(crate) schema_id: Option<String>,
    pub(crate) feature_level: Option<u64>,
    pub(crate) access_control: Option<String>,
    pub(crate) set_aside: Vec<String>,
    pub(crate) node_local: NodeLocalStatus,
    pub(crate) transactions: TransactionCounts,
    pub(crate) reads: u64,
    pub(crate) failed_changes: BTreeMap<&'static str, u64>,
    pub(crate) ack_degraded: AckDegradedStatus,
    #[serde(rename = "lock")]
    pub(crate) locks: Vec<LockStatus>,
    pub(crate) confirmed_commit: Option<ConfirmedCommitStatus>,
    pub(crate) candidate_changes: Option<CandidateChangesStatus>,
    #[serde(rename = "outgoing-voter")]
    pub(crate) outgoing_voters: Vec<String>,
    #[serde(rename = "member")]
    pub(crate) members: Vec<MemberStatus>,
    #[serde(rename = "application")]
    pub(crate) applications: Vec<ApplicationStatus>,
    pub(crate) replicated_state: Vec<CopyStatus>,
    /// `None` if the agent is too old to report alarms.
    pub(crate) alarm_count: Option<usize>,
    #[serde(rename = "alarm")]
    pub(crate) alarms: Vec<AlarmStatus>,
    #[serde(rename = "member-alarm")]
    pub(crate) member_alarms: Vec<AlarmStatus>,
    pub(crate) unapplied: Vec<UnappliedStatus>,
    pub(super) https_address: Vec<String>,
    pub(super) publisher_id: Option<u32>,
    pub(super) host_key: Vec<String>,
    pub(super) call_home_target: Vec<CallHomeStatus>,
    /// They are not a part of `cluster-state`, and do not change the exit status.
    #[serde(flatten)]
    pub(crate) device: DeviceAlarms,
    /// True if the agent is known to have every leaf, so that only an access rule can hide one.
    #[serde(skip)]
    pub(super) is_of_this_version: bool,
}

/// The part that a member has in the decisions of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberRole {
    Leader,
    Voter,
    /// A voter that never leads.
    Witness,
    Learner,
}

/// A manager that an application has asked this node to call.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct CallHomeStatus {
    application: Option<String>,
    address: Option<String>,
    transport: Option<String>,
    status: Option<String>,
    failures: u64,
    last_error: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct JoinStatus {
    pub(crate) received: u64,
    pub(crate) size: u64,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct LogStatus {
    pub(crate) first_index: Option<u64>,
    pub(crate) last_index: u64,
    pub(crate) last_term: Option<u64>,
    pub(crate) commit_index: u64,
    pub(crate) applied_index: u64,
    pub(crate) entries: Option<u64>,
    pub(crate) replicated_to_all: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct SnapshotStatus {
    pub(crate) index: u64,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct TransactionCounts {
    pub(crate) committed: u64,
    pub(crate) failed: u64,
    pub(crate) queue_depth: u64,
    pub(crate) last_commit: Option<String>,
    pub(crate) waiting_for: Vec<WaitStatus>,
}

/// The replicated state of an application.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct CopyStatus {
    member: String,
    application: String,
    /// In milliseconds.
    age: u64,
    size: u64,
}

/// A member for which a commit waits.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct WaitStatus {
    pub(crate) member: String,
    pub(crate) step: String,
    pub(crate) application: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct AckDegradedStatus {
    pub(crate) count: u64,
    pub(crate) last: Option<String>,
    pub(crate) missing: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct LockStatus {
    pub(crate) datastore: String,
    #[serde(flatten)]
    pub(crate) holder: BlockerStatus,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct ConfirmedCommitStatus {
    #[serde(flatten)]
    pub(crate) owner: BlockerStatus,
    pub(crate) persistent: bool,
    /// In seconds.
    #[serde(rename = "remaining-time")]
    pub(crate) remaining_time: Option<u64>,
}

/// The first edit in the candidate.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct CandidateChangesStatus {
    /// `None` below feature level 22.
    #[serde(flatten)]
    pub(crate) editor: Option<BlockerStatus>,
    /// In seconds.
    pub(crate) age: Option<u64>,
    pub(crate) sessions: Option<u64>,
    #[serde(rename = "node-local-data-of")]
    pub(crate) local_member: Option<String>,
}

/// A session that keeps others from changing the configuration.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct BlockerStatus {
    pub(crate) session_id: u64,
    pub(crate) user: Option<String>,
    pub(crate) member: Option<String>,
    pub(crate) since: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct MemberStatus {
    pub(crate) name: String,
    pub(crate) incarnation: Option<u64>,
    pub(crate) address: Option<String>,
    pub(crate) site: Option<String>,
    pub(crate) different_settings: Option<String>,
    pub(crate) voting: bool,
    pub(crate) stays_learner: bool,
    pub(crate) witness: bool,
    pub(crate) active: bool,
    pub(crate) connected: bool,
    pub(crate) version: Option<String>,
    pub(crate) newest_feature_level: Option<u64>,
    /// The milliseconds by which its clock is ahead of that of this node.
    pub(crate) clock_offset: Option<i64>,
    /// The time since the last contact, in milliseconds.
    pub(crate) last_contact: Option<u64>,
    pub(crate) disk_full: bool,
    #[serde(rename = "broken-link")]
    pub(crate) broken_links: Vec<String>,
    pub(crate) refused: Option<String>,
    offered_schema_id: Option<String>,
    pub(crate) progress: Option<ReplicationStatus>,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct ReplicationStatus {
    pub(crate) match_index: u64,
    pub(crate) lag: u64,
    pub(crate) state: Option<String>,
}

impl ClusterStatus {
    /// Returns whether the node has no data, and waits for `init` or a join.
    pub(crate) fn is_unfounded(&self) -> bool {
        self.phase == "unfounded"
    }

    /// Returns whether the rules of a pair apply.
    pub(crate) fn is_pair(&self) -> bool {
        self.pair.is_some() && self.members.len() <= 2
    }

    /// Returns the address where the other members reach this node.
    pub(crate) fn own_address(&self) -> Option<&str> {
        let own =
            self.members.iter().find(|member| Some(&member.name) == self.member_name.as_ref());
        own.and_then(|own| own.address.as_deref())
    }

    /// Returns the state with the alarms of the device.
    pub(crate) fn with_device(self, device: DeviceAlarms) -> Self {
        Self { device, ..self }
    }

    /// Returns the role of a member. Each command has its own words for it.
    pub(crate) fn role_of(&self, member: &MemberStatus) -> MemberRole {
        if self.leader.as_ref() == Some(&member.name) {
            MemberRole::Leader
        } else if !member.voting {
            MemberRole::Learner
        } else if member.witness {
            MemberRole::Witness
        } else {
            MemberRole::Voter
        }
    }

    /// Returns the state that the agent has reported at `now`.
    pub(crate) fn from_xml(state: &XmlElement, now: WallTime) -> Self {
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
            join: state.child("join").map(JoinStatus::from_xml),
            role: text("role"),
            voting: state.get("voting"),
            leader: text("leader"),
            term: state.get("term"),
            voting_site: text("voting-site"),
            voted_for: text("voted-for"),
            leadership_changes: counted("leadership-changes"),
            last_leadership_change: text("last-leadership-change"),
            log: state.child("log").map(LogStatus::from_xml).unwrap_or_default(),
            snapshot: state.child("snapshot").map(SnapshotStatus::from_xml).unwrap_or_default(),
            revision: counted("revision"),
            virtual_addresses: state.get("virtual-addresses"),
            fallen_back_to: state.get("fallen-back-to"),
            pair: state.child("pair").map(PairStatus::from_xml),
            digest: text("digest"),
            schema_id: text("schema-id"),
            feature_level: state.get("feature-level"),
            access_control: text("access-control"),
            node_local: state
                .child("node-local")
                .map(NodeLocalStatus::from_xml)
                .unwrap_or_default(),
            set_aside: state.texts("set-aside"),
            transactions: state
                .child("transactions")
                .map(TransactionCounts::from_xml)
                .unwrap_or_default(),
            reads: counted("reads"),
            failed_changes: state
                .all("failed-changes")
                .flat_map(|counts| REASONS.map(|reason| (reason, number(counts, reason))))
                .collect(),
            ack_degraded: state
                .child("ack-degraded")
                .map(AckDegradedStatus::from_xml)
                .unwrap_or_default(),
            locks: state.all("lock").map(LockStatus::from_xml).collect(),
            confirmed_commit: state.child("confirmed-commit").map(ConfirmedCommitStatus::from_xml),
            candidate_changes: state
                .child("candidate-changes")
                .map(CandidateChangesStatus::from_xml),
            outgoing_voters: state.texts("outgoing-voter"),
            members: state.all("member").map(MemberStatus::from_xml).collect(),
            applications: state.all("application").map(ApplicationStatus::from_xml).collect(),
            replicated_state: state.all("replicated-state").map(CopyStatus::from_xml).collect(),
            alarm_count: state.get("alarm-count"),
            alarms: AlarmStatus::all_of(state, "alarm"),
            member_alarms: AlarmStatus::for_other_members(state, now),
            unapplied: unapplied_of(state),
            https_address: state.texts("https-address"),
            publisher_id: state.get("publisher-id"),
            host_key: state.texts("host-key"),
            call_home_target: state.all("call-home-target").map(CallHomeStatus::from_xml).collect(),
            device: DeviceAlarms::default(),
            is_of_this_version: false,
        }
    }
}

impl CallHomeStatus {
    fn from_xml(target: &XmlElement) -> Self {
        Self {
            application: target.get("application"),
            address: target.get("address"),
            transport: target.get("transport"),
            status: target.get("status"),
            failures: number(target, "failures"),
            last_error: target.get("last-error"),
        }
    }
}

impl JoinStatus {
    fn from_xml(join: &XmlElement) -> Self {
        Self { received: number(join, "received"), size: number(join, "size") }
    }
}

impl LogStatus {
    fn from_xml(log: &XmlElement) -> Self {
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
    fn from_xml(snapshot: &XmlElement) -> Self {
        Self { index: number(snapshot, "index") }
    }
}

impl TransactionCounts {
    fn from_xml(transactions: &XmlElement) -> Self {
        Self {
            committed: number(transactions, "committed"),
            failed: number(transactions, "failed"),
            queue_depth: number(transactions, "queue-depth"),
            last_commit: transactions.value("last-commit").map(str::to_owned),
            waiting_for: transactions.all("waiting-for").map(WaitStatus::from_xml).collect(),
        }
    }
}

impl CopyStatus {
    fn from_xml(copy: &XmlElement) -> Self {
        let text = |name| copy.value(name).unwrap_or_default().to_owned();
        let (age, size) = (number(copy, "age"), number(copy, "size"));
        Self { member: text("member"), application: text("application"), age, size }
    }
}

impl WaitStatus {
    fn from_xml(wait: &XmlElement) -> Self {
        let text = |name| wait.value(name).map(str::to_owned);
        Self {
            member: text("member").unwrap_or_default(),
            step: text("step").unwrap_or_default(),
            application: text("application"),
        }
    }
}

impl AckDegradedStatus {
    fn from_xml(degraded: &XmlElement) -> Self {
        let missing = degraded.all("missing").map(|name| name.text().to_owned());
        Self {
            count: number(degraded, "count"),
            last: degraded.value("last").map(str::to_owned),
            missing: missing.collect(),
        }
    }
}

impl LockStatus {
    fn from_xml(lock: &XmlElement) -> Self {
        let datastore = lock.value("datastore").unwrap_or_default().to_owned();
        Self { datastore, holder: BlockerStatus::from_xml(lock) }
    }
}

impl ConfirmedCommitStatus {
    fn from_xml(commit: &XmlElement) -> Self {
        let persistent = commit.get("persistent").unwrap_or(false);
        Self {
            owner: BlockerStatus::from_xml(commit),
            persistent,
            remaining_time: commit.get("remaining-time"),
        }
    }
}

impl CandidateChangesStatus {
    fn from_xml(changes: &XmlElement) -> Self {
        let editor = changes.child("session-id").map(|_| BlockerStatus::from_xml(changes));
        Self {
            editor,
            age: changes.get("age"),
            sessions: changes.get("sessions"),
            local_member: changes.get("node-local-data-of"),
        }
    }
}

impl BlockerStatus {
    fn from_xml(blocker: &XmlElement) -> Self {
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
    fn from_xml(member: &XmlElement) -> Self {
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
            offered_schema_id: member.get("offered-schema-id"),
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
