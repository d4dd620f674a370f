//! The sockets of a node that close last.

use super::configuration::Settings;
use super::linked::server::LinkedSocket;
use super::startup::listeners;
use crate::app_host::delivery::registry::Registry;
use crate::frontend::application::ApplicationService;
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::shutdown::{self, ShutdownSender};
use crate::runtime::tasks::boxed;
use crate::service::SessionService;
use tokio::runtime::Runtime;
use tokio::task::{JoinError, JoinHandle};

/// The sockets for applications and for `quorate attend`. They stay open until all sessions have ended,
/// because their last changes need the applications, and their last replies may need a virtual address.
pub(super) struct LateSockets {
    attend: SocketTasks,
    applications: SocketTasks,
    registry: Registry,
    /// True for a card of a pair. Without its required applications, it would refuse the changes of
    /// its partner while it gives up its vote.
    keeps_applications: bool,
}

struct SocketTasks {
    shutdown: ShutdownSender,
    serving: Vec<JoinHandle<()>>,
}

impl LateSockets {
    pub(super) fn open(
        settings: &Settings,
        (node, socket): (&str, LinkedSocket),
        sessions: &SessionService,
        admission: &AdmissionControl,
        runtime: &Runtime,
    ) -> anyhow::Result<Self> {
        let (shutdown, signal) = shutdown::channel();
        let rules = settings.applications.rules(&sessions.server().schema);
        let service = ApplicationService::new(
            sessions.clone(),
            rules,
            node,
            admission.clone(),
            signal.clone(),
        );
        let linked = socket.serve(service.clone(), signal.clone());
        let opened = listeners::open_applications(settings, service, admission.clone());
        let applications = runtime
            .block_on(opened)?
            .map(|server| runtime.spawn(boxed(server.serve(signal.clone()))));
        let serving = applications.into_iter().chain([runtime.spawn(boxed(linked))]).collect();
        let applications = SocketTasks { shutdown, serving };

        let (shutdown, signal) = shutdown::channel();
        let opened =
            listeners::open_attend(settings, sessions.clone(), admission.clone(), signal.clone());
        let attend =
            runtime.block_on(opened)?.map(|server| runtime.spawn(boxed(server.serve(signal))));
        Ok(Self {
            attend: SocketTasks { shutdown, serving: attend.into_iter().collect() },
            applications,
            registry: sessions.applications().clone(),
            keeps_applications: settings.cluster.is_pair(),
        })
    }

    pub(super) async fn close_before_agent(&mut self) -> Result<(), JoinError> {
        self.attend.shutdown.request();

        // The next leader must hear that the last hook of an active-only application has returned.
        if !self.keeps_applications && !self.registry.has_active_only() {
            self.applications.close().await?;
        }
        self.attend.close().await
    }

    pub(super) async fn close_after_agent(&mut self) -> Result<(), JoinError> {
        self.applications.close().await?;
        // Only now is it known what the applications have answered last.
        self.registry.store();
        Ok(())
    }
}

impl SocketTasks {
    async fn close(&mut self) -> Result<(), JoinError> {
        self.shutdown.request();
        for task in std::mem::take(&mut self.serving) {
            task.await?;
        }
        Ok(())
    }
}
