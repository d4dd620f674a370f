//! The file by which `quorate mock` tells its agents how it has read the models. It lies beside the
//! repaired modules, so that it also holds for an agent that a test starts again.

use quorate_model::yang::libyang::CompileOptions;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tolerances::MockTolerances;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;

pub(crate) const NOTE_FILE: &str = ".quorate-mock.json";

#[derive(Serialize, Deserialize)]
pub(crate) struct MockNote {
    pub(crate) tolerances: MockTolerances,
    /// It replaces the settings, if the mock does not serve all that they select.
    pub(crate) selection: Option<ModuleSelection>,
}

/// See `CompileOptions`.
#[derive(Serialize, Deserialize)]
pub(crate) struct ModuleSelection {
    pub(crate) modules: Vec<(String, Option<String>)>,
    pub(crate) features: Vec<(String, String)>,
    pub(crate) revisions: BTreeMap<String, String>,
}

/// Follows the note in the first directory, if there is one.
pub(super) fn apply(yang_dirs: &[PathBuf], options: &mut CompileOptions) -> serde_json::Result<()> {
    let text = yang_dirs.first().and_then(|dir| std::fs::read(dir.join(NOTE_FILE)).ok());
    let Some(text) = text else { return Ok(()) };

    let MockNote { tolerances, selection } = serde_json::from_slice(&text)?;
    options.mock = Some(tolerances);
    if let Some(selection) = selection {
        options.modules = selection.modules;
        options.features = selection.features;
        options.revisions = selection.revisions;
    }
    Ok(())
}

/// Waits until the mock has unlocked the directory, and takes the final tolerances. With large models, the
/// mock starts an agent before it has read the data.
pub(super) fn await_tolerances(yang_dirs: &[PathBuf], schema: &mut Schema) -> anyhow::Result<()> {
    let Some(dir) = yang_dirs.first().filter(|_| schema.mock.is_some()) else { return Ok(()) };

    File::open(dir)?.lock_shared()?;

    let note: MockNote = serde_json::from_reader(BufReader::new(File::open(dir.join(NOTE_FILE))?))?;
    schema.mock = Some(note.tolerances);
    Ok(())
}
