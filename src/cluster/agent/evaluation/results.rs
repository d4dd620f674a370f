//! The results of evaluations that lead to a new content of running.

use super::Evaluation;
use super::member_views::{ChangeView, ChangedPaths};
use crate::raft::EntryPayload;
use crate::replication::entry::Entry;
use quorate_model::base::ids::{Digest, Revision};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::footprint::Footprint;
use quorate_model::datastore::running::Running;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::error::RequestError;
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
    pub(in crate::agent) base: Revision,
    pub(in crate::agent) views: ChangeView,
    pub(in crate::agent) result: Running,
    /// The view in which the change is made.
    pub(in crate::agent) before: Tree,
    pub(in crate::agent) after: Tree,
    /// The validation index of `after`, if the evaluation has validated it.
    pub(in crate::agent) index: Option<Index>,
    pub(in crate::agent) other_indexes: BTreeMap<SmolStr, Index>,
    /// The data that the change touched. `None` if the result also depends on other data, which may
    /// have changed since the revision `base`.
    pub(in crate::agent) footprint: Option<Footprint>,
    pub(in crate::agent) difference: EncodedChange,
    /// The rights that permitted the change, if it was checked.
    pub(in crate::agent) rights: Option<Arc<Rights>>,
    /// True if the user only validates a change that it may not be able to make.
    pub(in crate::agent) skips_validators: bool,
    /// The violated constraints. Only applications that amend see such a change (PROTOCOL L5).
    pub(in crate::agent) violations: Vec<RequestError>,
}

/// A change in the form in which the log contains it and participants receive it.
#[derive(Debug, Clone)]
pub(in crate::agent) struct EncodedChange {
    pub(in crate::agent) paths: ChangedPaths,
    /// The encoded diff.
    pub(in crate::agent) bytes: Vec<u8>,
    /// True if the change only removes data.
    pub(in crate::agent) only_removes: bool,
    pub(in crate::agent) base_digest: Digest,
    pub(in crate::agent) result_digest: Digest,
}

/// Long log entries that have arrived at a follower.
#[derive(Debug, Clone)]
pub(in crate::agent) struct ReceivedEntries {
    pub(in crate::agent) payloads: Vec<EntryPayload>,
    /// The revision before running, to which an entry may return.
    pub(in crate::agent) previous: Option<Running>,
}

/// A long log entry that was read when it arrived.
#[derive(Debug)]
pub struct DecodedEntry {
    pub(in crate::agent) entry: Entry,
    pub(in crate::agent) precomputed: Option<PrecomputedResult>,
}

/// Running after a log entry that is not committed yet.
#[derive(Debug)]
pub(crate) struct PrecomputedResult {
    /// The digest of running before the entry.
    pub(in crate::agent) before: Digest,
    /// The view that the entry changes.
    pub(in crate::agent) after: Tree,
    /// The validation index of this member's view after the entry.
    pub(in crate::agent) index: Index,
}

impl EvaluatedChange {
    /// Returns a change that restores `result`. The replicated state already contains these data, so
    /// the log entry does not have to.
    pub(in crate::agent) fn restored(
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
    pub(in crate::agent) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }
}

impl Evaluation {
    /// Reads log entries, and returns the last one. Applies it, if it was made on these data.
    pub(in crate::agent) fn decode_entries(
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
