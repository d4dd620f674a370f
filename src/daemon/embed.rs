//! The public API for running the agent inside another program.

use super::configuration::{Overrides, Settings};
use super::linked::Application;
use super::node::{RunningNode, StartupStage};
use super::startup::start::Registered;
use crate::api::participant::{Participant, Registration};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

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
    settings: Settings,
    code: LinkedCode,
}

/// The code of a program that embeds the agent.
#[derive(Default)]
pub(crate) struct LinkedCode {
    pub(super) participants: Vec<Registered>,
    pub(super) applications: Vec<Application>,
}

/// A running agent.
pub struct RunningAgent(RunningNode);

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
        Self { settings, code: LinkedCode::default() }
    }

    /// Adds a participant.
    #[must_use]
    pub fn participant(
        mut self,
        registration: Registration,
        participant: impl Participant,
    ) -> Self {
        self.code.participants.push((registration, Box::new(participant)));
        self
    }

    /// Adds an application. If the models lack one of its paths, the agent does not start.
    #[must_use]
    pub fn application(mut self, application: Application) -> Self {
        self.code.applications.push(application);
        self
    }

    /// Runs the agent until SIGTERM or SIGINT. The agent logs to standard error.
    ///
    /// # Errors
    /// If the agent cannot start; then it has served nothing. If its log can no longer be written.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        super::run(&self.settings, self.code)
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
        let mut node = RunningNode::start(&self.settings, self.code)?;
        match node.next_stage(std::future::pending::<std::convert::Infallible>())? {
            Err(never) => match never {},
            Ok(StartupStage::Unfounded | StartupStage::Open) => {
                node.stop_reporting();
                Ok(RunningAgent(node))
            }
        }
    }
}

impl RunningAgent {
    /// Returns the service on which a test can put a front end.
    #[cfg(test)]
    pub(crate) fn sessions(&self) -> crate::service::SessionService {
        self.0.sessions.clone()
    }

    /// Returns the address where SSH listens, or `None` if SSH is not open.
    #[must_use]
    pub fn ssh_address(&self) -> Option<SocketAddr> {
        self.0.addresses().ssh
    }

    /// Returns the path of the local socket, or `None` if it is off.
    #[must_use]
    pub fn unix_path(&self) -> Option<&Path> {
        self.0.unix_path()
    }

    /// Answers the pending requests, closes all sessions and the log, and returns when that is
    /// done.
    ///
    /// # Errors
    /// If the agent has failed in the meantime. The text gives the reason.
    pub fn stop(self) -> anyhow::Result<()> {
        self.0.stop()
    }
}
