//! Decides the requests on the candidate of the cluster, one after the other (PROTOCOL Q1 to Q8).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::candidate_edits::EditStart;
use crate::agent::leader::changes::evaluation_input::rollback_change;
use crate::agent::leader::changes::preconditions::holds_its_locks;
use crate::agent::leader::changes::transactions::{ProposalResult, propose_decision};
use crate::agent::leader::proposals::propose;
use crate::agent::request::leader_request::{
    LeaderRequest, RequestContent, RequestedChange, ValidatedContent,
};
use crate::agent::status::lock_holder;
use crate::agent::tracking::candidate_memory::{MonitoredCandidate, OldBaseMonitor};
use crate::agent::tracking::head::ProposalError;
use crate::level::{FeatureLevel, ONE_CANDIDATE};
use crate::limits::TX_QUEUE_MAX;
use crate::logging;
use crate::replication::candidate::lost_edits::{LossCause, LostEdits};
use crate::replication::candidate::{
    CandidateAtUpgrade, CandidateRequest, CandidateUpdate, SharedCandidate,
};
use crate::replication::entry::{AgentTask, Author, Body};
use crate::replication::state::{LockTarget, State};
use crate::rules::Rule;
use quorate_model::base::ids::TxId;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::request::error::RequestError;
use quorate_model::yang::tree::{Tree, encode_difference};
use quorate_model::yang::validate::Index;
use smol_str::SmolStr;
use std::collections::VecDeque;
use std::sync::Arc;

/// The requests that wait for the candidate. No request changes it while a commit or a costly edit is
/// undecided.
#[derive(Default)]
pub(super) struct CandidateQueue {
    current: Option<TxId>,
    waiting: VecDeque<LeaderRequest>,
    /// The state on which the evaluation of the last edit depends.
    pub(super) edit_start: EditStart,
    /// The validation index after the last edit, while the candidate has edits.
    pub(super) index: Option<Index>,
    old_base: OldBaseMonitor,
}

impl CandidateQueue {
    /// Returns false if too many requests wait.
    pub(super) fn push(&mut self, request: LeaderRequest) -> bool {
        let has_space = self.waiting.len() < TX_QUEUE_MAX;
        self.waiting.extend(has_space.then_some(request));
        has_space
    }

    /// Returns the request that was started last.
    pub(super) fn current(&self) -> Option<TxId> {
        self.current
    }

    pub(super) fn pop_next(&mut self) -> Option<LeaderRequest> {
        let next = self.waiting.pop_front();
        self.current = next.as_ref().map(LeaderRequest::txid);
        next
    }
}

/// Returns the candidate on the head in the view of the origin, unless it has node-local changes of
/// another member (Q5).
pub(super) fn candidate_for(
    ctx: &AgentContext,
    head: &State,
    request: &LeaderRequest,
) -> SharedCandidate {
    let member = request.view_owner(head);
    let Some(shared) = head.candidate.as_deref() else {
        let unedited = Candidate::new(head.revision, &head.running.view(member));
        return SharedCandidate::new(member.into(), unedited);
    };

    let keeps_view = shared.member == member
        || head.running.layout().is_none()
        || shared.has_local_changes(&ctx.schema, head, request.session())
        || !ctx.rules.hold(Rule::EditStaysLocal);
    if keeps_view { shared.clone() } else { shared.moved_to(&head.running, member) }
}

/// Checks that the session may change the candidate (RFC 6241, 7.5 and 8.3.4.2).
pub(super) fn check_candidate_access(
    head: &State,
    request: &LeaderRequest,
) -> Result<(), RequestError> {
    if !request.session().is_some_and(|session| head.is_alive(session)) {
        return Err(errors::operation_failed("the session is over"));
    }
    if !holds_its_locks(head, request) {
        return Err(errors::lock_lost());
    }
    let foreign =
        head.lock(LockTarget::Candidate).filter(|lock| Some(lock.session) != request.session());
    foreign.map_or(Ok(()), |lock| Err(errors::locked_by("candidate", &lock_holder(head, lock))))
}

/// Returns whether clients no longer use the logged candidate, so that a request for it is obsolete.
pub(super) fn is_candidate_obsolete(head: &State) -> bool {
    head.level >= ONE_CANDIDATE && head.cluster_identity.is_none()
}

/// Returns what happens to the logged candidate when the feature level rises to `level` (Q8).
pub(super) fn candidate_at_level_raise(
    ctx: &AgentContext,
    level: FeatureLevel,
) -> CandidateAtUpgrade {
    let head = ctx.head.expect_state();
    if head.level >= ONE_CANDIDATE || level < ONE_CANDIDATE {
        return CandidateAtUpgrade::default();
    }

    let raised = State { level, ..head.clone() };
    CandidateAtUpgrade {
        is_kept: ctx.shares_candidate_in(head) && ctx.shares_candidate_in(&raised),
        lost_edits: ctx.candidate_losses.logged_losses(head),
    }
}

/// Empties the logged candidate at the start of a single node. Returns whether that is proposed.
pub(in crate::agent) fn discard_unsaved(ctx: &mut AgentContext) -> bool {
    let Some(mut unchanged) = rollback_change(ctx) else { return false };
    let empty = Tree::default();
    Arc::make_mut(&mut unchanged).difference.bytes =
        encode_difference(&empty, &empty, &*ctx.schema);

    // Only a decision can empty the candidate without a session at every feature level.
    let change = RequestedChange::Replace(unchanged.after.clone(), ExplicitData::Everything);
    let comment = "discarded the changes in the candidate at the start";
    let request = LeaderRequest::for_task(ctx, AgentTask::InitialConfiguration, comment, change);
    let request = LeaderRequest { empties_candidate: true, ..request };
    matches!(propose_decision(ctx, &request, unchanged, None, None), ProposalResult::Proposed)
}

/// Proposes an update that no client has requested.
fn propose_update(ctx: &mut AgentContext, update: CandidateUpdate) -> Result<(), ProposalError> {
    let (author, at) = (Author::Agent(AgentTask::Candidate), ctx.now.wall);
    let request = ctx.next_request_header(author, SmolStr::default(), at);
    propose(ctx, Body::CandidateUpdate { request, update }).map(drop)
}

/// Records that a client is told of the discarded edits, so that the next edit starts afresh (Q6).
fn report_loss(ctx: &mut AgentContext) {
    ctx.candidate_losses.logged_edits.mark_noticed();

    let is_unnoticed = matches!(ctx.head.expect_state().lost_edits, LostEdits::Unnoticed(_));
    if is_unnoticed && let Err(error) = propose_update(ctx, CandidateUpdate::LossReported) {
        // The next commit then gets the same error.
        logging::debug!(%error, "could not record that a client knows of discarded edits");
    }
}

impl LeaderRole {
    /// Starts the queued requests on the candidate of the cluster, as far as possible.
    pub(in crate::agent) fn process_candidate_queue(&mut self, ctx: &mut AgentContext) {
        self.limit_old_base(ctx);
        while let Some(request) = self.next_candidate_request(&ctx.head) {
            let txid = request.txid();
            if let Err(error) = self.start_candidate_request(ctx, request) {
                self.abort(ctx, txid, vec![error]);
            }
        }
    }

    fn start_candidate_request(
        &mut self,
        ctx: &mut AgentContext,
        request: LeaderRequest,
    ) -> Result<(), RequestError> {
        let (Some(head), RequestContent::SharedCandidate(content)) =
            (ctx.head.state(), request.content.clone())
        else {
            return Ok(());
        };
        let permission = check_candidate_access(head, &request);

        let commits =
            matches!(content, CandidateRequest::Commit { .. } | CandidateRequest::CopyToRunning);
        let needs_edits = commits || content == CandidateRequest::Validate;
        if let Some(cause) =
            ctx.candidate_losses.logged_losses(head).cause().filter(|_| needs_edits)
        {
            if commits {
                permission?;
            }
            report_loss(ctx);
            return Err(errors::candidate_discarded(cause));
        }

        match content {
            // Only the raise of the feature level ends the lock of an open session (Q8).
            CandidateRequest::Unlock if has_lost_candidate_lock(head, &request) => {
                self.reply_unchanged(ctx, request.txid());
            }
            CandidateRequest::Unlock => self.handle_unlock(ctx, &request, LockTarget::Candidate),
            CandidateRequest::Discard => {
                permission?;
                self.propose_discard(ctx, &request);
            }
            _ if is_candidate_obsolete(head) => {
                return Err(errors::candidate_discarded(LossCause::Replaced));
            }
            CandidateRequest::Lock => self.handle_lock(ctx, &request, LockTarget::Candidate),
            CandidateRequest::Edit { .. } => {
                permission?;
                self.evaluate_candidate_edit(ctx, request);
            }
            CandidateRequest::Validate => self.submit_candidate(ctx, request, |candidate| {
                let (tree, explicit) = (candidate.tree().clone(), candidate.explicit().clone());
                RequestedChange::Validate(ValidatedContent::Tree(tree, explicit))
            }),
            CandidateRequest::CopyToRunning => self.submit_candidate(ctx, request, |candidate| {
                RequestedChange::Replace(candidate.tree().clone(), candidate.explicit().clone())
            }),
            CandidateRequest::Commit { parameters, confirms } => {
                permission?;
                self.submit_candidate(ctx, request, |candidate| RequestedChange::Candidate {
                    candidate: Box::new(candidate),
                    parameters,
                    confirms,
                });
            }
        }
        Ok(())
    }

    /// Submits a change of running that is made from the candidate.
    fn submit_candidate(
        &mut self,
        ctx: &mut AgentContext,
        request: LeaderRequest,
        change: impl FnOnce(Candidate) -> RequestedChange,
    ) {
        let head = ctx.head.expect_state();
        let SharedCandidate { member, candidate, rollback: rollback_state, .. } =
            candidate_for(ctx, head, &request);
        let candidate = rollback_state.to_commit(&ctx.schema, &candidate, request.session());

        let request = LeaderRequest {
            empties_candidate: !request.test_only && check_candidate_access(head, &request).is_ok(),
            view: head.running.layout().map(|_| member),
            content: RequestContent::from_change(change(candidate)),
            ..request
        };
        self.start_or_enqueue(ctx, request);
    }

    /// Proposes to discard the changes in the candidate, if there are any.
    pub(super) fn propose_discard(&mut self, ctx: &mut AgentContext, request: &LeaderRequest) {
        let is_empty = |head: &State| {
            head.candidate.is_none() && ctx.candidate_losses.logged_losses(head) == LostEdits::None
        };
        if ctx.head.state().is_some_and(is_empty) {
            return self.reply_unchanged(ctx, request.txid());
        }

        let body = Body::Candidate { request: request.header.clone(), step: None };
        self.propose_or_abort(ctx, request, body);
    }

    /// Empties the candidate if it keeps too much of an old revision in memory (Q7).
    fn limit_old_base(&mut self, ctx: &mut AgentContext) {
        let Some(head) = ctx.head.state() else { return };
        let queue = self.candidate_queue();
        let Some(SharedCandidate { member, candidate, rollback: rollback_state, .. }) =
            head.candidate.as_deref()
        else {
            queue.index = None;
            return;
        };

        let monitored = MonitoredCandidate { member, candidate, rollback_state };
        let may_evict = head.level >= ONE_CANDIDATE && ctx.rules.hold(Rule::OldBaseIsEvicted);
        if !may_evict || !queue.old_base.measure_exceeds_limit(ctx, head, monitored) {
            return;
        }

        match propose_update(ctx, CandidateUpdate::Evict) {
            Ok(()) => logging::warn!(
                "discarded the changes in the candidate to free memory: running has changed too \
                 much since their first edit"
            ),
            // The leader tries again after its next step.
            Err(error) => logging::debug!(%error, "could not empty the candidate"),
        }
    }
}

/// Returns whether the origin claims a lock on the candidate that the session no longer holds.
fn has_lost_candidate_lock(head: &State, request: &LeaderRequest) -> bool {
    let holder = head.lock(LockTarget::Candidate).map(|lock| lock.session);
    let is_claimed = request.held_locks.iter().any(|(target, _)| *target == LockTarget::Candidate);
    is_claimed && holder != request.session()
}
