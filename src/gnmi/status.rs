//! The status codes for the errors of the agent (3.3.4, 3.4.7).

use crate::base::limits::PUSH_UPDATE_BYTES_MAX;
use crate::base::steps::Stopped;
use crate::management::error::{ErrorTag, RequestError};
use crate::yang::path_text;
use crate::yang::schema::Schema;
use tonic::{Code, Status};

/// Clients refuse long trailers, and a character can take 12 bytes there.
const MESSAGE_CHARS_MAX: usize = 600;
/// A path must leave room for the reason.
const PATH_CHARS_MAX: usize = 250;

/// Returns the status with the messages of these errors.
pub(crate) fn status_of(schema: &Schema, errors: &[RequestError]) -> Status {
    let text = |error: &RequestError| match error.path.as_ref().filter(|it| !it.0.is_empty()) {
        Some(path) => at_path(&path_text::print(schema, path), &error.message),
        None => error.message.clone(),
    };
    Status::new(
        errors.first().map_or(Code::Unknown, code_of),
        Vec::from_iter(errors.iter().map(text)).join("; "),
    )
}

fn code_of(error: &RequestError) -> Code {
    match (error.app_tag.as_deref().and_then(|it| it.strip_prefix("quorate:")), error.tag) {
        (
            Some(
                "no-leader" | "no-quorum" | "not-confirmed" | "not-ready" | "queue-full"
                | "provider-failed",
            ),
            _,
        ) => Code::Unavailable,
        (Some("outcome-unknown" | "outcome-forgotten"), _) => Code::Unknown,
        (Some("conflict"), _) => Code::Aborted,
        (_, ErrorTag::AccessDenied) => Code::PermissionDenied,
        (Some("read-only"), _) | (_, ErrorTag::InUse | ErrorTag::LockDenied) => {
            Code::FailedPrecondition
        }
        (_, ErrorTag::ResourceDenied | ErrorTag::TooBig) => Code::ResourceExhausted,
        (_, ErrorTag::OperationNotSupported) => Code::Unimplemented,
        _ => Code::InvalidArgument,
    }
}

/// Returns the message for a fault at a path.
pub(super) fn at_path(path: &str, reason: &str) -> String {
    format!("{}: {reason}", abridged(path, PATH_CHARS_MAX))
}

/// Returns the status with a message that fits into a trailer.
pub(crate) fn shortened(status: &Status) -> Status {
    Status::new(status.code(), abridged(status.message(), MESSAGE_CHARS_MAX))
}

/// Leaves out the middle of a long text. A reason often ends with the remedy.
fn abridged(text: &str, chars_max: usize) -> String {
    let (count, end) = (text.chars().count(), chars_max / 4);
    if count <= chars_max {
        return text.to_owned();
    }
    let start = text.chars().take(chars_max - end);
    start.chain(" [...] ".chars()).chain(text.chars().skip(count - end)).collect()
}

/// Returns the status for data with too many bytes.
pub(crate) fn too_big(_: Stopped) -> Status {
    Status::resource_exhausted(format!(
        "the data take more than {} MiB: select less",
        PUSH_UPDATE_BYTES_MAX >> 20
    ))
}

/// Returns the status for paths that take too many steps.
pub(crate) fn too_wide(_: Stopped) -> Status {
    Status::resource_exhausted(
        "the wildcards match too many nodes of the models: name more of the path",
    )
}

/// Decodes a request.
pub(super) fn decoded<T: prost::Message + Default>(bytes: &[u8]) -> Result<T, Status> {
    T::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}
