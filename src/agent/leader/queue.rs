//! The order in which the leader evaluates changes and locks (PROTOCOL L11, L13).

use crate::agent::asked::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::evaluated::Evaluated;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::Attempt;
use crate::agent::leader::votes::BlockedRequest;
use crate::agent::leader::votes::concerned::{Concern, Voters};
use crate::agent::leader::votes::placement::Placement;
use crate::agent::{Agent, fault};
use crate::base::ids::SessionKey;
use crate::base::limits::TX_QUEUE_MAX;
use crate::base::policy::Policy;
use crate::base::time::Now;
use crate::replication::confirmed::ConfirmedStep;
use std::sync::Arc;

/// A request that waits until the queue opens.
pub(in crate::agent) enum WaitingRequest {
    New(LeaderRequest),
    /// A change that was evaluated on a thread of its own. The evaluation ended while the queue was
    /// closed, so its result could not be used yet.
    Evaluated(Attempt, Outcome),
}

impl WaitingRequest {
    pub(super) fn asked(&self) -> &LeaderRequest {
        match self {
            Self::New(asked) => asked,
            Self::Evaluated(attempt, _) => &attempt.asked,
        }
    }
}

impl Agent {
    /// Evaluates a request now, or queues it if the queue is closed.
    pub(super) fn submit(&mut self, now: Now, asked: LeaderRequest) {
        if !self.leader.votes.is_closed() && self.leader.decisions.waiting.is_empty() {
            return self.begin(now, asked);
        }
        if self.leader.queue_length() >= TX_QUEUE_MAX {
            return self.abort(now, asked.txid(), vec![fault::queue_full()]);
        }
        self.leader.decisions.waiting.push_back(WaitingRequest::New(asked));
    }

    pub(super) fn begin(&mut self, now: Now, asked: LeaderRequest) {
        match &asked.content {
            RequestContent::Lock(_) if !self.leader.votes.is_idle() => {
                self.block(now, BlockedRequest { attempt: Attempt::first(asked), voters: None });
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
        let Some(head) = self.head.state() else { return };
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
            match self.place_vote(now, attempt, evaluated, Arc::new(voters)) {
                Placement::Opened(end) => self.finish_vote(now, end),
                Placement::Blocked(request) => self.block(now, *request),
            }
        }
    }

    fn block(&mut self, now: Now, request: BlockedRequest) {
        let attempt = &request.attempt;
        if !attempt.has_waited && self.leader.queue_length() >= TX_QUEUE_MAX {
            return self.abort(now, attempt.asked.txid(), vec![fault::queue_full()]);
        }
        self.leader.votes.push_blocked(request);
    }

    /// Decides the votes that are complete, and then handles the requests that need not wait any
    /// longer.
    pub(in crate::agent) fn next_work(&mut self, now: Now) {
        self.advance_slots(now);
        for blocked in self.leader.votes.take_blocked() {
            if !self.may_go_on(&blocked) {
                self.leader.votes.push_blocked(blocked);
            } else if blocked.voters.is_some() {
                self.evaluate(now, Attempt { has_waited: true, ..blocked.attempt });
            } else {
                self.begin(now, blocked.attempt.asked);
            }
        }
        while !self.leader.votes.is_closed() {
            match self.leader.decisions.waiting.pop_front() {
                Some(WaitingRequest::New(asked)) => self.begin(now, asked),
                Some(WaitingRequest::Evaluated(attempt, outcome)) => {
                    self.take_outcome(now, attempt, outcome);
                }
                None => return,
            }
        }
    }

    /// Drops the undecided changes of a session that has ended.
    pub(in crate::agent) fn drop_undecided(&mut self, now: Now, session: SessionKey) {
        let is_its = |asked: &LeaderRequest| asked.session() == Some(session);
        let over = || fault::operation_failed("the session is over");
        for number in self.leader.votes.slots_of(session).into_iter().rev() {
            let end = self.fail_slot(now, number, vec![over()]);
            self.finish_vote(now, Some(end));
        }

        let mut dropped = self.stop_changes_of(session);
        let mut goes = |asked: &LeaderRequest| {
            let goes = is_its(asked);
            dropped.extend(goes.then(|| asked.txid()));
            goes
        };
        self.leader.votes.drop_blocked(&mut goes);
        self.leader.decisions.waiting.retain(|waiting| !goes(waiting.asked()));
        self.leader.decisions.confirmations.retain(|asked| !goes(asked));
        for txid in dropped {
            self.abort(now, txid, vec![over()]);
        }
        self.next_work(now);
    }
}
