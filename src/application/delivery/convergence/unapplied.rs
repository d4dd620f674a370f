//! The list of the paths that an application has not applied.

use super::terms::Terms;
use crate::application::attach::Leftovers;
use crate::application::changed_paths::{ChangedPaths, Deletion, TouchedPaths};
use crate::application::losses::LossExtent;
use crate::application::message::NamedFailures;
use crate::application::planted::{Bug, is_planted};
use crate::limits::{RESENT_BYTES_MAX, UNAPPLIED_PATHS_MAX};
use quorate_model::base::ids::Revision;
use quorate_model::base::unapplied::{UnappliedCause, UnappliedChange, UnappliedPath};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The paths of one application. Deletions are apart, because a whole content does not mention them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UnappliedList {
    failed: BTreeMap<String, FailedPath>,
    deletions: Vec<OpenDeletion>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct FailedPath {
    change: UnappliedChange,
    revision: Revision,
    /// `None` unless the application has named the path.
    reason: Option<String>,
    /// True if an earlier process may have applied the entry, and the present one would skip its deletion.
    may_exist: bool,
}

/// A deletion that nobody has confirmed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct OpenDeletion {
    deletion: Deletion,
    /// True if it stands for unknown deletions in its subscription.
    is_unknown: bool,
    revision: Revision,
    /// The reason of the commit in which it has failed. `None` if the application has missed it.
    failure: Option<String>,
    /// True if the application has named it in that failure.
    is_named: bool,
    /// True if the node was applied by another process than the present one.
    is_inherited: bool,
}

/// An error in answer to a commit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CommitError<'a> {
    pub(crate) reason: &'a str,
    pub(crate) named: Option<&'a NamedFailures>,
}

/// The answer to a whole content, with the facts that give it its meaning.
#[derive(Clone, Copy)]
pub(super) struct WholeOutcome<'a> {
    pub(super) terms: &'a Terms,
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
        Self { change, revision, reason: None, may_exist: false }
    }

    fn is_uncreated(&self) -> bool {
        self.change == UnappliedChange::Create && self.reason.is_some()
    }
}

impl OpenDeletion {
    fn new(deletion: Deletion, revision: Revision) -> Self {
        let (is_unknown, is_named, is_inherited) = (false, false, false);
        Self { deletion, is_unknown, revision, failure: None, is_named, is_inherited }
    }

    /// Returns one deletion for each subscription.
    fn unknown(terms: &Terms, revision: Revision) -> impl Iterator<Item = Self> {
        terms
            .roots
            .iter()
            .map(move |it| Self { is_unknown: true, ..Self::new(it.clone(), revision) })
    }

    /// Returns whether a whole content that is not stale repeats it. Without the application's consent,
    /// that is safe only for a node that this process has failed to delete.
    fn is_repeated(&self, terms: &Terms) -> bool {
        let is_own_failure = self.deletion.is_item && self.is_named && !self.is_inherited;
        !self.deletion.text.is_empty()
            && match terms.leftovers {
                Leftovers::Send => true,
                Leftovers::Sweep => false,
                Leftovers::Report | Leftovers::None => is_own_failure,
            }
    }

    /// Returns whether the node is gone if the application has applied the whole content.
    fn is_covered(&self, WholeOutcome { terms, is_stale, .. }: WholeOutcome<'_>) -> bool {
        let is_remembered = terms.remembers_entries && !self.deletion.is_item && !self.is_inherited;
        is_remembered
            || terms.leftovers == Leftovers::None && self.is_inherited
            || !is_stale && (terms.leftovers == Leftovers::Sweep || self.is_repeated(terms))
            || is_planted(Bug::DeletionsForgotten)
    }

    /// Takes the answer to a request that has included this deletion. Returns whether it stays open.
    fn fails_with(&mut self, error: Option<CommitError<'_>>) -> bool {
        let Some(CommitError { reason, named }) = error else { return false };
        match named.map(|it| (it.paths.get(&self.deletion.path), it.has_more)) {
            Some((Some((_, own_reason)), _)) => {
                self.failure = Some(own_reason.clone());
                self.is_named = true;
            }
            Some((None, false)) => return false,
            Some((None, true)) | None => {
                self.failure.get_or_insert_with(|| reason.to_owned());
            }
        }
        true
    }
}

impl UnappliedList {
    pub(super) fn len(&self) -> usize {
        self.failed.len() + self.deletions.len()
    }

    /// Adds the paths of a commit that has failed. `changed` has those that the error leaves open.
    pub(super) fn commit_failed(
        &mut self,
        terms: &Terms,
        revision: Revision,
        error: CommitError<'_>,
        changed: ChangedPaths,
    ) {
        match error.named {
            Some(named) => {
                self.drop_repeated(terms, |path| !named.paths.contains_key(path));
                self.add_named(terms, revision, named);
            }
            None => {
                for (path, change) in changed.others {
                    self.add_failed(terms, path, FailedPath::unnamed(change, revision));
                }
                if changed.has_more_others {
                    self.add_unknown_failures(terms, revision);
                }
            }
        }

        let known = changed.deletions.into_iter().map(|it| OpenDeletion::new(it, revision));
        let unknown = OpenDeletion::unknown(terms, revision).filter(|_| changed.has_more_deletions);
        for mut open in known.chain(unknown) {
            if open.fails_with(Some(error)) {
                self.add_deletion(terms, open);
            }
        }
        self.add_named_deletions(terms, revision, error);
    }

    /// Returns whether `add_skipped_deletions` can find any.
    pub(super) fn has_doubts(&self) -> bool {
        self.failed.values().any(|it| it.may_exist)
    }

    /// Adds the deleted entries that an earlier process may have applied, and the present one has not.
    pub(super) fn add_skipped_deletions(
        &mut self,
        terms: &Terms,
        revision: Revision,
        changed: &ChangedPaths,
    ) {
        let may_exist = |path: &str| self.failed.get(path).is_some_and(|it| it.may_exist);
        let is_skipped =
            |it: &&Deletion| !it.is_item && (may_exist(&it.path) || may_exist(&it.subscription));
        let skipped: Vec<Deletion> = changed.deletions.iter().filter(is_skipped).cloned().collect();

        for deletion in skipped {
            self.add_deletion(
                terms,
                OpenDeletion { is_inherited: true, ..OpenDeletion::new(deletion, revision) },
            );
        }
    }

    /// Drops the failed paths that the application has repeated with success. Only a whole content covers
    /// the unknown ones.
    pub(super) fn drop_repeated(&mut self, terms: &Terms, is_applied: impl Fn(&str) -> bool) {
        if terms.repeats_all_failures() {
            self.failed
                .retain(|path, it| it.change == UnappliedChange::Unknown || !is_applied(path));
        }
    }

    /// Drops the failed entries that a later change has brought again, unless they have failed again. Such
    /// a program has called its hook with the last version that it has applied.
    pub(super) fn drop_changed(
        &mut self,
        terms: &Terms,
        touched: &TouchedPaths,
        error: Option<CommitError<'_>>,
    ) {
        let is_applied = |path: &String| {
            error.is_none_or(|it| {
                it.named.is_some_and(|it| !it.has_more && !it.paths.contains_key(path))
            })
        };
        if terms.remembers_entries && terms.lets_failures_wait {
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

    /// Returns whether no row stands for failures that are not known one by one.
    pub(super) fn knows_each_failure(&self) -> bool {
        self.failed.values().all(|it| it.change != UnappliedChange::Unknown)
            && !self.deletions.iter().any(|it| it.is_unknown && it.failure.is_some())
    }

    /// Takes the answer to a whole content.
    pub(super) fn whole_answered(&mut self, outcome: WholeOutcome<'_>, found: FoundDeletions) {
        let WholeOutcome { terms, revision, error, .. } = outcome;
        let absent = self.failed.iter().filter(|(_, it)| it.is_uncreated() && !it.may_exist);
        let absent: BTreeSet<String> = absent.map(|(path, _)| path.clone()).collect();

        match error.map(|it| it.named) {
            None => self.failed.clear(),
            Some(Some(named)) => {
                self.failed.retain(|path, _| named.paths.contains_key(path));
                self.add_named(terms, revision, named);
            }
            // Such a repair brings nothing new, so the list is still right.
            Some(None)
                if outcome.is_repair && outcome.loss == LossExtent::None && self.has_failures() => {
            }
            Some(None) => self.add_unknown_failures(terms, revision),
        }
        self.deletions.retain_mut(|it| !it.is_covered(outcome) || it.fails_with(error));

        let FoundDeletions { paths, has_gap, is_inherited } = found;
        if (is_inherited || outcome.loss == LossExtent::Parts) && terms.skips_unknown_deletions() {
            self.failed.iter_mut().for_each(|(path, it)| it.may_exist = !absent.contains(path));
        }
        for inner in paths.inner {
            self.add_deletion(
                terms,
                OpenDeletion { is_inherited, ..OpenDeletion::new(inner, revision) },
            );
        }

        let was_sent = terms.leftovers == Leftovers::Send;
        let unknown =
            |is_there: bool| OpenDeletion::unknown(terms, revision).filter(move |_| is_there);
        let known = paths.deletions.into_iter().map(|it| OpenDeletion::new(it, revision));
        let listed = known.chain(unknown(paths.has_more_deletions)).map(|it| (it, was_sent));
        for (mut open, was_sent) in listed.chain(unknown(has_gap).map(|it| (it, false))) {
            open.is_inherited = is_inherited;
            if !(was_sent || open.is_covered(outcome)) || open.fails_with(error) {
                self.add_deletion(terms, open);
            }
        }
        error.into_iter().for_each(|error| self.add_named_deletions(terms, revision, error));
    }

    /// Adds the named paths, except the deletions.
    fn add_named(&mut self, terms: &Terms, revision: Revision, named: &NamedFailures) {
        let others = named.paths.iter().filter(|(_, (it, _))| *it != UnappliedChange::Delete);
        for (path, (change, reason)) in others {
            // In the whole content, a node is new even if the device has an earlier value of it.
            let earlier =
                self.failed.remove(path).filter(|it| it.change != UnappliedChange::Unknown);
            let failed = earlier.unwrap_or(FailedPath::unnamed(*change, revision));
            let failed = FailedPath { reason: Some(reason.clone()), ..failed };
            self.add_failed(terms, path.clone(), failed);
        }
        if named.has_more {
            self.add_unknown_failures(terms, revision);
        }
    }

    /// Adds the named deletions that only the application knows of.
    fn add_named_deletions(&mut self, terms: &Terms, revision: Revision, error: CommitError<'_>) {
        let named = error.named.iter().flat_map(|it| &it.paths);
        for (path, _) in named.filter(|(_, (change, _))| *change == UnappliedChange::Delete) {
            if self.deletions.iter().all(|it| it.deletion.path != *path) {
                let deletion = Deletion { path: path.clone(), ..Deletion::default() };
                let mut open = OpenDeletion::new(deletion, revision);
                open.fails_with(Some(error));
                self.add_deletion(terms, open);
            }
        }
    }

    fn add_failed(&mut self, terms: &Terms, path: String, failed: FailedPath) {
        if self.failed.len() >= UNAPPLIED_PATHS_MAX && !self.failed.contains_key(&path) {
            return self.add_unknown_failures(terms, failed.revision);
        }
        self.failed.entry(path).or_insert(failed);
    }

    /// Lists the subscriptions, because their failed paths are not known one by one.
    pub(super) fn add_unknown_failures(&mut self, terms: &Terms, revision: Revision) {
        for root in &terms.roots {
            let failed = FailedPath::unnamed(UnappliedChange::Unknown, revision);
            self.failed.entry(root.path.clone()).or_insert(failed);
        }
    }

    fn add_deletion(&mut self, terms: &Terms, mut new: OpenDeletion) {
        if self.deletions.len() >= UNAPPLIED_PATHS_MAX && !new.is_unknown {
            for root in OpenDeletion::unknown(terms, new.revision) {
                let (failure, is_inherited) = (new.failure.clone(), new.is_inherited);
                self.add_deletion(terms, OpenDeletion { failure, is_inherited, ..root });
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
            return;
        }

        let kept_bytes: usize = self.deletions.iter().map(|it| it.deletion.text.len()).sum();
        let may_be_repeated = new.deletion.is_item || terms.leftovers == Leftovers::Send;
        if !may_be_repeated || kept_bytes + new.deletion.text.len() > RESENT_BYTES_MAX {
            new.deletion.text = String::new();
        }
        self.deletions.push(new);
    }

    /// Drops the deletions of the nodes that are configured again.
    pub(super) fn drop_recreated(&mut self, terms: &Terms, exists: impl Fn(&str) -> bool) {
        let recreated =
            self.deletions.extract_if(.., |it| !it.is_unknown && exists(&it.deletion.path));

        // If its creation has failed, the device still has the earlier entry.
        for OpenDeletion { deletion, is_inherited, .. } in recreated {
            let is_named = self.failed.contains_key(&deletion.path);
            let path = if is_named { deletion.path } else { deletion.subscription };
            if let Some(failed) = self.failed.get_mut(&path) {
                failed.may_exist |= is_inherited && terms.skips_unknown_deletions();
            }
        }
    }

    /// Returns the deletions that come again with a whole content that is not stale.
    pub(super) fn to_repeat(&self, terms: &Terms) -> impl Iterator<Item = &Deletion> {
        self.deletions.iter().filter(move |it| it.is_repeated(terms)).map(|it| &it.deletion)
    }

    /// Notes that a new process has taken over the device.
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

    /// Returns the paths that the application has named as not created.
    pub(super) fn uncreated(&self) -> impl Iterator<Item = &str> {
        self.failed.iter().filter(|(_, it)| it.is_uncreated()).map(|(path, _)| &**path)
    }

    /// Returns the list for operators. A path can occur twice.
    pub(super) fn shown(&self) -> impl Iterator<Item = UnappliedPath> {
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
