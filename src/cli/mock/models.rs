//! Prepares the models of a mock, and hands them to its agents.

use super::cache::PreparedModels;
use super::layout::DeviceInfo;
use super::processes::Processes;
use super::repairing::{self, Repaired};
use super::report::StartReport;
use super::selection::{Selection, selection_of};
use crate::daemon::configuration::Settings;
use crate::daemon::configuration::value::ModuleChoice;
use crate::daemon::models::compiled;
use crate::daemon::models::mock_options::{MockOptions, OPTIONS_FILE};
use quorate_model::yang::libyang::cache::compiled_file::CompiledFile;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::schema::mock_tolerances::MockTolerances;
use std::fs;
use std::path::{Path, PathBuf};

/// The models of a mock.
pub(super) struct MockModels {
    /// Their first directory has the repaired modules.
    pub(super) settings: Settings,
    folder: PathBuf,
    selection: Selection,
    repaired_dir: PathBuf,
    prepared: PreparedModels,
}

impl MockModels {
    /// Reads the settings of a folder. The repaired modules will be below `directory`.
    pub(super) fn select(folder: &Path, directory: &Path) -> anyhow::Result<Self> {
        let (selection, mut settings) = Selection::from_folder(folder)?;

        let repaired_dir = directory.join("repaired");
        fs::create_dir(&repaired_dir)?;
        settings.yang_dirs.insert(0, repaired_dir.clone());
        let (folder, prepared) = (folder.to_owned(), PreparedModels::default());
        Ok(Self { settings, folder, selection, repaired_dir, prepared })
    }

    /// Takes the models from an earlier mock of the folder, unless they have changed.
    pub(super) fn take_from_cache(
        &mut self,
        report: &StartReport,
    ) -> anyhow::Result<Option<Schema>> {
        let Some(prepared) = PreparedModels::read(&self.folder) else { return Ok(None) };
        let file = CompiledFile::open(&prepared.own, &self.selection.key);
        let Ok(schema) = file.and_then(|file| file.check_modules()?.schema()) else {
            return Ok(None);
        };

        self.adopt(prepared, report)?;
        fs::write(self.repaired_dir.join(compiled::FILE), &self.prepared.agent_models)?;
        self.keep_only_schema();
        Ok(Some(schema))
    }

    /// Compiles and repairs the models, also for the agents. `prepare` writes the settings of these.
    pub(super) fn compile(
        &mut self,
        processes: &Processes,
        report: &StartReport,
        prepare: &dyn Fn(&Settings) -> anyhow::Result<Vec<DeviceInfo>>,
    ) -> anyhow::Result<(Schema, Vec<DeviceInfo>)> {
        if self.selection.has_library() {
            self.prepared.selection = Some(selection_of(self.selection.options(None)?.0));
        }

        let agents_file = self.repaired_dir.join(compiled::FILE);
        let start_compiler = |models: &Self| {
            models.write_agent_options(MockTolerances::default())?;
            let info = prepare(&models.settings)?;
            let first = info.first().map(|it| &*it.directory).unwrap_or(processes.directory());
            processes.start_compiler(first, &agents_file).map(|()| info)
        };

        // It runs in parallel with the repair, in the hope that none is needed.
        let mut info = start_compiler(self)?;
        let output = processes.directory().join("repaired-models");
        let Repaired { models, is_changed } =
            repairing::in_child(&self.folder, &output, &self.selection, report)?;

        if is_changed {
            processes.discard();
        }
        self.adopt(models, report)?;
        if is_changed {
            info = start_compiler(self)?;
        }

        let schema = self.schema()?;
        report.progress("compiling the models for the agents");
        processes.await_compiler();
        self.prepared.agent_models = fs::read(&agents_file)?.into();

        // The compiler leaves nothing if it fails.
        if !self.prepared.agent_models.is_empty() {
            // Without a cache, the next start only takes longer.
            self.prepared.save(&self.folder).unwrap_or_default();
        }
        self.keep_only_schema();
        Ok((schema, info))
    }

    /// Takes the result of a repair: reports its errors, and writes the repaired modules.
    fn adopt(&mut self, prepared: PreparedModels, report: &StartReport) -> std::io::Result<()> {
        let companion = |name: &String| ModuleChoice { name: name.clone(), revision: None };
        self.settings.modules.extend(prepared.companions.iter().map(companion));
        prepared.problems.iter().for_each(|(kind, errors)| report.list(kind, errors.clone()));

        self.prepared = prepared;
        let mut files = self.prepared.files.iter();
        files.try_for_each(|(name, text)| fs::write(self.repaired_dir.join(name), text))
    }

    /// Frees what only the start needs.
    fn keep_only_schema(&mut self) {
        let PreparedModels { own, selection, .. } = std::mem::take(&mut self.prepared);
        self.prepared = PreparedModels { own, selection, ..PreparedModels::default() };
    }

    pub(super) fn write_agent_options(&self, tolerances: MockTolerances) -> anyhow::Result<()> {
        let options = MockOptions { tolerances, selection: self.prepared.selection.clone() };
        Ok(fs::write(self.repaired_dir.join(OPTIONS_FILE), serde_json::to_vec(&options)?)?)
    }

    /// Returns the schema of the start again.
    pub(super) fn schema(&self) -> anyhow::Result<Schema> {
        Ok(CompiledFile::open(&self.prepared.own, &self.selection.key)?.schema()?)
    }
}
