//! The answers of the state machine to clients, to operators, to other members and to the disk.

use super::fitness::Condition;
use super::unapplied::UnappliedList;
use super::versions::{DeviceVersions, StoredVersions};
use super::{
    CommitKind, Convergence, Failure, Link, OpenCommit, PendingMark, RepairTrigger, SchemaMismatch,
};
use crate::app_protocol::changes::paths::{ChangedPaths, PathQuery};
use crate::app_protocol::planted_bugs::{Bug, is_planted};
use crate::limits::COMMIT_SUSPECT_MS;
use quorate_model::base::cluster::unapplied::{
    Fitness, UnappliedCause, UnappliedChange, UnappliedPath,
};
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Timestamp;
use quorate_model::state::alarms::duration;
use quorate_model::state::view::{ApplicationPresence, ApplicationState, Repairs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const MISMATCH_REMEDY: &str =
    "switch to the models of its code, or run a build for the served models";
const UNCONVERTED_REMEDY: &str =
    "see the alarm models-blocked, or run a build for the served models";

/// The part of the state that outlasts a restart of the agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredConvergence {
    instance: Option<String>,
    versions: StoredVersions,
    failure: Option<Failure>,
    unapplied: UnappliedList,
    /// The revision that it has not answered in time.
    overdue: Option<Revision>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    discarded: Option<String>,
}

impl StoredConvergence {
    /// Records that the application cannot have got a later revision.
    pub(crate) fn end_at(&mut self, last: Revision) {
        self.versions.end_at(last);
    }
}

impl Convergence {
    /// Returns the state after a restart.
    pub(in crate::app_protocol::delivery) fn from_stored(stored: StoredConvergence) -> Self {
        let StoredConvergence { instance, versions, failure, unapplied, overdue, discarded } =
            stored;
        let versions = DeviceVersions::from_stored(versions);
        Self { instance, versions, failure, unapplied, overdue, discarded, ..Self::default() }
    }

    /// Returns the state for the disk. `newest` is the revision of running.
    pub(crate) fn stored(&self, now: Timestamp, newest: Option<Revision>) -> StoredConvergence {
        StoredConvergence {
            instance: self.instance.clone(),
            versions: self.versions.stored(newest, self.link != Link::Absent),
            failure: self.failure.clone(),
            unapplied: self.unapplied.clone(),
            overdue: self.overdue.or(self.hanging(now)),
            discarded: self.discarded.clone(),
        }
    }

    /// Returns the newest revision that concerns the application.
    pub(crate) fn last_relevant_revision(&self) -> Revision {
        self.last_relevant
    }

    /// Returns the state of a linked participant for the disk, if it has failed. It starts with the
    /// agent, so it needs no revisions.
    pub(crate) fn stored_failure(&self) -> Option<StoredConvergence> {
        Some(StoredConvergence {
            instance: None,
            versions: DeviceVersions::default().stored(None, true),
            failure: Some(self.failure.clone()?),
            unapplied: self.unapplied.clone(),
            overdue: None,
            discarded: None,
        })
    }

    /// Returns whether the hooks are there, and get changes.
    pub(in crate::app_protocol::delivery) fn is_connected(&self) -> bool {
        self.link != Link::Absent
    }

    /// Returns whether another member answers for the hardware of this active-only application.
    pub(crate) fn is_standby(&self) -> bool {
        self.is_standby
    }

    /// Returns whether it is on trial, and the configuration cannot be converted.
    pub(in crate::app_protocol::delivery) fn has_conversion_failed(&self) -> bool {
        matches!(self.mismatch, Some(SchemaMismatch::Withheld(_)))
    }

    fn awaits_copy(&self, revision: Revision) -> bool {
        !self.is_standby && self.unconverted.is_some_and(|(first, _)| first <= revision)
    }

    /// Records that the stored revisions belong to another history, as after a rejoin.
    pub(in crate::app_protocol::delivery) fn lose_history(&mut self) {
        self.versions.lose();
        self.overdue = self.overdue.map(|_| Revision(0));
        for failure in self.failure.iter_mut() {
            (failure.first, failure.through) = (Revision(0), Revision(0));
        }
    }

    /// Returns whether the application has answered everything up to a revision that concerns it.
    pub(crate) fn has_answered(&self, revision: Revision) -> bool {
        self.is_standby
            || self.answered >= Some(self.last_relevant.min(revision))
                && !self.awaits_copy(revision)
    }

    /// Returns whether this revision, or a later one, has concerned the application.
    pub(crate) fn is_concerned_since(&self, revision: Revision) -> bool {
        let is_unconverted = self.unconverted.is_some_and(|(_, last)| last >= revision);
        (self.last_relevant >= revision || is_unconverted) && !self.unaffected.contains(revision)
    }

    /// Returns whether the device uses a revision that concerns it, or `None` if the client must wait.
    pub(crate) fn outcome(&self, now: Timestamp, revision: Revision) -> Option<bool> {
        if self.unaffected.contains(revision) {
            return Some(true);
        }
        if !self.has_answered(revision) {
            let is_away = self.link == Link::Absent || self.mismatch.is_some();
            return (is_away || self.hanging(now).is_some()).then_some(false);
        }
        (!self.is_being_repaired(now)).then(|| self.has_applied(revision))
    }

    /// Returns whether the application has answered a revision, and has not failed with it.
    pub(crate) fn has_applied(&self, revision: Revision) -> bool {
        let has_failed = |it: &Failure| (it.first..=it.through).contains(&revision);
        self.unaffected.contains(revision)
            || self.has_answered(revision)
                && !self.failure.as_ref().is_some_and(has_failed)
                && !self.unapplied.has_missed(revision)
    }

    /// Returns whether the application has missed the deadline of an ok, and has not caught up since.
    pub(crate) fn is_overdue(&self) -> bool {
        self.overdue.is_some()
    }

    /// Returns whether a repair that a client has caused is about to show the state of the device.
    pub(crate) fn is_being_repaired(&self, now: Timestamp) -> bool {
        let is_caused = |it: &OpenCommit| matches!(it.kind, CommitKind::FullSync { repair: Some(by), .. } if by != RepairTrigger::Timer);
        let is_next =
            self.link != Link::Absent && self.target.is_none() && self.repairs.is_imminent(now);
        (is_next || self.open.iter().any(is_caused)) && self.hanging(now).is_none()
    }

    /// Returns whether the application is known not to use the newest revision that concerns it.
    pub(crate) fn is_out_of_sync(&self, now: Timestamp) -> bool {
        !self.is_standby && (self.has_failed() || self.is_held_up(now) || self.mismatch.is_some())
    }

    /// Returns whether a repair could end an alarm.
    pub(crate) fn can_be_repaired(&self) -> bool {
        self.failure.is_some() && self.options.repairs != Repairs::Never
    }

    /// Returns the revision up to which the device is known to have running, which is at `newest`.
    pub(crate) fn applied_through(&self, newest: Revision) -> Revision {
        match &self.target {
            _ if self.has_failed() => Revision(0),
            _ if self.awaits_copy(newest) => Revision(0),
            Some(_) => self.answered.unwrap_or_default(),
            None => newest,
        }
    }

    /// Returns the nodes whose configuration may not be in use, because the hooks have failed with them.
    pub(crate) fn failed_nodes(&self) -> impl Iterator<Item = &String> {
        self.unapplied.failed_nodes()
    }

    /// Returns whether the hooks have failed with something that the device still lacks.
    pub(crate) fn has_failed(&self) -> bool {
        self.failure.is_some() || self.unapplied.failed_deletion().is_some()
    }

    /// Returns whether a revision waits, and nobody knows for how long.
    fn is_held_up(&self, now: Timestamp) -> bool {
        self.overdue.is_some()
            || self.hanging(now).is_some()
            || self.link == Link::Absent && self.target.is_some()
    }

    /// Returns the revision for which the hooks have had no answer for too long.
    fn hanging(&self, now: Timestamp) -> Option<Revision> {
        let commit = self.open.front().map(|it| (it.since, it.after.revision));
        let validation = self.validating_since.zip(self.target.as_ref().map(|it| it.revision));
        let (since, revision) = commit.or(validation)?;

        let hangs = now.ms_since(since) >= self.options.hang_ms && !is_planted(Bug::HangUnnoticed);
        hangs.then_some(revision)
    }

    /// Returns the query whose answer `set_pending` needs, if the present list is outdated.
    pub(in crate::app_protocol::delivery) fn pending_needed(
        &self,
        now: Timestamp,
    ) -> Option<(PendingMark, PathQuery)> {
        let target = self.target.as_ref().filter(|_| self.versions.held().next().is_some())?;
        let mark = PendingMark { revision: target.revision, relevant_count: self.relevant_count };
        let is_known = self.pending.as_ref().is_some_and(|(known, _)| *known == mark);

        let query = || PathQuery::Pending {
            versions: self.versions.held().map(|it| it.tree.clone()).collect(),
            after: target.tree.clone(),
        };
        (self.is_held_up(now) && !is_known).then(|| (mark, query()))
    }

    pub(in crate::app_protocol::delivery) fn set_pending(
        &mut self,
        mark: PendingMark,
        mut paths: ChangedPaths,
    ) {
        paths.deletions.iter_mut().for_each(|it| it.text = String::new());
        self.pending = self.target.is_some().then_some((mark, paths));
    }

    /// Returns the fitness of a required application. Call this regularly.
    pub(in crate::app_protocol::delivery) fn fitness(
        &mut self,
        now: Timestamp,
        newest: Revision,
        presence: ApplicationPresence,
    ) -> Fitness {
        let failed = self.failure.as_ref().map(|it| it.first);
        let failed = failed.or(self.unapplied.failed_deletion().map(|(revision, _)| revision));
        let condition = match (self.hanging(now), failed) {
            (Some(revision), _) => Condition::Hangs(revision),
            (None, _) if self.restarts.are_loop(now) => Condition::Hangs(failed.unwrap_or(newest)),
            (None, Some(revision)) => Condition::Broken(revision),
            (None, None) if self.is_away(presence) => Condition::Broken(newest),
            (None, None) => Condition::Works(self.applied_through(newest)),
        };

        // A slow commit makes a poor successor at once, but only a hang makes the application stuck.
        match self.fitness.update(now, condition) {
            Fitness::Fit(_) if self.may_hang(now) => Fitness::Unfit,
            fitness => fitness,
        }
    }

    /// Returns whether the application applies nothing at the moment, or nothing for long.
    pub(crate) fn is_unavailable(&self, now: Timestamp, presence: ApplicationPresence) -> bool {
        self.is_away(presence)
            || self.may_hang(now)
            || self.hanging(now).is_some()
            || self.restarts.are_loop(now)
    }

    fn is_away(&self, presence: ApplicationPresence) -> bool {
        let is_ready = if self.is_standby { self.is_connected() } else { self.link == Link::Ready };
        !is_ready || presence == ApplicationPresence::Late || self.mismatch.is_some()
    }

    /// Returns whether the commit of a change has been open for unusually long.
    fn may_hang(&self, now: Timestamp) -> bool {
        let change = self.open.front().filter(|it| matches!(it.kind, CommitKind::Change { .. }));
        change.is_some_and(|it| now.ms_since(it.since) >= COMMIT_SUSPECT_MS)
    }

    /// Returns the application's own reason for its alarm.
    pub(crate) fn reason(&self) -> Option<&str> {
        let deletion_reason = || self.unapplied.failed_deletion().map(|(_, reason)| reason);
        let failure_reason = self.failure.as_ref().map(|it| &*it.reason);
        self.mismatch_text().or(failure_reason).or_else(deletion_reason)
    }

    fn mismatch_text(&self) -> Option<&str> {
        self.mismatch
            .as_ref()
            .map(|(SchemaMismatch::Withheld(text) | SchemaMismatch::Refused(text))| text.as_str())
    }

    /// Fills in the state for operators.
    pub(crate) fn fill_status(&self, now: Timestamp, status: &mut ApplicationState) {
        // Every user can read the alarm, so it must not contain the reason.
        let failed = self.failure.as_ref().map(|it| it.last);
        let failed = failed.or(self.unapplied.failed_deletion().map(|(revision, _)| revision));
        let hanging = self.hanging(now);
        status.alarm = match (hanging, failed) {
            (Some(revision), _) => Some(format!(
                "has not answered revision {revision} within {}",
                duration(self.options.hang_ms)
            )),
            (None, Some(revision)) => Some(format!("could not apply revision {revision}")),
            (None, None) => self.overdue.map(|it| format!("has not applied revision {it}")),
        };
        status.alarm_reason = self.reason().filter(|_| hanging.is_none()).map(str::to_owned);

        status.discarded.clone_from(&self.discarded);
        status.revisions_behind = self.behind;
        status.is_proven = self.is_standby && self.is_proven;
        // After it has answered the full sync, it only waits for the agent to admit it as a validator.
        let makes_progress = !self.open.is_empty() || self.link == Link::Ready;
        status.is_taking_over = self.options.is_active_only && makes_progress && hanging.is_none();
        status.keeps_restarting = self.restarts.are_loop(now);
        status.repairs = match &self.failure {
            Some(failure) if failure.is_stated => Repairs::ByApplication,
            Some(_) if self.repairs.is_used_up(&self.options) => Repairs::OnDemand,
            Some(_) => self.options.repairs,
            None => Repairs::Never,
        };

        // Its text names only nodes of the models, so every user may read it.
        if let Some(text) = self.mismatch_text() {
            status.alarm = Some(text.to_owned());
            let remedy =
                if self.has_conversion_failed() { UNCONVERTED_REMEDY } else { MISMATCH_REMEDY };
            status.alarm_reason = Some(remedy.to_owned());
            status.trial = None;
            status.repairs = Repairs::ByApplication;
        }

        let mut seen = BTreeSet::new();
        let all = self.unapplied.rows().chain(self.pending_paths(now));
        status.unapplied = all.filter(|it| seen.insert((it.cause, it.path.clone()))).collect();

        // One row is enough for a reason that belongs to the whole commit.
        let mut failed =
            status.unapplied.iter_mut().filter(|it| it.cause == UnappliedCause::Failed);
        if let Some(unnamed) = failed.find(|it| it.reason.is_none()) {
            unnamed.reason = self.reason().map(str::to_owned);
        }
    }

    fn pending_paths(&self, now: Timestamp) -> Vec<UnappliedPath> {
        if !self.is_held_up(now) || !self.options.applies {
            return Vec::new();
        }

        let revision = self.pending.as_ref().map_or(self.last_relevant, |(mark, _)| mark.revision);
        let cause = UnappliedCause::Pending;
        let listed = |path: &String, change| UnappliedPath {
            path: path.clone(),
            change,
            cause,
            revision,
            reason: None,
        };

        let mut all = Vec::new();
        let paths = self.pending.as_ref().map(|(_, paths)| paths);
        if let Some(ChangedPaths { deletions, others, .. }) = paths {
            all.extend(deletions.iter().map(|it| listed(&it.path, UnappliedChange::Delete)));
            all.extend(others.iter().map(|(path, change)| listed(path, *change)));
        }
        let is_outdated = self.versions.is_released()
            && self
                .pending
                .as_ref()
                .is_some_and(|(mark, _)| mark.relevant_count < self.relevant_count);
        if all.is_empty()
            || is_outdated
            || self.versions.has_gap()
            || paths.is_some_and(|it| it.has_more_others)
        {
            all.extend(
                self.options.roots.iter().map(|it| listed(&it.path, UnappliedChange::Unknown)),
            );
        }
        all
    }
}
