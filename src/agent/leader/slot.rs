//! The open slot: a change that waits for the votes of participants, on this member and on others
//! (PROTOCOL L5, L6, F13 to F17).
//!
//! The leader first asks the participants that may amend the change, one after the other in
//! ascending priority. Then it asks all members with participants on the changed paths at the same
//! time. One slot is open at a time, and later changes wait for its end (F9). Participants that are
//! not registered for the changed paths are not asked. A change that concerns no participant never
//! waits.

use crate::agent::asked::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::effects::ToPeer;
use crate::agent::evaluation::{Evaluated, Outcome, Subject};
use crate::agent::leader::LeaderRole;
use crate::agent::leader::concerned::{Concern, Voter};
use crate::agent::leader::decisions::Decisions;
use crate::agent::leader::evaluations::{Attempt, EvaluationPurpose};
use crate::agent::leader::slot_queue::{Slot, SlotQueue, VoteStage, WaitingRequest};
use crate::agent::leader::transactions::Decided;
use crate::agent::question::Question;
use crate::agent::question::QuestionId;
use crate::agent::{Agent, fault};
use crate::base::ids::{Incarnation, Revision, SessionKey};
use crate::base::limits::{PREPARE_TIMEOUT_MS, TX_QUEUE_MAX};
use crate::base::policy::Policy;
use crate::base::steps::{Steps, Stopped};
use crate::base::time::Now;
use crate::datastore::edit::Edit;
use crate::management::error::RequestError;
use crate::replication::confirmed::ConfirmedStep;
use crate::replication::message::{PeerMessage, Prepare, PrepareAsk, Verdict};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Agent {
    /// Evaluates a request now, or queues it behind the open slot.
    pub(super) fn submit(&mut self, now: Now, asked: LeaderRequest) {
        let slots = &mut self.leader.decisions.slots;
        if !slots.is_closed() && slots.waiting.is_empty() {
            return self.begin(now, asked);
        }
        if self.leader.decisions.queue_length() >= TX_QUEUE_MAX {
            let error = fault::resource_denied("quorate:queue-full", "too many changes wait");
            return self.abort(now, asked.txid(), vec![error]);
        }
        self.leader.decisions.slots.waiting.push_back(WaitingRequest::New(asked));
    }

    fn begin(&mut self, now: Now, asked: LeaderRequest) {
        match &asked.content {
            RequestContent::Lock(target) => self.evaluate_lock(now, &asked, *target),
            RequestContent::Unlock(target) => self.evaluate_unlock(now, &asked, *target),
            RequestContent::Change(_) => self.evaluate(now, Attempt::first(asked)),
            // These requests never wait for a slot.
            RequestContent::SessionEnd(_) | RequestContent::Control(_) | RequestContent::Logged => {
            }
        }
    }

    /// Checks the condition of the policy `fully-synchronous`: every member is connected and has
    /// not diverged.
    pub(super) fn all_members_are_connected(&self) -> Result<(), RequestError> {
        let Some(head) = self.leader.head.state() else { return Ok(()) };
        if head.policy != Policy::FullySynchronous {
            return Ok(());
        }
        let own = self.parameters.incarnation;
        let away = head.members.iter().find(|member| {
            member.incarnation != own
                && (!self.peers.contact_is_fresh(member.incarnation)
                    || self.member.has_diverged(member.incarnation))
        });
        away.map_or(Ok(()), |member| Err(fault::member_unreachable(&member.name)))
    }

    /// Asks the participants that an evaluated change concerns, or decides the change if there are
    /// none.
    pub(super) fn open_slot(
        &mut self,
        now: Now,
        asked: LeaderRequest,
        evaluated: Arc<Evaluated>,
        step: Option<ConfirmedStep>,
    ) {
        if !self.has_space_for(&asked, &evaluated, step.as_ref()) {
            // A new snapshot can free space, because it does not contain what was deleted since the
            // last one.
            let is_newer = self.facts.snapshot_index < self.applied;
            self.effects.snapshot_wanted |= is_newer && !self.room.is_full();
            return self.abort(now, asked.txid(), vec![fault::storage_full()]);
        }
        let Some(head) = self.leader.head.state() else { return };
        let undoes = asked.content.change().is_some_and(RequestedChange::undoes);
        if undoes || head.members.iter().all(|member| member.participants.is_empty()) {
            self.decide_slot(now, asked, evaluated, step);
            return;
        }
        let concerned = self.concerned(&evaluated.difference.paths);
        let starting = concerned.iter().find(|concern| !concern.participant.has_started);
        if let Some(Concern { member, participant }) = starting
            && head.policy == Policy::FullySynchronous
        {
            let reason = "it is starting, and the policy requires every participant";
            let error = fault::refused(&member.name, &participant.name, reason);
            return self.abort(now, asked.txid(), vec![error]);
        }
        if concerned.iter().all(|concern| !concern.participant.has_started) {
            self.decide_slot(now, asked, evaluated, step);
            return;
        }
        let number = self.leader.decisions.slots.next_number;
        self.leader.decisions.slots.next_number = number.saturating_add(1);
        let stage = VoteStage::Rewrite { asked: BTreeSet::new(), waits_for: None };
        let (amendments, is_amended, prepared) = (Vec::new(), false, BTreeSet::new());
        let slot = Slot { number, asked, evaluated, step, stage, amendments, is_amended, prepared };
        self.leader.decisions.slots.open = Some(slot);
        self.advance_slot(now);
    }

    /// Asks the next participants, or decides the change. Participants are not asked before the
    /// base revision of the change is applied, so that each of them gets the revisions in order
    /// (PROTOCOL M1).
    fn advance_slot(&mut self, now: Now) {
        let open = self.leader.decisions.slots.open.as_ref();
        let Some(slot) = open.filter(|slot| !slot.is_amended) else { return };
        let changed = &slot.evaluated.difference.paths;
        let is_applied = self.state.revision == slot.evaluated.base;
        match &slot.stage {
            VoteStage::Rewrite { waits_for: Some((asked, _)), .. } => {
                // If the participant is starting again, its member does not answer. Then begin the
                // vote again (PROTOCOL F13).
                if !self.voters(changed, true).contains(asked) {
                    self.restart_vote(now);
                }
            }
            VoteStage::Rewrite { asked, .. } => {
                let mut rewriters = self.voters(changed, true).into_iter();
                let next = rewriters.find(|voter| !asked.contains(voter));
                let voters = self.voters(changed, false);
                match next {
                    _ if voters.is_empty() => self.close_slot(now),
                    _ if !is_applied => {}
                    Some(next) => self.ask_to_rewrite(now, next),
                    None => self.begin_vote(now, voters.into_iter().collect()),
                }
            }
            VoteStage::Vote { voters, missing, .. } => {
                if self.has_other_voters(changed, voters, missing) {
                    self.restart_vote(now);
                } else if missing.is_empty() {
                    self.close_slot(now);
                }
            }
        }
    }

    fn ask_to_rewrite(&mut self, now: Now, voter: Voter) {
        let until = now.monotonic.plus_ms(self.leader.answer_timeout_ms(voter.member));
        let Some(slot) = &mut self.leader.decisions.slots.open else { return };
        if let VoteStage::Rewrite { asked, waits_for } = &mut slot.stage {
            asked.insert(voter);
            *waits_for = Some((voter, until));
        }
        let ask = PrepareAsk::Rewrite { participant: voter.participant };
        if let Some(question) = self.question(ask) {
            self.ask_member(now, voter.member, question);
        }
    }

    fn begin_vote(&mut self, now: Now, voters: BTreeSet<Voter>) {
        let members: BTreeSet<Incarnation> = voters.iter().map(|voter| voter.member).collect();
        let timeout_ms = members.iter().map(|member| self.leader.answer_timeout_ms(*member)).max();
        let until = now.monotonic.plus_ms(timeout_ms.unwrap_or(0));
        let Some(slot) = &mut self.leader.decisions.slots.open else { return };
        slot.stage = VoteStage::Vote { voters, missing: members.clone(), until };
        let ask = if slot.asked.test_only {
            PrepareAsk::Validate
        } else {
            slot.prepared = members.clone();
            PrepareAsk::Prepare
        };
        let Some(question) = self.question(ask) else { return };
        for member in members {
            self.ask_member(now, member, question.clone());
        }
    }

    /// Returns the question to participants about the open slot.
    fn question(&self, ask: PrepareAsk) -> Option<Question> {
        let slot = self.leader.decisions.slots.open.as_ref()?;
        Some(Question {
            term: self.node.term(),
            slot: slot.number,
            base: slot.evaluated.base,
            before: slot.evaluated.before.clone(),
            after: slot.evaluated.after.clone(),
            user: slot.asked.head.user.to_string(),
            session: slot.asked.session().map(|session| session.id),
            ask,
        })
    }

    /// Sends the question to one member, which may be this one.
    fn ask_member(&mut self, now: Now, to: Incarnation, question: Question) {
        if to == self.parameters.incarnation {
            return self.member_asked(now, to, question);
        }
        let Question { term, slot, base, user, session, ask, .. } = question;
        // The vote may be over already, because this member has refused.
        let open = self.leader.decisions.slots.open.as_ref().filter(|open| open.number == slot);
        let Some(open) = open else { return };
        let difference = &open.evaluated.difference;
        let prepare = Prepare {
            term,
            slot,
            base,
            base_digest: difference.base_digest,
            result_digest: difference.result_digest,
            diff: difference.bytes.clone(),
            user,
            session,
            ask,
        };
        let message = PeerMessage::Prepare(Box::new(prepare));
        self.effects.sends.push(ToPeer { to, message });
    }

    /// Handles the answer of the participants of a member.
    pub(in crate::agent) fn handle_vote(
        &mut self,
        now: Now,
        member: Incarnation,
        QuestionId { slot: number, ask, .. }: QuestionId,
        verdict: Verdict,
    ) {
        let Some(slot) =
            self.leader.decisions.slots.open.as_mut().filter(|slot| slot.number == number)
        else {
            return;
        };
        let expected = match (&mut slot.stage, ask) {
            (VoteStage::Rewrite { waits_for, .. }, PrepareAsk::Rewrite { participant }) => {
                let is_it = |of: &Voter| (of.member, of.participant) == (member, participant);
                waits_for.take_if(|(of, _)| is_it(of)).is_some()
            }
            (VoteStage::Vote { missing, .. }, PrepareAsk::Validate | PrepareAsk::Prepare) => {
                missing.contains(&member)
            }
            (VoteStage::Rewrite { .. } | VoteStage::Vote { .. }, _) => false,
        };
        if !expected {
            return;
        }
        match verdict {
            Verdict::Yes => {
                if let VoteStage::Vote { missing, .. } = &mut slot.stage {
                    missing.remove(&member);
                }
                self.advance_slot(now);
            }
            Verdict::Amend(edit) => self.amend(now, member, edit),
            Verdict::Stale => self.restart_vote(now),
            Verdict::No { participant, reason } => {
                self.refuse_slot(now, member, &participant, &reason);
            }
        }
    }

    fn amend(&mut self, now: Now, member: Incarnation, edit: Edit) {
        let Some(slot) = &mut self.leader.decisions.slots.open else { return };
        slot.is_amended = true;
        slot.amendments.push(Arc::new(edit));
        let (number, evaluated) = (slot.number, Arc::clone(&slot.evaluated));
        let subject = Subject::Amendment {
            after: evaluated.after.clone(),
            change: slot.asked.content.clone(),
            amendments: slot.amendments.clone(),
        };
        let evaluation = self.evaluation_on(evaluated.base, &evaluated.before, subject);
        match evaluation.run(&Steps::only(self.parameters.steps_at_once)) {
            Ok(outcome) => self.amended(now, number, member, outcome),
            Err(Stopped) => {
                let purpose = EvaluationPurpose::Amendment { slot: number, member };
                self.evaluate_beside(now, purpose, evaluation);
            }
        }
    }

    /// Handles the result of evaluating an amendment to the change in a slot.
    pub(super) fn amended(&mut self, now: Now, number: u64, member: Incarnation, outcome: Outcome) {
        let open = self.leader.decisions.slots.open.as_mut();
        let Some(slot) = open.filter(|slot| slot.number == number) else { return };
        slot.is_amended = false;
        match outcome {
            Outcome::Change(evaluated) => {
                slot.evaluated = evaluated;
                self.advance_slot(now);
            }
            Outcome::Errors(errors) => {
                let reason = format!("its amendment cannot be made: {}", messages(&errors));
                self.refuse_slot(now, member, "", &reason);
            }
            Outcome::Candidate(..)
            | Outcome::ForLeader(_)
            | Outcome::Content(_)
            | Outcome::Arrived(_) => {}
        }
    }

    /// Ends the vote and decides the change, because no answer is missing.
    fn close_slot(&mut self, now: Now) {
        let Some(slot) = self.leader.decisions.slots.open.take() else { return };
        let Slot { asked, evaluated, step, prepared, number, .. } = slot;
        if !self.decide_slot(now, asked, evaluated, step) {
            self.release(now, number, &prepared);
        }
        self.next_work(now);
    }

    /// Proposes a log entry for an evaluated change, or refuses the change. Returns whether it was
    /// proposed.
    fn decide_slot(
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
        if matches!(step, Some(ConfirmedStep::Confirm { .. } | ConfirmedStep::Extend { .. })) {
            // The vote took time, so the timeout of the confirmed commit may be over.
            self.judge_confirmed(now);
        }
        match self.decide(now, &asked, evaluated, step) {
            Decided::Proposed => {
                self.logged(txid);
                return true;
            }
            Decided::Unchanged => self.unchanged(now, txid),
            Decided::Refused(error) => self.abort(now, txid, vec![error]),
            Decided::HeadMoved => self.begin(now, asked),
            Decided::Lost => self.leader.decisions.forget(txid),
        }
        false
    }

    /// Tells the members to release a change that they have prepared, because the vote has ended
    /// without a decision.
    fn release(&mut self, now: Now, slot: u64, prepared: &BTreeSet<Incarnation>) {
        self.stop_evaluations(
            |purpose| matches!(purpose, EvaluationPurpose::Amendment { slot: of, .. } if *of == slot),
        );
        let term = self.node.term();
        for member in prepared {
            if *member == self.parameters.incarnation {
                self.slot_aborted(now, term, slot);
            } else {
                let message = PeerMessage::SlotAbort { term, slot };
                self.effects.sends.push(ToPeer { to: *member, message });
            }
        }
    }

    /// Evaluates the change again and begins a new vote, because the conditions of this vote have
    /// changed.
    fn restart_vote(&mut self, now: Now) {
        let Some(slot) = self.leader.decisions.slots.open.take() else { return };
        self.release(now, slot.number, &slot.prepared);
        self.begin(now, slot.asked);
        self.next_work(now);
    }

    /// Begins the vote again if it waits for this member. The connection to the member is new or
    /// lost, so the question or the answer may be lost too.
    pub(in crate::agent) fn ask_again_without(&mut self, now: Now, member: Incarnation) {
        let concerns =
            self.leader.decisions.slots.open.as_ref().is_some_and(|slot| match &slot.stage {
                VoteStage::Rewrite { waits_for, .. } => {
                    waits_for.is_some_and(|(of, _)| of.member == member)
                }
                VoteStage::Vote { missing, .. } => missing.contains(&member),
            });
        if concerns {
            self.restart_vote(now);
        }
    }

    /// Closes the open slot if its base is older than `revision`, which is applied now. Returns its
    /// request, which must be evaluated again. Participants that have prepared the change release
    /// it before they get the new revision (PROTOCOL N1).
    pub(in crate::agent) fn overtake_slot(
        &mut self,
        now: Now,
        revision: Revision,
    ) -> Option<LeaderRequest> {
        let slot =
            self.leader.decisions.slots.open.take_if(|slot| slot.evaluated.base < revision)?;
        self.release(now, slot.number, &slot.prepared);
        Some(slot.asked)
    }

    /// Continues after an entry is applied, with the change that waited for it. `overtaken` is the
    /// request from `overtake_slot`, which begins again.
    pub(in crate::agent) fn resume_slot(&mut self, now: Now, overtaken: Option<LeaderRequest>) {
        if let Some(asked) = overtaken {
            self.leader.decisions.slots.put_first(WaitingRequest::New(asked));
        }
        self.advance_slot(now);
        self.next_work(now);
    }

    /// Handles the waiting requests, until one of them closes the queue again.
    pub(super) fn next_work(&mut self, now: Now) {
        while !self.leader.decisions.slots.is_closed() {
            match self.leader.decisions.slots.waiting.pop_front() {
                Some(WaitingRequest::New(asked)) => self.begin(now, asked),
                Some(WaitingRequest::Evaluated(attempt, outcome)) => {
                    self.take_outcome(now, attempt, outcome);
                }
                None => return,
            }
        }
    }

    /// Handles members that do not answer in time. With `fully-synchronous`, this counts as a
    /// refusal. Otherwise the change goes on if a majority of the voters has agreed or was not
    /// asked (PROTOCOL F17).
    pub(in crate::agent) fn slot_deadline(&mut self, now: Now) {
        if self.leader.decisions.slots.deadline().is_none_or(|until| now.monotonic < until) {
            return;
        }
        let Some(slot) = &mut self.leader.decisions.slots.open else { return };
        match &mut slot.stage {
            VoteStage::Rewrite { waits_for, .. } => {
                if let Some((voter, _)) = waits_for.take() {
                    self.refuse_slot(now, voter.member, "", "it did not answer in time");
                }
            }
            VoteStage::Vote { missing, .. } => {
                let silent = missing.clone();
                let conf = self.node.conf_state();
                let strict = self.state.policy == Policy::FullySynchronous;
                let own = silent.contains(&self.parameters.incarnation);
                if !strict && !own && conf.is_majority(|voter| !silent.contains(&voter)) {
                    tracing::warn!(
                        ?silent,
                        "some members did not answer in time whether their applications accept a \
                         change; it is committed, because a majority has accepted it"
                    );
                    missing.clear();
                    return self.advance_slot(now);
                }
                if let Some(member) = silent.first() {
                    self.refuse_slot(now, *member, "", "it did not vote in time");
                }
            }
        }
    }

    fn refuse_slot(&mut self, now: Now, member: Incarnation, participant: &str, reason: &str) {
        let Some(slot) = self.leader.decisions.slots.open.take() else { return };
        self.release(now, slot.number, &slot.prepared);
        let member = self.leader.head.state().and_then(|head| head.member(member));
        let member = member.map_or_else(String::new, |member| member.name.to_string());
        let error = fault::refused(&member, participant, reason);
        self.abort(now, slot.asked.txid(), vec![error]);
        self.next_work(now);
    }

    /// Drops the undecided changes of a session that has ended.
    pub(in crate::agent) fn drop_undecided(&mut self, now: Now, session: SessionKey) {
        let is_its = |asked: &LeaderRequest| asked.session() == Some(session);
        let mut dropped = self.stop_changes_of(session);
        let mut goes = |asked: &LeaderRequest| {
            let goes = is_its(asked);
            dropped.extend(goes.then(|| asked.txid()));
            goes
        };
        self.leader.decisions.slots.waiting.retain(|waiting| !goes(waiting.asked()));
        self.leader.decisions.confirmations.retain(|asked| !goes(asked));
        let over = || vec![fault::operation_failed("the session is over")];
        for txid in dropped {
            self.abort(now, txid, over());
        }
        if let Some(slot) = self.leader.decisions.slots.open.take_if(|slot| is_its(&slot.asked)) {
            self.release(now, slot.number, &slot.prepared);
            self.abort(now, slot.asked.txid(), over());
        }
        self.next_work(now);
    }
}

fn messages(errors: &[RequestError]) -> String {
    let texts: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();
    texts.join("; ")
}

impl LeaderRole {
    /// Returns the milliseconds that a member has to answer. They include the deadlines of all its
    /// participants.
    fn answer_timeout_ms(&self, member: Incarnation) -> u64 {
        let member = self.head.state().and_then(|head| head.member(member));
        let participants = member.map(|member| &*member.participants).unwrap_or_default();
        let deadlines = participants.iter().map(|participant| participant.deadline_ms);
        let all = deadlines.fold(0_u64, |sum, ms| sum.saturating_add(ms.saturating_mul(2)));
        all.saturating_add(PREPARE_TIMEOUT_MS)
    }

    /// Discards the decisions of this term, because this node has lost leadership and the next
    /// leader decides the requests. What this member has prepared is released when the first entry
    /// of that leader is applied.
    pub(in crate::agent) fn new_decisions(&mut self) {
        let next_number = self.decisions.slots.next_number;
        self.decisions = Decisions::new(SlotQueue { next_number, ..SlotQueue::new() });
    }
}
