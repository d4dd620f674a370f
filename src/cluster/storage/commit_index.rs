//! Stores the commit index in a file beside the log.
//!
//! Each write to the log contains the commit index from before this write. The entries that the
//! write itself commits are only marked as committed in the next write, and the power can fail
//! before there is one. This file closes the gap. It is not part of the log, because log records
//! are written one after the other, so requests would have to wait for this write.
//!
//! ```text
//! two slots of 4096 bytes, written in turn:   index u64, term u64, crc32 of the 16 bytes before
//! a third slot, which is never synced:        the same
//! ```

use super::disk::{Disk, DiskError};
use super::{take_u32, take_u64};
use crate::raft::LogPosition;
use quorate_model::base::ids::{LogIndex, Term};

/// The name of the file.
pub(super) const FILE: &str = "committed";
const SLOT_BYTES: u64 = 4096;
const ENTRY_BYTES: usize = 20;

/// Creates the file, unless it exists.
pub fn create_commit_index(disk: &dyn Disk) -> Result<(), DiskError> {
    if let Err(DiskError::Missing { .. }) = disk.size(FILE) {
        disk.create(FILE, 3 * SLOT_BYTES)?;
        disk.sync_directory()?;
    }
    Ok(())
}

/// Writes the position of a committed entry durably. Only one thread may call this at a time.
pub fn write_commit_index(disk: &dyn Disk, committed: LogPosition) -> Result<(), DiskError> {
    create_commit_index(disk)?;
    let [first, second] = [0, SLOT_BYTES].map(|offset| read_slot(disk, offset));
    // Overwrite the older slot, so that a torn write does not damage the newer one.
    let offset = if first <= second { 0 } else { SLOT_BYTES };
    disk.write(FILE, offset, &encode(committed))?;
    disk.sync(FILE)
}

/// Writes the position without waiting for the disk. It outlasts the process, but perhaps not a loss
/// of power. The file must exist.
pub fn write_commit_index_unsynced(
    disk: &dyn Disk,
    committed: LogPosition,
) -> Result<(), DiskError> {
    disk.write(FILE, 2 * SLOT_BYTES, &encode(committed))
}

fn encode(committed: LogPosition) -> Vec<u8> {
    let mut bytes = committed.index.0.to_le_bytes().to_vec();
    bytes.extend_from_slice(&committed.term.0.to_le_bytes());
    let crc = crc32fast::hash(&bytes);
    bytes.extend_from_slice(&crc.to_le_bytes());
    bytes
}

/// Returns the highest position that was written, or the position before the first entry if there
/// is none. In every log of the cluster, an entry with this index and term is committed.
pub(super) fn read_commit_index(disk: &dyn Disk) -> LogPosition {
    let slots = [0, SLOT_BYTES, 2 * SLOT_BYTES].map(|offset| read_slot(disk, offset));
    let last = slots.into_iter().flatten().max_by_key(|position| position.index);
    last.unwrap_or_default()
}

fn read_slot(disk: &dyn Disk, offset: u64) -> Option<LogPosition> {
    // If the file is damaged, do without it: the commit index in the log is only slightly older.
    let bytes = disk.read(FILE, offset, ENTRY_BYTES).ok()?;
    let crc = crc32fast::hash(bytes.get(..16)?);
    let mut input = &*bytes;
    let (index, term) = (take_u64(&mut input)?, take_u64(&mut input)?);
    let is_valid = take_u32(&mut input) == Some(crc) && index > 0;
    is_valid.then_some(LogPosition { index: LogIndex(index), term: Term(term) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::simulated_disk::{SimulatedDisk, Unsynced};

    fn position(index: u64) -> LogPosition {
        LogPosition { index: LogIndex(index), term: Term(index / 10) }
    }

    #[test]
    fn a_torn_write_does_not_damage_the_last_position() {
        let disk = SimulatedDisk::new();
        assert_eq!(read_commit_index(&disk), LogPosition::default());
        for index in [7, 20, 21, 300] {
            write_commit_index(&disk, position(index)).unwrap();
            disk.restart(Unsynced::Lost);
            assert_eq!(read_commit_index(&disk), position(index));
            for garbage in [0, 255] {
                // Half of the next write.
                let older =
                    if read_slot(&disk, 0) == Some(position(index)) { SLOT_BYTES } else { 0 };
                disk.write(FILE, older, &[garbage; 12]).unwrap();
                assert_eq!(read_commit_index(&disk), position(index));
            }
        }
        assert_eq!(disk.size(FILE).unwrap(), 3 * SLOT_BYTES, "the file does not grow");
    }

    #[test]
    fn an_unsynced_position_counts_until_the_power_fails() {
        let disk = SimulatedDisk::new();
        write_commit_index(&disk, position(7)).unwrap();
        write_commit_index_unsynced(&disk, position(9)).unwrap();
        assert_eq!(read_commit_index(&disk), position(9));

        disk.restart(Unsynced::Lost);
        assert_eq!(read_commit_index(&disk), position(7));
    }
}
