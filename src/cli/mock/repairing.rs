//! Compiles and repairs the models of a mock in a child process, because libyang can crash.

use super::cache::PreparedModels;
use super::report::StartReport;
use super::selection::{Selection, selection_of};
use crate::daemon::models::child_compiler::{self, ErrorSearch};
use crate::daemon::models::folder::add_companions;
use anyhow::{anyhow, bail};
use quorate_model::yang::libyang::InputLog;
use quorate_model::yang::libyang::cache::compiled_file::CompiledFile;
use quorate_model::yang::libyang::repair::{RepairedModels, repair};
use rustix::process::{Signal, set_parent_process_death_signal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

/// The result of the child.
#[derive(Serialize, Deserialize)]
pub(super) struct Repaired {
    /// They lack the compiled models of the agents.
    pub(super) models: PreparedModels,
    /// True if the repair has changed a module or the selection.
    pub(super) is_changed: bool,
}

/// Runs the child, whose result passes through the file `output`.
///
/// # Errors
/// The models cannot be repaired, or they crash libyang.
pub(super) fn in_child(
    folder: &Path,
    output: &Path,
    selection: &Selection,
    report: &StartReport,
) -> anyhow::Result<Repaired> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["mock-models", "--"]).arg(folder).arg(output);
    // This process has printed the same warnings already.
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());

    let mut child = command.spawn()?;
    let steps = child.stdout.take().into_iter().flat_map(|pipe| BufReader::new(pipe).lines());
    steps.map_while(Result::ok).for_each(|step| report.progress(&step));

    let status = child.wait()?;
    if !status.success() {
        report.progress("looking for the module that has ended the compiler");
        child_compiler::try_search(ErrorSearch::Repair, &selection.options(None)?.0)?;
        bail!("the compiler of the models has ended with {status}");
    }

    let result: Result<Repaired, String> = postcard::from_bytes(&fs::read(output)?)?;
    fs::remove_file(output)?;
    result.map_err(|reason| anyhow!(reason))
}

/// Runs in the child. It prints each long step as a line.
pub(in crate::cli) fn run_child(folder: &Path, output: &Path) -> anyhow::Result<ExitCode> {
    set_parent_process_death_signal(Some(Signal::KILL))?;

    let result = repair_folder(folder).map_err(|error| format!("{error:#}"));
    fs::write(output, postcard::to_vec(&result)?)?;
    Ok(ExitCode::SUCCESS)
}

fn repair_folder(folder: &Path) -> anyhow::Result<Repaired> {
    let progress = |step: &str| drop(writeln!(io::stdout(), "{step}"));
    let (selection, mut settings) = Selection::from_folder(folder)?;
    let readings = InputLog::default();
    let (mut selected, notes) = selection.options(Some(&readings))?;
    let feature_count = selected.features.len();

    let mut models = PreparedModels::default();
    let mut repaired = repair(selected.clone(), &progress)?;
    let named = settings.modules.len();
    if add_companions(&mut settings, &repaired.schema) {
        drop(repaired);
        models.companions = settings.modules.drain(named..).map(|it| it.name).collect();
        selected.modules.extend(models.companions.iter().map(|it| (it.clone(), None)));
        repaired = repair(selected, &progress)?;
    }

    models.problems = vec![("notes are about the list of modules".to_owned(), notes)];
    models.problems.extend(problems_by_kind(&repaired)?);

    let RepairedModels { mut schema, options, files, left_out, .. } = repaired;
    let has_less = !left_out.is_empty() || options.features.len() < feature_count;
    let is_changed = has_less || !models.companions.is_empty() || !files.is_empty();
    if has_less || selection.has_library() {
        models.selection = Some(selection_of(options));
    }

    models.files = files;
    models.own = CompiledFile::write(&mut schema, &selection.key, &readings)?.into();
    Ok(Repaired { models, is_changed })
}

/// Returns the errors to report, by their kind.
///
/// # Errors
/// No module of the folder is left.
fn problems_by_kind(repaired: &RepairedModels) -> anyhow::Result<[(String, Vec<String>); 2]> {
    let RepairedModels { options, left_out, repairs, .. } = repaired;
    let is_of_agent = |name: &String| options.sources.iter().any(|(own, _)| own == name);
    if let Some(error) = left_out.values().next()
        && options.modules.iter().all(|(name, _)| is_of_agent(name))
    {
        bail!("{error}");
    }

    // The summary begins with the first error of each file.
    let mut seen = BTreeSet::new();
    let (first, further): (Vec<_>, Vec<_>) = repairs.iter().partition(|it| seen.insert(&it.file));

    let modules =
        left_out.iter().map(|(name, why)| format!("the module {name} is left out: {why}"));
    let statements = first.iter().chain(&further).map(|error| format!("tolerated: {error}"));
    Ok([
        ("modules are left out".to_owned(), modules.collect()),
        ("statements are changed or ignored".to_owned(), statements.collect()),
    ])
}
