//! Errors that the agent returns to clients (RFC 6241, 7 and appendix A).

use crate::agent::tracking::head::ProposalError;
use crate::replication::candidate::lost_edits::LossCause;
use crate::replication::confirmed_commit::ConfirmError;
use crate::replication::state::State;
use quorate_model::base::cluster::validators::release_command;
use quorate_model::base::ids::{SessionId, SessionKey, TxId};
use quorate_model::request::access::operation_denied;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::UNKNOWN_PERSIST_ID;
use quorate_model::state::view::candidate_editors::CandidateChanges;
use quorate_model::state::view::{Blocker, PendingCommit};
use quorate_model::yang::error::DataError;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::NodeId;

/// The reason for a refusal in the name of a required application.
pub(super) const APPLICATION_ABSENT: &str = "this application is required for these data, but it is not running or does \
                    not answer";

fn protocol_error(tag: ErrorTag, message: impl Into<String>) -> RequestError {
    RequestError::new(ErrorType::Protocol, tag, message)
}

pub(super) fn invalid_value(message: impl Into<String>) -> RequestError {
    protocol_error(ErrorTag::InvalidValue, message)
}

/// Returns the error for the request to kill a session that does not exist (RFC 6241, 7.9).
pub(super) fn no_session(session: SessionId) -> RequestError {
    invalid_value(format!("there is no session {session}"))
}

pub(super) fn not_supported(message: impl Into<String>) -> RequestError {
    protocol_error(ErrorTag::OperationNotSupported, message)
}

pub(super) fn in_use(message: impl Into<String>) -> RequestError {
    protocol_error(ErrorTag::InUse, message)
}

pub(super) fn locked_by(what: &str, holder: &Blocker) -> RequestError {
    in_use(lock_message(what, holder))
}

/// Says who holds a lock, and how others get it.
pub(super) fn lock_message(what: &str, holder: &Blocker) -> String {
    format!("{what} is locked by {holder}. <kill-session> ends this session and releases the lock")
}

/// Says who has a confirmed commit pending, and how `requester` can end it.
pub(super) fn pending_commit_message(
    pending: &PendingCommit,
    requester: Option<SessionKey>,
) -> String {
    let advice = if pending.is_persistent {
        "<commit> and <cancel-commit> with its persist-id end it, and root on the local socket \
         learns the persist-id from the reply to <cancel-commit/>"
    } else if requester.is_some_and(|requester| requester.id == pending.owner.session) {
        "<commit> confirms it, and <cancel-commit> undoes it"
    } else {
        "<kill-session> ends this session and undoes the commit"
    };
    format!("a confirmed commit of {} is pending. {advice}", pending.owner)
}

/// Returns a `lock-denied` error. `session` holds the lock. It is 0 if the holder is not a NETCONF
/// session (RFC 6241, 7.5).
pub(super) fn lock_denied(session: u32, message: impl Into<String>) -> RequestError {
    protocol_error(ErrorTag::LockDenied, message).with(ErrorInfo::SessionId(session))
}

pub(super) fn candidate_has_changes(changes: &CandidateChanges) -> RequestError {
    lock_denied(0, changes.lock_refusal())
}

/// Returns the error for the commit of a candidate that lacks edits which were answered with ok.
pub(super) fn candidate_discarded(cause: LossCause) -> RequestError {
    let message =
        format!("{}: send <discard-changes>, and then all edits again", cause.explanation());
    operation_failed(message).tagged(AppTag::CandidateDiscarded)
}

/// Returns `candidate_discarded` for a session whose lock has ended with its edits (PROTOCOL Q8).
pub(super) fn candidate_discarded_with_lock(cause: LossCause) -> RequestError {
    let message = format!("{}: send <unlock>, and begin again", cause.explanation());
    RequestError { message, ..candidate_discarded(cause) }
}

/// Returns the error for a session whose lock has ended with its candidate (PROTOCOL Q8).
pub(super) fn candidate_lock_ended() -> RequestError {
    let message = "`quorate cluster finish-upgrade` or `init` has replaced the candidate, and ended \
                   the lock of this session: send <unlock>, and begin again";
    lock_denied(0, message).tagged(AppTag::LockLost)
}

/// Returns the error for an edit of node-local data at `path`, while the candidate has those of `owner`.
pub(super) fn other_local_changes(owner: &str, path: &str) -> RequestError {
    in_use(format!(
        "this edit touches node-local data at {path}, but the candidate has changes of the \
         node-local data of {owner}, and holds those of only one member: <commit> them first, or \
         remove them with <discard-changes>"
    ))
}

/// Returns the error for an edit that makes a candidate too large for the end of a confirmed commit.
pub(super) fn too_many_unconfirmed_edits(bytes_max: usize) -> RequestError {
    let message = format!(
        "while a confirmed commit is pending, the changes in the candidate may take {} KiB of \
         memory: commit them in parts, confirm that commit first, or raise memory-mib",
        bytes_max >> 10
    );
    resource_denied(AppTag::MemoryFull.name(), message)
}

pub(super) fn operation_failed(message: impl Into<String>) -> RequestError {
    protocol_error(ErrorTag::OperationFailed, message)
}

pub(super) fn resource_denied(app_tag: &str, message: impl Into<String>) -> RequestError {
    protocol_error(ErrorTag::ResourceDenied, message).tagged(app_tag)
}

pub(super) fn queue_full() -> RequestError {
    resource_denied("quorate:queue-full", "too many changes wait")
}

pub(super) fn storage_full() -> RequestError {
    let message = "not enough free disk space on this member, on the leader or on a majority of \
                   the voters: delete something or free some space, then try again";
    resource_denied("quorate:storage-full", message)
}

pub(super) fn read_only() -> RequestError {
    let message =
        "the cluster is read-only for maintenance: `quorate cluster read-only off` ends that";
    resource_denied("quorate:read-only", message)
}

pub(super) fn no_leader() -> RequestError {
    let message =
        "this member has no contact with a leader: `quorate cluster status` shows what is missing";
    resource_denied("quorate:no-leader", message)
}

/// Returns the error for a request that may be committed, now or later. The client can look up its
/// outcome (PROTOCOL O1).
pub(super) fn outcome_unknown(txid: TxId) -> RequestError {
    let message = format!(
        "it is unknown whether transaction {txid} was or will be committed: look up its outcome \
         later with get-outcome"
    );
    operation_failed(message)
        .tagged("quorate:outcome-unknown")
        .with(ErrorInfo::Quorate { element: "transaction".into(), text: txid.to_string() })
}

/// Returns the error for an idempotency key that the same user has used for another request.
pub(super) fn idempotency_key_reused(name: &str) -> RequestError {
    let message = format!(
        "the transaction-id {name:?} was already used for another request. This request was not \
         carried out: send it with a new transaction-id"
    );
    protocol_error(ErrorTag::BadAttribute, message)
        .tagged("quorate:transaction-id-used")
        .with(ErrorInfo::BadAttribute("transaction-id".to_owned()))
        .with(ErrorInfo::BadElement("rpc".to_owned()))
}

/// Returns the error for a repeated change that was part of a confirmed commit, and was undone with
/// it.
pub(super) fn rolled_back(name: &str) -> RequestError {
    let message = format!(
        "the change with the transaction-id {name:?} was made, but its confirmed commit was rolled \
         back. It was not made again: to make it again, send it with a new transaction-id"
    );
    operation_failed(message).tagged("quorate:rolled-back")
}

/// Returns the error for a change that is so old that the cluster may have forgotten its key. The
/// change may already have been committed.
pub(super) fn outcome_forgotten(window_s: u64) -> RequestError {
    let message = format!(
        "a transaction-id is remembered for only {window_s} s, and this change is older: it may \
         have been committed. Read the configuration, then send what is missing with a new \
         transaction-id"
    );
    operation_failed(message).tagged("quorate:outcome-forgotten")
}

/// Returns the error for a request that arrives after it was closed, for example because its origin
/// has restarted. It cannot take effect any more (PROTOCOL F3).
pub(super) fn request_expired(txid: TxId) -> RequestError {
    operation_failed(format!("transaction {txid} has expired"))
}

/// Returns the error for a session that has lost a lock which it held when it sent the request
/// (PROTOCOL F24).
pub(super) fn lock_lost() -> RequestError {
    protocol_error(ErrorTag::LockDenied, "this session has lost a lock since it sent the request")
        .tagged("quorate:lock-lost")
        .with(ErrorInfo::SessionId(0))
}

pub(super) fn member_unreachable(name: &str) -> RequestError {
    let message = format!("member {name} cannot be reached, but this request needs it");
    resource_denied("quorate:member-unreachable", message)
}

/// Returns the error for a removal that would leave the cluster without a quorum.
pub(super) fn majority_needed(member: &str, missing: &str) -> RequestError {
    let message = format!(
        "without {member}, too few of the remaining voters could store changes, and the cluster \
         could not continue. First start {missing}, free space on its disk if it is full, or remove \
         it if it is lost for good"
    );
    resource_denied("quorate:majority-needed", message)
}

pub(super) fn too_many_ended_logins() -> RequestError {
    operation_failed(
        "the logins of too many users were ended in the last hours: use kill-session and \
         `quorate cluster replace-cookie-key` instead",
    )
}

pub(super) fn needs_local_root(rpc: Option<NodeId>) -> RequestError {
    operation_denied(rpc, "only root and the account of the agent may do this, on the local socket")
}

pub(super) fn not_founded() -> RequestError {
    operation_failed("this node belongs to no cluster yet: create one with `quorate cluster init`")
}

/// The reason why a node without data and without a cluster serves nobody. It can join or found a
/// cluster.
pub const UNFOUNDED: &str = "this node has no data and belongs to no cluster. \
     `quorate cluster status` shows how it can join one, also if it was a member and has lost its \
     disk. Only the first node of a new cluster needs `quorate cluster init --name NAME`";

pub(super) fn unfounded() -> RequestError {
    resource_denied("quorate:not-ready", UNFOUNDED)
}

pub(super) fn not_ready() -> RequestError {
    resource_denied("quorate:not-ready", "the node is starting")
}

pub(super) fn switching_models() -> RequestError {
    resource_denied(
        "quorate:not-ready",
        "the cluster switches to new YANG modules, and has not carried out this request: connect again, and repeat it",
    )
}

/// Returns an error for each path where running and the candidate were both changed.
pub(super) fn conflicts(paths: Vec<InstancePath>) -> Vec<RequestError> {
    let conflict = |path| {
        operation_failed(
            "running was changed here since the first edit of the candidate: send \
             <discard-changes>, and edit the candidate again",
        )
        .tagged("quorate:conflict")
        .at(path)
    };
    paths.into_iter().map(conflict).collect()
}

/// Returns the error for such conflicts if the leader cannot find their paths, because it does not
/// keep the base of the candidate any more.
pub(super) fn conflict_without_paths() -> RequestError {
    let message = "running was changed in the same places as the candidate: commit again to see \
                   the paths, or send <discard-changes>, and edit the candidate again";
    operation_failed(message).tagged("quorate:conflict")
}

/// Encodes errors for a message to another member.
pub(super) fn encode(errors: &[RequestError]) -> Vec<u8> {
    // Postcard fails only for data without a known length. There are none in an error.
    postcard::to_vec(errors).unwrap_or_default()
}

/// Decodes the errors in a message from another member. Returns at least one error.
pub(super) fn decode(bytes: &[u8]) -> Vec<RequestError> {
    let errors: Vec<RequestError> = postcard::from_bytes(bytes).unwrap_or_default();
    if errors.is_empty() {
        vec![operation_failed("the leader refused the request")]
    } else {
        errors
    }
}

/// Returns the error for an entry that was not proposed. Nothing was changed.
pub(super) fn not_proposed(error: &ProposalError) -> RequestError {
    match error {
        ProposalError::NoLeader => resource_denied("quorate:no-leader", error.to_string()),
        ProposalError::Refused(_) => resource_denied("quorate:queue-full", error.to_string()),
        ProposalError::NoMemory { .. } | ProposalError::TooBigFor { .. } => {
            resource_denied("quorate:memory-full", error.to_string())
        }
        ProposalError::TooBig => protocol_error(ErrorTag::TooBig, error.to_string()),
        ProposalError::NoEffect => operation_failed(error.to_string()),
    }
}

/// Returns the error for a request that the pending confirmed commit, if there is one, does not
/// allow.
pub(super) fn blocked_by_pending_commit(
    error: &ConfirmError,
    pending: Option<&PendingCommit>,
    requester: Option<SessionKey>,
) -> RequestError {
    match error {
        ConfirmError::UnknownPersistId => {
            invalid_value(UNKNOWN_PERSIST_ID).tagged(AppTag::UnknownPersistId)
        }
        ConfirmError::Pending => {
            let message = pending.map_or_else(
                || error.to_string(),
                |pending| pending_commit_message(pending, requester),
            );
            in_use(message).tagged("quorate:confirmed-commit-pending")
        }
        ConfirmError::NonePending => operation_failed(error.to_string()),
    }
}

pub(super) fn from_data_errors(errors: Vec<DataError>) -> Vec<RequestError> {
    errors.into_iter().map(RequestError::from).collect()
}

/// Returns the error for a change that would cause `error` in the view of another member.
pub(super) fn in_other_view(member: &str, error: RequestError) -> RequestError {
    let message =
        format!("the configuration of member {member} would not be valid: {}", error.message);
    let other = RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
        .tagged("quorate:other-view")
        .with(ErrorInfo::Quorate { element: "member".into(), text: member.to_owned() });
    RequestError { path: error.path, ..other }
}

pub(super) fn no_member(name: &str, state: &State) -> RequestError {
    let names: Vec<&str> = state.members.iter().map(|member| member.name.as_str()).collect();
    RequestError::no_member(name, &names)
}

/// Returns the error for a request about a member whose removal the origin did not know yet.
pub(super) fn member_gone() -> RequestError {
    invalid_value(
        "this member was already removed, but a new one may have its name. If `quorate cluster \
         status` still shows the name, repeat this command",
    )
}

/// Returns the error for a feature that the cluster has only at a higher feature level.
pub(super) fn not_upgraded(what: &str) -> RequestError {
    not_supported(format!(
        "there is no {what} until all members are upgraded, and `quorate cluster finish-upgrade` has been run"
    ))
}

/// Returns the error for a change that a participant has refused.
pub(super) fn participant_refused(member: &str, participant: &str, reason: &str) -> RequestError {
    let quorate = |element: &'static str, text: &str| ErrorInfo::Quorate {
        element: element.into(),
        text: text.to_owned(),
    };
    let message = match participant {
        "" => format!("member {member} refused the change: {reason}"),
        _ => format!("participant {participant} on {member} refused the change: {reason}"),
    };
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
        .tagged("quorate:refused")
        .with(quorate("member", member))
        .with(quorate("participant", participant))
        .with(quorate("reason", reason))
}

/// Returns the sentence that follows a refusal which the agent has made in the name of a participant.
pub(super) fn release_advice(participant: &str) -> String {
    format!(". To go on without it: {}", release_command(participant))
}

/// Returns the error for a change that these validators must see, but cannot.
pub(super) fn validators_missing<'a>(names: impl Iterator<Item = &'a String>) -> RequestError {
    let names = Vec::from_iter(names.map(String::as_str));
    let commands = Vec::from_iter(names.iter().map(|name| release_command(name))).join("; ");
    let message = match &*names {
        [name] => format!(
            "the application {name} must check this change, but cannot do so now: try again when it \
             works, or go on without it, with the rpc release-application or with: {commands}"
        ),
        _ => format!(
            "the applications {} must check this change, but cannot do so now: try again when they \
             work, or go on without them, with the rpc release-application or with: {commands}",
            names.join(", ")
        ),
    };

    let participant = ErrorInfo::Quorate { element: "participant".into(), text: names.join(" ") };
    RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
        .tagged(AppTag::ValidatorMissing)
        .with(participant)
}

pub(super) fn nothing_to_release(name: &str) -> RequestError {
    invalid_value(format!("no member has a validator or a required application named {name:?}"))
}

pub(super) fn release_of_required(rpc: Option<NodeId>) -> RequestError {
    let reason = "only a user with unlimited rights, or a recovery session, may release a required application";
    operation_denied(rpc, reason)
}

/// Returns whether an error is not caused by the change itself, so that a retry may succeed.
pub(super) fn is_transient(error: &RequestError) -> bool {
    let is_without_verdict = |info: &ErrorInfo| {
        let ErrorInfo::Quorate { element, text } = info else { return false };
        matches!((&**element, &**text), ("participant", "") | ("reason", APPLICATION_ABSENT))
    };
    matches!(error.tag, ErrorTag::InUse | ErrorTag::ResourceDenied)
        || error.is(AppTag::OutcomeUnknown)
        || error.info.iter().any(is_without_verdict)
}

/// The reason why a required application that follows a converted copy refuses a change (PROTOCOL K6).
pub(super) const APPLICATION_AWAITS_MODELS: &str = "this application is required for these data, but cannot check them \
    before the switch to its new models: finish the update first";

/// The error text for the readers of a quarantined member.
pub(super) const QUARANTINED: &str = "this member is quarantined";

#[cfg(test)]
mod tests {
    /// Members of earlier releases recognise the refusal by this text.
    #[test]
    fn the_reason_for_an_absent_application_stays() {
        let released =
            "this application is required for these data, but it is not running or does not answer";
        assert_eq!(super::APPLICATION_ABSENT, released);
    }
}
