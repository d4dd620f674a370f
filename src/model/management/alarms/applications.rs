//! Alarms about applications that are away, or that could not apply a change.

use super::AlarmSeverity::{Major, Minor};
use super::members::is_this_node;
use super::{APPLICATION_AWAITED, APPLICATION_MISSING, NodeAlarm};
use crate::management::view::{ApplicationPresence, ApplicationState, ClusterState, NodePhase};

const SEE: &str = "See: quorate applications";

pub(super) fn alarms(state: &ClusterState, applications: &[ApplicationState]) -> Vec<NodeAlarm> {
    // Changes pass a member that is cut off, or whose disk is full.
    let is_full = state.members.iter().any(|it| is_this_node(state, it) && it.disk_full);
    let is_out = matches!(state.phase, NodePhase::Joining | NodePhase::Diverged);
    let is_asked = state.leader.is_some() && !is_full && !is_out;
    let is_needed =
        |it: &ApplicationState| is_asked && !state.excused_applications.contains(&it.name);

    // Without a leader, no application can begin to vote.
    let is_held_up = |application: &ApplicationState| {
        state.leader.is_none() && application.presence == ApplicationPresence::Starting
    };
    let own = applications
        .iter()
        .flat_map(|it| [away(it, is_needed(it)).filter(|_| !is_held_up(it)), failed(it)])
        .flatten();
    own.chain(state.awaited_applications.iter().map(|name| awaited(name))).collect()
}

fn awaited(name: &str) -> NodeAlarm {
    let cause =
        format!("This node is not ready until the required application {name} has attached.");
    Minor.alarm(APPLICATION_AWAITED, name, cause, "Meanwhile, use a member on which it runs.")
}

/// Reports an application that takes no part. `is_asked` states whether changes need the vote of its member.
fn away(application: &ApplicationState, is_asked: bool) -> Option<NodeAlarm> {
    let ApplicationState { name, is_required, presence, revisions_behind, .. } = application;
    let since = application.since.date_and_time();
    let start = format!("Start it. {SEE}");
    let restart = format!("If this lasts, restart it. {SEE}");
    let (away, remedy) = match (presence, is_required) {
        (ApplicationPresence::Absent, true) => ("has not been connected", start),
        (ApplicationPresence::Starting, true) => ("has been starting", restart),
        (ApplicationPresence::Late, true) => ("has not answered", restart),
        (ApplicationPresence::Late, false) => {
            let cause = format!(
                "The application {name} has not answered since {since}. Changes are committed \
                 without its vote until it answers."
            );
            return Some(Major.alarm("application-late", name, cause, restart));
        }
        (ApplicationPresence::Absent, false) if application.checks_logins => {
            let cause = format!(
                "The application {name} has not been connected since {since}. Its users cannot log in."
            );
            return Some(Major.alarm(APPLICATION_MISSING, name, cause, start));
        }
        (ApplicationPresence::Absent, false) if *revisions_behind > 0 => {
            let cause = format!(
                "The application {name} has not been connected since {since}, and has not got the \
                 newest changes."
            );
            return Some(Minor.alarm("application-behind", name, cause, start));
        }
        (ApplicationPresence::Absent | ApplicationPresence::Starting, false)
        | (ApplicationPresence::Present | ApplicationPresence::Linked, _) => return None,
    };
    let consequence =
        if is_asked { " Changes of its paths are refused until it works." } else { "" };
    let cause = format!("The required application {name} {away} since {since}.{consequence}");
    Some(NodeAlarm {
        blocks_changes: is_asked,
        ..Major.alarm(APPLICATION_MISSING, name, cause, remedy)
    })
}

fn failed(application: &ApplicationState) -> Option<NodeAlarm> {
    // This text only names the revision. The reason is the detail.
    let (name, failure) = (&application.name, application.alarm.as_ref()?);
    let cause = format!(
        "The application {name} {failure}. The change is committed, but the device may not use it."
    );
    let remedy = format!("Remove the reason. The alarm ends when it applies a change. {SEE}");
    let detail = application.alarm_reason.clone();
    Some(NodeAlarm { detail, ..Major.alarm("participant-failed", name, cause, remedy) })
}
