//! The conditions that a change of running must meet, apart from valid data (PROTOCOL L3).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::evaluation::results::{EncodedChange, EvaluatedChange};
use crate::agent::leader::partial_locks;
use crate::agent::leader::proposals::decision_state;
use crate::agent::request::leader_request::{LeaderRequest, RequestedChange};
use crate::agent::status::{lock_holder, pending_commit};
use crate::replication::confirmed_commit::{ConfirmError, ConfirmedStep, cancel_step, commit_step};
use crate::replication::entry::Author;
use crate::replication::message::FreeSpace;
use crate::replication::state::{LockTarget, Member, State};
use crate::rules::{Rule, Rules};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{LogIndex, SessionKey};
use quorate_model::base::steps::Steps;
use quorate_model::request::edit::member_changes::check_idle_rollback;
use quorate_model::request::error::RequestError;
use quorate_model::request::etags::{check_contents, check_etags};

/// Checks that a change may be made now. Returns its effect on a confirmed commit.
pub(in crate::agent::leader) fn check_preconditions(
    ctx: &AgentContext,
    request: &LeaderRequest,
    change: &RequestedChange,
) -> Result<Option<ConfirmedStep>, Vec<RequestError>> {
    check_all_connected(ctx).map_err(|error| vec![error])?;
    let head = decision_state(ctx).ok_or_else(|| vec![errors::no_leader()])?;
    check_conditions(ctx, head, request).map_err(|error| vec![error])?;
    check_locks_and_session(head, request, change, ctx.rules)
}

/// Checks the conditions on which a change depends (PROTOCOL L17).
pub(in crate::agent::leader) fn check_conditions(
    ctx: &AgentContext,
    head: &State,
    request: &LeaderRequest,
) -> Result<(), RequestError> {
    if request.conditions.is_empty() || !ctx.rules.hold(Rule::ConditionsHold) {
        return Ok(());
    }

    check_etags(&ctx.schema, &ctx.etag_versions(head), &request.conditions.etags)?;
    let member =
        request.view.as_deref().unwrap_or_else(|| head.name_of(request.txid().incarnation));
    check_contents(&ctx.schema, &head.running.view(member), &request.conditions.contents)
}

/// Checks that a change violates no other session's partial lock. A `<validate>` changes nothing.
pub(in crate::agent::leader) fn check_partial_locks(
    ctx: &AgentContext,
    request: &LeaderRequest,
    change: &EvaluatedChange,
) -> Result<(), RequestError> {
    let is_validation = matches!(request.content.change(), Some(RequestedChange::Validate(_)));
    let head =
        decision_state(ctx).filter(|_| !is_validation && ctx.rules.hold(Rule::PartialLocksHold));
    head.map_or(Ok(()), |head| partial_locks::check_change(&ctx.schema, head, request, change))
}

/// Returns whether the disks have space for an evaluated change. A change that only ends a
/// confirmed commit is made even if there is no space, and a test needs none.
pub(in crate::agent::leader) fn has_space_for(
    ctx: &AgentContext,
    request: &LeaderRequest,
    evaluated: &EvaluatedChange,
    step: Option<&ConfirmedStep>,
) -> bool {
    let is_rollback = request.content.change().is_some_and(RequestedChange::is_rollback);
    let confirms = matches!(step, Some(ConfirmedStep::Confirm { .. }));
    let ends = is_rollback || confirms && evaluated.difference.is_empty();
    let EncodedChange { bytes, only_removes, .. } = &evaluated.difference;
    let bytes = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
    let is_enough =
        |space: FreeSpace| bytes < space.change || *only_removes && bytes < space.removal;
    ends || request.test_only || ctx.peers.has_quorum_space(ctx, is_enough)
}

/// Checks that a change without an effect may be answered with ok.
pub(in crate::agent::leader) fn check_unchanged(
    ctx: &AgentContext,
    head: &State,
    request: &LeaderRequest,
) -> Result<(), RequestError> {
    if let Some(RequestedChange::Restore(revision)) = request.content.change()
        // Without node-local data, the view is the whole revision.
        && head.running.layout().is_some()
        && let Some(handle) = head.revision_handle(*revision)
        && let Ok(Ok(earlier)) = handle.load(&ctx.schema, &Steps::only(u64::MAX))
    {
        let member = request.view_owner(head);
        return check_idle_rollback(&ctx.schema, revision.0, &earlier, &head.running, member);
    }
    Ok(())
}

/// Checks the condition of the policy `fully-synchronous`: every member is connected and has
/// not diverged.
fn check_all_connected(ctx: &AgentContext) -> Result<(), RequestError> {
    let Some(head) = ctx.head.state() else { return Ok(()) };
    if head.policy != Policy::FullySynchronous {
        return Ok(());
    }

    absent_member(ctx, head).map_or(Ok(()), |member| Err(errors::member_unreachable(&member.name)))
}

/// Returns a member that is not connected, or has diverged.
pub(in crate::agent::leader) fn absent_member<'a>(
    ctx: &AgentContext,
    head: &'a State,
) -> Option<&'a Member> {
    let own_id = ctx.parameters.incarnation;
    head.members.iter().find(|member| {
        // The connection to a fenced card may not have timed out yet.
        let is_fenced = !member.is_up && ctx.pair.partner_in_pair(ctx).is_some();
        member.incarnation != own_id
            && (!ctx.peers.is_connected_follower(member.incarnation)
                || ctx.peers.has_diverged(member.incarnation)
                || is_fenced)
    })
}

/// Checks the conditions for every change of running: the session, the locks, and the rules for a
/// pending confirmed commit (L3). Returns the effect of the change on a confirmed commit.
pub(in crate::agent::leader) fn check_locks_and_session(
    head: &State,
    request: &LeaderRequest,
    change: &RequestedChange,
    rules: Rules,
) -> Result<Option<ConfirmedStep>, Vec<RequestError>> {
    if let Some(name) = request.view.as_ref().filter(|name| !head.has_view(name)) {
        return Err(vec![errors::no_member(name, head)]);
    }

    match change {
        RequestedChange::Validate(..) => return Ok(None),
        RequestedChange::Rollback(step) => return Ok(Some(step.clone())),
        RequestedChange::Edit(_)
        | RequestedChange::Initial(_)
        | RequestedChange::Replace(..)
        | RequestedChange::Candidate { .. }
        | RequestedChange::Cancel { .. }
        | RequestedChange::Restore(_) => {}
    }

    let is_rollback =
        matches!(change, RequestedChange::Cancel { .. } | RequestedChange::Restore(_));
    let is_exempt = is_rollback || request.test_only || request.header.author.bypasses_locks();
    if head.is_read_only && !is_exempt && rules.hold(Rule::ReadOnlyHolds) {
        return Err(vec![errors::read_only()]);
    }

    let Author::Session(session) = request.header.author else {
        return check_agent_change(head, request).map(|()| None).map_err(|error| vec![error]);
    };
    if !head.is_alive(session) {
        return Err(vec![errors::operation_failed("the session is over")]);
    }

    if !holds_its_locks(head, request) && rules.hold(Rule::LockFences) {
        return Err(vec![errors::lock_lost()]);
    }

    if let Some(lock) = head.lock(LockTarget::Running)
        && lock.session != session
    {
        return Err(vec![errors::locked_by("running", &lock_holder(head, lock))]);
    }

    let pending = head.confirmed.as_ref();
    let step = match change {
        RequestedChange::Candidate { confirms: true, .. } if pending.is_none() => {
            let message = "the confirmed commit ended before this confirmation could be decided";
            return Err(vec![errors::operation_failed(message)]);
        }
        RequestedChange::Candidate { parameters, .. }
            if parameters.confirmed.is_some() && !head.is_up(session) =>
        {
            return Err(vec![errors::not_ready()]);
        }
        RequestedChange::Candidate { parameters, .. } => commit_step(pending, session, parameters),
        RequestedChange::Cancel { persist_id } => {
            cancel_step(pending, session, persist_id.as_deref()).map(Some)
        }
        RequestedChange::Edit(_)
        | RequestedChange::Initial(_)
        | RequestedChange::Replace(..)
        | RequestedChange::Restore(_)
        | RequestedChange::Rollback(_)
        | RequestedChange::Validate(..) => match pending {
            Some(_) => Err(ConfirmError::Pending),
            None => Ok(None),
        },
    };
    step.map_err(|error| vec![pending_commit_error(head, request, &error)])
}

/// Returns whether the session holds each lock that its origin claims, with the same fence.
pub(in crate::agent::leader) fn holds_its_locks(head: &State, request: &LeaderRequest) -> bool {
    request.held_locks.iter().all(|(target, fence): &(LockTarget, LogIndex)| {
        head.lock(*target)
            .is_some_and(|lock| Some(lock.session) == request.session() && lock.fence == *fence)
    })
}

/// Checks a change that an agent requests itself.
fn check_agent_change(head: &State, request: &LeaderRequest) -> Result<(), RequestError> {
    let author = request.header.author;
    if author.bypasses_locks() {
        Ok(())
    } else if !author.is_provisional() {
        Err(errors::operation_failed(
            "an agent must not change the configuration itself for this reason",
        ))
    } else if head.member(request.txid().incarnation).is_none_or(|member| !member.is_up) {
        // The participants of a member that counts as lost would not be asked.
        Err(errors::not_ready())
    } else {
        check_not_blocked(head, None)
    }
}

/// Checks that no confirmed commit is pending, and that no other session than `requester` has locked running.
pub(in crate::agent::leader) fn check_not_blocked(
    head: &State,
    requester: Option<SessionKey>,
) -> Result<(), RequestError> {
    if let Some(lock) =
        head.lock(LockTarget::Running).filter(|lock| Some(lock.session) != requester)
    {
        return Err(errors::locked_by("running", &lock_holder(head, lock)));
    }

    partial_locks::check_no_partial_lock(head, requester)
        .map_err(|error| errors::in_use(error.message))?;
    pending_commit(head).map_or(Ok(()), |pending| {
        Err(errors::in_use(errors::pending_commit_message(&pending, requester)))
    })
}

/// Returns the error for a request that the pending confirmed commit does not allow. Nobody can end a
/// persistent one without its persist-id, so a recovery session that tries to cancel it gets that id.
fn pending_commit_error(head: &State, request: &LeaderRequest, why: &ConfirmError) -> RequestError {
    let mut error =
        errors::blocked_by_pending_commit(why, pending_commit(head).as_ref(), request.session());
    let persist_id = head.confirmed.as_ref().and_then(|pending| pending.persist_id.as_ref());
    let cancels = request.content.change().is_some_and(RequestedChange::is_rollback);
    if let Some(id) = persist_id.filter(|_| cancels && request.identity.recovery) {
        error.message += &format!(". The persist-id is \"{id}\"");
    }
    error
}
