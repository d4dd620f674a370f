//! Writes the commit index to a file of its own, on a thread of its own. No request waits for it.

use quorate_cluster::raft::LogPosition;
use quorate_cluster::storage::{Disk, write_commit_index};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

/// The thread that writes the commit index.
pub(super) struct CommitIndexWriter {
    pending: Arc<PendingWrite>,
    thread: JoinHandle<()>,
}

/// The newest position that has not been written yet.
#[derive(Default)]
struct PendingWrite {
    next: Mutex<Next>,
    changed: Condvar,
}

#[derive(Default)]
struct Next {
    committed: Option<LogPosition>,
    ends: bool,
}

impl CommitIndexWriter {
    /// Starts the thread.
    ///
    /// # Errors
    /// If the system cannot create the thread.
    pub(super) fn start(disk: Arc<dyn Disk>) -> std::io::Result<Self> {
        let pending = Arc::new(PendingWrite::default());
        let own = Arc::clone(&pending);
        let thread = std::thread::Builder::new().name("commit-index".to_owned());
        let thread = thread.spawn(move || {
            while let Some(committed) = own.wait() {
                if let Err(error) = write_commit_index(&*disk, committed) {
                    tracing::warn!(%error, "could not write the commit index, continuing");
                }
            }
        })?;
        Ok(Self { pending, thread })
    }

    /// Writes a position in the background. It replaces an earlier one that has not been written
    /// yet.
    pub(super) fn write(&self, committed: LogPosition) {
        self.pending.lock().committed = Some(committed);
        self.pending.changed.notify_one();
    }

    /// Stops the thread after it has written the last position.
    pub(super) fn stop(self) {
        self.pending.lock().ends = true;
        self.pending.changed.notify_one();
        if self.thread.join().is_err() {
            tracing::error!(
                "the thread that writes the commit index has panicked; nothing is lost"
            );
        }
    }
}

impl PendingWrite {
    /// Locks the position. No code that holds the lock can panic, so a poisoned lock is still
    /// valid.
    fn lock(&self) -> MutexGuard<'_, Next> {
        self.next.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the next position. Returns `None` when the thread must stop.
    fn wait(&self) -> Option<LogPosition> {
        let idle = |next: &mut Next| next.committed.is_none() && !next.ends;
        let next = self.changed.wait_while(self.lock(), idle);
        next.unwrap_or_else(PoisonError::into_inner).committed.take()
    }
}
