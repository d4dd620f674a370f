//! Runs long evaluations on threads of their own, on the head as it was, so that nobody else has to
//! wait for them.
//!
//! If running has changed when the result comes, the changes of others are merged into the result
//! (`evaluation.rs`). A short merge is done at once. A long one runs on a thread of its own again.
//! During the last attempt, no other change is evaluated.

use crate::agent::asked::{ForwardedRequest, LeaderRequest, OnWay};
use crate::agent::effects::StartedEvaluation;
use crate::agent::evaluated::Evaluated;
use crate::agent::evaluation::{Evaluation, Outcome, Subject};
use crate::agent::event::{ReplyTo, Sender};
use crate::agent::leader::slot_queue::WaitingRequest;
use crate::agent::views::Views;
use crate::agent::{Agent, fault};
use crate::base::ids::{Incarnation, Revision, SessionKey, TxId};
use crate::base::limits::{EVALUATIONS_BESIDE_MAX, EVALUATIONS_MAX, TX_QUEUE_MAX};
use crate::base::steps::Stopped;
use crate::base::time::Now;
use crate::raft::EntryPayload;
use crate::replication::message::RequestBody;
use crate::yang::tree::Tree;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The number of an evaluation that runs on a thread of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct EvaluationId(pub(crate) u64);

/// A change that is being evaluated.
#[derive(Debug, Clone)]
pub(in crate::agent) struct Attempt {
    pub(in crate::agent) asked: LeaderRequest,
    /// The number of times that it was evaluated on a thread of its own.
    pub(super) times: u32,
    /// The result of the last attempt.
    pub(in crate::agent) earlier: Option<Arc<Evaluated>>,
    /// The number of its votes that other changes have made void.
    pub(super) overtaken: u32,
    /// False if it must not be evaluated on the result of an open vote.
    pub(super) may_stack: bool,
    /// True if it has waited for its voters, so that it comes before the requests that wait now.
    pub(super) has_waited: bool,
}

impl Attempt {
    pub(in crate::agent) fn first(asked: LeaderRequest) -> Self {
        Self { asked, times: 0, earlier: None, overtaken: 0, may_stack: true, has_waited: false }
    }

    /// Returns whether the change needed a thread of its own.
    pub(super) fn is_costly(&self) -> bool {
        self.times > 0
    }

    /// Returns the attempt for the time of a vote. Its evaluations are counted anew.
    pub(super) fn for_slot(self) -> Self {
        Self { times: 0, earlier: None, ..self }
    }

    /// Counts a merge on a thread of its own. Returns whether it is the last one.
    pub(super) fn count_merge(&mut self) -> bool {
        self.times = self.times.saturating_add(1);
        self.times >= EVALUATIONS_BESIDE_MAX
    }
}

/// The use of the result of an evaluation.
#[derive(Debug)]
pub(in crate::agent) enum EvaluationPurpose {
    Change(Box<Attempt>),
    /// An amendment of a participant on `member` to the change in the vote `slot`.
    Amendment {
        slot: u64,
        member: Incarnation,
    },
    /// The change in the vote `slot`, on the head as it is after the vote. Other changes wait for the
    /// last attempt.
    Merge {
        slot: u64,
        is_last: bool,
    },
    /// An edit of the candidate. The result is discarded if the edit is only a test.
    Candidate {
        reply: ReplyTo,
        session: SessionKey,
        is_kept: bool,
    },
    /// An edit of the candidate of the cluster.
    Shared(Box<LeaderRequest>),
    /// A long request of this node, which must get the form for the leader.
    ToLeader {
        txid: TxId,
        on_way: OnWay,
    },
    /// A long request of another member, without its content.
    FromMember(Box<ForwardedRequest>),
    /// Long entries in the next frame of a member. They are read before they enter the log. This is
    /// never refused, and never waits.
    Arrival {
        from: Incarnation,
    },
    /// A provisional change of this member.
    Provisional {
        from: Sender,
        back_to: Option<Revision>,
    },
    /// The question whether the view of this member is valid.
    OwnView,
}

impl EvaluationPurpose {
    /// Returns the number of the slot that waits for the result.
    pub(super) fn slot(&self) -> Option<u64> {
        if let Self::Amendment { slot, .. } | Self::Merge { slot, .. } = self {
            Some(*slot)
        } else {
            None
        }
    }
}

/// The evaluations on threads of their own.
///
/// Invariant: no evaluation waits while fewer than `EVALUATIONS_MAX` run. The last attempt of a
/// change never waits, because all other changes wait for it.
#[derive(Default)]
pub(in crate::agent) struct Evaluations {
    last: u64,
    /// `None` if the evaluation was stopped and its thread has not ended yet.
    running: BTreeMap<EvaluationId, Option<EvaluationPurpose>>,
    waiting: VecDeque<WaitingEvaluation>,
}

/// An evaluation that waits for a thread.
#[derive(Debug)]
struct WaitingEvaluation {
    id: EvaluationId,
    purpose: EvaluationPurpose,
    evaluation: Evaluation,
}

impl Agent {
    /// Runs an evaluation on a thread of its own, at once or when a thread is free.
    pub(in crate::agent) fn evaluate_beside(
        &mut self,
        now: Now,
        purpose: EvaluationPurpose,
        evaluation: Evaluation,
    ) {
        let is_arrival = matches!(purpose, EvaluationPurpose::Arrival { .. });
        if self.leader.evaluations.waiting.len() >= TX_QUEUE_MAX && !is_arrival {
            return self.refuse_evaluation(now, purpose);
        }
        let id = EvaluationId(self.leader.evaluations.last.saturating_add(1));
        self.leader.evaluations.last = id.0;
        let mut is_last = matches!(purpose, EvaluationPurpose::Merge { is_last: true, .. });
        if let EvaluationPurpose::Change(attempt) = &purpose {
            is_last = attempt.times.saturating_add(1) >= EVALUATIONS_BESIDE_MAX;
            let txid = attempt.asked.txid();
            tracing::debug!(%txid, is_last, "evaluating a change on a separate thread");
        }
        if is_last {
            self.leader.decisions.slots.wait_for(id);
        }
        if is_last || is_arrival || self.leader.evaluations.running.len() < EVALUATIONS_MAX {
            self.begin_evaluation(id, purpose, evaluation);
        } else {
            self.leader.evaluations.waiting.push_back(WaitingEvaluation {
                id,
                purpose,
                evaluation,
            });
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
        let Evaluations { running, waiting, .. } = &self.leader.evaluations;
        let mut all = running.values().flatten().chain(waiting.iter().map(|it| &it.purpose));
        if all.any(is_same) {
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
        self.evaluate_beside(now, EvaluationPurpose::FromMember(Box::new(request)), evaluation);
    }

    fn request_was_read(&mut self, now: Now, request: ForwardedRequest, outcome: Outcome) {
        self.leader.decisions.forget(request.asked.txid());
        // Without an outcome, the member sends the request again.
        if let Outcome::Content(content) = outcome {
            self.take_content(now, request, content);
        }
    }

    fn refuse_evaluation(&mut self, now: Now, purpose: EvaluationPurpose) {
        let error = fault::queue_full();
        match purpose {
            EvaluationPurpose::Change(attempt) => {
                self.abort(now, attempt.asked.txid(), vec![error])
            }
            EvaluationPurpose::Candidate { .. }
            | EvaluationPurpose::Shared(_)
            | EvaluationPurpose::Amendment { .. }
            | EvaluationPurpose::Merge { .. }
            | EvaluationPurpose::ToLeader { .. }
            | EvaluationPurpose::FromMember(_)
            | EvaluationPurpose::Provisional { .. }
            | EvaluationPurpose::OwnView
            | EvaluationPurpose::Arrival { .. } => {
                self.use_outcome(now, purpose, Outcome::Errors(vec![error]));
            }
        }
    }

    fn begin_evaluation(
        &mut self,
        id: EvaluationId,
        purpose: EvaluationPurpose,
        evaluation: Evaluation,
    ) {
        let is_arrival = matches!(purpose, EvaluationPurpose::Arrival { .. });
        let is_awaited = is_arrival || self.leader.decisions.slots.waits_for(id);
        self.leader.evaluations.running.insert(id, Some(purpose));
        self.effects.evaluations.push(StartedEvaluation { id, evaluation, is_awaited });
    }

    /// Handles the end of an evaluation. Call this once for each evaluation that was started.
    pub(crate) fn evaluated(
        &mut self,
        now: Now,
        id: EvaluationId,
        outcome: Result<Outcome, Stopped>,
    ) {
        self.evaluation_ended(now, id, outcome);
        self.look_around(now);
    }

    fn evaluation_ended(&mut self, now: Now, id: EvaluationId, outcome: Result<Outcome, Stopped>) {
        let purpose = self.leader.evaluations.running.remove(&id).flatten();
        while self.leader.evaluations.running.len() < EVALUATIONS_MAX
            && let Some(WaitingEvaluation { id, purpose, evaluation }) =
                self.leader.evaluations.waiting.pop_front()
        {
            self.begin_evaluation(id, purpose, evaluation);
        }
        let Some(purpose) = purpose else { return };
        // If there is no outcome, the evaluation has failed, or its session has ended and needs no
        // answer.
        let outcome = outcome.unwrap_or_else(|Stopped| {
            Outcome::Errors(vec![fault::operation_failed("the evaluation of the change failed")])
        });
        let was_alone = self.leader.decisions.slots.stop_waiting_for(id);
        if let EvaluationPurpose::Change(attempt) = purpose {
            if !was_alone && self.leader.decisions.slots.is_closed() {
                return self
                    .leader
                    .decisions
                    .slots
                    .put_first(WaitingRequest::Evaluated(*attempt, outcome));
            }
            self.take_outcome(now, *attempt, outcome);
            return self.next_work(now);
        }
        let is_for_slot = purpose.slot().is_some();
        self.use_outcome(now, purpose, outcome);
        if is_for_slot {
            self.next_work(now);
        }
    }

    fn use_outcome(&mut self, now: Now, purpose: EvaluationPurpose, outcome: Outcome) {
        match purpose {
            EvaluationPurpose::Change(attempt) => self.take_outcome(now, *attempt, outcome),
            EvaluationPurpose::Amendment { slot, member } => {
                self.amended(now, slot, member, outcome)
            }
            EvaluationPurpose::Merge { slot, .. } => self.merged(now, slot, outcome),
            EvaluationPurpose::Candidate { reply, session, is_kept } => {
                self.candidate_edited(reply, session, outcome, is_kept);
            }
            EvaluationPurpose::Shared(asked) => self.shared_was_edited(now, &asked, outcome),
            EvaluationPurpose::ToLeader { txid, on_way } => {
                self.prepared(now, txid, on_way, outcome);
            }
            EvaluationPurpose::FromMember(request) => {
                self.request_was_read(now, *request, outcome);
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

    /// Stops the evaluations for which `is_needless` returns true.
    pub(super) fn stop_evaluations(&mut self, is_needless: impl Fn(&EvaluationPurpose) -> bool) {
        let Evaluations { running, waiting, .. } = &mut self.leader.evaluations;
        waiting.retain(|it| !is_needless(&it.purpose));
        for (id, purpose) in running {
            if purpose.take_if(|purpose| is_needless(purpose)).is_some() {
                self.effects.stopped_evaluations.push(*id);
                self.leader.decisions.slots.stop_waiting_for(*id);
            }
        }
    }

    /// Stops the changes of a session that has ended. Returns their transaction ids.
    pub(super) fn stop_changes_of(&mut self, session: SessionKey) -> Vec<TxId> {
        let is_its = |purpose: &EvaluationPurpose| matches!(purpose, EvaluationPurpose::Change(attempt) if attempt.asked.session() == Some(session));
        let Evaluations { running, waiting, .. } = &self.leader.evaluations;
        let all = running.values().flatten().chain(waiting.iter().map(|it| &it.purpose));
        let txid = |purpose: &EvaluationPurpose| match purpose {
            EvaluationPurpose::Change(attempt) => Some(attempt.asked.txid()),
            EvaluationPurpose::Amendment { .. }
            | EvaluationPurpose::Merge { .. }
            | EvaluationPurpose::Candidate { .. }
            | EvaluationPurpose::Shared(_)
            | EvaluationPurpose::ToLeader { .. }
            | EvaluationPurpose::FromMember(_)
            | EvaluationPurpose::Provisional { .. }
            | EvaluationPurpose::OwnView
            | EvaluationPurpose::Arrival { .. } => None,
        };
        let stopped = all.filter(|purpose| is_its(purpose)).filter_map(txid).collect();
        self.stop_evaluations(is_its);
        stopped
    }

    /// Stops all evaluations that only a leader needs.
    pub(in crate::agent) fn stop_leading_evaluations(&mut self) {
        self.stop_evaluations(|purpose| {
            !matches!(
                purpose,
                EvaluationPurpose::Candidate { .. }
                    | EvaluationPurpose::ToLeader { .. }
                    | EvaluationPurpose::Arrival { .. }
                    | EvaluationPurpose::Provisional { .. }
                    | EvaluationPurpose::OwnView
            )
        });
    }

    /// Stops an edit of the candidate whose session has ended. The candidate stays busy until the
    /// thread of the evaluation has ended.
    pub(in crate::agent) fn stop_candidate_edit(&mut self, ended: SessionKey) {
        for (id, purpose) in &self.leader.evaluations.running {
            if matches!(purpose, Some(EvaluationPurpose::Candidate { session, .. }) if *session == ended)
            {
                self.effects.stopped_evaluations.push(*id);
            }
        }
    }
}
