//! The request for notifications (RFC 5277).

use crate::base::time::EventTime;
use crate::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::request::filter::event::EventFilter;
use crate::yang::json::parse::parse_path;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};

/// The name of the module with `<create-subscription>`.
pub const MODULE: &str = "notifications";
/// Its namespace, which is also that of `<notification>`.
pub const NAMESPACE: &str = "urn:ietf:params:xml:ns:netconf:notification:1.0";
/// The name of the operation.
pub const OPERATION: &str = "create-subscription";
/// The name of the stream with all events.
pub const STREAM: &str = "NETCONF";

/// A `<create-subscription>` (RFC 5277, 2.1.1).
///
/// Invariant: `start` is not later than `stop`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Subscribe {
    pub stream: Option<String>,
    pub filter: Option<EventFilter>,
    pub start: Option<EventTime>,
    pub stop: Option<EventTime>,
}

/// Returns the error for a `startTime` or `stopTime` that is not possible (RFC 5277, 2.1.1).
pub fn bad_time(name: &str, message: String) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::BadElement, message)
        .with(ErrorInfo::BadElement(name.to_owned()))
}

/// Returns the notification that a path names, with the instance that contains it.
pub fn notification_at(schema: &Schema, path: &str) -> Option<(InstancePath, NodeId)> {
    let (above, last) = path.rsplit_once('/')?;
    let instance =
        if above.is_empty() { InstancePath::default() } else { parse_path(schema, above).ok()? };
    let parent = instance.0.last();
    let (module, name) = match last.split_once(':') {
        Some((module, name)) => (schema.module(schema.module_by_name(module)?), name),
        None => (schema.module_of(parent?.node), last),
    };
    let found = match parent {
        None => schema.notification(Some(&module.namespace), name),
        Some(step)
            if step.selector == Selector::None && schema.node(step.node).list().is_some() =>
        {
            return None;
        }
        Some(step) => schema.nested_notification(step.node, Some(&module.namespace), name),
    };
    Some((instance, found.found()?))
}
