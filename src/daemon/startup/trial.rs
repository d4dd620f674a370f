//! Compiles the models in a child process.
//!
//! libyang is C code, and models that nobody has tested with it can crash it. So the program `quorate` can
//! name the module and exit in an orderly way. The memory of the compilation ends with the child, too. An
//! application that links the library has no program that could run as the child. Its developers
//! should test their models with `quorate run` or `quorate verify`.

use super::compiled;
use super::recipe::ModelRecipe;
use anyhow::Context;
use quorate_model::yang::libyang::CompileError;
use quorate_model::yang::libyang::examination::{examine, unusable_modules};
use quorate_model::yang::libyang::repair::repair;
use quorate_model::yang::libyang::{CompileOptions, compile, features_off, try_compile};
use rustix::process::{Signal, set_parent_process_death_signal};
use serde::{Deserialize, Serialize};
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus, Stdio};

/// The hidden subcommand that the child runs.
pub(crate) const COMMAND: &str = "try-models";

/// The signals of a crash. Any other signal comes from outside, for example because memory is
/// short.
const FAULTS: [Signal; 5] = [Signal::SEGV, Signal::BUS, Signal::ABORT, Signal::ILL, Signal::FPE];

/// The input of the child, in JSON.
#[derive(Serialize, Deserialize)]
pub(crate) enum ChildTask {
    /// Let libyang alone compile these modules.
    Try(CompileOptions),
    /// Go on after errors, as this search does. It can reach a crash that the first error hides.
    Search(ErrorSearch, CompileOptions),
    /// Write the file of compiled models to standard output.
    Compile(ModelRecipe),
}

/// A way to go on after errors.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum ErrorSearch {
    /// That of `quorate models check`.
    Examine,
    /// That of the commands that leave out faulty modules.
    LeaveOut,
    /// That of `quorate mock`.
    Repair,
}

/// Returns the command for the child.
pub(crate) fn child() -> Command {
    // Without /proc, the command fails to start.
    let mut command = Command::new(std::env::current_exe().unwrap_or_default());
    command.arg(COMMAND);
    command
}

/// Returns the content of the file of compiled models, or `None` if this process must compile them.
///
/// # Errors
/// If libyang crashes or reports an error.
pub(super) fn compile_recipe(recipe: &ModelRecipe) -> anyhow::Result<Option<Vec<u8>>> {
    match run_task(child(), &ChildTask::Compile(recipe.clone())) {
        Ok(TrialOutcome::Passed(content)) => Ok(Some(content)),
        Ok(TrialOutcome::Refused) => explain(&child, &recipe.options(None)?).map(|()| None),
        Ok(TrialOutcome::Crashed(status)) => {
            try_models(&recipe.options(None)?)?;
            anyhow::bail!(
                "the models cannot be served: their compilation has crashed ({status}). Try the \
                 setting yang-push = \"off\", and report the bug together with the texts of the modules"
            )
        }
        Err(error) => {
            warn_of_missing_child(&error);
            Ok(None)
        }
    }
}

/// Lets libyang compile the models in a child process.
///
/// # Errors
/// If libyang crashes or reports an error. If the child process cannot be used, the check is
/// skipped, and the compilation in this process reports any error.
pub(crate) fn try_models(options: &CompileOptions) -> anyhow::Result<()> {
    match compile_in_child(child(), options) {
        Ok(TrialOutcome::Passed(_)) => Ok(()),
        Ok(TrialOutcome::Refused) => explain(&child, options),
        Ok(TrialOutcome::Crashed(status)) => {
            Err(crashing_module(&|fewer| compile_in_child(child(), fewer), options, status))
        }
        Err(error) => {
            warn_of_missing_child(&error);
            Ok(())
        }
    }
}

/// Runs a search for errors in a child process.
///
/// # Errors
/// If libyang crashes.
pub(crate) fn try_search(search: ErrorSearch, options: &CompileOptions) -> anyhow::Result<()> {
    let attempt =
        |options: &CompileOptions| run_task(child(), &ChildTask::Search(search, options.clone()));
    match attempt(options) {
        Ok(TrialOutcome::Crashed(status)) => Err(crashing_module(&attempt, options, status)),
        Ok(TrialOutcome::Passed(_) | TrialOutcome::Refused) | Err(_) => Ok(()),
    }
}

fn warn_of_missing_child(error: &anyhow::Error) {
    tracing::warn!(
        "could not start the child process that tries new models first, compiling them \
         without it: {error:#}"
    );
}

enum TrialOutcome {
    /// The models are valid. Contains the output of the child.
    Passed(Vec<u8>),
    /// The models have an error.
    Refused,
    /// libyang has crashed.
    Crashed(ExitStatus),
}

fn compile_in_child(child: Command, options: &CompileOptions) -> anyhow::Result<TrialOutcome> {
    run_task(child, &ChildTask::Try(options.clone()))
}

fn run_task(mut child: Command, task: &ChildTask) -> anyhow::Result<TrialOutcome> {
    let task = serde_json::to_vec(task)?;
    let mut child = child
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .context("cannot start a child process")?;
    let mut input = child.stdin.take().context("it has no standard input")?;
    input.write_all(&task).context("cannot write to its standard input")?;
    drop(input);
    let output = child.wait_with_output().context("cannot read its output")?;
    Ok(match output.status {
        status if status.success() => TrialOutcome::Passed(output.stdout),
        status if is_fault(status) => TrialOutcome::Crashed(status),
        status if status.signal().is_some() => {
            anyhow::bail!("the child process was stopped: {status}")
        }
        _ => TrialOutcome::Refused,
    })
}

fn is_fault(status: ExitStatus) -> bool {
    status.signal().is_some_and(|signal| FAULTS.iter().any(|fault| fault.as_raw() == signal))
}

/// Returns the error in the models. If they would be valid with more features enabled, the error
/// names these features.
fn explain(child: &dyn Fn() -> Command, options: &CompileOptions) -> anyhow::Result<()> {
    let Err(error) = compile(options) else { return Ok(()) };
    let Some(module) = &error.module else { return Err(error.into()) };
    // Compile only this module, because it is compiled many times.
    let mut alone = options.clone();
    let revision = options.modules.iter().find(|(name, _)| name == module);
    alone.modules = vec![revision.cloned().unwrap_or_else(|| (module.clone(), None))];
    let passes = |features: &[Feature]| {
        let mut more = alone.clone();
        more.features.extend_from_slice(features);
        matches!(compile_in_child(child(), &more), Ok(TrialOutcome::Passed(_)))
    };
    let needed = needed_features(&features_off(&alone), &passes);
    if needed.is_empty() {
        return Err(error.into());
    }
    let names: Vec<String> =
        needed.iter().map(|(module, feature)| format!("\"{module}:{feature}\"")).collect();
    let reason = format!(
        "{}. The module {module} needs features that are not enabled: for example, add {} to \
         the setting features",
        error.reason,
        names.join(" and ")
    );
    Err(CompileError { reason, ..error }.into())
}

/// The names of a module and of one of its features.
type Feature = (String, String);

/// Returns a minimal set of features with which the models pass. It is empty if they pass without
/// features, or if they do not even pass with all of them.
fn needed_features(all: &[Feature], passes: &dyn Fn(&[Feature]) -> bool) -> Vec<Feature> {
    let mut needed = Vec::new();
    let mut rest = all;
    if !passes(all) {
        return needed;
    }
    while !passes(&needed) {
        // Search for the shortest prefix of the features with which the models pass. Its last
        // feature is needed.
        let (mut fails, mut succeeds) = (0, rest.len());
        while succeeds.saturating_sub(fails) > 1 {
            let middle = fails.midpoint(succeeds);
            let prefix = rest.get(..middle).unwrap_or_default();
            if passes(&[&needed, prefix].concat()) {
                succeeds = middle;
            } else {
                fails = middle;
            }
        }
        let Some((last, before)) = rest.get(..succeeds).and_then(<[Feature]>::split_last) else {
            // Only reached if the same features passed before, but fail now.
            return Vec::new();
        };
        needed.insert(0, last.clone());
        rest = before;
    }
    needed
}

/// Finds the module that crashes libyang: the last one of the shortest prefix of the module list
/// with which it crashes.
fn crashing_module(
    attempt: &dyn Fn(&CompileOptions) -> anyhow::Result<TrialOutcome>,
    options: &CompileOptions,
    status: ExitStatus,
) -> anyhow::Error {
    let crashes = |count: usize| -> anyhow::Result<bool> {
        let mut fewer = options.clone();
        fewer.modules.truncate(count);
        let is_included = |module: &String| fewer.modules.iter().any(|(name, _)| name == module);
        fewer.features.retain(|(module, _)| is_included(module));
        Ok(matches!(attempt(&fewer)?, TrialOutcome::Crashed(_)))
    };
    let (mut passed, mut crashed) = (0, options.modules.len());
    while crashed.saturating_sub(passed) > 1 {
        let middle = passed.midpoint(crashed);
        match crashes(middle) {
            Ok(true) => crashed = middle,
            Ok(false) => passed = middle,
            Err(error) => {
                return anyhow::anyhow!(
                    "the models cannot be served: libyang, which compiles them, has crashed \
                     ({status}). The module that causes this could not be determined: {error:#}"
                );
            }
        }
    }
    let module = options.modules.get(passed).map_or("?", |(name, _)| name);
    anyhow::anyhow!(
        "the module {module} cannot be served: libyang, which compiles it, has crashed ({status}). \
         Remove the module from the setting modules, and report the bug together with the text of \
         the module"
    )
}

/// Runs in the child process, and carries out the `ChildTask` on standard input.
///
/// # Errors
/// If the models are not valid.
pub(crate) fn run_child() -> anyhow::Result<()> {
    // A compilation can take minutes, and nobody else needs its result.
    set_parent_process_death_signal(Some(Signal::KILL))?;

    match serde_json::from_str(&std::io::read_to_string(std::io::stdin())?)? {
        ChildTask::Try(options) => try_compile(&options)?,
        ChildTask::Search(ErrorSearch::Examine, options) => drop(examine(options)),
        ChildTask::Search(ErrorSearch::LeaveOut, options) => drop(unusable_modules(options)),
        ChildTask::Search(ErrorSearch::Repair, options) => drop(repair(options, &|_| ())),
        ChildTask::Compile(recipe) => {
            let mut output = std::io::stdout();
            output.write_all(&compiled::content_for(&recipe)?)?;
            output.flush()?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Feature, TrialOutcome, compile_in_child, crashing_module, needed_features};
    use quorate_model::yang::libyang::CompileOptions;
    use std::process::Command;

    #[test]
    fn the_features_that_the_models_need_are_found() {
        let all: Vec<Feature> =
            ["a", "b", "c", "d", "e"].map(|name| ("m".to_owned(), name.to_owned())).to_vec();
        // The models pass with each of these sets of features.
        for (enough, expected) in [
            (&[&["c"][..]][..], "c"),
            (&[&["e"], &["b"]], "b"),
            (&[&["a", "d"]], "ad"),
            (&[&["b", "c", "e"], &["a", "e"]], "ae"),
            (&[&[]], ""),
            (&[], ""),
            (&[&["x"]], ""),
        ] {
            let passes = |on: &[Feature]| {
                let is_on = |name: &&str| on.iter().any(|(_, feature)| feature == name);
                enough.iter().any(|set| set.iter().all(&is_on))
            };
            let found: String =
                needed_features(&all, &passes).into_iter().map(|(_, name)| name).collect();
            assert_eq!(found, expected, "{enough:?}");
        }
    }

    /// Uses a shell script as the child. It crashes if it is given both modules, as libyang would.
    #[test]
    fn the_module_that_crashes_libyang_is_named() {
        let child = || {
            let script = "case $(cat) in *killed*) kill -KILL $$;; *first*second*) kill -SEGV $$;; \
                          *refused*) exit 1;; esac";
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            command
        };
        let attempt = |options: &CompileOptions| compile_in_child(child(), options);
        let options = |names: &[&str]| CompileOptions {
            modules: names.iter().map(|name| ((*name).to_owned(), None)).collect(),
            ..CompileOptions::default()
        };
        let bad = options(&["a", "first", "b", "second", "c", "d"]);
        let Ok(TrialOutcome::Crashed(status)) = compile_in_child(child(), &bad) else {
            panic!("it did not crash")
        };
        let why = crashing_module(&attempt, &bad, status).to_string();
        assert!(why.contains("the module second ") && why.contains("signal: 11"), "{why}");
        let outcome = |names: &[&str]| compile_in_child(child(), &options(names)).unwrap();
        assert!(matches!(outcome(&["a", "second"]), TrialOutcome::Passed(_)));
        assert!(matches!(outcome(&["refused"]), TrialOutcome::Refused));
        // The child is stopped from outside, for example because memory is short. No module is
        // blamed for that.
        let Err(why) = compile_in_child(child(), &options(&["killed", "a"])) else { panic!() };
        assert!(why.to_string().contains("signal: 9"), "{why}");
        let bad = options(&["first", "second", "a", "b", "killed", "c", "d", "e"]);
        let why = crashing_module(&attempt, &bad, status).to_string();
        assert!(why.contains("the module second "), "{why}");
        let bad = options(&["first", "killed", "second", "a"]);
        let why = crashing_module(&attempt, &bad, status).to_string();
        assert!(!why.contains("the module"), "{why}");
    }
}
