//! Compiles the models in a child process.
//!
//! libyang is C code, and models that nobody has tested with it can crash it. So the program `quorate` can
//! name the module and exit in an orderly way. The memory of the compilation ends with the child, too. An
//! application that links the library has no program that could run as the child. Its developers
//! should test their models with `quorate run` or `quorate verify`.

use super::resource_estimate::InsufficientMemory;
use super::selection::ModelOptions;
use super::{compiled, previous};
use crate::runtime::memory::{allocator, starvation};
use anyhow::Context;
use quorate_model::base::ids::Digest;
use quorate_model::yang::libyang::cache::compiled_file::CompilationKey;
use quorate_model::yang::libyang::diagnostics::examination::{examine, unusable_modules};
use quorate_model::yang::libyang::repair::repair;
use quorate_model::yang::libyang::{CompileError, ModelTexts};
use quorate_model::yang::libyang::{CompileOptions, compile, features_off, try_compile};
use rustix::process::{Signal, set_parent_process_death_signal};
use serde::{Deserialize, Serialize};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Output, Stdio};

/// The hidden subcommand that the child runs.
pub(crate) const COMMAND: &str = "try-models";

/// Both Rust and libyang begin their message like this if they get no memory.
const NO_MEMORY: &str = "memory allocation";

const CANNOT_START: &str = "cannot start a child process";

/// The signals of a crash. Any other signal comes from outside.
const CRASH_SIGNALS: [Signal; 5] =
    [Signal::SEGV, Signal::BUS, Signal::ABORT, Signal::ILL, Signal::FPE];

/// The input of the child, in JSON.
#[derive(Serialize, Deserialize)]
pub(crate) enum ChildTask {
    /// Let libyang alone compile these modules.
    Try(CompileOptions),
    /// Go on after errors, as this search does. It can reach a crash that the first error hides.
    Search(ErrorSearch, CompileOptions),
    /// Write the file of compiled models to standard output.
    Compile(ModelOptions),
    /// Write the compiled models of stored texts, with the program and the settings of this key.
    CompileTexts(ModelTexts, Digest, Digest),
}

/// A strategy for continuing the compilation after errors.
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
/// If libyang crashes or reports an error, or with `InsufficientMemory`.
pub(in crate::daemon) fn compile_selection(
    model_options: &ModelOptions,
) -> anyhow::Result<Option<Vec<u8>>> {
    match run_task(child(), ChildTask::Compile(model_options.clone())) {
        Ok(ChildOutcome::Passed(content)) => Ok(Some(content)),
        Ok(ChildOutcome::NoMemory) => Err(InsufficientMemory::for_files().into()),
        Ok(ChildOutcome::Refused(_)) => {
            explain(&child, &model_options.options(None)?).map(|()| None)
        }
        Ok(ChildOutcome::Crashed(status)) => {
            try_models(&model_options.options(None)?)?;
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

/// Returns the content of the file for stored texts, whose compilation takes about `memory_bytes`.
///
/// # Errors
/// As `compile_selection`.
pub(in crate::daemon) fn compile_texts(
    texts: ModelTexts,
    key: &CompilationKey,
    memory_bytes: u64,
) -> anyhow::Result<Vec<u8>> {
    // The texts are gone once they are sent, so it must be known beforehand that the child can run.
    let running = match check_start(child()).and_then(|()| start(&mut child())) {
        Ok(running) => running,
        Err(error) if error.kind() == ErrorKind::OutOfMemory => {
            return Err(InsufficientMemory::for_stored_data(memory_bytes).into());
        }
        Err(error) => {
            warn_of_missing_child(&error.into());
            return previous::content_for(&texts, key);
        }
    };

    match outcome_of(running, ChildTask::CompileTexts(texts, key.program, key.settings))? {
        ChildOutcome::Passed(content) => Ok(content),
        ChildOutcome::NoMemory => Err(InsufficientMemory::for_stored_data(memory_bytes).into()),
        ChildOutcome::Refused(reason) => Err(anyhow::Error::msg(reason)),
        ChildOutcome::Crashed(status) => anyhow::bail!("their compilation has crashed ({status})"),
    }
}

/// Lets libyang compile the models in a child process.
///
/// # Errors
/// If libyang crashes or reports an error. If the child process cannot be used, the check is
/// skipped, and the compilation in this process reports any error.
pub(crate) fn try_models(options: &CompileOptions) -> anyhow::Result<()> {
    match compile_in_child(child(), options) {
        Ok(ChildOutcome::Passed(_)) => Ok(()),
        Ok(ChildOutcome::NoMemory) => Err(InsufficientMemory::for_files().into()),
        Ok(ChildOutcome::Refused(_)) => explain(&child, options),
        Ok(ChildOutcome::Crashed(status)) => {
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
        |options: &CompileOptions| run_task(child(), ChildTask::Search(search, options.clone()));
    match attempt(options) {
        Ok(ChildOutcome::Crashed(status)) => Err(crashing_module(&attempt, options, status)),
        Ok(ChildOutcome::NoMemory) => Err(InsufficientMemory::for_files().into()),
        Ok(ChildOutcome::Passed(_) | ChildOutcome::Refused(_)) | Err(_) => Ok(()),
    }
}

fn warn_of_missing_child(error: &anyhow::Error) {
    tracing::warn!(
        "could not start the child process that tries new models first, compiling them \
         without it: {error:#}"
    );
}

enum ChildOutcome {
    /// The models are valid. Contains the output of the child.
    Passed(Vec<u8>),
    /// The models have an error. Contains the message of the child.
    Refused(String),
    /// The child got no memory, or the kernel has killed it.
    NoMemory,
    /// libyang has crashed.
    Crashed(ExitStatus),
}

fn compile_in_child(child: Command, options: &CompileOptions) -> anyhow::Result<ChildOutcome> {
    run_task(child, ChildTask::Try(options.clone()))
}

fn run_task(mut child: Command, task: ChildTask) -> anyhow::Result<ChildOutcome> {
    let outcome = match start(&mut child) {
        Err(error) if error.kind() == ErrorKind::OutOfMemory => ChildOutcome::NoMemory,
        running => outcome_of(running.context(CANNOT_START)?, task)?,
    };
    if !matches!(outcome, ChildOutcome::Refused(_) | ChildOutcome::Crashed(_)) {
        return Ok(outcome);
    }

    match check_start(child) {
        Err(error) if error.kind() != ErrorKind::OutOfMemory => Err(error).context(CANNOT_START),
        Ok(()) | Err(_) => Ok(outcome),
    }
}

fn start(child: &mut Command) -> io::Result<Child> {
    child.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
}

/// Checks that the program of the child runs at all. A successful `spawn` does not show that: under
/// qemu-user, a failed `exec` is only the exit status 127, and the dynamic loader can fail, too.
fn check_start(mut child: Command) -> io::Result<()> {
    let output = child.arg("--help").stdin(Stdio::null()).output()?;
    if output.status.success() {
        Ok(())
    } else if lacks_memory(&output) {
        Err(ErrorKind::OutOfMemory.into())
    } else {
        Err(io::Error::other(format!("it has ended at once ({})", output.status)))
    }
}

fn lacks_memory(output: &Output) -> bool {
    let is_killed = output.status.signal() == Some(Signal::KILL.as_raw());
    is_killed || String::from_utf8_lossy(&output.stderr).to_lowercase().contains(NO_MEMORY)
}

fn outcome_of(mut child: Child, task: ChildTask) -> anyhow::Result<ChildOutcome> {
    let mut input = BufWriter::new(child.stdin.take().context("it has no standard input")?);
    // If the child has ended already, its status says why.
    let sent = serde_json::to_writer(&mut input, &task).map_err(io::Error::from);
    let sent = sent.and_then(|()| input.flush());

    // The child needs the memory of the texts.
    drop((input, task));
    allocator::release_unused();

    let output = starvation::wait_with_output(child).context("cannot read its output")?;
    let message = String::from_utf8_lossy(&output.stderr);
    Ok(match output.status {
        status if status.success() => ChildOutcome::Passed(output.stdout),
        _ if lacks_memory(&output) => ChildOutcome::NoMemory,
        status if is_crash(status) => ChildOutcome::Crashed(status),
        status if status.signal().is_some() => {
            anyhow::bail!("the child process was stopped: {status}")
        }
        _ => {
            sent.context("cannot write to its standard input")?;
            ChildOutcome::Refused(message.trim().trim_start_matches("quorate: ").to_owned())
        }
    })
}

fn is_crash(status: ExitStatus) -> bool {
    status.signal().is_some_and(|signal| CRASH_SIGNALS.iter().any(|error| error.as_raw() == signal))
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
        matches!(compile_in_child(child(), &more), Ok(ChildOutcome::Passed(_)))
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
    Err(CompileError { reason, needed_features: needed, ..error }.into())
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
    attempt: &dyn Fn(&CompileOptions) -> anyhow::Result<ChildOutcome>,
    options: &CompileOptions,
    status: ExitStatus,
) -> anyhow::Error {
    let crashes = |count: usize| -> anyhow::Result<bool> {
        let mut fewer = options.clone();
        fewer.modules.truncate(count);
        let is_included = |module: &String| fewer.modules.iter().any(|(name, _)| name == module);
        fewer.features.retain(|(module, _)| is_included(module));
        match attempt(&fewer)? {
            ChildOutcome::NoMemory => anyhow::bail!("there is too little memory"),
            ChildOutcome::Crashed(_) => Ok(true),
            ChildOutcome::Passed(_) | ChildOutcome::Refused(_) => Ok(false),
        }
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

    // If memory runs out, the kernel must choose this process, so that the agent can say why it ends.
    std::fs::write("/proc/self/oom_score_adj", "1000").unwrap_or_default();

    let task = serde_json::from_str(&io::read_to_string(io::stdin())?)?;
    match task {
        ChildTask::Try(options) => try_compile(&options)?,
        ChildTask::Search(ErrorSearch::Examine, options) => drop(examine(options)),
        ChildTask::Search(ErrorSearch::LeaveOut, options) => drop(unusable_modules(options)),
        ChildTask::Search(ErrorSearch::Repair, options) => drop(repair(options, &|_| ())),
        ChildTask::Compile(model_options) => write_output(&compiled::content_for(&model_options)?)?,
        ChildTask::CompileTexts(texts, program, settings) => {
            let key = CompilationKey { program, settings, dirs: Vec::new() };
            write_output(&previous::content_for(&texts, &key)?)?;
        }
    }
    Ok(())
}

fn write_output(content: &[u8]) -> io::Result<()> {
    let mut output = io::stdout();
    output.write_all(content)?;
    output.flush()
}

#[cfg(test)]
mod tests {
    use super::{ChildOutcome, Feature, compile_in_child, crashing_module, needed_features};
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

    #[test]
    fn a_child_that_cannot_run_says_nothing_about_the_models() {
        for script in ["exit 127", "echo no loader >&2; exit 255", "kill -SEGV $$"] {
            let mut child = Command::new("sh");
            child.args(["-c", script]);
            assert!(compile_in_child(child, &CompileOptions::default()).is_err(), "{script}");
        }
    }

    /// Uses a shell script as the child. It crashes if it is given both modules, as libyang would.
    #[test]
    fn the_module_that_crashes_libyang_is_named() {
        let child = || {
            let script = "case $(cat) in *killed*) kill -KILL $$;; *first*second*) kill -SEGV $$;; \
                          *starved*) echo Memory allocation failed >&2; exit 1;; *refused*) exit 1;; esac";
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
        let Ok(ChildOutcome::Crashed(status)) = compile_in_child(child(), &bad) else {
            panic!("it did not crash")
        };
        let why = crashing_module(&attempt, &bad, status).to_string();
        assert!(why.contains("the module second ") && why.contains("signal: 11"), "{why}");
        let outcome = |names: &[&str]| compile_in_child(child(), &options(names)).unwrap();
        assert!(matches!(outcome(&["a", "second"]), ChildOutcome::Passed(_)));
        assert!(matches!(outcome(&["refused"]), ChildOutcome::Refused(_)));
        // No module is blamed for a lack of memory.
        assert!(matches!(outcome(&["killed", "a"]), ChildOutcome::NoMemory));
        assert!(matches!(outcome(&["starved"]), ChildOutcome::NoMemory));
        let bad = options(&["first", "second", "a", "b", "killed", "c", "d", "e"]);
        let why = crashing_module(&attempt, &bad, status).to_string();
        assert!(why.contains("the module second "), "{why}");
        let bad = options(&["first", "killed", "second", "a"]);
        let why = crashing_module(&attempt, &bad, status).to_string();
        assert!(!why.contains("the module"), "{why}");
    }
}
