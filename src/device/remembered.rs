//! The file `applications.json`, with which a node remembers its applications across a restart.

use super::registry::Registry;
use crate::application::attach::Attach;
use crate::application::convergence::{Convergence, StoredConvergence};
use crate::runtime::lock;
use quorate_cluster::storage::{Disk, DiskError, read_file, replace_file};
use quorate_model::yang::schema::Schema;
use serde::{Deserialize, Serialize};
use std::sync::{Arc, Mutex};

const FILE: &str = "applications.json";

/// The file, and the member whose history its revisions refer to.
pub(super) struct ApplicationsFile {
    disk: Arc<dyn Disk>,
    lineage: String,
    incarnation: u64,
    last_write: Mutex<LastWrite>,
}

#[derive(Default)]
struct LastWrite {
    applications: Vec<StoredApplication>,
    has_failed: bool,
}

#[derive(Serialize, Deserialize)]
struct FileContent {
    lineage: String,
    incarnation: u64,
    applications: Vec<StoredApplication>,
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
            tracing::warn!(file = FILE, error, "could not read what the applications have applied");
            None
        });

        // A takeover changes only the lineage, and a rejoin of the same cluster only the incarnation.
        let is_foreign = |it: &FileContent| it.lineage != lineage && it.incarnation != incarnation;
        let is_foreign = content.as_ref().is_some_and(is_foreign);
        let applications = content.map(|it| it.applications).unwrap_or_default();
        for StoredApplication { attach, state } in applications.iter().cloned() {
            let Some(attach) = Attach::of_remembered(schema, attach) else { continue };
            let mut convergence = Convergence::of_stored(state);
            if is_foreign {
                convergence.lose_history();
            }

            let record = Arc::clone(&lock(&self.state).know(&attach.name, &self.signals).record);
            record.with(|it, _| *it = convergence);
            record.update(|it| (it.is_remembered, it.votes) = (true, attach.votes()));
            self.expect(attach);
        }

        let last_write = Mutex::new(LastWrite { applications, has_failed: false });
        self.file = Some(Arc::new(ApplicationsFile { disk, lineage, incarnation, last_write }));
    }

    /// Writes the file if something has changed. This blocks the thread.
    pub(crate) fn store(&self) {
        let Some(file) = &self.file else { return };
        let mut last_write = lock(&file.last_write);
        let applications = self.stored();
        if applications == last_write.applications {
            return;
        }

        let ApplicationsFile { disk, lineage, incarnation, .. } = &**file;
        let content =
            FileContent { lineage: lineage.clone(), incarnation: *incarnation, applications };
        let bytes = serde_json::to_vec(&content).unwrap_or_default();
        match replace_file(&**disk, FILE, &bytes) {
            Ok(()) => {
                *last_write = LastWrite { applications: content.applications, has_failed: false }
            }
            Err(_) if last_write.has_failed => {}
            Err(error) => {
                tracing::warn!(%error, "could not store what the applications have applied");
                last_write.has_failed = true;
            }
        }
    }

    fn stored(&self) -> Vec<StoredApplication> {
        // The revision must be read first: an application may have got a later one, but no earlier one.
        let newest = lock(&self.state).revision();
        let mut all = Vec::new();
        for (record, attach) in self.registered() {
            if record.update(|it| it.is_remembered) {
                let state = record.with(|it, now| it.stored(now, newest));
                all.push(StoredApplication { attach: attach.remembered(), state });
            }
        }
        all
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
