//! Begins a new lineage with one member: after a takeover in the data directory of the survivor, and
//! after a restore in an empty one (PROTOCOL T5).

use super::next_start;
use crate::app_host::delivery::applications_file::{Replacement, record_replacement};
use crate::daemon::configuration::Settings;
use crate::daemon::engine::EngineError;
use crate::daemon::migration::directory;
use crate::daemon::migration::stored_models;
use crate::daemon::models::compiled::Compiler;
use crate::daemon::models::loading;
use crate::daemon::models::previous::PreviousModels;
use crate::daemon::startup::member::name_of;
use crate::daemon::startup::replay::recovered_state;
use crate::peer::security::authority::MemberKey;
use crate::peer::snapshot::files::{ensure_space, write_snapshot};
use crate::peer::takeover::forks;
use crate::peer::{read_credentials, write_credentials};
use crate::runtime::disk::read_only::ReadOnlyDisk;
use crate::runtime::files::lone_start;
use crate::runtime::{clock, progress_line, random};
use anyhow::Context;
use quorate_cluster::agent::effects::NextStart;
use quorate_cluster::agent::input::SnapshotContent;
use quorate_cluster::agent::recovery::log_replay::replay;
use quorate_cluster::agent::recovery::takeover::{first_snapshot, fork_point};
use quorate_cluster::level::NEWEST;
use quorate_cluster::raft::{RecoveredLog, SnapshotMeta};
use quorate_cluster::replication::lineage::takeover::Takeover;
use quorate_cluster::replication::state::State;
use quorate_cluster::replication::state::history_marks::takeover_comment;
use quorate_cluster::rules::Rules;
use quorate_cluster::storage::{
    Disk, LogOptions, MemberIdentity, apply_key, erase, recover, snapshot_index, verify,
    verify_snapshot,
};
use quorate_model::base::advice::superseded;
use quorate_model::base::ids::{Boot, Lineage, Revision};
use quorate_model::yang::schema::Schema;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::sync::Arc;

/// Completes a takeover of this node. Returns whether there was one.
///
/// # Errors
/// If the disk fails. Then the next start tries again.
pub(in crate::daemon) fn complete(disk: &Arc<dyn Disk>, schema: &Schema) -> anyhow::Result<bool> {
    match next_start::read(&**disk)? {
        Some(NextStart::TakeOver(takeover)) => {
            take_over(disk, schema, &takeover).context("cannot complete the takeover")?;
            Ok(true)
        }
        Some(
            NextStart::Superseded { .. }
            | NextStart::FactoryReset
            | NextStart::JoinAgain(_)
            | NextStart::Rejoin(_),
        )
        | None => Ok(false),
    }
}

/// Fails if another member has ended the lineage of this identity.
pub(in crate::daemon) fn ensure_current(
    disk: &dyn Disk,
    identity: &MemberIdentity,
) -> anyhow::Result<()> {
    match next_start::read(disk)? {
        Some(NextStart::Superseded { lineage, by, address }) if lineage == identity.lineage => {
            Err(EngineError::Removed(superseded(&by, &address)).into())
        }
        Some(_) | None => Ok(next_start::forget(disk)?),
    }
}

/// Each step can be repeated after a crash. Nobody is served before the last one.
fn take_over(disk: &Arc<dyn Disk>, schema: &Schema, takeover: &Takeover) -> anyhow::Result<()> {
    let previous = MemberIdentity::read(&**disk)?.context("the file identity is missing")?;
    let log = recover(Arc::clone(disk), LogOptions::default())?.raft;
    let state = recovered_state(disk, &log, schema, &previous)?;
    let last = replay(state.clone(), &log.entries, schema).map(|last| last.revision);
    let (first, members) = first_snapshot(takeover, state, &log, schema, Rules::default())
        .or_else(|why| {
            next_start::forget(&**disk)?;
            anyhow::bail!("{why}. Nothing was changed, and the next start is an ordinary one")
        })?;
    let identity = MemberIdentity { lineage: new_lineage()?, ..previous };
    let authority =
        &first.state.cluster_identity.as_ref().context("the log names no cluster")?.authority;
    let credentials = read_credentials(&**disk)?.context("the file member.pem is missing")?;
    let credentials = credentials.reissue_for_lineage(authority, &name_of(&identity))?;
    let fork = fork_point(takeover, previous.lineage, &log, &first.state, schema);
    forks::record(&**disk, forks::StoredFork { fork, members })?;
    if let Ok(last) = last {
        // A full disk must not stop a takeover. Without this note, an alarm may suspect leftovers.
        drop(record_replacement(&**disk, Replacement::Fork { lineage: identity.lineage, last }));
    }
    if let Some(partner) = &takeover.absent_partner {
        lone_start::write_alarm(&**disk, partner)?;
    }
    write_first(disk, &first, schema)?;
    write_credentials(&**disk, &credentials)?;
    identity.write(&**disk)?;
    next_start::forget(&**disk)?;
    tracing::warn!(
        revision = first.state.revision.0,
        user = &*takeover.user,
        "takeover: this node is now the only member of its cluster"
    );
    Ok(())
}

/// The result of `restore`.
pub(crate) struct RestoredNode {
    pub(crate) name: String,
    pub(crate) revision: Revision,
    /// The revision whose content was restored, if the later ones were not confirmed.
    pub(crate) before_unconfirmed: Option<Revision>,
}

/// Fills the empty data directory in the settings from a backup, or from another data directory.
///
/// # Errors
/// If the source cannot be read, or the directory belongs to a node. After any other error, no node
/// starts with the directory.
pub(crate) fn restore(source: &Path, settings: &Settings) -> anyhow::Result<RestoredNode> {
    progress_line::step("Loading the models");
    let schema = loading::load(settings, Compiler::ChildProcess)?.schema;

    progress_line::counted_step("Checking and loading the data", None);
    let from: Arc<dyn Disk> = Arc::new(settings.storage_keys.unlock(ReadOnlyDisk::open(source)?)?);
    let previous = PreviousModels::for_command(settings, &schema);
    schema.set_earlier_models(stored_models::load(&*from, schema.schema_id, &previous)?);
    let (previous, state, log) = read_source(&from, &schema)?;
    let last = replay(state.clone(), &log.entries, &schema).map_err(anyhow::Error::msg)?;
    anyhow::ensure!(last.revision != Revision(0), "{} contains no configuration", source.display());
    // A member with the name of this node may have node-local data.
    let name = settings.cluster.name_or_default();
    let own = last.member_named(&name).or(last.member(previous.incarnation));
    let survivor = own.map_or(previous.incarnation, |own| own.incarnation);
    let others = last.members.iter().filter(|it| it.incarnation != survivor);
    let lost = Vec::from_iter(others.map(|it| it.name.to_string()));
    let takeover = Takeover {
        survivor,
        name: own.map_or_else(|| name.as_str().into(), |own| own.name.clone()),
        user: Default::default(),
        at: clock::wall(),
        comment: takeover_comment(
            &format!("restored from a backup of revision {}", last.revision),
            &lost,
        ),
        random: random::number()?,
        followers: Vec::new(),
        absent_partner: None,
    };
    let (mut first, _) = first_snapshot(&takeover, state, &log, &schema, Rules::default())
        .map_err(anyhow::Error::msg)?;
    // Nobody expects these changes in the next commit any more.
    first.state.candidate = None;
    first.state.lost_edits = Default::default();
    // No earlier program has run with the new directory, so its start takes away no fallback.
    for member in &mut first.state.members {
        member.newest_level = NEWEST;
    }
    let counter = own.map_or(0, |own| own.boot.counter).max(previous.boot.counter);
    let boot = Boot { counter, nonce: 0 };
    let identity = MemberIdentity {
        lineage: new_lineage()?,
        incarnation: takeover.survivor,
        boot,
        ..previous
    };

    progress_line::step("Writing the data directory");
    let written = fill(settings, &identity, &first, &schema);
    give_to_owner(&settings.data_dir)?;
    let before_unconfirmed = last.confirmed.as_ref().map(|pending| pending.base_revision);
    let (name, revision) = (takeover.name.to_string(), first.state.revision);
    written.map(|()| RestoredNode { name, revision, before_unconfirmed })
}

/// Returns the identity in the source of a restore, a state, and the log that follows this state.
fn read_source(
    from: &Arc<dyn Disk>,
    schema: &Arc<Schema>,
) -> anyhow::Result<(MemberIdentity, State, RecoveredLog)> {
    if let Some(identity) = directory::old_identity(&**from)? {
        let log = verify(&**from)?.raft;
        let state = directory::old_state(from, &log, schema, &identity)?;
        let snapshot = Some(SnapshotMeta { position: log.last(), conf_state: Default::default() });
        return Ok((identity, state, RecoveredLog { snapshot, entries: Vec::new(), ..log }));
    }
    let identity =
        MemberIdentity::read(&**from)?.context("the directory to restore from has no data")?;
    let log = verify(&**from)?.raft;
    Ok((identity, recovered_state(from, &log, schema, &identity)?, log))
}

fn fill(
    settings: &Settings,
    identity: &MemberIdentity,
    first: &SnapshotContent,
    schema: &Schema,
) -> anyhow::Result<()> {
    let directory = &settings.data_dir;
    let disk: Arc<dyn Disk> = Arc::new(settings.storage_keys.open_directory()?);
    anyhow::ensure!(
        matches!(MemberIdentity::read(&*disk), Ok(None)),
        "the data directory {} belongs to a node, or has data: move it away, or empty it with `quorate factory-reset`",
        directory.display()
    );
    next_start::forget(&*disk)?;
    crate::daemon::models::served::forget_note(&*disk)?;
    erase(&*disk)?;
    apply_key(&disk, &[])?;
    stored_models::save_texts(&*disk, first.state.models(schema))?;
    write_first(&disk, first, schema)?;
    if let Some(cluster) = &first.state.cluster_identity {
        write_credentials(
            &*disk,
            &MemberKey::generate()?.certified_by(&cluster.authority, &name_of(identity))?,
        )?;
    }
    record_replacement(&*disk, Replacement::LostDirectory)?;

    // Without this file, no node starts with the snapshot.
    Ok(identity.write(&*disk)?)
}

/// Writes the snapshot with which a new log begins, and deletes all others.
pub(in crate::daemon) fn write_first(
    disk: &Arc<dyn Disk>,
    first: &SnapshotContent,
    schema: &Schema,
) -> anyhow::Result<()> {
    ensure_space(&**disk, &first.state, schema)?;
    write_snapshot(disk, first.meta.clone(), &first.state, schema)?;
    verify_snapshot(&**disk, first.meta.position.index)?;
    // The start must not fall back to a snapshot of the previous lineage.
    let is_previous =
        |file: &String| snapshot_index(file).is_some_and(|it| it != first.meta.position.index);
    disk.list()?.into_iter().filter(is_previous).try_for_each(|file| disk.remove(&file))?;
    Ok(disk.sync_directory()?)
}

/// Gives the files in a directory to its owner, because root may have written them for the agent.
pub(super) fn give_to_owner(directory: &Path) -> anyhow::Result<()> {
    let Ok(owner) = std::fs::metadata(directory) else { return Ok(()) };
    for file in std::fs::read_dir(directory)?.filter(|_| rustix::process::geteuid().is_root()) {
        let file = file?;
        if file.metadata().is_ok_and(|it| it.is_file() && it.nlink() == 1) {
            lchown(file.path(), Some(owner.uid()), Some(owner.gid()))?;
        }
    }
    Ok(())
}

fn new_lineage() -> std::io::Result<Lineage> {
    random::bytes().map(u128::from_le_bytes).map(Lineage)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_cluster::raft::{EntryKind, LogEntry, LogWrite};
    use quorate_cluster::storage::simulated_disk::SimulatedDisk;
    use quorate_model::base::ids::{ClusterId, Incarnation, LogIndex, Term};
    use quorate_model::base::time::WallTime;

    #[test]
    fn a_takeover_is_cancelled_if_the_log_cannot_be_applied() {
        let disk: Arc<dyn Disk> = Arc::new(SimulatedDisk::new());
        let (survivor, boot) = (Incarnation(1), Boot { counter: 1, nonce: 0 });
        let identity = MemberIdentity {
            cluster: ClusterId(1),
            lineage: Lineage(1),
            incarnation: survivor,
            boot,
            tree_seed: [0; 16],
        };
        identity.create(&*disk).unwrap();
        let mut log = recover(Arc::clone(&disk), LogOptions::default()).unwrap().log;
        let entry = LogEntry {
            index: LogIndex(1),
            term: Term(1),
            kind: EntryKind::Normal,
            data: vec![0xff].into(),
        };
        log.append(&LogWrite { entries: vec![entry], ..LogWrite::default() }).unwrap();
        log.flush().unwrap();
        let (name, user, comment) = Default::default();
        let takeover = Takeover {
            survivor,
            name,
            user,
            at: WallTime(0),
            comment,
            random: 0,
            followers: Vec::new(),
            absent_partner: None,
        };
        next_start::write(&*disk, &NextStart::TakeOver(takeover)).unwrap();

        let schema = quorate_model::yang::libyang::compile_for_test(&[]);
        let error = format!("{:#}", complete(&disk, &schema).unwrap_err());
        assert!(error.contains("log entry 1") && error.contains("Nothing was changed"), "{error}");
        complete(&disk, &schema).unwrap();
        assert_eq!(MemberIdentity::read(&*disk).unwrap(), Some(identity));
    }
}
