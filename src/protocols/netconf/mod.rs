//! NETCONF (RFC 6241, 6242 and 6022): framing, sessions, operations, errors and filters.

mod arrival;
mod call;
pub mod compare;
pub(crate) mod error;
pub mod framing;
pub mod hello;
mod nmda;
pub mod notification;
mod parameters;
pub mod partial_lock;
pub mod relayed;
pub mod reply;
mod request_digest;
pub mod rpc;
pub mod session;
mod subscription;
pub mod txid;
mod vendor_clients;
mod with_defaults;

use quorate_model::base::BASE_NAMESPACE;

/// Returns the namespace of the element at the reader, or `None` if no default namespace is
/// declared.
///
/// Some clients declare no namespace for the elements of the protocol. The result is then `None`,
/// and callers accept the element as one of the expected namespace. With `xmlns=""`, a client
/// explicitly puts the element into no namespace. The result is then the empty text.
fn explicit_namespace<'r>(reader: &'r quorate_model::xml::Reader<'_>) -> Option<&'r str> {
    reader.namespace().or_else(|| reader.is_outside_namespaces().then_some(""))
}

/// Returns whether the element at the reader is the element `name` of the protocol.
fn is_base_element(reader: &quorate_model::xml::Reader<'_>, name: &str) -> bool {
    reader.name() == name && explicit_namespace(reader).is_none_or(|other| other == BASE_NAMESPACE)
}
