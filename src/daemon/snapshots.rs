//! Decides when snapshots are taken, and writes them.

use super::disk_budget::DiskBudget;
use crate::limits::{SNAPSHOT_BYTES_PER_ENTRY, SNAPSHOT_ENTRIES};
use crate::peer::snapshot::files::{ensure_space, write_snapshot};
use crate::runtime::disk::throttle::Throttle;
use crate::runtime::memory;
use quorate_cluster::raft::SnapshotMeta;
use quorate_cluster::replication::snapshot::forget_revisions_beyond;
use quorate_cluster::replication::state::State;
use quorate_cluster::storage::{Disk, SnapshotReader, verify_snapshot};
use quorate_model::base::ids::LogIndex;
use quorate_model::base::time::Timestamp;
use quorate_model::yang::schema::Schema;
use std::sync::Arc;

/// Milliseconds from a failed snapshot to the next attempt.
const RETRY_MS: u64 = 10_000;
/// The pause between two urgent snapshots, as a multiple of the time that the first one took.
const URGENT_PAUSE: u64 = 9;

/// Decides when the next snapshot is due. Frequent snapshots limit the bytes and entries of the log
/// that a start has to read, but a large state must not be written all the time.
#[derive(Debug)]
pub(super) struct Schedule {
    /// The number of bytes by which the log grows between two snapshots.
    pub(super) log_bytes: u64,
    /// The size of the log at which the next snapshot is due.
    next_bytes: u64,
    /// The log index at which the next snapshot is due.
    next_index: LogIndex,
    /// True if a snapshot is needed now, for a member or to free disk space.
    pub(super) is_requested: bool,
    /// The index that `take-snapshot` has promised last.
    pub(super) promised: LogIndex,
    /// The speed of the work on a snapshot.
    pub(super) pace: Throttle,
    /// The time when the last work on a snapshot began.
    pub(super) began: Timestamp,
    /// No snapshot starts before this time, because the last one has failed.
    not_before: Timestamp,
    /// No urgent snapshot starts before this time, so that they do not keep the disk busy.
    not_urgent_before: Timestamp,
    /// Snapshots that nobody needs any more.
    outdated: Vec<LogIndex>,
    /// A snapshot from another member. The files that it replaces still exist.
    received: Option<LogIndex>,
}

/// Work on files that exist already.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CleanUp {
    /// Verify the received snapshot at this index.
    Verify(LogIndex),
    /// Delete these snapshots.
    Delete(Vec<LogIndex>),
}

impl Schedule {
    /// Creates the schedule for a log that continues from a snapshot at the index `from`, or from 0
    /// if there is none.
    pub(super) fn new(log_bytes: u64, from: LogIndex) -> Self {
        Self {
            log_bytes,
            next_bytes: log_bytes,
            next_index: LogIndex(from.0.saturating_add(SNAPSHOT_ENTRIES)),
            is_requested: false,
            promised: LogIndex(0),
            pace: Throttle::default(),
            began: Timestamp(0),
            not_before: Timestamp(0),
            not_urgent_before: Timestamp(0),
            outdated: Vec::new(),
            received: None,
        }
    }

    /// Returns whether a snapshot is due, for a log of this size that is applied up to this index.
    /// While snapshots are sent to members, the number of entries alone does not justify a new one:
    /// after their snapshot, those members need the log entries that follow it.
    pub(super) fn is_due(
        &self,
        now: Timestamp,
        log_bytes: u64,
        applied: LogIndex,
        is_sending: bool,
    ) -> bool {
        let has_grown = log_bytes >= self.next_bytes || applied >= self.next_index && !is_sending;
        (self.is_requested || has_grown) && self.may_begin(now)
    }

    /// Records that there is a snapshot at `index` with `bytes` bytes, and that `log_bytes` bytes of
    /// the log are left.
    pub(super) fn snapshot_exists(&mut self, index: LogIndex, bytes: u64, log_bytes: u64) {
        let entries = SNAPSHOT_ENTRIES.max(bytes / SNAPSHOT_BYTES_PER_ENTRY);
        self.next_index = self.next_index.max(LogIndex(index.0.saturating_add(entries)));
        self.next_bytes = log_bytes.saturating_add(self.log_bytes);
    }

    /// Records that this node has written a snapshot. It may have begun before a backup asked for one.
    pub(super) fn written(&mut self, index: LogIndex) {
        // If a member needs an even newer snapshot, the agent requests it again.
        self.is_requested = index < self.promised;
        if self.is_requested {
            self.pace.enable();
        }
    }

    /// Makes the next snapshot due at once, even if the last one has just failed. There is a pause
    /// after each urgent snapshot, because on a full disk, each change of another member makes the
    /// next one urgent.
    pub(super) fn set_urgent(&mut self, now: Timestamp) {
        if now >= self.not_urgent_before {
            self.is_requested = true;
            self.not_before = Timestamp(0);
        }
    }

    /// Records that the work on a snapshot has ended.
    pub(super) fn ended(&mut self, now: Timestamp) {
        self.pace.disable();
        let pause = now.ms_since(self.began).saturating_mul(URGENT_PAUSE);
        self.not_urgent_before = self.not_urgent_before.max(now.plus_ms(pause));
    }

    /// Records which snapshots are older than the newest one. Those that are being sent to members
    /// are still needed.
    pub(super) fn older_exist(&mut self, mut older: Vec<LogIndex>, sent: &[LogIndex]) {
        older.retain(|index| !sent.contains(index));
        self.outdated = older;
    }

    /// Records that a snapshot arrived from another member. This node need not write the same one.
    pub(super) fn received(&mut self, index: LogIndex, log_bytes: u64) {
        self.snapshot_exists(index, 0, log_bytes);
        self.received = Some(index);
        self.pace.disable();
    }

    /// Returns the next work on existing files, and removes it from the schedule. `newest` is the
    /// index of the snapshot that this node offers to other members.
    pub(super) fn take_clean_up(&mut self, newest: LogIndex) -> Option<CleanUp> {
        match self.received.take() {
            Some(received) if received == newest => return Some(CleanUp::Verify(received)),
            // Raft has ignored this snapshot, and offers the earlier one to other members. Write a
            // new one, which replaces both.
            Some(_) => self.is_requested = true,
            None => {}
        }
        let outdated = std::mem::take(&mut self.outdated);
        (!outdated.is_empty()).then_some(CleanUp::Delete(outdated))
    }

    /// Returns whether a snapshot may start. It may not for some time after a failure.
    pub(super) fn may_begin(&self, now: Timestamp) -> bool {
        now >= self.not_before
    }

    /// Records that work on snapshots has failed, or that the system had no thread for it. A new
    /// snapshot is tried later. When it exists, all older files are deleted.
    pub(super) fn failed(&mut self, now: Timestamp) {
        self.is_requested = true;
        self.not_before = now.plus_ms(RETRY_MS);
    }
}

/// Returns the size of a snapshot file.
pub(super) fn file_bytes(disk: &Arc<dyn Disk>, index: LogIndex) -> anyhow::Result<u64> {
    Ok(SnapshotReader::open(Arc::clone(disk), index)?.file_bytes())
}

/// Writes and verifies a snapshot with as many earlier revisions as there is space for, and returns
/// the size of the state in it. On an almost full disk it uses the reserve, but only if the
/// snapshot fits then. Otherwise it writes nothing.
pub(super) fn write(
    disk: &Arc<dyn Disk>,
    meta: SnapshotMeta,
    mut state: State,
    space: DiskBudget,
    schema: &Schema,
) -> anyhow::Result<u64> {
    memory::trim();
    forget_revisions_beyond(&mut state, schema, space.kept_bytes);
    if disk.free_bytes()? / 2 < space.needed_bytes {
        ensure_space(&**disk, &state, schema)?;
    }
    let index = meta.position.index;
    let bytes = write_snapshot(disk, meta, &state, schema)?;
    verify_snapshot(&**disk, index)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::{
        CleanUp, LogIndex, SNAPSHOT_BYTES_PER_ENTRY, SNAPSHOT_ENTRIES, Schedule, Timestamp,
        URGENT_PAUSE,
    };

    const NOW: Timestamp = Timestamp(1);

    #[test]
    fn a_snapshot_is_due_by_bytes_by_entries_and_for_a_member() {
        let mut schedule = Schedule::new(1000, LogIndex(7));
        let last = LogIndex(7 + SNAPSHOT_ENTRIES - 1);
        assert!(!schedule.is_due(NOW, 999, last, false));
        assert!(schedule.is_due(NOW, 1000, last, false));
        let next = LogIndex(last.0 + 1);
        assert!(schedule.is_due(NOW, 0, next, false));
        assert!(!schedule.is_due(NOW, 0, next, true), "another snapshot is being sent");
        assert!(schedule.is_due(NOW, 1000, next, true));
        schedule.is_requested = true;
        assert!(schedule.is_due(NOW, 0, LogIndex(7), false));
    }

    #[test]
    fn a_request_during_a_snapshot_gets_the_next_one() {
        let mut schedule = Schedule::new(1000, LogIndex(0));
        schedule.promised = LogIndex(9);
        schedule.written(LogIndex(7));
        assert!(schedule.is_due(NOW, 0, LogIndex(9), false));

        schedule.written(LogIndex(9));
        assert!(!schedule.is_due(NOW, 0, LogIndex(12), false));
    }

    #[test]
    fn a_large_snapshot_is_taken_less_often() {
        let mut schedule = Schedule::new(1000, LogIndex(0));
        let entries = 3 * SNAPSHOT_ENTRIES;
        schedule.snapshot_exists(LogIndex(100), entries * SNAPSHOT_BYTES_PER_ENTRY, 50);
        assert!(!schedule.is_due(NOW, 1049, LogIndex(100 + entries - 1), false));
        assert!(schedule.is_due(NOW, 1050, LogIndex(100), false));
        assert!(schedule.is_due(NOW, 0, LogIndex(100 + entries), false));
        // The next snapshot is small again.
        schedule.snapshot_exists(LogIndex(100 + entries), 10, 0);
        let next = LogIndex(100 + entries + SNAPSHOT_ENTRIES);
        assert!(!schedule.is_due(NOW, 0, LogIndex(next.0 - 1), false));
        assert!(schedule.is_due(NOW, 0, next, false));
    }

    /// On a full disk, each change of another member makes a snapshot urgent.
    #[test]
    fn urgent_snapshots_pause_longer_than_they_take() {
        let mut schedule = Schedule::new(1000, LogIndex(0));
        schedule.failed(NOW);
        schedule.set_urgent(NOW);
        assert!(schedule.is_due(NOW, 0, LogIndex(0), false), "the first one is due at once");
        schedule.is_requested = false;
        schedule.began = NOW;
        schedule.ended(NOW.plus_ms(100));
        let next = NOW.plus_ms(100 + 100 * URGENT_PAUSE);
        schedule.set_urgent(Timestamp(next.0 - 1));
        assert!(!schedule.is_requested);
        schedule.set_urgent(next);
        assert!(schedule.is_requested);
    }

    /// A member that receives its snapshot slowly needs that one, and no other.
    #[test]
    fn older_snapshots_are_deleted_unless_they_are_being_sent() {
        let (mut schedule, newest) = (Schedule::new(1000, LogIndex(0)), LogIndex(9));
        assert_eq!(schedule.take_clean_up(newest), None);
        schedule.older_exist(vec![LogIndex(5), LogIndex(7)], &[LogIndex(5)]);
        assert_eq!(schedule.take_clean_up(newest), Some(CleanUp::Delete(vec![LogIndex(7)])));
        assert_eq!(schedule.take_clean_up(newest), None);
        schedule.older_exist(vec![LogIndex(5)], &[]);
        assert_eq!(schedule.take_clean_up(newest), Some(CleanUp::Delete(vec![LogIndex(5)])));
    }

    #[test]
    fn a_received_snapshot_is_verified_once() {
        let (mut schedule, newest) = (Schedule::new(1000, LogIndex(0)), LogIndex(9));
        schedule.received(newest, 0);
        assert_eq!(schedule.take_clean_up(newest), Some(CleanUp::Verify(newest)));
        assert_eq!(schedule.take_clean_up(newest), None);
        assert!(!schedule.is_due(NOW, 0, newest, false));
    }

    #[test]
    fn a_backup_slows_down_neither_a_received_snapshot_nor_the_next_one() {
        let mut schedule = Schedule::new(1000, LogIndex(0));
        schedule.pace.enable();
        assert!(schedule.pace.is_enabled());
        schedule.received(LogIndex(9), 0);
        assert!(!schedule.pace.is_enabled());
        schedule.pace.enable();
        schedule.ended(NOW);
        assert!(!schedule.pace.is_enabled());
    }

    /// A snapshot can arrive after this member has received the same entries in the log. Then
    /// nothing refers to the file of the snapshot.
    #[test]
    fn a_new_snapshot_replaces_a_received_one_that_was_ignored() {
        let (mut schedule, newest) = (Schedule::new(1000, LogIndex(0)), LogIndex(9));
        schedule.received(LogIndex(8), 0);
        assert_eq!(schedule.take_clean_up(newest), None);
        assert!(schedule.is_due(NOW, 0, newest, false));
    }

    #[test]
    fn a_failed_snapshot_is_tried_again_after_a_delay() {
        let mut schedule = Schedule::new(1000, LogIndex(0));
        schedule.failed(NOW);
        assert!(!schedule.is_due(NOW, 2000, LogIndex(0), false));
        assert!(schedule.is_due(NOW.plus_ms(super::RETRY_MS), 2000, LogIndex(0), false));
    }
}
