//! The long evaluations of the leader. They run on threads of their own, on the head as it was.
//!
//! If running has changed when the result comes, the changes of others are merged into the result
//! (`evaluation`). A short merge is done at once. A long one runs on a thread of its own again.
//! During the last attempt, no other change is evaluated.

use crate::agent::asked::{ForwardedRequest, LeaderRequest};
use crate::agent::evaluation::purpose::{Attempt, EvaluationPurpose, LeaderPurpose, VotePurpose};
use crate::agent::evaluation::queue::{EvaluationId, refused_outcome};
use crate::agent::evaluation::{Evaluation, Outcome, Subject};
use crate::agent::leader::LeaderRole;
use crate::agent::leader::queue::WaitingRequest;
use crate::agent::surroundings::Surroundings;
use crate::logging;
use crate::replication::message::RequestBody;
use quorate_model::base::ids::{SessionKey, TxId};
use quorate_model::yang::tree::Tree;

impl LeaderRole {
    /// Evaluates a request on a thread of its own. Refuses it if too many evaluations wait.
    pub(super) fn evaluate_request_beside(
        &mut self,
        around: &mut Surroundings,
        purpose: LeaderPurpose,
        evaluation: Evaluation,
    ) {
        if let LeaderPurpose::Change(attempt) = &purpose {
            let txid = attempt.asked.txid();
            let is_last = attempt.is_last();
            logging::debug!(%txid, is_last, "evaluating a change on a separate thread");
        }

        if let Err(EvaluationPurpose::Leader(purpose)) =
            self.votes.start_evaluation(around, purpose, evaluation)
        {
            self.use_result(around, purpose, refused_outcome());
        }
    }

    /// Reads the content of a long request of another member.
    pub(super) fn read_request_beside(
        &mut self,
        around: &mut Surroundings,
        request: ForwardedRequest,
        body: RequestBody,
        base: Option<Tree>,
    ) {
        let subject = Subject::FromMember { body: Box::new(body), base };
        let evaluation = around.evaluation_here(subject);
        self.evaluate_request_beside(
            around,
            LeaderPurpose::FromMember(Box::new(request)),
            evaluation,
        );
    }

    fn request_was_read(
        &mut self,
        around: &mut Surroundings,
        request: ForwardedRequest,
        outcome: Outcome,
    ) {
        self.decisions.forget(request.asked.txid());
        // Without an outcome, the member sends the request again.
        if let Outcome::Content(content) = outcome {
            self.take_content(around, request, content);
        }
    }

    /// Uses the result of an evaluation, and goes on with the requests that have waited for it.
    pub(in crate::agent) fn evaluation_ended(
        &mut self,
        around: &mut Surroundings,
        id: EvaluationId,
        purpose: LeaderPurpose,
        outcome: Outcome,
    ) {
        let was_alone = self.votes.stop_waiting_for(id);
        match purpose {
            LeaderPurpose::Change(attempt) if !was_alone && self.votes.is_closed() => {
                // It has waited for longer than the other requests.
                self.decisions.waiting.push_front(WaitingRequest::Evaluated(*attempt, outcome));
            }
            LeaderPurpose::Change(_) | LeaderPurpose::Vote(_) => {
                self.use_result(around, purpose, outcome);
                self.next_work(around);
            }
            LeaderPurpose::Shared(_) | LeaderPurpose::FromMember(_) => {
                self.use_result(around, purpose, outcome)
            }
        }
    }

    /// Goes on with the request or the vote that has waited for an evaluation.
    pub(in crate::agent) fn use_result(
        &mut self,
        around: &mut Surroundings,
        purpose: LeaderPurpose,
        outcome: Outcome,
    ) {
        match purpose {
            LeaderPurpose::Change(attempt) => self.take_outcome(around, *attempt, outcome),
            LeaderPurpose::Vote(VotePurpose::Amendment { slot, member }) => {
                self.votes.amended(around, slot, member, outcome)
            }
            LeaderPurpose::Vote(VotePurpose::Merge { slot, .. }) => {
                let end = self.votes.merged(around, slot, outcome);
                self.finish_vote(around, end);
            }
            LeaderPurpose::Shared(asked) => self.shared_was_edited(around, &asked, outcome),
            LeaderPurpose::FromMember(request) => self.request_was_read(around, *request, outcome),
        }
    }

    /// Uses the result of an evaluation on the head as it was. Errors are final, because they are
    /// true for a revision that was current while the client waited (PROTOCOL L11).
    pub(super) fn take_outcome(
        &mut self,
        around: &mut Surroundings,
        attempt: Attempt,
        outcome: Outcome,
    ) {
        match outcome {
            Outcome::Errors(errors) => self.abort(around, attempt.asked.txid(), errors),
            Outcome::Change(evaluated) => {
                around.context.rights.keep(
                    &attempt.asked.identity,
                    evaluated.rights.as_ref(),
                    around.context.parameters.memory.rights(),
                );
                let times = attempt.times.saturating_add(1);
                let earlier = Some(evaluated);
                self.evaluate(around, Attempt { times, earlier, ..attempt });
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
        around: &mut Surroundings,
        session: SessionKey,
    ) -> Vec<TxId> {
        let is_its = |asked: &LeaderRequest| asked.session() == Some(session);
        let changes = around.evaluations.purposes().filter_map(EvaluationPurpose::change);
        let stopped = changes.filter(|asked| is_its(asked)).map(LeaderRequest::txid).collect();

        self.votes.stop_evaluations(around, |purpose| purpose.change().is_some_and(is_its));
        stopped
    }
}
