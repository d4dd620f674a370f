//! Evaluates an edit of the candidate of the cluster, and proposes its result (PROTOCOL Q1, Q4, Q5).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::evaluation::member_views::ChangeView;
use crate::agent::evaluation::purpose::LeaderPurpose;
use crate::agent::evaluation::{CandidateEdit, EvaluationKind, Outcome};
use crate::agent::leader::LeaderRole;
use crate::agent::leader::candidate::{
    candidate_for, check_candidate_access, is_candidate_obsolete,
};
use crate::agent::request::leader_request::{LeaderRequest, RequestContent};
use crate::agent::tracking::candidate_memory::rollback_bytes_limit;
use crate::agent::tracking::memory_capacity::{check_replicated_size, smallest_capacity};
use crate::level::ONE_CANDIDATE;
use crate::replication::candidate::lost_edits::LossCause;
use crate::replication::candidate::rollback::PendingCommitId;
use crate::replication::candidate::step::{CandidateStep, ExplicitForm, StepBase};
use crate::replication::candidate::{CandidateRequest, CandidateUpdate, SharedCandidate};
use crate::replication::entry::Body;
use crate::replication::message::FreeSpace;
use crate::replication::state::{LockTarget, State};
use crate::rules::Rule;
use quorate_model::base::memory::growth::NoMemory;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::layout::LayoutPaths;
use quorate_model::request::error::RequestError;
use quorate_model::yang::validate::Index;
use smol_str::SmolStr;
use std::sync::{Arc, Weak};

/// The head at the beginning of an edit. Entries without a request on the candidate can change it
/// during a long evaluation.
#[derive(Default)]
pub(super) struct EditStart {
    /// The member in whose view the edit is evaluated.
    member: SmolStr,
    candidate: Option<Weak<SharedCandidate>>,
    /// The confirmed commit that was pending.
    pending_commit: Option<PendingCommitId>,
    layout: LayoutPaths,
}

impl EditStart {
    /// Returns whether the result of the edit is stale, because the head has changed meanwhile.
    fn is_outdated(&self, head: &State) -> bool {
        let pending = head.confirmed.as_ref().map(|pending| pending.base_revision);
        self.pending_commit.is_some_and(|commit| Some(commit.base_revision) != pending)
            || self.candidate.as_ref().map(Weak::as_ptr) != head.candidate.as_ref().map(Arc::as_ptr)
            || self.layout != head.running.layout_paths()
    }
}

/// Returns the candidate that an edit changes.
///
/// # Errors
/// The edit would change the node-local data of another member than its origin (Q5).
fn candidate_to_edit(
    ctx: &AgentContext,
    request: &LeaderRequest,
    edit: &Edit,
) -> Result<SharedCandidate, RequestError> {
    let head = ctx.head.expect_state();
    let local = head.running.layout().and_then(|layout| layout.local_part_of(&ctx.schema, edit));

    // Below this level, a move to another view logs all edits again.
    let may_stay = head.level < ONE_CANDIDATE && local.is_none() && !request.test_only;
    if let Some(shared) = head.candidate.as_deref().filter(|_| may_stay) {
        return Ok(shared.clone());
    }

    let shared = candidate_for(ctx, head, request);
    let is_foreign = shared.member != request.view_owner(head);
    match local.filter(|_| is_foreign && ctx.rules.hold(Rule::EditStaysLocal)) {
        Some(path) => Err(errors::other_local_changes(&shared.member, &path)),
        None => Ok(shared),
    }
}

/// Returns the candidate against which `edited` can be logged as one step, if there is one.
fn earlier_candidate(
    head: &State,
    request: &LeaderRequest,
    edited: &SharedCandidate,
) -> Option<SharedCandidate> {
    let shared = head
        .candidate
        .as_deref()
        .filter(|candidate| candidate.is_continued_by(request.session()))?;
    if shared.member == edited.member {
        return Some(shared.clone());
    }

    // The node-local data of the new view may have changed during a long evaluation.
    let moved = shared.moved_to(&head.running, &edited.member);
    let fits = head.level >= ONE_CANDIDATE && moved.candidate.base() == edited.candidate.base();
    fits.then_some(moved)
}

/// Returns the entry for an edit, or `None` if the candidate has no edits afterwards.
///
/// # Errors
/// A member lacks the memory or the disk space for it.
fn entry_for_edit(
    ctx: &mut AgentContext,
    request: &LeaderRequest,
    edited: SharedCandidate,
) -> Result<Option<Body>, RequestError> {
    let head = ctx.head.expect_state();
    let earlier = earlier_candidate(head, request, &edited);

    // Without the lock, nothing shows that a candidate without changes is still in use.
    let has_undone_commit =
        earlier.as_ref().is_some_and(|candidate| candidate.rollback.author().is_some());
    let is_locked = head.lock(LockTarget::Candidate).is_some();
    let is_abandoned = edited.candidate.equals_base() && !is_locked && !has_undone_commit;
    if edited.candidate.footprint().is_empty() || is_abandoned {
        return Ok(None);
    }

    let form =
        if head.level >= ONE_CANDIDATE { ExplicitForm::Difference } else { ExplicitForm::Tree };
    let (schema, running) = (&*ctx.schema, &head.running);
    let base = StepBase { schema, running, earlier: earlier.as_ref(), form };
    let step = Box::new(CandidateStep::between(base, &edited));

    check_replicated_size(ctx, head, step.weight(base, &edited))
        .map_err(|error| errors::not_proposed(&error))?;
    if edited.candidate.explicit_exceeds(smallest_capacity(ctx, head).0) {
        return Err(NoMemory.into());
    }
    let bytes = u64::try_from(step.bytes()).unwrap_or(u64::MAX);
    if !ctx.peers.has_quorum_space(ctx, |space: FreeSpace| bytes < space.change.max(space.removal))
    {
        return Err(errors::storage_full());
    }

    ctx.free_space = ctx.free_space.after_entry(step.bytes());
    let request = request.header.clone();
    Ok(Some(match form {
        ExplicitForm::Tree => Body::Candidate { request, step: Some(step) },
        ExplicitForm::Difference => {
            let update = CandidateUpdate::Edit { member: edited.member, step };
            Body::CandidateUpdate { request, update }
        }
    }))
}

impl LeaderRole {
    /// Evaluates an edit of the candidate on the head.
    pub(super) fn evaluate_candidate_edit(
        &mut self,
        ctx: &mut AgentContext,
        request: LeaderRequest,
    ) {
        let RequestContent::SharedCandidate(CandidateRequest::Edit { edit, must_validate }) =
            request.content.clone()
        else {
            unreachable!("the caller has matched the content")
        };
        let shared = match candidate_to_edit(ctx, &request, &edit) {
            Ok(shared) => shared,
            Err(error) => return self.abort(ctx, request.txid(), vec![error]),
        };

        let head = ctx.core.head.expect_state();
        let queue = self.candidate_queue();
        queue.edit_start = EditStart {
            member: shared.member.clone(),
            candidate: head.candidate.as_ref().map(Arc::downgrade),
            pending_commit: head.confirmed.as_ref().map(PendingCommitId::from_pending),
            layout: head.running.layout_paths(),
        };

        let mut candidate = Box::new(shared.visible_to(request.session()).clone());
        candidate.index.clone_from(&queue.index);
        let kind = EvaluationKind::Candidate(CandidateEdit {
            bytes_max: smallest_capacity(ctx, head).0,
            rollback_bytes_max: rollback_bytes_limit(ctx, head, &candidate),
            candidate,
            edit,
            must_validate,
        });
        let views = ChangeView::new(head, &shared.member);
        let mut evaluation = ctx.evaluation_on(head.revision, views, kind);
        evaluation.requester = ctx.rights_cache.requester(&request.identity);

        match evaluation.run(&Steps::only(ctx.parameters.inline_steps_max)) {
            Ok(outcome) => self.on_candidate_edited(ctx, &request, outcome),
            Err(Stopped) => {
                let purpose = LeaderPurpose::SharedCandidate(Box::new(request));
                self.evaluate_in_background(ctx, purpose, evaluation);
            }
        }
    }

    /// Proposes the result of an edit.
    pub(super) fn on_candidate_edited(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        outcome: Outcome,
    ) {
        // A leader that was quarantined during the evaluation has no head.
        let Some(head) = ctx.core.head.state() else { return };
        let txid = request.txid();

        // The session may have lost its lock during a long evaluation, and the earlier edits with it.
        if let Err(error) = check_candidate_access(head, request) {
            return self.abort(ctx, txid, vec![error]);
        }
        if is_candidate_obsolete(head) {
            return self.abort(ctx, txid, vec![errors::candidate_discarded(LossCause::Replaced)]);
        }
        if self.candidate_queue().edit_start.is_outdated(head) {
            return self.evaluate_candidate_edit(ctx, request.clone());
        }

        match outcome {
            Outcome::Errors(errors) => self.abort(ctx, txid, errors),
            Outcome::Candidate(candidate, rights) => {
                let bytes_max = ctx.parameters.memory.rights();
                ctx.core.rights_cache.insert(&request.identity, rights.as_ref(), bytes_max);

                if request.test_only || rights.is_some_and(|rights| rights.are_read_only()) {
                    self.reply_unchanged(ctx, txid);
                } else {
                    self.propose_edit(ctx, request, *candidate);
                }
            }
            Outcome::Change(_)
            | Outcome::WireRequest(_)
            | Outcome::DecodedRequest(_)
            | Outcome::DecodedEntry(_) => {
                unreachable!("an edit of a candidate leads to a candidate or to errors")
            }
        }
    }

    fn propose_edit(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        mut candidate: Candidate,
    ) {
        let index = candidate.index.take();
        let edited =
            SharedCandidate::new(self.candidate_queue().edit_start.member.clone(), candidate);
        match entry_for_edit(ctx, request, edited) {
            Ok(Some(body)) => self.propose_or_abort(ctx, request, body),
            Ok(None) => self.propose_discard(ctx, request),
            Err(error) => return self.abort(ctx, request.txid(), vec![error]),
        }

        // The head has built the edit again from its entry, and the index must not keep the first copy.
        let logged = ctx.head.state().and_then(|head| head.candidate.as_deref());
        let update = |(index, shared): (Index, &SharedCandidate)| {
            index.at(&ctx.schema, shared.candidate.tree())
        };
        self.candidate_queue().index = index.zip(logged).map(update);
    }
}
