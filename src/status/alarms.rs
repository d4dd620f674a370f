//! The alarms that the agent reports, as lines of the status.

use super::advice::{Line, Severity};
use super::element::XmlElement;
use super::state::ClusterStatus;
use quorate_model::base::time::WallTime;
use quorate_model::state::alarms::{POLICY_NEEDS_MEMBER, duration, rank};
use serde::Serialize;
use std::collections::BTreeSet;

const FAILED: &str = "participant-failed";

/// The alarms whose resources are names that mean something else on each member.
const OF_OWN_RESOURCES: [&str; 18] = [
    "application-awaited",
    "application-missing",
    "application-late",
    "application-absent",
    "application-on-trial",
    "application-behind",
    "deletions-missed",
    "change-discarded",
    FAILED,
    "set-aside",
    "transport-failed",
    "certificate-expires",
    "revocation-list-invalid",
    "revocation-list-expired",
    "syslog-failed",
    "receiver-failed",
    "message-too-long",
    "clock-jumped",
];

/// An entry of the list `alarm` or `member-alarm`.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct AlarmStatus {
    /// The other member that reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    member: Option<String>,
    pub(crate) id: String,
    resource: String,
    severity: String,
    cause: String,
    detail: Option<String>,
    remedy: String,
    since: String,
    /// Seconds since the cause began. Other members do not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    age: Option<u64>,
    pub(crate) blocks_changes: bool,
}

impl AlarmStatus {
    /// Returns the alarms in a list of `cluster-state`, in the order in which operators should read them.
    pub(crate) fn all_of(state: &XmlElement, list: &str) -> Vec<Self> {
        let mut all: Vec<Self> = state.all(list).map(Self::from_xml).collect();
        all.sort_by_cached_key(|alarm| rank(&alarm.id));
        all
    }

    /// Returns the alarms of the other members. Their unapplied paths arrive a moment earlier, and a
    /// script that checks the status right after its commit must not miss these.
    pub(crate) fn for_other_members(state: &XmlElement, now: WallTime) -> Vec<Self> {
        let mut all = Self::all_of(state, "member-alarm");
        let is_foreign = |it: &&XmlElement| it.value("member") != state.value("member-name");

        for row in state.all("unapplied").filter(is_foreign) {
            let member = row.value("member").map(str::to_owned);
            let name = row.value("application").unwrap_or_default();
            let is_it = |it: &Self| it.member == member && it.resource == name && it.id == FAILED;
            if row.value("cause") == Some("failed") && !all.iter().any(is_it) {
                all.push(Self {
                    member,
                    id: FAILED.to_owned(),
                    resource: name.to_owned(),
                    severity: "major".to_owned(),
                    cause: format!("The application {name} could not apply a change."),
                    remedy: "See: quorate applications".to_owned(),
                    since: now.date_and_time(),
                    ..Self::default()
                });
            }
        }
        all
    }

    fn from_xml(entry: &XmlElement) -> Self {
        let text = |name| entry.value(name).unwrap_or_default().to_owned();
        Self {
            member: entry.value("member").map(str::to_owned),
            id: text("id"),
            resource: text("resource"),
            severity: text("severity"),
            cause: text("cause"),
            detail: entry.value("detail").map(str::to_owned),
            remedy: text("remedy"),
            since: text("since"),
            age: entry.get("age"),
            blocks_changes: entry.get("blocks-changes").unwrap_or(false),
        }
    }

    /// Returns the cause and the first step of the remedy, in one line.
    pub(crate) fn summary(&self) -> String {
        self.line().summary()
    }

    pub(super) fn line(&self) -> Line {
        let Self { id, severity, cause, detail, remedy, age, .. } = self;
        let effect = match &**severity {
            // The severity is the effect on the clients of the member that reports the alarm.
            "critical" if self.member.is_none() => Severity::NotServing,
            "minor" | "info" => Severity::Hint,
            _ => Severity::Degraded,
        };
        let text = match detail {
            Some(detail) => format!("{}: {detail}", cause.trim_end_matches('.')),
            None => cause.clone(),
        };
        if let Some(member) = &self.member {
            let label = format!("{id}, {severity}, since {}", self.since);
            let remedy: Vec<String> =
                remedy.lines().map(|it| format!("On {member}: {it}")).collect();
            return Line::new(effect, format!("{member}: {text}"))
                .remedy(remedy.join("\n"))
                .label(label);
        }
        let age = age.filter(|age| *age > 0);
        let age = age.map_or_else(|| "new".to_owned(), |age| duration(age.saturating_mul(1000)));
        Line::new(effect, text).remedy(remedy).label(format!("{id}, {severity}, {age}"))
    }
}

/// Returns a line for each alarm, and a warning if there may be alarms that this command cannot see.
pub(super) fn lines(state: &ClusterStatus) -> Vec<Line> {
    let mut lines: Vec<Line> = state.alarms.iter().map(AlarmStatus::line).collect();
    let (text, remedy) = match state.alarm_count {
        Some(count) if count <= state.alarms.len() => return lines,
        None if !state.is_of_this_version => (
            "The agent reports no alarms, because its version is older than that of this command. \
             Problems may exist that are not shown here.",
            "Restart the agent with the new version, or use the command of its own version.",
        ),
        Some(_) | None => (
            "The access rules hide alarms from this user.",
            "Run this command as root, or as a user who may read them.",
        ),
    };
    let serves = state.phase == "ready" && state.leader.is_some();
    let severity = if serves { Severity::Degraded } else { Severity::NotServing };
    lines.push(Line::new(severity, text).remedy(remedy));
    lines
}

/// Returns a line for each alarm of another member, unless an earlier line has the same subject.
pub(super) fn lines_of_members(state: &ClusterStatus) -> Vec<Line> {
    let mut subjects: BTreeSet<_> = state.alarms.iter().map(|it| (&it.id, &it.resource)).collect();
    // Only the leader can know more than this node about the silence of a member.
    let is_new = |it: &&AlarmStatus| {
        let is_known = state.alarms.iter().any(|own| own.resource == it.resource);
        it.id != "member-silent" || it.member == state.leader && !is_known
    };
    // The same goes for the members that the policy needs, and only the leader has the remedy.
    let is_separate = |it: &AlarmStatus| {
        OF_OWN_RESOURCES.contains(&&*it.id)
            || it.id == POLICY_NEEDS_MEMBER && it.member == state.leader
    };

    let all = state.member_alarms.iter().filter(is_new);
    all.filter(|it| is_separate(it) || subjects.insert((&it.id, &it.resource)))
        .map(AlarmStatus::line)
        .collect()
}
