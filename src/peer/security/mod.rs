//! The certificate authority, the credentials of this node, and the TLS settings between members.

pub(crate) mod authority;
pub(super) mod credentials_file;
pub(super) mod tls;
