//! The messages of clients. Each module parses those of one protocol to the requests of
//! `quorate_model::management`, and prints the replies.
//!
//! | protocol | module |
//! |---|---|
//! | NETCONF | [`netconf`] |
//! | RESTCONF, with the feature `http` | `restconf` |
//! | gNMI, with the feature `gnmi` | `gnmi` |
//! | YANG push | [`push`] |
//! | the command line | [`shell`] |
//!
//! The code is pure, and knows nothing of the cluster. The connections are in `quorate`.
//!
//! This crate is internal: programs use `quorate`. An item is `pub` only if another crate needs it,
//! so that the compiler still reports dead code.
#![allow(missing_docs, reason = "a field or variant of an internal type may speak for itself")]
#![cfg_attr(
    not(feature = "gnmi"),
    allow(dead_code, reason = "the other modules have parts for RESTCONF and gNMI")
)]

#[cfg(test)]
mod fuzz;
#[cfg(feature = "gnmi")]
pub mod gnmi;
pub mod limits;
pub mod netconf;
pub mod push;
#[cfg(feature = "http")]
pub mod restconf;
pub mod shell;
