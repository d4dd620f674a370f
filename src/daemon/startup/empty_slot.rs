//! `quorate cluster init` on a card whose partner does not answer (PROTOCOL P6).
//!
//! A card has no agent while it looks for its cluster. In that time, this module serves the local
//! socket: it takes `cluster-init`, and answers all other requests with the reason for the wait.

use super::listeners;
use super::member::MembershipSetup;
use crate::daemon::configuration::value::UnixListen;
use crate::limits::{COMMAND_WAIT_S, HELLO_TIMEOUT_S};
use crate::peer::discovery::search::{ClusterSearch, SearchResult};
use crate::peer::read_credentials;
use crate::runtime::clock;
use crate::runtime::handle::AgentHandle;
use crate::runtime::network::admission::LimitedService;
use crate::runtime::network::connection::{Connection, Service, SessionRefusal};
use crate::runtime::shutdown::{self, Shutdown, ShutdownSender};
use crate::runtime::tasks::boxed;
use crate::transport::unix::UnixServer;
use quorate_cluster::agent::event::EndCause;
use quorate_cluster::storage::Disk;
use quorate_model::base::ids::SessionId;
use quorate_model::base::limits::SHORT_MESSAGE_BYTES;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{ClusterRequest, Request};
use quorate_model::state::server::{Features, Server};
use quorate_model::state::view::NodePhase;
use quorate_protocols::netconf::hello::capabilities;
use quorate_protocols::netconf::session::{Session, SessionStep};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const ADVICE: &str = "If this chassis is new and its other slot is empty, run \
                      `quorate cluster init --name NAME`";
const PARTNER_ADVICE: &str = "If this lasts, run `quorate cluster status` on the other card";
const SESSION_TIMEOUT: Duration = Duration::from_secs(HELLO_TIMEOUT_S);
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(COMMAND_WAIT_S);
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_PAUSE: Duration = Duration::from_millis(10);

/// The local socket of a card without a cluster.
pub(super) struct InitSocket {
    commands: mpsc::Receiver<InitCommand>,
    reason: watch::Sender<String>,
    shutdown: ShutdownSender,
    serving: JoinHandle<()>,
}

/// A `cluster-init` whose client waits for the reply.
pub(in crate::daemon) struct InitCommand {
    pub(super) name: String,
    socket: PathBuf,
    user: String,
    session: Box<Session>,
    writer: Box<dyn AsyncWrite + Unpin + Send>,
}

#[derive(Clone)]
struct InitService {
    server: Arc<Server>,
    socket: PathBuf,
    commands: mpsc::Sender<InitCommand>,
    reason: watch::Receiver<String>,
    shutdown: Shutdown,
}

impl InitSocket {
    /// Opens the socket, if this node is a card of a pair.
    pub(super) fn open(setup: &MembershipSetup<'_>) -> anyhow::Result<Option<Self>> {
        let settings = setup.settings;
        let (UnixListen::At(path), true) = (&settings.unix.path, settings.cluster.is_pair()) else {
            return Ok(None);
        };

        let (sender, commands) = mpsc::channel(1);
        let (shutdown, signal) = shutdown::channel();
        let reason = watch::Sender::new(format!("it has had no answer yet. {ADVICE}"));
        let service = InitService {
            server: server(setup)?,
            socket: path.clone(),
            commands: sender,
            reason: reason.subscribe(),
            shutdown: signal.clone(),
        };

        let admission = listeners::admission(settings);
        let service = LimitedService::new(service, admission.clone());
        let opened = UnixServer::open(path, settings.unix.mode.0, service, admission);
        let socket = setup.runtime.block_on(opened)?;
        let serving = setup.runtime.spawn(boxed(socket.serve(signal)));
        Ok(Some(Self { commands, reason, shutdown, serving }))
    }

    /// Runs the search until it ends, or until an operator lets this card found the cluster.
    pub(super) async fn search(
        &mut self,
        search: &ClusterSearch<'_>,
        mut report: impl FnMut(String),
    ) -> anyhow::Result<(SearchResult, Option<InitCommand>)> {
        loop {
            let explain = |reason: String| {
                let reason = format!("{reason}. {ADVICE}");
                self.reason.send_replace(reason.clone());
                report(reason);
            };
            let command = tokio::select! {
                biased;
                Some(command) = self.commands.recv() => command,
                found = Box::pin(search.run(explain)) => return Ok((found?, None)),
            };

            match Box::pin(search.ensure_partner_absent()).await {
                Ok(found) => return Ok((found, Some(command))),
                Err(why) => command.reply(Err(failure(format!("{why:#}")))).await,
            }
        }
    }

    /// Tells clients why the partner has not admitted this card.
    pub(super) fn show(&self, reason: &str) {
        self.reason.send_replace(format!("{reason}. {PARTNER_ADVICE}"));
    }

    /// Removes the socket, so that the agent can open its own.
    pub(super) async fn close(self) -> anyhow::Result<()> {
        self.shutdown.request();
        Ok(self.serving.await?)
    }
}

impl InitCommand {
    /// Replies when the cluster would outlast a crash, and the next command finds the agent.
    pub(super) async fn reply_when_founded(self, agent: AgentHandle, disk: Arc<dyn Disk>) {
        let socket = self.socket.clone();
        let is_founded = || {
            let view = agent.view();
            (view.is_open || view.cluster.phase == NodePhase::Unconfigured)
                && matches!(read_credentials(&*disk), Ok(Some(_)))
                && socket.exists()
        };
        let founded = async {
            while !is_founded() {
                sleep(POLL_PAUSE).await;
            }
        };

        // Without a reply, the client reports that the outcome is in the log.
        if timeout(FOUNDING_TIMEOUT, founded).await.is_ok() && disk.sync_directory().is_ok() {
            tracing::info!(user = self.user.as_str(), "founded the cluster without the other card");
            self.reply(Ok(())).await;
        }
    }

    async fn reply(mut self, outcome: Result<(), RequestError>) {
        let reply = self.session.answered(outcome.map_err(|error| vec![error]));

        // The client may have left.
        drop(timeout(REPLY_TIMEOUT, self.writer.write_all(&reply)).await);
    }
}

impl InitService {
    /// Answers requests until the session ends, or has a `cluster-init` that may be tried.
    async fn converse(&self, connection: Connection) -> io::Result<()> {
        let Connection { peer, mut reader, mut writer, .. } = connection;
        let mut session = Box::new(Session::new(Arc::clone(&self.server), Arc::default()));
        writer.write_all(&session.opened(SessionId(1))).await?;

        let name = loop {
            let outcome = match session.next_step() {
                SessionStep::ClusterRequest {
                    request: ClusterRequest::Init { name, address },
                    ..
                } => match (peer.identity.recovery, address.is_empty()) {
                    (true, true) => break name,
                    (true, false) => Err(failure("the setting seeds has the address of this card")),
                    (false, _) => Err(denied()),
                },
                SessionStep::Request { request: Request::CloseSession, .. } => Ok(()),
                SessionStep::Send(reply) => {
                    writer.write_all(&reply).await?;
                    continue;
                }
                SessionStep::Wait if session.held_bytes() <= SHORT_MESSAGE_BYTES => {
                    let mut input = Vec::with_capacity(SHORT_MESSAGE_BYTES);
                    if reader.read_buf(&mut input).await? == 0 {
                        return Ok(());
                    }
                    session.received(&input);
                    continue;
                }
                SessionStep::Wait | SessionStep::Parse(_) | SessionStep::Close(_) => return Ok(()),
                _ => Err(self.not_ready()),
            };
            writer.write_all(&session.answered(outcome.map_err(|error| vec![error]))).await?;
        };

        let user = peer.identity.user.to_string();
        let command = InitCommand { name, socket: self.socket.clone(), user, session, writer };
        // If the search has ended meanwhile, so does this session.
        drop(self.commands.send(command).await);
        Ok(())
    }

    fn not_ready(&self) -> RequestError {
        let message = format!("this card waits for its partner: {}", *self.reason.borrow());
        RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, message)
            .tagged("quorate:not-ready")
    }
}

impl Service for InitService {
    async fn serve(&self, connection: Connection) -> Result<EndCause, SessionRefusal> {
        let mut shutdown = self.shutdown.clone();
        let conversation = timeout(SESSION_TIMEOUT, Box::pin(self.converse(connection)));
        tokio::select! {
            _ = conversation => Ok(EndCause::Closed),
            () = shutdown.requested() => Ok(EndCause::Shutdown),
        }
    }
}

/// Returns a server that parses the usual requests, so that they get the reason for the wait.
fn server(setup: &MembershipSetup<'_>) -> anyhow::Result<Arc<Server>> {
    let features = Features {
        dialect: Default::default(),
        yang_push: setup.settings.yang_push,
        candidate: true,
        startup: false,
        restconf: false,
        url: false,
        writable_running: true,
    };
    let capabilities = capabilities(setup.schema, features);
    let streams = setup.settings.streams_in(setup.schema)?;
    Ok(Server::new(Arc::clone(setup.schema), features, capabilities, streams, clock::wall()))
}

fn failure(message: impl Into<String>) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::OperationFailed, message)
}

fn denied() -> RequestError {
    let message = "only root and the account of the agent may do this";
    RequestError::new(ErrorType::Protocol, ErrorTag::AccessDenied, message)
}
