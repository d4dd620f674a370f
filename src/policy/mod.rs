//! The decisions about what a client may do.
//!
//! Each function gets facts and returns a verdict. `service` gathers the facts, waits and acts.

pub(crate) mod incoming;
pub(crate) mod restore;
