//! The public API for running the agent inside another program.

use super::configuration::{Overrides, Settings};
use super::linked::Application;
use super::node::RunningNode;
use super::program::Program;
use crate::app_host::delivery::linked::Registered;
use crate::runtime::lock;
use crate::runtime::shutdown::{self, ShutdownSender};
use quorate_model::api::participant::{Participant, Registration};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::JoinHandle;

/// An agent that has not started yet, with the participants of the application.
///
/// The compiler for YANG modules is C code and runs in this process. Try new modules with
/// `quorate run` or `quorate verify` first: these commands compile them in a child process, and
/// name a module that crashes the compiler.
///
/// ```no_run
/// # struct Interfaces;
/// # impl quorate::Participant for Interfaces {
/// #     fn commit(&mut self, _: &quorate::Change) -> Result<(), quorate::Alarm> { Ok(()) }
/// # }
/// let registration = quorate::Registration::new("interfaces").path("/ietf-interfaces:interfaces");
/// quorate::Agent::from_file("/etc/device/quorate.toml")?
///     .participant(registration, Interfaces)
///     .run()?;
/// # Ok::<(), anyhow::Error>(())
/// ```
pub struct Agent {
    program: Program,
}

/// A running agent.
pub struct RunningAgent {
    /// The address of SSH in the present start of the node.
    ssh: Arc<Mutex<Arc<OnceLock<SocketAddr>>>>,
    unix: Option<PathBuf>,
    #[cfg(test)]
    sessions: crate::service::SessionService,
    stop: ShutdownSender,
    /// Owns the node, and starts it again when its cluster needs that.
    keeper: Option<JoinHandle<anyhow::Result<()>>>,
}

impl Agent {
    /// Creates an agent with the settings of a configuration file.
    ///
    /// # Errors
    /// If the file cannot be read or a setting is wrong.
    pub fn from_file(file: impl AsRef<Path>) -> anyhow::Result<Self> {
        let overrides =
            Overrides { file: Some(PathBuf::from(file.as_ref())), ..Overrides::default() };
        Ok(Self::new(Settings::load(overrides)?))
    }

    pub(crate) fn new(settings: Settings) -> Self {
        Self { program: Program::new(settings, super::models::compiled::Compiler::ThisProcess) }
    }

    /// Adds a participant.
    #[must_use]
    pub fn participant(
        mut self,
        registration: Registration,
        participant: impl Participant,
    ) -> Self {
        let has_pipeline = participant.has_pipeline() && !registration.rewrites;
        let can_repair = participant.can_repair();
        let participant = Arc::new(Mutex::new(participant));
        self.program.participants.push(Registered {
            registration,
            participant,
            has_pipeline,
            can_repair,
        });
        self
    }

    /// Adds an application. If the models lack one of its paths, the agent does not start.
    #[must_use]
    pub fn application(mut self, application: Application) -> Self {
        self.program.applications.push(application);
        self
    }

    /// Runs the agent until SIGTERM or SIGINT. The agent logs to standard error.
    ///
    /// # Errors
    /// If the agent cannot start; then it has served nothing. If its log can no longer be written.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        super::run(self.program)
    }

    /// Starts the agent, and returns when NETCONF is open. The application handles signals and
    /// installs the `tracing` subscriber.
    ///
    /// A node that is configured to listen for members but has no data returns earlier, because it
    /// may be a member that has lost its disk. Then only its local socket is open, and participants
    /// are not called. When `quorate cluster init` founds a cluster there, NETCONF opens without
    /// any further call.
    ///
    /// # Errors
    /// If the agent cannot start; then it has served nothing.
    pub fn start(self) -> anyhow::Result<RunningAgent> {
        let mut program = self.program;
        anyhow::ensure!(
            program.settings.audit.receivers.is_empty(),
            "audit.syslog needs `Agent::run`: after `Agent::start`, the subscriber of the program \
             gets the audit lines, with the target quorate::audit"
        );
        crate::runtime::log_output::audit::trace_users(&program.settings.audit.trace_users);

        let mut node = program.start()?;
        while let Err(error) = node.next_stage(std::future::pending::<()>()) {
            node = start_again(&mut program, node, error)?;
        }
        let (ssh, (stop, mut stopping)) =
            (Arc::new(Mutex::new(node.ssh_address())), shutdown::channel());
        let (unix, shown) = (node.addresses().unix, Arc::clone(&ssh));
        #[cfg(test)]
        let sessions = node.sessions.clone();
        node.stop_reporting();
        let keeper = std::thread::Builder::new().name("keeper".to_owned()).spawn(move || {
            while let Err(error) = node.wait_for_resume(stopping.requested()) {
                node = start_again(&mut program, node, error)
                    .inspect_err(|error| tracing::error!("the agent has stopped: {error:#}"))?;
                node.stop_reporting();
                *lock(&shown) = node.ssh_address();
            }
            node.stop()
        })?;
        Ok(RunningAgent {
            ssh,
            unix,
            #[cfg(test)]
            sessions,
            stop,
            keeper: Some(keeper),
        })
    }
}

/// Replaces a node that has ended with this error, if the error permits that.
fn start_again(
    program: &mut Program,
    node: RunningNode,
    error: anyhow::Error,
) -> anyhow::Result<RunningNode> {
    program.keep_address_of(&node);
    node.discard();
    program.recover_from(error)?;
    program.start()
}

impl RunningAgent {
    /// Returns the service on which a test can put a front end.
    #[cfg(test)]
    pub(crate) fn sessions(&self) -> crate::service::SessionService {
        self.sessions.clone()
    }

    /// Returns the address where SSH listens, or `None` if SSH is not open.
    #[must_use]
    pub fn ssh_address(&self) -> Option<SocketAddr> {
        lock(&self.ssh).get().copied()
    }

    /// Returns the path of the local socket, or `None` if it is off.
    #[must_use]
    pub fn unix_path(&self) -> Option<&Path> {
        self.unix.as_deref()
    }

    /// Answers the pending requests, closes all sessions and the log, and returns when that is
    /// done.
    ///
    /// # Errors
    /// If the agent has failed in the meantime. The text gives the reason.
    pub fn stop(mut self) -> anyhow::Result<()> {
        self.end()
    }

    fn end(&mut self) -> anyhow::Result<()> {
        self.stop.request();
        let ended = self.keeper.take().map_or(Ok(Ok(())), JoinHandle::join);
        ended.unwrap_or_else(|_panic| Err(anyhow::anyhow!("the agent's thread has panicked")))
    }
}

impl Drop for RunningAgent {
    fn drop(&mut self) {
        if let Err(error) = self.end() {
            tracing::error!("the agent has stopped: {error:#}");
        }
    }
}
