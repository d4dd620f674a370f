//! Writes the replicated state to a snapshot file.

use quorate_cluster::raft::SnapshotMeta;
use quorate_cluster::replication::snapshot::encode;
use quorate_cluster::replication::state::State;
use quorate_cluster::storage::{Disk, Reserve, SnapshotWriter};
use quorate_model::yang::schema::Schema;
use std::sync::Arc;

/// The maximum size of the data in a snapshot file that are not part of the state.
const FRAME_BYTES_MAX: u64 = 64 << 10;

/// Releases the reserved disk space if a snapshot of this state needs it.
///
/// # Errors
/// If the snapshot does not fit even then.
pub(crate) fn ensure_space(disk: &dyn Disk, state: &State, schema: &Schema) -> anyhow::Result<()> {
    let mut bytes = FRAME_BYTES_MAX;
    encode(state, schema, &mut |chunk| bytes = bytes.saturating_add(length(chunk)))?;
    let has_space = Reserve::ensure_space(disk, bytes)?;
    anyhow::ensure!(
        has_space,
        "disk full: the snapshot needs {bytes} bytes, and the disk has not enough space"
    );
    Ok(())
}

/// Writes a snapshot, and returns the size of the state in it.
pub(crate) fn write_snapshot(
    disk: &Arc<dyn Disk>,
    meta: SnapshotMeta,
    state: &State,
    schema: &Schema,
) -> anyhow::Result<u64> {
    let mut writer = SnapshotWriter::begin(Arc::clone(disk), meta)?;
    let (mut bytes, mut failed) = (0_u64, None);
    encode(state, schema, &mut |chunk| {
        bytes = bytes.saturating_add(length(chunk));
        if failed.is_none() {
            failed = writer.write(chunk).err();
        }
    })?;
    if let Some(error) = failed {
        return Err(error.into());
    }
    writer.finish()?;
    Ok(bytes)
}

fn length(chunk: &[u8]) -> u64 {
    u64::try_from(chunk.len()).unwrap_or(u64::MAX)
}
