//! The end of a vote: the change is decided, refused, or voted on again (PROTOCOL L6, L13).
//!
//! Other changes may have been decided during the vote. Then the change is merged with the head and
//! validated again. The vote stands only if its voters cannot see a difference, neither before nor
//! after the change.

use crate::agent::asked::{LeaderRequest, RequestedChange};
use crate::agent::effects::ToPeer;
use crate::agent::evaluated::Evaluated;
use crate::agent::evaluation::Outcome;
use crate::agent::leader::evaluations::EvaluationPurpose;
use crate::agent::leader::named::ByName;
use crate::agent::leader::slot_queue::{BlockedRequest, Slot};
use crate::agent::leader::transactions::{Decided, admit};
use crate::agent::views::ChangedPaths;
use crate::agent::{Agent, fault};
use crate::base::ids::{Incarnation, Revision, SessionKey};
use crate::base::rules::Rule;
use crate::base::steps::{Steps, Stopped};
use crate::base::time::Now;
use crate::datastore::running::Running;
use crate::management::error::RequestError;
use crate::replication::confirmed::ConfirmedStep;
use crate::replication::message::PeerMessage;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Agent {
    /// Decides the change in the first slot of a stack, because no answer is missing.
    pub(super) fn close_slot(&mut self, now: Now, number: u64) {
        let slot = self.leader.decisions.slots.open.get(&number);
        let change = slot.and_then(|slot| slot.attempt.asked.content.change());
        // The vote took time, so the timeout of a confirmed commit may be over.
        if matches!(change, Some(RequestedChange::Candidate { .. })) && !self.judge_confirmed(now) {
            return self.restart_vote(now, number);
        }
        let slots = &self.leader.decisions.slots;
        let Some((slot, head)) = slots.open.get(&number).zip(self.to_decide_on()) else { return };
        let asked = &slot.attempt.asked;
        let admitted = asked.content.change().map(|change| admit(head, asked, change, self.rules));
        let admitted = admitted.filter(|_| self.check_conditions(head, asked).is_ok());
        // If the request is not allowed any more, its new evaluation finds the answer.
        let (Some(Ok(step)), ByName::New) = (admitted, self.look_up(now, asked)) else {
            return self.restart_vote(now, number);
        };
        if head.revision != slot.evaluated.base && !asked.test_only {
            return self.merge_slot(now, number);
        }
        let above = slots.above(number).next();
        let Some(slot) = self.leader.decisions.slots.take(number) else { return };
        if self.decide_change(now, slot.attempt.asked, slot.evaluated, step) {
            let next = above.and_then(|above| self.leader.decisions.slots.open.get_mut(&above));
            next.into_iter().for_each(|next| next.below = None);
        } else {
            above.into_iter().for_each(|above| self.restart_vote(now, above));
            self.release(now, number, &slot.asked);
        }
    }

    /// Evaluates the change in a slot again, because the head has moved during its vote.
    fn merge_slot(&mut self, now: Now, number: u64) {
        let slots = &self.leader.decisions.slots;
        let Some(slot) = slots.open.get(&number) else { return };
        // A new evaluation would not contain the amendments.
        let may_merge = slot.amendments.is_empty() && slots.exclusive != Some(number);
        let earlier = Some(Arc::clone(&slot.evaluated));
        let evaluation = self.evaluation_of(&slot.attempt.asked, earlier);
        let Some(evaluation) = evaluation.filter(|_| may_merge) else {
            return self.was_overtaken(now, number);
        };
        match evaluation.run(&Steps::only(self.parameters.steps_at_once)) {
            Ok(outcome) => self.merged(now, number, outcome),
            Err(Stopped) => {
                let Some(slot) = self.leader.decisions.slots.open.get_mut(&number) else { return };
                slot.is_busy = true;
                let is_last = slot.attempt.count_merge();
                let purpose = EvaluationPurpose::Merge { slot: number, is_last };
                self.evaluate_beside(now, purpose, evaluation);
            }
        }
    }

    /// Handles the result of `merge_slot`.
    pub(super) fn merged(&mut self, now: Now, number: u64, outcome: Outcome) {
        let Some(slot) = self.leader.decisions.slots.open.get(&number) else { return };
        let Outcome::Change(merged) = outcome else { return self.was_overtaken(now, number) };
        if !self.vote_stands(slot, &merged) && self.rules.hold(Rule::VotedIsCommitted) {
            return self.was_overtaken(now, number);
        }
        if let Some(slot) = self.leader.decisions.slots.open.get_mut(&number) {
            (slot.evaluated, slot.is_busy) = (merged, false);
        }
        self.advance_slot(now, number);
    }

    /// Returns whether `merged` is the same change to the voters as the one that they have accepted.
    fn vote_stands(&self, slot: &Slot, merged: &Evaluated) -> bool {
        let Some(head) = self.leader.head.state() else { return false };
        let look_alike = |one: &Running, other: &Running| {
            self.voters(&ChangedPaths::between(head, one, other)).is_disjoint(&slot.voters)
        };
        let voted = &slot.evaluated;
        self.voters(&merged.difference.paths) == self.voters(&voted.difference.paths)
            && look_alike(&voted.views.running, &merged.views.running)
            && look_alike(&voted.result, &merged.result)
    }

    fn was_overtaken(&mut self, now: Now, number: u64) {
        if let Some(slot) = self.leader.decisions.slots.open.get_mut(&number) {
            slot.attempt.overtaken = slot.attempt.overtaken.saturating_add(1);
        }
        self.restart_vote(now, number);
    }

    /// Proposes a log entry for an evaluated change, or refuses the change. Returns whether it was
    /// proposed.
    pub(super) fn decide_change(
        &mut self,
        now: Now,
        asked: LeaderRequest,
        evaluated: Arc<Evaluated>,
        step: Option<ConfirmedStep>,
    ) -> bool {
        let txid = asked.txid();
        if asked.test_only {
            self.unchanged(now, txid);
            return false;
        }
        match self.decide(now, &asked, evaluated, step) {
            Decided::Proposed => {
                self.logged(txid);
                return true;
            }
            Decided::Unchanged if asked.empties_candidate => self.propose_step(now, &asked, None),
            Decided::Unchanged => self.unchanged(now, txid),
            Decided::Refused(error) => self.abort(now, txid, vec![error]),
            Decided::HeadMoved => self.begin(now, asked),
            Decided::Lost => self.leader.decisions.forget(txid),
        }
        false
    }

    /// Tells the members to release a change that they have prepared, because the vote has ended
    /// without a decision.
    pub(super) fn release(&mut self, now: Now, slot: u64, asked: &BTreeSet<Incarnation>) {
        self.stop_evaluations(|purpose| purpose.slot() == Some(slot));
        let term = self.node.term();
        for member in asked {
            if *member == self.parameters.incarnation {
                self.slot_aborted(now, term, slot);
            } else {
                let message = PeerMessage::SlotAbort { term, slot };
                self.effects.sends.push(ToPeer { to: *member, message });
            }
        }
    }

    /// Ends a vote, and those on top of it, because its conditions have changed. `next_work`
    /// evaluates the changes again.
    pub(super) fn restart_vote(&mut self, now: Now, number: u64) {
        self.restart_above(now, number);
        self.put_back(now, number);
    }

    /// Ends the votes on top of a slot, newest first.
    pub(super) fn restart_above(&mut self, now: Now, number: u64) {
        let above: Vec<u64> = self.leader.decisions.slots.above(number).collect();
        above.into_iter().rev().for_each(|above| self.put_back(now, above));
    }

    fn put_back(&mut self, now: Now, number: u64) {
        let Some(slot) = self.leader.decisions.slots.take(number) else { return };
        self.release(now, number, &slot.asked);
        let blocked = BlockedRequest { attempt: slot.attempt, voters: Some(slot.voters) };
        self.leader.decisions.slots.blocked.push_front(blocked);
    }

    /// Ends a vote with an error for the client.
    pub(super) fn fail_slot(&mut self, now: Now, number: u64, errors: Vec<RequestError>) {
        self.restart_above(now, number);
        let Some(slot) = self.leader.decisions.slots.take(number) else { return };
        self.release(now, number, &slot.asked);
        self.abort(now, slot.attempt.asked.txid(), errors);
    }

    /// Ends the votes that began before `revision`, which undoes a confirmed commit and is applied
    /// now. Participants release what they have prepared before they get the revision (PROTOCOL N1).
    pub(in crate::agent) fn overtake_slots(&mut self, now: Now, revision: Revision) {
        let is_old = |slot: &Slot| slot.below.is_none() && slot.evaluated.base < revision;
        for number in self.leader.decisions.slots.numbers(is_old).into_iter().rev() {
            self.restart_vote(now, number);
        }
    }

    /// Drops the undecided changes of a session that has ended.
    pub(in crate::agent) fn drop_undecided(&mut self, now: Now, session: SessionKey) {
        let is_its = |asked: &LeaderRequest| asked.session() == Some(session);
        let over = || fault::operation_failed("the session is over");
        let open = self.leader.decisions.slots.numbers(|slot| is_its(&slot.attempt.asked));
        open.into_iter().rev().for_each(|number| self.fail_slot(now, number, vec![over()]));
        let mut dropped = self.stop_changes_of(session);
        let mut goes = |asked: &LeaderRequest| {
            let goes = is_its(asked);
            dropped.extend(goes.then(|| asked.txid()));
            goes
        };
        self.leader.decisions.slots.blocked.retain(|blocked| !goes(&blocked.attempt.asked));
        self.leader.decisions.slots.waiting.retain(|waiting| !goes(waiting.asked()));
        self.leader.decisions.confirmations.retain(|asked| !goes(asked));
        for txid in dropped {
            self.abort(now, txid, vec![over()]);
        }
        self.next_work(now);
    }
}
