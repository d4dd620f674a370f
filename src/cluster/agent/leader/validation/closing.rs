//! The end of a validation: the change is decided, refused, or validated again (PROTOCOL L6, L13).
//!
//! Other changes may have been decided while the slot was open. Then the change is merged with the
//! head and checked again. The verdicts still count only if the validators cannot see a difference,
//! neither before nor after the change.

use crate::agent::context::AgentContext;
use crate::agent::effects::ToPeer;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::member_views::ChangedPaths;
use crate::agent::evaluation::purpose::{Attempt, LeaderPurpose, ValidationPurpose};
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::leader::changes::evaluation_input::reevaluation;
use crate::agent::leader::validation::{
    BlockedRequest, Participation, Slot, ValidationEnd, Validations,
};
use crate::agent::request::leader_request::LeaderRequest;
use crate::agent::role_event::RoleEvent;
use crate::replication::message::PeerMessage;
use crate::rules::Rule;
use quorate_model::base::ids::{Incarnation, Revision};
use quorate_model::base::steps::Steps;
use quorate_model::datastore::running::Running;
use quorate_model::request::error::RequestError;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A change that the validators have accepted.
pub(in crate::agent::leader) struct AcceptedChange {
    pub(in crate::agent::leader) request: LeaderRequest,
    pub(in crate::agent::leader) evaluated: Arc<EvaluatedChange>,
    pub(in crate::agent::leader) participation: Participation,
    pub(in crate::agent::leader) slot: ClosedSlot,
}

/// A slot whose change the leader is deciding.
pub(in crate::agent::leader) struct ClosedSlot {
    number: u64,
    /// The slot that was stacked on it.
    child: Option<u64>,
    /// The members that have prepared the change.
    contacted_members: BTreeSet<Incarnation>,
}

impl Validations {
    /// Evaluates the change in a slot again, because the head has moved during its validation.
    pub(in crate::agent::leader) fn merge_slot(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
    ) -> Option<ValidationEnd> {
        let slot = self.slot(number);
        // A new evaluation would not contain the amendments.
        let may_merge = slot.amendments.is_empty() && self.exclusive_slot != Some(number);
        let earlier = Some(Arc::clone(&slot.evaluated));
        let evaluation = reevaluation(ctx, &slot.attempt.request, earlier);
        let Some(evaluation) = evaluation.filter(|_| may_merge) else {
            self.restart_overtaken(ctx, number);
            return None;
        };

        if let Ok(outcome) = evaluation.run(&Steps::only(ctx.parameters.inline_steps_max)) {
            return self.on_merged(ctx, number, outcome);
        }

        let slot = self.slot_mut(number);
        slot.is_evaluating = true;
        let purpose =
            ValidationPurpose::Merge { slot: number, is_last: slot.attempt.count_merge() };
        if self.start_evaluation(ctx, LeaderPurpose::Validation(purpose), evaluation).is_err() {
            self.restart_overtaken(ctx, number);
        }
        None
    }

    /// Handles the result of `merge_slot`.
    pub(in crate::agent::leader) fn on_merged(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
        outcome: Outcome,
    ) -> Option<ValidationEnd> {
        let slot = self.slot(number);
        if let Outcome::Change(merged) = outcome
            && (self.are_verdicts_reusable(ctx, slot, &merged)
                || !ctx.rules.hold(Rule::VotedIsCommitted))
        {
            let slot = self.slot_mut(number);
            slot.evaluated = merged;
            slot.is_evaluating = false;
            return self.advance_slot(ctx, number);
        }

        self.restart_overtaken(ctx, number);
        None
    }

    /// Returns whether the validators cannot tell the merged change from the one that they have accepted.
    fn are_verdicts_reusable(
        &self,
        ctx: &AgentContext,
        slot: &Slot,
        merged: &EvaluatedChange,
    ) -> bool {
        let Some(head) = ctx.head.state() else { return false };
        let look_alike = |one: &Running, other: &Running| {
            self.validators(ctx, &ChangedPaths::between(head, one, other))
                .is_disjoint(&slot.validators)
        };
        let validated = &slot.evaluated;
        self.validators(ctx, &merged.difference.paths)
            == self.validators(ctx, &validated.difference.paths)
            && look_alike(&validated.views.running, &merged.views.running)
            && look_alike(&validated.result, &merged.result)
    }

    fn restart_overtaken(&mut self, ctx: &mut AgentContext, number: u64) {
        let attempt = &mut self.slot_mut(number).attempt;
        attempt.times_overtaken = attempt.times_overtaken.saturating_add(1);
        self.restart_slot(ctx, number);
    }

    /// Closes a slot after `ValidationEnd::Accepted`, and returns its change. Then the leader must call
    /// `on_proposed` or `on_dropped`.
    pub(in crate::agent::leader) fn take_accepted(&mut self, number: u64) -> AcceptedChange {
        let above = self.stacked_on(number).next();
        let slot = self.remove_slot(number);
        AcceptedChange {
            request: slot.attempt.request,
            evaluated: slot.evaluated,
            participation: slot.participation,
            slot: ClosedSlot { number, child: above, contacted_members: slot.contacted_members },
        }
    }

    /// Makes the slot on top of a proposed change the first one of its stack.
    pub(in crate::agent::leader) fn on_proposed(&mut self, closed: ClosedSlot) {
        if let Some(above) = closed.child {
            self.slot_mut(above).parent = None;
        }
    }

    /// Releases an accepted change that was not proposed. The changes on top of it are validated again.
    pub(in crate::agent::leader) fn on_dropped(
        &mut self,
        ctx: &mut AgentContext,
        closed: ClosedSlot,
    ) {
        // A new validation of the dropped change may have restarted them already.
        if let Some(above) = closed.child.filter(|above| self.slots.contains_key(above)) {
            self.restart_slot(ctx, above);
        }
        self.abort_prepared(ctx, closed.number, &closed.contacted_members);
    }

    /// Tells the members to release a change that they have prepared, because the validation has
    /// ended without a decision.
    pub(super) fn abort_prepared(
        &mut self,
        ctx: &mut AgentContext,
        slot: u64,
        members: &BTreeSet<Incarnation>,
    ) {
        self.stop_evaluations(ctx, |purpose| purpose.slot() == Some(slot));
        let term = ctx.node.term();
        for member in members {
            if *member == ctx.parameters.incarnation {
                ctx.role_events.push(RoleEvent::SlotAborted { term, slot });
            } else {
                let message = PeerMessage::SlotAbort { term, slot };
                ctx.effects.sends.push(ToPeer { to: *member, message });
            }
        }
    }

    /// Ends a validation, and those on top of it, because its conditions have changed. `process_queue`
    /// evaluates the changes again.
    pub(in crate::agent::leader) fn restart_slot(&mut self, ctx: &mut AgentContext, number: u64) {
        self.restart_stacked(ctx, number);
        self.requeue(ctx, number);
    }

    /// Ends the validations on top of a slot, newest first.
    pub(super) fn restart_stacked(&mut self, ctx: &mut AgentContext, number: u64) {
        let above: Vec<u64> = self.stacked_on(number).collect();
        above.into_iter().rev().for_each(|above| self.requeue(ctx, above));
    }

    fn requeue(&mut self, ctx: &mut AgentContext, number: u64) {
        let slot = self.remove_slot(number);
        self.abort_prepared(ctx, number, &slot.contacted_members);
        let blocked = BlockedRequest { attempt: slot.attempt, validators: Some(slot.validators) };
        self.blocked.push_front(blocked);
    }

    /// Ends a validation with an error for the client.
    pub(in crate::agent::leader) fn fail_slot(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
        errors: Vec<RequestError>,
    ) -> ValidationEnd {
        ValidationEnd::Failed { txid: self.abort_slot(ctx, number).request.txid(), errors }
    }

    /// Ends a validation without a decision, and returns its change.
    pub(in crate::agent::leader) fn abort_slot(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
    ) -> Attempt {
        self.restart_stacked(ctx, number);
        let slot = self.remove_slot(number);
        self.abort_prepared(ctx, number, &slot.contacted_members);
        slot.attempt
    }

    /// Ends the validations that began before `revision`, which undoes a confirmed commit and is applied
    /// now. Participants release what they have prepared before they get the revision (PROTOCOL N1).
    pub(in crate::agent::leader) fn restart_before(
        &mut self,
        ctx: &mut AgentContext,
        revision: Revision,
    ) {
        let is_old = |slot: &Slot| slot.parent.is_none() && slot.evaluated.base < revision;
        for number in self.slot_numbers(is_old).into_iter().rev() {
            self.restart_slot(ctx, number);
        }
    }
}
