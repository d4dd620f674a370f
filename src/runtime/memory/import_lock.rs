//! Keeps a snapshot and a large import from running at once, because a small budget cannot hold both.

use crate::limits::IMPORT_LOCK_WAIT_MS_MAX;
use portable_atomic::{AtomicU64, Ordering};
use quorate_model::base::time::Timestamp;
use std::time::Duration;
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::time::timeout;

/// All nodes of a process share its memory.
pub(crate) static IMPORT_LOCK: ImportLock = ImportLock::new();

/// The lock between snapshots and imports. Neither waits longer than `IMPORT_LOCK_WAIT_MS_MAX`.
pub(crate) struct ImportLock {
    /// Snapshots share it. An import that waits for it comes before further snapshots.
    lock: RwLock<()>,
    /// From this time on, snapshots no longer wait for the last import.
    overdue_at_ms: AtomicU64,
}

/// Imports wait until this is dropped.
pub(crate) type SnapshotPermit<'a> = RwLockReadGuard<'a, ()>;

/// Snapshots wait until this is dropped.
pub(crate) type ImportPermit<'a> = RwLockWriteGuard<'a, ()>;

impl ImportLock {
    const fn new() -> Self {
        Self { lock: RwLock::const_new(()), overdue_at_ms: AtomicU64::new(0) }
    }

    /// Returns the permit for a snapshot, unless an import holds the lock or waits for it.
    pub(crate) fn for_snapshot(&self) -> Option<SnapshotPermit<'_>> {
        self.lock.try_read().ok()
    }

    /// Returns whether an import takes so long that a snapshot must begin without a permit.
    pub(crate) fn is_overdue(&self, now: Timestamp) -> bool {
        now.0 >= self.overdue_at_ms.load(Ordering::Relaxed)
    }

    /// Waits for the permit for an import. With `None`, the import tries without one.
    pub(crate) async fn for_import(
        &self,
        clock: impl Fn() -> Timestamp,
    ) -> Option<ImportPermit<'_>> {
        let postpone_snapshots = || {
            self.overdue_at_ms.store(clock().plus_ms(IMPORT_LOCK_WAIT_MS_MAX).0, Ordering::Relaxed)
        };

        postpone_snapshots();
        let limit = Duration::from_millis(IMPORT_LOCK_WAIT_MS_MAX);
        let permit = timeout(limit, self.lock.write()).await.ok()?;

        postpone_snapshots();
        Some(permit)
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, IMPORT_LOCK_WAIT_MS_MAX, ImportLock, Timestamp, timeout};

    const NOW: Timestamp = Timestamp(5);

    #[tokio::test(start_paused = true)]
    async fn an_import_comes_between_two_snapshots() {
        let lock = ImportLock::new();
        let first = lock.for_snapshot().unwrap();

        let mut waiting = std::pin::pin!(lock.for_import(|| NOW));
        assert!(timeout(Duration::from_secs(1), &mut waiting).await.is_err());
        drop(first);
        assert!(lock.for_snapshot().is_none() && !lock.is_overdue(NOW));

        let import = waiting.await.unwrap();
        assert!(lock.for_snapshot().is_none());
        drop(import);
        assert!(lock.for_snapshot().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn import_proceeds_if_a_snapshot_hangs() {
        let lock = ImportLock::new();
        let _hanging = lock.for_snapshot().unwrap();

        assert!(lock.for_import(|| NOW).await.is_none());
        assert!(lock.for_snapshot().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn snapshot_begins_if_an_import_hangs() {
        let lock = ImportLock::new();
        let _hanging = lock.for_import(|| NOW).await.unwrap();

        assert!(!lock.is_overdue(NOW.plus_ms(IMPORT_LOCK_WAIT_MS_MAX - 1)));
        assert!(lock.is_overdue(NOW.plus_ms(IMPORT_LOCK_WAIT_MS_MAX)));
    }
}
