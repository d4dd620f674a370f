//! Passes events to the open votes, and decides the changes whose votes have ended (PROTOCOL L6).

use crate::agent::asked::RequestedChange;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::conditions::{admit, check_conditions};
use crate::agent::leader::duties::judge_confirmed;
use crate::agent::leader::named::{ByName, look_up};
use crate::agent::leader::proposals::to_decide_on;
use crate::agent::leader::unchecked::missing_validators;
use crate::agent::leader::votes::{Participation, VoteEnd};
use crate::agent::question::QuestionId;
use crate::agent::surroundings::AgentContext;
use crate::agent::validators::ValidatorCopy;
use crate::replication::message::Verdict;
use quorate_model::base::ids::{Incarnation, Revision};

impl LeaderRole {
    /// Moves the first slot of each stack on, as far as possible.
    pub(super) fn advance_slots(&mut self, ctx: &mut AgentContext) {
        loop {
            let count = self.votes.open_count();
            for number in self.votes.first_slots() {
                let end = self.votes.advance_slot(ctx, number);
                self.finish_vote(ctx, end);
            }
            if self.votes.open_count() >= count {
                return;
            }
        }
    }

    /// Handles the answer of the participants of a member.
    pub(in crate::agent) fn handle_vote(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
        question: QuestionId,
        verdict: Verdict,
    ) {
        if self.votes.count_vote(ctx, member, question, verdict) {
            self.next_work(ctx);
        }
    }

    /// Begins the votes again that wait for a member whose connection is new or lost.
    pub(in crate::agent) fn ask_again_without(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
    ) {
        self.votes.restart_waiting_for(ctx, member);
        self.retry_waiting_changes(ctx);
        self.next_work(ctx);
    }

    /// Lets votes wait a moment for a member whose connection was lost (PROTOCOL M7).
    pub(in crate::agent) fn await_reconnect(
        &mut self,
        ctx: &mut AgentContext,
        member: Incarnation,
    ) {
        self.votes.expect_reconnect(ctx, member);
    }

    /// Ends the votes that began before `revision`, which undoes a confirmed commit.
    pub(in crate::agent) fn overtake_slots(&mut self, ctx: &mut AgentContext, revision: Revision) {
        self.votes.restart_before(ctx, revision);
    }

    /// Handles members that do not answer in time.
    pub(in crate::agent) fn slot_deadline(&mut self, ctx: &mut AgentContext) {
        self.refuse_overdue_changes(ctx);

        while let Some(member) = self.votes.end_reconnect(ctx) {
            if !ctx.peers.connected().contains(&member) {
                self.ask_again_without(ctx, member);
            }
        }

        while let Some(number) = self.votes.overdue(ctx.now.monotonic) {
            self.votes.time_out(ctx, number);
            self.next_work(ctx);
        }
    }

    /// Decides or refuses a change, if its vote has ended.
    pub(super) fn finish_vote(&mut self, ctx: &mut AgentContext, end: Option<VoteEnd>) {
        match end {
            Some(VoteEnd::Agreed(number)) => self.close_slot(ctx, number),
            Some(VoteEnd::Invalid(number)) => {
                // An absent application might have completed the change.
                if !self.waits_for_validators(ctx, number, Participation::has_amended) {
                    let errors = self.votes.change_in(number).0.violations.clone();
                    let end = self.votes.fail_slot(ctx, number, errors);
                    self.finish_vote(ctx, Some(end));
                }
            }
            Some(VoteEnd::Failed { txid, errors }) => self.abort(ctx, txid, errors),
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
        let (evaluated, participation) = self.votes.change_in(number);
        self.decisions.absences.end(&participation.voted);

        let asked = self.votes.request_in(number);
        let missing =
            missing_validators(ctx, asked, evaluated, |copy| has_seen(participation, copy));
        if missing.is_empty() {
            return false;
        }

        let attempt = self.votes.give_up_slot(ctx, number);
        self.await_validators(ctx, attempt, missing);
        true
    }

    /// Decides the change in the first slot of a stack, because no answer is missing.
    fn close_slot(&mut self, ctx: &mut AgentContext, number: u64) {
        let change = self.votes.request_in(number).content.change();
        // The vote took time, so the timeout of a confirmed commit may be over.
        if matches!(change, Some(RequestedChange::Candidate { .. })) && !judge_confirmed(ctx) {
            return self.votes.restart_vote(ctx, number);
        }

        // A leader that was quarantined during the vote has no head.
        let Some(head) = to_decide_on(ctx) else { return };
        let asked = self.votes.request_in(number);
        let admitted = asked.content.change().map(|change| admit(head, asked, change, ctx.rules));
        let admitted = admitted.filter(|_| check_conditions(ctx, head, asked).is_ok());
        // If the request is not allowed any more, its new evaluation finds the answer.
        let (Some(Ok(step)), ByName::New) = (admitted, look_up(ctx, asked)) else {
            return self.votes.restart_vote(ctx, number);
        };

        if head.revision != self.votes.base_in(number) && !asked.test_only {
            let end = self.votes.merge_slot(ctx, number);
            return self.finish_vote(ctx, end);
        }

        if self.waits_for_validators(ctx, number, Participation::has_seen) {
            return;
        }

        let agreed = self.votes.take_agreed(number);
        if self.decide_change(ctx, agreed.asked, agreed.evaluated, (step, &agreed.participation)) {
            self.votes.was_proposed(agreed.slot);
        } else {
            self.votes.was_dropped(ctx, agreed.slot);
        }
    }
}
