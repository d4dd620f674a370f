//! RESTCONF (RFC 8040, 8072, 8527): turns the parts of a request into reads, edits and calls, and
//! their results into bytes.

pub mod api;
pub mod compare;
pub mod describe;
pub mod draft;
pub mod error;
pub mod event;
#[cfg(test)]
mod fuzz;
pub mod media;
pub mod operation;
pub mod query;
pub mod reading;
#[cfg(test)]
mod tests;
pub mod uri;
pub mod writing;

/// The path of the API resource.
pub const ROOT: &str = "/restconf";

/// The namespace of the module `ietf-restconf`.
const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-restconf";
