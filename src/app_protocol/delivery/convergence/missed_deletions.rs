//! Sends each missed deletion once, if the application has not said what becomes of its leftovers.
//!
//! Its hook may fail or crash for a node that it never had. So the deletions are listed as missed before
//! they are sent, and only their success removes them from the list.

use super::deletion::{Attempt, OpenDeletion};
use super::{CommitError, CommitKind, Convergence, OpenCommit, RepairTrigger};
use crate::app_protocol::changes::paths::{ChangedPaths, PathQuery};
use crate::app_protocol::message::NamedFailures;
use crate::app_protocol::planted_bugs::{Bug, is_planted};
use quorate_model::base::cluster::unapplied::UnappliedChange;
use quorate_model::base::time::Timestamp;
use quorate_model::yang::tree::Tree;

impl Convergence {
    /// Returns the query for the deletions that must be recorded before the open full sync is sent.
    pub(in crate::app_protocol::delivery) fn attempts_needed(&self) -> Option<PathQuery> {
        let OpenCommit { after, kind: CommitKind::FullSync { is_stale: false, .. }, .. } =
            self.open.back()?
        else {
            return None;
        };

        let versions = self.missed_versions(&after.tree);
        let is_needed = self.options.tries_deletions() && !versions.is_empty();
        let is_needed = is_needed && !is_planted(Bug::AttemptUnrecorded);
        is_needed.then(|| self.deletions_between(versions, after.tree.clone()))
    }

    /// Returns the versions whose deletions are neither listed nor made.
    pub(super) fn missed_versions(&self, after: &Tree) -> Vec<Tree> {
        if self.options.tries_deletions() {
            self.versions.untried(after)
        } else {
            self.versions.other_than(after)
        }
    }

    /// Returns the query for the deletions that the device has missed.
    pub(super) fn deletions_between(&self, versions: Vec<Tree>, after: Tree) -> PathQuery {
        if self.knows_its_entries() {
            PathQuery::Deleted { versions, after, only: None }
        } else {
            PathQuery::Missed { versions, after }
        }
    }

    /// Takes the answer to `attempts_needed`.
    pub(in crate::app_protocol::delivery) fn record_attempts(&mut self, paths: ChangedPaths) {
        let Some(OpenCommit { after, .. }) = self.open.back() else { return };
        let (options, revision) = (&self.options, after.revision);
        let (knows_entries, is_inherited) =
            (self.knows_its_entries(), self.versions.is_inherited());

        let known =
            paths.deletions.into_iter().map(|deletion| OpenDeletion::new(deletion, revision));
        let unknown = OpenDeletion::unknown(options, revision).filter(|_| paths.has_more_deletions);
        let sent = Vec::from_iter(known.chain(unknown));
        if sent.iter().all(|open| knows_entries && !open.deletion.is_item) {
            return;
        }

        for open in sent {
            // The library deletes the entries that it remembers, and their failures are ordinary ones.
            let is_remembered = knows_entries && !open.deletion.is_item;
            let attempt = if is_remembered { Attempt::None } else { Attempt::Open };
            self.unapplied.add_deletion(options, OpenDeletion { attempt, is_inherited, ..open });
        }
        for inner in paths.inner {
            let open = OpenDeletion::new(inner, revision);
            self.unapplied.add_deletion(options, OpenDeletion { is_inherited, ..open });
        }

        self.versions.mark_attempted(revision);
    }

    /// Returns whether the open full sync tries a deletion. The disk must know that before it is sent.
    pub(crate) fn has_open_attempt(&self) -> bool {
        self.unapplied.deletions.iter().any(|open| open.attempt == Attempt::Open)
    }

    /// Takes the answer to a full sync for the deletions that it has tried, or that its library has repeated.
    pub(super) fn settle_attempts(&mut self, error: Option<CommitError<'_>>) {
        let options = &self.options;
        self.unapplied.deletions.retain_mut(|open| {
            let was_sent = open.attempt == Attempt::Open;
            if was_sent {
                (open.attempt, open.is_inherited) = (Attempt::Made, false);
            }

            if open.is_excused() && (was_sent || open.is_remembered(options)) {
                return open.may_have_failed(error);
            }
            !was_sent || open.fails_with(error)
        });
    }

    /// Returns the named failures without the missed deletions that were only tried.
    pub(super) fn unexcused(&self, named: &NamedFailures, is_full_sync: bool) -> NamedFailures {
        let deletions = &self.unapplied.deletions;
        let has_unlisted =
            is_full_sync && deletions.iter().any(|open| open.is_unknown && open.is_excused());
        let is_excused = |path: &str| {
            let listed = deletions.iter().find(|open| open.deletion.path == path);
            listed.map_or(has_unlisted, OpenDeletion::is_excused)
        };

        let mut rest = named.clone();
        rest.paths
            .retain(|path, (change, _)| *change != UnappliedChange::Delete || !is_excused(path));
        rest
    }

    /// Plans a full sync, if a missed deletion waits for its attempt. The client that has made it waits, too.
    pub(super) fn plan_attempts(&mut self, now: Timestamp) {
        if self.has_untried_deletions() && !self.owes_removal {
            self.repairs.plan(now, RepairTrigger::Change);
        }
    }

    pub(super) fn has_untried_deletions(&self) -> bool {
        let mut missed = self.unapplied.deletions.iter().filter(|open| open.failure.is_none());
        missed.any(|open| open.awaits_attempt(&self.options))
    }
}
