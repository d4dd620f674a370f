//! Gets the schema for models whose texts are in the data directory, but not in the files.
//!
//! A compilation takes several times the memory of a schema. So the result is kept in a file, which a
//! firmware can bring, too. Without such a file, a child process compiles the texts.

use super::compiled::{self, Compiler};
use super::resource_estimate::{InsufficientMemory, compilation_bytes};
use super::selection::{is_of_server, program_digest};
use super::{child_compiler, push_models};
use crate::daemon::configuration::Settings;
use crate::daemon::migration::stored_models;
use quorate_cluster::storage::Disk;
use quorate_model::base::ids::Digest;
use quorate_model::yang::libyang::cache::compiled_file::{CompilationKey, CompiledFile};
use quorate_model::yang::libyang::{InputLog, ModelTexts};
use quorate_model::yang::schema::Schema;
use std::sync::Mutex;

/// The modules that describe what this program does. They are never taken from the data directory.
const OF_PROGRAM: [&str; 8] = [
    "ietf-restconf-monitoring",
    "quorate-cluster",
    "quorate-netconf",
    "quorate-notifications",
    "ietf-netconf-partial-lock",
    "ietf-netconf-private-candidate",
    "ietf-netconf-txid",
    "ietf-nmda-compare",
];

/// The source of stored models for a process that has the models `own` in its files.
pub(in crate::daemon) struct PreviousModels<'a> {
    settings: &'a Settings,
    own: &'a Schema,
    compiler: Compiler,
    /// False if the caller must not write to the data directory.
    saves: bool,
    compiled: Mutex<CompilationCost>,
}

/// The cost of the compilations that no file has spared.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::daemon) struct CompilationCost {
    /// An estimate of the memory for the largest one.
    pub(in crate::daemon) memory_bytes: u64,
    pub(in crate::daemon) file_bytes: usize,
}

impl<'a> PreviousModels<'a> {
    /// Returns the source for a start, which holds the lock on its data directory.
    pub(in crate::daemon) fn for_start(
        settings: &'a Settings,
        own: &'a Schema,
        compiler: Compiler,
    ) -> Self {
        Self { settings, own, compiler, saves: true, compiled: Mutex::default() }
    }

    /// Returns the source for a command of the program `quorate` that writes nothing.
    pub(in crate::daemon) fn for_command(settings: &'a Settings, own: &'a Schema) -> Self {
        Self { saves: false, ..Self::for_start(settings, own, Compiler::ChildProcess) }
    }

    /// Returns the models in a file of the data directory, with the present modules of the program.
    ///
    /// # Errors
    /// `InsufficientMemory`, or the texts cannot be read or compiled.
    pub(in crate::daemon) fn to_serve(
        &self,
        disk: &dyn Disk,
        file: &str,
    ) -> anyhow::Result<Schema> {
        let texts = self.refreshed(stored_models::read(disk, file)?);
        anyhow::ensure!(
            stored_models::file_of(texts.schema_id) == file,
            "the stored texts are those of other modules"
        );
        let (key, name) = (self.key(&texts), compiled::file_of(texts.schema_id));

        let standard_dir = super::loading::standard_dir();
        let dirs = self.settings.yang_dirs.iter().chain(&standard_dir);
        let dirs = dirs.chain([&self.settings.data_dir]);
        for path in dirs.map(|dir| dir.join(&name)).filter(|path| path.is_file()) {
            let bytes = compiled::read_bytes(&path).unwrap_or_default();
            match CompiledFile::open(&bytes, &key) {
                Ok(found) => {
                    // Their memory is needed for the schema.
                    drop(texts);
                    tracing::info!(file = %path.display(), "read the previous models");
                    return Ok(found.schema()?);
                }
                Err(reason) => {
                    tracing::warn!(file = %path.display(), %reason, "cannot use the previous models");
                }
            }
        }

        tracing::info!("compiling the YANG modules in force from their saved texts");
        let bytes = self.compile(texts, &key)?;
        let schema = CompiledFile::open(&bytes, &key)?.schema()?;
        if self.saves {
            compiled::save(self.settings, &name, &bytes);
        }
        Ok(schema)
    }

    /// Returns models with which the data that were written under those in a file can be read.
    ///
    /// # Errors
    /// As `to_serve`.
    pub(in crate::daemon) fn to_read(&self, disk: &dyn Disk, file: &str) -> anyhow::Result<Schema> {
        match self.to_serve(disk, file) {
            // The modules of this program may not fit the stored ones, and no data depend on them.
            Err(error) if !error.is::<InsufficientMemory>() => {
                let texts = stored_models::read(disk, file)?;
                let key = self.key(&texts);
                let bytes = self.compile(texts, &key)?;
                Ok(CompiledFile::open(&bytes, &key)?.schema()?)
            }
            result => result,
        }
    }

    /// Returns the content of the file that spares a device with these earlier models the compilation.
    pub(in crate::daemon) fn for_image(&self, earlier: &Schema) -> anyhow::Result<Vec<u8>> {
        let texts = self.refreshed(ModelTexts::from_schema(earlier));
        let key = self.key(&texts);
        self.compile(texts, &key)
    }

    pub(in crate::daemon) fn cost(&self) -> CompilationCost {
        *crate::runtime::lock(&self.compiled)
    }

    fn refreshed(&self, mut texts: ModelTexts) -> ModelTexts {
        texts.refresh(&OF_PROGRAM, self.own);
        push_models::refresh(&mut texts, self.own);
        texts.add_secret_paths(self.own);
        texts
    }

    /// The texts have `secret-paths` and `logins.users`, both of their time and of today.
    fn key(&self, texts: &ModelTexts) -> CompilationKey {
        let of_device = texts.digest_without(|it| is_of_server(it) || it.starts_with("quorate-"));
        // Some modules come from `own`.
        let inputs = format!("{of_device} {:?}", self.own.texts_checksum());
        let settings = Digest::from_content(inputs.as_bytes());
        CompilationKey { program: program_digest(), settings, dirs: Vec::new() }
    }

    fn compile(&self, texts: ModelTexts, key: &CompilationKey) -> anyhow::Result<Vec<u8>> {
        let memory_bytes = compilation_bytes(self.own, texts.bytes());
        let bytes = match self.compiler {
            Compiler::ChildProcess => child_compiler::compile_texts(texts, key, memory_bytes)?,
            Compiler::ThisProcess => content_for(&texts, key)?,
        };

        let mut cost = crate::runtime::lock(&self.compiled);
        cost.memory_bytes = cost.memory_bytes.max(memory_bytes);
        cost.file_bytes += bytes.len();
        Ok(bytes)
    }
}

/// Compiles texts in this process, and returns the content of their file. A new schema lies scattered
/// among the remains of its compilation, so only one from that content lets the memory go back.
pub(in crate::daemon) fn content_for(
    texts: &ModelTexts,
    key: &CompilationKey,
) -> anyhow::Result<Vec<u8>> {
    Ok(CompiledFile::write(&mut texts.compile()?, key, &InputLog::default())?)
}
