//! How the members of a cluster agree on changes, and keep them. A single node is a cluster of one.
//!
//! | to learn | begin with |
//! |---|---|
//! | what a node does with a request, a message or the passage of time | [`agent`] |
//! | what the log contains, and what each entry does | [`replication`], and its `PROTOCOL.md` |
//! | how an entry is committed | [`raft`] |
//! | what is on the disk | [`storage`] |
//!
//! The code is pure: it gets events and the time as arguments, and returns what is to be done. So
//! the module `sim` can run whole clusters from a seed.
//!
//! This crate is internal: programs use `quorate`. An item is `pub` only if another crate needs it,
//! so that the compiler still reports dead code.
#![allow(missing_docs, reason = "a field or variant of an internal type may speak for itself")]

pub mod agent;
pub mod level;
pub mod limits;
mod logging;
pub mod notification;
#[deny(clippy::wildcard_enum_match_arm)]
pub mod raft;
#[cfg(any(test, feature = "replay"))]
pub mod replay;
#[deny(clippy::wildcard_enum_match_arm)]
pub mod replication;
pub mod rules;
pub mod schema_mismatch;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
pub mod spill;
pub mod storage;
