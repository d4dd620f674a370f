//! Idempotency keys, which clients send as `transaction-id`. If a client sends a change with the
//! same key again, it is applied only once (PROTOCOL F4).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::request::leader_request::LeaderRequest;
use crate::agent::status::pending_commit;
use crate::replication::confirmed_commit::{ConfirmError, ConfirmedCommit};
use crate::replication::message::RequestAge;
use crate::rules::Rule;
use quorate_model::base::ids::{Revision, SessionKey};
use quorate_model::request::error::RequestError;

/// The result of looking up the idempotency key of a change.
pub(in crate::agent::leader) enum KeyStatus {
    /// The change has no key, or no committed or proposed change has this key.
    New,
    /// The same change is committed or proposed already.
    AlreadyApplied,
    /// The change is refused: another request has used its key, the change was rolled back or may
    /// be rolled back at the end of another session, or it is so old that its key may be forgotten.
    Refused(RequestError),
    /// The key may be forgotten, but only if the request was in transit for very long. If the
    /// origin still waits, it sends the request again, and then knows its age more exactly.
    Uncertain,
}

/// Looks up the idempotency key of a change among all committed and proposed changes.
pub(in crate::agent::leader) fn find_idempotency_key(
    ctx: &AgentContext,
    request: &LeaderRequest,
) -> KeyStatus {
    let (Some(head), Some(key)) = (ctx.head.state(), &request.header.transaction) else {
        return KeyStatus::New;
    };
    if request.test_only {
        return KeyStatus::New;
    }
    if let Some(record) = head.idempotency_keys.find(&request.header.user, &key.name) {
        if record.request != key.request {
            return KeyStatus::Refused(errors::idempotency_key_reused(&key.name));
        }
        let Some(revision) = record.revision else {
            return KeyStatus::Refused(errors::rolled_back(&key.name));
        };
        let pending = head.confirmed.as_ref();
        return match pending
            .filter(|pending| other_session_may_roll_back(pending, revision, request.session()))
        {
            Some(_) => KeyStatus::Refused(errors::blocked_by_pending_commit(
                &ConfirmError::Pending,
                pending_commit(head).as_ref(),
                request.session(),
            )),
            None => KeyStatus::AlreadyApplied,
        };
    }
    let time = ctx.head.log_time(ctx.now);
    let RequestAge { ms, in_transit_ms: transit_ms, .. } = request.age_at(ctx.now.monotonic);
    let is_new = head.idempotency_keys.covers_age(time, ms.saturating_add(transit_ms));
    if is_new || !ctx.rules.hold(Rule::AgeOfNames) {
        KeyStatus::New
    } else if head.idempotency_keys.covers_age(time, ms) {
        KeyStatus::Uncertain
    } else {
        KeyStatus::Refused(errors::outcome_forgotten(head.idempotency_keys.window_s(time)))
    }
}

/// Returns whether a change is a part of the pending confirmed commit, and the end of another
/// session than `requester` would roll that commit back. `requester` could not confirm it.
fn other_session_may_roll_back(
    pending: &ConfirmedCommit,
    revision: Revision,
    requester: Option<SessionKey>,
) -> bool {
    revision > pending.base_revision
        && pending.ends_with(pending.owner)
        && requester != Some(pending.owner)
}
