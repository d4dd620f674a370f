//! Validates chains of certificates (RFC 5280), and maps them to users (RFC 7407).

mod constraints;
#[cfg(test)]
mod fuzz;
mod list_scope;
pub(crate) mod names;
pub(crate) mod path;
pub(crate) mod revocation;
pub(crate) mod signatures;
pub(crate) mod trust;
