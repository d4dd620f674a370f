//! The alarms of a node: everything that needs the attention of an operator.
//!
//! `alarms` derives them from the state alone, for `cluster-state`, the metrics, the log and the
//! notification `alarm`. An alarm states only facts that this node knows. Its remedy names a command
//! only if a test has run the command in this situation (`netconf-tests/alarms.rs` checks this).

mod applications;
pub mod clocks;
mod members;
mod models;
mod node;
mod pair;
#[cfg(any(test, feature = "testing"))]
pub mod samples;
mod seeds;
pub mod subscriptions;
pub mod syslog;
#[cfg(test)]
mod tests;
pub mod tracker;
pub mod transports;
mod validators;

use super::view::{ApplicationState, ClusterState};

/// A cause that needs attention, and the way to end it.
///
/// Invariant: only `detail` can contain configuration data, or texts of applications.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeAlarm {
    pub id: &'static str,
    /// The member, link, application or file that is affected, or `cluster`.
    pub resource: String,
    pub severity: AlarmSeverity,
    pub cause: String,
    /// The error behind the cause. Not everybody may read it.
    pub(crate) detail: Option<String>,
    /// One line for each step or alternative. A command is at the end of its line.
    pub remedy: String,
    /// True if the cause stops changes that are made through any member, at least those of some data.
    pub(crate) blocks_changes: bool,
}

/// The effect of an alarm on the clients of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AlarmSeverity {
    /// Nothing is wrong, but an operator has something to do.
    Info,
    /// Clients are not affected.
    Minor,
    /// Clients are served, but something needs attention.
    Major,
    /// Clients cannot change the configuration, or cannot even read it, or may lose their changes.
    Critical,
}

/// The id of the alarm about members that the policy fully-synchronous needs.
pub const POLICY_NEEDS_MEMBER: &str = "policy-needs-member";

/// The id of the alarm about an application that is needed and does not work.
pub const APPLICATION_MISSING: &str = "application-missing";
/// The id of the alarm about a validator that no member can ask.
pub const VALIDATOR_MISSING: &str = "validator-missing";
/// The id of the alarm for an application that follows a converted copy.
pub const APPLICATION_ON_TRIAL: &str = "application-on-trial";

/// The id of the alarm of a starting member that is not ready without an application.
pub const APPLICATION_AWAITED: &str = "application-awaited";

/// The id of the alarm of a member that avoids holding the virtual addresses.
pub const UNATTENDED: &str = "unattended";

/// The id of the alarm about a card that has survived a fence.
pub const FENCE_LIED: &str = "fence-lied";

/// The id of the alarm about two lineages that have met.
pub const SECOND_CLUSTER: &str = "second-cluster";

/// The ids of all alarms, in the order in which operators should read them.
pub(crate) const ALARM_IDS: &[&str] = &[
    "stopped",
    "second-cluster",
    "fence-lied",
    "quarantined",
    "diverged",
    "converting",
    "catching-up",
    "joining",
    "unconfigured",
    "starting",
    "no-data",
    "outdated",
    "set-aside",
    "models-blocked",
    "access-needs-repair",
    "access-locked-out",
    "access-disabled",
    "no-majority",
    "no-leader",
    "address-unheld",
    "fence-failed",
    "lone-start",
    "no-partner",
    "no-failover",
    "fallen-back",
    "provisional-change",
    "provisional-taken-back",
    "not-sound",
    "read-only",
    "disk-full",
    "memory-full",
    "application-missing",
    "validator-missing",
    "application-released",
    "application-awaited",
    "application-late",
    "participant-failed",
    "change-discarded",
    "application-behind",
    "application-absent",
    "application-on-trial",
    "deletions-missed",
    "member-refused",
    "link-broken",
    "member-silent",
    "last-majority",
    "too-few-voters",
    "majority-needs-snapshot",
    "policy-needs-member",
    "member-behind",
    "settings-differ",
    "models-differ",
    "unattended",
    "transport-failed",
    "certificate-expires",
    "revocation-list-invalid",
    "revocation-list-expired",
    "syslog-failed",
    "subscription-invalid",
    "receiver-failed",
    "disk-slow",
    "thread-slow",
    "clock-jumped",
    "event-times-ahead",
    "message-too-long",
    "level-can-rise",
];

/// The resource of alarms that concern all members.
const CLUSTER: &str = "cluster";

/// Returns the alarms whose causes exist in this state, in the order of `ALARM_IDS`. No two of them
/// have the same id and resource.
pub fn alarms(cluster: &ClusterState, applications: &[ApplicationState]) -> Vec<NodeAlarm> {
    let mut all = node::alarms(cluster);
    all.extend(members::alarms(cluster));
    all.extend(pair::alarms(cluster));
    all.extend(seeds::alarms(cluster));
    all.extend(applications::alarms(cluster, applications));
    all.extend(validators::alarms(cluster, applications));
    all.sort_by(|one, other| (rank(one.id), &one.resource).cmp(&(rank(other.id), &other.resource)));
    all.dedup_by(|one, other| one.id == other.id && one.resource == other.resource);
    all
}

/// Returns the place of an id in `ALARM_IDS`. An id of a later version comes last.
pub fn rank(id: &str) -> usize {
    ALARM_IDS.iter().position(|known| *known == id).unwrap_or(ALARM_IDS.len())
}

/// Returns milliseconds as text, in a unit that suits their number.
pub fn duration(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        1000..120_000 => format!("{} s", ms / 1000),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        _ => format!("{} h", ms / 3_600_000),
    }
}

impl AlarmSeverity {
    /// Returns the value of the leaf `severity`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Minor => "minor",
            Self::Major => "major",
            Self::Critical => "critical",
        }
    }

    /// Returns an alarm of this severity.
    fn alarm(
        self,
        id: &'static str,
        resource: &str,
        cause: impl Into<String>,
        remedy: impl Into<String>,
    ) -> NodeAlarm {
        let (resource, cause, remedy) = (resource.to_owned(), cause.into(), remedy.into());
        NodeAlarm {
            id,
            resource,
            severity: self,
            cause,
            detail: None,
            remedy,
            blocks_changes: false,
        }
    }
}
