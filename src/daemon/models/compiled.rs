//! Keeps the compiled models in a file, so that a start need not compile them.
//!
//! The agent writes the file into its data directory. A firmware build can put one next to the modules. Both
//! are only caches: whatever is wrong with them, the models are compiled.

use super::child_compiler;
use super::selection::ModelOptions;
use crate::daemon::configuration::Settings;
use crate::daemon::disk_budget::DiskBudget;
use crate::limits::{COMPILED_MODELS_BYTES_MAX, COMPILED_MODELS_SPACE_FACTOR};
use anyhow::ensure;
use quorate_cluster::storage::Disk;
use quorate_model::base::ids::Digest;
use quorate_model::yang::libyang::InputLog;
use quorate_model::yang::libyang::cache::compiled_file::{
    CompilationKey, CompiledFile, UnusableFile,
};
use quorate_model::yang::schema::Schema;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The name of the file in the data directory, or in a directory with modules.
pub(crate) const FILE: &str = "compiled-models";
/// The names of the files with earlier models begin like this (`models/previous.rs`).
const PREVIOUS_PREFIX: &str = "compiled-models-";
/// The purpose in the key of an agent's models.
pub(in crate::daemon) const SERVED: &str = "served";

/// The process in which models are compiled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compiler {
    /// The program `quorate` starts itself again (`models/child_compiler.rs`).
    ChildProcess,
    ThisProcess,
}

/// The change that the file in the data directory needs.
pub(crate) enum CacheUpdate {
    None,
    /// A file next to the modules makes it unnecessary.
    Remove,
    Replace(Vec<u8>),
}

/// Returns the name of the file for the earlier models with this id.
pub(in crate::daemon) fn file_of(schema_id: Digest) -> String {
    format!("{PREVIOUS_PREFIX}{schema_id}")
}

/// Deletes the files for earlier models from the data directory, except for these ones.
pub(in crate::daemon) fn forget_previous(disk: &dyn Disk, needed: &[Digest]) -> anyhow::Result<()> {
    let is_needed = |file: &String| needed.iter().any(|it| *file == file_of(*it));
    for file in disk.list()?.iter().filter(|it| it.starts_with(PREVIOUS_PREFIX) && !is_needed(it)) {
        disk.remove(file)?;
    }
    Ok(())
}

/// Returns the schema from the first file that fits, or compiles it.
pub(in crate::daemon) fn find_or_compile(
    settings: &Settings,
    model_options: &ModelOptions,
    compiler: Compiler,
) -> anyhow::Result<(Schema, CacheUpdate)> {
    let Ok(key) = model_options.key(SERVED) else {
        return Ok((model_options.compile(&InputLog::default())?, CacheUpdate::None));
    };

    let mut errors = Vec::new();
    for dir in key.dirs.iter().chain([&settings.data_dir]) {
        let path = dir.join(FILE);
        match read(&path, &key) {
            Ok(None) => {}
            Ok(Some(schema)) => {
                let nodes = schema.nodes.len();
                tracing::info!(file = %path.display(), nodes, "read the compiled models");
                let is_own = *dir == settings.data_dir;
                return Ok((schema, if is_own { CacheUpdate::None } else { CacheUpdate::Remove }));
            }
            Err(error) => errors.push((path, error)),
        }
    }

    log_compilation(settings, &errors);
    compile(model_options, &key, compiler)
}

/// Returns `None` if there is no such file.
fn read(path: &Path, key: &CompilationKey) -> anyhow::Result<Option<Schema>> {
    if !path.is_file() {
        return Ok(None);
    }

    let bytes = read_bytes(path)?;
    Ok(Some(CompiledFile::open(&bytes, key)?.check_modules()?.schema()?))
}

/// Returns the content of a file, or its beginning if it is too long for compiled models.
pub(crate) fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(COMPILED_MODELS_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Logs one line. It is usual that the agent's own file is outdated, but not that of the firmware.
fn log_compilation(settings: &Settings, errors: &[(PathBuf, anyhow::Error)]) {
    let is_usual = |(path, error): &(PathBuf, anyhow::Error)| {
        *path == settings.data_dir.join(FILE)
            && error.downcast_ref().is_some_and(|it: &UnusableFile| *it != UnusableFile::Damaged)
    };
    let modules = Vec::from_iter(settings.modules.iter().map(|module| &*module.name)).join(" ");
    let reasons =
        errors.iter().map(|(path, error)| format!("cannot use {}: {error}", path.display()));
    let reason = Some(Vec::from_iter(reasons).join("; ")).filter(|text| !text.is_empty());

    if errors.iter().all(is_usual) {
        tracing::info!(modules, reason, "compiling the models");
    } else {
        tracing::warn!(modules, reason, "compiling the models");
    }
}

pub(in crate::daemon) fn compile(
    model_options: &ModelOptions,
    key: &CompilationKey,
    compiler: Compiler,
) -> anyhow::Result<(Schema, CacheUpdate)> {
    let with_schema = |bytes: Vec<u8>| {
        let schema = CompiledFile::open(&bytes, key)?.schema()?;
        anyhow::Ok((schema, CacheUpdate::Replace(bytes)))
    };

    // The child is another program if the package was upgraded since this process began.
    if compiler == Compiler::ChildProcess
        && let Some(bytes) = child_compiler::compile_selection(model_options)?
        && let Ok(compiled) = with_schema(bytes)
    {
        return Ok(compiled);
    }

    let readings = InputLog::default();
    let mut schema = model_options.compile(&readings)?;
    let Ok(bytes) = CompiledFile::write(&mut schema, key, &readings) else {
        return Ok((schema, CacheUpdate::None));
    };

    // The schema from the file takes less memory, and is the one that later starts get.
    drop(schema);
    with_schema(bytes)
}

/// Compiles the models in this process, and returns the content of their file.
pub(in crate::daemon) fn content_for(model_options: &ModelOptions) -> anyhow::Result<Vec<u8>> {
    let readings = InputLog::default();
    let mut schema = model_options.compile(&readings)?;
    Ok(CompiledFile::write(&mut schema, &model_options.key(SERVED)?, &readings)?)
}

impl CacheUpdate {
    /// Changes the file. The node must have locked its data directory, and hold its reserve.
    pub(in crate::daemon) fn carry_out(self, settings: &Settings) {
        match self {
            Self::None => {}
            // There may be none.
            Self::Remove => fs::remove_file(settings.data_dir.join(FILE)).unwrap_or_default(),
            Self::Replace(bytes) => save(settings, FILE, &bytes),
        }
    }

    /// Returns the length of the new file.
    pub(in crate::daemon) fn bytes(&self) -> usize {
        if let Self::Replace(bytes) = self { bytes.len() } else { 0 }
    }
}

/// Replaces a file in the data directory, if the disk has space to spare.
pub(in crate::daemon) fn save(settings: &Settings, name: &str, bytes: &[u8]) {
    let path = settings.data_dir.join(name);
    // There may be none.
    fs::remove_file(&path).unwrap_or_default();

    let saved = check_free_space(settings, bytes).and_then(|()| Ok(write(&path, bytes, 0o600)?));
    if let Err(error) = saved {
        tracing::warn!(
            %error,
            "could not save the compiled models, so the next start compiles them again"
        );
    }
}

/// Fails if the file would take space that the data may need soon.
fn check_free_space(settings: &Settings, bytes: &[u8]) -> anyhow::Result<()> {
    let system = rustix::fs::statvfs(&settings.data_dir)?;
    let total = system.f_blocks.saturating_mul(system.f_frsize);
    let free = system.f_bavail.saturating_mul(system.f_frsize);

    let data_bytes = DiskBudget::new(&settings.storage, total, 0).needed_bytes;
    let needed = u64::try_from(bytes.len())?.saturating_add(data_bytes);
    // Some file systems report no size.
    ensure!(
        total == 0 || free / COMPILED_MODELS_SPACE_FACTOR >= needed,
        "the disk has too little space"
    );
    Ok(())
}

/// Replaces a file. It is not flushed, because its checksum reveals what a crash has left of it.
pub(crate) fn write(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let mut draft = path.as_os_str().to_owned();
    draft.push(".tmp");

    let file = OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(&draft);
    let written = file?
        .write_all(bytes)
        // The umask of a firmware build must not hide the file from the agent's account.
        .and_then(|()| fs::set_permissions(&draft, Permissions::from_mode(mode)))
        .and_then(|()| fs::rename(&draft, path));
    written.inspect_err(|_| fs::remove_file(&draft).unwrap_or_default())
}
