//! The order in which the leader evaluates changes and locks (PROTOCOL L11, L13).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::Attempt;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::changes::missing_validators::missing_validators;
use crate::agent::leader::changes::preconditions::{check_partial_locks, has_space_for};
use crate::agent::leader::validation::scheduling::Placement;
use crate::agent::leader::validation::validators::{AffectedParticipant, ValidatorSet};
use crate::agent::leader::validation::{BlockedRequest, Participation};
use crate::agent::request::leader_request::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::tracking::validators::ValidatorInstance;
use crate::limits::TX_QUEUE_MAX;
use crate::replication::confirmed_commit::ConfirmedStep;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::SessionKey;
use std::sync::Arc;

/// A request that waits until the queue opens.
pub(in crate::agent) enum QueuedRequest {
    New(LeaderRequest),
    /// A change that was evaluated on a thread of its own. The evaluation ended while the queue was
    /// closed, so its result could not be used yet.
    Evaluated(Attempt, Outcome),
}

impl QueuedRequest {
    pub(super) fn request(&self) -> &LeaderRequest {
        match self {
            Self::New(request) => request,
            Self::Evaluated(attempt, _) => &attempt.request,
        }
    }
}

impl LeaderRole {
    /// Evaluates a request now, or queues it if the queue is closed.
    pub(super) fn start_or_enqueue(&mut self, ctx: &mut AgentContext, request: LeaderRequest) {
        if !self.validations.is_exclusive() && self.term_state.queue.is_empty() {
            return self.start_request(ctx, request);
        }

        if self.queue_length() >= TX_QUEUE_MAX {
            return self.abort(ctx, request.txid(), vec![errors::queue_full()]);
        }
        self.term_state.queue.push_back(QueuedRequest::New(request));
    }

    /// Starts a request whose turn has come. A lock waits for all open validations.
    pub(super) fn start_request(&mut self, ctx: &mut AgentContext, request: LeaderRequest) {
        match &request.content {
            RequestContent::Lock(_) if !self.validations.is_idle() => {
                self.block(
                    ctx,
                    BlockedRequest { attempt: Attempt::new(request), validators: None },
                );
            }
            RequestContent::Lock(target) => self.handle_lock(ctx, &request, *target),
            RequestContent::Unlock(target) => self.handle_unlock(ctx, &request, *target),
            RequestContent::Change(_) => self.evaluate_change(ctx, Attempt::new(request)),
            RequestContent::SessionEnd(_)
            | RequestContent::SharedCandidate(_)
            | RequestContent::Control(_)
            | RequestContent::Logged => unreachable!("only changes and locks wait for a slot"),
        }
    }

    /// Sends a change to the validators that it affects, or proposes it if there are none.
    /// `evaluated` is its result on the head.
    pub(super) fn validate_or_propose(
        &mut self,
        ctx: &mut AgentContext,
        mut attempt: Attempt,
        evaluated: Arc<EvaluatedChange>,
        step: Option<ConfirmedStep>,
    ) {
        let request = &attempt.request;
        if !has_space_for(ctx, request, &evaluated, step.as_ref()) {
            // A new snapshot can free space, because it does not contain what was deleted since the
            // last one.
            let is_newer = ctx.info.snapshot_index < ctx.applied;
            ctx.effects.snapshot_wanted |= is_newer && !ctx.free_space.is_full();
            return self.abort(ctx, request.txid(), vec![errors::storage_full()]);
        }

        if let Err(error) = check_partial_locks(ctx, request, &evaluated) {
            return self.abort(ctx, request.txid(), vec![error]);
        }

        let head = ctx.head.expect_state();
        let is_rollback = request.content.change().is_some_and(RequestedChange::is_rollback);
        let affected = if is_rollback || evaluated.skips_validators {
            Vec::new()
        } else {
            self.validations.affected_participants(ctx, &evaluated.difference.paths)
        };
        let starting = affected.iter().find(|entry| !entry.participant.has_started);
        if let Some(AffectedParticipant { member, participant }) = starting
            && head.policy == Policy::FullySynchronous
        {
            let reason = "it is starting, and the policy requires every participant";
            let error = errors::participant_refused(&member.name, &participant.name, reason);
            return self.abort(ctx, request.txid(), vec![error]);
        }

        // Verdicts show whether the registered validators are present, but are useless without the others.
        let is_registered = |instance: &ValidatorInstance<'_>| {
            affected.iter().any(|entry| entry.participant.name == instance.name)
        };
        let missing = missing_validators(ctx, request, &evaluated, is_registered);
        if !missing.is_empty() {
            attempt.earlier = attempt.ran_in_background().then_some(evaluated);
            return self.await_validators(ctx, attempt, missing);
        }

        let validators: ValidatorSet =
            affected.iter().filter_map(AffectedParticipant::validator).collect();
        if !evaluated.violations.is_empty()
            && !validators.iter().any(|validator| validator.may_amend(&evaluated))
        {
            self.abort(ctx, request.txid(), evaluated.violations.clone());
        } else if validators.is_empty() {
            self.propose_or_conclude(
                ctx,
                attempt.request,
                evaluated,
                (step, &Participation::default()),
            );
        } else {
            if request.test_only {
                self.term_state.reserve_read_index(request.txid());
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
            return self.abort(ctx, attempt.request.txid(), vec![errors::queue_full()]);
        }
        self.validations.push_blocked(request);
    }

    /// Finishes the validations that are complete, and then handles the requests that need not wait
    /// any longer.
    pub(in crate::agent) fn process_queue(&mut self, ctx: &mut AgentContext) {
        self.advance_slots(ctx);
        for blocked in self.validations.take_blocked() {
            if !self.validations.may_resume(ctx, &blocked) {
                self.validations.push_blocked(blocked);
            } else if blocked.validators.is_some() {
                self.evaluate_change(ctx, Attempt { has_waited: true, ..blocked.attempt });
            } else {
                self.start_request(ctx, blocked.attempt.request);
            }
        }

        while !self.validations.is_exclusive() {
            match self.term_state.queue.pop_front() {
                Some(QueuedRequest::New(request)) => self.start_request(ctx, request),
                Some(QueuedRequest::Evaluated(attempt, outcome)) => {
                    self.resume_change(ctx, attempt, outcome);
                }
                None => return,
            }
        }
    }

    /// Aborts the undecided changes of a session that has ended.
    pub(in crate::agent) fn abort_session_requests(
        &mut self,
        ctx: &mut AgentContext,
        session: SessionKey,
    ) {
        let is_of_session = |request: &LeaderRequest| request.session() == Some(session);
        let session_over = || errors::operation_failed("the session is over");
        for number in self.validations.slots_of(session).into_iter().rev() {
            let end = self.validations.fail_slot(ctx, number, vec![session_over()]);
            self.finish_validation(ctx, Some(end));
        }

        let mut dropped = self.cancel_evaluations_of(ctx, session);
        dropped.extend(self.term_state.validator_waits.drop_changes_of(session));
        let mut should_drop = |request: &LeaderRequest| {
            let should_drop = is_of_session(request);
            dropped.extend(should_drop.then(|| request.txid()));
            should_drop
        };
        self.validations.drop_blocked(&mut should_drop);
        self.term_state.queue.retain(|waiting| !should_drop(waiting.request()));
        self.term_state.waiting_confirms.retain(|request| !should_drop(request));
        for txid in dropped {
            self.abort(ctx, txid, vec![session_over()]);
        }
        self.process_queue(ctx);
    }
}
