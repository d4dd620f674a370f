//! Decides which long computations run at normal priority.
//!
//! The kernel compares a low priority with all processes of the machine, so next to busy programs
//! such a thread hardly runs. So one computation for each processor runs at normal priority.
//! Further ones get the low priority, so that they do not slow down the agent and its sessions.

use std::sync::LazyLock;
use tokio::sync::{Semaphore, SemaphorePermit};

const NICENESS: i32 = 10;

static NORMAL_PERMITS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)));

/// Returns a permit to compute at normal priority, if a processor has no computation.
pub(crate) fn try_normal_permit() -> Option<SemaphorePermit<'static>> {
    NORMAL_PERMITS.try_acquire().ok()
}

/// Gives the calling thread the low priority. It cannot return to normal priority.
pub(crate) fn lower() {
    if let Err(error) = rustix::process::nice(NICENESS) {
        tracing::debug!(%error, "could not lower the priority of a computation");
    }
}
