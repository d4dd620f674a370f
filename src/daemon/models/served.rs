//! Chooses the models that a node serves (PROTOCOL K1). A member of a cluster serves those that are in force, from the
//! texts in its data directory, and only offers those in its files.

use super::compiled::{CacheUpdate, Compiler};
use super::loading::{self, LoadedModels};
use super::previous::PreviousModels;
use super::resource_estimate::InsufficientMemory;
use crate::daemon::configuration::Settings;
use crate::daemon::migration::handover::Handover;
use crate::daemon::migration::stored_models::{self, replace_file_with_reserve};
use crate::daemon::startup::start::is_alone;
use crate::limits::OFFER_NAMES_MAX;
use crate::runtime::memory;
use crate::runtime::memory::allocator;
use quorate_cluster::agent::ModelParameters;
use quorate_cluster::agent::effects::ModelSwitchRecord;
use quorate_cluster::replication::entry::{Body, Entry};
use quorate_cluster::storage::{Disk, DiskError, MemberIdentity, verify};
use quorate_model::base::cluster::models::{ModelOffer, OnLoss, ServedModels};
use quorate_model::base::ids::{Digest, LogIndex};
use quorate_model::yang::schema::{Module, Schema};
use quorate_model::yang::validate::rules::ValidationRules;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The file in the data directory with the last `ModelSwitchRecord`.
const FILE: &str = "served-models";

/// The compiled models of one start.
#[derive(Clone)]
pub(crate) struct NodeModels {
    pub(crate) served: Arc<Schema>,
    /// The models in the files, if they are others.
    pub(crate) offered: Option<Arc<Schema>>,
    /// The models that this process has served before.
    pub(in crate::daemon) earlier: Option<Arc<Schema>>,
    unusable: Option<Digest>,
    pub(in crate::daemon) compiler: Compiler,
    pub(in crate::daemon) handover: Handover,
}

impl NodeModels {
    /// Loads the models. After a switch, `before` are those of the last start, which saves most of the time.
    ///
    /// # Errors
    /// If the files cannot be compiled, the data directory cannot be opened, or with `InsufficientMemory`.
    pub(crate) fn choose(
        settings: &Settings,
        compiler: Compiler,
        before: Option<Self>,
    ) -> anyhow::Result<(Self, CacheUpdate)> {
        let handover = before.as_ref().map(|before| before.handover.clone()).unwrap_or_default();
        let (earlier, offered) = before.map_or((None, None), |it| (Some(it.served), it.offered));
        let LoadedModels { schema: own, cache } = match offered {
            Some(schema) => LoadedModels { schema, cache: CacheUpdate::None },
            None => loading::load(settings, compiler)?,
        };

        // New firmware has a second set of models for a while, which must not shrink the share of running.
        if let Err(error) = memory::set_budget(settings.memory_mib) {
            tracing::warn!("{error}");
        }

        let mut chosen = Self {
            served: Arc::clone(&own),
            offered: None,
            earlier: None,
            unusable: None,
            compiler,
            handover,
        };
        let required = required_models(settings, own.schema_id, earlier.is_some())?;
        if let Some((schema_id, disk)) = required {
            let loaded = load_stored(
                &PreviousModels::for_start(settings, &own, compiler),
                &*disk,
                schema_id,
            );
            match loaded {
                Ok(served) => (chosen.served, chosen.offered) = (Arc::new(served), Some(own)),
                // With more memory, the models in force would work.
                Err(error) if error.is::<InsufficientMemory>() => return Err(error),
                Err(error) => {
                    tracing::error!(
                        "cannot serve the YANG modules of the cluster, using those in the files: {error:#}"
                    );
                    chosen.unusable = Some(schema_id);
                }
            }
        }
        chosen.earlier = earlier.filter(|it| it.schema_id != chosen.served.schema_id);
        Ok((chosen, cache))
    }

    /// Returns the models in the files.
    pub(crate) fn own(&self) -> &Arc<Schema> {
        self.offered.as_ref().unwrap_or(&self.served)
    }

    /// Returns the parameters for the agent.
    pub(in crate::daemon) fn parameters(&self, disk: &dyn Disk) -> ModelParameters {
        let offer = self.offered.as_ref().map(|offered| {
            let modules = differing(&self.served, offered);
            tracing::info!(
                modules,
                "serving the YANG modules in force until the switch to those in the files"
            );
            ModelOffer { schema_id: offered.schema_id, modules, prospect: None }
        });
        ModelParameters {
            offer,
            switch_record: read_note(disk),
            unusable_models: self.unusable,
            ..ModelParameters::default()
        }
    }

    /// Returns `OnLoss` of the switch that led to the served models, unless they come from the files alone.
    pub(in crate::daemon) fn switch(&self, disk: &dyn Disk) -> Option<OnLoss> {
        let note = read_note(disk).filter(|note| note.models.schema_id == self.served.schema_id)?;
        // A node cannot return to models that this program cannot compile.
        self.unusable.is_none().then_some(note.on_loss)
    }
}

/// Returns the models that the node must serve instead of `own`, and the directory with their texts.
fn required_models(
    settings: &Settings,
    own: Digest,
    has_switched: bool,
) -> anyhow::Result<Option<(Digest, Arc<dyn Disk>)>> {
    let is_other = |name: &str| stored_models::is_file(name) && name != stored_models::file_of(own);
    let mut files = std::fs::read_dir(&settings.data_dir).into_iter().flatten().flatten();
    if !files.any(|it| it.file_name().to_str().is_some_and(is_other)) {
        return Ok(None);
    }
    let disk: Arc<dyn Disk> = Arc::new(settings.storage_keys.open_directory()?);
    let noted = read_note(&*disk).map(|it| it.models);
    let models = match has_switched {
        true => noted,
        // The start reports a directory that cannot be read.
        false => {
            in_log(settings, &disk).ok().flatten().map(|it| it.or_later(noted.unwrap_or_default()))
        }
    };
    let schema_id =
        models.map(|it| it.schema_id).filter(|it| ![own, Digest::default()].contains(it));
    Ok(schema_id.map(|it| (it, disk)))
}

/// Returns the last models in the log, or `None` for a single node that tries those in its files at once.
fn in_log(settings: &Settings, disk: &Arc<dyn Disk>) -> anyhow::Result<Option<ServedModels>> {
    let Some(identity) = MemberIdentity::read(&**disk)? else { return Ok(None) };
    let log = verify(&**disk)?.raft;
    let is_decision =
        |data: &[u8]| matches!(Entry::decode(data), Ok(Entry { body: Body::Decision(_), .. }));
    let has_data =
        || log.snapshot.is_some() || log.entries.iter().any(|entry| is_decision(&entry.data));
    if is_alone(&identity, &log) && (settings.converts_at_start || !has_data()) {
        forget_note(&**disk)?;
        return Ok(None);
    }
    let in_entries = log.entries.iter().rev().find_map(|entry| {
        let Body::Schema { schema_id, .. } = Entry::decode(&entry.data).ok()?.body else {
            return None;
        };
        Some(ServedModels::at(schema_id, entry.index))
    });
    let index = log.base().index;
    if in_entries.is_some() || index == LogIndex(0) {
        return Ok(Some(in_entries.unwrap_or_default()));
    }
    Ok(stored_models::for_snapshot(disk, index)?
        .map(|schema_id| ServedModels::at(schema_id, index)))
}

fn load_stored(
    source: &PreviousModels<'_>,
    disk: &dyn Disk,
    schema_id: Digest,
) -> anyhow::Result<Schema> {
    let size_before = memory::size();
    let schema = source.to_serve(disk, &stored_models::file_of(schema_id))?;
    // The first change must not wait for this analysis.
    ValidationRules::for_schema(&schema);

    allocator::release_unused();
    memory::add_models(memory::size().saturating_sub(size_before));
    Ok(schema)
}

/// Returns the names of the modules that are new, gone or changed.
fn differing(served: &Schema, offered: &Schema) -> String {
    let is_same = |one: &Module, other: &Module| {
        (&one.source, one.implemented, &one.features)
            == (&other.source, other.implemented, &other.features)
            && one
                .submodules
                .iter()
                .map(|it| &it.source)
                .eq(other.submodules.iter().map(|it| &it.source))
    };
    let mut names = BTreeSet::new();
    for (one, other) in [(served, offered), (offered, served)] {
        let is_missing = |it: &&Module| !other.modules.iter().any(|other| is_same(it, other));
        names.extend(one.modules.iter().filter(is_missing).map(|it| &*it.name));
    }
    let shown = Vec::from_iter(names.iter().copied().take(OFFER_NAMES_MAX)).join(", ");
    match names.len().saturating_sub(OFFER_NAMES_MAX) {
        _ if names.is_empty() => "the mount points".to_owned(),
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Writes the note durably.
pub(in crate::daemon) fn write_note(
    disk: &dyn Disk,
    note: ModelSwitchRecord,
) -> Result<(), DiskError> {
    // The type has nothing that JSON cannot express.
    replace_file_with_reserve(disk, FILE, &serde_json::to_vec(&note).unwrap_or_default())
}

/// Reads the note. Without it, the log says which models are in force, or the other members do.
fn read_note(disk: &dyn Disk) -> Option<ModelSwitchRecord> {
    let bytes = disk.read(FILE, 0, usize::try_from(disk.size(FILE).ok()?).ok()?).ok()?;
    serde_json::from_slice(&bytes).ok()
}

/// Deletes the note, because its rank belongs to a log that is replaced.
pub(in crate::daemon) fn forget_note(disk: &dyn Disk) -> Result<(), DiskError> {
    match disk.remove(FILE) {
        Err(DiskError::Missing { .. }) => Ok(()),
        removed => removed,
    }
}
