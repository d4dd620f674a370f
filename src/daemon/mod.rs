//! The agent as a process: its configuration, log output, listeners, start and shutdown.

mod commit_index;
pub(crate) mod configuration;
mod disk_budget;
pub(crate) mod embed;
pub(crate) mod engine;
mod evaluations;
mod file_series;
mod late_sockets;
pub(crate) mod linked;
pub(crate) mod logging;
pub(crate) mod migration;
pub(crate) mod models;
mod node;
pub(crate) mod program;
mod provisional;
pub(crate) mod readiness;
mod recorder;
pub(crate) mod recovery;
mod snapshots;
mod spare_files;
pub(crate) mod startup;
mod watchdog;

use self::configuration::Settings;
use self::engine::EngineError;
use self::logging::LogControl;
use self::node::{RunningNode, StartupStage};
use self::program::Program;
use self::readiness::{SignalMeaning, Signals, StartSignals, Supervisor};
use crate::daemon::models::compiled::Compiler;
use crate::runtime::descriptors;
use crate::runtime::tasks::boxed;
use quorate_cluster::agent::UNFOUNDED;
use quorate_cluster::agent::event::SessionEvent;
use quorate_cluster::agent::setting_names::no_alarm_name;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::timeout;

/// Exit status of a node that was removed from its cluster. A supervisor should not restart it.
const REMOVED: u8 = 3;
/// The time that the supervisor waits for NETCONF to open before the service counts as started. The
/// node may be waiting for other nodes, which the same supervisor may have to start first.
const OPENING_TIMEOUT: Duration = Duration::from_secs(10);
/// Status text for the supervisor when NETCONF did not open within that time.
const NOT_OPEN_YET: &str = "NETCONF is not open yet: see `quorate cluster status`";

/// Runs the agent until it receives a signal to stop, or is removed from its cluster.
///
/// # Errors
/// If the agent cannot start; then it has served nothing. If the log can no longer be written; then
/// requests without a reply may or may not be in the log.
fn run(program: Program) -> anyhow::Result<ExitCode> {
    let log = logging::start_with_audit(program.settings.log, &program.settings.audit)?;
    let signals = StartSignals::catch()?;
    exit_code(serve_with_restarts(program, &log, signals))
}

/// Runs the agent as the program `quorate`, which compiles the models in a child process.
///
/// # Errors
/// As `run`.
pub(crate) fn run_program(settings: &Settings) -> anyhow::Result<ExitCode> {
    run(Program::new(settings.clone(), Compiler::ChildProcess))
}

fn exit_code(served: anyhow::Result<()>) -> anyhow::Result<ExitCode> {
    let Err(error) = served else { return Ok(ExitCode::SUCCESS) };
    match error.downcast_ref() {
        Some(EngineError::Removed(reason)) => {
            tracing::warn!("{reason}");
            Ok(ExitCode::from(REMOVED))
        }
        Some(_) | None => Err(error),
    }
}

/// Serves, and starts the node again whenever it ends for that purpose.
fn serve_with_restarts(
    mut program: Program,
    log: &LogControl,
    mut during_start: StartSignals,
) -> anyhow::Result<()> {
    while let Err(error) = serve(&mut program, log, during_start) {
        // Every user can read the status, so it does not repeat the error.
        let stopped =
            |_: &_| Supervisor::from_environment().status("stopped: the end of the log says why");
        program.recover_from(error).inspect_err(stopped)?;
        during_start = StartSignals::catch()?;
    }
    Ok(())
}

fn serve(
    program: &mut Program,
    log: &LogControl,
    during_start: StartSignals,
) -> anyhow::Result<()> {
    match descriptors::raise_limit() {
        Ok(open_files_max) => tracing::debug!(open_files_max, "limit of open files"),
        Err(error) => tracing::warn!(%error, "could not raise the limit of open files, continuing"),
    }
    let supervisor = Supervisor::from_environment();
    supervisor.status("starting: reading the models, the log and the configuration");
    let watchdog = watchdog::Watchdog::start(supervisor.clone())?;
    let mut node = program.start()?;
    if let Some(watchdog) = &watchdog {
        watchdog.watch(node.agent.clone());
    }
    let signals = node.catch_signals()?;
    drop(during_start);
    let signal = match await_stop(&mut node, signals, &program.settings, log) {
        Ok(signal) => signal,
        Err(error) => {
            program.keep_address_of(&node);
            node.discard();
            return Err(error);
        }
    };
    tracing::info!(signal, "received a signal, stopping: closing all sessions");
    supervisor.stopping();
    node.stop()?;
    tracing::info!("the agent has stopped");
    Ok(())
}

/// Reports the stages of the start, and waits for a signal to stop. Returns its name.
fn await_stop(
    node: &mut RunningNode,
    mut signals: Signals,
    settings: &Settings,
    log: &LogControl,
) -> anyhow::Result<&'static str> {
    let supervisor = Supervisor::from_environment();
    let mut opening_timeout = OPENING_TIMEOUT;
    let signal = loop {
        let signal = async { timeout(opening_timeout, signals.received()).await };
        match node.next_stage(signal)? {
            Err(Ok(SignalMeaning::Stop(signal))) => break signal,
            Err(Ok(SignalMeaning::Reload)) => reload(settings, node, log),
            Err(Err(_elapsed)) => {
                tracing::info!("{NOT_OPEN_YET}");
                supervisor.ready(NOT_OPEN_YET);
                opening_timeout = Duration::MAX;
            }
            // It may take very long until an operator acts, so the service counts as started.
            Ok(StartupStage::Unfounded) => {
                tracing::warn!("{UNFOUNDED}");
                supervisor.ready(UNFOUNDED);
            }
            Ok(StartupStage::Open) => {
                let addresses = node.addresses();
                tracing::info!("NETCONF is open: {addresses}");
                supervisor.ready(&format!("NETCONF is open: {addresses}"));
                break loop {
                    match node.wait(signals.received())? {
                        SignalMeaning::Stop(signal) => break signal,
                        SignalMeaning::Reload => reload(settings, node, log),
                    }
                };
            }
        }
    };
    Ok(signal)
}

/// Reads the users, the traced users and the log level again. After an error, everything stays as it was.
fn reload(settings: &Settings, node: &RunningNode, log: &LogControl) {
    let reloaded = settings.read_again().map_err(anyhow::Error::from).and_then(|settings| {
        node.replace_users(&settings.users)?;
        restate_users(&settings, node);
        crate::runtime::log_output::audit::trace_users(&settings.audit.trace_users);
        log.set_level(settings.log.level)
    });
    match reloaded {
        Ok(()) => {
            tracing::info!("read the users and the log level again; other settings need a restart")
        }
        Err(error) => tracing::error!("could not read the users again, keeping them: {error:#}"),
    }
}

/// Lets the members compare the users of these settings from now on.
fn restate_users(settings: &Settings, node: &RunningNode) {
    let Some((name, value)) = settings.common().remove_entry(&no_alarm_name("users")) else {
        return;
    };
    let agent = node.agent.clone();
    let event = SessionEvent::Setting { name, value };
    node.runtime.spawn(boxed(async move { drop(agent.request(event).await) }));
}

#[cfg(test)]
mod tests {
    #[track_caller]
    fn check_unit_contains(line: &str) {
        let unit = include_str!("../../conf/quorate.service");
        assert!(unit.lines().any(|found| found == line), "{line}");
    }

    #[test]
    fn the_unit_does_not_restart_a_removed_node() {
        check_unit_contains(&format!("RestartPreventExitStatus={}", super::REMOVED));
    }

    /// `@resources` contains the system call by which the threads for long computations lower their
    /// priority.
    #[test]
    fn the_unit_lets_the_agent_set_priorities() {
        check_unit_contains("SystemCallFilter=~@privileged @resources");
        check_unit_contains("SystemCallFilter=setpriority");
        check_unit_contains("SystemCallFilter=@chown");
    }
}
