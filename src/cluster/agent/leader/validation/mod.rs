//! The validation of changes by participants (PROTOCOL L5, L6, L13).
//!
//! Each validation has a slot. `scheduling.rs` decides when a slot opens, `verdicts.rs` collects the
//! answers, and `closing.rs` closes it. They propose nothing, but return a [`ValidationEnd`] to the leader.

mod closing;
pub(super) mod scheduling;
#[cfg(test)]
mod tests;
pub(super) mod validators;
mod verdicts;

use crate::agent::context::AgentContext;
use crate::agent::evaluation::Evaluation;
use crate::agent::evaluation::purpose::{Attempt, EvaluationPurpose, LeaderPurpose};
use crate::agent::evaluation::queue::EvaluationId;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::leader::validation::validators::{Validator, ValidatorSet};
use crate::agent::request::leader_request::LeaderRequest;
use crate::agent::tracking::validators::ValidatorInstance;
use crate::replication::required_validators::RequiredValidators;
use quorate_model::base::ids::{Incarnation, Revision, SessionKey, TxId};
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::RequestError;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The open slots, and the requests that wait for them.
///
/// Invariant: two open slots have no validator in common, or they belong to one stack.
#[derive(Default)]
pub(super) struct Validations {
    slots: BTreeMap<u64, Slot>,
    /// The final attempt to evaluate a change on a thread of its own. No other change is decided
    /// until it ends (PROTOCOL L11).
    exclusive_evaluation: Option<EvaluationId>,
    /// The slot during whose validation no other change is decided.
    exclusive_slot: Option<u64>,
    /// The requests that wait for the end of some validations, oldest first.
    blocked: VecDeque<BlockedRequest>,
    /// The number of the newest slot. No number is used twice in a boot.
    last_number: u64,
    /// The members with applications whose connection was lost, and until when validations wait for them.
    reconnecting: BTreeMap<Incarnation, Timestamp>,
}

/// The end of a validation, on which the leader must act.
#[derive(Debug, PartialEq)]
pub(super) enum ValidationEnd {
    /// Nobody has refused the change in this slot. The slot stays open until the leader takes the
    /// change, merges it with the head, or restarts the validation.
    Accepted(u64),
    /// The amendments have not made the change in this slot valid. The slot stays open.
    Invalid(u64),
    /// The change is refused, and its slot is closed.
    Failed { txid: TxId, errors: Vec<RequestError> },
}

/// A change that waits for the verdicts of participants.
struct Slot {
    attempt: Attempt,
    evaluated: Arc<EvaluatedChange>,
    /// The slots of a stack share this allocation.
    validators: Arc<ValidatorSet>,
    /// The open slot on whose result the change was evaluated. It is decided first.
    parent: Option<u64>,
    stage: SlotStage,
    /// The amendments of participants to the change, in this order.
    amendments: Vec<Arc<Edit>>,
    /// True while an amendment, or the merge with the head, is being evaluated.
    is_evaluating: bool,
    /// The members that were asked. They must be told if the validation ends without a decision.
    contacted_members: BTreeSet<Incarnation>,
    /// The required applications of the members that have accepted.
    required_validators: BTreeMap<Incarnation, RequiredValidators>,
    participation: Participation,
}

/// The names of the applications that have taken part in a validation on some member.
#[derive(Default)]
pub(super) struct Participation {
    pub(super) validated: BTreeSet<String>,
    /// The applications that were asked for amendments.
    amended: BTreeSet<String>,
}

impl Participation {
    pub(super) fn has_validated(&self, instance: &ValidatorInstance<'_>) -> bool {
        self.validated.contains(instance.name) && self.has_amended(instance)
    }

    /// Returns false if a validator amends changes, and was not asked to amend this one.
    pub(super) fn has_amended(&self, instance: &ValidatorInstance<'_>) -> bool {
        !instance.options.amends || self.amended.contains(instance.name)
    }
}

/// The stage of a validation.
enum SlotStage {
    /// Participants may amend the change, one after the other. `contacted` are those that were
    /// asked. `awaited` is the one that has not answered yet, with its deadline.
    Amendments { contacted: ValidatorSet, awaited: Option<(Validator, Timestamp)> },
    /// The verdicts are awaited until the deadline `until`. `missing` are the members that have not
    /// answered.
    Verdicts { missing: BTreeSet<Incarnation>, until: Timestamp },
    /// The change was refused. This is final only when the changes below it are decided.
    Refused(Box<RequestError>),
}

/// A request that waits for the end of the validations with which it has a validator in common.
pub(super) struct BlockedRequest {
    pub(super) attempt: Attempt,
    /// `None` for a lock, which waits for all validations.
    pub(super) validators: Option<Arc<ValidatorSet>>,
}

impl Slot {
    /// Returns the deadline for the participants that are being asked.
    fn deadline(&self) -> Option<Timestamp> {
        match &self.stage {
            SlotStage::Amendments { awaited, .. } => awaited.map(|(_, until)| until),
            SlotStage::Verdicts { missing, until } => (!missing.is_empty()).then_some(*until),
            SlotStage::Refused(_) => None,
        }
    }
}

impl Validations {
    /// Returns the members whose verdicts are missing, each with the number of the slot.
    pub(super) fn awaited_verdicts(&self) -> impl Iterator<Item = (Incarnation, u64)> {
        self.slots.iter().flat_map(|(number, slot)| {
            let members: Vec<Incarnation> = match &slot.stage {
                SlotStage::Amendments { awaited, .. } => {
                    awaited.iter().map(|validator| validator.0.member).collect()
                }
                SlotStage::Verdicts { missing, .. } => missing.iter().copied().collect(),
                SlotStage::Refused(_) => Vec::new(),
            };
            members.into_iter().map(|member| (member, *number))
        })
    }

    /// Returns whether new requests have to wait.
    pub(super) fn is_exclusive(&self) -> bool {
        self.exclusive_slot.is_some() || self.exclusive_evaluation.is_some()
    }

    /// Returns whether the change in this slot may be decided now.
    fn may_decide(&self, number: u64) -> bool {
        self.exclusive_evaluation.is_none()
            && self.exclusive_slot.is_none_or(|exclusive| exclusive == number)
    }

    /// Returns the numbers of the open slots for which `predicate` returns true, oldest first.
    fn slot_numbers(&self, predicate: impl Fn(&Slot) -> bool) -> Vec<u64> {
        self.slots.iter().filter(|(_, slot)| predicate(slot)).map(|(number, _)| *number).collect()
    }

    /// Returns the slots that are stacked on this one, oldest first.
    fn stacked_on(&self, number: u64) -> impl Iterator<Item = u64> {
        let validators = self.slots.get(&number).map(|slot| &slot.validators);
        let later = self.slots.range(number.saturating_add(1)..);
        let above = later.filter(move |(_, other)| {
            validators.is_some_and(|own| Arc::ptr_eq(own, &other.validators))
        });
        above.map(|(number, _)| *number)
    }

    /// Returns the number of slots in the stack of this one.
    fn stack_height(&self, slot: &Slot) -> usize {
        self.slots.values().filter(|other| Arc::ptr_eq(&other.validators, &slot.validators)).count()
    }

    /// Returns whether a blocked request has a validator in common with these.
    fn has_blocked_on(&self, validators: &ValidatorSet) -> bool {
        let mut blocked = self.blocked.iter();
        blocked.any(|request| {
            request.validators.as_ref().is_none_or(|other| !other.is_disjoint(validators))
        })
    }

    /// Removes an open slot.
    #[track_caller]
    fn remove_slot(&mut self, number: u64) -> Slot {
        self.exclusive_slot.take_if(|exclusive| *exclusive == number);
        let Some(slot) = self.slots.remove(&number) else {
            unreachable!("slot {number} is closed")
        };
        slot
    }

    /// Ends the wait for this evaluation. Returns whether other decisions waited for it.
    pub(super) fn stop_waiting_for(&mut self, id: EvaluationId) -> bool {
        self.exclusive_evaluation.take_if(|alone| *alone == id).is_some()
    }

    /// Returns when an open validation, or the wait for a member, times out.
    pub(super) fn deadline(&self) -> Option<Timestamp> {
        let bottom_slots = self.slots.values().filter(|slot| slot.parent.is_none());
        bottom_slots.filter_map(Slot::deadline).chain(self.reconnecting.values().copied()).min()
    }

    /// Forgets all validations, because this node does not lead any more.
    pub(super) fn end_term(&mut self) {
        self.slots.clear();
        self.blocked.clear();
        self.exclusive_evaluation = None;
        self.exclusive_slot = None;
    }

    /// Returns whether no validation is open, and no request waits for one.
    pub(super) fn is_idle(&self) -> bool {
        self.slots.is_empty() && self.blocked.is_empty()
    }

    pub(super) fn open_count(&self) -> usize {
        self.slots.len()
    }

    /// Returns the bottom slot of each stack, oldest first.
    pub(super) fn bottom_slots(&self) -> Vec<u64> {
        self.slot_numbers(|slot| slot.parent.is_none())
    }

    /// Returns the slots with changes of this session, oldest first.
    pub(super) fn slots_of(&self, session: SessionKey) -> Vec<u64> {
        self.slot_numbers(|slot| slot.attempt.request.session() == Some(session))
    }

    /// Returns the oldest slot whose members have not answered in time.
    pub(super) fn overdue_slot(&self, now: Timestamp) -> Option<u64> {
        let is_due = |slot: &Slot| {
            slot.parent.is_none() && slot.deadline().is_some_and(|until| now >= until)
        };
        self.slot_numbers(is_due).first().copied()
    }

    /// Returns the request in an open slot.
    pub(super) fn request_in(&self, number: u64) -> &LeaderRequest {
        &self.slot(number).attempt.request
    }

    /// Returns the change in an open slot, and the applications that have seen it.
    pub(super) fn change_in(&self, number: u64) -> (&EvaluatedChange, &Participation) {
        let slot = self.slot(number);
        (&slot.evaluated, &slot.participation)
    }

    /// Returns the revision on which the change in an open slot was evaluated.
    pub(super) fn base_in(&self, number: u64) -> Revision {
        self.slot(number).evaluated.base
    }

    /// Returns a slot that must be open. A number from a message needs a check instead.
    #[track_caller]
    fn slot(&self, number: u64) -> &Slot {
        let Some(slot) = self.slots.get(&number) else { unreachable!("slot {number} is closed") };
        slot
    }

    /// Returns a slot that must be open, for modification.
    #[track_caller]
    fn slot_mut(&mut self, number: u64) -> &mut Slot {
        let Some(slot) = self.slots.get_mut(&number) else {
            unreachable!("slot {number} is closed")
        };
        slot
    }

    pub(super) fn blocked_count(&self) -> usize {
        self.blocked.len()
    }

    /// Lets a request wait behind the other blocked ones.
    pub(super) fn push_blocked(&mut self, request: BlockedRequest) {
        self.blocked.push_back(request);
    }

    /// Removes all blocked requests, oldest first.
    pub(super) fn take_blocked(&mut self) -> VecDeque<BlockedRequest> {
        std::mem::take(&mut self.blocked)
    }

    /// Removes the blocked requests for which `should_drop` returns true.
    pub(super) fn drop_blocked(&mut self, mut should_drop: impl FnMut(&LeaderRequest) -> bool) {
        self.blocked.retain(|blocked| !should_drop(&blocked.attempt.request));
    }

    /// Starts an evaluation of the leader. If it is a last attempt, no other change is decided until
    /// it ends.
    ///
    /// # Errors
    /// Returns the purpose if too many evaluations wait.
    pub(super) fn start_evaluation(
        &mut self,
        ctx: &mut AgentContext,
        purpose: LeaderPurpose,
        evaluation: Evaluation,
    ) -> Result<(), EvaluationPurpose> {
        let purpose = EvaluationPurpose::Leader(purpose);
        let is_last = purpose.blocks_others();
        let id = ctx.core.evaluations.start(&mut ctx.core.effects, purpose, evaluation)?;
        if is_last {
            self.exclusive_evaluation = Some(id);
        }
        Ok(())
    }

    /// Stops the evaluations for which `should_stop` returns true.
    pub(super) fn stop_evaluations(
        &mut self,
        ctx: &mut AgentContext,
        should_stop: impl Fn(&EvaluationPurpose) -> bool,
    ) {
        for id in ctx.core.evaluations.stop(&mut ctx.core.effects, should_stop) {
            self.stop_waiting_for(id);
        }
    }
}
