//! Decides on locks (RFC 6241, 7.5 and 7.6; RFC 5717).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::leader::proposals::decision_state;
use crate::agent::leader::{LeaderRole, partial_locks};
use crate::agent::request::leader_request::LeaderRequest;
use crate::agent::status::{lock_holder, pending_commit};
use crate::replication::entry::Body;
use crate::replication::state::{LockTarget, State};
use quorate_model::base::ids::SessionKey;
use quorate_model::datastore::partial_locks::PartialStep;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::RequestError;
use quorate_model::yang::tree::KeyPath;

impl LeaderRole {
    pub(super) fn handle_lock(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        target: LockTarget,
    ) {
        if let Err(error) = check_lock(ctx, request, target) {
            return self.abort(ctx, request.txid(), vec![error]);
        }
        let body = Body::Lock { request: request.header.clone(), target };
        self.propose_or_abort(ctx, request, body);
    }

    /// Handles a request to unlock a datastore (RFC 6241, 7.6).
    pub(super) fn handle_unlock(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        target: LockTarget,
    ) {
        let held = decision_state(ctx).and_then(|head| head.lock(target));
        if held.is_none_or(|lock| Some(lock.session) != request.session()) {
            let error = errors::operation_failed("this session does not hold the lock");
            return self.abort(ctx, request.txid(), vec![error]);
        }
        let body = Body::Unlock { request: request.header.clone(), target };
        self.propose_or_abort(ctx, request, body);
    }

    pub(super) fn handle_partial_lock(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        step: PartialStep<KeyPath>,
    ) {
        let session_check = match step {
            PartialStep::Lock(_) => locking_session(ctx, request),
            PartialStep::Unlock(_) => live_session(ctx, request),
        };
        match session_check.and_then(|(head, session)| {
            partial_locks::resolve_step(&ctx.schema, head, session, step)
        }) {
            Ok(step) => self.propose_or_abort(
                ctx,
                request,
                Body::PartialLock { request: request.header.clone(), step },
            ),
            Err(error) => self.abort(ctx, request.txid(), vec![error]),
        }
    }
}

/// Returns the head and the session of a request, unless that has ended.
fn live_session<'a>(
    ctx: &'a AgentContext,
    request: &LeaderRequest,
) -> Result<(&'a State, SessionKey), RequestError> {
    let Some(head) = decision_state(ctx) else { return Err(errors::no_leader()) };
    let Some(session) = request.session().filter(|session| head.is_alive(*session)) else {
        return Err(errors::operation_failed("the session is over"));
    };
    Ok((head, session))
}

/// Returns the head and the session of a request, if the session may get a lock now.
fn locking_session<'a>(
    ctx: &'a AgentContext,
    request: &LeaderRequest,
) -> Result<(&'a State, SessionKey), RequestError> {
    let (head, session) = live_session(ctx, request)?;
    if !head.is_up(session) {
        return Err(errors::not_ready());
    }
    // Space for removals is enough, because a client may lock the datastore before it removes
    // data.
    if !ctx.peers.has_quorum_space(ctx, |space| space.removal > 0) {
        return Err(errors::storage_full());
    }
    Ok((head, session))
}

/// Checks that a session may lock a datastore (RFC 6241, 7.5).
fn check_lock(
    ctx: &AgentContext,
    request: &LeaderRequest,
    target: LockTarget,
) -> Result<(), RequestError> {
    let (head, session) = locking_session(ctx, request)?;
    let is_candidate = target == LockTarget::Candidate;
    if let Some(lock) = head.lock(target) {
        let message = if lock.session == session {
            "this session already holds the lock".to_owned()
        } else {
            errors::lock_message(target.name(), &lock_holder(head, lock))
        };
        return Err(errors::lock_denied(lock.session.id.0, message));
    }
    let shared = head.candidate.as_ref().filter(|_| is_candidate);
    if let Some(shared) =
        shared.filter(|edited| edited.rollback.is_modified(&edited.candidate, Some(session)))
    {
        let changes = shared.changes_at(&ctx.schema, head, ctx.now.wall);
        return Err(errors::candidate_has_changes(&changes));
    }
    if target != LockTarget::Running {
        return Ok(());
    }
    partial_locks::check_no_partial_lock(head, None)?;
    match &head.confirmed {
        Some(pending) if pending.owner != session => {
            // 0 stands for no session: the session that started a persistent confirmed commit
            // may have ended.
            let owner = if is_open(ctx, pending.owner) { pending.owner.id.0 } else { 0 };
            let why = pending_commit(head)
                .map(|pending| errors::pending_commit_message(&pending, Some(session)));
            let error = errors::lock_denied(owner, why.unwrap_or_default());
            Err(error.tagged(AppTag::ConfirmedCommitPending))
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns whether a session is open, as far as this node knows.
fn is_open(ctx: &AgentContext, session: SessionKey) -> bool {
    let is_own = session.incarnation == ctx.parameters.incarnation;
    !ctx.head.is_session_over(session) && (!is_own || ctx.origin.is_open(session.id))
}
