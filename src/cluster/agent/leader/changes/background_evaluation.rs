//! The long evaluations of the leader. They run on threads of their own, on the head as it was.
//!
//! If running has changed when the result comes, the changes of others are merged into the result
//! (`evaluation`). A short merge is done at once. A long one runs on a thread of its own again.
//! During the last attempt, no other change is evaluated.

use crate::agent::context::AgentContext;
use crate::agent::evaluation::purpose::{
    Attempt, EvaluationPurpose, LeaderPurpose, ValidationPurpose,
};
use crate::agent::evaluation::queue::{EvaluationId, queue_full_outcome};
use crate::agent::evaluation::{Evaluation, EvaluationKind, Outcome};
use crate::agent::leader::LeaderRole;
use crate::agent::leader::queue::QueuedRequest;
use crate::agent::request::leader_request::LeaderRequest;
use crate::agent::request::wire::ForwardedRequest;
use crate::logging;
use crate::replication::message::RequestBody;
use quorate_model::base::ids::{SessionKey, TxId};
use quorate_model::yang::tree::Tree;

impl LeaderRole {
    /// Evaluates a request on a thread of its own. Refuses it if too many evaluations wait.
    pub(in crate::agent::leader) fn evaluate_in_background(
        &mut self,
        ctx: &mut AgentContext,
        purpose: LeaderPurpose,
        evaluation: Evaluation,
    ) {
        if let LeaderPurpose::Change(attempt) = &purpose {
            let txid = attempt.request.txid();
            let is_last = attempt.is_last_run();
            logging::debug!(%txid, is_last, "evaluating a change on a separate thread");
        }

        if let Err(EvaluationPurpose::Leader(purpose)) =
            self.validations.start_evaluation(ctx, purpose, evaluation)
        {
            self.resume_with_outcome(ctx, purpose, queue_full_outcome());
        }
    }

    /// Reads the content of a long request of another member.
    pub(in crate::agent::leader) fn decode_in_background(
        &mut self,
        ctx: &mut AgentContext,
        request: ForwardedRequest,
        body: RequestBody,
        base: Option<Tree>,
    ) {
        let kind = EvaluationKind::DecodeRequest { body: Box::new(body), base };
        let evaluation = ctx.evaluation_on_applied(kind);
        self.evaluate_in_background(
            ctx,
            LeaderPurpose::DecodeRequest(Box::new(request)),
            evaluation,
        );
    }

    fn finish_decoding(
        &mut self,
        ctx: &mut AgentContext,
        request: ForwardedRequest,
        outcome: Outcome,
    ) {
        self.term_state.forget(request.request.txid());
        // Without an outcome, the member sends the request again.
        if let Outcome::DecodedRequest(content) = outcome {
            self.on_request_decoded(ctx, request, content);
        }
    }

    /// Uses the result of an evaluation, and goes on with the requests that have waited for it.
    pub(in crate::agent) fn on_evaluation_done(
        &mut self,
        ctx: &mut AgentContext,
        id: EvaluationId,
        purpose: LeaderPurpose,
        outcome: Outcome,
    ) {
        let was_exclusive = self.validations.stop_waiting_for(id);
        match purpose {
            LeaderPurpose::Change(attempt) if !was_exclusive && self.validations.is_exclusive() => {
                // It has waited for longer than the other requests.
                self.term_state.queue.push_front(QueuedRequest::Evaluated(*attempt, outcome));
            }
            LeaderPurpose::Change(_) | LeaderPurpose::Validation(_) => {
                self.resume_with_outcome(ctx, purpose, outcome);
                self.process_queue(ctx);
            }
            LeaderPurpose::SharedCandidate(_) | LeaderPurpose::DecodeRequest(_) => {
                self.resume_with_outcome(ctx, purpose, outcome)
            }
        }
    }

    /// Resumes the request or the validation that has waited for an evaluation.
    pub(in crate::agent) fn resume_with_outcome(
        &mut self,
        ctx: &mut AgentContext,
        purpose: LeaderPurpose,
        outcome: Outcome,
    ) {
        match purpose {
            LeaderPurpose::Change(attempt) => self.resume_change(ctx, *attempt, outcome),
            LeaderPurpose::Validation(ValidationPurpose::Amendment { slot, member }) => {
                self.validations.on_amendment_evaluated(ctx, slot, member, outcome)
            }
            LeaderPurpose::Validation(ValidationPurpose::Merge { slot, .. }) => {
                let end = self.validations.on_merged(ctx, slot, outcome);
                self.finish_validation(ctx, end);
            }
            LeaderPurpose::SharedCandidate(request) => {
                self.on_candidate_edited(ctx, &request, outcome)
            }
            LeaderPurpose::DecodeRequest(request) => self.finish_decoding(ctx, *request, outcome),
        }
    }

    /// Uses the result of an evaluation on the head as it was. Errors are final, because they are
    /// true for a revision that was current while the client waited (PROTOCOL L11).
    pub(in crate::agent::leader) fn resume_change(
        &mut self,
        ctx: &mut AgentContext,
        attempt: Attempt,
        outcome: Outcome,
    ) {
        match outcome {
            Outcome::Errors(errors) => self.abort(ctx, attempt.request.txid(), errors),
            Outcome::Change(evaluated) => {
                ctx.core.rights_cache.insert(
                    &attempt.request.identity,
                    evaluated.rights.as_ref(),
                    ctx.core.parameters.memory.rights(),
                );
                let background_runs = attempt.background_runs.saturating_add(1);
                let earlier = Some(evaluated);
                self.evaluate_change(ctx, Attempt { background_runs, earlier, ..attempt });
            }
            Outcome::Candidate(..)
            | Outcome::WireRequest(_)
            | Outcome::DecodedRequest(_)
            | Outcome::DecodedEntry(_) => unreachable!("a change leads to a change or to errors"),
        }
    }

    /// Cancels the evaluations of an ended session's changes. Returns their transaction ids.
    pub(in crate::agent::leader) fn cancel_evaluations_of(
        &mut self,
        ctx: &mut AgentContext,
        session: SessionKey,
    ) -> Vec<TxId> {
        let is_of_session = |request: &LeaderRequest| request.session() == Some(session);
        let changes = ctx.evaluations.purposes().filter_map(EvaluationPurpose::change);
        let stopped =
            changes.filter(|request| is_of_session(request)).map(LeaderRequest::txid).collect();

        self.validations
            .stop_evaluations(ctx, |purpose| purpose.change().is_some_and(is_of_session));
        stopped
    }
}
