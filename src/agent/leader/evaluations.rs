//! Runs long evaluations on threads of their own, on the head as it was, so that nobody else has to
//! wait for them.
//!
//! If running has changed when the result comes, the changes of others are merged into the result
//! (`evaluation`). A short merge is done at once. A long one runs on a thread of its own again.
//! During the last attempt, no other change is evaluated.

use crate::agent::asked::{ForwardedRequest, LeaderRequest, OnWay};
use crate::agent::evaluation::purpose::{Attempt, EvaluationPurpose, LeaderPurpose, VotePurpose};
use crate::agent::evaluation::queue::{EvaluationId, refused_outcome};
use crate::agent::evaluation::{Evaluation, Outcome, Subject};
use crate::agent::leader::queue::WaitingRequest;
use crate::agent::notice::Notice;
use crate::agent::views::Views;
use crate::agent::{Agent, fault};
use crate::base::ids::{Incarnation, SessionKey, TxId};
use crate::base::steps::Stopped;
use crate::base::time::Now;
use crate::raft::EntryPayload;
use crate::replication::message::RequestBody;
use crate::yang::tree::Tree;

impl Agent {
    /// Runs an evaluation on a thread of its own, at once or when a thread is free.
    pub(in crate::agent) fn evaluate_beside(
        &mut self,
        now: Now,
        purpose: EvaluationPurpose,
        evaluation: Evaluation,
    ) {
        if let Err(purpose) = self.evaluations.start(&mut self.effects, purpose, evaluation) {
            self.notices.push(Notice::EvaluationRefused(purpose));
        }
    }

    /// Evaluates a request on a thread of its own. Refuses it if too many evaluations wait.
    pub(super) fn evaluate_request_beside(
        &mut self,
        now: Now,
        purpose: LeaderPurpose,
        evaluation: Evaluation,
    ) {
        if let LeaderPurpose::Change(attempt) = &purpose {
            let txid = attempt.asked.txid();
            let is_last = attempt.is_last();
            tracing::debug!(%txid, is_last, "evaluating a change on a separate thread");
        }

        if let Err(EvaluationPurpose::Leader(purpose)) = self.start_evaluation(purpose, evaluation)
        {
            self.use_result(now, purpose, refused_outcome());
        }
    }

    /// Reads long log entries that have arrived from a member, and applies the last one to running.
    pub(in crate::agent) fn read_beside(
        &mut self,
        now: Now,
        from: Incarnation,
        payloads: Vec<EntryPayload>,
    ) {
        let mut evaluation = self.evaluation_here(Subject::Arrived(payloads));
        if self.state.former.is_some() {
            // Data of earlier YANG modules have other node numbers, so nothing can be applied to them.
            evaluation.views.running = Tree::empty(evaluation.before.seed).into();
        }
        self.evaluate_beside(now, EvaluationPurpose::Arrival { from }, evaluation);
    }

    /// Gives a long request of this node the form for the leader, unless that is being done.
    pub(in crate::agent) fn prepare_beside(
        &mut self,
        now: Now,
        on_way: OnWay,
        asked: LeaderRequest,
    ) {
        let txid = asked.txid();
        let is_same = |purpose: &EvaluationPurpose| matches!(purpose, EvaluationPurpose::ToLeader { txid: known, .. } if *known == txid);
        if self.evaluations.purposes().any(is_same) {
            return;
        }
        tracing::debug!(%txid, "encoding a change for the leader on a separate thread");
        let views = Views::of(&self.state, asked.member(&self.state));
        let subject = Subject::ToLeader(Box::new(asked), on_way);
        let evaluation = self.evaluation_on(self.state.revision, views, subject);
        self.evaluate_beside(now, EvaluationPurpose::ToLeader { txid, on_way }, evaluation);
    }

    /// Reads the content of a long request of another member.
    pub(super) fn read_request_beside(
        &mut self,
        now: Now,
        request: ForwardedRequest,
        body: RequestBody,
        base: Option<Tree>,
    ) {
        let subject = Subject::FromMember { body: Box::new(body), base };
        let evaluation = self.evaluation_here(subject);
        self.evaluate_request_beside(now, LeaderPurpose::FromMember(Box::new(request)), evaluation);
    }

    fn request_was_read(&mut self, now: Now, request: ForwardedRequest, outcome: Outcome) {
        self.leader.decisions.forget(request.asked.txid());
        // Without an outcome, the member sends the request again.
        if let Outcome::Content(content) = outcome {
            self.take_content(now, request, content);
        }
    }

    /// Handles the end of an evaluation. Call this once for each evaluation that was started.
    pub(crate) fn evaluated(
        &mut self,
        now: Now,
        id: EvaluationId,
        outcome: Result<Outcome, Stopped>,
    ) {
        // If there is no outcome, the evaluation has failed, or its session has ended and needs no
        // answer.
        let outcome = outcome.unwrap_or_else(|Stopped| {
            Outcome::Errors(vec![fault::operation_failed("the evaluation of the change failed")])
        });

        match self.evaluations.end(&mut self.effects, id) {
            Some(EvaluationPurpose::Leader(purpose)) => {
                self.evaluation_ended(now, id, purpose, outcome)
            }
            Some(purpose) => self.use_outcome(now, purpose, outcome),
            None => {}
        }
        self.pass_on(now);
        self.look_around(now);
    }

    /// Uses the result of an evaluation, and goes on with the requests that have waited for it.
    fn evaluation_ended(
        &mut self,
        now: Now,
        id: EvaluationId,
        purpose: LeaderPurpose,
        outcome: Outcome,
    ) {
        let was_alone = self.leader.votes.stop_waiting_for(id);
        match purpose {
            LeaderPurpose::Change(attempt) if !was_alone && self.leader.votes.is_closed() => {
                // It has waited for longer than the other requests.
                self.leader
                    .decisions
                    .waiting
                    .push_front(WaitingRequest::Evaluated(*attempt, outcome));
            }
            LeaderPurpose::Change(_) | LeaderPurpose::Vote(_) => {
                self.use_result(now, purpose, outcome);
                self.next_work(now);
            }
            LeaderPurpose::Shared(_) | LeaderPurpose::FromMember(_) => {
                self.use_result(now, purpose, outcome)
            }
        }
    }

    /// Goes on with the request or the vote that has waited for an evaluation.
    fn use_result(&mut self, now: Now, purpose: LeaderPurpose, outcome: Outcome) {
        match purpose {
            LeaderPurpose::Change(attempt) => self.take_outcome(now, *attempt, outcome),
            LeaderPurpose::Vote(VotePurpose::Amendment { slot, member }) => {
                self.amended(now, slot, member, outcome)
            }
            LeaderPurpose::Vote(VotePurpose::Merge { slot, .. }) => {
                let end = self.merged(now, slot, outcome);
                self.finish_vote(now, end);
            }
            LeaderPurpose::Shared(asked) => self.shared_was_edited(now, &asked, outcome),
            LeaderPurpose::FromMember(request) => self.request_was_read(now, *request, outcome),
        }
    }

    /// Passes the result of an evaluation to the role that waits for it.
    pub(in crate::agent) fn use_outcome(
        &mut self,
        now: Now,
        purpose: EvaluationPurpose,
        outcome: Outcome,
    ) {
        match purpose {
            EvaluationPurpose::Leader(purpose) => self.use_result(now, purpose, outcome),
            EvaluationPurpose::Candidate { reply, session, is_kept } => {
                self.candidate_edited(reply, session, outcome, is_kept);
            }
            EvaluationPurpose::ToLeader { txid, on_way } => {
                self.prepared(now, txid, on_way, outcome);
            }
            EvaluationPurpose::Arrival { from } => self.long_entry_was_read(now, from, outcome),
            EvaluationPurpose::Provisional { from, back_to } => {
                self.provisional_was_evaluated(from, back_to, outcome);
            }
            EvaluationPurpose::OwnView => self.own_view_was_checked(now, &outcome),
        }
    }

    /// Uses the result of an evaluation on the head as it was. Errors are final, because they are
    /// true for a revision that was current while the client waited (PROTOCOL L11).
    pub(super) fn take_outcome(&mut self, now: Now, attempt: Attempt, outcome: Outcome) {
        match outcome {
            Outcome::Errors(errors) => self.abort(now, attempt.asked.txid(), errors),
            Outcome::Change(evaluated) => {
                self.rights.keep(&attempt.asked.identity, evaluated.rights.as_ref());
                let times = attempt.times.saturating_add(1);
                let earlier = Some(evaluated);
                self.evaluate(now, Attempt { times, earlier, ..attempt });
            }
            Outcome::Candidate(..)
            | Outcome::ForLeader(_)
            | Outcome::Content(_)
            | Outcome::Arrived(_) => {}
        }
    }

    /// Stops the changes of a session that has ended. Returns their transaction ids.
    pub(super) fn stop_changes_of(&mut self, session: SessionKey) -> Vec<TxId> {
        let is_its = |asked: &LeaderRequest| asked.session() == Some(session);
        let changes = self.evaluations.purposes().filter_map(EvaluationPurpose::change);
        let stopped = changes.filter(|asked| is_its(asked)).map(LeaderRequest::txid).collect();

        self.stop_evaluations(|purpose| purpose.change().is_some_and(is_its));
        stopped
    }
}
