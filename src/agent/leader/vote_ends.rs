//! Passes events to the open votes, and decides the changes whose votes have ended (PROTOCOL L6).

use crate::agent::Agent;
use crate::agent::asked::RequestedChange;
use crate::agent::leader::named::ByName;
use crate::agent::leader::transactions::admit;
use crate::agent::leader::votes::VoteEnd;
use crate::agent::question::QuestionId;
use crate::base::ids::{Incarnation, Revision};
use crate::base::time::Now;
use crate::replication::message::Verdict;

impl Agent {
    /// Moves the first slot of each stack on, as far as possible.
    pub(super) fn advance_slots(&mut self, now: Now) {
        loop {
            let count = self.leader.votes.open_count();
            for number in self.leader.votes.first_slots() {
                let end = self.advance_slot(now, number);
                self.finish_vote(now, end);
            }
            if self.leader.votes.open_count() >= count {
                return;
            }
        }
    }

    /// Handles the answer of the participants of a member.
    pub(in crate::agent) fn handle_vote(
        &mut self,
        now: Now,
        member: Incarnation,
        question: QuestionId,
        verdict: Verdict,
    ) {
        if self.count_vote(now, member, question, verdict) {
            self.next_work(now);
        }
    }

    /// Begins the votes again that wait for a member whose connection is new or lost.
    pub(in crate::agent) fn ask_again_without(&mut self, now: Now, member: Incarnation) {
        self.restart_waiting_for(now, member);
        self.next_work(now);
    }

    /// Lets votes wait a moment for a member whose connection was lost (PROTOCOL M7).
    pub(in crate::agent) fn await_reconnect(&mut self, now: Now, member: Incarnation) {
        self.expect_reconnect(now, member);
    }

    /// Ends the votes that began before `revision`, which undoes a confirmed commit.
    pub(in crate::agent) fn overtake_slots(&mut self, now: Now, revision: Revision) {
        self.restart_before(now, revision);
    }

    /// Handles members that do not answer in time.
    pub(in crate::agent) fn slot_deadline(&mut self, now: Now) {
        while let Some(member) = self.end_reconnect(now) {
            if !self.peers.connected().contains(&member) {
                self.ask_again_without(now, member);
            }
        }

        while let Some(number) = self.leader.votes.overdue(now.monotonic) {
            self.time_out(now, number);
            self.next_work(now);
        }
    }

    /// Decides or refuses a change, if its vote has ended.
    pub(super) fn finish_vote(&mut self, now: Now, end: Option<VoteEnd>) {
        match end {
            Some(VoteEnd::Agreed(number)) => self.close_slot(now, number),
            Some(VoteEnd::Failed { txid, errors }) => self.abort(now, txid, errors),
            None => {}
        }
    }

    /// Decides the change in the first slot of a stack, because no answer is missing.
    pub(in crate::agent::leader) fn close_slot(&mut self, now: Now, number: u64) {
        let change = self.leader.votes.request_in(number).content.change();
        // The vote took time, so the timeout of a confirmed commit may be over.
        if matches!(change, Some(RequestedChange::Candidate { .. })) && !self.judge_confirmed(now) {
            return self.restart_vote(now, number);
        }

        let Some(head) = self.to_decide_on() else { return };
        let asked = self.leader.votes.request_in(number);
        let admitted = asked.content.change().map(|change| admit(head, asked, change, self.rules));
        let admitted = admitted.filter(|_| self.check_conditions(head, asked).is_ok());
        // If the request is not allowed any more, its new evaluation finds the answer.
        let (Some(Ok(step)), ByName::New) = (admitted, self.look_up(now, asked)) else {
            return self.restart_vote(now, number);
        };

        if head.revision != self.leader.votes.base_in(number) && !asked.test_only {
            let end = self.merge_slot(now, number);
            return self.finish_vote(now, end);
        }

        let agreed = self.take_agreed(number);
        if self.decide_change(now, agreed.asked, agreed.evaluated, step) {
            self.was_proposed(agreed.slot);
        } else {
            self.was_dropped(now, agreed.slot);
        }
    }
}
