//! The purposes of evaluations that run on threads of their own.

use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::event::{ReplyTo, RequestSender};
use crate::agent::request::leader_request::LeaderRequest;
use crate::agent::request::wire::{ForwardedRequest, Forwarding};
use crate::limits::BACKGROUND_ATTEMPTS_MAX;
use quorate_model::base::ids::{Incarnation, Revision, SessionKey, TxId};
use quorate_model::base::time::Timestamp;
use std::sync::Arc;

/// The purpose of an evaluation, which says who gets its result.
#[derive(Debug)]
pub(in crate::agent) enum EvaluationPurpose {
    Leader(LeaderPurpose),
    /// An edit of the candidate. The result is discarded if the edit is only a test.
    Candidate {
        reply: ReplyTo,
        session: SessionKey,
        is_kept: bool,
    },
    /// A long request of this node, which must be encoded for the leader.
    EncodeRequest {
        txid: TxId,
        forwarding: Forwarding,
    },
    /// Long entries in the next frame of a member. They are read before they enter the log. This is
    /// never refused, and never waits.
    DecodeEntries {
        from: Incarnation,
    },
    /// A provisional change of this member.
    Provisional {
        from: RequestSender,
        fallback_to: Option<Revision>,
    },
    /// The check whether the view of this member is valid.
    OwnView,
}

/// The purpose of an evaluation that only a leader needs.
#[derive(Debug)]
pub(in crate::agent) enum LeaderPurpose {
    Change(Box<Attempt>),
    Validation(ValidationPurpose),
    /// An edit of the candidate of the cluster.
    SharedCandidate(Box<LeaderRequest>),
    /// A long request of another member, without its content.
    DecodeRequest(Box<ForwardedRequest>),
}

/// The purpose of an evaluation for which a validation waits.
#[derive(Debug, Clone, Copy)]
pub(in crate::agent) enum ValidationPurpose {
    /// An amendment of a participant on `member` to the change in the validation `slot`.
    Amendment { slot: u64, member: Incarnation },
    /// The change in the validation `slot`, on the head as it is after the validation. Other
    /// changes wait for the last attempt.
    Merge { slot: u64, is_last: bool },
}

impl EvaluationPurpose {
    /// Returns the number of the slot that waits for the result.
    pub(in crate::agent) fn slot(&self) -> Option<u64> {
        let Self::Leader(LeaderPurpose::Validation(purpose)) = self else { return None };
        let (ValidationPurpose::Amendment { slot, .. } | ValidationPurpose::Merge { slot, .. }) =
            purpose;
        Some(*slot)
    }

    /// Returns the request, if the leader evaluates a change of running.
    pub(in crate::agent) fn change(&self) -> Option<&LeaderRequest> {
        let Self::Leader(LeaderPurpose::Change(attempt)) = self else { return None };
        Some(&attempt.request)
    }

    /// Returns whether other changes or log entries wait for the result.
    pub(in crate::agent) fn blocks_others(&self) -> bool {
        match self {
            Self::DecodeEntries { .. } => true,
            Self::Leader(LeaderPurpose::Change(attempt)) => attempt.is_last_run(),
            Self::Leader(LeaderPurpose::Validation(ValidationPurpose::Merge {
                is_last, ..
            })) => *is_last,
            _ => false,
        }
    }
}

/// A change that the leader is evaluating or validating, with its retries.
#[derive(Debug, Clone)]
pub(in crate::agent) struct Attempt {
    pub(in crate::agent) request: LeaderRequest,
    /// The number of times that it was evaluated on a thread of its own.
    pub(in crate::agent) background_runs: u32,
    /// The result of the last attempt.
    pub(in crate::agent) earlier: Option<Arc<EvaluatedChange>>,
    /// The number of its validations that were restarted because other changes committed first.
    pub(in crate::agent) times_overtaken: u32,
    /// False if it must not be evaluated on the result of an open validation.
    pub(in crate::agent) may_stack: bool,
    /// True if it has waited for its validators, so that it comes before the requests that wait now.
    pub(in crate::agent) has_waited: bool,
    /// The end of its total wait for absent validators. Set when the first one is found absent.
    pub(in crate::agent) validator_deadline: Option<Timestamp>,
}

impl Attempt {
    pub(in crate::agent) fn new(request: LeaderRequest) -> Self {
        Self {
            request,
            background_runs: 0,
            earlier: None,
            times_overtaken: 0,
            may_stack: true,
            has_waited: false,
            validator_deadline: None,
        }
    }

    /// Returns whether the change was too long to evaluate on the agent's thread.
    pub(in crate::agent) fn ran_in_background(&self) -> bool {
        self.background_runs > 0
    }

    /// Returns the attempt for the time of a validation. Its evaluations are counted anew.
    pub(in crate::agent) fn for_slot(self) -> Self {
        Self { background_runs: 0, earlier: None, ..self }
    }

    /// Counts a merge on a thread of its own. Returns whether it is the last one.
    pub(in crate::agent) fn count_merge(&mut self) -> bool {
        self.background_runs = self.background_runs.saturating_add(1);
        self.background_runs >= BACKGROUND_ATTEMPTS_MAX
    }

    /// Returns whether the next evaluation on a thread of its own is the last one.
    pub(in crate::agent) fn is_last_run(&self) -> bool {
        self.background_runs.saturating_add(1) >= BACKGROUND_ATTEMPTS_MAX
    }
}
