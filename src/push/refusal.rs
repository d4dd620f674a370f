//! The errors of the operations on subscriptions (RFC 8640, 7).

use crate::base::limits::PUSH_UPDATE_BYTES_MAX;
use crate::management::error::{ErrorHint, ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::yang::schema::{SUBSCRIPTIONS, YANG_PUSH};

/// Returns the error with an identity of RFC 8639 or RFC 8641.
pub(crate) fn refusal(identity: &str, message: impl Into<String>) -> RequestError {
    let (module, tag) = match identity {
        "encoding-unsupported" | "filter-unsupported" | "no-such-subscription" => {
            (SUBSCRIPTIONS, ErrorTag::InvalidValue)
        }
        "insufficient-resources" => (SUBSCRIPTIONS, ErrorTag::ResourceDenied),
        "on-change-unsupported" => (YANG_PUSH, ErrorTag::OperationNotSupported),
        "sync-too-big" | "update-too-big" => (YANG_PUSH, ErrorTag::TooBig),
        _ => (YANG_PUSH, ErrorTag::InvalidValue),
    };
    RequestError::new(ErrorType::Application, tag, message).tagged(format!("{module}:{identity}"))
}

/// Returns a hint for `establish-subscription`. `target` is `stream` or `datastore`.
fn hint(target: &str, leaf: &str, text: impl ToString) -> ErrorInfo {
    ErrorInfo::Hint(Box::new(ErrorHint {
        module: if target == "stream" { SUBSCRIPTIONS } else { YANG_PUSH }.to_owned(),
        container: format!("establish-subscription-{target}-error-info"),
        leaf: leaf.to_owned(),
        text: text.to_string(),
    }))
}

/// Puts the hints of an error into the container of its operation.
pub(crate) fn of_operation(operation: &str, mut error: RequestError) -> RequestError {
    for info in &mut error.info {
        if let ErrorInfo::Hint(hint) = info {
            hint.container = match operation {
                "resync-subscription" => format!("{operation}-error"),
                _ => hint.container.replace("establish-subscription", operation),
            };
        }
    }
    error
}

pub(super) fn bad_filter(target: &str, why: impl ToString) -> RequestError {
    refusal("filter-unsupported", format!("the filter cannot be used: {}", why.to_string()))
        .with(hint(target, "filter-failure-hint", why))
}

/// Returns the error for a period, with the nearest one that is possible.
pub(crate) fn bad_period(message: String, possible_ms: u64) -> RequestError {
    refusal("period-unsupported", message).with(hint("datastore", "period-hint", possible_ms / 10))
}

/// Returns the error for an update with too many bytes.
pub(crate) fn too_big(identity: &str) -> RequestError {
    let other = if identity == "sync-too-big" { ", or set sync-on-start to false" } else { "" };
    let message =
        format!("the data take more than {} MiB: select less{other}", PUSH_UPDATE_BYTES_MAX >> 20);
    refusal(identity, message).with(hint(
        "datastore",
        "kilobytes-limit",
        PUSH_UPDATE_BYTES_MAX >> 10,
    ))
}

/// Returns the error for an id that an operation cannot use.
pub(crate) fn no_such_subscription(operation: &str) -> RequestError {
    match operation {
        "resync-subscription" => refusal(
            "no-such-subscription-resync",
            "you have no on-change subscription with this id here",
        ),
        "kill-subscription" => {
            refusal("no-such-subscription", "this node has no subscription with this id")
        }
        _ => refusal("no-such-subscription", "you have no subscription with this id here"),
    }
}
