//! The file `provisional`, with the change of node-local data that this member has made without a leader.

use quorate_cluster::storage::{Disk, DiskError, read_file, replace_file};

/// The name of the file in the data directory.
const FILE: &str = "provisional";

/// Writes the file durably. Deletes it if there are no bytes.
pub(super) fn write(disk: &dyn Disk, record: &[u8]) -> Result<(), DiskError> {
    if !record.is_empty() {
        return replace_file(disk, FILE, record);
    }
    match disk.remove(FILE) {
        Err(DiskError::Missing { .. }) => Ok(()),
        removed => removed.and_then(|()| disk.sync_directory()),
    }
}

/// Reads the file. There are no bytes if it is missing.
pub(super) fn read(disk: &dyn Disk) -> Result<Vec<u8>, DiskError> {
    match disk.size(FILE) {
        Err(DiskError::Missing { .. }) => Ok(Vec::new()),
        size => read_file(disk, FILE, usize::try_from(size?).unwrap_or_default()),
    }
}
