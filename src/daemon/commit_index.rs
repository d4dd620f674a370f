//! Writes the commit index to a file of its own, on a thread of its own. No request waits for it.

use crate::runtime::clock;
use quorate_cluster::limits::COMMIT_INDEX_MS;
use quorate_cluster::raft::LogPosition;
use quorate_cluster::storage::{
    Disk, create_commit_index, write_commit_index, write_commit_index_unsynced,
};
use quorate_model::base::time::Timestamp;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

/// The thread that writes the commit index.
pub(super) struct CommitIndexWriter {
    pending: Arc<PendingWrite>,
    thread: JoinHandle<()>,
    disk: Arc<dyn Disk>,
    /// The last position whose revision has gone to the device.
    handed_out: LogPosition,
    /// The time from which such a position may cause a flush again.
    next_flush: Timestamp,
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
        if let Err(error) = create_commit_index(&*disk) {
            tracing::debug!(%error, "could not create the file for the commit index");
        }

        let pending = Arc::new(PendingWrite::default());
        let (own, own_disk) = (Arc::clone(&pending), Arc::clone(&disk));
        let thread = std::thread::Builder::new().name("commit-index".to_owned());
        let thread = thread.spawn(move || {
            let mut written = None;
            while let Some(committed) = own.wait() {
                if written == Some(committed) {
                    continue;
                }
                match write_commit_index(&*own_disk, committed) {
                    Ok(()) => written = Some(committed),
                    Err(error) => {
                        tracing::warn!(%error, "could not write the commit index, continuing");
                    }
                }
            }
        })?;
        let (handed_out, next_flush) = (LogPosition::default(), Timestamp(0));
        Ok(Self { pending, thread, disk, handed_out, next_flush })
    }

    /// Records a position before its revision goes to the device. Otherwise a member that restarts alone
    /// would take the change out again (PROTOCOL U0). Only the first revision after a quiet time
    /// gets a flush of its own: in a series, each write to the log has the index of the one before.
    pub(super) fn hand_out(&mut self, committed: LogPosition) {
        if std::mem::replace(&mut self.handed_out, committed) == committed {
            return;
        }

        // If this fails, the durable write is still there, and reports the error.
        drop(write_commit_index_unsynced(&*self.disk, committed));

        let now = clock::now();
        if std::mem::replace(&mut self.next_flush, now.plus_ms(COMMIT_INDEX_MS)) <= now {
            self.write(committed);
        }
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
