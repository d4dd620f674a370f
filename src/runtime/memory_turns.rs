//! Lets a snapshot and a large import take turns, because a small budget has no room for both.

use crate::limits::MEMORY_TURN_MS_MAX;
use portable_atomic::{AtomicU64, Ordering};
use quorate_model::base::time::Timestamp;
use std::time::Duration;
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::time::timeout;

/// All nodes of a process share its memory.
pub(crate) static TURNS: MemoryTurns = MemoryTurns::new();

/// The turns of snapshots and imports. Neither waits for the other longer than `MEMORY_TURN_MS_MAX`.
pub(crate) struct MemoryTurns {
    /// Snapshots share it. An import that waits for it comes before further snapshots.
    lock: RwLock<()>,
    /// From this time on, snapshots no longer wait for the last import.
    overdue_from: AtomicU64,
}

/// Imports wait until this is dropped.
pub(crate) type SnapshotTurn<'a> = RwLockReadGuard<'a, ()>;

/// Snapshots wait until this is dropped.
pub(crate) type ImportTurn<'a> = RwLockWriteGuard<'a, ()>;

impl MemoryTurns {
    const fn new() -> Self {
        Self { lock: RwLock::const_new(()), overdue_from: AtomicU64::new(0) }
    }

    /// Returns the turn of a snapshot, unless an import has its turn or waits for it.
    pub(crate) fn for_snapshot(&self) -> Option<SnapshotTurn<'_>> {
        self.lock.try_read().ok()
    }

    /// Returns whether an import takes so long that a snapshot must begin without a turn.
    pub(crate) fn is_overdue(&self, now: Timestamp) -> bool {
        now.0 >= self.overdue_from.load(Ordering::Relaxed)
    }

    /// Waits for the turn of an import. With `None`, the import tries without one.
    pub(crate) async fn for_import(&self, clock: impl Fn() -> Timestamp) -> Option<ImportTurn<'_>> {
        let postpone_snapshots =
            || self.overdue_from.store(clock().plus_ms(MEMORY_TURN_MS_MAX).0, Ordering::Relaxed);

        postpone_snapshots();
        let limit = Duration::from_millis(MEMORY_TURN_MS_MAX);
        let turn = timeout(limit, self.lock.write()).await.ok()?;

        postpone_snapshots();
        Some(turn)
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, MEMORY_TURN_MS_MAX, MemoryTurns, Timestamp, timeout};

    const NOW: Timestamp = Timestamp(5);

    #[tokio::test(start_paused = true)]
    async fn an_import_comes_between_two_snapshots() {
        let turns = MemoryTurns::new();
        let first = turns.for_snapshot().unwrap();

        let mut waiting = std::pin::pin!(turns.for_import(|| NOW));
        assert!(timeout(Duration::from_secs(1), &mut waiting).await.is_err());
        drop(first);
        assert!(turns.for_snapshot().is_none() && !turns.is_overdue(NOW));

        let import = waiting.await.unwrap();
        assert!(turns.for_snapshot().is_none());
        drop(import);
        assert!(turns.for_snapshot().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn an_import_goes_on_beside_a_snapshot_that_hangs() {
        let turns = MemoryTurns::new();
        let _hanging = turns.for_snapshot().unwrap();

        assert!(turns.for_import(|| NOW).await.is_none());
        assert!(turns.for_snapshot().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_snapshot_begins_beside_an_import_that_hangs() {
        let turns = MemoryTurns::new();
        let _hanging = turns.for_import(|| NOW).await.unwrap();

        assert!(!turns.is_overdue(NOW.plus_ms(MEMORY_TURN_MS_MAX - 1)));
        assert!(turns.is_overdue(NOW.plus_ms(MEMORY_TURN_MS_MAX)));
    }
}
