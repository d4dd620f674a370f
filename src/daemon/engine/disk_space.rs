//! Handling of a full disk, and of sizes that depend on the amount of data.
//!
//! There must always be space for the next snapshot next to the current one, because only a new
//! snapshot allows the log, and data that was deleted, to be removed from the disk. Therefore a
//! change is accepted only if the disk has space for its log entry and for a snapshot that is longer
//! by the same size.

use super::{Engine, EngineError, now};
use crate::daemon::disk_budget::DiskBudget;
use crate::limits::{LOG_LAST_BYTES, SHORT_ENTRY_BYTES, STORAGE_LAST_BYTES, STORAGE_WAIT_MS};
use crate::runtime::clock;
use quorate_cluster::agent::input::Input;
use quorate_cluster::replication::message::FreeSpace;
use quorate_cluster::storage::{
    Disk, DiskError, LogError, Reserve, prune_snapshots, snapshots_before, transient_snapshot_bytes,
};
use quorate_model::base::ids::{LogIndex, Revision};
use quorate_model::base::time::{Now, Timestamp};

/// The time for which plenty of free space is not measured again. One commit takes several batches.
const MEASUREMENT_HOLDS_MS: u64 = 3;
/// The same while nothing is written.
const IDLE_MEASUREMENT_HOLDS_MS: u64 = 500;

/// The disk space that the log uses, and the free space. The agent decides from this which changes
/// it accepts.
#[derive(Debug)]
pub(crate) struct Usage {
    /// The index of the newest snapshot.
    snapshot: LogIndex,
    /// The size of the log entries after that snapshot. The next snapshot is longer than the newest
    /// by at most this size.
    grown: u64,
    /// The part of `grown` that is in the snapshot being written.
    covered: u64,
    /// The revision in the snapshot that was started last.
    revision: Revision,
    /// The free space on the disk. While a snapshot is being written, this is the value from before
    /// the snapshot, minus the log entries since then. So the space that the snapshot takes is not
    /// counted twice.
    free: u64,
    /// The size of the reserve when `free` was measured.
    held: u64,
    measured_at: Timestamp,
    /// The size of files that will be deleted soon without any further action.
    returning: u64,
    /// The time until which requests of clients wait for a snapshot that frees a part of the log.
    pub(super) clients_wait: Option<Timestamp>,
}

impl Usage {
    /// Returns the value for a snapshot at this index that is followed by log entries of `grown`
    /// bytes.
    ///
    /// It measures the free space, because the engine does not while a snapshot is being written.
    pub(crate) fn measure(
        disk: &dyn Disk,
        snapshot: LogIndex,
        grown: usize,
    ) -> Result<Self, DiskError> {
        let grown = u64::try_from(grown).unwrap_or(u64::MAX);
        let (free, held) = (disk.free_bytes()?, Reserve::allocated_bytes(disk)?);
        let (revision, covered, returning, clients_wait) = (Revision(0), 0, 0, None);
        let measured_at = Timestamp(0);
        Ok(Self {
            snapshot,
            grown,
            covered,
            revision,
            free,
            held,
            measured_at,
            returning,
            clients_wait,
        })
    }

    pub(super) fn log_grows(&mut self, bytes: u64) {
        self.grown = self.grown.saturating_add(bytes);
        self.free = self.free.saturating_sub(bytes);
    }

    pub(super) fn snapshot_begins(&mut self, revision: Revision) {
        self.covered = self.grown;
        self.revision = revision;
    }

    pub(super) fn snapshot_written(&mut self, index: LogIndex) {
        self.grown = self.grown.saturating_sub(self.covered);
        self.snapshot = index;
    }

    /// Returns whether clients may still wait. The first call starts the time limit.
    fn may_wait(&mut self, now: Timestamp) -> bool {
        now < *self.clients_wait.get_or_insert_with(|| now.plus_ms(STORAGE_WAIT_MS))
    }

    /// Returns whether `more` bytes are free in addition to the space for the next snapshot and the
    /// next segments.
    fn has_free(&self, space: &DiskBudget, more: u64) -> bool {
        let needed = space.needed_bytes.saturating_add(self.grown).saturating_add(more);
        self.free.saturating_add(self.returning) >= needed
    }

    /// Returns the size of changes that can be accepted, for a disk that is not full.
    fn free_space(&self, space: &DiskBudget) -> FreeSpace {
        let snapshot = space.snapshot_bytes().saturating_add(self.grown);
        let left = self.free.saturating_add(self.returning).saturating_sub(snapshot);
        let change = (left / 2).min(self.free).max(1);
        let removal = self.free.saturating_sub(STORAGE_LAST_BYTES);
        FreeSpace {
            change,
            removal,
            entry: self.entry_bytes(space, self.returning),
            is_lagging: false,
        }
    }

    /// Returns the maximum length of an entry that this member accepts from another leader. The
    /// reserve counts as free space, so that the member accepts every change for which it has
    /// reported free space. After a longer entry, there may be no space for a snapshot, and the log could
    /// never be deleted.
    fn entry_bytes(&self, space: &DiskBudget, more: u64) -> u64 {
        let all = self.free.saturating_add(self.held);
        let snapshot = space.snapshot_bytes().saturating_add(self.grown);
        let half = all.saturating_add(more).saturating_sub(snapshot) / 2;
        half.max(SHORT_ENTRY_BYTES).min(all.saturating_sub(LOG_LAST_BYTES))
    }
}

impl Engine {
    /// Checks the free space. Changes are refused as soon as there is no space for the next
    /// snapshot. At that point there is still space for changes that release locks, roll back or
    /// delete. Changes are accepted again when there is more space and the reserve exists again.
    pub(super) fn check_space(&mut self, now: Now, is_idle: bool) -> Result<(), EngineError> {
        // A snapshot cannot free the newest log segment. Try again here, because there may be a
        // newer segment now.
        self.log.prune(self.usage.snapshot)?;
        if self.long_writes.is_busy() {
            // The agent subtracts what it accepts from its known free space. A new measurement
            // would not contain what waits for the end of the long write.
            self.usage.clients_wait.take_if(|until| *until <= now.monotonic);
            return Ok(());
        }
        let holds_ms = if is_idle { IDLE_MEASUREMENT_HOLDS_MS } else { MEASUREMENT_HOLDS_MS };
        let is_recent = now.monotonic.ms_since(self.usage.measured_at) < holds_ms
            && self.usage.has_free(&self.space, self.space.log_bytes)
            && !self.agent.free_space().is_full();
        if self.snapshot_work.is_none() && !is_recent {
            self.usage.measured_at = now.monotonic;
            self.measure()?;
        }
        if self.agent.free_space().is_full() {
            return self.check_full_disk();
        }
        let (has_space, segment) = (self.usage.has_free(&self.space, 0), self.space.segment_bytes);
        // Request a snapshot early, so that clients rarely have to wait for it.
        let is_low = !self.usage.has_free(&self.space, self.space.log_bytes);
        self.schedule.is_requested |= is_low && self.usage.grown >= segment;
        let is_awaited =
            !has_space && self.snapshot_work.is_some() && self.usage.may_wait(now.monotonic);
        if !is_awaited {
            self.usage.clients_wait = None;
        }
        let is_due = self.snapshot_work.is_none() && self.usage.grown >= segment;
        if has_space || is_awaited || is_due && self.schedule.may_begin(now.monotonic) {
            self.agent.take_in(now, Input::FreeSpace(self.usage.free_space(&self.space)));
            return Ok(());
        }
        self.set_disk_full();
        self.check_full_disk()
    }

    /// Returns whether the disk is full, or can soon be.
    pub(super) fn is_short_of_space(&self) -> bool {
        self.agent.free_space().is_full() || !self.usage.has_free(&self.space, 0)
    }

    fn measure(&mut self) -> Result<(), EngineError> {
        self.usage.free = self.disk.free_bytes()?;
        self.usage.held = Reserve::allocated_bytes(&*self.disk)?;
        self.usage.returning = self.log.reclaimable_bytes(self.usage.snapshot);
        if !self.usage.has_free(&self.space, 0) {
            let passing = transient_snapshot_bytes(&*self.disk)?;
            self.usage.returning = self.usage.returning.saturating_add(passing);
        }
        Ok(())
    }

    /// Checks whether a full disk has enough space again. If not, tells the agent which changes
    /// still fit.
    fn check_full_disk(&mut self) -> Result<(), EngineError> {
        if has_enough_space(&*self.disk, &self.space) {
            // The reserve, and files that could not be written on the full disk, are created on
            // another thread.
            let reserve = Reserve { bytes: self.space.reserve_bytes };
            self.spare.request(self.log.options(), Some(reserve));
            if reserve.is_allocated(&*self.disk)? {
                tracing::info!("the disk has free space again, accepting changes");
                self.agent.take_in(
                    now(&self.peers),
                    Input::FreeSpace(self.usage.free_space(&self.space)),
                );
                self.schedule.log_bytes = self.space.log_bytes;
                return Ok(());
            }
        }
        let left = self.usage.free.saturating_add(self.usage.held);
        let rest =
            self.log.segment_free_bytes().min(SHORT_ENTRY_BYTES).saturating_sub(LOG_LAST_BYTES);
        let entry = self.usage.entry_bytes(&self.space, 0).max(rest);
        let removal = left.saturating_sub(STORAGE_LAST_BYTES).min(entry);
        self.agent.take_in(
            now(&self.peers),
            Input::FreeSpace(FreeSpace { removal, entry, ..FreeSpace::NONE }),
        );
        Ok(())
    }

    /// Releases the reserve and writes the log again. If that fails while a snapshot is being
    /// written, waits for the snapshot to end: whether it succeeds or fails, that frees space.
    pub(super) fn flush_without_space(&mut self) -> Result<(), EngineError> {
        let released = Reserve::release(&*self.disk)?;
        tracing::error!(released, "disk full: using the reserve for the log");
        self.set_disk_full();
        match self.log.flush() {
            Err(LogError::NoSpace) if self.snapshot_work.is_some() => {}
            flushed => return Ok(flushed?),
        }
        self.wait_for_snapshot();
        // Delete the older snapshots at once. If one of them is being sent, the transfer fails and
        // begins again.
        let all = snapshots_before(&*self.disk, LogIndex(u64::MAX))?;
        if let Some(Err(error)) = all.into_iter().max().map(|it| prune_snapshots(&*self.disk, it)) {
            tracing::error!(%error, "could not delete older snapshots");
        }
        Ok(self.log.flush()?)
    }

    /// Requests the next log segment from the background thread, and the reserve in its current
    /// size if there is enough space for it. Does nothing on a full disk.
    pub(super) fn request_spare_segment(&mut self) {
        if !self.agent.free_space().is_full() && self.log.take_spare_wanted() {
            let reserve = Reserve { bytes: self.space.reserve_bytes };
            let has_space = has_enough_space(&*self.disk, &self.space);
            self.spare.request(self.log.options(), has_space.then_some(reserve));
        }
    }

    pub(super) fn set_disk_full(&mut self) {
        if !self.agent.free_space().is_full() {
            tracing::error!("disk full: refusing changes until there is free space");
            self.agent.take_in(now(&self.peers), Input::FreeSpace(FreeSpace::NONE));
            self.free_log_space();
        }
    }

    /// Requests a snapshot now and after each further segment, because on a full disk a snapshot
    /// frees the space of the log.
    pub(super) fn free_log_space(&mut self) {
        self.schedule.is_requested = true;
        self.schedule.log_bytes = self.space.segment_bytes;
    }

    /// Requests a snapshot on a full disk if it would free deleted data or a log segment. It must
    /// be taken at once: later there may be no space for it.
    pub(super) fn free_deleted_space(&mut self) -> Result<(), EngineError> {
        if !self.agent.free_space().is_full() {
            return Ok(());
        }
        if self.agent.revision() != self.usage.revision {
            self.schedule.set_urgent(clock::now());
        }
        // Delete the segments that the newest snapshot already replaces. They need no further
        // snapshot.
        self.log.prune(self.usage.snapshot)?;
        self.schedule.is_requested |= self.log.shrinks_with(self.agent.applied());
        Ok(())
    }

    /// Checks which files with set-aside data still exist. Each of them is reported as an alarm
    /// until the operator deletes it.
    pub(super) fn check_set_aside_files(&mut self) {
        let exists = |file: &String| self.disk.size(file).is_ok();
        if !self.set_aside.iter().all(exists) {
            self.set_aside.retain(exists);
            self.agent.take_in(now(&self.peers), Input::SetAside(self.set_aside.clone()));
        }
    }

    /// Adapts the sizes of the log and of the reserve to the size of the newest snapshot.
    pub(super) fn resize(&mut self, snapshot_bytes: u64) {
        self.space = DiskBudget::new(&self.storage, self.total_bytes, snapshot_bytes);
        self.log.set_segment_bytes(self.space.segment_bytes);
        if !self.agent.free_space().is_full() {
            self.schedule.log_bytes = self.space.log_bytes;
        }
    }
}

/// Returns whether the free space is enough for normal operation, for two more segments, and for
/// the reserve if it is missing.
fn has_enough_space(disk: &dyn Disk, space: &DiskBudget) -> bool {
    let reserve = Reserve { bytes: space.reserve_bytes };
    let missing = if reserve.is_allocated(disk).unwrap_or(false) { 0 } else { reserve.bytes };
    let wanted = space.needed_bytes.saturating_add(space.segment_bytes.saturating_mul(2));
    disk.free_bytes().is_ok_and(|free| free >= wanted.saturating_add(missing))
}

#[cfg(test)]
mod tests {
    use super::{
        Disk, DiskBudget, LogIndex, Reserve, Revision, STORAGE_WAIT_MS, Timestamp, Usage,
        has_enough_space,
    };
    use quorate_cluster::storage::simulated_disk::SimulatedDisk;

    const SPACE: DiskBudget = DiskBudget {
        log_bytes: 64_000,
        segment_bytes: 16_000,
        reserve_bytes: 64_000,
        kept_bytes: 0,
        needed_bytes: 132_000,
    };

    /// There is space for the log entry and for the snapshot after it, whatever the entry contains.
    #[test]
    fn the_maximum_change_leaves_room_for_the_next_snapshot() {
        let disk = SimulatedDisk::new();
        disk.limit(Some(130_000));
        let mut usage = Usage::measure(&disk, LogIndex(7), 1000).unwrap();
        usage.returning = 3_000;
        assert!(usage.has_free(&SPACE, 0) && !usage.has_free(&SPACE, 1));
        assert_eq!(usage.free_space(&SPACE).change, 16_000);
        usage.log_grows(16_000);
        let snapshot = SPACE.snapshot_bytes() + 17_000;
        assert_eq!(usage.free + usage.returning, snapshot);
        assert!(!usage.has_free(&SPACE, 0));
        usage.snapshot_begins(Revision(9));
        usage.log_grows(500);
        usage.snapshot_written(LogIndex(8));
        assert_eq!(usage.grown, 500);
    }

    #[test]
    fn clients_wait_for_a_snapshot_until_the_timeout() {
        let mut usage = Usage::measure(&SimulatedDisk::new(), LogIndex(7), 0).unwrap();
        let began = Timestamp(1000);
        assert!(usage.may_wait(began) && usage.may_wait(began.plus_ms(STORAGE_WAIT_MS - 1)));
        assert!(!usage.may_wait(began.plus_ms(STORAGE_WAIT_MS)));
    }

    #[test]
    fn a_disk_counts_as_full_until_the_reserve_fits_too() {
        let disk = SimulatedDisk::new();
        disk.limit(Some(164_000 + 63_999));
        assert!(!has_enough_space(&disk, &SPACE));
        disk.limit(Some(164_000 + 64_000));
        assert!(has_enough_space(&disk, &SPACE));
        Reserve { bytes: 64_000 }.allocate(&disk).unwrap();
        assert!(has_enough_space(&disk, &SPACE));
        disk.create("other", 1).unwrap();
        assert!(!has_enough_space(&disk, &SPACE));
    }
}
