//! `quorate models compile`: writes the files of compiled models into a firmware image.

use super::compiled::{self, CacheUpdate, Compiler, SERVED};
use super::loading;
use super::previous::PreviousModels;
use super::selection::ModelOptions;
use crate::daemon::configuration::Settings;
use anyhow::{Context, ensure};
use quorate_model::yang::schema::Schema;
use std::io;
use std::path::{Path, PathBuf};

/// The compiled models of one firmware.
pub(crate) struct ImageModels {
    /// Their paths are those in the image.
    settings: Settings,
    schema: Schema,
    content: Vec<u8>,
    /// The first directory with modules.
    dir: PathBuf,
}

impl ImageModels {
    /// Compiles the models of a firmware whose files are below `root`, or those of this machine.
    ///
    /// # Errors
    /// The agent would not start with these models.
    pub(crate) fn compile(mut settings: Settings, root: Option<&Path>) -> anyhow::Result<Self> {
        let model_options = match root {
            None => ModelOptions::from_settings(&settings)?,
            Some(root) => options_below(root, &mut settings)?,
        };

        let key = model_options.key(SERVED)?;
        let dir = key.dirs.first().context("there is no directory with modules: set yang-dirs")?;
        let compiled = compiled::compile(&model_options, &key, Compiler::ChildProcess)?;
        let (schema, CacheUpdate::Replace(content)) = compiled else {
            anyhow::bail!("the name of a file with a module is no UTF-8");
        };

        loading::check(&settings, &schema)?;
        Ok(Self { settings, schema, content, dir: dir.clone() })
    }

    /// Writes the file with these models, and returns its path.
    pub(crate) fn write(&self) -> anyhow::Result<PathBuf> {
        self.write_file(compiled::FILE, &self.content)
    }

    /// Writes the file with the models of an earlier firmware, and returns its path. None is needed if
    /// both firmwares have the same models for the configuration.
    pub(crate) fn write_previous(&self, previous: &Self) -> anyhow::Result<Option<PathBuf>> {
        let schema_id = previous.schema.schema_id;
        if schema_id == self.schema.schema_id {
            return Ok(None);
        }

        let source = PreviousModels::for_command(&self.settings, &self.schema);
        let content = source.for_image(&previous.schema)?;
        self.write_file(&compiled::file_of(schema_id), &content).map(Some)
    }

    fn write_file(&self, name: &str, content: &[u8]) -> anyhow::Result<PathBuf> {
        let path = self.dir.join(name);
        compiled::write(&path, content, 0o644)
            .with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path)
    }
}

/// Moves the paths in the settings below `root`, and returns their model options.
fn options_below(root: &Path, settings: &mut Settings) -> anyhow::Result<ModelOptions> {
    ensure!(root.is_dir(), "{} is not a directory", root.display());
    for path in settings.yang_dirs.iter_mut().chain(&mut settings.yang_library) {
        *path = below(root, path)?;
    }

    let standard_dir = standard_dir_below(root);
    if standard_dir.is_none() {
        tracing::warn!(
            "the image has no /usr/share/quorate/yang. An agent that finds the standard \
             modules elsewhere will not use this file"
        );
    }
    ModelOptions::with_standard_dir(settings, standard_dir)
}

/// Returns the standard modules of an image: at the path where this program has them, or in a usual one.
fn standard_dir_below(root: &Path) -> Option<PathBuf> {
    let own = loading::standard_dir().and_then(|dir| below(root, &dir).ok());
    let prefixes = ["usr", "usr/local"].map(|prefix| root.join(prefix));
    own.filter(|dir| dir.is_dir())
        .or_else(|| loading::standard_dir_below(prefixes.iter().map(PathBuf::as_path)))
}

/// Returns where a device's path lies in its image. A path relative to the settings is there already.
fn below(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let root = root.canonicalize()?;
    if path.canonicalize().is_ok_and(|real| real.starts_with(&root)) {
        return Ok(path.to_owned());
    }
    Ok(root.join(path.strip_prefix("/").unwrap_or(path)))
}
