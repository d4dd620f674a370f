//! Keeps the bytes of large entries out of the `raft` crate. The crate copies its entries for each
//! member and each attempt to send them. Therefore it only gets the length of a large entry, and
//! everything else shares one copy of the bytes.

use crate::limits::RAFT_LARGE_BYTES;
use crate::raft::{EntryPayload, LogPosition};
use raft::eraftpb::{Entry, EntryType};
use std::collections::BTreeMap;

/// The context that marks an entry of the crate whose data is only a length.
const CONTEXT: &[u8] = b"length";

/// Returns whether an entry with this data is kept out of the crate.
pub(super) fn is_large(data: &[u8]) -> bool {
    data.len() > RAFT_LARGE_BYTES
}

/// Returns the context and the data that the crate gets in place of a large entry.
pub(super) fn placeholder(data: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let length = u64::try_from(data.len()).unwrap_or(u64::MAX);
    (CONTEXT.to_vec(), length.to_le_bytes().to_vec())
}

/// Returns the length of the data that an entry of the `raft` crate stands for. Returns `None` if the
/// entry contains its data itself.
pub(super) fn length(entry: &Entry) -> Option<usize> {
    let is_normal = entry.entry_type == i32::from(EntryType::EntryNormal);
    let bytes = <[u8; 8]>::try_from(entry.data.as_slice()).ok();
    let length = usize::try_from(u64::from_le_bytes(bytes?)).ok()?;
    (is_normal && entry.context == CONTEXT && length > RAFT_LARGE_BYTES).then_some(length)
}

/// The bytes of the large entries that the crate has received but not yet returned in a `Ready`.
#[derive(Debug, Default)]
pub(super) struct LargeEntries(BTreeMap<LogPosition, EntryPayload>);

impl LargeEntries {
    /// Stores the bytes of an entry.
    pub(super) fn insert(&mut self, position: LogPosition, payload: EntryPayload) {
        self.0.insert(position, payload);
    }

    /// Returns the bytes of an entry.
    pub(super) fn get(&self, position: LogPosition) -> Option<EntryPayload> {
        self.0.get(&position).cloned()
    }

    /// Returns the total size of the stored entries.
    pub(super) fn bytes(&self) -> u64 {
        self.0.values().map(|payload| u64::try_from(payload.len()).unwrap_or(u64::MAX)).sum()
    }

    /// Removes all entries. They have been returned in a `Ready`.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
