//! The lines of `show cluster`.

use super::advice::advice_for_all;
use super::element::XmlElement;
use super::state::{ClusterStatus, ConfirmedCommitStatus, MemberRole, MemberStatus};
use super::text::site_lines;
use quorate_model::base::text::table::Table;
use quorate_model::base::time::WallTime;
use quorate_model::state::alarms::clocks::offset_text;
use quorate_model::yang::print::print_all;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Container, Tree};
use quorate_protocols::shell::grammar::words::printable;
use std::sync::Arc;

/// Returns the status in the part of `cluster-state` that a user may read, if there is such a part.
pub(crate) fn status_in(
    schema: &Arc<Schema>,
    root: Container,
    now: WallTime,
) -> Option<ClusterStatus> {
    let xml = print_all(schema, &Tree { root, ..Tree::default() });
    let state = XmlElement::parse(&xml).ok().filter(|_| !xml.is_empty())?;

    let mut status = ClusterStatus::from_xml(&state, now);
    status.is_of_this_version = true;
    Some(status)
}

/// Returns the lines, which are safe for a terminal.
pub(crate) fn lines(state: &ClusterStatus) -> Vec<String> {
    let mut text = heading(state);
    text.extend(state.pair.iter().map(|pair| pair.lines()));
    text.extend(state.confirmed_commit.iter().map(pending));
    text.extend(site_lines(state).into_iter().map(|line| line + "\n"));
    text += &format!("\n{}", members(state));

    let advice = advice_for_all(state).into_iter().map(|line| line.to_string());
    let below = Vec::from_iter(advice.chain(state.device.lines()));
    if !below.is_empty() {
        text += &format!("\n{}", below.join("\n"));
    }
    text.lines().map(|line| printable(line).into_owned()).collect()
}

fn heading(state: &ClusterStatus) -> String {
    let own = state.member_name.iter().chain(&state.role).chain([&state.phase]);
    let own = Vec::from_iter(own.filter(|it| !it.is_empty()).map(String::as_str)).join(", ");
    let values = [
        ("Cluster", state.cluster_name.clone()),
        ("Policy", Some(state.policy.clone())),
        ("Leader", state.leader.clone()),
        ("Revision", Some(state.revision.to_string())),
        ("This node", Some(own)),
        ("Address", state.virtual_addresses.clone()),
    ];

    let known = values.into_iter().filter_map(|(label, value)| Some((label, value?)));
    known.filter(|it| !it.1.is_empty()).map(|(label, it)| format!("{label:11}{it}\n")).collect()
}

fn pending(ConfirmedCommitStatus { owner, remaining_time, .. }: &ConfirmedCommitStatus) -> String {
    let [user, since] = [&owner.user, &owner.since].map(|it| it.as_deref().unwrap_or("?"));
    let left = remaining_time.map(|seconds| format!(", {seconds} s are left")).unwrap_or_default();
    format!("Pending    a commit of {user} waits for confirmation since {since}{left}\n")
}

fn members(state: &ClusterStatus) -> Table {
    let mut table =
        Table::new(&["NAME", "ADDRESS", "ROLE", "VOTING", "REACHABLE", "VERSION", "CLOCK"]);
    for member in &state.members {
        table.line([
            member.name.clone(),
            member.address.clone().unwrap_or_default(),
            role(state, member).to_owned(),
            member.voting.to_string(),
            member.active.to_string(),
            member.version.clone().unwrap_or_default(),
            member.clock_offset.map(offset_text).unwrap_or_default(),
        ]);
    }
    table
}

fn role(state: &ClusterStatus, member: &MemberStatus) -> &'static str {
    if let Some(pair) = &state.pair {
        return match pair.active.as_ref() == Some(&member.name) {
            true => "active",
            false if member.active => "standby",
            false => "unknown",
        };
    }

    match state.role_of(member) {
        MemberRole::Leader => "leader",
        MemberRole::Learner => "learner",
        MemberRole::Witness => "witness",
        MemberRole::Voter if member.active => "follower",
        // It may lead another part of the cluster.
        MemberRole::Voter => "unknown",
    }
}
