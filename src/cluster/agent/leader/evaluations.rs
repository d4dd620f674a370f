//! The long evaluations of the leader. They run on threads of their own, on the head as it was.
//!
//! If running has changed when the result comes, the changes of others are merged into the result
//! (`evaluation`). A short merge is done at once. A long one runs on a thread of its own again.
//! During the last attempt, no other change is evaluated.

use crate::agent::asked::{ForwardedRequest, LeaderRequest};
use crate::agent::evaluation::purpose::{
    Attempt, EvaluationPurpose, LeaderPurpose, ValidationPurpose,
};
use crate::agent::evaluation::queue::{EvaluationId, refused_outcome};
use crate::agent::evaluation::{Evaluation, Outcome, Subject};
use crate::agent::leader::LeaderRole;
use crate::agent::leader::queue::WaitingRequest;
use crate::agent::surroundings::AgentContext;
use crate::logging;
use crate::replication::message::RequestBody;
use quorate_model::base::ids::{SessionKey, TxId};
use quorate_model::yang::tree::Tree;

impl LeaderRole {
    /// Evaluates a request on a thread of its own. Refuses it if too many evaluations wait.
    pub(super) fn evaluate_in_background(
        &mut self,
        ctx: &mut AgentContext,
        purpose: LeaderPurpose,
        evaluation: Evaluation,
    ) {
        if let LeaderPurpose::Change(attempt) = &purpose {
            let txid = attempt.request.txid();
            let is_last = attempt.is_last();
            logging::debug!(%txid, is_last, "evaluating a change on a separate thread");
        }

        if let Err(EvaluationPurpose::Leader(purpose)) =
            self.validations.start_evaluation(ctx, purpose, evaluation)
        {
            self.use_result(ctx, purpose, refused_outcome());
        }
    }

    /// Reads the content of a long request of another member.
    pub(super) fn decode_in_background(
        &mut self,
        ctx: &mut AgentContext,
        request: ForwardedRequest,
        body: RequestBody,
        base: Option<Tree>,
    ) {
        let subject = Subject::FromMember { body: Box::new(body), base };
        let evaluation = ctx.evaluation_here(subject);
        self.evaluate_in_background(ctx, LeaderPurpose::FromMember(Box::new(request)), evaluation);
    }

    fn request_was_read(
        &mut self,
        ctx: &mut AgentContext,
        request: ForwardedRequest,
        outcome: Outcome,
    ) {
        self.decisions.forget(request.request.txid());
        // Without an outcome, the member sends the request again.
        if let Outcome::Content(content) = outcome {
            self.take_content(ctx, request, content);
        }
    }

    /// Uses the result of an evaluation, and goes on with the requests that have waited for it.
    pub(in crate::agent) fn evaluation_ended(
        &mut self,
        ctx: &mut AgentContext,
        id: EvaluationId,
        purpose: LeaderPurpose,
        outcome: Outcome,
    ) {
        let was_alone = self.validations.stop_waiting_for(id);
        match purpose {
            LeaderPurpose::Change(attempt) if !was_alone && self.validations.is_closed() => {
                // It has waited for longer than the other requests.
                self.decisions.waiting.push_front(WaitingRequest::Evaluated(*attempt, outcome));
            }
            LeaderPurpose::Change(_) | LeaderPurpose::Validation(_) => {
                self.use_result(ctx, purpose, outcome);
                self.next_work(ctx);
            }
            LeaderPurpose::Shared(_) | LeaderPurpose::FromMember(_) => {
                self.use_result(ctx, purpose, outcome)
            }
        }
    }

    /// Goes on with the request or the vote that has waited for an evaluation.
    pub(in crate::agent) fn use_result(
        &mut self,
        ctx: &mut AgentContext,
        purpose: LeaderPurpose,
        outcome: Outcome,
    ) {
        match purpose {
            LeaderPurpose::Change(attempt) => self.take_outcome(ctx, *attempt, outcome),
            LeaderPurpose::Validation(ValidationPurpose::Amendment { slot, member }) => {
                self.validations.amended(ctx, slot, member, outcome)
            }
            LeaderPurpose::Validation(ValidationPurpose::Merge { slot, .. }) => {
                let end = self.validations.merged(ctx, slot, outcome);
                self.finish_validation(ctx, end);
            }
            LeaderPurpose::Shared(request) => self.shared_was_edited(ctx, &request, outcome),
            LeaderPurpose::FromMember(request) => self.request_was_read(ctx, *request, outcome),
        }
    }

    /// Uses the result of an evaluation on the head as it was. Errors are final, because they are
    /// true for a revision that was current while the client waited (PROTOCOL L11).
    pub(super) fn take_outcome(
        &mut self,
        ctx: &mut AgentContext,
        attempt: Attempt,
        outcome: Outcome,
    ) {
        match outcome {
            Outcome::Errors(errors) => self.abort(ctx, attempt.request.txid(), errors),
            Outcome::Change(evaluated) => {
                ctx.core.rights.keep(
                    &attempt.request.identity,
                    evaluated.rights.as_ref(),
                    ctx.core.parameters.memory.rights(),
                );
                let times = attempt.times.saturating_add(1);
                let earlier = Some(evaluated);
                self.evaluate(ctx, Attempt { times, earlier, ..attempt });
            }
            Outcome::Candidate(..)
            | Outcome::ForLeader(_)
            | Outcome::Content(_)
            | Outcome::Arrived(_) => unreachable!("a change leads to a change or to errors"),
        }
    }

    /// Stops the changes of a session that has ended. Returns their transaction ids.
    pub(super) fn stop_changes_of(
        &mut self,
        ctx: &mut AgentContext,
        session: SessionKey,
    ) -> Vec<TxId> {
        let is_its = |request: &LeaderRequest| request.session() == Some(session);
        let changes = ctx.evaluations.purposes().filter_map(EvaluationPurpose::change);
        let stopped = changes.filter(|request| is_its(request)).map(LeaderRequest::txid).collect();

        self.validations.stop_evaluations(ctx, |purpose| purpose.change().is_some_and(is_its));
        stopped
    }
}
