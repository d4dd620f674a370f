//! A node that runs in this process, from start to shutdown.

use super::configuration::{Settings, User};
use super::engine::{self, EngineError};
use super::late_sockets::LateSockets;
use super::models::served::NodeModels;
use super::program::Program;
use super::readiness::Signals;
use super::startup::listeners;
use super::startup::listeners::{Addresses, ReservedRemote};
use super::startup::start::Started;
use super::startup::users::UsersError;
use super::startup::{seeds, start, users};
use crate::frontend::monitor::Monitor;
use crate::limits::RESUME_FINISH_MS;
use crate::runtime::computations;
use crate::runtime::handle::AgentHandle;
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::shutdown::{Shutdown, ShutdownSender};
use crate::runtime::tasks::boxed;
use crate::runtime::{clock, shutdown};
use crate::service::NodeParts;
use crate::service::SessionService;
use crate::service::auth::accounts::Accounts;
use anyhow::Context;
use quorate_model::datastore::store::Datastore;
use quorate_model::state::server::{Features, Server};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// The number of startup stages that a node can report.
const STAGES: usize = 2;
/// The time that clients of the local socket wait for a node that has just started. After that they
/// are served, even if the agent is not ready yet.
const LOCAL_SOCKET_WAIT: Duration = Duration::from_secs(1);
/// The time that sessions and connections have to send their last replies after the agent has
/// failed.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

/// A node whose agent is running.
pub(crate) struct RunningNode {
    pub(super) agent: AgentHandle,
    #[cfg(test)]
    pub(crate) sessions: SessionService,
    pub(super) runtime: Runtime,
    /// Runs the connections to other members.
    transport: Runtime,
    /// The threads for long computations of sessions.
    computations: computations::ComputationThreads,
    unix: Option<PathBuf>,
    /// The startup stages, reported by the task that opens SSH.
    stages: mpsc::Receiver<anyhow::Result<StartupStage>>,
    ssh: Arc<OnceLock<SocketAddr>>,
    /// The users of SSH, if it is configured.
    accounts: Option<Arc<Accounts>>,
    shutdown: ShutdownSender,
    serving: Vec<JoinHandle<()>>,
    applications: LateSockets,
    stop: oneshot::Sender<()>,
    ended: oneshot::Receiver<Result<(), EngineError>>,
    /// Closes the connections to other members. They stay open until the agent has stopped.
    close_peers: ShutdownSender,
    peers: JoinHandle<()>,
}

/// A stage that a node reaches while it starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartupStage {
    /// The node has no data and belongs to no cluster, but is configured to listen for members.
    /// Only the local socket is open, for `cluster-init`.
    Unfounded,
    /// NETCONF is open.
    Open,
}

/// Opens SSH and TLS when the agent is ready, however long that takes.
struct SshOpener {
    settings: Settings,
    reserved: ReservedRemote,
    sessions: SessionService,
    admission: AdmissionControl,
    unfounded: oneshot::Receiver<()>,
    ready: oneshot::Receiver<()>,
    stages: mpsc::Sender<anyhow::Result<StartupStage>>,
    ssh: Arc<OnceLock<SocketAddr>>,
    /// Signalled when requests on the local socket can be answered.
    local_open: ShutdownSender,
    joining: bool,
}

impl SshOpener {
    /// Waits for the agent, opens SSH and serves it until the shutdown signal.
    async fn run(self, mut shutdown: Shutdown) {
        let Self {
            settings,
            reserved,
            sessions,
            admission,
            unfounded,
            mut ready,
            stages,
            ssh,
            local_open,
            joining,
        } = self;
        let steps = async {
            let is_ready = tokio::select! {
                is_ready = &mut ready => is_ready,
                Ok(()) = unfounded => {
                    local_open.request();
                    stages.send(Ok(StartupStage::Unfounded)).await.ok();
                    ready.await
                }
            };
            // An error means that the agent has ended. It reports the reason itself.
            is_ready.ok()?;
            if joining {
                tracing::info!("this node has joined the cluster and is up to date");
            }
            Some(listeners::open_remote(&settings, reserved, sessions, admission))
        };
        let opened = tokio::select! {
            () = shutdown.requested() => return,
            opened = steps => opened,
        };
        let (address, server) = match opened {
            None => return,
            Some(Err(error)) => {
                // If the application no longer waits for stages, report the error in the log.
                if let Err(mpsc::error::SendError(Err(error))) = stages.send(Err(error)).await {
                    tracing::error!(
                        "could not open SSH or TLS, continuing without them: {error:#}"
                    );
                }
                return;
            }
            Some(Ok(server)) => server,
        };
        if let Some(address) = address {
            // The address is set only here, so this cannot fail.
            ssh.set(address).unwrap_or_default();
        }
        stages.send(Ok(StartupStage::Open)).await.unwrap_or_default();
        local_open.request();
        Box::pin(server).await;
    }
}

/// Starts the tasks that belong to no listener.
fn spawn_background(
    settings: &Settings,
    sessions: &SessionService,
    runtime: &Runtime,
) -> Vec<JoinHandle<()>> {
    let mut tasks = Vec::from_iter(sessions.spawn_chores(runtime));
    tasks.push(runtime.spawn(boxed(sessions.clone().warn_of_clear_passwords())));
    tasks.push(
        runtime.spawn(boxed(sessions.clone().remember_password_leaf(settings.data_dir.clone()))),
    );
    tasks.push(runtime.spawn(boxed(crate::frontend::serve_relayed(sessions.clone()))));
    tasks
}

/// Creates a separate thread for the connections to members, so that they do not wait while a
/// session parses or prints a long message.
fn peer_runtime() -> std::io::Result<Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(1).thread_name("members").enable_all().build()
}

fn server(models: &NodeModels, settings: &Settings) -> anyhow::Result<Arc<Server>> {
    let schema = &models.served;
    let (datastores, streams) = (start::datastores(settings)?, settings.streams_in(schema)?);
    if let Some(offered) = &models.offered {
        schema.offered.get_or_init(|| Arc::clone(offered));
    }
    let features = Features {
        candidate: datastores.may_commit(),
        startup: datastores.has(Datastore::Startup),
        restconf: settings.http.is_some(),
        url: settings.datastores.url_dir.is_some(),
        writable_running: datastores.writable_running(),
        dialect: settings.dialect,
        yang_push: settings.yang_push,
    };
    let capabilities = quorate_protocols::netconf::hello::capabilities(schema, features);
    let server = Server::new(Arc::clone(schema), features, capabilities, streams, clock::wall());
    let listened = settings.http.iter().flat_map(|http| http.listen.iter());
    server.https_addresses.get_or_init(|| listened.map(ToString::to_string).collect());
    Ok(server)
}

/// Opens the local sockets for NETCONF and for the command line. Returns their task, and the path of the
/// first one.
async fn open_local(
    settings: &Settings,
    sessions: &SessionService,
    admission: &AdmissionControl,
    mut is_open: Shutdown,
    shutdown: &Shutdown,
) -> anyhow::Result<Option<(JoinHandle<()>, PathBuf)>> {
    let Some((netconf, path)) =
        listeners::open_unix(settings, sessions.clone(), admission.clone()).await?
    else {
        return Ok(None);
    };
    let (shell, shutdown) = (
        listeners::open_shell(settings, sessions.clone(), admission.clone()).await,
        shutdown.clone(),
    );
    let probe = listeners::open_probe(settings, sessions.clone(), admission.clone()).await;
    let tcp = listeners::open_tcp(settings, sessions.clone(), admission.clone())?;
    let serve = async move {
        // Early clients wait a moment for the agent. After the timeout they are served anyway, and the
        // agent decides what it answers.
        timeout(LOCAL_SOCKET_WAIT, is_open.requested()).await.unwrap_or_default();
        tokio::join!(
            netconf.serve(shutdown.clone()),
            listeners::if_any(shell.map(|it| it.serve(shutdown.clone()))),
            listeners::if_any(probe.map(|it| it.serve(shutdown.clone()))),
            listeners::if_any(tcp.map(|it| it.serve(shutdown.clone()))),
        );
    };
    Ok(Some((tokio::spawn(boxed(serve)), path)))
}

/// Connects to other members only after the replay. Until then, the list of members is an earlier one,
/// which may contain removed members, or ask for too few confirmations.
async fn after_replay(replayed: oneshot::Receiver<()>, peers: impl Future<Output = ()>) {
    if replayed.await.is_ok() {
        peers.await;
    }
}

impl RunningNode {
    /// Starts a node and opens its local socket.
    ///
    /// # Errors
    /// If the node cannot start; then it has served nothing.
    #[expect(clippy::too_many_lines, reason = "it shows the order in which all parts start")]
    pub(super) fn start(program: &Program, models: &NodeModels) -> anyhow::Result<Self> {
        let settings = &program.settings.for_served(models)?;
        let server = server(models, settings)?;
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        // Reserve the address before joining. A node that joins can become a voter before it is
        // ready. If it ended then because SSH cannot open, the others might have no majority.
        let reserved = listeners::reserve_remote(settings)?;
        let (shutdown, signal) = shutdown::channel();
        let monitor = Monitor::default();
        let pages = monitor.clone().serve(listeners::reserve_monitor(settings)?, signal.clone());
        let mut serving = vec![runtime.spawn(boxed(pages))];
        let (accounts, host_keys) = (reserved.accounts(), reserved.host_keys()?);
        let Started { running, peers, joining, name, applications, events, clocks, rejoin } =
            start::start(settings, models, &program.participants, host_keys, &runtime)?;
        let engine::RunningEngine { handle, replayed, unfounded, ready, stop, ended } = running;
        let (close_peers, peers_shutdown) = shutdown::channel();
        let transport = peer_runtime()?;
        let admission = listeners::admission(settings);
        let peers = peers.serve(handle.clone(), admission.clone(), peers_shutdown);
        // It computes the state of the cluster again and again, which must not delay heartbeats.
        seeds::remind(settings, &handle, &runtime);
        let peers = transport.spawn(boxed(after_replay(replayed, Box::pin(peers))));
        let (local_open, is_open) = shutdown::channel();
        let computations = computations::ComputationThreads::new()?;
        let parts = NodeParts {
            agent: handle.clone(),
            server,
            threads: computations.handles(),
            shutdown: signal.clone(),
            admission: admission.clone(),
            accounts: accounts.clone().unwrap_or_default(),
            applications,
            events,
            clocks,
            rejoin,
        };
        let sessions = listeners::sessions(settings, parts)?;
        monitor.show(sessions.clone());
        serving.extend(spawn_background(settings, &sessions, &runtime));
        let local = open_local(settings, &sessions, &admission, is_open, &signal);
        let (local, unix) = runtime.block_on(local)?.unzip();
        serving.extend(local);
        let own = (&*name, program.socket.clone());
        let applications = LateSockets::open(settings, own, &sessions, &admission, &runtime)?;
        let (sender, stages) = mpsc::channel(STAGES);
        let ssh = Arc::new(OnceLock::new());
        let ssh_opener = SshOpener {
            settings: settings.clone(),
            reserved,
            sessions: sessions.clone(),
            admission,
            unfounded,
            ready,
            stages: sender,
            ssh: Arc::clone(&ssh),
            local_open,
            joining,
        };
        serving.push(runtime.spawn(boxed(ssh_opener.run(signal))));
        Ok(Self {
            agent: handle,
            #[cfg(test)]
            sessions,
            runtime,
            transport,
            computations,
            unix,
            stages,
            ssh,
            accounts,
            shutdown,
            serving,
            applications,
            stop,
            ended,
            close_peers,
            peers,
        })
    }

    /// Waits for the next startup stage, or until `interrupt` is ready. Returns the stage, or the
    /// output of `interrupt` as the inner error.
    ///
    /// # Errors
    /// If the node cannot serve.
    pub(crate) fn next_stage<T>(
        &mut self,
        interrupt: impl Future<Output = T>,
    ) -> anyhow::Result<Result<StartupStage, T>> {
        let Self { runtime, stages, .. } = self;
        let next = runtime.block_on(async {
            tokio::select! {
                stage = stages.recv() => Ok(stage),
                output = interrupt => Err(output),
            }
        });
        match next {
            Err(output) => Ok(Err(output)),
            Ok(Some(stage)) => stage.map(Ok),
            Ok(None) => {
                let ended = self.runtime.block_on(&mut self.ended);
                Err(self.ended_by_itself(ended))
            }
        }
    }

    /// Stops reporting stages. The node continues to start without a caller of `next_stage`.
    pub(crate) fn stop_reporting(&mut self) {
        self.stages.close();
    }

    /// Catches the signals that ask the process to stop, so that they no longer end it at once.
    ///
    /// # Errors
    /// If the signals cannot be caught.
    pub(crate) fn catch_signals(&self) -> std::io::Result<Signals> {
        let _in_runtime = self.runtime.enter();
        Signals::catch()
    }

    /// Returns the addresses that are open for clients.
    pub(crate) fn addresses(&self) -> Addresses {
        Addresses { ssh: self.ssh.get().copied(), unix: self.unix.clone() }
    }

    /// Returns the address of SSH, which is set when it opens.
    pub(crate) fn ssh_address(&self) -> Arc<OnceLock<SocketAddr>> {
        Arc::clone(&self.ssh)
    }

    /// Replaces the users who may log in by SSH.
    ///
    /// # Errors
    /// If a file with public keys cannot be read. Then the users stay as they were.
    pub(crate) fn replace_users(&self, users: &[User]) -> Result<(), UsersError> {
        if let Some(accounts) = &self.accounts {
            accounts.replace(users::accounts(users)?);
        }
        Ok(())
    }

    /// Waits until `interrupt` is ready, or until the agent fails.
    ///
    /// # Errors
    /// If the agent has ended on its own. Requests without a reply may or may not be in the log.
    pub(crate) fn wait<T>(&mut self, interrupt: impl Future<Output = T>) -> anyhow::Result<T> {
        let Self { runtime, ended, .. } = self;
        let ended = runtime.block_on(async {
            tokio::select! {
                output = interrupt => Ok(output),
                ended = ended => Err(ended),
            }
        });
        ended.map_err(|ended| self.ended_by_itself(ended))
    }

    /// Waits until `interrupt` is ready. An agent that has failed meanwhile keeps its reason for `stop`.
    ///
    /// # Errors
    /// If the cluster needs the node to start again.
    pub(crate) fn wait_for_resume(&mut self, interrupt: impl Future) -> anyhow::Result<()> {
        let mut interrupt = std::pin::pin!(interrupt);
        let Self { runtime, ended, .. } = self;
        let ended = runtime.block_on(async {
            tokio::select! {
                _ = &mut interrupt => None,
                ended = ended => Some(ended),
            }
        });
        let Some(ended) = ended else { return Ok(()) };
        if let Ok(Err(EngineError::Resume(_))) = ended {
            return Err(self.ended_by_itself(ended));
        }
        let (sender, receiver) = oneshot::channel();
        self.ended = receiver;
        drop(ended.map(|result| sender.send(result)));
        self.runtime.block_on(interrupt);
        Ok(())
    }

    /// Frees the addresses and the threads of a node that has ended, without waiting for the computations of its sessions.
    pub(crate) fn discard(self) {
        self.computations.shutdown_background();
    }

    /// Closes the sessions, and returns the reason why the agent has ended.
    fn ended_by_itself(
        &mut self,
        ended: Result<Result<(), EngineError>, oneshot::error::RecvError>,
    ) -> anyhow::Error {
        // All members may start again at once, and no client is served until they are back.
        let resumes = matches!(ended, Ok(Err(EngineError::Resume(_))));
        // The reply to a rejoin names the saved file, and may have a long way.
        self.finish_sessions(if resumes && !self.agent.is_rejoining() {
            Duration::from_millis(RESUME_FINISH_MS)
        } else {
            FINISH_TIMEOUT
        });
        match ended {
            Ok(Ok(())) => anyhow::anyhow!("the agent ended unexpectedly"),
            Ok(Err(error)) => {
                if let EngineError::Removed(_) | EngineError::Restart(_) | EngineError::Resume(_) =
                    error
                {
                    self.close_peers();
                }
                error.into()
            }
            Err(error) => anyhow::Error::new(error).context("the agent's thread has panicked"),
        }
    }

    /// Closes the connections to other members in an orderly way. Only a planned end does this:
    /// after a failure the connections are dropped, so that the other members notice the
    /// failure.
    fn close_peers(&mut self) {
        self.close_peers.request();
        let peers = &mut self.peers;
        let ended = self.runtime.block_on(async { timeout(FINISH_TIMEOUT, peers).await });
        if !matches!(ended, Ok(Ok(()))) {
            tracing::debug!("could not close all connections to members in time");
        }
    }

    /// Closes the sessions, and gives them time to send the replies that are ready.
    fn finish_sessions(&mut self, time: Duration) {
        self.shutdown.request();
        let serving = std::mem::take(&mut self.serving);
        let all = async {
            for task in serving {
                // The agent has failed already, so the result of a task no longer matters.
                drop(task.await);
            }
        };
        self.runtime.block_on(async { timeout(time, all).await.unwrap_or_default() });
    }

    /// Answers the pending requests, closes all sessions and the log, then closes the connections
    /// to other members.
    ///
    /// # Errors
    /// If a task or the agent has failed in the meantime.
    pub(crate) fn stop(self) -> anyhow::Result<()> {
        let Self {
            runtime,
            transport,
            computations,
            shutdown,
            serving,
            mut applications,
            stop,
            ended,
            close_peers,
            peers,
            ..
        } = self;
        shutdown.request();
        for task in serving {
            runtime.block_on(task)?;
        }
        runtime.block_on(applications.close_before_agent())?;
        // If the agent has ended already, sending fails, and `ended` has the reason.
        stop.send(()).ok();
        match runtime.block_on(ended).context("the agent's thread has panicked")? {
            // The next start of the process does what this one would have done.
            Ok(()) | Err(EngineError::Resume(_)) => {}
            Err(error) => return Err(error.into()),
        }
        close_peers.request();
        runtime.block_on(peers)?;
        runtime.block_on(applications.close_after_agent())?;
        drop(transport);
        // Computations of sessions that were closed may still run. Their results are not needed.
        computations.shutdown_background();
        Ok(())
    }
}
