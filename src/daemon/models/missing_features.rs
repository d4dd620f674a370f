//! Finds out whether a module only lacks features to be valid.

use super::child_compiler::try_models;
use quorate_model::yang::libyang::{CompileError, CompileOptions, features_off};

/// The features that make a module valid.
pub(super) struct MissingFeatures {
    /// The module and the name of each one.
    pub(super) features: Vec<(String, String)>,
    /// The error without them. It names them.
    pub(super) error: CompileError,
}

impl MissingFeatures {
    /// Returns what the module of an error lacks, or `None` if it has another fault.
    pub(super) fn find(options: &CompileOptions, error: &CompileError) -> Option<Self> {
        let mut alone = only_module(options, error.module.as_deref()?);
        if features_off(&alone).is_empty() {
            return None;
        }

        // Only an error of `try_models` has the features that resolve it.
        let error: CompileError = match error.needed_features.is_empty() {
            true => try_models(&alone).err()?.downcast().ok()?,
            false => error.clone(),
        };
        let features = error.needed_features.clone();

        alone.features.extend_from_slice(&features);
        (!features.is_empty() && try_models(&alone).is_ok()).then_some(Self { features, error })
    }
}

/// Returns the options for one module and its imports, because other modules may have errors.
fn only_module(options: &CompileOptions, module: &str) -> CompileOptions {
    let mut alone = options.clone();
    let revision = options.modules.iter().find(|(name, _)| name == module);
    alone.modules = vec![revision.cloned().unwrap_or_else(|| (module.to_owned(), None))];

    let mut enabled = std::mem::take(&mut alone.features);
    let reached = features_off(&alone);
    enabled.retain(|(owner, _)| reached.iter().any(|(name, _)| name == owner));
    CompileOptions { features: enabled, ..alone }
}
