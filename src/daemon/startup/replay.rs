//! Computes the replicated state from the snapshot and the log of a data directory.

use quorate_cluster::agent::member::model_conversion::MISMATCH_ADVICE;
use quorate_cluster::agent::recovery::log_replay::replay;
use quorate_cluster::raft::RecoveredLog;
use quorate_cluster::replication::snapshot::{SnapshotDecoder, SnapshotError};
use quorate_cluster::replication::state::State;
use quorate_cluster::storage::{Disk, MemberIdentity, SnapshotReader};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Seed, Tree};
use std::sync::Arc;

/// Returns the state in the snapshot, or an empty state if there is no snapshot. The log continues
/// from it.
///
/// # Errors
/// If the snapshot cannot be read, or contains nodes that are not in the models.
pub(in crate::daemon) fn recovered_state(
    disk: &Arc<dyn Disk>,
    raft: &RecoveredLog,
    schema: &Schema,
    identity: &MemberIdentity,
) -> anyhow::Result<State> {
    let Some(snapshot) = &raft.snapshot else {
        let seed = Seed(u128::from_le_bytes(identity.tree_seed));
        let mut state = State::new(Tree::empty(seed));
        state.kept_revisions.set_spill(disk.spill());
        return Ok(state);
    };
    let index = snapshot.position.index;
    let mut reader = SnapshotReader::open(Arc::clone(disk), index)?;
    let mismatch = |error| match error {
        SnapshotError::TooNew(_) => anyhow::Error::from(error),
        SnapshotError::Unreadable(_) => anyhow::anyhow!(
            "the configuration in the snapshot of entry {index} does not fit the models: {error}. \
             To keep it, {MISMATCH_ADVICE}"
        ),
    };
    let earlier = schema.earlier_models();
    let mut decoder = SnapshotDecoder::new(schema, &earlier).with_spill(disk.spill());
    while let Some(chunk) = reader.read()? {
        decoder.push(&chunk).map_err(mismatch)?;
    }
    decoder.finish().map_err(mismatch)
}

/// Returns the state after all entries of the log, including those that are not known to be committed.
///
/// # Errors
/// As `recovered_state` and `replay`.
pub(in crate::daemon) fn last_state(
    disk: &Arc<dyn Disk>,
    raft: &RecoveredLog,
    schema: &Schema,
    identity: &MemberIdentity,
) -> anyhow::Result<State> {
    replay(recovered_state(disk, raft, schema, identity)?, &raft.entries, schema)
        .map_err(anyhow::Error::msg)
}
