//! Grants partial locks (RFC 5717), and keeps changes away from their nodes (PROTOCOL L16).

use crate::agent::errors;
use crate::agent::evaluation::member_views::ChangedPaths;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::request::leader_request::LeaderRequest;
use crate::agent::status::{lock_holder, partial_holder};
use crate::limits::{PARTIAL_LOCKED_NODES_MAX, PARTIAL_LOCKS_MAX};
use crate::replication::state::{LockTarget, State};
use quorate_model::base::ids::SessionKey;
use quorate_model::datastore::footprint::instance_path;
use quorate_model::datastore::footprint::named::NamedPath;
use quorate_model::datastore::partial_locks::{PartialStep, exists};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError, no_matches};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::KeyPath;

const PART: &str = "a part of running";

/// Returns the step for the log, if the session may take it.
pub(super) fn resolve_step(
    schema: &Schema,
    head: &State,
    session: SessionKey,
    step: PartialStep<KeyPath>,
) -> Result<PartialStep<NamedPath>, RequestError> {
    let locks = &head.partial_locks;
    let mut nodes = match step {
        PartialStep::Lock(nodes) => nodes,
        PartialStep::Unlock(id)
            if locks.get(id).is_some_and(|lock| lock.grant.session == session) =>
        {
            return Ok(PartialStep::Unlock(id));
        }
        PartialStep::Unlock(id) => {
            return Err(errors::invalid_value(format!(
                "this session holds no partial lock with the id {id}"
            )));
        }
    };
    if let Some(lock) = head.lock(LockTarget::Running) {
        return Err(errors::lock_denied(
            lock.session.id.0,
            errors::lock_message("running", &lock_holder(head, lock)),
        ));
    }
    if head.confirmed.is_some() {
        let error =
            errors::in_use("no part of running can be locked while a confirmed commit is pending");
        return Err(error.tagged("outstanding-confirmed-commit"));
    }
    // The session has selected the nodes in an earlier revision.
    let view = head.view(session.incarnation);
    nodes.retain(|node| exists(schema, &view, node));
    if let Some(other) = nodes.iter().find_map(|node| locks.other_than(session, node)) {
        return Err(errors::lock_denied(
            other.session.id.0,
            errors::lock_message(PART, &partial_holder(head, other)),
        ));
    }
    if locks.held_by(session).count() >= PARTIAL_LOCKS_MAX
        || locks.node_count() + nodes.len() > PARTIAL_LOCKED_NODES_MAX
    {
        let message = format!(
            "a session can hold {PARTIAL_LOCKS_MAX} partial locks, and all sessions can lock {PARTIAL_LOCKED_NODES_MAX} nodes"
        );
        return Err(errors::resource_denied("quorate:too-many-locks", message));
    }
    if nodes.is_empty() {
        return Err(no_matches());
    }
    Ok(PartialStep::Lock(nodes.iter().map(|node| NamedPath::from_key_path(schema, node)).collect()))
}

/// Returns the error for a lock on all of running, if a session other than `except` has locked a part of it.
pub(super) fn check_no_partial_lock(
    head: &State,
    except: Option<SessionKey>,
) -> Result<(), RequestError> {
    let other = head
        .partial_locks
        .iter()
        .map(|(_, grant)| &grant.grant)
        .find(|grant| Some(grant.session) != except);
    other.map_or(Ok(()), |grant| {
        Err(errors::lock_denied(
            grant.session.id.0,
            errors::lock_message(PART, &partial_holder(head, grant)),
        ))
    })
}

/// Checks that a change touches no node that another session has locked, in the view of that session.
pub(super) fn check_change(
    schema: &Schema,
    head: &State,
    request: &LeaderRequest,
    change: &EvaluatedChange,
) -> Result<(), RequestError> {
    if head.partial_locks.node_count() == 0 || request.header.author.bypasses_locks() {
        return Ok(());
    }
    let check = |paths: &[KeyPath], member: Option<&str>| {
        let [before, after] = [&change.views.running, &change.result]
            .map(|running| running.view(member.unwrap_or_default()));
        let counts = |holder: SessionKey| {
            Some(holder) != request.session()
                && member.is_none_or(|name| head.name_of(holder.incarnation) == name)
        };
        let Some((node, grant)) = head.partial_locks.violated(paths, [&before, &after], counts)
        else {
            return Ok(());
        };
        let message = errors::lock_message("this part of running", &partial_holder(head, grant));
        let error =
            RequestError::new(ErrorType::Application, ErrorTag::InUse, message).tagged("locked");
        Err(RequestError {
            path: Some(instance_path(schema, node, &[&before, &after]))
                .filter(|path| !path.0.is_empty()),
            ..error
        })
    };
    match &change.difference.paths {
        ChangedPaths::Everywhere(paths) => check(paths, None),
        ChangedPaths::ByMember(all) => {
            all.iter().try_for_each(|(member, paths)| check(paths, Some(member)))
        }
    }
}
