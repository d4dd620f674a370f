//! Passes events to the open votes, and decides the changes whose votes have ended (PROTOCOL L6).

use crate::agent::asked::RequestedChange;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::conditions::{admit, check_conditions};
use crate::agent::leader::duties::judge_confirmed;
use crate::agent::leader::named::{ByName, look_up};
use crate::agent::leader::proposals::to_decide_on;
use crate::agent::leader::unchecked::missing_validators;
use crate::agent::leader::votes::{Participation, ValidationEnd};
use crate::agent::question::ValidationId;
use crate::agent::surroundings::AgentContext;
use crate::agent::validators::ValidatorCopy;
use crate::replication::message::Verdict;
use quorate_model::base::ids::{Incarnation, Revision};

impl LeaderRole {
    /// Moves the first slot of each stack on, as far as possible.
    pub(super) fn advance_slots(&mut self, ctx: &mut AgentContext) {
        loop {
            let count = self.validations.open_count();
            for number in self.validations.first_slots() {
                let end = self.validations.advance_slot(ctx, number);
                self.finish_validation(ctx, end);
            }
            if self.validations.open_count() >= count {
                return;
            }
        }
    }

    /// Handles the answer of the participants of a member.
    pub(in crate::agent) fn on_verdict(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
        id: ValidationId,
        verdict: Verdict,
    ) {
        if self.validations.record_verdict(ctx, member, id, verdict) {
            self.next_work(ctx);
        }
    }

    /// Begins the votes again that wait for a member whose connection is new or lost.
    pub(in crate::agent) fn restart_validations_for(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
    ) {
        self.validations.restart_waiting_for(ctx, member);
        self.retry_waiting_changes(ctx);
        self.next_work(ctx);
    }

    /// Lets votes wait a moment for a member whose connection was lost (PROTOCOL M7).
    pub(in crate::agent) fn await_reconnect(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
    ) {
        self.validations.expect_reconnect(ctx, member);
    }

    /// Ends the votes that began before `revision`, which undoes a confirmed commit.
    pub(in crate::agent) fn overtake_slots(&mut self, ctx: &mut AgentContext, revision: Revision) {
        self.validations.restart_before(ctx, revision);
    }

    /// Handles members that do not answer in time.
    pub(in crate::agent) fn slot_deadline(&mut self, ctx: &mut AgentContext) {
        self.refuse_overdue_changes(ctx);

        while let Some(member) = self.validations.end_reconnect(ctx) {
            if !ctx.peers.connected().contains(&member) {
                self.restart_validations_for(ctx, member);
            }
        }

        while let Some(number) = self.validations.overdue(ctx.now.monotonic) {
            self.validations.time_out(ctx, number);
            self.next_work(ctx);
        }
    }

    /// Decides or refuses a change, if its vote has ended.
    pub(super) fn finish_validation(&mut self, ctx: &mut AgentContext, end: Option<ValidationEnd>) {
        match end {
            Some(ValidationEnd::Agreed(number)) => self.close_slot(ctx, number),
            Some(ValidationEnd::Invalid(number)) => {
                // An absent application might have completed the change.
                if !self.waits_for_validators(ctx, number, Participation::has_amended) {
                    let errors = self.validations.change_in(number).0.violations.clone();
                    let end = self.validations.fail_slot(ctx, number, errors);
                    self.finish_validation(ctx, Some(end));
                }
            }
            Some(ValidationEnd::Failed { txid, errors }) => self.abort(ctx, txid, errors),
            None => {}
        }
    }

    /// Closes a slot if its change needs a validator that has not seen it. Returns whether it has.
    fn waits_for_validators(
        &mut self,
        ctx: &mut AgentContext,
        number: u64,
        has_seen: fn(&Participation, &ValidatorCopy<'_>) -> bool,
    ) -> bool {
        let (evaluated, participation) = self.validations.change_in(number);
        self.decisions.absences.end(&participation.validated);

        let request = self.validations.request_in(number);
        let missing =
            missing_validators(ctx, request, evaluated, |copy| has_seen(participation, copy));
        if missing.is_empty() {
            return false;
        }

        let attempt = self.validations.give_up_slot(ctx, number);
        self.await_validators(ctx, attempt, missing);
        true
    }

    /// Decides the change in the first slot of a stack, because no answer is missing.
    fn close_slot(&mut self, ctx: &mut AgentContext, number: u64) {
        let change = self.validations.request_in(number).content.change();
        // The vote took time, so the timeout of a confirmed commit may be over.
        if matches!(change, Some(RequestedChange::Candidate { .. })) && !judge_confirmed(ctx) {
            return self.validations.restart_slot(ctx, number);
        }

        // A leader that was quarantined during the vote has no head.
        let Some(head) = to_decide_on(ctx) else { return };
        let request = self.validations.request_in(number);
        let admitted =
            request.content.change().map(|change| admit(head, request, change, ctx.rules));
        let admitted = admitted.filter(|_| check_conditions(ctx, head, request).is_ok());
        // If the request is not allowed any more, its new evaluation finds the answer.
        let (Some(Ok(step)), ByName::New) = (admitted, look_up(ctx, request)) else {
            return self.validations.restart_slot(ctx, number);
        };

        if head.revision != self.validations.base_in(number) && !request.test_only {
            let end = self.validations.merge_slot(ctx, number);
            return self.finish_validation(ctx, end);
        }

        if self.waits_for_validators(ctx, number, Participation::has_seen) {
            return;
        }

        let agreed = self.validations.take_agreed(number);
        if self.decide_change(ctx, agreed.request, agreed.evaluated, (step, &agreed.participation))
        {
            self.validations.was_proposed(agreed.slot);
        } else {
            self.validations.was_dropped(ctx, agreed.slot);
        }
    }
}
