//! Computes how much disk space the agent uses. It depends on the size of the configuration, and is
//! limited to a part of the file system.

use super::configuration::StorageSettings;
use crate::limits::{
    HISTORY_DISK_DIVISOR, LOG_SEGMENT_BYTES_MAX, SNAPSHOT_LOG_BYTES_MIN, STORAGE_RESERVE_BYTES_MAX,
    STORAGE_RESERVE_BYTES_MIN,
};
use crate::runtime::memory;
use quorate_cluster::limits::LOG_SEGMENT_BYTES_MIN;
use quorate_cluster::replication::limits::KEPT_BYTES_MAX;
use quorate_model::base::limits::SNAPSHOT_LOG_BYTES_MAX;

/// The log grows by this many times the size of a snapshot before the next snapshot is taken. So
/// most of the written bytes belong to the log, except for very large configurations, where a limit
/// applies.
const LOG_PER_SNAPSHOT: u64 = 8;
/// The number of segments between two snapshots. Only whole segments can be deleted.
const SEGMENTS: u64 = 4;
/// Limits the log between two snapshots to the size of the file system divided by this number.
const LOG_PART: u64 = 8;
/// Limits the reserve to the size of the file system divided by this number.
const RESERVE_PART: u64 = 16;

/// The sizes of the files in the data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DiskBudget {
    /// The number of bytes by which the log grows between two snapshots.
    pub(super) log_bytes: u64,
    /// The size of a log segment.
    pub(super) segment_bytes: u64,
    /// The size of the reserve for a full disk.
    pub(super) reserve_bytes: u64,
    /// The maximum size of the earlier revisions in a snapshot.
    pub(super) kept_bytes: u64,
    /// If fewer bytes are free, the disk counts as full: there would be no space for the next
    /// snapshot and the next segments.
    pub(super) needed_bytes: u64,
}

impl DiskBudget {
    /// Computes the sizes for a file system of `total` bytes and a newest snapshot of `snapshot`
    /// bytes.
    pub(super) fn new(settings: &StorageSettings, total: u64, snapshot: u64) -> Self {
        let log = snapshot
            .saturating_mul(LOG_PER_SNAPSHOT)
            .clamp(SNAPSHOT_LOG_BYTES_MIN, SNAPSHOT_LOG_BYTES_MAX)
            .min(total / LOG_PART)
            .min(memory::shares().log());
        let log_bytes = settings.snapshot_log_bytes.unwrap_or(log);
        let segment = (log_bytes / SEGMENTS).clamp(LOG_SEGMENT_BYTES_MIN, LOG_SEGMENT_BYTES_MAX);
        let segment_bytes = settings.log_segment_bytes.unwrap_or(segment);
        let needed_bytes = snapshot.saturating_add(segment_bytes.saturating_mul(2));
        // Rounded to a power of two, so that the size rarely changes.
        let reserve = needed_bytes
            .next_power_of_two()
            .clamp(STORAGE_RESERVE_BYTES_MIN, STORAGE_RESERVE_BYTES_MAX)
            .min(total / RESERVE_PART);
        let reserve_bytes = settings.reserve_bytes.unwrap_or(reserve);
        let kept_bytes = KEPT_BYTES_MAX.min(total / HISTORY_DISK_DIVISOR);
        Self { log_bytes, segment_bytes, reserve_bytes, kept_bytes, needed_bytes }
    }

    /// Returns the size of the newest snapshot.
    pub(super) fn snapshot_bytes(&self) -> u64 {
        self.needed_bytes.saturating_sub(self.segment_bytes.saturating_mul(2))
    }
}

#[cfg(test)]
mod tests {
    use super::{DiskBudget, StorageSettings};

    const MIB: u64 = 1 << 20;
    const DEFAULT: StorageSettings =
        StorageSettings { snapshot_log_bytes: None, log_segment_bytes: None, reserve_bytes: None };

    /// Returns the maximum use of the disk: two snapshots, the reserve, and the log, which grows
    /// while the second snapshot is written.
    fn used_max(space: &DiskBudget, snapshot: u64) -> u64 {
        2 * snapshot + space.log_bytes + 3 * space.segment_bytes + space.reserve_bytes
    }

    #[test]
    fn a_small_configuration_needs_8_mib_on_any_file_system() {
        for total in [16 * MIB, 64 * MIB, 1 << 30, 1 << 40, u64::MAX] {
            let space = DiskBudget::new(&DEFAULT, total, 300 << 10);
            assert!(used_max(&space, 300 << 10) <= 8 * MIB, "{total}: {space:?}");
        }
    }

    /// The names of 16,384 changes take 384 KiB of a snapshot.
    #[test]
    fn many_idempotency_keys_need_16_mib() {
        for total in [16 * MIB, 64 * MIB, 1 << 30, 1 << 40, u64::MAX] {
            let space = DiskBudget::new(&DEFAULT, total, 684 << 10);
            assert!(used_max(&space, 684 << 10) <= 16 * MIB, "{total}: {space:?}");
        }
    }

    #[test]
    fn log_and_reserve_never_fill_the_file_system() {
        for total in [8 * MIB, 16 * MIB, 100 * MIB, 1 << 34] {
            for snapshot in [0, total / 64, total / 8, total] {
                let space = DiskBudget::new(&DEFAULT, total, snapshot);
                assert!(used_max(&space, 0) <= total / 3, "{total}, {snapshot}: {space:?}");
            }
        }
    }

    #[test]
    fn a_large_configuration_is_written_rarely() {
        let space = DiskBudget::new(&DEFAULT, 1 << 40, 100 * MIB);
        assert_eq!((space.log_bytes, space.segment_bytes), (64 * MIB, 16 * MIB));
        assert_eq!((space.reserve_bytes, space.needed_bytes), (64 * MIB, 132 * MIB));
    }

    #[test]
    fn configured_sizes_are_not_adapted() {
        let settings = StorageSettings {
            snapshot_log_bytes: Some(MIB),
            log_segment_bytes: Some(5 * MIB),
            reserve_bytes: Some(0),
        };
        let space = DiskBudget::new(&settings, 16 * MIB, 0);
        assert_eq!((space.log_bytes, space.segment_bytes, space.reserve_bytes), (MIB, 5 * MIB, 0));
    }
}
