//! Types and constants that every module uses: identifiers, time, limits.

pub mod advice;
pub mod binary;
pub mod compact;
pub mod encoding;
pub mod growth;
pub mod host_keys;
pub mod identity;
pub mod ids;
pub mod limits;
pub mod maps;
pub mod memory;
pub mod models;
pub mod policy;
pub mod report;
pub mod screen;
pub mod steps;
pub mod table;
pub mod text;
pub mod time;
pub mod timing;
pub mod token;
pub mod unapplied;
pub mod validators;
pub mod web_logins;
pub mod zones;

/// The namespace of all elements of NETCONF (RFC 6241, 3.1).
pub const BASE_NAMESPACE: &str = "urn:ietf:params:xml:ns:netconf:base:1.0";
