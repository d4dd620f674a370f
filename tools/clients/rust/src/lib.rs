//! Connects device software to a Quorate agent. This crate contains nothing of the agent itself.
//!
//! Create an [`Application`], register functions, and call [`Application::run`]:
//!
//! ```no_run
//! use quorate_client::{Application, Entry, Failure};
//! use serde_json::json;
//!
//! #[derive(serde::Deserialize)]
//! struct Fan {
//!     name: String,
//!     rpm: u32,
//! }
//!
//! Application::new("fans")
//!     .validate("/acme:fans/fan", |entry: Entry<Fan>, _| match entry.after {
//!         Some(fan) if fan.rpm > 9000 => Err(Failure::new("the fan is not that fast")),
//!         _ => Ok(()),
//!     })
//!     .commit("/acme:fans/fan", |entry: Entry<Fan>, _| {
//!         if let Some(fan) = entry.after {
//!             println!("{} runs at {}", fan.name, fan.rpm);
//!         }
//!         Ok(())
//!     })
//!     .provide("/acme:fans/temperature", |_| Ok(json!(41)))
//!     .run()?;
//! # Ok::<(), Failure>(())
//! ```
//!
//! * A [`Client`] reads, edits, pushes state and sends notifications, from any thread. A program
//!   that needs nothing else gets one from `Application::new("name").start()`.
//! * An operation that takes time sends text and learns of a cancellation with [`current_call`].
//! * A program with an event loop of its own uses [`protocol::Connection`], which starts no thread.
//! * The crate `quorate` runs the same `Application` inside the process of the agent.
//!
//! Data follow RFC 7951, so numbers of 64 bits and decimals are strings. Give a measured number as a
//! [`Float`]. The library logs with `tracing`: install a subscriber to see why it waits for the
//! agent.

mod application;
mod applied;
mod attach;
mod client;
mod commit;
mod connection;
mod edit;
mod entry;
mod failure;
mod follower;
mod functions;
pub mod limits;
mod losses;
mod message;
mod role;
mod runner;
mod running_call;
mod session;
mod sessions;
mod subscribers;
pub mod typed;
mod typed_data;
mod whole;
mod writer;

pub use application::Application;
pub use attach::{Leftovers, Subscription};
pub use client::{Client, Datastore, EditOptions, EditOutcome, GetOptions, GetOutcome};
pub use edit::{Edit, Operation, Position};
pub use entry::{Entry, ItemOperation};
pub use failure::Failure;
pub use follower::{Side, Transaction};
pub use functions::{after_reply, current_call};
pub use role::Role;
#[doc(hidden)]
pub use runner::LinkedAgent;
pub use running_call::RunningCall;
pub use subscribers::{Presence, Subscriber};
pub use typed_data::Float;
pub use whole::WholeChanges;
pub use writer::Rows;

/// The messages of the application protocol, for programs with an event loop of their own.
pub mod protocol {
    pub use crate::attach::{Attach, AttachOptions, Offer, Phase};
    pub use crate::connection::{Connection, RequestError};
    pub use crate::message::{ChangeParameters, ChangePart, Changes, Message, Request};
    pub use crate::role::RoleNews;
    pub use crate::writer::{Answer, Writer};
}

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// Locks a value. No function of the application runs under such a lock, so none is poisoned.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Locks a value as soon as it `is_ready`.
fn lock_when<'a, T>(
    mutex: &'a Mutex<T>,
    changed: &Condvar,
    is_ready: impl Fn(&T) -> bool,
) -> MutexGuard<'a, T> {
    let waited = changed.wait_while(lock(mutex), |value| !is_ready(value));
    waited.unwrap_or_else(PoisonError::into_inner)
}

/// Starts a thread without an owner, because a function that hangs must not delay a stop.
fn spawn(work: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
    std::thread::Builder::new().name("application".to_owned()).spawn(work)?;
    Ok(())
}

/// Calls a function of the application, and turns its panic into an error.
fn catch_panic<T>(function: impl FnOnce() -> T) -> Result<T, Failure> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(function))
        .map_err(|_panic| Failure::new("a function of the application has panicked"))
}
