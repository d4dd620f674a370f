//! RESTCONF (RFC 8040, 8072, 8527): turns the parts of a request into reads, edits and calls, and
//! their results into bytes.

pub mod api;
pub mod body;
pub mod commit_options;
pub mod compare;
pub mod describe;
pub mod draft;
pub mod edit;
pub mod event;
pub mod fault;
mod fields;
#[cfg(test)]
mod fuzz;
pub mod media;
pub mod operation;
pub mod page;
pub mod patch;
pub mod print;
pub mod query;
pub mod search;
pub mod selection;
#[cfg(test)]
mod tests;
pub mod uri;

/// The path of the API resource.
pub const ROOT: &str = "/restconf";

/// The namespace of the module `ietf-restconf`.
const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-restconf";
