//! The order in which the leader evaluates changes and locks (PROTOCOL L11, L13).

use crate::agent::asked::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::evaluated::Evaluated;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::Attempt;
use crate::agent::fault;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::conditions::{check_partial_locks, has_space_for};
use crate::agent::leader::unchecked::missing_validators;
use crate::agent::leader::votes::concerned::{Concern, ValidatorSet};
use crate::agent::leader::votes::placement::Placement;
use crate::agent::leader::votes::{BlockedRequest, Participation};
use crate::agent::surroundings::AgentContext;
use crate::agent::validators::ValidatorCopy;
use crate::limits::TX_QUEUE_MAX;
use crate::replication::confirmed::ConfirmedStep;
use quorate_model::base::ids::SessionKey;
use quorate_model::base::policy::Policy;
use std::sync::Arc;

/// A request that waits until the queue opens.
pub(in crate::agent) enum WaitingRequest {
    New(LeaderRequest),
    /// A change that was evaluated on a thread of its own. The evaluation ended while the queue was
    /// closed, so its result could not be used yet.
    Evaluated(Attempt, Outcome),
}

impl WaitingRequest {
    pub(super) fn request(&self) -> &LeaderRequest {
        match self {
            Self::New(request) => request,
            Self::Evaluated(attempt, _) => &attempt.request,
        }
    }
}

impl LeaderRole {
    /// Evaluates a request now, or queues it if the queue is closed.
    pub(super) fn submit(&mut self, ctx: &mut AgentContext, request: LeaderRequest) {
        if !self.validations.is_closed() && self.decisions.waiting.is_empty() {
            return self.begin(ctx, request);
        }

        if self.queue_length() >= TX_QUEUE_MAX {
            return self.abort(ctx, request.txid(), vec![fault::queue_full()]);
        }
        self.decisions.waiting.push_back(WaitingRequest::New(request));
    }

    /// Begins a request whose turn has come. A lock waits for all votes.
    pub(super) fn begin(&mut self, ctx: &mut AgentContext, request: LeaderRequest) {
        match &request.content {
            RequestContent::Lock(_) if !self.validations.is_idle() => {
                self.block(
                    ctx,
                    BlockedRequest { attempt: Attempt::first(request), validators: None },
                );
            }
            RequestContent::Lock(target) => self.evaluate_lock(ctx, &request, *target),
            RequestContent::Unlock(target) => self.evaluate_unlock(ctx, &request, *target),
            RequestContent::Change(_) => self.evaluate(ctx, Attempt::first(request)),
            RequestContent::SessionEnd(_)
            | RequestContent::Shared(_)
            | RequestContent::Control(_)
            | RequestContent::Logged => unreachable!("only changes and locks wait for a slot"),
        }
    }

    /// Lets the participants vote that a change concerns, or decides it if there are none.
    /// `evaluated` is its result on the head.
    pub(super) fn validate_or_propose(
        &mut self,
        ctx: &mut AgentContext,
        mut attempt: Attempt,
        evaluated: Arc<Evaluated>,
        step: Option<ConfirmedStep>,
    ) {
        let request = &attempt.request;
        if !has_space_for(ctx, request, &evaluated, step.as_ref()) {
            // A new snapshot can free space, because it does not contain what was deleted since the
            // last one.
            let is_newer = ctx.info.snapshot_index < ctx.applied;
            ctx.effects.snapshot_wanted |= is_newer && !ctx.free_space.is_full();
            return self.abort(ctx, request.txid(), vec![fault::storage_full()]);
        }

        if let Err(error) = check_partial_locks(ctx, request, &evaluated) {
            return self.abort(ctx, request.txid(), vec![error]);
        }

        let head = ctx.head.deciding();
        let undoes = request.content.change().is_some_and(RequestedChange::undoes);
        let concerned = if undoes || evaluated.is_unchecked {
            Vec::new()
        } else {
            self.validations.concerned(ctx, &evaluated.difference.paths)
        };
        let starting = concerned.iter().find(|concern| !concern.participant.has_started);
        if let Some(Concern { member, participant }) = starting
            && head.policy == Policy::FullySynchronous
        {
            let reason = "it is starting, and the policy requires every participant";
            let error = fault::refused(&member.name, &participant.name, reason);
            return self.abort(ctx, request.txid(), vec![error]);
        }

        // The vote shows whether the registered ones are present. It would be in vain without the others.
        let is_registered = |copy: &ValidatorCopy<'_>| {
            concerned.iter().any(|concern| concern.participant.name == copy.name)
        };
        let missing = missing_validators(ctx, request, &evaluated, is_registered);
        if !missing.is_empty() {
            attempt.earlier = attempt.is_costly().then_some(evaluated);
            return self.await_validators(ctx, attempt, missing);
        }

        let validators: ValidatorSet = concerned.iter().filter_map(Concern::validator).collect();
        if !evaluated.violations.is_empty() && !validators.iter().any(|it| it.may_amend(&evaluated))
        {
            self.abort(ctx, request.txid(), evaluated.violations.clone());
        } else if validators.is_empty() {
            self.decide_change(ctx, attempt.request, evaluated, (step, &Participation::default()));
        } else {
            if request.test_only {
                self.decisions.reserve_read_index(request.txid());
            }
            match self.validations.open_or_block(ctx, attempt, evaluated, Arc::new(validators)) {
                Placement::Opened(end) => self.finish_validation(ctx, end),
                Placement::Blocked(request) => self.block(ctx, *request),
            }
        }
    }

    fn block(&mut self, ctx: &mut AgentContext, request: BlockedRequest) {
        let attempt = &request.attempt;
        if !attempt.has_waited && self.queue_length() >= TX_QUEUE_MAX {
            return self.abort(ctx, attempt.request.txid(), vec![fault::queue_full()]);
        }
        self.validations.push_blocked(request);
    }

    /// Decides the votes that are complete, and then handles the requests that need not wait any
    /// longer.
    pub(in crate::agent) fn next_work(&mut self, ctx: &mut AgentContext) {
        self.advance_slots(ctx);
        for blocked in self.validations.take_blocked() {
            if !self.validations.may_go_on(ctx, &blocked) {
                self.validations.push_blocked(blocked);
            } else if blocked.validators.is_some() {
                self.evaluate(ctx, Attempt { has_waited: true, ..blocked.attempt });
            } else {
                self.begin(ctx, blocked.attempt.request);
            }
        }

        while !self.validations.is_closed() {
            match self.decisions.waiting.pop_front() {
                Some(WaitingRequest::New(request)) => self.begin(ctx, request),
                Some(WaitingRequest::Evaluated(attempt, outcome)) => {
                    self.take_outcome(ctx, attempt, outcome);
                }
                None => return,
            }
        }
    }

    /// Drops the undecided changes of a session that has ended.
    pub(in crate::agent) fn drop_undecided(&mut self, ctx: &mut AgentContext, session: SessionKey) {
        let is_its = |request: &LeaderRequest| request.session() == Some(session);
        let over = || fault::operation_failed("the session is over");
        for number in self.validations.slots_of(session).into_iter().rev() {
            let end = self.validations.fail_slot(ctx, number, vec![over()]);
            self.finish_validation(ctx, Some(end));
        }

        let mut dropped = self.stop_changes_of(ctx, session);
        dropped.extend(self.decisions.absences.drop_changes_of(session));
        let mut goes = |request: &LeaderRequest| {
            let goes = is_its(request);
            dropped.extend(goes.then(|| request.txid()));
            goes
        };
        self.validations.drop_blocked(&mut goes);
        self.decisions.waiting.retain(|waiting| !goes(waiting.request()));
        self.decisions.confirmations.retain(|request| !goes(request));
        for txid in dropped {
            self.abort(ctx, txid, vec![over()]);
        }
        self.next_work(ctx);
    }
}
