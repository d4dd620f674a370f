//! The file by which `quorate mock` tells its agents how it has read the models. It is next to the
//! repaired modules, so that it also holds for an agent that a test starts again.

use quorate_model::yang::libyang::CompileOptions;
use quorate_model::yang::schema::mock_tolerances::MockTolerances;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

pub(crate) const OPTIONS_FILE: &str = ".quorate-mock.json";

#[derive(Serialize, Deserialize)]
pub(crate) struct MockOptions {
    pub(crate) tolerances: MockTolerances,
    /// It replaces the settings, if the mock does not serve all that they select.
    pub(crate) selection: Option<ModuleSelection>,
}

/// See `CompileOptions`.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ModuleSelection {
    pub(crate) modules: Vec<(String, Option<String>)>,
    pub(crate) features: Vec<(String, String)>,
    pub(crate) revisions: BTreeMap<String, String>,
}

/// Follows the note in the first directory, if there is one.
pub(in crate::daemon) fn apply(
    yang_dirs: &[PathBuf],
    options: &mut CompileOptions,
) -> serde_json::Result<()> {
    let text = yang_dirs.first().and_then(|dir| std::fs::read(dir.join(OPTIONS_FILE)).ok());
    let Some(text) = text else { return Ok(()) };

    let MockOptions { tolerances, selection } = serde_json::from_slice(&text)?;
    options.mock = Some(tolerances);
    if let Some(selection) = selection {
        options.modules = selection.modules;
        options.features = selection.features;
        options.revisions = selection.revisions;
    }
    Ok(())
}
