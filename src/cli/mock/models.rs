//! Selects and repairs the models of a mock, and hands them to its agents.

use super::cache::PreparedModels;
use super::layout::DeviceFacts;
use super::processes::Processes;
use super::report::StartReport;
use crate::cli::file::read_text;
use crate::daemon::configuration::Settings;
use crate::daemon::configuration::value::ModuleChoice;
use crate::daemon::startup::compiled;
use crate::daemon::startup::folder::{add_companions, check_for_crash, settings_of};
use crate::daemon::startup::mock_note::{MockNote, ModuleSelection, NOTE_FILE};
use crate::daemon::startup::recipe::ModelRecipe;
use anyhow::bail;
use quorate_model::yang::libyang::compiled_file::{CompilationKey, CompiledFile};
use quorate_model::yang::libyang::library::{ListedModule, read_library};
use quorate_model::yang::libyang::repair::{RepairedModels, repair};
use quorate_model::yang::libyang::{CompileOptions, ReadingLog};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tolerances::MockTolerances;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// More modules are not tried in a child process first. That would take as long as the compilation,
/// and only gives a better message after a crash.
const TRIED_MODULES_MAX: usize = 60;

/// The models of a mock.
pub(super) struct MockModels {
    /// Their first directory has the repaired modules.
    pub(super) settings: Settings,
    folder: PathBuf,
    recipe: ModelRecipe,
    library: Option<SavedLibrary>,
    /// The key of `PreparedModels::own`.
    key: CompilationKey,
    repaired_dir: PathBuf,
    prepared: PreparedModels,
}

/// A saved `<hello>` or YANG library that selects the modules.
#[derive(Debug)]
struct SavedLibrary {
    path: PathBuf,
    listed: Vec<ListedModule>,
    /// True for a `<hello>` that refers to a library, and so omits the modules of YANG 1.1.
    lacks_1_1: bool,
}

impl MockModels {
    /// Reads the settings of a folder. The repaired modules will be below `directory`.
    pub(super) fn select(folder: &Path, directory: &Path) -> anyhow::Result<Self> {
        let mut settings = settings_of(folder)?;
        let takes_all = settings.yang_library.is_none()
            && settings.modules.iter().all(|module| module.name == "*")
            && settings.features.iter().all(|feature| feature.module == "*");
        let library = takes_all.then(|| SavedLibrary::find(folder)).flatten();

        let recipe = ModelRecipe::of(&settings)?;
        let key = recipe.key(&format!("mock {library:?}"))?;

        let repaired_dir = directory.join("repaired");
        fs::create_dir(&repaired_dir)?;
        settings.yang_dirs.insert(0, repaired_dir.clone());
        let (folder, prepared) = (folder.to_owned(), PreparedModels::default());
        Ok(Self { settings, folder, recipe, library, key, repaired_dir, prepared })
    }

    /// Takes the models from an earlier mock of the folder, unless they have changed.
    pub(super) fn take_from_cache(
        &mut self,
        report: &StartReport,
    ) -> anyhow::Result<Option<Schema>> {
        let Some(prepared) = PreparedModels::read(&self.folder) else { return Ok(None) };
        let file = CompiledFile::open(&prepared.own, &self.key);
        let Ok(schema) = file.and_then(|file| file.check_modules()?.schema()) else {
            return Ok(None);
        };

        let companion = |name: &String| ModuleChoice { name: name.clone(), revision: None };
        self.settings.modules.extend(prepared.companions.iter().map(companion));
        self.prepared = prepared;

        self.report_faults(report);
        self.write_repaired()?;
        fs::write(self.repaired_dir.join(compiled::FILE), &self.prepared.of_agents)?;
        self.keep_only_schema();
        Ok(Some(schema))
    }

    /// Compiles and repairs the models, also for the agents. `prepare` writes the settings of these.
    pub(super) fn compile(
        &mut self,
        processes: &Processes,
        report: &StartReport,
        prepare: &dyn Fn(&Settings) -> anyhow::Result<Vec<DeviceFacts>>,
    ) -> anyhow::Result<(Schema, Vec<DeviceFacts>)> {
        let readings = ReadingLog::default();
        let selected = self.selected(&readings)?;
        let agents_file = self.repaired_dir.join(compiled::FILE);
        let start_compiler = |models: &Self| {
            models.tell_agents(MockTolerances::default())?;
            let facts = prepare(&models.settings)?;
            let first = facts.first().map(|it| &*it.directory).unwrap_or(processes.directory());
            processes.start_compiler(first, &agents_file).map(|()| facts)
        };

        // It runs beside the repair, in the hope that none is needed.
        let mut facts = start_compiler(self)?;
        let (mut schema, is_changed) = self.repair(selected, report)?;
        self.report_faults(report);
        if is_changed {
            processes.discard();
            self.write_repaired()?;
            facts = start_compiler(self)?;
        }

        self.prepared.own = CompiledFile::write(&mut schema, &self.key, &readings)?.into();
        report.progress("compiling the models for the agents");
        processes.await_compiler();
        self.prepared.of_agents = fs::read(&agents_file)?.into();

        // The compiler leaves nothing if it fails.
        if !self.prepared.of_agents.is_empty() {
            // Without a cache, the next start only takes longer.
            self.prepared.save(&self.folder).unwrap_or_default();
        }
        self.keep_only_schema();
        Ok((schema, facts))
    }

    fn selected(&mut self, readings: &ReadingLog) -> anyhow::Result<CompileOptions> {
        let mut selected = self.recipe.options(Some(readings))?;
        if selected.modules.len() <= TRIED_MODULES_MAX {
            check_for_crash(&selected)?;
        }
        selected.mock = Some(MockTolerances::default());

        if let Some(SavedLibrary { path, listed, lacks_1_1 }) = &self.library {
            let count = selected.modules.len();
            selected.narrow_to(listed, *lacks_1_1);

            let unlisted = count - selected.modules.len();
            let note =
                format!("{} selects the modules: {unlisted} others are not served", path.display());
            self.add_faults("notes", (unlisted > 0).then_some(note));
            self.prepared.selection = Some(selection_of(selected.clone()));
        }
        Ok(selected)
    }

    /// Returns the schema, and whether the repair has changed a module or the selection.
    fn repair(
        &mut self,
        mut selected: CompileOptions,
        report: &StartReport,
    ) -> anyhow::Result<(Schema, bool)> {
        let progress = |step: &str| report.progress(step);
        let mut repaired = repair(selected.clone(), &progress)?;
        let named = self.settings.modules.len();
        if add_companions(&mut self.settings, &repaired.schema) {
            drop(repaired);
            let added = self.settings.modules.iter().skip(named);
            self.prepared.companions = added.map(|it| it.name.clone()).collect();
            selected.modules.extend(self.prepared.companions.iter().map(|it| (it.clone(), None)));
            repaired = repair(selected, &progress)?;
        }

        let RepairedModels { schema, options, files, left_out, repairs } = repaired;
        let is_of_agent = |name: &String| options.sources.iter().any(|(own, _)| own == name);
        if let Some(error) = left_out.values().next()
            && options.modules.iter().all(|(name, _)| is_of_agent(name))
        {
            bail!("{error}");
        }
        self.add_faults(
            "modules are left out",
            left_out.iter().map(|(name, error)| format!("the module {name} is left out: {error}")),
        );

        // The summary begins with the first fault of each file.
        let mut seen = BTreeSet::new();
        let (first, further): (Vec<_>, Vec<_>) =
            repairs.iter().partition(|error| seen.insert(&error.file));
        self.add_faults(
            "statements are changed or ignored",
            first.iter().chain(&further).map(|error| format!("tolerated: {error}")),
        );

        let is_changed =
            !self.prepared.companions.is_empty() || !files.is_empty() || !left_out.is_empty();
        if self.library.is_some() || !left_out.is_empty() {
            self.prepared.selection = Some(selection_of(options));
        }
        self.prepared.files = files;
        Ok((schema, is_changed))
    }

    fn add_faults(&mut self, kind: &str, faults: impl IntoIterator<Item = String>) {
        self.prepared.faults.push((kind.to_owned(), Vec::from_iter(faults)));
    }

    fn report_faults(&self, report: &StartReport) {
        self.prepared.faults.iter().for_each(|(kind, faults)| report.list(kind, faults.clone()));
    }

    fn write_repaired(&self) -> std::io::Result<()> {
        let mut files = self.prepared.files.iter();
        files.try_for_each(|(name, text)| fs::write(self.repaired_dir.join(name), text))
    }

    /// Frees what only the start needs.
    fn keep_only_schema(&mut self) {
        let PreparedModels { own, selection, .. } = std::mem::take(&mut self.prepared);
        self.prepared = PreparedModels { own, selection, ..PreparedModels::default() };
    }

    pub(super) fn tell_agents(&self, tolerances: MockTolerances) -> anyhow::Result<()> {
        let note = MockNote { tolerances, selection: self.prepared.selection.clone() };
        Ok(fs::write(self.repaired_dir.join(NOTE_FILE), serde_json::to_vec(&note)?)?)
    }

    /// Returns the schema of the start again.
    pub(super) fn schema(&self) -> anyhow::Result<Schema> {
        Ok(CompiledFile::open(&self.prepared.own, &self.key)?.schema()?)
    }
}

fn selection_of(options: CompileOptions) -> ModuleSelection {
    let CompileOptions { modules, features, revisions, .. } = options;
    ModuleSelection { modules, features, revisions }
}

impl SavedLibrary {
    /// Returns the library in a folder, if there is exactly one.
    fn find(folder: &Path) -> Option<Self> {
        let mut found = Vec::new();
        for path in super::files::data_files(folder) {
            found.extend(read_library(&path).ok().map(|listed| (path, listed)));
        }
        found.dedup_by(|(_, one), (_, other)| one == other);

        if found.len() > 1 {
            super::warn(
                "several files list the modules of a device, so all modules are served. To choose one, set yang-library in quorate.toml",
            );
            return None;
        }

        let (path, listed) = found.pop()?;
        let text = read_text(&path).unwrap_or_default();
        let has_library = text.contains("module-set>") || text.contains("conformance-type");
        let lacks_1_1 = !has_library && text.contains("capability:yang-library:");
        Some(Self { path, listed, lacks_1_1 })
    }
}
