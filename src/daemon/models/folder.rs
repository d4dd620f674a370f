//! The models that a folder, a module or a file of settings stands for, in the commands of the kit.

use super::selection::ModelOptions;
use super::{child_compiler, loading};
use crate::daemon::configuration::value::{FeatureChoice, ModuleChoice};
use crate::daemon::configuration::{Overrides, Settings};
use anyhow::{Context, ensure};
use quorate_model::base::text::encoding::decode_file;
use quorate_model::yang::libyang::diagnostics::examination::unusable_modules;
use quorate_model::yang::libyang::{CompileError, CompileOptions, compile, top_statements};
use quorate_model::yang::schema::Schema;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The optional file with further settings in a folder.
pub(crate) const SETTINGS_FILE: &str = "quorate.toml";
/// The modules that are of no use without the identities of another one, which they do not import.
const COMPANIONS: [(&str, &str); 3] = [
    ("ietf-hardware", "iana-hardware"),
    ("ietf-interfaces", "iana-if-type"),
    ("openconfig-interfaces", "iana-if-type"),
];

/// Models that are compiled without repairs.
pub(crate) struct FolderModels {
    pub(crate) schema: Schema,
    /// The modules that are left out, by their first error.
    pub(crate) errors: BTreeMap<String, Vec<String>>,
}

impl FolderModels {
    /// Compiles all modules of a folder that can be compiled, or those that a file of settings names.
    ///
    /// # Errors
    /// The settings have an error, or no module can be used.
    pub(crate) fn open(path: &Path) -> anyhow::Result<Self> {
        let mut settings = settings_of(path)?;
        let mut errors: BTreeMap<_, Vec<_>> = BTreeMap::new();
        if let Err(error) = child_compiler::try_models(&options(&settings)?) {
            // libyang must not crash in this process.
            let first: CompileError = error.downcast()?;
            child_compiler::try_search(
                child_compiler::ErrorSearch::LeaveOut,
                &options(&settings)?,
            )?;

            for (module, error) in unusable_modules(options(&settings)?) {
                settings.modules.push(choice(&format!("!{module}")));
                errors.entry(error.to_string()).or_default().push(module);
            }

            let mut agent_settings = settings.clone();
            agent_settings.modules.clear();
            ensure!(options(&settings)?.modules != options(&agent_settings)?.modules, first);
        }

        let mut schema = compile(&options(&settings)?)?;
        if path.is_dir() && add_companions(&mut settings, &schema) {
            schema = compile(&options(&settings)?)?;
        }
        Ok(Self { schema, errors })
    }
}

/// Returns the options for one side of a comparison. A module finds its imports in its directory.
///
/// # Errors
/// The models cannot be read or compiled.
pub(crate) fn revision_at(path: &Path, imports: &[PathBuf]) -> anyhow::Result<CompileOptions> {
    if path.is_dir() || path.extension().is_some_and(|it| it == "toml") {
        let mut options = options(&settings_of(path)?)?;
        options.dirs.extend_from_slice(imports);
        return Ok(options);
    }

    let name = path.display();
    let bytes = std::fs::read(path).with_context(|| format!("cannot read {name}"))?;
    let text = decode_file(&bytes).with_context(|| name.to_string())?;
    let statements = top_statements(&text);
    let module = statements.first().filter(|it| it.0 == "module").map(|it| it.1.clone());
    let module = module.with_context(|| format!("{name} is no well-formed YANG module"))?;
    let revision = statements.into_iter().filter(|it| it.0 == "revision").map(|it| it.1).max();

    let built_in = options(&load(None)?)?;
    let folder = std::path::absolute(path)?.with_file_name("");
    let mut options = CompileOptions {
        dirs: [&[folder], imports, &built_in.dirs].concat(),
        modules: vec![(module.clone(), revision)],
        features: ["*", &module].map(|module| (module.to_owned(), "*".to_owned())).into(),
        sources: built_in.sources,
        ..CompileOptions::default()
    };
    options.sources.retain(|it| it.0 != module);
    options.select_features();
    options.sources.push((module, text.as_ref().into()));
    Ok(options)
}

/// By default, a folder stands for all its modules, with all features.
pub(crate) fn settings_of(path: &Path) -> anyhow::Result<Settings> {
    let path = &path.canonicalize().with_context(|| format!("cannot open {}", path.display()))?;
    if !path.is_dir() {
        let is_module = path.extension().is_some_and(|it| it == "yang");
        ensure!(!is_module, "{} is a file: name the folder with the modules", path.display());
        return load(Some(path.clone()));
    }

    let mut settings = load(Some(path.join(SETTINGS_FILE)).filter(|file| file.exists()))?;
    settings.yang_dirs.insert(0, path.clone());
    if settings.yang_library.is_none() {
        take_all_modules(&mut settings, path)?;
    }
    Ok(settings)
}

/// Selects all modules of the folder at `path` and all features, unless the settings name some.
pub(crate) fn take_all_modules(settings: &mut Settings, path: &Path) -> anyhow::Result<()> {
    if settings.modules.iter().all(|it| it.name.starts_with('!')) {
        settings.modules.push(choice("*"));
        ModelOptions::from_settings(settings)
            .and_then(|model_options| model_options.check_patterns())
            .with_context(|| format!("cannot take the YANG files of {}", path.display()))?;
    }
    if settings.features.is_empty() {
        settings.features.push(FeatureChoice { module: "*".to_owned(), feature: None });
    }
    Ok(())
}

/// Without a file, the settings of an installed agent must not apply.
fn load(file: Option<PathBuf>) -> anyhow::Result<Settings> {
    let file = Some(file.unwrap_or_else(|| "/dev/null".into()));
    Ok(Settings::load(Overrides { file, ..Overrides::default() })?)
}

/// Returns whether it has added a module.
pub(crate) fn add_companions(settings: &mut Settings, schema: &Schema) -> bool {
    let Some(standard) = loading::standard_dir() else { return false };
    let has = |name: &str| schema.modules.iter().any(|it| it.implemented && *it.name == *name);

    let count = settings.modules.len();
    for (module, companion) in COMPANIONS {
        let is_named =
            settings.modules.iter().any(|it| it.name.trim_start_matches('!') == companion);
        let exists = standard.join(companion).with_extension("yang").exists();
        if has(module) && !has(companion) && !is_named && exists {
            settings.modules.push(choice(companion));
        }
    }
    settings.modules.len() > count
}

fn choice(name: &str) -> ModuleChoice {
    ModuleChoice { name: name.to_owned(), revision: None }
}

pub(crate) fn options(settings: &Settings) -> anyhow::Result<CompileOptions> {
    ModelOptions::from_settings(settings)?.options(None)
}
