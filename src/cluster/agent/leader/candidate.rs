//! Decides the requests on the candidate of the cluster, one after the other (PROTOCOL Q1, Q2, Q4).

use crate::agent::asked::{LeaderRequest, RequestContent, RequestedChange, ValidatedContent};
use crate::agent::capacity::{check_replicated, smallest_capacity};
use crate::agent::evaluation::purpose::LeaderPurpose;
use crate::agent::evaluation::{CandidateEdit, Outcome, Subject};
use crate::agent::fault;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::conditions::holds_its_locks;
use crate::agent::status::lock_holder;
use crate::agent::surroundings::Surroundings;
use crate::agent::views::Views;
use crate::limits::TX_QUEUE_MAX;
use crate::replication::candidate::{CandidateStep, SharedCandidate, SharedRequest};
use crate::replication::entry::Body;
use crate::replication::footing::Trial;
use crate::replication::state::{LockTarget, State};
use quorate_model::base::ids::TxId;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::candidate::Candidate;
use quorate_model::management::error::RequestError;
use quorate_model::yang::schema::Schema;
use std::collections::VecDeque;

/// The requests that wait for the candidate. Nothing changes it while a commit or a costly edit is undecided.
#[derive(Default)]
pub(super) struct CandidateTurns {
    current: Option<TxId>,
    waiting: VecDeque<LeaderRequest>,
    /// The confirmed commit that was pending when the last edit began.
    trial: Option<Trial>,
}

impl CandidateTurns {
    /// Returns false if too many requests wait.
    pub(super) fn add(&mut self, asked: LeaderRequest) -> bool {
        let has_room = self.waiting.len() < TX_QUEUE_MAX;
        self.waiting.extend(has_room.then_some(asked));
        has_room
    }

    /// Returns the request whose turn it was last.
    pub(super) fn current(&self) -> Option<TxId> {
        self.current
    }

    pub(super) fn next(&mut self) -> Option<LeaderRequest> {
        let next = self.waiting.pop_front();
        self.current = next.as_ref().map(LeaderRequest::txid);
        next
    }
}

/// Returns the candidate on the head. Without edits, it is the view of the origin.
fn candidate_for(head: &State, asked: &LeaderRequest) -> SharedCandidate {
    head.candidate.as_deref().cloned().unwrap_or_else(|| {
        let member = asked.member(head);
        SharedCandidate::new(
            member.into(),
            Candidate::new(head.revision, &head.running.view(member)),
        )
    })
}

/// Checks that the session may change the candidate (RFC 6241, 7.5 and 8.3.4.2).
fn may_change(head: &State, asked: &LeaderRequest) -> Result<(), RequestError> {
    if !asked.session().is_some_and(|it| head.is_alive(it)) {
        return Err(fault::operation_failed("the session is over"));
    }
    if !holds_its_locks(head, asked) {
        return Err(fault::lock_lost());
    }
    let foreign = head.lock(LockTarget::Candidate).filter(|it| Some(it.session) != asked.session());
    foreign.map_or(Ok(()), |lock| Err(fault::locked_by("candidate", &lock_holder(head, lock))))
}

/// Returns the request with a change of running that is made from the candidate.
fn as_change(
    schema: &Schema,
    head: &State,
    asked: LeaderRequest,
    change: impl FnOnce(Candidate) -> RequestedChange,
) -> LeaderRequest {
    let SharedCandidate { member, candidate, footing } = candidate_for(head, &asked);
    let candidate = footing.to_commit(schema, &candidate, asked.session());
    LeaderRequest {
        empties_candidate: !asked.test_only && may_change(head, &asked).is_ok(),
        view: head.running.layout().map(|_| member),
        content: RequestContent::of(change(candidate)),
        ..asked
    }
}

impl LeaderRole {
    /// Begins the requests on the candidate of the cluster whose turn it is.
    pub(in crate::agent) fn go_on_with_shared(&mut self, around: &mut Surroundings) {
        while let Some(asked) = self.next_on_candidate(&around.head) {
            let (Some(head), RequestContent::Shared(request)) =
                (around.context.head.state(), asked.content.clone())
            else {
                continue;
            };
            if matches!(
                request,
                SharedRequest::Commit { confirms: false, .. } | SharedRequest::CopyToRunning
            ) && let Err(error) = around.context.switchover.shared_edits.check_commit()
            {
                self.abort(around, asked.txid(), vec![error]);
                continue;
            }
            match (request, may_change(head, &asked)) {
                (SharedRequest::Lock, _) => {
                    self.evaluate_lock(around, &asked, LockTarget::Candidate)
                }
                (SharedRequest::Unlock, _) => {
                    self.evaluate_unlock(around, &asked, LockTarget::Candidate)
                }
                (SharedRequest::Validate, _) => {
                    let content = |it: Candidate| {
                        ValidatedContent::Tree(it.tree().clone(), it.stated().clone())
                    };
                    self.submit(
                        around,
                        as_change(&around.schema, head, asked, |it| {
                            RequestedChange::Validate(content(it))
                        }),
                    );
                }
                (SharedRequest::CopyToRunning, _) => {
                    let change = |it: Candidate| {
                        RequestedChange::Replace(it.tree().clone(), it.stated().clone())
                    };
                    self.submit(around, as_change(&around.schema, head, asked, change));
                }
                (_, Err(error)) => self.abort(around, asked.txid(), vec![error]),
                (SharedRequest::Commit { parameters, confirms }, Ok(())) => {
                    let change = |it| RequestedChange::Candidate {
                        candidate: Box::new(it),
                        parameters,
                        confirms,
                    };
                    self.submit(around, as_change(&around.schema, head, asked, change));
                }
                (SharedRequest::Discard, Ok(())) => self.propose_step(around, &asked, None),
                (SharedRequest::Edit { .. }, Ok(())) => self.edit_shared(around, asked),
            }
        }
    }

    /// Evaluates an edit of the candidate on the head.
    fn edit_shared(&mut self, around: &mut Surroundings, asked: LeaderRequest) {
        let Some(head) = around.context.head.state() else { return };
        let RequestContent::Shared(SharedRequest::Edit { edit, is_tested }) = asked.content.clone()
        else {
            return;
        };
        self.candidate_turns().trial = head.confirmed.as_ref().map(Trial::of);

        let shared = candidate_for(head, &asked);
        let subject = Subject::Candidate(CandidateEdit {
            candidate: Box::new(shared.shown(asked.session()).clone()),
            edit,
            is_tested,
            bytes_max: smallest_capacity(around, head).0,
        });
        let views = Views::of(head, &shared.member);
        let mut evaluation = around.evaluation_on(head.revision, views, subject);
        evaluation.requester = around.rights.requester(head, &asked.identity);

        match evaluation.run(&Steps::only(around.parameters.steps_at_once)) {
            Ok(outcome) => self.shared_was_edited(around, &asked, outcome),
            Err(Stopped) => {
                let purpose = LeaderPurpose::Shared(Box::new(asked));
                self.evaluate_request_beside(around, purpose, evaluation);
            }
        }
    }

    /// Proposes the result of an edit.
    pub(super) fn shared_was_edited(
        &mut self,
        around: &mut Surroundings,
        asked: &LeaderRequest,
        outcome: Outcome,
    ) {
        // A leader that was quarantined during the evaluation has no head.
        let Some(head) = around.context.head.state() else { return };

        // If that commit has been undone during a long evaluation, the candidate is another one.
        let pending = head.confirmed.as_ref().map(|it| it.base_revision);
        if self.candidate_turns().trial.is_some_and(|it| Some(it.base_revision) != pending) {
            return self.edit_shared(around, asked.clone());
        }

        // The session may have lost its lock during a long evaluation, and the earlier edits with it.
        let candidate = match (outcome, may_change(head, asked)) {
            (_, Err(error)) => return self.abort(around, asked.txid(), vec![error]),
            (Outcome::Errors(errors), _) => return self.abort(around, asked.txid(), errors),
            (Outcome::Candidate(..), _) if asked.test_only => {
                return self.unchanged(around, asked.txid());
            }
            (Outcome::Candidate(candidate, rights), _) => {
                around.context.rights.keep(
                    &asked.identity,
                    rights.as_ref(),
                    around.context.parameters.memory.rights(),
                );
                *candidate
            }
            (
                Outcome::Change(_)
                | Outcome::ForLeader(_)
                | Outcome::Content(_)
                | Outcome::Arrived(_),
                _,
            ) => unreachable!("an edit of a candidate leads to a candidate or to errors"),
        };

        // Without the lock, nothing shows that a candidate without changes is still in use.
        let earlier = head.candidate.as_deref().filter(|it| it.is_continued_by(asked.session()));
        let has_undone_commit = earlier.is_some_and(|it| it.footing.author().is_some());
        let is_abandoned =
            candidate.is_idle() && head.lock(LockTarget::Candidate).is_none() && !has_undone_commit;
        let has_edits = !candidate.footprint().is_empty() && !is_abandoned;

        let edited = SharedCandidate::new(candidate_for(head, asked).member, candidate);
        let step = has_edits
            .then(|| CandidateStep::between(&around.schema, &head.running, earlier, &edited));
        let weight = step.as_ref().map_or(0, |it| it.weight(earlier, &edited));
        if let Err(error) = check_replicated(around, head, weight) {
            return self.abort(around, asked.txid(), vec![fault::not_proposed(&error)]);
        }

        let bytes = step.as_ref().map(|it| u64::try_from(it.bytes()).unwrap_or(u64::MAX));
        if bytes.is_some_and(|bytes| {
            !around.peers.disks_have(around, |room| bytes < room.change.max(room.removal))
        }) {
            return self.abort(around, asked.txid(), vec![fault::storage_full()]);
        }
        self.propose_step(around, asked, step);
    }

    /// Proposes an edit, or the end of the changes if there are any.
    pub(super) fn propose_step(
        &mut self,
        around: &mut Surroundings,
        asked: &LeaderRequest,
        step: Option<CandidateStep>,
    ) {
        let is_empty = around.head.state().is_some_and(|head| head.candidate.is_none());
        if step.is_none() && is_empty && !around.switchover.has_lost_shared_edits() {
            return self.unchanged(around, asked.txid());
        }
        around.room = around.room.without(step.as_ref().map_or(0, CandidateStep::bytes));
        self.propose_asked(
            around,
            asked,
            Body::Candidate { request: asked.head.clone(), step: step.map(Box::new) },
        );
    }
}
