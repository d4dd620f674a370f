#![doc = include_str!("docs/library.md")]
#![cfg_attr(
    not(feature = "http"),
    allow(dead_code, reason = "the lower modules have parts for RESTCONF")
)]

pub(crate) mod admission;
pub(crate) mod agent;
pub(crate) mod api;
pub(crate) mod application;
pub(crate) mod attend;
pub(crate) mod base;
pub mod cli;
pub(crate) mod daemon;
pub(crate) mod datastore;
pub(crate) mod document;
pub(crate) mod frontend;
#[cfg(test)]
mod fuzz;
#[cfg(feature = "gnmi")]
pub(crate) mod gnmi;
pub(crate) mod management;
#[cfg(feature = "measure")]
pub mod measure;
pub(crate) mod nacm;
mod netconf;
pub(crate) mod notification;
pub(crate) mod peer;
pub(crate) mod push;
#[cfg_attr(
    not(test),
    expect(
        dead_code,
        unused_imports,
        reason = "only the tests use some of the items and re-exports"
    )
)]
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) mod raft;
#[cfg(any(test, feature = "replay"))]
pub mod replay;
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) mod replication;
#[cfg(feature = "http")]
pub(crate) mod restconf;
pub(crate) mod runtime;
pub(crate) mod service;
pub(crate) mod shell;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
pub(crate) mod storage;
pub(crate) mod transport;
pub(crate) mod xml;
pub(crate) mod yang;

pub use api::change::{Change, Configuration, Item, ItemKind};
pub use api::participant::{Alarm, Participant, Refusal, Registration};
pub use daemon::embed::{Agent, RunningAgent};
pub use daemon::linked::Application;
pub use quorate_client::{self as client, Client, Failure};
#[doc(hidden)]
pub use runtime::allocator::Allocator;

/// Lets the tests compile the example in the manual.
#[cfg(doctest)]
#[doc = include_str!("docs/embedding.md")]
struct Embedding;
