//! The file `applications.json`, with which a node remembers its applications across a restart.

use super::record::ApplicationRecord;
use super::registry::Registry;
use crate::app_host::Device;
use crate::app_host::awaited_providers::ProviderPaths;
use crate::app_protocol::attach::Attach;
use crate::app_protocol::delivery::{Delivery, Event, StoredConvergence};
use crate::runtime::lock;
use quorate_cluster::storage::{Disk, DiskError, read_file, replace_file};
use quorate_model::base::cluster::validators::KnownValidators;
use quorate_model::base::ids::{Lineage, Revision};
use quorate_model::yang::schema::Schema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

const FILE: &str = "applications.json";
/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::device::remembered";

/// The file, and the member whose history its revisions refer to.
pub(super) struct ApplicationsFile {
    disk: Arc<dyn Disk>,
    lineage: String,
    incarnation: u64,
    /// True if the device may hold entries of data that this directory has never had.
    pub(super) has_replaced_data: bool,
    last_write: Mutex<LastWrite>,
}

#[derive(Default)]
struct LastWrite {
    content: FileContent,
    /// The revision of running at that time, unless it was before the start of the agent.
    revision: Option<Revision>,
    has_failed: bool,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct FileContent {
    lineage: String,
    incarnation: u64,
    applications: Vec<StoredApplication>,
    /// The linked participants that have failed, by their names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    linked: BTreeMap<String, StoredConvergence>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    providers: ProviderPaths,
    /// The applications that changes must not pass while they are away.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    validators: KnownValidators,
    /// The released applications, until the log can hold them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    released: BTreeSet<String>,
    /// True if the directory replaces other data. Nobody knows what an application that is not listed has applied.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_replaced_data: bool,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct StoredApplication {
    attach: serde_json::Value,
    state: StoredConvergence,
}

/// How a data directory gets data that do not continue its own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replacement {
    /// It follows a takeover into this lineage. The numbers of revisions jump at a takeover, so the new history
    /// either has the same content for the `last` one of this directory, or none.
    Fork { lineage: Lineage, last: Revision },
    /// It joins another cluster. The file still lists its applications.
    OtherHistory,
    /// It takes the place of a lost one, by a restore or by a join.
    LostDirectory,
}

/// Records that the device may hold entries which are not in the new data. Call this before the
/// directory gets its new identity.
///
/// # Errors
/// The file could not be written.
pub(crate) fn record_replacement(
    disk: &dyn Disk,
    replacement: Replacement,
) -> Result<(), DiskError> {
    let mut content = match read(disk) {
        Ok(None) if replacement != Replacement::LostDirectory => return Ok(()),
        Ok(content) => content.unwrap_or_default(),
        Err(_) => FileContent { has_replaced_data: true, ..FileContent::default() },
    };

    if let Replacement::Fork { lineage, last } = replacement {
        content.lineage = format!("{:x}", lineage.0);
        content.applications.iter_mut().for_each(|it| it.state.end_at(last));
    } else {
        // No member has this number, so each version of the program takes the revisions for foreign ones.
        content.incarnation = 0;
    }
    content.has_replaced_data |= replacement == Replacement::LostDirectory;
    replace_file(disk, FILE, &serde_json::to_vec(&content).unwrap_or_default())
}

/// Returns the names of the validators in the file, if it can be read.
pub(crate) fn remembered_validators(disk: &dyn Disk) -> Vec<String> {
    read(disk).ok().flatten().unwrap_or_default().validators.into_keys().collect()
}

impl Registry {
    /// Lists the applications in the file as absent, and lets `store` keep the file current.
    pub(crate) fn remember_on(
        &mut self,
        disk: Arc<dyn Disk>,
        schema: &Schema,
        (lineage, incarnation): (u128, u64),
    ) {
        let lineage = format!("{lineage:x}");
        let content = read(&*disk).unwrap_or_else(|error| {
            tracing::warn!(
                target: LOG_TARGET,
                file = FILE,
                error,
                "could not read what the applications have applied"
            );
            None
        });
        let empty = FileContent { lineage: lineage.clone(), incarnation, ..FileContent::default() };
        let content = content.unwrap_or(empty);

        // A takeover changes only the lineage, and a rejoin of the same cluster only the incarnation.
        let is_foreign = content.lineage != lineage && content.incarnation != incarnation;
        for StoredApplication { attach, state } in content.applications.iter().cloned() {
            let Some(attach) = Attach::from_remembered(schema, attach) else { continue };
            let record =
                Arc::clone(&lock(&self.state).known_or_insert(&attach.name, &self.signals).record);
            record.with(|delivery, _| *delivery = Delivery::from_stored(state));
            if is_foreign {
                record.handle(Event::HistoryLost);
            }

            record.update(|it| (it.is_remembered, it.is_validator) = (true, attach.is_validator()));
            self.expect(attach);
        }
        lock(&self.state).linked_failures.clone_from(&content.linked);

        // A listed application can be forgotten.
        for name in content.providers.keys().chain(content.validators.keys()) {
            lock(&self.state).known_or_insert(name, &self.signals);
        }
        lock(&self.state).providers.clone_from(&content.providers);
        lock(&self.state).validators.registered.clone_from(&content.validators);
        lock(&self.state).validators.released_validators.clone_from(&content.released);

        let has_replaced_data = content.has_replaced_data;
        let last_write = Mutex::new(LastWrite { content, ..LastWrite::default() });
        let file = ApplicationsFile { disk, lineage, incarnation, has_replaced_data, last_write };
        self.file = Some(Arc::new(file));
    }

    /// Returns the providers that the node remembers.
    pub(crate) fn providers(&self) -> ProviderPaths {
        lock(&self.state).providers.clone()
    }

    /// Remembers the providers that the device has now.
    pub(crate) fn remember_providers(&self, device: &Device) {
        let mut state = lock(&self.state);
        state.providers = device.provider_paths();
        self.signals.changed.notify_one();
    }

    /// Writes the file, unless the only changes are commits that concern no application. After a crash, the
    /// history shows these, so the stored revision must stay well ahead of its `oldest` one.
    pub(super) fn store_if_changed(&self, oldest: Revision) {
        let Some(file) = &self.file else { return };
        let newest = lock(&self.state).revision().unwrap_or_default();
        let is_recent = |stored: &Revision| {
            let middle = oldest.0.midpoint(newest.0);
            (middle..=newest.0).contains(&stored.0) && self.last_relevant_revision() <= *stored
        };

        let last_write = lock(&file.last_write);
        let recent = last_write.revision.filter(is_recent);
        let is_current = recent.is_some() && self.stored(file, recent) == last_write.content;
        drop(last_write);

        if !is_current {
            self.store();
        }
    }

    /// Returns the newest revision that has concerned an application.
    fn last_relevant_revision(&self) -> Revision {
        let each = self
            .registered()
            .into_iter()
            .map(|(it, _)| it.device(|it, _| it.last_relevant_revision()));
        each.max().unwrap_or_default()
    }

    /// Writes the file if something has changed. This blocks the thread.
    pub(crate) fn store(&self) {
        let Some(file) = &self.file else { return };
        let mut last_write = lock(&file.last_write);

        // The revision must be read first: an application may have got a later one, but no earlier one.
        let revision = lock(&self.state).revision();
        let content = self.stored(file, revision);
        if content == last_write.content {
            last_write.revision = revision;
            return;
        }

        let bytes = serde_json::to_vec(&content).unwrap_or_default();
        match replace_file(&*file.disk, FILE, &bytes) {
            Ok(()) => *last_write = LastWrite { content, revision, has_failed: false },
            Err(_) if last_write.has_failed => {}
            Err(error) => {
                tracing::warn!(
                    target: LOG_TARGET,
                    %error,
                    "could not store what the applications have applied"
                );
                last_write.has_failed = true;
            }
        }
    }

    /// Returns the content of the file while running is at `newest`.
    fn stored(&self, file: &ApplicationsFile, newest: Option<Revision>) -> FileContent {
        let mut applications = Vec::new();
        for (record, attach) in self.registered() {
            if record.update(|it| it.is_remembered) {
                let state = record.device(|it, now| it.stored(now, newest));
                applications.push(StoredApplication { attach: attach.remembered(), state });
            }
        }

        let records =
            Vec::from_iter(lock(&self.state).linked.values().map(|(it, _)| Arc::clone(it)));
        let failure = |record: &Arc<ApplicationRecord>| {
            Some((record.name.clone(), record.device(|it, _| it.stored_failure())?))
        };
        let linked = records.iter().filter_map(failure).collect();
        let validators = self.validators();
        FileContent {
            validators: validators.registered,
            released: validators.released_validators,
            lineage: file.lineage.clone(),
            incarnation: file.incarnation,
            applications,
            linked,
            providers: lock(&self.state).providers.clone(),
            has_replaced_data: file.has_replaced_data,
        }
    }
}

fn read(disk: &dyn Disk) -> Result<Option<FileContent>, String> {
    let size = match disk.size(FILE) {
        Err(DiskError::Missing { .. }) => return Ok(None),
        size => size.map_err(|error| error.to_string())?,
    };
    let bytes = read_file(disk, FILE, usize::try_from(size).unwrap_or_default());
    serde_json::from_slice(&bytes.map_err(|error| error.to_string())?)
        .map_err(|error| error.to_string())
}
