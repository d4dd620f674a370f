//! The file `applications.json`, with which a node remembers its applications across a restart.

use super::record::ApplicationRecord;
use super::registry::Registry;
use crate::application::attach::Attach;
use crate::application::delivery::{Delivery, Event, StoredConvergence};
use crate::runtime::lock;
use quorate_cluster::storage::{Disk, DiskError, read_file, replace_file};
use quorate_model::yang::schema::Schema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

const FILE: &str = "applications.json";
/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::device::remembered";

/// The file, and the member whose history its revisions refer to.
pub(super) struct ApplicationsFile {
    disk: Arc<dyn Disk>,
    lineage: String,
    incarnation: u64,
    last_write: Mutex<LastWrite>,
}

#[derive(Default)]
struct LastWrite {
    content: FileContent,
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
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct StoredApplication {
    attach: serde_json::Value,
    state: StoredConvergence,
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
            let Some(attach) = Attach::of_remembered(schema, attach) else { continue };
            let record = Arc::clone(&lock(&self.state).know(&attach.name, &self.signals).record);
            record.with(|delivery, _| *delivery = Delivery::of_stored(state));
            if is_foreign {
                record.handle(Event::HistoryLost);
            }

            record.update(|it| (it.is_remembered, it.votes) = (true, attach.votes()));
            self.expect(attach);
        }
        lock(&self.state).linked_failures.clone_from(&content.linked);

        let last_write = Mutex::new(LastWrite { content, has_failed: false });
        self.file = Some(Arc::new(ApplicationsFile { disk, lineage, incarnation, last_write }));
    }

    /// Writes the file if something has changed. This blocks the thread.
    pub(crate) fn store(&self) {
        let Some(file) = &self.file else { return };
        let mut last_write = lock(&file.last_write);
        let content = self.stored(file);
        if content == last_write.content {
            return;
        }

        let bytes = serde_json::to_vec(&content).unwrap_or_default();
        match replace_file(&*file.disk, FILE, &bytes) {
            Ok(()) => *last_write = LastWrite { content, has_failed: false },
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

    fn stored(&self, file: &ApplicationsFile) -> FileContent {
        // The revision must be read first: an application may have got a later one, but no earlier one.
        let newest = lock(&self.state).revision();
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
        FileContent {
            lineage: file.lineage.clone(),
            incarnation: file.incarnation,
            applications,
            linked,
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
