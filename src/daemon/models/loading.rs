//! Loads the models that are served, and checks them.

use super::compiled::{self, CacheUpdate, Compiler};
use super::push_models;
use super::selection::{ModelOptions, OWN_MODULES};
use crate::daemon::configuration::Settings;
use crate::limits::LOGGED_GUESSES_MAX;
use quorate_model::base::limits::VALIDATION_STEPS_MAX;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::layout::Layout;
use quorate_model::yang::error::DataError;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::NodeKind;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::DiffBase;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::validate::rules::ValidationRules;
use quorate_model::yang::validate::{Before, Index, TreeBefore, settle};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The directory with further standard modules, below the prefix of an installation.
const STANDARD_DIR: &str = "share/quorate/yang";

/// Returns the standard modules that were installed with this program, or else those of a package.
/// A program that is not installed finds them through a variable.
pub(in crate::daemon) fn standard_dir() -> Option<PathBuf> {
    if let Some(dir) = std::env::var_os("QUORATE_STANDARD_DIR").filter(|dir| !dir.is_empty()) {
        return Some(dir.into());
    }

    let program = std::env::current_exe().unwrap_or_default();
    standard_dir_below(program.ancestors().nth(2).into_iter().chain([Path::new("/usr")]))
}

/// Returns the standard modules below the first of these prefixes that has them.
pub(in crate::daemon) fn standard_dir_below<'a>(
    prefixes: impl IntoIterator<Item = &'a Path>,
) -> Option<PathBuf> {
    prefixes.into_iter().map(|prefix| prefix.join(STANDARD_DIR)).find(|dir| dir.is_dir())
}

/// The models that the settings name.
pub(crate) struct LoadedModels {
    pub(crate) schema: Arc<Schema>,
    pub(crate) cache: CacheUpdate,
}

/// Reads the models from a file of compiled models, or compiles them. It writes nothing.
///
/// # Errors
/// The first error, in one line with the file, the line and the reason.
pub(crate) fn load(settings: &Settings, compiler: Compiler) -> anyhow::Result<LoadedModels> {
    let model_options = ModelOptions::from_settings(settings)?;
    let (mut schema, cache) = compiled::find_or_compile(settings, &model_options, compiler)?;
    schema.mock.clone_from(&model_options.unselected.mock);
    check(settings, &schema)?;

    // The first change must not wait for this analysis.
    ValidationRules::for_schema(&schema);
    Ok(LoadedModels { schema: Arc::new(schema), cache })
}

/// Checks that the agent can serve a schema with these settings, and logs its warnings.
pub(in crate::daemon) fn check(settings: &Settings, schema: &Schema) -> anyhow::Result<()> {
    check_layout(schema)?;
    if let Some(users) = &settings.logins.users {
        users.find(schema).map_err(anyhow::Error::msg)?;
    }

    let warnings = schema.warnings.iter().map(ToString::to_string);
    warnings
        .chain(unsupported_warning(settings, schema))
        .for_each(|warning| tracing::warn!("{warning}"));
    log_guessed_secrets(schema);
    Ok(())
}

/// Returns the paths of the data that are hidden because of their names.
pub(in crate::daemon) fn guessed_secrets(schema: &Schema) -> impl Iterator<Item = String> {
    let is_operation =
        |id| matches!(schema.node(id).kind, NodeKind::Rpc { .. } | NodeKind::Action { .. });
    let data =
        schema.secrets.guessed.iter().filter(move |id| !schema.ancestors(**id).any(is_operation));
    data.map(|id| schema.path_names(*id))
}

fn log_guessed_secrets(schema: &Schema) {
    let paths = Vec::from_iter(guessed_secrets(schema));
    for path in paths.iter().take(LOGGED_GUESSES_MAX) {
        tracing::info!(
            path,
            "hiding a leaf because of its name: to show it, add \"!PATH\" to secret-paths"
        );
    }
    if paths.len() > LOGGED_GUESSES_MAX {
        let count = paths.len() - LOGGED_GUESSES_MAX;
        tracing::info!(
            count,
            "hiding further leafs because of their names: `quorate models check` lists them"
        );
    }
}

/// Checks where the extension `node-local` is used.
pub(in crate::daemon) fn check_layout(schema: &Schema) -> anyhow::Result<()> {
    Layout::changed(schema, None, &Vec::new()).map(drop).map_err(|why| {
        anyhow::anyhow!("the extension node-local is used where it cannot be: {why}")
    })
}

/// Returns a warning if the settings ask for parts of the protocol that the agent does not have.
pub(in crate::daemon) fn unsupported_warning(
    settings: &Settings,
    schema: &Schema,
) -> Option<String> {
    let is_on = |module: &str, feature: &str| {
        schema
            .module_by_name(module)
            .is_some_and(|id| schema.announced_features(schema.module(id)).any(|it| it == feature))
    };
    let features = settings.features.iter().filter(|it| {
        (OWN_MODULES.contains(&&*it.module) || push_models::has(&it.module))
            && it.feature.as_ref().is_some_and(|name| !is_on(&it.module, name))
    });
    let modules =
        schema.modules.iter().filter(|it| it.implemented && schema.leaves_unimplemented(&it.name));
    let names: Vec<String> =
        features.map(ToString::to_string).chain(modules.map(|it| it.name.to_string())).collect();
    (!names.is_empty()).then(|| {
        format!(
            "the agent lacks these parts of the protocol, so it does not announce them: {}",
            names.join(", ")
        )
    })
}

/// Warns of the constraints that an empty configuration violates. They can be in a container without
/// `presence`, because it always exists.
pub(in crate::daemon) fn warn_of_requirements(schema: &Schema, nothing: &Tree) {
    let index = Index::empty(nothing.seed);
    let before =
        TreeBefore { tree: &DiffBase::new(nothing), validity: Before::Unknown, index: &index };
    let steps = Steps::only(VALIDATION_STEPS_MAX);
    let Ok(Err(errors)) = settle(schema, before, nothing, &|_| Ok(true), &steps) else { return };
    for DataError { path, message, .. } in errors {
        let path = path.map_or("/".to_owned(), |path| path_text::print(schema, &path));
        tracing::warn!(
            path,
            reason = message,
            "the configuration is empty, and the YANG modules do not allow that: all changes of \
             running fail until one of them resolves this"
        );
    }
}
