//! Protects the fallback of a device with two firmware slots. The start raises old data to a feature
//! level that the program in the other slot may lack (PROTOCOL M6).

use crate::daemon::configuration::Settings;
use crate::daemon::configuration::model_switch::ModelSwitch;
use crate::daemon::migration::directory::old_identity;
use crate::runtime::disk::read_only::ReadOnlyDisk;
use quorate_cluster::level::{FIRST_STORED, FeatureLevel, OLDEST, OLDEST_RELEASE};
use quorate_cluster::raft::EntryKind;
use quorate_cluster::replication::entry::{Body, Entry};
use quorate_cluster::replication::snapshot::peek_members;
use quorate_cluster::replication::state::Member;
use quorate_cluster::storage::{Disk, MemberIdentity, SnapshotReader, snapshot_index, verify};
use std::sync::Arc;

/// Fails if the program that has last run here could not start after this one. Writes nothing.
pub(in crate::daemon) fn check(settings: &Settings) -> anyhow::Result<()> {
    if settings.model_switch != ModelSwitch::Manual || settings.accepts_level_raise {
        return Ok(());
    }

    // The start itself explains data that cannot be read.
    let Ok(Some(level)) = level_of_last_program(settings) else { return Ok(()) };
    anyhow::ensure!(
        level >= OLDEST,
        "the data directory {} was last used by a version before {OLDEST_RELEASE}. This start would raise the \
         feature level to {OLDEST}, so that the device could not fall back to that version. Nothing was \
         changed: update to {OLDEST_RELEASE} first, or start with --accept-level-raise",
        settings.data_dir.display()
    );
    Ok(())
}

/// Says what the start will do to data of this level.
pub(super) fn warn_of_raise(stored: FeatureLevel) {
    if (FIRST_STORED..OLDEST).contains(&stored) {
        tracing::warn!(
            "the data have feature level {stored}. The start raises it to {OLDEST}, which no version before \
             {OLDEST_RELEASE} can read. In a cluster, that waits for a majority with this version. To upgrade \
             one member at a time, first run `quorate cluster finish-upgrade` on {OLDEST_RELEASE}"
        );
    }
}

/// Returns the newest level that this member has announced. Returns `None` if it has never started, or
/// if the data need no raise.
fn level_of_last_program(settings: &Settings) -> anyhow::Result<Option<FeatureLevel>> {
    let disk = ReadOnlyDisk::without_lock(&settings.data_dir)?;
    let disk: Arc<dyn Disk> = Arc::new(settings.storage_keys.unlock(disk)?);
    if old_identity(&*disk)?.is_some() {
        return Ok(Some(FIRST_STORED));
    }
    let Some(identity) = MemberIdentity::read(&*disk)? else { return Ok(None) };

    // The start falls back to an earlier snapshot if this one is damaged, so the log must decide then.
    let (stored, members) = newest_snapshot(&disk).unwrap_or_default();
    if stored >= OLDEST {
        return Ok(None);
    }

    let log = verify(&*disk)?.raft;
    let entries = log.entries.iter().rev().filter(|entry| entry.kind == EntryKind::Normal);
    for Entry { body, .. } in entries.filter_map(|entry| Entry::decode_shared(&entry.data).ok()) {
        if let Body::NodeUp { incarnation, newest_level, .. } = body
            && incarnation == identity.incarnation
        {
            return Ok(Some(newest_level));
        }
    }

    let own = members.iter().find(|member| member.incarnation == identity.incarnation);
    Ok(own.map(|own| own.newest_level).filter(|level| *level >= FIRST_STORED))
}

/// Returns the feature level and the members in the newest snapshot. Reads only its beginning.
fn newest_snapshot(disk: &Arc<dyn Disk>) -> Option<(FeatureLevel, Vec<Member>)> {
    let index = disk.list().ok()?.iter().filter_map(|file| snapshot_index(file)).max()?;
    let mut reader = SnapshotReader::open(Arc::clone(disk), index).ok()?;

    let mut beginning = Vec::new();
    loop {
        beginning.extend(reader.read().ok()??);
        if let Some(head) = peek_members(&beginning) {
            return Some(head);
        }
    }
}
