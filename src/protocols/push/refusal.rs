//! The errors of the operations on subscriptions (RFC 8640, 7).

use super::MS_PER_CENTISECOND;
use super::operation::SubscriptionOperation;
use crate::limits::PUSH_UPDATE_BYTES_MAX;
use quorate_model::request::error::{ErrorHint, ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::yang::schema::{SUBSCRIPTIONS, SUSPENSIONS, Schema, YANG_PUSH};
use std::fmt::Display;

/// The message for a request that refers to a filter in `/filters`.
pub(super) const NO_NAMED_FILTERS: &str = "there are no named filters: put the filter into the request, or set yang-push to \"configured\"";

/// The reason why a subscription is refused, suspended or terminated. Each is an identity of
/// RFC 8639, of RFC 8641 or of `quorate-suspensions`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    DatastoreNotSubscribable,
    EncodingUnsupported,
    FilterUnavailable,
    FilterUnsupported,
    InsufficientResources,
    LeadershipLost,
    MemberStopping,
    NoQuorum,
    NoSuchSubscription,
    NoSuchSubscriptionResync,
    OnChangeUnsupported,
    PeriodUnsupported,
    SourceUnavailable,
    StreamUnavailable,
    SyncTooBig,
    UnchangingSelection,
    UnsupportableVolume,
    UpdateTooBig,
}

/// The kind of a subscription's target. Each kind has its own filters and hints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TargetKind {
    Stream,
    Datastore,
}

impl Reason {
    /// Returns the identity, with the name of its module.
    pub fn identity(self) -> String {
        let (module, name) = match self {
            Self::DatastoreNotSubscribable => (YANG_PUSH, "datastore-not-subscribable"),
            Self::EncodingUnsupported => (SUBSCRIPTIONS, "encoding-unsupported"),
            Self::FilterUnavailable => (SUBSCRIPTIONS, "filter-unavailable"),
            Self::FilterUnsupported => (SUBSCRIPTIONS, "filter-unsupported"),
            Self::InsufficientResources => (SUBSCRIPTIONS, "insufficient-resources"),
            Self::LeadershipLost => (SUSPENSIONS, "leadership-lost"),
            Self::MemberStopping => (SUSPENSIONS, "member-stopping"),
            Self::NoQuorum => (SUSPENSIONS, "no-quorum"),
            Self::NoSuchSubscription => (SUBSCRIPTIONS, "no-such-subscription"),
            Self::NoSuchSubscriptionResync => (YANG_PUSH, "no-such-subscription-resync"),
            Self::OnChangeUnsupported => (YANG_PUSH, "on-change-unsupported"),
            Self::PeriodUnsupported => (YANG_PUSH, "period-unsupported"),
            Self::SourceUnavailable => (SUSPENSIONS, "source-unavailable"),
            Self::StreamUnavailable => (SUBSCRIPTIONS, "stream-unavailable"),
            Self::SyncTooBig => (YANG_PUSH, "sync-too-big"),
            Self::UnchangingSelection => (YANG_PUSH, "unchanging-selection"),
            Self::UnsupportableVolume => (SUBSCRIPTIONS, "unsupportable-volume"),
            Self::UpdateTooBig => (YANG_PUSH, "update-too-big"),
        };
        format!("{module}:{name}")
    }

    /// Returns a reason that these models have. Those that an earlier release has stored lack ours.
    pub fn known_to(self, schema: &Schema) -> Self {
        let is_unknown = self.identity().starts_with(SUSPENSIONS)
            && schema.module_by_name(SUSPENSIONS).is_none();
        if is_unknown { Self::InsufficientResources } else { self }
    }

    fn error_tag(self) -> ErrorTag {
        match self {
            Self::InsufficientResources => ErrorTag::ResourceDenied,
            Self::OnChangeUnsupported => ErrorTag::OperationNotSupported,
            Self::SyncTooBig | Self::UpdateTooBig => ErrorTag::TooBig,
            _ => ErrorTag::InvalidValue,
        }
    }
}

/// Returns an error that has the identity of `reason` as its `error-app-tag`.
pub fn refusal(reason: Reason, message: impl Into<String>) -> RequestError {
    RequestError::new(ErrorType::Application, reason.error_tag(), message).tagged(reason.identity())
}

/// Returns a hint for `establish-subscription`. `for_operation` adapts it to other operations.
fn hint(target: TargetKind, leaf: &str, value: impl Display) -> ErrorInfo {
    let (module, container) = match target {
        TargetKind::Stream => (SUBSCRIPTIONS, "establish-subscription-stream-error-info"),
        TargetKind::Datastore => (YANG_PUSH, "establish-subscription-datastore-error-info"),
    };

    ErrorInfo::Hint(Box::new(ErrorHint {
        module: module.to_owned(),
        container: container.to_owned(),
        leaf: leaf.to_owned(),
        text: value.to_string(),
    }))
}

/// Puts the hints of an error into the container of its operation.
pub fn for_operation(operation: SubscriptionOperation, mut error: RequestError) -> RequestError {
    for info in &mut error.info {
        if let ErrorInfo::Hint(hint) = info {
            hint.container = match operation {
                SubscriptionOperation::Resync => "resync-subscription-error".to_owned(),
                _ => hint.container.replace("establish-subscription", operation.name()),
            };
        }
    }
    error
}

/// Returns the error for a filter that cannot be used.
pub(super) fn bad_filter(target: TargetKind, cause: impl Display) -> RequestError {
    let message = format!("the filter cannot be used: {cause}");
    refusal(Reason::FilterUnsupported, message).with(hint(target, "filter-failure-hint", cause))
}

/// Returns the error for a period, with the nearest one that is possible.
pub fn bad_period(message: String, possible_ms: u64) -> RequestError {
    let possible = hint(TargetKind::Datastore, "period-hint", possible_ms / MS_PER_CENTISECOND);
    refusal(Reason::PeriodUnsupported, message).with(possible)
}

/// Returns the error for an update with too many bytes.
pub fn too_big(reason: Reason) -> RequestError {
    let limit_mib = PUSH_UPDATE_BYTES_MAX >> 20;
    let mut message = format!("the data take more than {limit_mib} MiB: select less");
    if reason == Reason::SyncTooBig {
        message.push_str(", or set sync-on-start to false");
    }

    let limit_kib = PUSH_UPDATE_BYTES_MAX >> 10;
    refusal(reason, message).with(hint(TargetKind::Datastore, "kilobytes-limit", limit_kib))
}

/// Returns the error for an id that an operation cannot use. The GET of RESTCONF has no operation.
pub fn no_such_subscription(operation: Option<SubscriptionOperation>) -> RequestError {
    match operation {
        Some(SubscriptionOperation::Resync) => refusal(
            Reason::NoSuchSubscriptionResync,
            "you have no on-change subscription with this id here",
        ),
        Some(SubscriptionOperation::Kill) => {
            refusal(Reason::NoSuchSubscription, "this node has no subscription with this id")
        }
        _ => refusal(Reason::NoSuchSubscription, "you have no subscription with this id here"),
    }
}
