//! Access to the outside of the process: clocks, random numbers, files and connections. The other
//! modules get the time, random numbers and data from here.

pub(crate) mod alarms;
pub(crate) mod applications;
pub(crate) mod attend;
pub(crate) mod clock;
pub(crate) mod computations;
pub(crate) mod descriptors;
pub(crate) mod device;
pub(crate) mod disk;
pub(crate) mod doors;
pub(crate) mod events;
mod fair_queue;
pub(crate) mod handle;
pub(crate) mod host;
mod local_accounts;
pub(crate) mod monitor;
pub(crate) mod operator_file;
pub(crate) mod pace;
pub(crate) mod password;
pub(crate) mod peer;
mod process;
pub(crate) mod random;
mod rare_line;
pub(crate) mod service;
pub(crate) mod session;
pub(crate) mod shutdown;
pub(crate) mod snapshots;
pub(crate) mod ssh;
pub(crate) mod tasks;
pub(crate) mod unix;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a value. No code that holds such a lock leaves the value half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
