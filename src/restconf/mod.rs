//! RESTCONF (RFC 8040, 8072, 8527): turns the parts of a request into reads, edits and calls, and
//! their results into bytes.

pub(crate) mod api;
pub(crate) mod body;
pub(crate) mod commit_options;
pub(crate) mod compare;
pub(crate) mod describe;
pub(crate) mod edit;
pub(crate) mod event;
pub(crate) mod fault;
mod fields;
#[cfg(test)]
mod fuzz;
pub(crate) mod media;
pub(crate) mod operation;
pub(crate) mod page;
pub(crate) mod patch;
pub(crate) mod print;
pub(crate) mod query;
pub(crate) mod search;
pub(crate) mod selection;
#[cfg(test)]
mod tests;
pub(crate) mod uri;

/// The path of the API resource.
pub(crate) const ROOT: &str = "/restconf";

/// The namespace of the module `ietf-restconf`.
const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-restconf";
