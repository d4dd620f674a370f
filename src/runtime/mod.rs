//! Clocks, random numbers, files, memory, connections, tasks, and the handle to the agent's thread.

pub(crate) mod clock;
pub(crate) mod computations;
pub(crate) mod descriptors;
pub(crate) mod disk;
pub(crate) mod files;
pub(crate) mod handle;
pub(crate) mod host;
pub(crate) mod libyang_plugins;
pub(crate) mod log_output;
pub(crate) mod member_clocks;
pub(crate) mod memory;
pub(crate) mod network;
pub(crate) mod progress_line;
pub(crate) mod random;
pub(crate) mod shutdown;
pub(crate) mod tasks;
pub(crate) mod thread_progress;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a value. No code that holds such a lock leaves the value half changed.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
