//! The task of one session. It moves bytes between the transport and the NETCONF protocol, and
//! sends the requests to the agent.

mod access;
mod as_user;
mod before;
pub(crate) mod device;
mod ending;
mod get_changes;
mod history;
pub(crate) mod shell;
mod subscription;

use super::applications::registry::Registry;
use super::clock;
use super::computations::{Computations, FilterError};
use super::device::Device;
use super::doors::{AdmissionControl, MemoryAccount};
use super::events::EventStream;
use super::handle::AgentHandle;
use super::service::{AuthenticatedClient, Connection, Service, SessionRefusal};
use super::shutdown::Shutdown;
use crate::agent::event::{Answer, EndCause, SessionEvent};
use crate::base::ids::SessionKey;
use crate::base::limits::{
    DRAIN_TIMEOUT_S, REPLY_CHUNK_BYTES, SESSION_END_TIMEOUT_S, WRITE_STALL_TIMEOUT_S,
};
use crate::base::time::Timestamp;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::passwords::PasswordLeafs;
use crate::management::read::{Consistency, Read};
use crate::management::request::{ClientName, ClusterRequest, Request};
use crate::management::server::Server;
use crate::management::view::Counters;
use crate::nacm::rights::Rights;
use crate::netconf::reply::{DataReply, Fill};
use crate::netconf::session::{Session, SessionStep};
use access::{SessionAccess, SharedAccess};
use as_user::ClientAnswer;
use ending::Ending;
use shell::{ShellSession, Streams};
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use subscription::SessionSubscription;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout, timeout_at};

/// Bytes of the buffer for input from the client.
const INPUT_BYTES: usize = 64 << 10;

/// The times that sessions wait for their clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionLimits {
    /// From the start of the session until the hello of the client.
    pub(crate) hello_timeout: Duration,
    /// From a reply until the next input of the client. `None` means no limit.
    pub(crate) idle_timeout: Option<Duration>,
    /// The time that a write can take without any progress.
    pub(crate) write_stall_timeout: Duration,
    pub(crate) reads: ReadPolicy,
}

/// The behavior of reads on a node that may be behind the cluster (PROTOCOL M2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReadPolicy {
    /// The time that a read waits for a read lease or a confirmed read index.
    pub(crate) wait: Duration,
    pub(crate) without_lease: MinorityReads,
    /// The default for clients that do not state how new the data must be.
    pub(crate) consistency: Consistency,
}

/// The behavior of a node without contact to the majority when a client reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MinorityReads {
    Deny,
    /// The node answers with its own data, which may be old.
    Allow,
}

impl SessionLimits {
    /// Returns the limits of the configuration, in seconds. An idle timeout of 0 means no limit.
    pub(crate) fn new(hello_timeout_s: u64, idle_timeout_s: u64, reads: ReadPolicy) -> Self {
        Self {
            reads,
            hello_timeout: Duration::from_secs(hello_timeout_s),
            idle_timeout: (idle_timeout_s > 0).then(|| Duration::from_secs(idle_timeout_s)),
            write_stall_timeout: Duration::from_secs(WRITE_STALL_TIMEOUT_S),
        }
    }
}

/// Serves sessions over any transport.
#[derive(Clone)]
pub(crate) struct SessionService {
    agent: AgentHandle,
    server: Arc<Server>,
    limits: SessionLimits,
    computations: Computations,
    shutdown: Shutdown,
    admission: AdmissionControl,
    passwords: Arc<PasswordLeafs>,
    access: Arc<SharedAccess>,
    applications: Registry,
    device: Device,
    events: EventStream,
}

impl SessionService {
    /// Creates the service for sessions with this agent. After the shutdown signal, each session
    /// answers the requests that it has received, and ends.
    pub(crate) fn new(
        agent: AgentHandle,
        server: Arc<Server>,
        limits: SessionLimits,
        computations: Computations,
        shutdown: Shutdown,
    ) -> Self {
        Self {
            passwords: Arc::new(PasswordLeafs::of(&server.schema)),
            access: Arc::default(),
            events: EventStream::default(),
            device: Device::new(Arc::clone(&server.schema), computations.clone()),
            applications: Registry::new(mpsc::channel(1).0, []),
            agent,
            server,
            limits,
            computations,
            shutdown,
            admission: AdmissionControl::default(),
        }
    }

    /// Returns the threads for long computations.
    pub(super) fn computations(&self) -> &Computations {
        &self.computations
    }

    /// Returns the service with a limit for the memory of received data. All connections of
    /// `admission` share this limit.
    pub(crate) fn limited_by(self, admission: AdmissionControl) -> Self {
        Self { admission, ..self }
    }

    /// Returns the service with the applications of this node.
    pub(crate) fn with_applications(self, applications: Registry) -> Self {
        let shown = applications.clone();
        self.server.applications.get_or_init(|| Box::new(move || shown.shown()));
        Self { applications, ..self }
    }

    /// Completes when the node stops and the time to answer open requests is over.
    async fn drained(&self) {
        self.shutdown.clone().requested().await;
        tokio::time::sleep(Duration::from_secs(DRAIN_TIMEOUT_S)).await;
    }

    /// Reports the end of a session to the agent. Waits until the locks of the session are released
    /// and its unconfirmed commit is rolled back.
    pub(crate) async fn end(
        &self,
        client: &AuthenticatedClient,
        session: SessionKey,
        cause: EndCause,
    ) {
        let killed_by = if let EndCause::Killed(by) = cause { by } else { None };
        self.events.tell(client.session(session.id).end(cause.reason(), killed_by));
        let ended = self.agent.ask(SessionEvent::Ended(session));
        match timeout(Duration::from_secs(SESSION_END_TIMEOUT_S), ended).await {
            Ok(Some(_)) => tracing::debug!(session = session.id.0, ?cause, "session ended"),
            Ok(None) => tracing::debug!(session = session.id.0, "the agent has already ended"),
            Err(_) => tracing::warn!(
                session = session.id.0,
                "the locks of an ended session stay until the cluster answers again"
            ),
        }
    }
}

impl Service for SessionService {
    async fn serve(&self, connection: Connection) -> Result<EndCause, SessionRefusal> {
        let Connection { peer, reader, writer, gone, mut stopped_reading, shell, .. } = connection;
        let counters = Arc::new(Counters::default());
        // Subscribe before the session is open, so that no event about it is missed.
        let mut ends = self.agent.ends();
        let key = self.open(&peer, Arc::clone(&counters)).await.map_err(SessionRefusal)?;
        let (session, user) = (key.id.0, peer.identity.user.as_str());
        tracing::debug!(session, user, source = peer.source_host, "session opened");
        let conversation = async {
            if let Some(request) = shell {
                let session =
                    ShellSession::run(self, &peer, key, Streams { reader, writer }, request);
                return tokio::select! {
                    cause = Box::pin(session) => cause,
                    () = &mut stopped_reading => EndCause::Dropped,
                };
            }
            let conversation = Conversation {
                sessions: self,
                access: SessionAccess::new(self, &peer),
                machine: Session::new(Arc::clone(&self.server), counters),
                key,
                user: Arc::from(&*peer.identity.user),
                reader,
                writer,
                stopped_reading: stopped_reading.as_mut(),
                memory: self.admission.account(peer.owner()),
                read_at: clock::now(),
                subscription: None,
            };
            conversation.run().await
        };
        // The first of these events ends the session. Nothing more is written after it, so a reply
        // can stay incomplete.
        let cause = tokio::select! {
            biased;
            cause = ends.wait_for(key.id) => cause,
            () = gone => EndCause::Dropped,
            () = self.drained() => EndCause::Shutdown,
            cause = caught(conversation) => cause.unwrap_or_else(|| {
                tracing::error!(session, "closed a session because of a panic, the node continues");
                EndCause::Failed
            }),
        };
        if cause.is_abnormal() {
            self.server.statistics.session_dropped();
        }
        self.end(&peer, key, cause).await;
        Ok(cause)
    }
}

/// Returns the output of `future`, or `None` if it panicked.
async fn caught<T>(future: impl Future<Output = T>) -> Option<T> {
    let mut future = pin!(future);
    // The future is not used any more after a panic.
    poll_fn(|context| match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context))) {
        Ok(Poll::Pending) => Poll::Pending,
        Ok(Poll::Ready(output)) => Poll::Ready(Some(output)),
        Err(_) => Poll::Ready(None),
    })
    .await
}

/// An open session.
struct Conversation<'a> {
    sessions: &'a SessionService,
    access: SessionAccess<'a>,
    machine: Session,
    key: SessionKey,
    user: Arc<str>,
    reader: Box<dyn AsyncRead + Unpin + Send>,
    writer: Box<dyn AsyncWrite + Unpin + Send>,
    stopped_reading: Pin<&'a mut (dyn Future<Output = ()> + Send)>,
    memory: MemoryAccount,
    /// The time of the last successful read from the client.
    read_at: Timestamp,
    subscription: Option<Box<SessionSubscription>>,
}

/// The result of waiting for input.
enum InputOutcome {
    Bytes,
    End,
    /// There is no memory for the message that is being received.
    Refused,
    /// The subscription has something to send.
    Events,
}

impl Conversation<'_> {
    async fn run(mut self) -> EndCause {
        let ending = match self.serve_requests().await {
            Ok(ending) | Err(ending) => ending,
        };
        if let Ending::Subscription(reason) = &ending {
            let (session, user) = (self.key.id.0, &*self.user);
            tracing::warn!(
                session,
                user,
                reason,
                "closing a session whose subscription has failed"
            );
        }
        // Written data may still be in a buffer of the transport.
        if let Err(error) = self.flush().await {
            tracing::debug!(
                session = self.key.id.0,
                %error,
                "could not send the last bytes of the session"
            );
        }
        tracing::debug!(session = self.key.id.0, reason = %ending, "closing the session");
        ending.cause()
    }

    async fn serve_requests(&mut self) -> Result<Ending, Ending> {
        let hello_deadline = Instant::now() + self.sessions.limits.hello_timeout;
        let hello = self.machine.opened(self.key.id);
        self.write(&hello).await?;
        let mut buffer = Vec::with_capacity(INPUT_BYTES);
        let mut input = InputOutcome::Bytes;
        loop {
            match self.machine.next_step() {
                SessionStep::Ask { message_id, request, transaction } => {
                    self.ask_about_data(message_id, request, transaction).await?;
                }
                SessionStep::AskCluster { message_id, request, transaction } => {
                    self.ask_about_cluster(message_id, request, transaction).await?;
                }
                SessionStep::Parse(message) => {
                    let computations = &self.sessions.computations;
                    let parsed = computations.parse(&self.user, message, self.memory.reservation());
                    let parsed = parsed.await;
                    self.machine.parsed(parsed);
                }
                SessionStep::Read(read) => self.read(read).await?,
                SessionStep::Call(call) => self.call(call).await?,
                SessionStep::Subscribe(request) => Box::pin(self.subscribe(request)).await?,
                SessionStep::Send(bytes) => self.write(&bytes).await?,
                SessionStep::Close(closing) => return Ok(Ending::Machine(closing)),
                SessionStep::Wait => {
                    if let InputOutcome::End = input {
                        return Ok(Ending::EndOfInput);
                    }
                    self.memory.hold(self.machine.held_bytes(), self.machine.has_message());
                    let before = clock::now();
                    input = self.wait_for_input(&mut buffer, hello_deadline).await?;
                    if let InputOutcome::Events = input {
                        Box::pin(self.notify()).await?;
                        continue;
                    }
                    let now = clock::now();
                    // Input that was there without a wait may have arrived long ago, while this
                    // session wrote a reply.
                    let came = if now.ms_since(before) > 1 { now } else { self.read_at };
                    self.machine.input_came(came);
                    self.read_at = now;
                    if let InputOutcome::Refused = input {
                        let reply = self.machine.refuse_message(self.memory.exceeded_limit());
                        self.write(&reply).await?;
                        continue;
                    }
                    self.machine.received(&buffer);
                    self.memory.hold(self.machine.held_bytes(), self.machine.has_message());
                    buffer.clear();
                }
            }
        }
    }

    /// Sends a request about data to the agent, without passwords in clear text.
    async fn ask_about_data(
        &mut self,
        message_id: String,
        request: Request,
        transaction: Option<ClientName>,
    ) -> Result<(), Ending> {
        let rights = match self.access.begin_request(&request).await {
            Ok(rights) => rights,
            Err(error) => return self.refuse(error).await,
        };
        let (session, scope) = (self.key, self.machine.scope());
        match self.sessions.hash_passwords(&self.user, request).await {
            Ok(request) => {
                self.ask(
                    SessionEvent::Request { session, message_id, request, transaction, scope },
                    rights,
                )
                .await
            }
            Err(error) => self.refuse(error).await,
        }
    }

    async fn ask_about_cluster(
        &mut self,
        message_id: String,
        request: ClusterRequest,
        transaction: Option<ClientName>,
    ) -> Result<(), Ending> {
        let (rights, fresh) = match self.access.begin_cluster(&request).await {
            Ok(begun) => begun,
            Err(error) => return self.refuse(error).await,
        };
        let (session, scope) = (self.key, self.machine.scope());
        self.ask(
            SessionEvent::Cluster { session, message_id, request, transaction, scope, fresh },
            rights,
        )
        .await
    }

    async fn refuse(&mut self, error: RequestError) -> Result<(), Ending> {
        let errors = vec![error];
        self.access.note(&errors);
        let reply = self.machine.answered(Err(errors));
        self.write(&reply).await
    }

    /// Sends a request to the agent, and its answer to the client, as far as `rights` permit.
    async fn ask(
        &mut self,
        event: SessionEvent,
        rights: Option<Arc<Rights>>,
    ) -> Result<(), Ending> {
        let memory = Some(self.memory.reservation());
        let ClientAnswer { answer, unapplied } =
            self.sessions.ask(&self.access, event, rights, memory).await;
        if let Some(applications) = unapplied {
            self.machine.not_applied_by(&applications);
        }
        let reply = match answer {
            Some(Answer::Ok) => self.machine.answered(Ok(())),
            Some(Answer::Provisional) => self.machine.answered_provisionally(),
            Some(Answer::Output(elements)) => self.machine.output(&elements),
            Some(Answer::Errors(errors)) => self.machine.answered(Err(errors)),
            Some(
                Answer::Refused(_)
                | Answer::Opened(_)
                | Answer::Admitted(_)
                | Answer::Permit(_)
                | Answer::Earlier(..),
            )
            | None => {
                return Err(Ending::AgentGone);
            }
        };
        // If the client did not wait for the reply, its next request has already arrived, at least
        // in part.
        self.machine.message_begins(self.read_at);
        self.write(&reply).await
    }

    async fn read(&mut self, read: Read) -> Result<(), Ending> {
        let (consistency, scope) = (self.machine.consistency(), self.machine.scope());
        let reading = match self.sessions.reading(&mut self.access, read, consistency, scope).await
        {
            Ok(reading) => reading,
            Err(error) => return self.refuse(error).await,
        };
        let answer = tokio::select! {
            biased;
            answer = self.sessions.answer(&self.user, reading) => answer,
            () = &mut self.stopped_reading => return Err(Ending::StoppedReading),
        };
        match answer {
            Ok(answer) => {
                self.machine.lacks(&answer.incomplete);
                let reply = self.machine.data(Ok(answer.output));
                self.stream(reply).await
            }
            Err(error) => self.refuse(error).await,
        }
    }

    async fn stream(&mut self, mut reply: DataReply) -> Result<(), Ending> {
        let mut piece = Vec::with_capacity(REPLY_CHUNK_BYTES.saturating_mul(2));
        if reply.fill(&mut piece) == Fill::Done {
            return self.write(&piece).await;
        }
        let mut reply = self.sessions.computations.with_deferred_drop(reply);
        loop {
            self.write(&piece).await?;
            piece.clear();
            // Let other sessions use this thread, even if the client reads everything immediately.
            yield_now().await;
            if reply.get_mut().fill(&mut piece) == Fill::Done {
                return self.write(&piece).await;
            }
        }
    }

    async fn wait_for_input(
        &mut self,
        buffer: &mut Vec<u8>,
        hello_deadline: Instant,
    ) -> Result<InputOutcome, Ending> {
        self.flush().await?;
        let hello_done = self.machine.hello_done();
        let idle_timeout =
            self.sessions.limits.idle_timeout.filter(|_| self.subscription.is_none());
        let events = async {
            match &mut self.subscription {
                Some(subscription) => subscription.ready().await,
                None => std::future::pending().await,
            }
        };
        let mut shutdown = self.sessions.shutdown.clone();
        let reading = async {
            let read = self.reader.read_buf(buffer);
            match (hello_done, idle_timeout) {
                (false, _) => {
                    timeout_at(hello_deadline, read).await.map_err(|_e| Ending::HelloTimeout)
                }
                (true, Some(limit)) => timeout(limit, read).await.map_err(|_e| Ending::IdleTimeout),
                (true, None) => Ok(read.await),
            }
        };
        let read = tokio::select! {
            () = self.memory.refused() => return Ok(InputOutcome::Refused),
            read = reading => read??,
            () = events => return Ok(InputOutcome::Events),
            () = shutdown.requested() => return Err(Ending::Shutdown),
        };
        Ok(if read == 0 { InputOutcome::End } else { InputOutcome::Bytes })
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), Ending> {
        write_all(&mut self.writer, bytes, self.sessions.limits.write_stall_timeout).await
    }

    async fn flush(&mut self) -> Result<(), Ending> {
        let flush = self.writer.flush();
        timeout(self.sessions.limits.write_stall_timeout, flush)
            .await
            .map_err(|_elapsed| Ending::WriteStall)?
            .map_err(Ending::Transport)
    }
}

/// Writes everything. The client can read as slowly as it wants, but it must not stop for `limit`.
async fn write_all(
    writer: &mut (impl AsyncWrite + Unpin),
    mut rest: &[u8],
    limit: Duration,
) -> Result<(), Ending> {
    while !rest.is_empty() {
        let written =
            timeout(limit, writer.write(rest)).await.map_err(|_elapsed| Ending::WriteStall)??;
        rest = rest.get(written..).filter(|_| written > 0).ok_or(Ending::WriteStall)?;
    }
    Ok(())
}

fn filter_failed(why: FilterError) -> RequestError {
    let (app_tag, message) = match why {
        FilterError::Budget(budget) => (
            "quorate:filter-too-costly",
            format!(
                "the filter takes more than {} ms of processor time: select list entries by their \
                 keys, or select whole subtrees",
                budget.as_millis()
            ),
        ),
        FilterError::Clock(limit) => (
            "quorate:filter-too-costly",
            format!(
                "the machine is busy, and the filter did not finish within {} s: select list \
                 entries by their keys, or select whole subtrees",
                limit.as_secs()
            ),
        ),
        FilterError::QueueFull => (
            "quorate:queue-full",
            "too many costly filters of this user are waiting: try again later".to_owned(),
        ),
    };
    RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message).tagged(app_tag)
}

/// Returns the error for an operation that the node cannot carry out in its current phase.
fn not_ready(why: String) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, why)
        .tagged("quorate:not-ready")
}

#[cfg(test)]
mod tests;
