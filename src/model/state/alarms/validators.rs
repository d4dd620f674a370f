//! Alarms about validators that no member can ask, and about released applications.

use super::AlarmSeverity::Major;
use super::{NodeAlarm, VALIDATOR_MISSING};
use crate::base::cluster::validators::{ValidatorState, release_command};
use crate::state::view::{ApplicationPresence, ApplicationState, ClusterState};
use std::collections::BTreeMap;

pub(super) fn alarms(state: &ClusterState, applications: &[ApplicationState]) -> Vec<NodeAlarm> {
    let missing = members_by_name(state, |copy| is_missing(state, applications, copy));
    let released = members_by_name(state, |copy| copy.is_required && copy.is_released);

    let missing = missing.iter().map(|(name, members)| missing_alarm(state, name, members));
    let released = released.iter().map(|(name, members)| released_alarm(state, name, members));
    missing.chain(released).collect()
}

/// Returns whether changes are refused because an application cannot check them on any member.
pub(super) fn stops_changes(
    state: &ClusterState,
    applications: &[ApplicationState],
    name: &str,
) -> bool {
    state.validators.iter().any(|copy| copy.name == name && is_missing(state, applications, copy))
}

fn is_missing(
    state: &ClusterState,
    applications: &[ApplicationState],
    copy: &ValidatorState,
) -> bool {
    // Without a leader, no application can begin to validate. A required one has an alarm of its own.
    let is_needed = copy.is_known && !copy.is_released && state.leader.is_some();
    let is_reported = copy.is_required && is_running(state, &copy.member);
    is_needed && !is_reported && !can_validate(state, applications, &copy.name)
}

fn is_running(state: &ClusterState, member: &str) -> bool {
    member == state.node_name
        || state.members.iter().any(|other| other.name == member && other.connected)
}

/// Returns whether some member has a copy that validates, or is about to.
fn can_validate(state: &ClusterState, applications: &[ApplicationState], name: &str) -> bool {
    use ApplicationPresence::{Present, Starting};
    let own = applications.iter().find(|application| {
        application.name == name && application.is_validator && application.trial.is_none()
    });
    if own.is_some_and(|application| matches!(application.presence, Present | Starting)) {
        return true;
    }

    let mut others =
        state.members.iter().filter(|member| member.connected && member.name != state.node_name);
    others.any(|member| {
        let mut reports = state.member_applications.iter();
        let report = reports.find(|(of, report)| *of == member.name && report.name == name);
        let is_known = |copy: &ValidatorState| copy.member == member.name && copy.name == name;
        match report {
            Some((_, report)) if report.is_out => false,
            Some((_, report)) if !report.checks.is_empty() => true,
            Some(_) | None => state.validators.iter().any(is_known),
        }
    })
}

fn members_by_name(
    state: &ClusterState,
    is_wanted: impl Fn(&ValidatorState) -> bool,
) -> BTreeMap<&str, Vec<&str>> {
    let mut members: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for copy in state.validators.iter().filter(|copy| is_wanted(copy)) {
        members.entry(&copy.name).or_default().push(&copy.member);
    }
    members
}

fn on_members(state: &ClusterState, members: &[&str]) -> String {
    if state.members.len() > 1 { format!(" on {}", members.join(", ")) } else { String::new() }
}

fn missing_alarm(state: &ClusterState, name: &str, members: &[&str]) -> NodeAlarm {
    let cause = format!(
        "The application {name}{} cannot check changes, so those of its paths are refused.",
        on_members(state, members)
    );
    let is_own = members.contains(&&*state.node_name);
    let elsewhere = if is_own { String::new() } else { on_members(state, members) };
    let remedy = format!(
        "Get it to work. See{elsewhere}: quorate applications\nTo go on without its checks: {}",
        release_command(name)
    );
    NodeAlarm { blocks_changes: true, ..Major.alarm(VALIDATOR_MISSING, name, cause, remedy) }
}

fn released_alarm(state: &ClusterState, name: &str, members: &[&str]) -> NodeAlarm {
    let cause = format!(
        "The required application {name}{} is released, so its data can change without it.",
        on_members(state, members)
    );
    let remedy =
        "Get it to work. The alarm ends when it has handled a change, or has run for ten minutes.";
    Major.alarm("application-released", name, cause, remedy)
}
