//! The meaning of an answer to a commit or to a full sync.

use super::repair_schedule::RepairSchedule;
use super::unapplied::{FoundDeletions, FullSyncOutcome};
use super::versions::DeviceVersions;
use super::{
    CommitError, CommitKind, CommitOutcome, Convergence, Failure, Link, OpenCommit, RepairTrigger,
    Version, has,
};
use crate::app_protocol::changes::paths::{ChangedPaths, PathQuery, TouchedPaths};
use crate::app_protocol::planted_bugs::{Bug, is_planted};
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Timestamp;
use quorate_model::state::view::Repairs;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;

impl Convergence {
    /// Returns the paths that `answered` needs for this outcome. Finding them can take long.
    pub(in crate::app_protocol::delivery) fn paths_needed(
        &self,
        outcome: CommitOutcome<'_>,
    ) -> Option<PathQuery> {
        let unapplied = self.unapplied_paths_needed(outcome);
        let unapplied = self.with_changed_nodes(outcome, unapplied);
        let OpenCommit { after, kind: CommitKind::Change { before }, .. } = self.open.front()?
        else {
            return unapplied;
        };
        if self.failure.is_none() || matches!(outcome, CommitOutcome::Skipped) {
            return unapplied;
        }

        let before_after = [before.clone(), after.tree.clone()];
        let listed = self.unapplied.paths().cloned().collect();
        Some(PathQuery::Touched { before_after, listed, other: unapplied.map(Box::new) })
    }

    /// Adds the query for the changed nodes inside the entries with which the hooks have failed.
    fn with_changed_nodes(
        &self,
        outcome: CommitOutcome<'_>,
        other: Option<PathQuery>,
    ) -> Option<PathQuery> {
        let Some((error, OpenCommit { after, kind, .. })) = outcome.error().zip(self.open.front())
        else {
            return other;
        };
        let versions = match kind {
            CommitKind::Change { before } => vec![before.clone()],
            CommitKind::FullSync { .. } => self.versions.other_than(&after.tree),
        };
        if versions.is_empty() {
            return other;
        }

        let only = error.named.map(|named| named.paths.keys().cloned().collect());
        Some(PathQuery::Nodes {
            versions,
            after: after.tree.clone(),
            only,
            other: other.map(Box::new),
        })
    }

    fn unapplied_paths_needed(&self, outcome: CommitOutcome<'_>) -> Option<PathQuery> {
        let OpenCommit { after, kind, .. } = self.open.front()?;
        let (error, after) = (outcome.error(), after.tree.clone());
        match kind {
            CommitKind::Change { before } => {
                let named = error.and_then(|it| it.named).filter(|it| !it.has_more);
                if error.is_some() && named.is_none() {
                    return Some(PathQuery::All([before.clone(), after]));
                }

                let only = match self.unapplied.has_uncertain_entries() {
                    true => None,
                    false => Some(named?.paths.keys().cloned().collect()),
                };
                Some(PathQuery::Deleted { versions: vec![before.clone()], after, only })
            }
            CommitKind::FullSync { is_stale, .. } => {
                let versions = self.missed_versions(&after);
                if versions.is_empty() || *is_stale && self.options.removes_leftovers() {
                    return None;
                }
                if self.options.tries_deletions()
                    || !self.knows_its_entries() && self.options.may_keep_leftovers()
                {
                    return Some(self.deletions_between(versions, after));
                }

                let is_moot = self.options.removes_leftovers() && error.is_none();
                (!is_moot).then_some(PathQuery::Deleted { versions, after, only: None })
            }
        }
    }

    /// Takes the answer to the oldest open commit.
    pub(in crate::app_protocol::delivery) fn answered(
        &mut self,
        now: Timestamp,
        schema: &Schema,
        outcome: CommitOutcome<'_>,
        mut paths: ChangedPaths,
    ) {
        let is_full_sync =
            self.open.front().is_some_and(|it| matches!(it.kind, CommitKind::FullSync { .. }));
        let has_attempts = is_full_sync && self.has_open_attempt();
        let rest =
            outcome.error().and_then(|it| it.named).map(|it| self.unexcused(it, is_full_sync));
        if is_full_sync {
            self.settle_attempts(outcome.error());
        }

        let outcome = match (outcome.error(), &rest) {
            (Some(CommitError { named: Some(all), .. }), Some(rest))
                if rest.paths.is_empty() && !rest.has_more && !all.paths.is_empty() =>
            {
                CommitOutcome::Applied
            }
            (Some(error), named) => {
                CommitOutcome::Failed(CommitError { named: named.as_ref(), ..error })
            }
            (None, _) => outcome,
        };

        let nodes = paths.nodes.take().map(|nodes| (nodes, self.unapplied.modified()));
        self.take_outcome(now, schema, outcome, paths);
        nodes
            .into_iter()
            .for_each(|(nodes, earlier)| self.unapplied.add_changed_nodes(nodes, &earlier));

        // Only a content without these deletions shows whether anything else has failed.
        if has_attempts && outcome.error().is_some_and(|it| it.named.is_none()) {
            self.repairs.plan(now, RepairTrigger::Timer);
        }
        self.plan_attempts(now);
    }

    fn take_outcome(
        &mut self,
        now: Timestamp,
        schema: &Schema,
        outcome: CommitOutcome<'_>,
        mut paths: ChangedPaths,
    ) {
        let Some(OpenCommit { since, after, kind }) = self.open.pop_front() else { return };
        // The application works on one commit at a time.
        self.open.front_mut().into_iter().for_each(|next| next.since = now);
        let is_repair = matches!(kind, CommitKind::FullSync { repair: Some(_), .. });
        let listed = self.unapplied.len();
        let touched = paths.touched.take();
        let is_own_failure = outcome.error().is_some_and(|error| !self.only_repeats(schema, error));
        let is_stated = self.failure.as_ref().is_some_and(|it| it.is_stated);
        // A full sync stands for all revisions since the last answer.
        let first = match (&kind, self.answered) {
            (CommitKind::FullSync { repair: None, .. }, Some(last)) => {
                Revision(last.0.saturating_add(1))
            }
            _ => after.revision,
        };

        self.unapplied.add_skipped_deletions(&self.options, after.revision, &paths);
        match kind {
            CommitKind::Change { .. } => {
                if let Some(touched) = &touched {
                    self.unapplied.drop_changed(&self.options, touched, outcome.error());
                }
                self.change_answered(now, after.revision, outcome, paths);
            }
            CommitKind::FullSync { repair: None, .. } if self.failure_survives_start(outcome) => {
                self.link = Link::Ready;
                self.versions = DeviceVersions::default();
                self.repairs.plan(now, RepairTrigger::Timer);
            }
            CommitKind::FullSync { is_stale, loss, .. } => {
                let (options, revision) = (&self.options.clone(), after.revision);
                let error = outcome.error();
                self.full_sync_answered(
                    FullSyncOutcome { options, revision, is_stale, is_repair, loss, error },
                    paths,
                );
            }
        }
        self.unapplied.drop_recreated(&self.options, |path| has(schema, &after, path));

        if let Some(CommitError { reason, .. }) = outcome.error() {
            let is_new = self.failure.is_none() || !is_repair && self.unapplied.len() > listed;
            // A repair has the newest revision, which would change the stored state without a reason.
            self.fail(after.revision.min(self.last_relevant), reason, is_repair);
            self.failure.iter_mut().for_each(|failure| failure.first = failure.first.min(first));
            if is_repair {
                self.repairs.start_cooldown(since, now);
            }
            if self.options.repairs == Repairs::Periodic {
                self.repairs.plan_after_pause(now, is_new, &self.options);
            }
        }

        let revision = after.revision;
        match touched {
            _ if matches!(outcome, CommitOutcome::Skipped) && first == revision => {
                self.mark_unaffected(revision)
            }
            Some(touched) if !is_own_failure && !is_stated => {
                self.attribute_failure(revision, &touched)
            }
            Some(_) | None => {}
        }

        if !is_repair {
            self.mark_answered(after);
        } else if self.target.is_some() {
            self.versions.set_answered(Some(after));
        }
        if let Some((later, error)) = self.updated_outcome.take_if(|(later, _)| *later <= revision)
            && later == revision
        {
            self.update_outcome(revision, error);
        }
    }

    /// Returns whether an error names only paths that had failed before, in the spelling of the agent.
    fn only_repeats(&self, schema: &Schema, error: CommitError<'_>) -> bool {
        let is_canonical = |path: &String| {
            path_text::parse(schema, path).is_some_and(|it| path_text::print(schema, &it) == *path)
        };
        let is_repeated = |path: &String| self.unapplied.has(path) && is_canonical(path);
        error.named.is_some_and(|named| !named.has_more && named.paths.keys().all(is_repeated))
    }

    /// Decides by the paths of a change whether its client hears of the failure.
    fn attribute_failure(&mut self, revision: Revision, touched: &TouchedPaths) {
        if touched.overlapped.iter().any(|path| self.unapplied.has(path)) {
            self.failure.iter_mut().for_each(|failure| failure.through = revision);
        } else if self.unapplied.knows_each_failure() && !is_planted(Bug::FailureTaintsAll) {
            self.mark_unaffected(revision);
        }
    }

    /// A provisional change repeats its revision, so one answer does not speak for that number.
    fn mark_unaffected(&mut self, revision: Revision) {
        let is_repeated =
            self.answered >= Some(revision) || self.last_relevant == revision && self.behind > 1;
        if !is_repeated {
            self.unaffected.insert(revision);
        }
    }

    fn change_answered(
        &mut self,
        now: Timestamp,
        revision: Revision,
        outcome: CommitOutcome<'_>,
        paths: ChangedPaths,
    ) {
        match outcome {
            CommitOutcome::Skipped => {}
            CommitOutcome::Failed(error) => {
                self.unapplied.commit_failed(&self.options, revision, error, paths);
                self.repairs.on_failed_change();
            }
            CommitOutcome::Applied if is_planted(Bug::SuccessEndsAlarm) => self.end_failure(),
            CommitOutcome::Applied => {
                let Some(failure) = &mut self.failure else { return };
                failure.is_stated = false;
                self.unapplied.drop_repeated(&self.options, |_| true);
                self.repairs.on_applied_change();
                // Only the proof is missing, and that takes the hooks little time.
                if self.options.lets_failures_wait && !self.unapplied.has_failures() {
                    self.repairs.end_cooldown();
                }
                self.request_repair(now, RepairTrigger::Change);
            }
        }
    }

    /// Returns whether a failure stays although the hooks have started. The `start` of a linked
    /// participant may have no way to fail, so it proves nothing if there is a `repair`.
    fn failure_survives_start(&self, outcome: CommitOutcome<'_>) -> bool {
        let needs_repair = self.options.needs_repair && !is_planted(Bug::StartEndsFailure);
        needs_repair && self.failure.is_some() && outcome.error().is_none()
    }

    fn full_sync_answered(&mut self, outcome: FullSyncOutcome<'_>, paths: ChangedPaths) {
        let FullSyncOutcome { is_stale, error, .. } = outcome;
        self.link = Link::Ready;
        let has_deletions = !paths.deletions.is_empty() || self.has_untried_deletions();
        let is_owed =
            self.options.removes_leftovers() || self.options.tries_deletions() && has_deletions;
        self.owes_removal = is_stale && self.options.applies && is_owed;

        let mut found = FoundDeletions { paths, has_gap: false, is_inherited: false };
        if self.owes_removal {
            found.paths = ChangedPaths::default();
        } else {
            let versions = std::mem::take(&mut self.versions);
            found.has_gap = versions.has_gap() && self.options.applies;
            found.is_inherited = versions.is_inherited();
        }
        self.unapplied.full_sync_answered(outcome, found);

        if error.is_none() {
            self.failure.take_if(|it| !(it.is_stated && self.options.remembers_entries));
            self.repairs = RepairSchedule::default();
            if let Some(reported) = &self.failure {
                self.unapplied.add_unknown_failures(&self.options, reported.last);
            }
        }
    }

    pub(super) fn fail(&mut self, revision: Revision, reason: &str, is_repair: bool) {
        let earlier = self.failure.take();
        self.failure = Some(Failure {
            first: earlier.as_ref().map_or(revision, |it| it.first.min(revision)),
            last: earlier.filter(|_| is_repair).map_or(revision, |it| it.last),
            through: revision,
            reason: reason.to_owned(),
            is_stated: false,
        });
    }

    pub(super) fn end_failure(&mut self) {
        self.failure = None;
        self.unapplied.clear_failures();
        self.repairs = RepairSchedule::default();
    }

    /// Records that the application has answered a version, with whatever outcome.
    fn mark_answered(&mut self, version: Version) {
        self.answered = Some(version.revision);
        self.overdue.take_if(|overdue| *overdue <= version.revision);

        if self.target.as_ref().is_none_or(|target| target.is(&version)) {
            self.target = None;
            self.pending = None;
            self.behind = 0;
            self.versions.set_answered(None);
        } else {
            let revisions = self.last_relevant.0.saturating_sub(version.revision.0);
            self.behind = self.behind.saturating_sub(1).min(revisions).max(1);
            self.versions.set_answered(self.options.applies.then_some(version));
        }
    }
}
