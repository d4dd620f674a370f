//! A deletion that the device may lack, and the ways in which it ends.

use super::options::DeliveryOptions;
use super::unapplied::{CommitError, FullSyncOutcome};
use crate::app_protocol::attach::Leftovers;
use crate::app_protocol::changes::paths::Deletion;
use crate::app_protocol::planted_bugs::{Bug, is_planted};
use quorate_model::base::ids::Revision;
use serde::{Deserialize, Serialize};

/// A deletion that nobody has confirmed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct OpenDeletion {
    pub(super) deletion: Deletion,
    /// True if it stands for unknown deletions in its subscription.
    pub(super) is_unknown: bool,
    pub(super) revision: Revision,
    /// The reason of the commit in which it has failed. `None` if the application has missed it.
    pub(super) failure: Option<String>,
    /// True if the application has named it in that failure.
    pub(super) is_named: bool,
    /// True if the node was applied by another process than the present one.
    pub(super) is_inherited: bool,
    #[serde(default)]
    pub(super) attempt: Attempt,
}

/// The one attempt that a deletion gets with `Leftovers::Try`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Attempt {
    #[default]
    None,
    /// It comes with the full sync that is on its way.
    Open,
    /// It has failed, or has got no answer.
    Made,
}

impl OpenDeletion {
    pub(super) fn new(deletion: Deletion, revision: Revision) -> Self {
        let (is_unknown, is_named, is_inherited) = (false, false, false);
        Self {
            deletion,
            is_unknown,
            revision,
            failure: None,
            is_named,
            is_inherited,
            attempt: Attempt::None,
        }
    }

    /// Returns one deletion for each subscription.
    pub(super) fn unknown(
        options: &DeliveryOptions,
        revision: Revision,
    ) -> impl Iterator<Item = Self> {
        options
            .roots
            .iter()
            .map(move |root| Self { is_unknown: true, ..Self::new(root.clone(), revision) })
    }

    /// Returns whether each full sync that is not stale repeats it. Without the application's
    /// consent, that is safe only for a node that this process has failed to delete.
    pub(super) fn is_repeated(&self, options: &DeliveryOptions) -> bool {
        let is_own_failure = self.deletion.is_item && self.is_named && !self.is_inherited;
        !self.deletion.text.is_empty()
            && match options.leftovers {
                Leftovers::Send => true,
                Leftovers::Sweep => false,
                Leftovers::Try | Leftovers::Report | Leftovers::None => is_own_failure,
            }
    }

    /// Returns whether the next full sync that is not stale tries it once.
    pub(super) fn awaits_attempt(&self, options: &DeliveryOptions) -> bool {
        options.tries_deletions()
            && self.attempt == Attempt::None
            && !self.deletion.text.is_empty()
            && !self.is_remembered(options)
            && !self.is_repeated(options)
    }

    /// Returns whether it was missed and then tried. Its failure is no failure of the application.
    pub(super) fn is_excused(&self) -> bool {
        self.attempt != Attempt::None && self.failure.is_none()
    }

    /// Returns whether the library of the present process repeats it with each full sync.
    pub(super) fn is_remembered(&self, options: &DeliveryOptions) -> bool {
        options.remembers_entries && !self.deletion.is_item && !self.is_inherited
    }

    /// Returns false if the answer to a request with this deletion shows its success.
    pub(super) fn may_have_failed(&self, error: Option<CommitError<'_>>) -> bool {
        error.is_some_and(|error| {
            let Some(named) = error.named else { return true };
            self.is_unknown || named.has_more || named.paths.contains_key(&self.deletion.path)
        })
    }

    /// Returns whether the node is gone if the application has applied the full sync.
    pub(super) fn is_covered(
        &self,
        FullSyncOutcome { options, is_stale, .. }: FullSyncOutcome<'_>,
    ) -> bool {
        self.is_remembered(options)
            || options.leftovers == Leftovers::None && self.is_inherited
            || !is_stale && (options.leftovers == Leftovers::Sweep || self.is_repeated(options))
            || is_planted(Bug::DeletionsForgotten)
    }

    /// Takes the answer to a request that has included this deletion. Returns whether it stays open.
    pub(super) fn fails_with(&mut self, error: Option<CommitError<'_>>) -> bool {
        let Some(CommitError { reason, named }) = error else { return false };
        match named.map(|named| (named.paths.get(&self.deletion.path), named.has_more)) {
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
