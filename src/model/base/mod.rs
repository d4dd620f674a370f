//! Types and constants that every module uses: identifiers, time, limits.

pub mod advice;
pub mod cluster;
pub mod identity;
pub mod ids;
pub mod ipv6_zones;
pub mod limits;
pub mod maps;
pub mod memory;
pub mod postcard_errors;
pub mod steps;
pub mod text;
pub mod time;

/// The namespace of all elements of NETCONF (RFC 6241, 3.1).
pub const BASE_NAMESPACE: &str = "urn:ietf:params:xml:ns:netconf:base:1.0";
