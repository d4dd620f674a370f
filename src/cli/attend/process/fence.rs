//! Runs the fence or the absence check for the orders of the agent (PROTOCOL P3, P10).
//!
//! Nothing here waits for the program, so the reports and permits go on while it runs.

use super::programs::{RunningProgram, check_owner, command_for};
use crate::limits::{FENCE_STDERR_BYTES_MAX, VIP_SILENCE_MS};
use crate::runtime::clock;
use quorate_model::base::time::Timestamp;
use quorate_model::vip::HelperAnswer;
use quorate_model::vip::fence::{
    FenceCommand, FenceId, FenceReport, FenceResult, PartnerProgram, failure_line,
};
use rustix::fs::{Access, access};
use std::io::{self, PipeReader, Read};
use std::path::{Path, PathBuf};

/// A program that resets or checks the partner, and the time that it may take.
#[derive(Debug, Clone)]
pub(crate) struct FenceSettings {
    pub(crate) program: PathBuf,
    pub(crate) timeout_s: u64,
}

impl FenceSettings {
    fn timeout_ms(&self) -> u64 {
        self.timeout_s.saturating_mul(1_000)
    }
}

/// Starts the fence once for each order, and keeps its result for the reports.
///
/// Invariant: each run ends with a result in `last`, so a repeated order starts nothing.
pub(super) struct FenceRunner {
    kind: PartnerProgram,
    settings: Option<FenceSettings>,
    run: Option<FenceRun>,
    last: Option<FenceResult>,
}

impl FenceRunner {
    /// Fails if the program is missing or not executable, or if others could change it.
    pub(super) fn new(kind: PartnerProgram, settings: Option<FenceSettings>) -> io::Result<Self> {
        if let Some(settings) = &settings {
            check_program(&settings.program).map_err(|error| {
                io::Error::new(error.kind(), format!("{} cannot be used: {error}", kind.name()))
            })?;
        }

        Ok(Self { kind, settings, run: None, last: None })
    }

    /// Returns whether the program runs.
    pub(super) fn is_running(&self) -> bool {
        self.run.is_some()
    }

    /// Returns the part of a report about the fence, if there is one.
    pub(super) fn report(&mut self) -> Option<FenceReport> {
        self.watch();

        let timeout_ms = self.settings.as_ref()?.timeout_ms();
        Some(FenceReport { timeout_ms, last: self.last.clone() })
    }

    /// Follows the answer to the report that was sent at the time `sent`.
    pub(super) fn follow(&mut self, answer: &HelperAnswer, sent: Timestamp) {
        let order = answer.fence.as_ref().filter(|order| order.program == self.kind);
        let ordered = order.map(|order| order.id);
        if self.run.as_ref().is_some_and(|run| Some(run.id) != ordered) {
            self.end_run(Err("it was killed, because the agent no longer waits for it".to_owned()));
        }

        let Some(settings) = &self.settings else { return };
        let Some(order) = order else { return };
        let has_run = self.last.as_ref().is_some_and(|last| last.id == order.id);

        // If this process was paused, the agent may have given up. Otherwise, it repeats the order.
        let is_outdated = clock::now().ms_since(sent) >= VIP_SILENCE_MS;
        if self.run.is_some() || has_run || is_outdated {
            return;
        }

        match FenceRun::start(settings, order, &answer.node) {
            Ok(run) => self.run = Some(run),
            Err(error) => self.keep_result(order.id, Err(format!("it could not start: {error}"))),
        }
    }

    /// Notices the end of the program, and kills it at its timeout.
    pub(super) fn watch(&mut self) {
        let Some(settings) = &self.settings else { return };
        let Some(run) = &mut self.run else { return };
        run.read_stderr();

        let outcome = match run.program.try_wait_and_end_group() {
            Ok(None) if clock::now().ms_since(run.began) < settings.timeout_ms() => return,
            Ok(None) => Err(format!("it was killed after {} s", settings.timeout_s)),
            Ok(Some(status)) if status.success() => Ok(()),
            Ok(Some(status)) => Err(format!("it ended with {status}")),
            Err(error) => Err(format!("its status is unknown: {error}")),
        };
        self.end_run(outcome);
    }

    /// Kills the program. A card without its agent must not reset the only one that still works.
    pub(super) fn lose_agent(&mut self) {
        self.watch();
        self.end_run(Err("it was killed, because the contact with the agent has ended".to_owned()));
    }

    /// Drops the run, which kills a program that has not ended.
    fn end_run(&mut self, outcome: Result<(), String>) {
        let Some(mut run) = self.run.take() else { return };
        run.read_stderr();

        let stderr = failure_line(&String::from_utf8_lossy(&run.stderr_end));
        let outcome = match outcome {
            Err(why) if !stderr.is_empty() => Err(format!("{why}: {stderr}")),
            outcome => outcome,
        };
        self.keep_result(run.id, outcome);
    }

    fn keep_result(&mut self, id: FenceId, outcome: Result<(), String>) {
        let outcome = outcome.map_err(|why| failure_line(&why));
        match (&outcome, self.kind) {
            (Ok(()), kind) => tracing::info!("{} has succeeded", kind.name()),
            (Err(why), PartnerProgram::Fence) => {
                tracing::error!(error = why.as_str(), "the fence has failed");
            }
            // The check is repeated, and the agent logs each new reason.
            (Err(_), PartnerProgram::AbsenceCheck) => {}
        }

        self.last = Some(FenceResult { id, outcome });
    }
}

/// A program that was started for an order.
struct FenceRun {
    id: FenceId,
    program: RunningProgram,
    began: Timestamp,
    stderr: PipeReader,
    stderr_end: Vec<u8>,
}

impl FenceRun {
    fn start(settings: &FenceSettings, order: &FenceCommand, node: &str) -> io::Result<Self> {
        // The agent has fewer privileges than the program.
        if !is_plain_name(&order.partner) || !is_plain_name(node) {
            return Err(io::Error::other(
                "the name of a card must be one word that does not begin with '-'",
            ));
        }

        let (stderr, stderr_writer) = io::pipe()?;
        let child = command_for(&settings.program)?
            .arg(&order.partner)
            .env("QUORATE_NODE", node)
            .env("QUORATE_WAS_ACTIVE", if order.was_active { "yes" } else { "no" })
            .stderr(stderr_writer)
            .spawn()?;
        if order.program == PartnerProgram::Fence {
            tracing::info!(partner = order.partner.as_str(), "running the fence");
        }

        Ok(Self {
            id: order.id,
            program: RunningProgram(child),
            began: clock::now(),
            stderr,
            stderr_end: Vec::new(),
        })
    }

    /// Empties the pipe, so that the program does not block, and keeps the last bytes.
    fn read_stderr(&mut self) {
        // Only these bytes can be read without a wait.
        let available = rustix::io::ioctl_fionread(&self.stderr).unwrap_or_default();
        if let Err(error) = (&self.stderr).take(available).read_to_end(&mut self.stderr_end) {
            tracing::debug!(%error, "could not read the output of the fence");
        }

        let excess = self.stderr_end.len().saturating_sub(FENCE_STDERR_BYTES_MAX);
        self.stderr_end.drain(..excess);
    }
}

/// Returns whether a name is one word, which no program takes for an option.
fn is_plain_name(name: &str) -> bool {
    let separates = |character: char| character.is_whitespace() || character.is_control();
    !name.is_empty() && !name.starts_with('-') && !name.contains(separates)
}

fn check_program(program: &Path) -> io::Result<()> {
    check_owner(program)?;

    if !program.is_file() || access(program, Access::EXEC_OK).is_err() {
        return Err(io::Error::other(format!("{} is not an executable file", program.display())));
    }
    Ok(())
}
