//! The decisions of the leader. Every member keeps this state, and uses it when it is elected.

pub(super) mod candidate;
mod candidate_edits;
mod changes;
mod control_requests;
mod layout;
pub(super) mod level_raise;
mod locks;
pub(super) mod members;
mod partial_locks;
pub(super) mod proposals;
mod queue;
mod requests;
pub(super) mod timeouts;
mod validation;

use crate::agent::leader::requests::TermState;
use crate::agent::leader::validation::Validations;
use crate::agent::request::leader_request::PendingAck;
use quorate_model::base::ids::{Incarnation, TxId};
use quorate_model::base::time::Timestamp;

/// The state that the agent needs to lead.
#[derive(Default)]
pub(super) struct LeaderRole {
    /// The state of the current term of leadership.
    term_state: TermState,
    validations: Validations,
    silent_members: members::silent::SilentMembers,
    last_arming: Option<members::pair::ProposedArming>,
    handover: members::handover::Handover,
}

impl LeaderRole {
    /// Records that this node was elected.
    pub(super) fn on_elected(&mut self) {
        self.silent_members = members::silent::SilentMembers::default();
        self.last_arming = None;
    }

    /// Records the members that nobody reaches now.
    pub(super) fn record_silent(
        &mut self,
        now: Timestamp,
        members: impl Iterator<Item = Incarnation>,
    ) {
        self.silent_members.update(now, members);
    }

    /// Forgets a request, because its entry is applied.
    pub(super) fn forget_request(&mut self, txid: TxId) {
        self.term_state.forget(txid);
    }

    /// Returns the number of requests that wait for their turn.
    pub(super) fn queue_length(&self) -> usize {
        self.term_state.queue_length().saturating_add(self.validations.blocked_count())
    }

    /// Returns the members whose verdicts are missing, each with the number of the slot.
    pub(super) fn awaited_verdicts(&self) -> impl Iterator<Item = (Incarnation, u64)> {
        self.validations.awaited_verdicts()
    }

    /// Returns the oldest commit that waits until the members have applied it.
    pub(super) fn first_unacknowledged(&self) -> Option<PendingAck> {
        self.term_state.first_unacknowledged()
    }

    /// Returns when an open validation, or the wait for a member or a validator, times out.
    pub(super) fn validation_deadline(&self) -> Option<Timestamp> {
        self.validations
            .deadline()
            .into_iter()
            .chain(self.term_state.validator_waits.deadline())
            .min()
    }
}
