//! Alarms about applications that are away, or that could not apply a change.

use super::AlarmSeverity::{Major, Minor};
use super::members::is_this_node;
use super::validators::stops_changes;
use super::{APPLICATION_AWAITED, APPLICATION_MISSING, NodeAlarm};
use crate::base::advice::shell_word;
use crate::base::cluster::unapplied::{UnappliedCause, UnappliedChange, UnappliedPath};
use crate::base::cluster::validators::release_command;
use crate::state::view::{ApplicationPresence, ApplicationState, ClusterState, NodePhase, Repairs};

const APPLICATION_ABSENT: &str = "application-absent";
const SEE: &str = "See: quorate applications";
/// The paths that the detail of an alarm names.
const NAMED_PATHS_MAX: usize = 3;

pub(super) fn alarms(state: &ClusterState, applications: &[ApplicationState]) -> Vec<NodeAlarm> {
    // Changes pass a member that is cut off, or whose disk is full.
    let is_full = state.members.iter().any(|it| is_this_node(state, it) && it.disk_full);
    let is_out = matches!(state.phase, NodePhase::Joining | NodePhase::Diverged);
    let member_validates = state.leader.is_some() && !is_full && !is_out;
    let is_needed = |it: &ApplicationState| {
        let is_released = state.own_validator(&it.name).is_some_and(|copy| copy.is_released);
        member_validates && !is_released && !state.excused_applications.contains(&it.name)
    };

    // Without a leader, no application can begin to validate. A switchover is not an error either.
    let is_held_up = |application: &ApplicationState| {
        (state.leader.is_none() || application.is_taking_over)
            && application.presence == ApplicationPresence::Starting
    };
    let own = applications
        .iter()
        .flat_map(|it| {
            let away = away(state, it, is_needed(it)).filter(|_| !is_held_up(it));
            // The alarm `validator-missing` says more.
            let away = away.filter(|alarm| {
                alarm.id != APPLICATION_ABSENT || !stops_changes(state, applications, &it.name)
            });
            [
                away,
                on_trial(state, it, is_needed(it)),
                failed(state, it),
                discarded(state, it),
                missed_deletions(state, it),
            ]
        })
        .flatten();
    own.chain(state.awaited_applications.iter().map(|name| awaited(name))).collect()
}

fn awaited(name: &str) -> NodeAlarm {
    let cause =
        format!("This node is not ready until the required application {name} has attached.");
    Minor.alarm(APPLICATION_AWAITED, name, cause, "Meanwhile, use a member on which it runs.")
}

/// Reports an application that takes no part. `member_validates` is true if changes need its member.
fn away(
    state: &ClusterState,
    application: &ApplicationState,
    member_validates: bool,
) -> Option<NodeAlarm> {
    let ApplicationState { name, is_required, presence, revisions_behind, .. } = application;
    let since = application.since.date_and_time();
    let start = format!("Start it. {SEE}");
    let restart = format!("If this lasts, restart it. {SEE}");
    if *is_required && application.keeps_restarting {
        let cause = format!("The required application {name} keeps restarting.");
        let remedy =
            format!("Find the cause in its log. The alarm ends when it has run for 30 s. {SEE}");
        let remedy = with_release(state, name, remedy, member_validates);
        let blocks_changes = member_validates && *presence != ApplicationPresence::Present;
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
                "The application {name} has not answered since {since}.{}",
                bypass(state, application)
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
        if member_validates { " Changes of its paths are refused until it works." } else { "" };
    let cause = format!("The required application {name} {away} since {since}.{consequence}");
    let remedy = with_release(state, name, remedy, member_validates);
    Some(NodeAlarm {
        blocks_changes: member_validates,
        ..Major.alarm(APPLICATION_MISSING, name, cause, remedy)
    })
}

/// Adds the way out to a remedy, if an application stops changes and can be released.
fn with_release(state: &ClusterState, name: &str, remedy: String, stops_changes: bool) -> String {
    if !stops_changes || !state.knows_validators {
        return remedy;
    }
    format!("{remedy}\nTo change its data without it: {}", release_command(name))
}

/// Returns a sentence if changes pass an optional validator that cannot validate.
fn bypass(state: &ClusterState, application: &ApplicationState) -> &'static str {
    match state.own_validator(&application.name) {
        Some(copy) if copy.is_released => {
            " It is released, so changes are committed without its vote."
        }
        None if application.is_validator => " Changes are committed without its vote.",
        Some(_) | None => "",
    }
}

/// Reports an application that follows the converted copy (PROTOCOL K6).
fn on_trial(
    state: &ClusterState,
    application: &ApplicationState,
    member_validates: bool,
) -> Option<NodeAlarm> {
    let ApplicationState { name, is_required, presence, trial, .. } = application;
    let replaced = trial.as_ref().filter(|_| *presence != ApplicationPresence::Absent)?;

    let is_needed = match state.own_validator(name) {
        Some(copy) => !copy.is_released,
        None => *is_required,
    };
    let consequence = match is_needed {
        true => "It does not vote, so changes of its paths are refused until the switch of models.",
        false => "It does not vote, so it checks no change until the switch of models.",
    };
    let cause = format!(
        "The application {name} gets a converted copy of the configuration, because its generated \
         code is for the new models, in which {replaced}. {consequence}"
    );
    let remedy = "Finish the update, or go back to the earlier firmware.".to_owned();
    let remedy = with_release(state, name, remedy, is_needed);
    Some(NodeAlarm {
        blocks_changes: *is_required && member_validates,
        ..Minor.alarm("application-on-trial", name, cause, remedy)
    })
}

/// Reports an optional application that is not connected.
fn absent(state: &ClusterState, application: &ApplicationState) -> NodeAlarm {
    let (name, since) = (&application.name, application.since.date_and_time());
    let (id, missing) = match application.revisions_behind {
        0 => (APPLICATION_ABSENT, ""),
        _ => ("application-behind", ", and has not got the newest changes"),
    };
    let bypass = bypass(state, application);
    let cause =
        format!("The application {name} has not been connected since {since}{missing}.{bypass}");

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

fn discarded(state: &ClusterState, application: &ApplicationState) -> Option<NodeAlarm> {
    let (name, detail) = (&application.name, application.discarded.clone()?);
    let cause = format!(
        "The application {name} has undone a change on the device, which running did not take."
    );
    let remedy = format!(
        "Repeat the change if you need it. {SEE}\nThen end the alarm: {}",
        command(state, "forget", name)
    );
    Some(NodeAlarm { detail: Some(detail), ..Major.alarm("change-discarded", name, cause, remedy) })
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
