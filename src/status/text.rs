//! The text and the exit status of `quorate cluster status`.

use super::advice::{Severity, advice};
use super::alarms::AlarmStatus;
use super::parts::PairStatus;
use super::state::{ClusterStatus, MemberRole, MemberStatus};
use quorate_model::base::text::table::Table;
use quorate_model::state::alarms::clocks::offset_text;
use quorate_model::state::alarms::{
    APPLICATION_AWAITED, FENCE_LIED, POLICY_NEEDS_MEMBER, SECOND_CLUSTER, duration,
};
use std::collections::BTreeMap;

/// The exit status if clients of this node are not served.
pub(crate) const NOT_SERVING: u8 = 5;

/// Returns the exit status. The values 1 to 3 are used for failures of the command itself.
pub(crate) fn exit_status(state: &ClusterStatus) -> u8 {
    match advice(state).iter().map(|line| line.severity).max() {
        None | Some(Severity::Hint) => 0,
        Some(Severity::Degraded) => 4,
        Some(Severity::NotServing) => NOT_SERVING,
    }
}

/// Returns the first advice that says why clients are not served.
pub(crate) fn why_not_serving(state: &ClusterStatus) -> Option<String> {
    // These alarms are critical, but stop no change.
    let mut state = state.clone();
    state.alarms.retain(|alarm| alarm.id != FENCE_LIED && alarm.id != SECOND_CLUSTER);

    let certain = advice(&state).into_iter().find(|line| line.severity == Severity::NotServing);
    // Only the leader knows that a member is missing, but a health check has to decide.
    let likely = state.alarms.iter().find(|alarm| alarm.id == POLICY_NEEDS_MEMBER);
    let blocking = state.alarms.iter().chain(&state.member_alarms).find(|it| it.blocks_changes);
    certain.or_else(|| likely.or(blocking).map(AlarmStatus::line)).map(|line| line.summary())
}

/// Returns the whole text.
pub(crate) fn page(state: &ClusterStatus) -> String {
    let mut text = heading(state);
    text.extend(state.pair.iter().map(PairStatus::lines));
    text.extend(state.virtual_addresses.iter().map(|it| format!("Address    {it}\n")));
    text.extend(site_lines(state).into_iter().map(|line| line + "\n"));
    if !state.members.is_empty() {
        text.push('\n');
        text.push_str(&members(state).to_string());
    }
    let advice = advice(state);
    if !advice.is_empty() {
        text.push('\n');
    }
    for line in advice {
        text.push_str(&format!("{line}\n"));
    }
    text.extend(state.device.lines().into_iter().map(|line| line + "\n"));
    text
}

/// Returns a line for each site, with its members.
pub(crate) fn site_lines(state: &ClusterStatus) -> Vec<String> {
    let mut sites = BTreeMap::<&str, Vec<&str>>::new();
    for member in &state.members {
        if let Some(site) = &member.site {
            sites.entry(site).or_default().push(&member.name);
        }
    }

    let line = |(site, names): (&str, Vec<&str>)| {
        let mark = if state.voting_site.as_deref() == Some(site) { " (voting site)" } else { "" };
        format!("Site       {site}: {}{mark}", names.join(", "))
    };
    sites.into_iter().map(line).collect()
}

fn heading(state: &ClusterStatus) -> String {
    let alone = match &*state.phase {
        "unfounded" => "none",
        "joining" => "unknown until this node has joined",
        _ => "none, this node runs alone",
    };
    let cluster = state.cluster_name.as_deref().unwrap_or(alone);
    let policy = &state.policy;
    let term = state.term.map_or_else(String::new, |term| format!(", term {term}"));
    let leader = match &state.leader {
        Some(leader) => {
            let since = state.last_leadership_change.as_ref();
            let since = since.map_or_else(String::new, |since| format!(", since {since}"));
            format!("{leader}{term}{since}")
        }
        None => format!("unknown to this node{term}"),
    };
    let revision = match &state.transactions.last_commit {
        Some(last) => format!("{}, committed at {last}", state.revision),
        None => state.revision.to_string(),
    };
    format!(
        "Cluster    {cluster}, policy {policy}\n\
         Leader     {leader}\n\
         Revision   {revision}\n\
         This node  {}\n",
        this_node(state)
    )
}

pub(crate) fn this_node(state: &ClusterStatus) -> String {
    let mut parts: Vec<String> = state.member_name.iter().chain(&state.role).cloned().collect();
    let is_awaiting = state.alarms.iter().any(|alarm| alarm.id == APPLICATION_AWAITED);
    parts.push(match &*state.phase {
        "ready" if is_awaiting => "waiting for an application".to_owned(),
        phase => phase.to_owned(),
    });

    if let Some(join) = &state.join {
        let mib = |bytes: u64| format!("{}.{}", bytes >> 20, ((bytes % (1 << 20)) * 10) >> 20);
        parts.push(format!("{} of {} MiB received", mib(join.received), mib(join.size)));
    }
    match state.log.commit_index.saturating_sub(state.log.applied_index) {
        0 if state.in_sync => parts.push("in sync".to_owned()),
        0 => {}
        behind => parts.push(format!("{behind} log entries to apply")),
    }
    if state.transactions.queue_depth > 0 {
        parts.push(format!("{} changes pending", state.transactions.queue_depth));
    }
    parts.join(", ")
}

fn members(state: &ClusterStatus) -> Table {
    let mut table = Table::new(&[
        "MEMBER",
        "ADDRESS",
        "ROLE",
        "LAST CONTACT",
        "ENTRIES BEHIND",
        "VERSION",
        "CLOCK",
    ]);
    for member in &state.members {
        table.line([
            member.name.clone(),
            member.address.clone().unwrap_or_default(),
            role(state, member).to_owned(),
            last_contact(state, member),
            behind(state, member),
            member.version.clone().unwrap_or_default(),
            member.clock_offset.map(offset_text).unwrap_or_default(),
        ]);
    }
    table
}

fn role(state: &ClusterStatus, member: &MemberStatus) -> &'static str {
    match state.role_of(member) {
        MemberRole::Leader => "leader",
        MemberRole::Voter => "voter",
        MemberRole::Witness => "witness",
        MemberRole::Learner => "learner",
    }
}

/// Returns when this node last had contact with a member, as text.
fn last_contact(state: &ClusterStatus, member: &MemberStatus) -> String {
    match member.last_contact {
        _ if is_this_node(state, member) => "this node".to_owned(),
        _ if member.refused.is_some() => "refused".to_owned(),
        Some(ms) if member.active => format!("{} ago", duration(ms)),
        Some(ms) => format!("silent for {}", duration(ms)),
        // Only the leader knows the time.
        None if member.active => "recently".to_owned(),
        None => "none".to_owned(),
    }
}

/// Returns how many log entries a member is behind the leader, as text. It is empty if this node
/// does not know.
fn behind(state: &ClusterStatus, member: &MemberStatus) -> String {
    if state.role_of(member) == MemberRole::Leader {
        return "-".to_owned();
    }
    let Some(progress) = &member.progress else { return String::new() };
    match progress.state.as_deref() {
        Some("snapshot") => format!("{}, receiving a snapshot", progress.lag),
        // A new leader knows nothing about the log of a member that has not answered.
        Some("probe") if progress.match_index == 0 && !member.active => "unknown".to_owned(),
        Some("probe") if member.active => format!("{}, comparing the logs", progress.lag),
        Some(_) | None => progress.lag.to_string(),
    }
}

/// Returns whether this node is the member.
fn is_this_node(state: &ClusterStatus, member: &MemberStatus) -> bool {
    state.member_name.as_ref() == Some(&member.name)
}
