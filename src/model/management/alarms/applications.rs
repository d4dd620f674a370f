//! Alarms about applications that are away, or that could not apply a change.

use super::AlarmSeverity::{Major, Minor};
use super::members::is_this_node;
use super::{APPLICATION_AWAITED, APPLICATION_MISSING, NodeAlarm};
use crate::base::advice::shell_word;
use crate::base::unapplied::{UnappliedCause, UnappliedChange, UnappliedPath};
use crate::management::view::{
    ApplicationPresence, ApplicationState, ClusterState, NodePhase, Repairs,
};

const SEE: &str = "See: quorate applications";
/// The paths that the detail of an alarm names.
const NAMED_PATHS_MAX: usize = 3;

pub(super) fn alarms(state: &ClusterState, applications: &[ApplicationState]) -> Vec<NodeAlarm> {
    // Changes pass a member that is cut off, or whose disk is full.
    let is_full = state.members.iter().any(|it| is_this_node(state, it) && it.disk_full);
    let is_out = matches!(state.phase, NodePhase::Joining | NodePhase::Diverged);
    let is_asked = state.leader.is_some() && !is_full && !is_out;
    let is_needed =
        |it: &ApplicationState| is_asked && !state.excused_applications.contains(&it.name);

    // Without a leader, no application can begin to vote. Nor is a switchover a fault.
    let is_held_up = |application: &ApplicationState| {
        (state.leader.is_none() || application.is_taking_over)
            && application.presence == ApplicationPresence::Starting
    };
    let own = applications
        .iter()
        .flat_map(|it| {
            let away = away(state, it, is_needed(it)).filter(|_| !is_held_up(it));
            [away, on_trial(it, is_needed(it)), failed(state, it), missed_deletions(state, it)]
        })
        .flatten();
    own.chain(state.awaited_applications.iter().map(|name| awaited(name))).collect()
}

fn awaited(name: &str) -> NodeAlarm {
    let cause =
        format!("This node is not ready until the required application {name} has attached.");
    Minor.alarm(APPLICATION_AWAITED, name, cause, "Meanwhile, use a member on which it runs.")
}

/// Reports an application that takes no part. `is_asked` states whether changes need the vote of its member.
fn away(state: &ClusterState, application: &ApplicationState, is_asked: bool) -> Option<NodeAlarm> {
    let ApplicationState { name, is_required, presence, revisions_behind, .. } = application;
    let since = application.since.date_and_time();
    let start = format!("Start it. {SEE}");
    let restart = format!("If this lasts, restart it. {SEE}");
    if *is_required && application.keeps_restarting {
        let cause = format!("The required application {name} keeps restarting.");
        let remedy =
            format!("Find the cause in its log. The alarm ends when it has run for 30 s. {SEE}");
        let blocks_changes = is_asked && *presence != ApplicationPresence::Present;
        return Some(NodeAlarm {
            blocks_changes,
            ..Major.alarm(APPLICATION_MISSING, name, cause, remedy)
        });
    }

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
        (ApplicationPresence::Absent, false)
            if *revisions_behind > 0 || application.is_remembered =>
        {
            return Some(absent(state, application));
        }
        (ApplicationPresence::Absent | ApplicationPresence::Starting, false)
        | (ApplicationPresence::Present | ApplicationPresence::Linked, _)
        | (ApplicationPresence::Standby, _) => return None,
    };
    let consequence =
        if is_asked { " Changes of its paths are refused until it works." } else { "" };
    let cause = format!("The required application {name} {away} since {since}.{consequence}");
    Some(NodeAlarm {
        blocks_changes: is_asked,
        ..Major.alarm(APPLICATION_MISSING, name, cause, remedy)
    })
}

/// Reports an application that follows the converted copy (PROTOCOL K6).
fn on_trial(application: &ApplicationState, is_asked: bool) -> Option<NodeAlarm> {
    let ApplicationState { name, is_required, presence, trial, .. } = application;
    let replaced = trial.as_ref().filter(|_| *presence != ApplicationPresence::Absent)?;

    let consequence = match is_required {
        true => "It does not vote, so changes of its paths are refused until the switch of models.",
        false => "It does not vote, so it checks no change until the switch of models.",
    };
    let cause = format!(
        "The application {name} gets a converted copy of the configuration, because its generated \
         code is for the new models, in which {replaced}. {consequence}"
    );
    let remedy = "Finish the update, or go back to the earlier firmware.";
    Some(NodeAlarm {
        blocks_changes: *is_required && is_asked,
        ..Minor.alarm("application-on-trial", name, cause, remedy)
    })
}

/// Reports an optional application that is not connected.
fn absent(state: &ClusterState, application: &ApplicationState) -> NodeAlarm {
    let (name, since) = (&application.name, application.since.date_and_time());
    let (id, lack) = match application.revisions_behind {
        0 => ("application-absent", ""),
        _ => ("application-behind", ", and has not got the newest changes"),
    };
    let bypass = if application.votes { " Changes are committed without its vote." } else { "" };
    let cause =
        format!("The application {name} has not been connected since {since}{lack}.{bypass}");

    let forget = command(state, "forget", name);
    let remedy = format!("Start it. {SEE}\nIf it is gone for good: {forget}");
    let detail = named_paths(application, |it| it.cause == UnappliedCause::Pending);
    NodeAlarm { detail, ..Minor.alarm(id, name, cause, remedy) }
}

fn failed(state: &ClusterState, application: &ApplicationState) -> Option<NodeAlarm> {
    // This text only names the revision. The reason and the paths are the detail.
    let (name, failure) = (&application.name, application.alarm.as_ref()?);
    let cause = format!(
        "The application {name} {failure}. The change is committed, but the device may not use it."
    );

    let has_failed = application.alarm_reason.is_some();
    let remedy = match application.repairs {
        _ if application.presence == ApplicationPresence::Absent => format!("Start it. {SEE}"),
        _ if !has_failed => format!("If this lasts, restart it. {SEE}"),
        Repairs::Periodic => format!(
            "Fix the cause. {SEE}\nThe agent tries again by itself, or at once with: {}",
            command(state, "retry", name)
        ),
        Repairs::OnDemand => {
            format!("Fix the cause. {SEE}\nThen try again: {}", command(state, "retry", name))
        }
        Repairs::ByApplication => {
            format!("Fix the cause. The alarm ends when the application has applied it. {SEE}")
        }
        Repairs::Never => format!(
            "The agent cannot repeat this change, so correct the device. {SEE}\nThen end the alarm: {}",
            command(state, "forget", name)
        ),
    };

    let paths = named_paths(application, |it| it.cause != UnappliedCause::Missed);
    let detail = match (application.alarm_reason.clone(), paths) {
        (Some(reason), Some(paths)) => Some(format!("{reason}; {paths}")),
        (reason, paths) => reason.or(paths),
    };
    Some(NodeAlarm { detail, ..Major.alarm("participant-failed", name, cause, remedy) })
}

fn missed_deletions(state: &ClusterState, application: &ApplicationState) -> Option<NodeAlarm> {
    let is_missed = |it: &UnappliedPath| it.cause == UnappliedCause::Missed;
    let detail = named_paths(application, is_missed)?;

    let mut all = application.unapplied.iter();
    let is_known = all.any(|it| is_missed(it) && it.change == UnappliedChange::Delete);
    let (name, has) = (&application.name, if is_known { "has" } else { "may have" });
    let cause = format!(
        "The application {name} {has} missed deletions while it was away. The device may still use \
         the deleted configuration."
    );
    let step = if is_known {
        "Remove it from the device"
    } else {
        "Remove from the device what running lacks"
    };
    let remedy = format!("{step}. {SEE}\nThen end the alarm: {}", command(state, "forget", name));
    Some(NodeAlarm { detail: Some(detail), ..Minor.alarm("deletions-missed", name, cause, remedy) })
}

/// Returns a command that works on any member.
fn command(state: &ClusterState, flag: &str, application: &str) -> String {
    let joint = if application.starts_with('-') { '=' } else { ' ' };
    let command = format!("quorate applications --{flag}{joint}{application}");
    if state.members.len() <= 1 {
        return command;
    }
    format!("{command} --member {}", shell_word(&state.node_name))
}

/// Names the first of some unapplied paths, if there is one.
fn named_paths(
    application: &ApplicationState,
    is_wanted: impl Fn(&UnappliedPath) -> bool,
) -> Option<String> {
    let wanted = application.unapplied.iter().filter(|it| is_wanted(it));
    let mut paths: Vec<&str> = wanted.map(|it| &*it.path).take(NAMED_PATHS_MAX + 1).collect();
    if let Some(further) = paths.get_mut(NAMED_PATHS_MAX) {
        *further = "and more";
    }
    (!paths.is_empty()).then(|| format!("not applied: {}", paths.join(", ")))
}
