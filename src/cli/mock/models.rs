//! Selects and repairs the models of a mock, and hands them to its agents.

use super::report::StartReport;
use crate::cli::file::read_text;
use crate::daemon::configuration::Settings;
use crate::daemon::startup::folder::{add_companions, check_for_crash, options, settings_of};
use crate::daemon::startup::mock_note::{MockNote, ModuleSelection, NOTE_FILE};
use anyhow::bail;
use quorate_model::yang::libyang::library::read_library;
use quorate_model::yang::libyang::repair::{RepairedModels, repair};
use quorate_model::yang::libyang::{CompileOptions, compile};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tolerances::MockTolerances;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// More modules are not tried in a child process first. That would take as long as the compilation,
/// and only gives a better message after a crash.
const TRIED_MODULES_MAX: usize = 60;

/// The models of a mock.
pub(super) struct MockModels {
    /// Their first directory has the repaired modules.
    pub(super) settings: Settings,
    options: CompileOptions,
    repaired_dir: PathBuf,
    has_own_selection: bool,
    /// True if the repair has changed a module or the selection.
    pub(super) is_changed: bool,
}

impl MockModels {
    /// Selects the modules. The repaired ones will be below `directory`.
    pub(super) fn select(
        folder: &Path,
        directory: &Path,
        report: &StartReport,
    ) -> anyhow::Result<Self> {
        let mut settings = settings_of(folder)?;
        let mut selected = options(&settings)?;
        if selected.modules.len() <= TRIED_MODULES_MAX {
            check_for_crash(&settings)?;
        }

        let takes_all = settings.yang_library.is_none()
            && settings.modules.iter().all(|module| module.name == "*")
            && settings.features.iter().all(|feature| feature.module == "*");
        let is_narrowed = takes_all && follow_saved_library(folder, &mut selected, report);
        selected.mock = Some(MockTolerances::default());

        let repaired_dir = directory.join("repaired");
        fs::create_dir(&repaired_dir)?;
        settings.yang_dirs.insert(0, repaired_dir.clone());
        Ok(Self {
            settings,
            options: selected,
            repaired_dir,
            has_own_selection: is_narrowed,
            is_changed: false,
        })
    }

    pub(super) fn is_large(&self) -> bool {
        self.options.modules.len() > TRIED_MODULES_MAX
    }

    /// Lets agents compile the selected modules, but keeps them from serving until the result is dropped.
    pub(super) fn hold_agents(&self) -> anyhow::Result<File> {
        self.tell_agents(MockTolerances::default())?;

        let lock = File::open(&self.repaired_dir)?;
        lock.lock()?;
        Ok(lock)
    }

    /// Compiles the models, and writes the repaired ones.
    pub(super) fn repair(&mut self, report: &StartReport) -> anyhow::Result<Schema> {
        let settings = &mut self.settings;
        let mut selected = self.options.clone();
        let progress = |step: &str| report.progress(step);
        let mut repaired = repair(selected.clone(), &progress)?;
        let named = settings.modules.len();
        if add_companions(settings, &repaired.schema) {
            drop(repaired);
            selected
                .modules
                .extend(settings.modules.iter().skip(named).map(|it| (it.name.clone(), None)));
            repaired = repair(selected, &progress)?;
        }

        let RepairedModels { schema, mut options, files, left_out, repairs } = repaired;
        let is_of_agent = |name: &String| options.sources.iter().any(|(own, _)| own == name);
        if let Some(error) = left_out.values().next()
            && options.modules.iter().all(|(name, _)| is_of_agent(name))
        {
            bail!("{error}");
        }
        report.list(
            "modules are left out",
            left_out.iter().map(|(name, error)| format!("the module {name} is left out: {error}")),
        );

        // The summary begins with the first fault of each file.
        let mut seen = BTreeSet::new();
        let (first, further): (Vec<_>, Vec<_>) =
            repairs.iter().partition(|error| seen.insert(&error.file));
        report.list(
            "statements are changed or ignored",
            first.iter().chain(&further).map(|error| format!("tolerated: {error}")),
        );

        self.is_changed =
            settings.modules.len() > named || !files.is_empty() || !left_out.is_empty();
        self.has_own_selection |= !left_out.is_empty();

        for (name, text) in files {
            fs::write(self.repaired_dir.join(name), text)?;
        }
        options.dirs.insert(0, self.repaired_dir.clone());
        self.options = options;
        Ok(schema)
    }

    pub(super) fn tell_agents(&self, tolerances: MockTolerances) -> anyhow::Result<()> {
        let CompileOptions { modules, features, revisions, .. } = self.options.clone();
        let selection =
            self.has_own_selection.then_some(ModuleSelection { modules, features, revisions });
        let note = serde_json::to_vec(&MockNote { tolerances, selection })?;

        // An agent may be reading the earlier note.
        let draft = self.repaired_dir.join(".draft");
        fs::write(&draft, note)?;
        Ok(fs::rename(draft, self.repaired_dir.join(NOTE_FILE))?)
    }

    pub(super) fn compile_again(&self) -> anyhow::Result<Schema> {
        Ok(compile(&self.options)?)
    }
}

/// Lets a saved `<hello>` or YANG library select the modules. Returns whether there is exactly one.
fn follow_saved_library(folder: &Path, options: &mut CompileOptions, report: &StartReport) -> bool {
    let mut found = Vec::new();
    for path in super::files::data_files(folder) {
        found.extend(read_library(&path).ok().map(|listed| (path, listed)));
    }
    found.dedup_by(|(_, one), (_, other)| one == other);

    let [(path, listed)] = &*found else {
        if !found.is_empty() {
            super::warn(
                "several files list the modules of a device, so all modules are served. To choose one, set yang-library in quorate.toml",
            );
        }
        return false;
    };

    let text = read_text(path).unwrap_or_default();
    let has_library = text.contains("module-set>") || text.contains("conformance-type");
    let count = options.modules.len();
    options.narrow_to(listed, !has_library && text.contains("capability:yang-library:"));

    let unlisted = count - options.modules.len();
    let note = format!("{} selects the modules: {unlisted} others are not served", path.display());
    report.list("notes", (unlisted > 0).then_some(note));
    true
}
