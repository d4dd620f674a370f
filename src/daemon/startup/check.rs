//! `quorate run --check`: finds out whether a start would succeed. It takes no lock and writes nothing,
//! so an agent can run or start meanwhile.

use super::{listeners, start};
use crate::app_host::delivery::applications_file::remembered_validators;
use crate::daemon::configuration::Settings;
use crate::daemon::configuration::value::LogLevel;
use crate::daemon::logging;
use crate::daemon::migration::stored_models;
use crate::daemon::models::compiled::Compiler;
use crate::daemon::models::loading;
use crate::daemon::models::loading::LoadedModels;
use crate::daemon::models::previous::PreviousModels;
use crate::daemon::models::resource_estimate::{
    InsufficientMemory, UpdateEstimate, UpdateMeasurements,
};
use crate::daemon::recovery::verify::{VerificationReport, verify_disk};
use crate::limits::{CHECKED_FILES_MAX, IMPORT_BYTES_MAX};
use crate::runtime::disk::read_only::ReadOnlyDisk;
use crate::runtime::disk::storage_keys::StorageKeys;
use crate::runtime::memory;
use anyhow::Context;
use anyhow::{anyhow, ensure};
use quorate_cluster::schema_mismatch::find_mismatches;
use quorate_cluster::storage::{Disk, IDENTITY_FILE};
use quorate_model::base::cluster::validators::release_command;
use quorate_model::base::text::encoding::decode_file;
use quorate_model::datastore::apply::apply_edit;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::path::Path;
use std::sync::Arc;

/// How often the data are read. A running agent can replace a file, or write while it is read.
const ATTEMPTS: usize = 5;

/// The result of the check.
pub(crate) struct StartCheck {
    /// All that would keep the agent from starting with its whole configuration.
    pub(crate) problems: Vec<anyhow::Error>,
    /// Exists if the data were written under other models.
    pub(crate) update: Option<UpdateEstimate>,
}

/// Checks the settings, the models and the data.
///
/// # Errors
/// The models do not compile, so nothing else can be checked.
pub(crate) fn check(settings: &Settings) -> anyhow::Result<StartCheck> {
    logging::start(settings.log)?.set_level(LogLevel::Warn)?;
    let LoadedModels { schema, cache } = loading::load(settings, Compiler::ChildProcess)?;
    let cache_bytes = cache.bytes();
    drop(cache);
    memory::set_budget(settings.memory_mib)?;
    let own_size = memory::size();

    let mut problems = Vec::from_iter(start::check_first_configuration(settings).err());
    problems.extend(settings.applications.required_in(&schema).err());
    problems.extend(super::level_raise::check(settings).err());
    problems.extend(settings.audit.check().err());
    problems.extend(super::stores::check_url_dir(settings).err());
    problems.extend(check_encodings(settings).err());
    problems.extend(settings.streams_in(&schema).err());
    problems.extend(settings.product_in(&schema).1);
    problems.extend(listeners::check_ssh(settings).err());
    problems.extend(listeners::check_tls(settings).err());
    problems.extend(settings.cluster.seeds.as_ref().and_then(|it| it.secret().err()));

    let previous = PreviousModels::for_command(settings, &schema);
    let report = stored(&settings.data_dir, &schema, &settings.storage_keys, &previous)
        .unwrap_or_else(|error| {
            problems.push(error);
            VerificationReport::default()
        });
    let update = (!schema.earlier_models().is_empty()).then(|| {
        let measurements = UpdateMeasurements {
            own_size,
            cache_bytes,
            compilation: previous.cost(),
            running_bytes: report.running_bytes,
        };
        UpdateEstimate::new(settings, &schema, measurements)
    });

    if update.is_some() {
        warn_of_validators(settings);
    }
    warn_of_memory("running", report.running_bytes);
    super::level_raise::warn_of_raise(report.level);
    match check_initial(settings, &schema) {
        Err(error) if report.revision > Some(0) => {
            tracing::warn!("not using the initial configuration: {error:#}")
        }
        checked => problems.extend(checked.err()),
    }
    problems
        .extend(report.findings.iter().chain(report.mismatches()).map(|it| anyhow!(it.clone())));
    if let Some(converter) = &settings.data_converter {
        let name = converter.display();
        let runs = rustix::fs::access(converter, rustix::fs::Access::EXEC_OK);
        problems.extend(
            runs.err().map(|error| anyhow!("cannot start the data-converter {name}: {error}")),
        );
        if !report.mismatch_reasons.is_empty() {
            problems.push(anyhow!(
                "the data-converter {name} was not tried: it may make these parts fit"
            ));
        }
    }
    Ok(StartCheck { problems, update })
}

/// Checks that the files which the agent reads later are text. Only startup is needed for a start.
fn check_encodings(settings: &Settings) -> anyhow::Result<()> {
    let check = |path: &Path| -> anyhow::Result<()> {
        let size = path.metadata().ok().filter(|file| file.is_file()).map(|file| file.len());
        if size.is_some_and(|size| size <= u64::try_from(IMPORT_BYTES_MAX).unwrap_or(u64::MAX))
            && let Ok(bytes) =
                std::fs::read(path).and_then(|stored| settings.storage_keys.decrypted(stored))
        {
            decode_file(&bytes).with_context(|| format!("cannot use {}", path.display()))?;
        }
        Ok(())
    };

    let files = settings.datastores.url_dir.iter().flat_map(std::fs::read_dir).flatten().flatten();
    for error in files.take(CHECKED_FILES_MAX).filter_map(|file| check(&file.path()).err()) {
        tracing::warn!("{error:#}");
    }
    check(&settings.data_dir.join("startup.xml"))
}

/// Warns that the validators of this node may be on trial until the switch of models.
fn warn_of_validators(settings: &Settings) {
    let remembered = || {
        let disk =
            settings.storage_keys.unlock(ReadOnlyDisk::without_lock(&settings.data_dir).ok()?);
        Some(remembered_validators(&disk.ok()?))
    };
    let mut names = remembered().unwrap_or_default();
    names.retain(|name| !settings.applications.retired.contains(name));

    for name in names {
        tracing::warn!(
            "if the generated code of the validator {name} reads renamed nodes, it is on trial until \
             the switch of models, and changes of its paths are refused. To allow them: {}",
            release_command(&name)
        );
    }
}

/// Warns if a configuration leaves less than an eighth of its share. The agent starts all the same.
fn warn_of_memory(name: &str, bytes: usize) {
    let share = memory::shares().configuration();
    if bytes > share / 8 * 7 {
        tracing::warn!(
            "{name} takes {} KiB of memory, and this node has {} KiB for it. Changes that enlarge it \
             beyond that are refused: delete configuration, or raise memory-mib",
            bytes >> 10,
            share >> 10
        );
    }
}

/// Checks a data directory, which may be in use, or a backup.
pub(in crate::daemon) fn stored(
    directory: &Path,
    schema: &Arc<Schema>,
    keys: &StorageKeys,
    previous: &PreviousModels<'_>,
) -> anyhow::Result<VerificationReport> {
    // A new node needs its key, too.
    keys.cipher()?;
    for _ in 1..ATTEMPTS {
        match read_once(directory, schema, keys, previous) {
            Ok(report) if report.findings.is_empty() => return Ok(report),
            Err(error) if error.is::<InsufficientMemory>() => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    read_once(directory, schema, keys, previous)
}

fn read_once(
    directory: &Path,
    schema: &Arc<Schema>,
    keys: &StorageKeys,
    previous: &PreviousModels<'_>,
) -> anyhow::Result<VerificationReport> {
    let report = VerificationReport::default();
    if matches!(directory.try_exists(), Ok(false)) {
        return Ok(report);
    }
    let disk = if directory.is_file() {
        ReadOnlyDisk::open(directory)?
    } else {
        ReadOnlyDisk::without_lock(directory)?
    };
    let disk = keys.unlock(disk)?;
    if !disk.list()?.iter().any(|file| file == IDENTITY_FILE || file.starts_with("log-")) {
        return Ok(report);
    }
    schema.set_earlier_models(stored_models::load(&disk, schema.schema_id, previous)?);
    verify_disk(directory, Arc::new(disk), Arc::clone(schema))
}

fn check_initial(settings: &Settings, schema: &Arc<Schema>) -> anyhow::Result<()> {
    let Some(edit) = super::initial_config::read_initial(settings, schema)? else { return Ok(()) };
    let paths: Vec<_> = settings.initial_config.iter().map(|it| it.to_string_lossy()).collect();
    let errors = match apply_edit(schema, &Tree::default(), &edit) {
        Ok(edited) => {
            let bytes = edited.tree.bytes_not_shared_with(&Tree::default(), usize::MAX);
            warn_of_memory("the initial configuration", bytes);
            find_mismatches(schema, &edited.tree)
        }
        Err(error) => vec![error.message],
    };
    ensure!(
        errors.is_empty(),
        "the initial configuration {} is not valid: {}",
        paths.join(", "),
        errors.join("; ")
    );
    Ok(())
}
