//! Decides when the vote on a change begins (PROTOCOL L13).
//!
//! A change without voters is decided at once. A change that has no voter in common with an open
//! slot gets a slot of its own. A change with the same voters as an open slot is stacked on it: it
//! is evaluated on the result of that slot. Every other change waits for its voters.

use crate::agent::asked::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::evaluated::Evaluated;
use crate::agent::evaluation::Outcome;
use crate::agent::leader::concerned::{Concern, Voters};
use crate::agent::leader::evaluations::Attempt;
use crate::agent::leader::slot_queue::{BlockedRequest, Slot, VoteStage, WaitingRequest};
use crate::agent::{Agent, fault};
use crate::base::ids::Revision;
use crate::base::limits::{TX_QUEUE_MAX, VOTES_OVERTAKEN_MAX, VOTES_STACKED_MAX};
use crate::base::policy::Policy;
use crate::base::rules::Rule;
use crate::base::steps::Steps;
use crate::base::time::Now;
use crate::management::error::RequestError;
use crate::replication::confirmed::ConfirmedStep;
use crate::replication::state::{Member, State};
use std::sync::Arc;

/// The place of a change among the open slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    Free,
    /// On top of the slot with this number.
    On(u64),
    Blocked,
}

impl Agent {
    /// Evaluates a request now, or queues it if the queue is closed.
    pub(super) fn submit(&mut self, now: Now, asked: LeaderRequest) {
        let slots = &mut self.leader.decisions.slots;
        if !slots.is_closed() && slots.waiting.is_empty() {
            return self.begin(now, asked);
        }
        if self.leader.decisions.queue_length() >= TX_QUEUE_MAX {
            return self.abort(now, asked.txid(), vec![fault::queue_full()]);
        }
        self.leader.decisions.slots.waiting.push_back(WaitingRequest::New(asked));
    }

    pub(super) fn begin(&mut self, now: Now, asked: LeaderRequest) {
        let slots = &self.leader.decisions.slots;
        match &asked.content {
            RequestContent::Lock(_) if !slots.open.is_empty() || !slots.blocked.is_empty() => {
                self.block(now, Attempt::first(asked), None);
            }
            RequestContent::Lock(target) => self.evaluate_lock(now, &asked, *target),
            RequestContent::Unlock(target) => self.evaluate_unlock(now, &asked, *target),
            RequestContent::Change(_) => self.evaluate(now, Attempt::first(asked)),
            // These requests never wait for a slot.
            RequestContent::SessionEnd(_)
            | RequestContent::Shared(_)
            | RequestContent::Control(_)
            | RequestContent::Logged => {}
        }
    }

    /// Checks the condition of the policy `fully-synchronous`: every member is connected and has
    /// not diverged.
    pub(super) fn all_members_are_connected(&self) -> Result<(), RequestError> {
        let Some(head) = self.leader.head.state() else { return Ok(()) };
        if head.policy != Policy::FullySynchronous {
            return Ok(());
        }
        self.absent_member(head)
            .map_or(Ok(()), |member| Err(fault::member_unreachable(&member.name)))
    }

    /// Returns a member that is not connected, or has diverged.
    pub(super) fn absent_member<'a>(&self, head: &'a State) -> Option<&'a Member> {
        let own = self.parameters.incarnation;
        head.members.iter().find(|member| {
            member.incarnation != own
                && (!self.peers.contact_is_fresh(member.incarnation)
                    || self.member.has_diverged(member.incarnation))
        })
    }

    /// Lets the participants vote that a change concerns, or decides it if there are none.
    /// `evaluated` is its result on the head.
    pub(super) fn place_change(
        &mut self,
        now: Now,
        attempt: Attempt,
        evaluated: Arc<Evaluated>,
        step: Option<ConfirmedStep>,
    ) {
        let asked = &attempt.asked;
        if !self.has_space_for(asked, &evaluated, step.as_ref()) {
            // A new snapshot can free space, because it does not contain what was deleted since the
            // last one.
            let is_newer = self.facts.snapshot_index < self.applied;
            self.effects.snapshot_wanted |= is_newer && !self.room.is_full();
            return self.abort(now, asked.txid(), vec![fault::storage_full()]);
        }
        if let Err(error) = self.check_partial_locks(asked, &evaluated) {
            return self.abort(now, asked.txid(), vec![error]);
        }
        let Some(head) = self.leader.head.state() else { return };
        let undoes = asked.content.change().is_some_and(RequestedChange::undoes);
        let concerned = if undoes || evaluated.is_unchecked {
            Vec::new()
        } else {
            self.concerned(&evaluated.difference.paths)
        };
        let starting = concerned.iter().find(|concern| !concern.participant.has_started);
        if let Some(Concern { member, participant }) = starting
            && head.policy == Policy::FullySynchronous
        {
            let reason = "it is starting, and the policy requires every participant";
            let error = fault::refused(&member.name, &participant.name, reason);
            return self.abort(now, asked.txid(), vec![error]);
        }
        let voters: Voters = concerned.iter().filter_map(Concern::voter).collect();
        if !evaluated.faults.is_empty() && !voters.iter().any(|it| it.may_amend(&evaluated)) {
            self.abort(now, asked.txid(), evaluated.faults.clone());
        } else if voters.is_empty() {
            self.decide_change(now, attempt.asked, evaluated, step);
        } else {
            self.place_vote(now, attempt, evaluated, Arc::new(voters));
        }
    }

    fn place_vote(
        &mut self,
        now: Now,
        mut attempt: Attempt,
        evaluated: Arc<Evaluated>,
        voters: Arc<Voters>,
    ) {
        match self.place_in_turn(&attempt, &voters) {
            Place::Free => return self.open_slot(now, Slot::new(attempt, evaluated, voters, None)),
            Place::On(below) => match self.evaluate_on_slot(&attempt.asked, below) {
                Some(stacked) => return self.stack(now, attempt, stacked, below),
                None => attempt.may_stack = false,
            },
            Place::Blocked => {}
        }
        attempt.earlier = attempt.is_costly().then_some(evaluated);
        self.block(now, attempt, Some(voters));
    }

    /// Returns a change as it is on the newest open slot, and the number of this slot, if that is its
    /// place. Most changes have the same voters as the one before, so this spares them the evaluation on
    /// the head.
    pub(super) fn evaluate_on_newest_stack(
        &self,
        attempt: &Attempt,
    ) -> Option<(Arc<Evaluated>, u64)> {
        let (&number, top) = self.leader.decisions.slots.open.last_key_value()?;
        // With this policy, `place_change` also looks for participants that are starting.
        let is_strict = self.leader.head.state()?.policy == Policy::FullySynchronous;
        if is_strict || self.place_in_turn(attempt, &top.voters) != Place::On(number) {
            return None;
        }
        let stacked = self.evaluate_on_slot(&attempt.asked, number)?;
        self.has_space_for(&attempt.asked, &stacked, None).then_some((stacked, number))
    }

    /// Begins the vote on a change that was evaluated on the result of the slot `below`.
    pub(super) fn stack(
        &mut self,
        now: Now,
        attempt: Attempt,
        stacked: Arc<Evaluated>,
        below: u64,
    ) {
        let Some(slot) = self.leader.decisions.slots.open.get(&below) else { return };
        self.open_slot(now, Slot::new(attempt, stacked, Arc::clone(&slot.voters), Some(below)));
    }

    /// Returns the place of a change, which must not pass the requests that wait for its voters.
    fn place_in_turn(&self, attempt: &Attempt, voters: &Voters) -> Place {
        let is_behind = !attempt.has_waited && self.leader.decisions.slots.is_claimed(voters);
        if is_behind { Place::Blocked } else { self.place_of(attempt, voters) }
    }

    fn place_of(&self, attempt: &Attempt, voters: &Voters) -> Place {
        let slots = &self.leader.decisions.slots;
        let top = slots.open.iter().rev().find(|(_, slot)| !slot.voters.is_disjoint(voters));
        let Some((number, top)) = top.filter(|_| self.rules.hold(Rule::VotesInOrder)) else {
            return Place::Free;
        };
        // A linked participant without a pipeline prepares one change at a time, and an amendment can add voters.
        let may_stack = voters.iter().all(|voter| voter.is_application() && !voter.rewrites)
            && attempt.may_stack
            && attempt.overtaken < VOTES_OVERTAKEN_MAX
            && !attempt.is_costly()
            && !attempt.asked.test_only
            && !top.attempt.asked.test_only
            && matches!(top.stage, VoteStage::Vote { .. })
            && *top.voters == *voters;
        if may_stack && self.has_room_on(top) { Place::On(*number) } else { Place::Blocked }
    }

    /// Returns whether a stack may grow. It may not if other changes were decided since it began,
    /// because its data would never include them.
    fn has_room_on(&self, top: &Slot) -> bool {
        let height = self.leader.decisions.slots.height(top);
        let below = u64::try_from(height.saturating_sub(1)).unwrap_or(u64::MAX);
        let expected = self.to_decide_on().map(|head| head.revision.0.saturating_add(below));
        height < VOTES_STACKED_MAX && expected == Some(top.evaluated.base.0)
    }

    /// Evaluates a change on the result of an open slot. Returns `None` unless it is valid there and
    /// has the same voters. Errors are not reported, because that slot may be refused.
    fn evaluate_on_slot(&self, asked: &LeaderRequest, below: u64) -> Option<Arc<Evaluated>> {
        let below = self.leader.decisions.slots.open.get(&below)?;
        let (below, voters) = (&below.evaluated, &below.voters);
        let mut evaluation = self.evaluation_of(asked, None)?;
        evaluation.base = Revision(below.base.0.saturating_add(1));
        evaluation.views.running = below.result.clone();
        evaluation.before = evaluation.views.view();
        if below.result.layout().is_none() || below.views.member == self.parameters.name {
            evaluation.indexes.own = below.index.clone()?;
        }
        let steps = Steps::only(self.parameters.steps_at_once);
        let Ok(Outcome::Change(stacked)) = evaluation.run(&steps) else { return None };
        let is_same = self.voters(&stacked.difference.paths) == **voters;
        is_same.then_some(stacked)
    }

    fn block(&mut self, now: Now, attempt: Attempt, voters: Option<Arc<Voters>>) {
        if !attempt.has_waited && self.leader.decisions.queue_length() >= TX_QUEUE_MAX {
            return self.abort(now, attempt.asked.txid(), vec![fault::queue_full()]);
        }
        self.leader.decisions.slots.blocked.push_back(BlockedRequest { attempt, voters });
    }

    /// Decides the votes that are complete, and then handles the requests that need not wait any
    /// longer.
    pub(in crate::agent) fn next_work(&mut self, now: Now) {
        self.advance_slots(now);
        for blocked in std::mem::take(&mut self.leader.decisions.slots.blocked) {
            if !self.may_go_on(&blocked) {
                self.leader.decisions.slots.blocked.push_back(blocked);
            } else if blocked.voters.is_some() {
                self.evaluate(now, Attempt { has_waited: true, ..blocked.attempt });
            } else {
                self.begin(now, blocked.attempt.asked);
            }
        }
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

    /// Returns whether the turn of a request has come. The queue contains only the blocked requests
    /// before it.
    fn may_go_on(&self, BlockedRequest { attempt, voters }: &BlockedRequest) -> bool {
        let slots = &self.leader.decisions.slots;
        let is_free = |voters: &Arc<Voters>| {
            !slots.is_claimed(voters) && self.place_of(attempt, voters) != Place::Blocked
        };
        let is_idle = slots.open.is_empty() && slots.blocked.is_empty();
        !slots.is_closed() && voters.as_ref().map_or(is_idle, is_free)
    }
}
