//! Clocks, random numbers, files, memory, connections, tasks, and the handle to the agent's thread.

pub(crate) mod admission;
pub(crate) mod allocator;
pub(crate) mod audit;
pub(crate) mod clock;
pub(crate) mod computations;
pub(crate) mod connection;
pub(crate) mod descriptors;
pub(crate) mod disk;
pub(crate) mod fair_queue;
pub(crate) mod handle;
pub(crate) mod host;
pub(crate) mod key_material;
pub(crate) mod login;
pub(crate) mod lone_start;
pub(crate) mod lookup;
pub(crate) mod member_clocks;
pub(crate) mod memory;
pub(crate) mod memory_turns;
pub(crate) mod moving;
pub(crate) mod operator_file;
pub(crate) mod outgoing;
pub(crate) mod pace;
pub(crate) mod plain_files;
pub(crate) mod plugin_files;
pub(crate) mod priority;
pub(crate) mod progress;
pub(crate) mod progress_line;
pub(crate) mod random;
pub(crate) mod rare_line;
pub(crate) mod read_copies;
pub(crate) mod recent_log;
pub(crate) mod shutdown;
pub(crate) mod starvation;
pub(crate) mod storage_keys;
pub(crate) mod tasks;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a value. No code that holds such a lock leaves the value half changed.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
