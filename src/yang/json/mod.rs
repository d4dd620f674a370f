//! Data in JSON (RFC 7951).

mod any;
pub(crate) mod any_object;
pub(crate) mod notes;
pub(crate) mod parse;
pub(crate) mod print;
mod scalar;
pub(crate) mod stream;
