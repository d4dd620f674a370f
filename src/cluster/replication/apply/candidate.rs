//! Applies the log entries that change the candidate of the cluster (PROTOCOL Q1 to Q8).

use super::{Applied, Effect, deduplicate, origin_name};
use crate::level::ONE_CANDIDATE;
use crate::replication::candidate::editors::Editor;
use crate::replication::candidate::lost_edits::{LossCause, LostEdits};
use crate::replication::candidate::rollback::{PendingCommitId, UndoneCommit};
use crate::replication::candidate::step::{CandidateStep, ExplicitForm, StepBase};
use crate::replication::candidate::{CandidateAtUpgrade, CandidateUpdate};
use crate::replication::confirmed_commit::ConfirmedCommit;
use crate::replication::entry::RequestHeader;
use crate::replication::state::{LockTarget, State};
use crate::replication::stored_levels::CONVERGENCE;
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::Schema;
use smol_str::SmolStr;
use std::sync::Arc;

/// Applies `Body::Candidate`. Without a step, the changes are discarded.
pub(in crate::replication) fn edit_candidate(
    state: &mut State,
    request: &RequestHeader,
    step: Option<&CandidateStep>,
    own_schema: &Schema,
) -> Applied {
    apply_step(state, request, step, ExplicitForm::Tree, own_schema)
}

/// Applies `Body::CandidateUpdate`. `LostEdits::apply_entry` records the lost edits.
pub(in crate::replication) fn update_candidate(
    state: &mut State,
    request: &RequestHeader,
    update: &CandidateUpdate,
    own_schema: &Schema,
) -> Applied {
    if let CandidateUpdate::Edit { member, step } = update {
        let moved = state.candidate.as_ref().map(|shared| shared.moved_to(&state.running, member));
        state.candidate = moved.map(Arc::new);
        return apply_step(state, request, Some(step), ExplicitForm::Difference, own_schema);
    }

    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    if *update == CandidateUpdate::Evict {
        state.candidate = None;
    }
    state.applied_requests.insert(request.txid);
    Applied::Done(Effect::default())
}

fn apply_step(
    state: &mut State,
    request: &RequestHeader,
    step: Option<&CandidateStep>,
    form: ExplicitForm,
    own_schema: &Schema,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    let Some(session) = request.session().filter(|session| state.is_alive(*session)) else {
        return Applied::Void;
    };

    let schema = state.models(own_schema);
    let earlier = state.candidate.as_deref();
    let base = StepBase { schema, running: &state.running, earlier, form };
    let mut edited = match step.map(|step| step.apply(base)).transpose() {
        Ok(edited) => edited,
        Err(reason) => return Applied::Unreadable(reason),
    };

    if let Some(shared) = edited.as_mut().filter(|_| state.level >= CONVERGENCE) {
        let pending = state.confirmed.as_ref().map(PendingCommitId::from_pending);
        shared.rollback.record_edit(schema, &shared.candidate, session, pending);
    }
    if let Some(shared) = edited.as_mut().filter(|_| state.level >= ONE_CANDIDATE) {
        let member = origin_name(state, request);
        shared.editors = earlier.map(|shared| shared.editors.clone()).unwrap_or_default();
        shared.editors.add(Editor { session, user: request.user.clone(), member, at: request.at });
    }

    state.candidate = edited.map(Arc::new);
    state.applied_requests.insert(request.txid);
    Applied::Done(Effect::default())
}

/// Keeps or empties the candidate, when the cluster reaches the feature level `ONE_CANDIDATE` (Q8).
pub(in crate::replication) fn adjust_candidate_to_level(
    state: &mut State,
    decision: CandidateAtUpgrade,
) {
    state.lost_edits = decision.lost_edits;
    if decision.is_kept {
        return;
    }

    if state.candidate.take().is_some_and(|shared| shared.visible_to(None).is_modified()) {
        state.lost_edits = LostEdits::Unnoticed(LossCause::Replaced);
    }
    state.release_locks(|lock| lock.target == LockTarget::Candidate);

    // A single node remembers the loss with its own candidate.
    if state.cluster_identity.is_none() {
        state.lost_edits.forget();
    }
}

/// Takes a commit that has just been undone out of the candidate (Q4).
/// `undone_running` is the content of running before the rollback.
pub(in crate::replication) fn roll_back_candidate(
    state: &mut State,
    undone: &ConfirmedCommit,
    undone_running: &Running,
    own_schema: &Schema,
) {
    let Some(shared) = state.candidate.as_deref().filter(|_| state.level >= CONVERGENCE) else {
        return;
    };

    let mut shared = shared.clone();
    let running = state.running.view(&shared.member);
    let undoing = UndoneCommit {
        commit: PendingCommitId::from_pending(undone),
        revision: state.revision,
        running,
    };
    shared.rollback.undo(state.models(own_schema), &mut shared.candidate, &undoing);

    // If the author committed again, it would restore the undone commit without other members' data.
    let is_foreign_change = |name: &SmolStr| {
        *name != shared.member && undone_running.local(name) != state.running.local(name)
    };
    if state.level >= ONE_CANDIDATE
        && shared.rollback.author().is_some_and(|author| state.is_alive(author))
        && undone_running.owners().chain(state.running.owners()).any(is_foreign_change)
    {
        state.candidate = None;
        state.lost_edits = LostEdits::Unnoticed(LossCause::Undone);
        return;
    }

    // Without the lock, nothing shows that a candidate without changes is still in use.
    let is_abandoned = shared.candidate.equals_base()
        && shared.rollback.author().is_none()
        && state.lock(LockTarget::Candidate).is_none();
    let has_edits = !shared.candidate.footprint().is_empty() && !is_abandoned;
    state.candidate = has_edits.then(|| Arc::new(shared));
}
