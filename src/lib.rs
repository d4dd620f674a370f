#![doc = include_str!("docs/library.md")]
#![cfg_attr(
    not(feature = "http"),
    allow(dead_code, reason = "the lower modules have parts for RESTCONF")
)]

pub mod admission;
pub(crate) mod app_host;
pub(crate) mod app_protocol;
pub mod cli;
pub(crate) mod credentials;
pub(crate) mod daemon;
pub(crate) mod frontend;
#[cfg(feature = "kit")]
pub(crate) mod kit;
pub(crate) mod limits;
pub(crate) mod peer;
pub(crate) mod policy;
pub(crate) mod runtime;
pub(crate) mod service;
pub(crate) mod status;
pub(crate) mod transport;

pub use daemon::embed::{Agent, RunningAgent};
pub use daemon::linked::Application;
pub use quorate_client::{self as client, Client, Failure};
#[cfg(feature = "replay")]
pub use quorate_cluster::replay;
#[cfg(feature = "sim")]
pub use quorate_cluster::sim;
pub use quorate_model::api::change::{Change, Configuration, Item, ItemKind};
pub use quorate_model::api::participant::{Alarm, Participant, Refusal, Registration};
#[cfg(feature = "measure")]
pub use quorate_model::measure;
#[doc(hidden)]
pub use runtime::memory::allocator::Allocator;

/// Lets the tests compile the example in the manual.
#[cfg(doctest)]
#[doc = include_str!("docs/embedding.md")]
struct Embedding;
