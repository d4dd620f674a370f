//! Stores the Raft log, the hard state and the snapshots in the files of a `Disk`.
//!
//! | file | content |
//! |---|---|
//! | `identity` | the identity of this member, with the number of its starts |
//! | `log-<number>` | a segment of the log; the numbers rise and are never used again |
//! | `snapshot-<index>` | the replicated state after the entry with this index was applied |
//! | `committed` | the commit index, if it is higher than the one in the log |
//! | `encryption` | the fingerprint of the key, if the records are encrypted |
//! | `spare` | zeros, to become the next segment |
//! | `reserve` | space that is released when the disk is full, for votes and a snapshot |
//! | `*.tmp` | unfinished files, removed at the next start |
//!
//! After a crash at any point, `recover` returns everything that was durable. If durable data is
//! damaged, it returns an error, and never a shorter log.

mod commit_index;
mod disk;
mod encryption;
mod identity;
mod log;
mod recovery;
mod reserve;
mod snapshot;

#[cfg(test)]
mod crash_tests;
mod events;
#[cfg(test)]
mod fuzz;
#[cfg(any(test, feature = "sim", feature = "testing"))]
#[cfg_attr(
    not(test),
    allow(dead_code, reason = "only the unit tests of this module use all of it")
)]
pub mod simulated_disk;

pub use commit_index::{create_commit_index, write_commit_index, write_commit_index_unsynced};
pub use disk::{Disk, DiskError, FileContent, replace_file, replace_long_file};
pub use encryption::cipher::{Cipher, StorageKey};
pub use encryption::secret_files::{read_file, undecryptable_files};
pub use encryption::{FILE as ENCRYPTION_FILE, apply_key};
pub use events::{EventCursor, EventFiles, EventLog, EventRecord, verify_events};
pub use identity::{FILE as IDENTITY_FILE, IdentityError, MemberIdentity};
pub use log::long_record::{LongRecord, WrittenLongRecord};
pub use log::{Log, LogError, LogOptions, UnsyncedRecord, prepare_spare};
#[cfg(any(test, feature = "sim"))]
pub(crate) use recovery::RecoveryError;
pub use recovery::{Recovered, Verified, empty_log, erase, recover, verify};
pub use reserve::Reserve;
#[cfg(any(test, feature = "sim"))]
pub(crate) use snapshot::SnapshotFileError;
pub use snapshot::{
    SnapshotReader, SnapshotWriter, delete_snapshots, prune_snapshots, snapshot_index,
    snapshots_before, transient_snapshot_bytes, verify_snapshot,
};

/// Returns the name under which `file` is written until it is complete.
fn temporary(file: &str) -> String {
    format!("{file}.tmp")
}

/// Converts a length to the type that is used on the disk.
fn u64_of(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

/// Converts a length from the disk to a length in memory. If it does not fit, the result is larger
/// than any buffer.
fn usize_of(length: u64) -> usize {
    usize::try_from(length).unwrap_or(usize::MAX)
}

/// Returns whether all bytes are zero.
fn is_zero(bytes: &[u8]) -> bool {
    const ZEROS: [u8; 1024] = [0; 1024];
    bytes.chunks(ZEROS.len()).all(|chunk| ZEROS.get(..chunk.len()) == Some(chunk))
}

/// Takes the next `N` bytes from `input`. Returns `None` if there are fewer.
fn take<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    let (head, rest) = input.split_first_chunk::<N>()?;
    *input = rest;
    Some(*head)
}

/// Takes a `u64` from `input`.
fn take_u64(input: &mut &[u8]) -> Option<u64> {
    take(input).map(u64::from_le_bytes)
}

/// Takes a `u32` from `input`.
fn take_u32(input: &mut &[u8]) -> Option<u32> {
    take(input).map(u32::from_le_bytes)
}
