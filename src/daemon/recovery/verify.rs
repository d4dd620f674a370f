//! Checks a data directory or a backup for `quorate verify`: what it contains, and whether a node could
//! continue from it. Changes nothing.

use super::next_start;
use super::rejoin;
use crate::daemon::configuration::{Overrides, Settings};
use crate::daemon::migration::directory;
use crate::daemon::migration::stored_models;
use crate::daemon::models::compiled::Compiler;
use crate::daemon::models::loading;
use crate::daemon::models::previous::PreviousModels;
use crate::daemon::startup::member::name_of;
use crate::daemon::startup::replay::last_state;
use crate::daemon::startup::start::{is_alone, without_credentials};
use crate::peer::read_credentials;
use crate::runtime::disk::OpenError;
use crate::runtime::disk::read_only::ReadOnlyDisk;
use crate::runtime::progress_line;
use crate::service::write::startup::STARTUP_FILE;
use anyhow::Context;
use quorate_cluster::agent::effects::NextStart;
use quorate_cluster::agent::member::model_conversion::MISMATCH_ADVICE;
use quorate_cluster::level::FeatureLevel;
use quorate_cluster::replication::apply::models::renumbered;
use quorate_cluster::replication::state::State;
use quorate_cluster::schema_mismatch::find_mismatches;
use quorate_cluster::schema_mismatch::find_mismatches_in_text;
use quorate_cluster::storage::{
    Disk, MemberIdentity, SnapshotReader, Verified, undecryptable_files, verify as verify_storage,
    verify_events,
};
use quorate_model::base::advice::EVENTS_UNREADABLE;
use quorate_model::base::advice::{MEMBER_FILE_MISSING, superseded};
use quorate_model::base::ids::{Digest, Incarnation, Revision};
use quorate_model::datastore::running::Running;
use quorate_model::document::write_document;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{ChildRef, ContainerRef, Tree};
use serde::Serialize;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The content of a data directory. A part that cannot be read is missing here, and a finding gives
/// the reason.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct VerificationReport {
    pub(crate) directory: String,
    #[serde(rename = "backup")]
    pub(crate) is_backup: bool,
    pub(crate) sound: bool,
    /// The total size of all files in bytes.
    pub(crate) bytes: u64,
    pub(crate) member: Option<MemberReport>,
    pub(crate) schema: SchemaReport,
    pub(crate) snapshot: Option<SnapshotReport>,
    pub(crate) log: Option<LogReport>,
    /// The revision of running.
    pub(crate) revision: Option<u64>,
    /// The bytes of memory that running takes.
    #[serde(skip)]
    pub(crate) running_bytes: usize,
    #[serde(skip)]
    pub(crate) level: FeatureLevel,
    pub(crate) datastores: Vec<DatastoreReport>,
    /// Findings that are worth reporting, but are not problems.
    pub(crate) notes: Vec<String>,
    /// The notes about data that do not fit, without their advice.
    #[serde(skip)]
    pub(crate) mismatch_reasons: Vec<String>,
    /// Problems, each with advice.
    pub(crate) findings: Vec<String>,
}

/// The member that the directory belongs to.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct MemberReport {
    pub(crate) cluster: String,
    pub(crate) cluster_name: Option<String>,
    pub(crate) lineage: String,
    pub(crate) incarnation: u64,
    /// The number of times that the member was started.
    pub(crate) boots: u64,
}

/// The digests of the models.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct SchemaReport {
    /// The models that the data were written under.
    pub(crate) stored: Option<String>,
    /// The models that the data are checked against.
    pub(crate) given: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct SnapshotReport {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) bytes: u64,
    pub(crate) voters: Vec<u64>,
    /// The voters before a membership change. Empty unless a joint configuration is active.
    pub(crate) outgoing_voters: Vec<u64>,
    pub(crate) learners: Vec<u64>,
}

/// The log entries after the snapshot.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct LogReport {
    pub(crate) first: Option<u64>,
    pub(crate) last: Option<u64>,
    pub(crate) last_term: u64,
    /// The last entry that is known to be committed. There may be more committed entries.
    pub(crate) committed: u64,
    pub(crate) segments: usize,
    pub(crate) bytes: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct DatastoreReport {
    pub(crate) name: &'static str,
    pub(crate) instances: u64,
    pub(crate) digest: String,
}

/// Checks the directory against the models in the settings.
///
/// # Errors
/// If nothing could be checked: the settings or the models have an error, or the directory is in
/// use or does not exist.
pub(crate) fn verify(
    directory: &Path,
    overrides: Overrides,
    save: Option<PathBuf>,
) -> anyhow::Result<VerificationReport> {
    let settings = Settings::load(overrides)?;

    progress_line::step("Loading the models");
    let schema = loading::load(&settings, Compiler::ChildProcess)?.schema;

    progress_line::step("Opening the data");
    let mut report = VerificationReport {
        directory: directory.display().to_string(),
        is_backup: directory.is_file(),
        ..Default::default()
    };
    report.schema.given = schema.schema_id.to_string();
    let disk: Arc<dyn Disk> = match ReadOnlyDisk::open(directory) {
        Err(OpenError::Backup { source, .. }) if source.kind() == ErrorKind::InvalidData => {
            return Ok(VerificationReport { findings: vec![source.to_string()], ..report });
        }
        disk => Arc::new(settings.storage_keys.unlock(disk?)?),
    };
    let previous = PreviousModels::for_command(&settings, &schema);
    schema.set_earlier_models(stored_models::load(&*disk, schema.schema_id, &previous)?);
    let mut verification = Verification { directory, disk, schema, save, report };
    verification.check_all()?;
    let mut report = verification.report;
    if settings.modules.is_empty()
        && settings.yang_library.is_none()
        && report.mismatches().next().is_some()
    {
        let note =
            "no modules were given, so nothing fits: add --config with the settings of the agent";
        report.notes.insert(0, note.to_owned());
    }
    report.sound = report.findings.is_empty();
    Ok(report)
}

/// Checks a data directory that is open already.
pub(in crate::daemon) fn verify_disk(
    directory: &Path,
    disk: Arc<dyn Disk>,
    schema: Arc<Schema>,
) -> anyhow::Result<VerificationReport> {
    let mut verification =
        Verification { directory, disk, schema, save: None, report: VerificationReport::default() };
    verification.check_all()?;
    Ok(verification.report)
}

impl VerificationReport {
    /// Returns the notes about data that a start would set aside.
    pub(in crate::daemon) fn mismatches(&self) -> impl Iterator<Item = &String> {
        self.notes.iter().filter(|note| note.contains("does not fit the models"))
    }
}

struct Verification<'a> {
    directory: &'a Path,
    disk: Arc<dyn Disk>,
    schema: Arc<Schema>,
    /// The file for the configuration, if the operator wants it.
    save: Option<PathBuf>,
    report: VerificationReport,
}

impl Verification<'_> {
    fn check_all(&mut self) -> anyhow::Result<()> {
        for file in self.disk.list()? {
            self.report.bytes = self.report.bytes.saturating_add(self.disk.size(&file)?);
        }
        if matches!(next_start::read(&*self.disk), Ok(Some(NextStart::FactoryReset))) {
            self.report
                .notes
                .push("the next start deletes all data for a factory reset".to_owned());
            return Ok(());
        }

        progress_line::counted_step("Checking the files", None);
        match verify_events(&*self.disk) {
            Ok(files) => self.report.notes.extend(files.iter().map(|file| {
                format!(
                    "events in or after {file} are damaged or missing: a replay reports the gap"
                )
            })),
            Err(error) => self.add_finding(format!("{error}. {EVENTS_UNREADABLE}")),
        }
        self.encrypted_files()?;
        let identity = self.identity();
        let Some(stored) = self.storage() else { return Ok(()) };
        let Some(identity) = identity else { return Ok(()) };
        if !self.report.is_backup {
            self.credentials(&identity, &stored);
            self.next_start(&identity);
        }

        progress_line::counted_step("Loading the snapshot and the log", None);
        if directory::old_identity(&*self.disk)?.is_some() {
            return self.old_format(&identity, &stored);
        }
        match last_state(&self.disk, &stored.raft, &self.schema, &identity) {
            Ok(state) => {
                self.save(&state, identity.incarnation)?;
                self.state(&state);
            }
            Err(error) => self.add_finding(error),
        }
        Ok(())
    }

    fn encrypted_files(&mut self) -> anyhow::Result<()> {
        for file in undecryptable_files(&*self.disk)? {
            let error = format!("{file} is damaged, or encrypted with another key");
            if file == STARTUP_FILE {
                self.add_finding(format!("{error}. Delete it to keep running as it was"));
            } else if file.ends_with(".xml") {
                self.report.notes.push(format!("{error}. A start does not need it"));
            } else {
                self.add_finding(format!(
                    "{error}. Replace it with a copy, or see `man quorate-lost-disk`"
                ));
            }
        }
        Ok(())
    }

    /// Checks the data of format 2 as their migration would find them.
    fn old_format(&mut self, identity: &MemberIdentity, stored: &Verified) -> anyhow::Result<()> {
        let mut state = match directory::old_state(&self.disk, &stored.raft, &self.schema, identity)
        {
            Ok(state) => state,
            Err(error) => {
                self.add_finding(error);
                return Ok(());
            }
        };
        if directory::members(&state) == [identity.incarnation] {
            let note = "the directory has format 2. The next start converts it, and then the earlier \
                        version cannot read it";
            self.report.notes.push(note.to_owned());
        } else {
            self.add_finding(directory::HAS_OTHER_MEMBERS);
        }
        // Format 2 stores no models. Parts that do not fit are set aside, as after a change of models.
        state.schema_id = Digest::default();
        state.previous_schema = Some(Arc::clone(&self.schema));
        self.save(&state, identity.incarnation)?;
        self.state(&state);
        Ok(())
    }

    /// Writes the view of this member to the file that the operator wants. A pending confirmed commit is
    /// left out.
    fn save(&mut self, state: &State, own: Incarnation) -> anyhow::Result<()> {
        let Some(file) = &self.save else { return Ok(()) };
        progress_line::step("Saving the configuration");

        let running = state.confirmed.as_ref().map_or(&state.running, |pending| &pending.base);
        let text =
            write_document(&state.shared_models(&self.schema), &running.view(state.name_of(own)));
        let name = file.display();
        let mut options = std::fs::File::options();
        options
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(file)
            .and_then(|mut file| file.write_all(&text))
            .with_context(|| format!("cannot write the configuration to {name}"))?;
        self.report.notes.push(format!("the configuration was saved to {name}"));
        Ok(())
    }

    fn add_finding(&mut self, finding: impl ToString) {
        self.report.findings.push(finding.to_string());
    }

    fn identity(&mut self) -> Option<MemberIdentity> {
        let identity = match directory::old_identity(&*self.disk) {
            Ok(None) => MemberIdentity::read(&*self.disk),
            old => old,
        };
        match identity {
            Ok(Some(identity)) => {
                self.report.member = Some(MemberReport {
                    cluster: format!("{:032x}", identity.cluster.0),
                    cluster_name: None,
                    lineage: format!("{:032x}", identity.lineage.0),
                    incarnation: identity.incarnation.0,
                    boots: identity.boot.counter,
                });
                match rejoin::read(&*self.disk, identity.incarnation) {
                    Ok(None) => {}
                    Ok(Some(_)) => self.add_finding(
                        "this member is quarantined: its log contradicts that of the others, \
                         because its disk, or that of another member, is an older copy",
                    ),
                    Err(error) => self.add_finding(error),
                }
                Some(identity)
            }
            Ok(None) => {
                self.add_finding("the directory belongs to no node yet");
                None
            }
            Err(error) => {
                self.add_finding(error);
                None
            }
        }
    }

    /// Checks every byte of the log and of the snapshots.
    fn storage(&mut self) -> Option<Verified> {
        let stored = match verify_storage(&*self.disk) {
            Ok(stored) => stored,
            Err(error) => {
                self.add_finding(error);
                return None;
            }
        };
        for file in &stored.damaged_snapshots {
            self.add_finding(format!(
                "{file} is damaged. The next start uses an older snapshot and the log instead, and \
                 loses nothing. But the disk may be failing: check it"
            ));
        }
        if let Some(cut) = &stored.torn_record {
            self.report.notes.push(format!(
                "{} ends with an unfinished write at byte {}, which the next start removes. Unless \
                 the file was damaged, it was never acknowledged to a client",
                cut.file, cut.offset
            ));
        }
        if let Some(meta) = &stored.raft.snapshot {
            let reader = SnapshotReader::open(Arc::clone(&self.disk), meta.position.index);
            let numbers = |members: &[Incarnation]| members.iter().map(|it| it.0).collect();
            self.report.snapshot = Some(SnapshotReport {
                index: meta.position.index.0,
                term: meta.position.term.0,
                bytes: reader.map_or(0, |reader| reader.file_bytes()),
                voters: numbers(&meta.conf_state.voters),
                outgoing_voters: numbers(&meta.conf_state.voters_outgoing),
                learners: numbers(&meta.conf_state.learners),
            });
        }
        let raft = &stored.raft;
        self.report.log = Some(LogReport {
            first: raft.entries.first().map(|entry| entry.index.0),
            last: raft.entries.last().map(|entry| entry.index.0),
            last_term: raft.last().term.0,
            committed: raft.hard_state.committed.0,
            segments: stored.segments,
            bytes: stored.log_bytes,
        });
        Some(stored)
    }

    fn next_start(&mut self, identity: &MemberIdentity) {
        let note = match next_start::read(&*self.disk) {
            Ok(Some(NextStart::JoinAgain(_))) => {
                "this member was removed: at its next start, it joins again through the seeds"
            }
            Ok(Some(NextStart::Superseded { lineage, by, address }))
                if lineage == identity.lineage =>
            {
                return self.add_finding(superseded(&by, &address));
            }
            Ok(Some(NextStart::Rejoin(_))) => "the next start tries to join the other side",
            Ok(Some(NextStart::TakeOver(_))) => "the next start completes a takeover",
            Ok(Some(NextStart::Superseded { .. } | NextStart::FactoryReset) | None) => return,
            Err(error) => return self.add_finding(error),
        };
        self.report.notes.push(note.to_owned());
    }

    fn credentials(&mut self, identity: &MemberIdentity, stored: &Verified) {
        match read_credentials(&*self.disk) {
            Ok(Some(credentials)) if credentials.belong_to(&name_of(identity)) => {}
            Ok(_) if is_alone(identity, &stored.raft) => {}
            Ok(_) => self.add_finding(without_credentials(self.directory, identity)),
            Err(error) => self.add_finding(format!("{error}. {MEMBER_FILE_MISSING}")),
        }
    }

    /// Checks the state that results from the snapshot and the log against the models.
    fn state(&mut self, state: &State) {
        progress_line::step("Validating the configuration");

        self.report.revision = Some(state.revision.0);
        self.report.running_bytes = state.measure_memory();
        self.report.level = state.level;
        if let (Some(member), Some(cluster_identity)) =
            (&mut self.report.member, &state.cluster_identity)
        {
            member.cluster_name = Some(cluster_identity.name.clone());
        }
        let is_known = state.schema_id != Digest::default();
        self.report.schema.stored = is_known.then(|| state.schema_id.to_string());
        let same = state.schema_id == self.schema.schema_id;
        // The empty revision 0 was not committed by anyone, and need not be valid.
        if state.revision != Revision(0) {
            self.datastore("running", state, &state.running, same);
        }
        if let Some(pending) = &state.confirmed {
            let revision = pending.base_revision;
            self.report.notes.push(format!(
                "a confirmed commit is pending: unless it is confirmed, the configuration returns \
                 to revision {revision}"
            ));
            self.datastore("running before the confirmed commit", state, &pending.base, same);
        }
        if is_known
            && !same
            && self.report.findings.is_empty()
            && self.report.mismatches().next().is_none()
        {
            self.report.notes.push(
                "the models have changed since the last start, and the stored configuration fits \
                 them"
                    .to_owned(),
            );
        }
    }

    fn datastore(
        &mut self,
        name: &'static str,
        state: &State,
        running: &Running,
        same_models: bool,
    ) {
        self.report.datastores.push(DatastoreReport {
            name,
            instances: running
                .owners()
                .map(|it| running.local(it))
                .chain([running.shared.clone()])
                .map(|it| instances(it.root.as_ref()))
                .sum(),
            digest: running.digest(state.models(&self.schema)).to_string(),
        });
        let mismatches_of = |view: &Tree| match &state.previous_schema {
            None => find_mismatches(&self.schema, view),
            Some(previous) => {
                let found = renumbered(view, previous, &self.schema).map_or_else(
                    |reason| vec![reason],
                    |view| find_mismatches(&self.schema, &view),
                );
                if found.is_empty() {
                    return found;
                }

                // A conversion reads the text, which may fit although a type has changed.
                let text = write_document(previous, view);
                find_mismatches_in_text(&self.schema, &String::from_utf8_lossy(&text))
                    .unwrap_or(found)
            }
        };
        let mut mismatches: Vec<String> = Vec::new();
        for mismatch in state.valid_views(running).iter().flat_map(mismatches_of) {
            // The shared data are in every view.
            mismatches.extend(Some(mismatch).filter(|it| !mismatches.contains(it)));
        }
        if state.previous_schema.is_some() {
            let mut notes = Vec::from_iter(mismatches.iter().map(|mismatch| {
                format!("{name} does not fit the models: {}", mismatch.trim_end_matches('.'))
            }));
            if let Some(last) = notes.last_mut() {
                last.push_str(
                    ". The earlier models stay in force until this configuration is changed, or until \
                     `quorate cluster switch-models --accept-loss` saves it to a file and serves the rest",
                );
            }
            self.report
                .mismatch_reasons
                .extend(mismatches.iter().map(|it| format!("{name}: {it}")));
            return self.report.notes.extend(notes);
        }
        let advice = match same_models {
            true => "If the YANG modules have required this since their last change, set what is \
                     missing. Otherwise, the data may be damaged: restore a backup, or join again as \
                     a new member"
                .to_owned(),
            false => format!("To keep it, {MISMATCH_ADVICE}"),
        };
        for mismatch in mismatches {
            self.add_finding(format!("{name} does not fit the models: {mismatch}. {advice}"));
        }
    }
}

/// Returns the number of data nodes below the container. The recursion is as deep as the schema.
fn instances(container: ContainerRef<'_>) -> u64 {
    let count = |length: usize| u64::try_from(length).unwrap_or(u64::MAX);
    let below = |(_, child): (_, ChildRef<'_>)| match child {
        ChildRef::Leaf(_) | ChildRef::Any(_) => 1,
        ChildRef::Container(inner) => instances(inner).saturating_add(1),
        ChildRef::LeafList(items) => count(items.len()),
        ChildRef::List(entries) => {
            entries.iter().map(|(_, entry)| instances(entry).saturating_add(1)).sum()
        }
    };
    container.iter().map(below).sum()
}
