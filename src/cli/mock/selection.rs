//! Selects the modules of a mock: by its settings, or by a saved `<hello>` or YANG library.

use super::files::data_files;
use super::warn;
use crate::cli::file::read_text;
use crate::daemon::configuration::Settings;
use crate::daemon::models::folder::{settings_of, take_all_modules};
use crate::daemon::models::mock_options::ModuleSelection;
use crate::daemon::models::selection::{ModelOptions, is_of_server};
use quorate_model::yang::libyang::cache::compiled_file::CompilationKey;
use quorate_model::yang::libyang::library::{ListedModule, library_in};
use quorate_model::yang::libyang::{CompileOptions, InputLog};
use quorate_model::yang::schema::mock_tolerances::MockTolerances;
use std::path::{Path, PathBuf};

/// The texts by which a file with a list of modules is known, also if it cannot be parsed.
const LIBRARY_SIGNS: [&str; 4] = ["?module=", "modules-state", "module-set>", "module-set\""];

/// The modules that the agent adds by itself if its settings need them.
const ADDED_MODULES: [&str; 3] = ["ietf-restconf", "ietf-yang-patch", "ietf-yang-schema-mount"];

/// The modules that a folder asks for.
pub(super) struct Selection {
    model_options: ModelOptions,
    library: Option<SavedLibrary>,
    /// The key of `PreparedModels::own`.
    pub(super) key: CompilationKey,
}

/// A saved `<hello>` or YANG library that selects the modules.
#[derive(Debug)]
struct SavedLibrary {
    path: PathBuf,
    listed: Vec<ListedModule>,
    /// True for a `<hello>` that refers to a library, and so omits the modules of YANG 1.1.
    omits_yang_1_1: bool,
}

impl Selection {
    /// Reads the settings of a folder, and warns of the lists of modules that have no effect.
    pub(super) fn from_folder(folder: &Path) -> anyhow::Result<(Self, Settings)> {
        let mut settings = settings_of(folder)?;
        let takes_all = settings.modules.iter().all(|module| module.name == "*")
            && settings.features.iter().all(|feature| feature.module == "*");

        let library = match settings.yang_library.clone() {
            // A chosen file works as the only one would.
            Some(path) if takes_all => {
                let chosen = SavedLibrary::read(&path, &read_text(&path)?)?;
                settings.yang_library = None;
                take_all_modules(&mut settings, folder)?;
                Some(chosen)
            }
            Some(_) => None,
            None => SavedLibrary::only_one_in(folder, takes_all),
        };

        let model_options = ModelOptions::from_settings(&settings)?;
        let key = model_options.key(&format!("mock {library:?}"))?;
        Ok((Self { model_options, library, key }, settings))
    }

    /// Returns whether a file selects the modules, of which the settings say nothing.
    pub(super) fn has_library(&self) -> bool {
        self.library.is_some()
    }

    /// Returns the options for the compilation, and notes on how they differ from the folder and the list.
    pub(super) fn options(
        &self,
        readings: Option<&InputLog>,
    ) -> anyhow::Result<(CompileOptions, Vec<String>)> {
        let mut options = self.model_options.options(readings)?;
        options.mock = Some(MockTolerances::default());
        let Some(SavedLibrary { path, listed, omits_yang_1_1 }) = &self.library else {
            return Ok((options, Vec::new()));
        };

        let count = options.modules.len();
        options.narrow_to(listed, *omits_yang_1_1);
        let (path, unlisted) = (path.display(), count - options.modules.len());

        let mut notes = Vec::new();
        if unlisted > 0 {
            notes.push(format!("{path} selects the modules: {unlisted} others are not served"));
        }

        let is_of_device = |name: &str| !is_of_server(name) && !ADDED_MODULES.contains(&name);
        for module in listed.iter().filter(|it| it.is_implemented && is_of_device(&it.name)) {
            let name = &module.name;
            match (options.modules.iter().find(|it| it.0 == *name), &module.revision) {
                (None, _) => notes.push(format!("{path} lists {name}, which the folder lacks")),
                (Some((_, None)), Some(revision)) => notes.push(format!(
                    "{path} lists the revision {revision} of {name}, but the folder has another one"
                )),
                (Some(_), _) => {}
            }
        }
        notes.dedup();
        Ok((options, notes))
    }
}

/// Returns whether a text seems to list the modules of a device.
pub(super) fn looks_like_library(text: &str) -> bool {
    LIBRARY_SIGNS.iter().any(|sign| text.contains(sign))
}

/// Returns the part of these options that the agents must know.
pub(super) fn selection_of(options: CompileOptions) -> ModuleSelection {
    let CompileOptions { modules, features, revisions, .. } = options;
    ModuleSelection { modules, features, revisions }
}

impl SavedLibrary {
    /// Returns the library in a folder, if there is exactly one, and the settings leave it the choice.
    fn only_one_in(folder: &Path, may_choose: bool) -> Option<Self> {
        let mut found = Vec::new();
        for path in data_files(folder) {
            let text = read_text(&path).unwrap_or_default();
            if looks_like_library(&text) {
                match Self::read(&path, &text) {
                    Ok(library) => found.push(library),
                    Err(error) => warn(&format!("{error}, so it selects no modules")),
                }
            }
        }
        found.dedup_by(|one, other| one.listed == other.listed);

        let names = Vec::from_iter(found.iter().map(|it| it.path.to_string_lossy())).join(", ");
        match found.len() {
            0 => None,
            _ if !may_choose => {
                warn(&format!("quorate.toml names modules or features, so {names} selects none"));
                None
            }
            1 => found.pop(),
            _ => {
                warn(&format!(
                    "several files list the modules of a device, so all modules are served. To \
                     choose one, set yang-library in quorate.toml: {names}"
                ));
                None
            }
        }
    }

    fn read(path: &Path, text: &str) -> anyhow::Result<Self> {
        // Clients print the capabilities without escapes, and people paste them back into XML.
        let escaped = || text.replace("&amp;", "&").replace('&', "&amp;");
        let listed = library_in(text).or_else(|error| library_in(&escaped()).or(Err(error)));
        let listed = listed
            .map_err(|(line, reason)| anyhow::anyhow!("{}:{line}: {reason}", path.display()))?;

        let has_library = text.contains("module-set>") || text.contains("conformance-type");
        let omits_yang_1_1 = !has_library && text.contains("capability:yang-library:");
        Ok(Self { path: path.to_owned(), listed, omits_yang_1_1 })
    }
}
