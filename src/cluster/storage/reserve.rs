//! Reserves disk space for the operations that must still work on a full disk: votes, membership
//! changes and a snapshot.

use super::disk::{Disk, DiskError};
use super::{is_zero, temporary, usize_of};

const FILE: &str = "reserve";
/// Bytes that are written at once.
const CHUNK_BYTES: u64 = 64 << 10;

/// The reserve of a data directory.
#[derive(Debug, Clone, Copy)]
pub struct Reserve {
    /// The size of the reserve.
    pub bytes: u64,
}

impl Reserve {
    /// Returns whether the reserve exists in its full size.
    pub fn is_allocated(self, disk: &dyn Disk) -> Result<bool, DiskError> {
        Ok(Self::allocated_bytes(disk)? == self.bytes)
    }

    /// Creates the reserve, unless it exists. A smaller one is kept until the new one is complete.
    /// Do not call this on the agent's thread: it allocates the whole size.
    pub fn allocate(self, disk: &dyn Disk) -> Result<(), DiskError> {
        let held = Self::allocated_bytes(disk)?;
        // Earlier versions have filled the reserve with zeros.
        let has_zeros = held > 0 && is_zero(&disk.read(FILE, 0, usize_of(held.min(8)))?);
        if held == self.bytes && !has_zeros {
            return Ok(());
        }
        if held > self.bytes || has_zeros {
            Self::release(disk)?;
        }
        if self.bytes == 0 {
            return Ok(());
        }
        let file = temporary(FILE);
        disk.create(&file, self.bytes)?;
        // If the removal fails, the next start removes the file.
        self.fill(disk, &file).inspect_err(|_| disk.remove(&file).unwrap_or_default())?;
        disk.rename(&file, FILE)?;
        disk.sync_directory()
    }

    /// Fills the file with noise from a xorshift generator. Zeros would take no space on a file system
    /// that compresses, such as ubifs or jffs2.
    fn fill(self, disk: &dyn Disk, file: &str) -> Result<(), DiskError> {
        let mut noise: u64 = 0x9e37_79b9_7f4a_7c15;
        for offset in (0..self.bytes).step_by(usize_of(CHUNK_BYTES)) {
            let mut chunk = vec![1; usize_of(CHUNK_BYTES.min(self.bytes - offset))];
            for word in chunk.as_chunks_mut().0 {
                noise ^= noise << 13;
                noise ^= noise >> 7;
                noise ^= noise << 17;
                *word = noise.to_le_bytes();
            }
            disk.write(file, offset, &chunk)?;
        }
        match disk.sync(file) {
            // The file has no data that could be lost, so a full disk need not end the process.
            Err(DiskError::SyncFailed { source, .. }) => {
                Err(DiskError::from_io("syncing", file, source))
            }
            synced => synced,
        }
    }

    /// Deletes the reserve to free its space. Returns whether there was one.
    pub fn release(disk: &dyn Disk) -> Result<bool, DiskError> {
        match disk.remove(FILE) {
            Ok(()) => disk.sync_directory().map(|()| true),
            Err(DiskError::Missing { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Calls `write`. If the disk is full, releases the reserve and calls it again. File systems for
    /// flash need space even to overwrite a part of a file.
    pub(super) fn release_if_needed<T>(
        disk: &dyn Disk,
        write: impl Fn() -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        match write() {
            Err(error) if error.is_no_space() && Self::release(disk)? => write(),
            written => written,
        }
    }

    /// Returns whether there is space for `bytes`. Releases the reserve if they only fit without it.
    pub fn ensure_space(disk: &dyn Disk, bytes: u64) -> Result<bool, DiskError> {
        let free = disk.free_bytes()?;
        let has_room = free.saturating_add(Self::allocated_bytes(disk)?) >= bytes;
        if has_room && free < bytes {
            Self::release(disk)?;
        }
        Ok(has_room)
    }

    /// Returns the current size of the reserve.
    pub fn allocated_bytes(disk: &dyn Disk) -> Result<u64, DiskError> {
        match disk.size(FILE) {
            Err(DiskError::Missing { .. }) => Ok(0),
            size => size,
        }
    }
}
