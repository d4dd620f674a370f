//! The status codes for the errors of the agent (3.3.4, 3.4.7).

use crate::limits::PUSH_UPDATE_BYTES_MAX;
use quorate_model::base::steps::Stopped;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;
use tonic::{Code, Status};

/// Clients refuse long trailers, and a character can take 12 bytes there.
const MESSAGE_CHARS_MAX: usize = 600;
/// A path must leave room for the reason.
const PATH_CHARS_MAX: usize = 250;

/// Returns the status with the messages of these errors.
pub fn status_of(schema: &Schema, errors: &[RequestError]) -> Status {
    let code = errors.first().map_or(Code::Unknown, code_of);
    let messages: Vec<_> = errors.iter().map(|error| message_of(schema, error)).collect();
    Status::new(code, messages.join("; "))
}

fn message_of(schema: &Schema, error: &RequestError) -> String {
    match &error.path {
        Some(path) if !path.0.is_empty() => {
            at_path(&path_text::print(schema, path), &error.message)
        }
        _ => error.message.clone(),
    }
}

fn code_of(error: &RequestError) -> Code {
    // Our own tags come first, because they tell a client whether it may try again.
    let own = error.own_tag().and_then(|tag| code_of_own_tag(tag, error.tag));
    own.unwrap_or_else(|| code_of_tag(error.tag))
}

fn code_of_own_tag(tag: AppTag, error_tag: ErrorTag) -> Option<Code> {
    match tag {
        AppTag::NoLeader
        | AppTag::NoQuorum
        | AppTag::NotConfirmed
        | AppTag::NotReady
        | AppTag::QueueFull
        | AppTag::ValidatorMissing
        | AppTag::MemberUnreachable
        | AppTag::ProviderFailed => Some(Code::Unavailable),
        AppTag::OutcomeUnknown
        | AppTag::OutcomeForgotten
        | AppTag::HandlerTimeout
        | AppTag::InvalidOutput => Some(Code::Unknown),
        AppTag::Conflict => Some(Code::Aborted),
        AppTag::ReadOnly => {
            (error_tag != ErrorTag::AccessDenied).then_some(Code::FailedPrecondition)
        }
        AppTag::MemoryFull
        | AppTag::StorageFull
        | AppTag::MajorityNeeded
        | AppTag::CandidateDiscarded
        | AppTag::Refused
        | AppTag::OtherMember
        | AppTag::OtherView
        | AppTag::PartialExport
        | AppTag::PreconditionFailed
        | AppTag::ConfirmedCommitPending
        | AppTag::UnknownPersistId
        | AppTag::LockLost
        | AppTag::TransactionIdUsed
        | AppTag::RolledBack
        | AppTag::FilterTooCostly
        | AppTag::TooManyRules
        | AppTag::TooManyLocks
        | AppTag::QuestionOpen => None,
    }
}

fn code_of_tag(tag: ErrorTag) -> Code {
    match tag {
        ErrorTag::AccessDenied => Code::PermissionDenied,
        ErrorTag::InUse | ErrorTag::LockDenied => Code::FailedPrecondition,
        ErrorTag::ResourceDenied | ErrorTag::TooBig => Code::ResourceExhausted,
        ErrorTag::OperationNotSupported => Code::Unimplemented,
        _ => Code::InvalidArgument,
    }
}

/// Returns the message for an error at a path.
pub(super) fn at_path(path: &str, reason: &str) -> String {
    format!("{}: {reason}", abridged(path, PATH_CHARS_MAX))
}

/// Returns the status with a message that fits into a trailer.
pub fn shortened(status: &Status) -> Status {
    Status::new(status.code(), abridged(status.message(), MESSAGE_CHARS_MAX))
}

/// Leaves out the middle of a long text. A reason often ends with the remedy.
fn abridged(text: &str, chars_max: usize) -> String {
    let count = text.chars().count();
    if count <= chars_max {
        return text.to_owned();
    }

    let end_chars = chars_max / 4;
    let start: String = text.chars().take(chars_max - end_chars).collect();
    let end: String = text.chars().skip(count - end_chars).collect();
    format!("{start} [...] {end}")
}

/// Returns the status for data with too many bytes.
pub fn too_big(_: Stopped) -> Status {
    Status::resource_exhausted(format!(
        "the data take more than {} MiB: select less",
        PUSH_UPDATE_BYTES_MAX >> 20
    ))
}

/// Returns the status for paths that take too many steps.
pub fn too_wide(_: Stopped) -> Status {
    Status::resource_exhausted(
        "the wildcards match too many nodes of the models: name more of the path",
    )
}

/// Decodes a request.
pub(super) fn decoded<T: prost::Message + Default>(bytes: impl bytes::Buf) -> Result<T, Status> {
    T::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}
