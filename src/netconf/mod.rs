//! NETCONF (RFC 6241, 6242 and 6022): framing, sessions, operations, errors and filters.

mod arrival;
mod call;
pub(crate) mod compare;
pub(crate) mod error;
pub(crate) mod framing;
pub(crate) mod hello;
mod nmda;
pub(crate) mod notification;
mod parameters;
pub(crate) mod partial_lock;
pub(crate) mod relayed;
pub(crate) mod reply;
mod request_digest;
pub(crate) mod rpc;
pub(crate) mod session;
mod subscription;
pub(crate) mod txid;
mod with_defaults;

use crate::base::BASE_NAMESPACE;

/// Returns the namespace of the element at the reader, or `None` if no default namespace is
/// declared.
///
/// Some clients declare no namespace for the elements of the protocol. The result is then `None`,
/// and callers accept the element as one of the expected namespace. With `xmlns=""`, a client
/// explicitly puts the element into no namespace. The result is then the empty text.
fn stated_namespace<'r>(reader: &'r crate::xml::Reader<'_>) -> Option<&'r str> {
    reader.namespace().or_else(|| reader.is_outside_namespaces().then_some(""))
}

/// Returns whether the element at the reader is the element `name` of the protocol.
fn is_base_element(reader: &crate::xml::Reader<'_>, name: &str) -> bool {
    reader.name() == name && stated_namespace(reader).is_none_or(|other| other == BASE_NAMESPACE)
}
