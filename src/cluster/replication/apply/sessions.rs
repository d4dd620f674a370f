//! Applies locks, unlocks and ends of sessions (PROTOCOL A4, A5).

use super::{Applied, Effect, Position, deduplicate};
use crate::replication::entry::RequestHeader;
use crate::replication::state::{HistoryRecord, Lock, LockTarget, State};
use quorate_model::base::ids::{SessionKey, TxId};
use quorate_model::base::time::WallTime;
use quorate_model::datastore::footprint::named::NamedPath;
use quorate_model::datastore::partial_locks::{LockGrant, PartialLock, PartialStep};
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::Schema;
use smol_str::SmolStr;

/// Applies a lock (A4). It is granted if the datastore is not locked and the session is alive.
/// Running cannot be locked while another session has a confirmed commit pending (RFC 6241, 7.5).
pub(in crate::replication) fn lock(
    state: &mut State,
    position: Position,
    request: &RequestHeader,
    target: LockTarget,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    let Some(session) = request.session().filter(|session| state.is_alive(*session)) else {
        return Applied::Void;
    };
    let has_foreign_commit =
        state.confirmed.as_ref().is_some_and(|pending| pending.owner != session);
    let is_in_use = has_foreign_commit || state.partial_locks.iter().next().is_some();
    if state.lock(target).is_some() || (is_in_use && target == LockTarget::Running) {
        return Applied::Void;
    }
    // The holder sees no changes, so the author of an undone commit loses it here (Q4).
    if target == LockTarget::Candidate {
        state.candidate.take_if(|shared| shared.rollback.author().is_some());
    }

    let (fence, at, user) = (position.index, request.at, state.holder_name(request));
    state.locks.push(Lock { target, session, fence, at, user });
    state.applied_requests.insert(request.txid);
    Applied::Done(Effect::default())
}

pub(in crate::replication) fn unlock(
    state: &mut State,
    request: &RequestHeader,
    target: LockTarget,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    let held = state.lock(target).is_some_and(|lock| Some(lock.session) == request.session());
    if !held {
        return Applied::Void;
    }
    state.release_locks(|lock| lock.target == target);
    state.applied_requests.insert(request.txid);
    Applied::Done(Effect::default())
}

/// Applies a partial lock or its end (A4). The leader has checked for conflicts (L16).
pub(in crate::replication) fn partial_lock_step(
    state: &mut State,
    request: &RequestHeader,
    step: &PartialStep<NamedPath>,
    own_schema: &Schema,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    let Some(session) = request.session().filter(|session| state.is_alive(*session)) else {
        return Applied::Void;
    };
    match step {
        PartialStep::Lock(paths) => {
            let grant = LockGrant {
                session,
                txid: request.txid,
                user: request.user.clone(),
                at: request.at,
            };
            let nodes =
                paths.iter().filter_map(|it| it.resolve(state.models(own_schema))).collect();
            state.partial_locks.grant(PartialLock { grant, nodes });
        }
        PartialStep::Unlock(id) => state.partial_locks.release(*id),
    }
    state.applied_requests.insert(request.txid);
    Applied::Done(Effect::default())
}

/// Takes the nodes that a request has deleted out of the partial locks of its session (RFC 5717, 2.4.1).
pub(in crate::replication) fn unlock_deleted_nodes(
    state: &mut State,
    schema: &Schema,
    request: &RequestHeader,
    before: &Running,
) {
    if let Some(session) =
        request.session().filter(|it| state.partial_locks.held_by(*it).next().is_some())
    {
        let [before, after] =
            [before, &state.running].map(|it| it.view(state.name_of(session.incarnation)));
        state.partial_locks.forget_deleted(schema, session, [&before, &after]);
    }
}

/// Applies the end of a session (A5): rolls back its confirmed commit if that has no persist-id,
/// then releases its locks.
pub(in crate::replication) fn session_end(
    state: &mut State,
    request: &RequestHeader,
    session: SessionKey,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    if !mark_ended(state, request.txid, session) {
        return Applied::Void;
    }
    let mut effect = Effect::default();
    release_session(state, session, &request.user, request.at, &mut effect);
    state.applied_requests.insert(request.txid);
    Applied::Done(effect)
}

/// Rolls back the confirmed commit that ends with the session, if there is one, and releases the
/// locks of the session.
pub(in crate::replication) fn release_session(
    state: &mut State,
    session: SessionKey,
    user: &str,
    at: WallTime,
    effect: &mut Effect,
) {
    if state.confirmed.as_ref().is_some_and(|pending| pending.ends_with(session))
        && let Some(pending) = state.undo_confirmed()
    {
        effect.revision = Some(state.push_revision(pending.base, 0));
        state.push_history(HistoryRecord {
            number: 0,
            revision: state.revision,
            txid: None,
            session: Some(session.id),
            user: user.into(),
            at,
            origin: SmolStr::default(),
            comment: Some("rollback: the session of the confirmed commit ended".to_owned()),
            message_id: None,
        });
    }
    state.release_sessions(|holder| holder == session);
}

/// Marks the session as ended. If its own member requested the end, also notes the number of the
/// request. Returns false if this changes nothing.
fn mark_ended(state: &mut State, by: TxId, session: SessionKey) -> bool {
    let Some(member) = state.members.iter_mut().find(|member| {
        member.incarnation == session.incarnation && member.boot.counter == session.boot
    }) else {
        return false;
    };
    let closed_by = (by.incarnation == session.incarnation).then_some(by.seq);
    match member.ended_sessions.get(&session.id) {
        Some(known) if known.is_some() || closed_by.is_none() => false,
        Some(_) | None => {
            member.ended_sessions.insert(session.id, closed_by);
            true
        }
    }
}
