//! Decides which evaluations may be aborted when memory is short.

use super::{Evaluation, EvaluationKind, Outcome};
use crate::agent::request::leader_request::RequestedChange;
use crate::agent::request::wire::WireRequest;
use crate::agent::tracking::memory_capacity::forwarded_bytes;
use crate::replication::message::RequestBody;
use quorate_model::base::memory::growth::NoMemory;
use quorate_model::yang::build::order;
use quorate_model::yang::schema::OrderedBy;

/// The extra bytes for an entry that is `ordered-by user`. A member cannot apply such changes in parts.
const MEMORY_OF_ORDERED_ENTRY: usize = 400;

impl Evaluation {
    /// Returns whether the evaluation has an outcome even if it runs out of steps.
    pub fn has_outcome_if_stopped(&self) -> bool {
        matches!(self.kind, EvaluationKind::DecodeEntries(_))
    }

    /// Returns false for work on committed data, and for changes that the agent must make itself.
    pub fn may_be_refused(&self) -> bool {
        match &self.kind {
            EvaluationKind::Change { change, .. } => matches!(
                **change,
                RequestedChange::Edit(_)
                    | RequestedChange::Candidate { .. }
                    | RequestedChange::Validate(_)
                    | RequestedChange::Restore(_)
            ),
            EvaluationKind::Candidate(_) | EvaluationKind::Amendment { .. } => true,
            // An earlier copy of a request may still be committed.
            EvaluationKind::EncodeRequest(_, forwarding) => forwarding.is_first_send,
            EvaluationKind::DecodeRequest { .. } | EvaluationKind::DecodeEntries(_) => false,
        }
    }

    /// Returns whether the evaluated change restores an earlier revision.
    pub fn is_restore(&self) -> bool {
        let EvaluationKind::Change { change, .. } = &self.kind else { return false };
        matches!(**change, RequestedChange::Restore(_))
    }

    /// Returns its outcome if memory is short.
    pub fn out_of_memory_outcome(&self) -> Outcome {
        let errors = vec![NoMemory.into()];
        if matches!(self.kind, EvaluationKind::EncodeRequest(..)) {
            return Outcome::WireRequest(WireRequest::Errors(errors));
        }
        Outcome::Errors(errors)
    }

    /// Returns the further memory that this member needs until the change is committed. Nothing can
    /// refuse it then.
    pub fn bytes_to_commit(&self, outcome: &Outcome) -> usize {
        match outcome {
            // The log copies the bytes.
            Outcome::Change(change) => change.difference.bytes.len(),
            // The request is encoded, and comes back as a log entry.
            Outcome::WireRequest(WireRequest::Request(request)) => {
                let ordered = self.ordered_entries(&request.body);
                forwarded_bytes(&request.body) + ordered * MEMORY_OF_ORDERED_ENTRY
            }
            Outcome::WireRequest(WireRequest::Errors(_) | WireRequest::Nothing)
            | Outcome::Candidate(..)
            | Outcome::DecodedRequest(_)
            | Outcome::DecodedEntry(_)
            | Outcome::Errors(_) => 0,
        }
    }

    /// Counts the entries of an edit that are `ordered-by user`.
    fn ordered_entries(&self, body: &RequestBody) -> usize {
        let RequestBody::Edit(edit) = body else { return 0 };
        let mut count = 0;
        let mut pending = vec![edit.nodes.as_slice()];
        while let Some(siblings) = pending.pop() {
            for node in siblings {
                count += usize::from(order(&self.schema, node.node) == OrderedBy::User);
                if !node.is_packed() && !node.children().is_empty() {
                    pending.push(node.children());
                }
            }
        }
        count
    }
}
