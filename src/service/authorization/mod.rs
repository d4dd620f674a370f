//! Checks what a session may do (RFC 8341), and ends the sessions whose access was revoked.

pub(super) mod access;
pub(super) mod cluster_rights;
pub(crate) mod revocation;
pub(crate) mod trusted;
#[cfg(feature = "http")]
pub(crate) mod web_permissions;
