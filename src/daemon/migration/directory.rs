//! Converts a data directory of format 2 to the current format.
//!
//! The state after the whole log becomes one snapshot. Until that has its name, the old data are
//! untouched. From then on, it replaces them. The identity, which states the format, is written last,
//! so the start after a crash repeats the steps.

mod format2;
#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

use crate::daemon::configuration::Join;
use crate::daemon::recovery::rejoin;
use crate::daemon::recovery::takeover::write_first;
use crate::daemon::startup::member::replaces_data;
use crate::daemon::startup::replay::recovered_state;
use crate::daemon::startup::start::FOUNDER;
use anyhow::Context;
use quorate_cluster::agent::input::SnapshotContent;
use quorate_cluster::level::FIRST_STORED;
use quorate_cluster::raft::{ConfState, LogPosition, RecoveredLog, SnapshotMeta};
use quorate_cluster::replication::state::State;
use quorate_cluster::schema_mismatch::find_mismatches;
use quorate_cluster::storage::{
    Disk, IDENTITY_FILE, IdentityError, MemberIdentity, SnapshotReader, verify,
};
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, Term};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Seed, Tree};
use std::sync::Arc;

/// The reason why a member does not start. Format 2 does not have the keys of the members, so they
/// could not connect. If each went on alone, there would be several clusters.
pub(in crate::daemon) const HAS_OTHER_MEMBERS: &str = "the data directory has format 2, and its cluster has other members. Stop all members, \
     run `quorate restore` on one, and let the others join again: see `man quorate-migrate`. Until \
     then, the earlier version can still use the data";

/// The largest size of the file `identity` in format 2.
const IDENTITY_BYTES_MAX: u64 = 1 << 16;

/// Returns the identity in a data directory if that has format 2.
pub(in crate::daemon) fn old_identity(
    disk: &dyn Disk,
) -> Result<Option<MemberIdentity>, IdentityError> {
    if !matches!(MemberIdentity::read(disk), Err(IdentityError::Older { found: 2 })) {
        return Ok(None);
    }
    let length = usize::try_from(disk.size(IDENTITY_FILE)?.min(IDENTITY_BYTES_MAX));
    let identity = format2::identity(&disk.read(IDENTITY_FILE, 0, length.unwrap_or_default())?);
    identity.map(Some).ok_or(IdentityError::Corrupt { what: "its checksum does not match" })
}

/// Converts the data directory if it has format 2.
///
/// # Errors
/// If the data cannot be read, or belong to one of several members that is not about to join again.
/// They are unchanged then. If the disk fails, the next start tries again.
pub(in crate::daemon) fn migrate(
    disk: &Arc<dyn Disk>,
    schema: &Arc<Schema>,
    join: Option<&Join>,
) -> anyhow::Result<()> {
    let Some(identity) = old_identity(&**disk)? else { return Ok(()) };
    let log = verify(&**disk)?.raft;
    let state = old_state(disk, &log, schema, &identity)?;
    let voters = members(&state);
    anyhow::ensure!(
        voters == [identity.incarnation] || replaces_data(&**disk, join)?,
        HAS_OTHER_MEMBERS
    );
    let position = LogPosition {
        index: LogIndex(log.last().index.0.saturating_add(1)),
        term: Term(log.hard_state.term.0.saturating_add(1)),
    };
    let meta = SnapshotMeta { position, conf_state: ConfState { voters, ..ConfState::default() } };
    let revision = state.revision.0;
    write_first(disk, &SnapshotContent { meta, state }, schema)
        .context("cannot convert the data directory from format 2")?;
    rejoin::forget(&**disk)?;
    identity.replace_older_format(&**disk)?;
    tracing::info!(revision, "converted the data directory from format 2");
    Ok(())
}

/// Returns the members. Before the first entry of the log, there is only the founder.
pub(in crate::daemon) fn members(state: &State) -> Vec<Incarnation> {
    match state.members.as_slice() {
        [] => vec![FOUNDER],
        members => members.iter().map(|member| member.incarnation).collect(),
    }
}

/// Returns the state after all entries of a log of format 2. Changes nothing.
///
/// # Errors
/// If the data cannot be read with these models. Format 2 does not keep the texts of its own.
pub(in crate::daemon) fn old_state(
    disk: &Arc<dyn Disk>,
    log: &RecoveredLog,
    schema: &Arc<Schema>,
    identity: &MemberIdentity,
) -> anyhow::Result<State> {
    let unreadable = |part: &str, error: anyhow::Error| {
        anyhow::anyhow!(
            "{part} of the data directory, which has format 2, cannot be read: {error:#}. The data \
             were not changed. Start this version once with the YANG modules that were used last"
        )
    };
    let mut state =
        base_state(disk, log, schema, identity).map_err(|it| unreadable("the snapshot", it))?;
    // The raise from this level adds the first access rules.
    state.level = FIRST_STORED;
    for entry in &log.entries {
        state = format2::apply_entry(state, entry, schema)
            .map_err(|it| unreadable(&format!("log entry {}", entry.index), it))?;
    }
    // Data that do not fit keep the old id, so that they are converted as after a change of models.
    let restored = state.confirmed.iter().map(|it| (it.base_revision, &it.base));
    let fits = restored.chain([(state.revision, &state.running)]).all(|(revision, it)| {
        revision == Revision(0) || find_mismatches(schema, &it.shared).is_empty()
    });
    if fits {
        state.schema_id = schema.schema_id;
    }
    Ok(state)
}

/// Returns the state before the first entry of the log.
fn base_state(
    disk: &Arc<dyn Disk>,
    log: &RecoveredLog,
    schema: &Schema,
    identity: &MemberIdentity,
) -> anyhow::Result<State> {
    let seed = Seed(u128::from_le_bytes(identity.tree_seed));
    let Some(snapshot) = &log.snapshot else { return Ok(State::new(Tree::empty(seed))) };
    // An interrupted migration may have written the snapshot. The two formats have the random seed
    // at different offsets, so it tells them apart.
    if let Ok(state) = recovered_state(disk, log, schema, identity)
        && state.running.shared.seed == seed
    {
        anyhow::ensure!(state.previous_schema.is_none(), "its migration began with other models");
        return Ok(state);
    }
    format2::snapshot(&snapshot_content(disk, snapshot.position.index)?, schema)
}

fn snapshot_content(disk: &Arc<dyn Disk>, index: LogIndex) -> anyhow::Result<Vec<u8>> {
    let mut reader = SnapshotReader::open(Arc::clone(disk), index)?;
    let mut bytes = Vec::new();
    while let Some(chunk) = reader.read()? {
        bytes.extend(chunk);
    }
    Ok(bytes)
}
