//! The list of the paths that an application has not applied.

use super::deletion::{Attempt, OpenDeletion};
use super::options::DeliveryOptions;
use crate::app_protocol::attach::Leftovers;
use crate::app_protocol::changes::losses::LossExtent;
use crate::app_protocol::changes::paths::{ChangedNodes, ChangedPaths, Deletion, TouchedPaths};
use crate::app_protocol::message::NamedFailures;
use crate::limits::{CHANGED_NODES_MAX, RESENT_BYTES_MAX, UNAPPLIED_PATHS_MAX};
use quorate_model::base::cluster::unapplied::{UnappliedCause, UnappliedChange, UnappliedPath};
use quorate_model::base::ids::Revision;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The paths of one application. Deletions are apart, because a full sync does not mention them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UnappliedList {
    failed: BTreeMap<String, FailedPath>,
    pub(super) deletions: Vec<OpenDeletion>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct FailedPath {
    change: UnappliedChange,
    revision: Revision,
    /// `None` unless the application has named the path.
    reason: Option<String>,
    /// True if an earlier process may have applied the entry, and the present one would skip its deletion.
    may_exist: bool,
    /// The nodes inside a modified entry that have changed since it was last applied, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    changed: Option<BTreeSet<String>>,
}

/// An error in answer to a commit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CommitError<'a> {
    pub(crate) reason: &'a str,
    pub(crate) named: Option<&'a NamedFailures>,
}

/// The answer to a full sync, with the context that is needed to interpret it.
#[derive(Clone, Copy)]
pub(super) struct FullSyncOutcome<'a> {
    pub(super) options: &'a DeliveryOptions,
    pub(super) revision: Revision,
    pub(super) is_stale: bool,
    pub(super) is_repair: bool,
    pub(super) loss: LossExtent,
    pub(super) error: Option<CommitError<'a>>,
}

/// The deletions since the versions that the device may hold.
pub(super) struct FoundDeletions {
    pub(super) paths: ChangedPaths,
    pub(super) has_gap: bool,
    pub(super) is_inherited: bool,
}

impl FailedPath {
    fn unnamed(change: UnappliedChange, revision: Revision) -> Self {
        Self { change, revision, reason: None, may_exist: false, changed: None }
    }

    fn is_uncreated(&self) -> bool {
        self.change == UnappliedChange::Create && self.reason.is_some()
    }
}

impl UnappliedList {
    pub(super) fn len(&self) -> usize {
        self.failed.len() + self.deletions.len()
    }

    /// Adds the paths of a commit that has failed. `changed` has those that the error leaves open.
    pub(super) fn commit_failed(
        &mut self,
        options: &DeliveryOptions,
        revision: Revision,
        error: CommitError<'_>,
        changed: ChangedPaths,
    ) {
        match error.named {
            Some(named) => {
                self.drop_repeated(options, |path| !named.paths.contains_key(path));
                self.add_named(options, revision, named);
            }
            None => {
                for (path, change) in changed.others {
                    self.add_failed(options, path, FailedPath::unnamed(change, revision));
                }
                if changed.has_more_others {
                    self.add_unknown_failures(options, revision);
                }
            }
        }

        let known = changed.deletions.into_iter().map(|it| OpenDeletion::new(it, revision));
        let unknown =
            OpenDeletion::unknown(options, revision).filter(|_| changed.has_more_deletions);
        for mut open in known.chain(unknown) {
            if open.fails_with(Some(error)) {
                self.add_deletion(options, open);
            }
        }
        self.add_named_deletions(options, revision, error);
    }

    /// Returns whether `add_skipped_deletions` can find any.
    pub(super) fn has_uncertain_entries(&self) -> bool {
        self.failed.values().any(|it| it.may_exist)
    }

    /// Adds the deleted entries that an earlier process may have applied, and the present one has not.
    pub(super) fn add_skipped_deletions(
        &mut self,
        options: &DeliveryOptions,
        revision: Revision,
        changed: &ChangedPaths,
    ) {
        let may_exist = |path: &str| self.failed.get(path).is_some_and(|it| it.may_exist);
        let is_skipped =
            |it: &&Deletion| !it.is_item && (may_exist(&it.path) || may_exist(&it.subscription));
        let skipped: Vec<Deletion> = changed.deletions.iter().filter(is_skipped).cloned().collect();

        for deletion in skipped {
            self.add_deletion(
                options,
                OpenDeletion { is_inherited: true, ..OpenDeletion::new(deletion, revision) },
            );
        }
    }

    /// Drops the failed paths that the application has repeated with success. Only a full sync
    /// covers the unknown ones.
    pub(super) fn drop_repeated(
        &mut self,
        options: &DeliveryOptions,
        is_applied: impl Fn(&str) -> bool,
    ) {
        if options.repeats_all_failures() {
            self.failed
                .retain(|path, it| it.change == UnappliedChange::Unknown || !is_applied(path));
        }
    }

    /// Drops the failed entries that a later change has brought again, unless they have failed again. Such
    /// a program has called its hook with the last version that it has applied.
    pub(super) fn drop_changed(
        &mut self,
        options: &DeliveryOptions,
        touched: &TouchedPaths,
        error: Option<CommitError<'_>>,
    ) {
        let is_applied = |path: &String| {
            error.is_none_or(|it| {
                it.named.is_some_and(|it| !it.has_more && !it.paths.contains_key(path))
            })
        };
        if options.remembers_entries && options.lets_failures_wait {
            for path in touched.entries.iter().filter(|path| is_applied(path)) {
                self.failed.remove(path);
            }
        }
    }

    /// Returns whether any path has failed, including the deletions.
    pub(super) fn has_failures(&self) -> bool {
        !self.failed.is_empty() || self.failed_deletion().is_some()
    }

    /// Returns all paths, also the missed deletions.
    pub(super) fn paths(&self) -> impl Iterator<Item = &String> {
        self.failed.keys().chain(self.deletions.iter().map(|it| &it.deletion.path))
    }

    /// Returns whether the device lacks the change or the deletion at this path.
    pub(super) fn has(&self, path: &str) -> bool {
        self.failed.contains_key(path) || self.deletions.iter().any(|it| it.deletion.path == path)
    }

    /// Returns whether a deletion that came with this revision is listed as missed.
    pub(super) fn has_missed(&self, revision: Revision) -> bool {
        let mut known = self.deletions.iter().filter(|it| !it.is_unknown);
        known.any(|it| it.revision == revision && it.failure.is_none())
    }

    /// Returns whether no row stands for failures that are not known one by one.
    pub(super) fn knows_each_failure(&self) -> bool {
        self.failed.values().all(|it| it.change != UnappliedChange::Unknown)
            && !self.deletions.iter().any(|it| it.is_unknown && it.failure.is_some())
    }

    /// Takes the answer to a full sync.
    pub(super) fn full_sync_answered(
        &mut self,
        outcome: FullSyncOutcome<'_>,
        found: FoundDeletions,
    ) {
        let FullSyncOutcome { options, revision, error, .. } = outcome;
        let absent = self.failed.iter().filter(|(_, it)| it.is_uncreated() && !it.may_exist);
        let absent: BTreeSet<String> = absent.map(|(path, _)| path.clone()).collect();

        match error.map(|it| it.named) {
            None => self.failed.clear(),
            Some(Some(named)) => {
                self.failed.retain(|path, _| named.paths.contains_key(path));
                self.add_named(options, revision, named);
            }
            // Such a repair brings nothing new, so the list is still right.
            Some(None)
                if outcome.is_repair && outcome.loss == LossExtent::None && self.has_failures() => {
            }
            Some(None) => self.add_unknown_failures(options, revision),
        }
        self.deletions
            .retain_mut(|it| it.is_excused() || !it.is_covered(outcome) || it.fails_with(error));

        let FoundDeletions { paths, has_gap, is_inherited } = found;
        if (is_inherited || outcome.loss == LossExtent::Parts) && options.skips_unknown_deletions()
        {
            self.failed.iter_mut().for_each(|(path, it)| it.may_exist = !absent.contains(path));
        }
        for inner in paths.inner {
            self.add_deletion(
                options,
                OpenDeletion { is_inherited, ..OpenDeletion::new(inner, revision) },
            );
        }

        let was_sent = options.leftovers == Leftovers::Send;
        let unknown =
            |is_there: bool| OpenDeletion::unknown(options, revision).filter(move |_| is_there);
        let known = paths.deletions.into_iter().map(|it| OpenDeletion::new(it, revision));
        let listed = known.chain(unknown(paths.has_more_deletions)).map(|it| (it, was_sent));
        for (mut open, was_sent) in listed.chain(unknown(has_gap).map(|it| (it, false))) {
            open.is_inherited = is_inherited;
            if !(was_sent || open.is_covered(outcome)) || open.fails_with(error) {
                self.add_deletion(options, open);
            }
        }
        error.into_iter().for_each(|error| self.add_named_deletions(options, revision, error));
    }

    /// Adds the named paths, except the deletions.
    fn add_named(&mut self, options: &DeliveryOptions, revision: Revision, named: &NamedFailures) {
        let others = named.paths.iter().filter(|(_, (it, _))| *it != UnappliedChange::Delete);
        for (path, (change, reason)) in others {
            // In a full sync, a node is new even if the device has an earlier value of it.
            let earlier =
                self.failed.remove(path).filter(|it| it.change != UnappliedChange::Unknown);
            let failed = earlier.unwrap_or(FailedPath::unnamed(*change, revision));
            let failed = FailedPath { reason: Some(reason.clone()), ..failed };
            self.add_failed(options, path.clone(), failed);
        }
        if named.has_more {
            self.add_unknown_failures(options, revision);
        }
    }

    /// Adds the named deletions that only the application knows of.
    fn add_named_deletions(
        &mut self,
        options: &DeliveryOptions,
        revision: Revision,
        error: CommitError<'_>,
    ) {
        let named = error.named.iter().flat_map(|it| &it.paths);
        for (path, _) in named.filter(|(_, (change, _))| *change == UnappliedChange::Delete) {
            if self.deletions.iter().all(|it| it.deletion.path != *path) {
                let deletion = Deletion { path: path.clone(), ..Deletion::default() };
                let mut open = OpenDeletion::new(deletion, revision);
                open.fails_with(Some(error));
                self.add_deletion(options, open);
            }
        }
    }

    fn add_failed(&mut self, options: &DeliveryOptions, path: String, failed: FailedPath) {
        if self.failed.len() >= UNAPPLIED_PATHS_MAX && !self.failed.contains_key(&path) {
            return self.add_unknown_failures(options, failed.revision);
        }
        self.failed.entry(path).or_insert(failed);
    }

    /// Lists the subscriptions, because their failed paths are not known one by one.
    pub(super) fn add_unknown_failures(&mut self, options: &DeliveryOptions, revision: Revision) {
        for root in &options.roots {
            let failed = FailedPath::unnamed(UnappliedChange::Unknown, revision);
            self.failed.entry(root.path.clone()).or_insert(failed);
        }
    }

    pub(super) fn add_deletion(&mut self, options: &DeliveryOptions, mut new: OpenDeletion) {
        if self.deletions.len() >= UNAPPLIED_PATHS_MAX && !new.is_unknown {
            for root in OpenDeletion::unknown(options, new.revision) {
                let (failure, is_inherited) = (new.failure.clone(), new.is_inherited);
                let attempt = new.attempt;
                self.add_deletion(options, OpenDeletion { failure, is_inherited, attempt, ..root });
            }
            return;
        }

        let is_same = |it: &&mut OpenDeletion| {
            let (one, other) = (&it.deletion, &new.deletion);
            one.path == other.path && one.subscription == other.subscription
        };
        if let Some(known) = self.deletions.iter_mut().find(is_same) {
            known.failure = new.failure.or(known.failure.take());
            known.is_named |= new.is_named;
            known.is_inherited |= new.is_inherited;
            // Unknown deletions that were never sent must outlast the success of later ones.
            if !known.is_unknown && new.attempt == Attempt::Open {
                known.attempt = Attempt::Open;
            } else if known.is_unknown && new.attempt == Attempt::None {
                known.attempt = Attempt::None;
            }
            return;
        }

        let kept_bytes: usize = self.deletions.iter().map(|it| it.deletion.text.len()).sum();
        let may_be_repeated =
            new.deletion.is_item || matches!(options.leftovers, Leftovers::Send | Leftovers::Try);
        if !may_be_repeated
            || new.is_excused()
            || kept_bytes + new.deletion.text.len() > RESENT_BYTES_MAX
        {
            new.deletion.text = String::new();
        }
        self.deletions.push(new);
    }

    /// Drops the deletions of the nodes that are configured again.
    pub(super) fn drop_recreated(
        &mut self,
        options: &DeliveryOptions,
        exists: impl Fn(&str) -> bool,
    ) {
        let recreated =
            self.deletions.extract_if(.., |it| !it.is_unknown && exists(&it.deletion.path));

        // If its creation has failed, the device still has the earlier entry.
        for OpenDeletion { deletion, is_inherited, .. } in recreated {
            let is_named = self.failed.contains_key(&deletion.path);
            let path = if is_named { deletion.path } else { deletion.subscription };
            if let Some(failed) = self.failed.get_mut(&path) {
                failed.may_exist |= is_inherited && options.skips_unknown_deletions();
            }
        }
    }

    /// Returns the deletions that come again with a full sync that is not stale.
    pub(super) fn to_repeat(&self, options: &DeliveryOptions) -> impl Iterator<Item = &Deletion> {
        let is_due =
            move |it: &&OpenDeletion| it.is_repeated(options) || it.awaits_attempt(options);
        self.deletions.iter().filter(is_due).map(|it| &it.deletion)
    }

    /// Records that these deletions are on their way, unless their nodes are configured again.
    pub(super) fn begin_attempts(
        &mut self,
        options: &DeliveryOptions,
        exists: impl Fn(&str) -> bool,
    ) {
        let due = self.deletions.iter_mut().filter(|it| it.awaits_attempt(options));
        due.filter(|it| !exists(&it.deletion.path)).for_each(|it| it.attempt = Attempt::Open);
    }

    /// Counts the attempts that have got no answer as failed.
    pub(super) fn end_attempts(&mut self) {
        let open = self.deletions.iter_mut().filter(|it| it.attempt == Attempt::Open);
        open.for_each(|it| it.attempt = Attempt::Made);
    }

    /// Records that a new process has taken over the device.
    pub(super) fn inherit(&mut self) {
        self.deletions.iter_mut().for_each(|it| it.is_inherited = true);
    }

    /// Returns the revision and the reason of a deletion that has failed.
    pub(super) fn failed_deletion(&self) -> Option<(Revision, &str)> {
        self.deletions.iter().rev().find_map(|it| Some((it.revision, it.failure.as_deref()?)))
    }

    /// Drops all paths that have failed, including the deletions.
    pub(super) fn clear_failures(&mut self) {
        self.failed.clear();
        self.deletions.retain(|it| it.failure.is_none());
    }

    pub(super) fn clear_missed(&mut self) {
        self.deletions.retain(|it| it.failure.is_some());
    }

    /// Returns the failed paths, with those whose modification has failed replaced by their changed nodes.
    pub(super) fn failed_nodes(&self) -> impl Iterator<Item = &String> {
        let known = self.failed.iter().filter(|(_, it)| it.change != UnappliedChange::Unknown);
        let changed = known.flat_map(|(path, it)| {
            it.changed.iter().flatten().chain(it.changed.is_none().then_some(path))
        });

        // The default of such a leaf is not in use.
        let kept = self.deletions.iter().filter(|it| it.deletion.is_item && !it.is_unknown);
        changed.chain(kept.filter(|it| it.failure.is_some()).map(|it| &it.deletion.path))
    }

    /// Returns the failed modifications.
    pub(super) fn modified(&self) -> BTreeSet<String> {
        let modified = self.failed.iter().filter(|(_, it)| it.change == UnappliedChange::Modify);
        modified.map(|(path, _)| path.clone()).collect()
    }

    /// Adds the changed nodes of a request to the entries that have failed with it. `earlier` had failed before.
    pub(super) fn add_changed_nodes(
        &mut self,
        mut nodes: ChangedNodes,
        earlier: &BTreeSet<String>,
    ) {
        let is_modified = |(_, it): &(_, &mut FailedPath)| it.change == UnappliedChange::Modify;
        for (path, failed) in self.failed.iter_mut().filter(is_modified) {
            match (nodes.by_entry.remove(path), &mut failed.changed) {
                (None, _) if nodes.has_more => failed.changed = None,
                (Some(new), Some(known)) => known.extend(new),
                (Some(new), None) if !earlier.contains(path) => failed.changed = Some(new),
                (Some(_), None) | (None, _) => {}
            }
        }

        let count =
            self.failed.values().flat_map(|it| &it.changed).map(BTreeSet::len).sum::<usize>();
        if count > CHANGED_NODES_MAX {
            self.failed.values_mut().for_each(|it| it.changed = None);
        }
    }

    /// Returns the list for operators. A path can occur twice.
    pub(super) fn rows(&self) -> impl Iterator<Item = UnappliedPath> {
        let failed = self.failed.iter().map(|(path, it)| UnappliedPath {
            path: path.clone(),
            change: it.change,
            cause: UnappliedCause::Failed,
            revision: it.revision,
            reason: it.reason.clone(),
        });
        let deletions = self.deletions.iter().map(|it| UnappliedPath {
            path: it.deletion.path.clone(),
            change: if it.is_unknown { UnappliedChange::Unknown } else { UnappliedChange::Delete },
            cause: if it.failure.is_some() {
                UnappliedCause::Failed
            } else {
                UnappliedCause::Missed
            },
            revision: it.revision,
            reason: it.failure.clone().filter(|_| it.is_named),
        });
        deletions.chain(failed)
    }
}
