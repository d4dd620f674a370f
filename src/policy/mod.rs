//! The decisions about what a client may do.
//!
//! Each function gets its inputs and returns a verdict. `service` gathers the inputs, waits and acts.

pub(crate) mod grants;
pub(crate) mod incoming;
pub(crate) mod logins;
pub(crate) mod operations;
pub(crate) mod passwords;
pub(crate) mod restore;
pub(crate) mod startup;
