//! The results of evaluations that lead to a new content of running.

use super::evaluation::Evaluation;
use super::views::{ChangeView, ChangedPaths};
use crate::raft::EntryPayload;
use crate::replication::entry::Entry;
use quorate_model::base::ids::{Digest, Revision};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::footprint::Footprint;
use quorate_model::datastore::running::Running;
use quorate_model::management::error::RequestError;
use quorate_model::nacm::rights::Rights;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::validate::Index;
use smol_str::SmolStr;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A change of running. It is valid unless it has `violations`.
#[derive(Debug, Clone)]
pub struct EvaluatedChange {
    /// The revision on which the change was evaluated, and its content.
    pub(super) base: Revision,
    pub(super) views: ChangeView,
    pub(super) result: Running,
    /// The view in which the change is made.
    pub(super) before: Tree,
    pub(super) after: Tree,
    /// The validation index of `after`, if the evaluation has validated it.
    pub(super) index: Option<Index>,
    pub(super) other_indexes: BTreeMap<SmolStr, Index>,
    /// The data that the change touched. `None` if the result also depends on other data, which may
    /// have changed since the revision `base`.
    pub(super) footprint: Option<Footprint>,
    pub(super) difference: EncodedChange,
    /// The rights that permitted the change, if it was checked.
    pub(super) rights: Option<Arc<Rights>>,
    /// True if the user only validates a change that it may not be able to make.
    pub(super) skips_validators: bool,
    /// The violated constraints. Only applications that amend see such a change (PROTOCOL L5).
    pub(super) violations: Vec<RequestError>,
}

/// A change in the form in which the log contains it and participants receive it.
#[derive(Debug, Clone)]
pub(super) struct EncodedChange {
    pub(super) paths: ChangedPaths,
    /// The encoded diff.
    pub(super) bytes: Vec<u8>,
    /// True if the change only removes data.
    pub(super) only_removes: bool,
    pub(super) base_digest: Digest,
    pub(super) result_digest: Digest,
}

/// Long log entries that have arrived at a follower.
#[derive(Debug, Clone)]
pub(super) struct ReceivedEntries {
    pub(super) payloads: Vec<EntryPayload>,
    /// The revision before running, to which an entry may return.
    pub(super) previous: Option<Running>,
}

/// A long log entry that was read when it arrived.
#[derive(Debug)]
pub struct DecodedEntry {
    pub(super) entry: Entry,
    pub(super) precomputed: Option<PrecomputedResult>,
}

/// Running after a log entry that is not committed yet.
#[derive(Debug)]
pub(crate) struct PrecomputedResult {
    /// The digest of running before the entry.
    pub(super) before: Digest,
    /// The view that the entry changes.
    pub(super) after: Tree,
    /// The validation index of this member's view after the entry.
    pub(super) index: Index,
}

impl EvaluatedChange {
    /// Returns a change that restores `result`. The replicated state already contains these data, so
    /// the log entry does not have to.
    pub(super) fn restored(
        schema: &Schema,
        base: Revision,
        views: ChangeView,
        result: Running,
    ) -> Self {
        let difference = EncodedChange {
            paths: ChangedPaths::Everywhere(Vec::new()),
            bytes: Vec::new(),
            only_removes: false,
            base_digest: views.running.digest(schema),
            result_digest: result.digest(schema),
        };
        let (before, after) = (views.view(), result.view(&views.member));
        let (index, other_indexes, footprint, rights, skips_validators) = Default::default();
        Self {
            base,
            views,
            result,
            before,
            after,
            index,
            other_indexes,
            footprint,
            difference,
            rights,
            skips_validators,
            violations: Vec::new(),
        }
    }
}

impl EncodedChange {
    pub(super) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }
}

impl Evaluation {
    /// Reads log entries, and returns the last one. Applies it, if it was made on these data.
    pub(super) fn decode_entries(
        &self,
        ReceivedEntries { payloads, previous }: &ReceivedEntries,
        steps: &Steps<'_>,
    ) -> Result<DecodedEntry, String> {
        let (schema, running) = (&self.schema, &self.views.running);
        let decode = |payload: &EntryPayload| {
            Entry::decode_shared(payload).map_err(|error| error.to_string())
        };
        let (last, earlier) = payloads.split_last().ok_or("there is no entry")?;
        for payload in earlier {
            decode(payload)?.check(schema)?;
        }

        let entry = decode(last)?;
        let mut precomputed = None;
        if let Some(decision) = entry.decision_with_diff(schema)
            && running.digest(schema) == decision.base_digest
            && let Ok(result) = decision.applied_to(running, previous.as_ref(), schema, self.rules)
        {
            // The digests of subtrees are stored with them, so the agent gets this one at once.
            result.digest(schema);

            // If memory is short, the index is built anew when it is needed.
            let index = self.indexes.own.at_within(schema, &result.view(&self.views.member), steps);
            let index = index.unwrap_or_else(|Stopped| Index::empty(running.shared.seed));

            let after = result.view(decision.member());
            precomputed = Some(PrecomputedResult { before: decision.base_digest, after, index });
        } else {
            entry.check(schema)?;
        }
        Ok(DecodedEntry { entry, precomputed })
    }
}
