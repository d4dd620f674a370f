//! The parts of a process that outlast one start of its node.

use super::configuration::value::UnixListen;
use super::configuration::{DEFAULT_SOCKET, Settings};
use super::engine::EngineError;
use super::linked::Application;
use super::linked::server::LinkedSocket;
use super::migration::conversion::{KeepsModels, WouldLose};
use super::models::compiled::Compiler;
use super::models::served::NodeModels;
use super::node::RunningNode;
use crate::app_host::delivery::linked::Registered;
use crate::limits::RESUME_WAIT_S;
use crate::runtime::clock;
use crate::runtime::disk::{OpenError, RealDisk};
use crate::runtime::memory::allocator;
use quorate_model::base::advice::shell_flag;
use quorate_model::base::memory::growth::NoMemory;
use std::path::Path;
use std::time::Duration;

/// The settings and the linked code of a process. It starts its node again after a switch to new models, and after
/// a takeover.
pub(crate) struct Program {
    pub(super) settings: Settings,
    pub(super) participants: Vec<Registered>,
    /// The applications that have not attached yet. Later, they connect again by themselves.
    pub(super) applications: Vec<Application>,
    pub(super) socket: LinkedSocket,
    /// The models of the last start, if the next one follows without an operator.
    models: Option<NodeModels>,
    compiler: Compiler,
    has_linked_code: bool,
}

impl Program {
    pub(crate) fn new(settings: Settings, compiler: Compiler) -> Self {
        let (participants, applications, socket) = Default::default();
        Self {
            settings,
            participants,
            applications,
            socket,
            models: None,
            compiler,
            has_linked_code: false,
        }
    }

    /// Starts the node, and opens its local socket.
    ///
    /// # Errors
    /// If the node cannot start; then it has served nothing.
    pub(crate) fn start(&mut self) -> anyhow::Result<RunningNode> {
        self.has_linked_code |= !self.participants.is_empty() || !self.applications.is_empty();
        if self.models.is_none() {
            super::startup::level_raise::check(&self.settings)?;
        }
        // This is the first write, because it also deletes the host key.
        super::recovery::factory_reset::complete(&self.settings)?;
        super::migration::encryption::convert_directory(&self.settings)?;
        let (settings, compiler, before) = (&self.settings, self.compiler, self.models.take());
        let (mut models, cache) =
            allocator::on_temporary_thread(|| NodeModels::choose(settings, compiler, before))??;
        let node = match RunningNode::start(self, &models) {
            Err(error)
                if (error.is::<NoMemory>() || error.is::<KeepsModels>())
                    && self.settings.converts_at_start =>
            {
                warn_of_earlier_models(&self.settings, &error);
                self.settings.converts_at_start = false;
                drop(models);
                return self.start();
            }
            started => started?,
        };

        cache.carry_out(&self.settings);
        // The engine decides how long they are needed.
        models.earlier = None;
        self.models = Some(models);
        allocator::release_unused();

        match self.applications.drain(..).try_for_each(|linked| self.socket.connector.start(linked))
        {
            Ok(()) => Ok(node),
            Err(error) => node.stop().and(Err(error)),
        }
    }

    /// Prepares the next start after the node has ended with this error.
    ///
    /// # Errors
    /// The same error, if the process must end. After a takeover or a factory reset, the supervisor of a program with
    /// linked code starts it again, because that code may have data of its own.
    pub(super) fn recover_from(&mut self, error: anyhow::Error) -> anyhow::Result<()> {
        match error.downcast_ref() {
            Some(EngineError::Resume(_)) => {}
            Some(EngineError::Restart(_)) if !self.has_linked_code => self.models = None,
            Some(_) | None => return Err(error),
        }
        tracing::info!("{error}, so this node starts again");
        // The join token is used up, and a recording belongs to one start.
        (self.settings.cluster.join, self.settings.record) = (None, None);
        if let Ok(newer) = self.settings.read_again() {
            self.settings.users = newer.users;
        }
        let deadline = clock::now().plus_ms(RESUME_WAIT_S * 1000);
        while matches!(RealDisk::open(&self.settings.data_dir), Err(OpenError::InUse { .. }))
            && clock::now() < deadline
        {
            std::thread::park_timeout(Duration::from_millis(5));
        }
        Ok(())
    }

    /// Keeps the port that the system has chosen for SSH, so that clients find the node after its next start.
    pub(super) fn keep_address_of(&mut self, node: &RunningNode) {
        if let Some((first, bound)) = self.settings.ssh.listen.first_mut().zip(node.addresses().ssh)
        {
            *first = bound;
        }
    }
}

/// Says why a single node goes on with its earlier models, and how to switch nevertheless.
fn warn_of_earlier_models(settings: &Settings, error: &anyhow::Error) {
    let cause = error.root_cause();
    if !error.is::<WouldLose>() {
        return tracing::warn!("keeping the earlier YANG modules for now: {cause}");
    }

    let socket = match &settings.unix.path {
        UnixListen::At(path) if path != Path::new(DEFAULT_SOCKET) => {
            let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            format!(" {}", shell_flag("--socket", &path.to_string_lossy()))
        }
        UnixListen::At(_) | UnixListen::Off => String::new(),
    };
    tracing::warn!(
        "keeping the earlier YANG modules, because {cause}. `quorate cluster status{socket}` names it. \
         To switch without it: quorate cluster switch-models --accept-loss{socket}"
    );
}
