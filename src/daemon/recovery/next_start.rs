//! The file `next-start`, with what an agent has left for the next start of its node. It is deleted
//! when that is complete, so a crash in between only makes the following start do it again. After the
//! takeover of another member, it stays until the node has joined again.

use crate::daemon::migration::stored_models::replace_file_with_reserve;
use anyhow::Context;
use quorate_cluster::agent::effects::NextStart;
use quorate_cluster::storage::{Disk, DiskError, read_file};

/// The name of the file in the data directory.
pub(in crate::daemon) const FILE: &str = "next-start";

/// Writes the file durably.
pub(in crate::daemon) fn write(disk: &dyn Disk, next: &NextStart) -> Result<(), DiskError> {
    // The type has nothing that JSON cannot express.
    replace_file_with_reserve(disk, FILE, &serde_json::to_vec(next).unwrap_or_default())
}

/// Reads the file, if it exists.
pub(in crate::daemon) fn read(disk: &dyn Disk) -> anyhow::Result<Option<NextStart>> {
    let size = match disk.size(FILE) {
        Err(DiskError::Missing { .. }) => return Ok(None),
        size => usize::try_from(size?)?,
    };
    serde_json::from_slice(&read_file(disk, FILE, size)?).map(Some).context(
        "the file next-start in the data directory is damaged, so this node does not know whether it \
         may serve: see `man quorate-lost-disk`",
    )
}

/// Deletes the file durably, if it exists.
pub(in crate::daemon) fn forget(disk: &dyn Disk) -> Result<(), DiskError> {
    match disk.remove(FILE) {
        Err(DiskError::Missing { .. }) => Ok(()),
        removed => removed.and_then(|()| disk.sync_directory()),
    }
}
