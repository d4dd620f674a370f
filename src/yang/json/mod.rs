//! Data in JSON (RFC 7951).

pub(crate) mod print;
