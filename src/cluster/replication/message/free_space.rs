//! The free space that members report to each other.

use serde::{Deserialize, Serialize};

/// The free space on the disk of a member, as the maximum length of a log entry. The space for the
/// next snapshot is subtracted already.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FreeSpace {
    /// The maximum for any change. 0 if the disk is full. Entries that undo or release something
    /// are logged nevertheless.
    pub change: u64,
    /// The maximum for a change that only removes data. It can be higher, because the snapshot
    /// after such a change frees more space than the change takes.
    pub removal: u64,
    /// The maximum for an entry that this member receives from the leader. A longer entry is
    /// neither stored nor acknowledged.
    pub entry: u64,
    /// True if the member falls behind because its disk has no space, or is busy with a long write.
    /// It answers no reads and needs no read lease.
    pub is_lagging: bool,
}

impl Default for FreeSpace {
    /// Returns `ENOUGH`, which is assumed until a member reports less.
    fn default() -> Self {
        Self::ENOUGH
    }
}

impl FreeSpace {
    /// The free space on a disk that is not full.
    pub const ENOUGH: Self =
        Self { change: u64::MAX, removal: u64::MAX, entry: u64::MAX, is_lagging: false };
    /// A full disk, which has no space even for changes that only remove data.
    pub const NONE: Self = Self { change: 0, removal: 0, entry: 0, is_lagging: false };

    /// Returns true if the disk is full.
    pub fn is_full(self) -> bool {
        self.change == 0
    }

    /// Estimates the space that is left after an entry of this length. The estimate is used until
    /// the disk is measured again.
    pub(crate) fn after_entry(self, bytes: usize) -> Self {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        let change = self.change.saturating_sub(bytes).max(self.change.min(1));
        let (removal, entry) =
            (self.removal.saturating_sub(bytes), self.entry.saturating_sub(bytes));
        Self { change, removal, entry, ..self }
    }
}
