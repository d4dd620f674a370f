//! Passes events to the open validations, and decides the changes whose validations have ended (PROTOCOL L6).

use crate::agent::context::AgentContext;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::changes::idempotency::{KeyStatus, find_idempotency_key};
use crate::agent::leader::changes::missing_validators::missing_validators;
use crate::agent::leader::changes::preconditions::{check_conditions, check_locks_and_session};
use crate::agent::leader::proposals::decision_state;
use crate::agent::leader::timeouts::poll_confirm_timeout;
use crate::agent::leader::validation::{Participation, ValidationEnd};
use crate::agent::request::leader_request::RequestedChange;
use crate::agent::request::validation::ValidationId;
use crate::agent::tracking::validators::ValidatorInstance;
use crate::replication::message::Verdict;
use quorate_model::base::ids::{Incarnation, Revision};

impl LeaderRole {
    /// Advances the bottom slot of each stack, as far as possible.
    pub(in crate::agent::leader) fn advance_slots(&mut self, ctx: &mut AgentContext) {
        loop {
            let count = self.validations.open_count();
            for number in self.validations.bottom_slots() {
                let end = self.validations.advance_slot(ctx, number);
                self.finish_validation(ctx, end);
            }
            if self.validations.open_count() >= count {
                return;
            }
        }
    }

    /// Handles the verdict of the participants of a member.
    pub(in crate::agent) fn on_verdict(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
        id: ValidationId,
        verdict: Verdict,
    ) {
        if self.validations.record_verdict(ctx, member, id, verdict) {
            self.process_queue(ctx);
        }
    }

    /// Restarts the validations that wait for a member whose connection is new or lost.
    pub(in crate::agent) fn restart_validations_for(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
    ) {
        self.validations.restart_waiting_for(ctx, member);
        self.retry_waiting_changes(ctx);
        self.process_queue(ctx);
    }

    /// Lets validations wait a moment for a member whose connection was lost (PROTOCOL M7).
    pub(in crate::agent) fn await_reconnect(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
    ) {
        self.validations.expect_reconnect(ctx, member);
    }

    /// Ends the validations that began before `revision`, which undoes a confirmed commit.
    pub(in crate::agent) fn restart_slots_before(
        &mut self,
        ctx: &mut AgentContext,
        revision: Revision,
    ) {
        self.validations.restart_before(ctx, revision);
    }

    /// Handles members that do not answer in time.
    pub(in crate::agent) fn expire_validations(&mut self, ctx: &mut AgentContext) {
        self.refuse_overdue_changes(ctx);

        while let Some(member) = self.validations.pop_reconnect_timeout(ctx) {
            if !ctx.peers.connected().contains(&member) {
                self.restart_validations_for(ctx, member);
            }
        }

        while let Some(number) = self.validations.overdue_slot(ctx.now.monotonic) {
            self.validations.on_slot_timeout(ctx, number);
            self.process_queue(ctx);
        }
    }

    /// Decides or refuses a change, if its validation has ended.
    pub(in crate::agent::leader) fn finish_validation(
        &mut self,
        ctx: &mut AgentContext,
        end: Option<ValidationEnd>,
    ) {
        match end {
            Some(ValidationEnd::Accepted(number)) => self.propose_slot(ctx, number),
            Some(ValidationEnd::Invalid(number)) => {
                // An absent application might have completed the change.
                if !self.defer_for_missing_validators(ctx, number, Participation::has_amended) {
                    let errors = self.validations.change_in(number).0.violations.clone();
                    let end = self.validations.fail_slot(ctx, number, errors);
                    self.finish_validation(ctx, Some(end));
                }
            }
            Some(ValidationEnd::Failed { txid, errors }) => self.abort(ctx, txid, errors),
            None => {}
        }
    }

    /// Defers the change in a slot if a validator that it needs has not seen it. Returns true if it did so.
    fn defer_for_missing_validators(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
        has_seen: fn(&Participation, &ValidatorInstance<'_>) -> bool,
    ) -> bool {
        let (evaluated, participation) = self.validations.change_in(number);
        self.term_state.validator_waits.mark_present(&participation.validated);

        let request = self.validations.request_in(number);
        let missing = missing_validators(ctx, request, evaluated, |instance| {
            has_seen(participation, instance)
        });
        if missing.is_empty() {
            return false;
        }

        let attempt = self.validations.abort_slot(ctx, number);
        self.await_validators(ctx, attempt, missing);
        true
    }

    /// Decides the change in the bottom slot of a stack, because no verdict is missing.
    fn propose_slot(&mut self, ctx: &mut AgentContext, number: u64) {
        let change = self.validations.request_in(number).content.change();
        // The validation took time, so the timeout of a confirmed commit may be over.
        if matches!(change, Some(RequestedChange::Candidate { .. })) && !poll_confirm_timeout(ctx) {
            return self.validations.restart_slot(ctx, number);
        }

        // A leader that was quarantined during the validation has no head.
        let Some(head) = decision_state(ctx) else { return };
        let request = self.validations.request_in(number);
        let admitted = request
            .content
            .change()
            .map(|change| check_locks_and_session(head, request, change, ctx.rules));
        let admitted = admitted.filter(|_| check_conditions(ctx, head, request).is_ok());
        // If the request is not allowed any more, its new evaluation finds the answer.
        let (Some(Ok(step)), KeyStatus::New) = (admitted, find_idempotency_key(ctx, request))
        else {
            return self.validations.restart_slot(ctx, number);
        };

        if head.revision != self.validations.base_in(number) && !request.test_only {
            let end = self.validations.merge_slot(ctx, number);
            return self.finish_validation(ctx, end);
        }

        if self.defer_for_missing_validators(ctx, number, Participation::has_validated) {
            return;
        }

        let accepted = self.validations.take_accepted(number);
        if self.propose_or_conclude(
            ctx,
            accepted.request,
            accepted.evaluated,
            (step, &accepted.participation),
        ) {
            self.validations.on_proposed(accepted.slot);
        } else {
            self.validations.on_dropped(ctx, accepted.slot);
        }
    }
}
