//! A session of NETCONF. It moves bytes between the transport and the protocol, and carries out the steps
//! that the protocol asks for.

mod changes;
mod notifications;
pub(crate) mod probe;
mod push;
pub(super) mod relayed;
#[cfg(test)]
mod tests;

use super::end_reason::{SessionEndReason, write_all};
use crate::policy::startup::Save;
use crate::runtime::clock;
use crate::runtime::network::admission::MemoryAccount;
use crate::runtime::network::connection::{AuthenticatedClient, Connection, SessionRefusal};
use crate::service::events::subscription::Subscription;
use crate::service::publisher::dynamic::{DynamicSubscriptions, own_operation};
use crate::service::read::reads::ReadOptions;
use crate::service::relay::RelayKind;
use crate::service::write::candidate::{Extent, PrivateCandidate};
use crate::service::write::confirmation::Confirmation;
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use crate::service::{ClientSession, SessionService};
use quorate_cluster::agent::event::EndCause;
use quorate_model::base::ids::SessionId;
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::etag_revisions::ClientEtags;
use quorate_model::request::call::Call;
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::{Datastore, IdempotencyKey};
use quorate_model::state::read::Read;
use quorate_model::yang::print::print_all;
use quorate_model::yang::tree::Tree;
use quorate_protocols::limits::REPLY_CHUNK_BYTES;
use quorate_protocols::netconf::reply::{DataReply, Fill};
use quorate_protocols::netconf::session::{Closing, Session, SessionStep};
use quorate_protocols::push::messages::PushEncoding;
use smol_str::SmolStr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::task::yield_now;
use tokio::time::{Instant, timeout, timeout_at};

/// Bytes of the buffer for input from the client.
const INPUT_BYTES: usize = 64 << 10;

/// Serves one client until its session ends.
pub(super) async fn serve(
    service: &SessionService,
    connection: Connection,
) -> Result<EndCause, SessionRefusal> {
    serve_with(service, connection, ClientSession::new).await
}

/// Serves one client with the session that `create` returns.
async fn serve_with(
    service: &SessionService,
    connection: Connection,
    create: fn(&SessionService, AuthenticatedClient) -> ClientSession,
) -> Result<EndCause, SessionRefusal> {
    let Connection { peer, reader, writer, gone, mut stopped_reading, idle_timeout, .. } =
        connection;
    let idle_timeout = idle_timeout.into_iter().chain(service.limits().idle_timeout).min();
    let (session, stopped_reading) = (&create(service, peer), stopped_reading.as_mut());
    let conversation = move |id| {
        let machine = Session::new(Arc::clone(service.server()), session.counters());
        let (memory, read_at) = (session.memory(), clock::now());
        NetconfConnection {
            session,
            machine,
            id,
            reader,
            writer,
            stopped_reading,
            memory,
            read_at,
            idle_timeout,
            subscription: None,
            dynamic: DynamicSubscriptions::new(session, vec![PushEncoding::Xml], None),
            private: None,
            staged: ClientEtags::new(),
            confirmation: Confirmation::default(),
        }
        .run()
    };
    session.run(gone, conversation).await
}

/// An open session.
struct NetconfConnection<'a> {
    session: &'a ClientSession,
    machine: Session,
    id: SessionId,
    reader: Box<dyn AsyncRead + Unpin + Send>,
    writer: Box<dyn AsyncWrite + Unpin + Send>,
    stopped_reading: Pin<&'a mut (dyn Future<Output = ()> + Send)>,
    memory: MemoryAccount,
    /// The time of the last successful read from the client.
    read_at: Timestamp,
    idle_timeout: Option<Duration>,
    subscription: Option<Box<Subscription<'a>>>,
    dynamic: DynamicSubscriptions<'a>,
    /// `None` until it is first used.
    private: Option<Box<PrivateCandidate<'a>>>,
    /// The transaction ids in this session's edits of the candidate.
    staged: ClientEtags,
    confirmation: Confirmation,
}

/// The result of waiting for input.
enum InputOutcome {
    Bytes,
    End,
    /// There is no memory for the message that is being received.
    Refused,
    /// The subscription has something to send.
    Events,
    /// The dynamic subscriptions with these ids have.
    Updates(Vec<u32>),
}

impl NetconfConnection<'_> {
    async fn run(mut self) -> EndCause {
        let ending = match self.serve_requests().await {
            Ok(ending) | Err(ending) => ending,
        };
        if let SessionEndReason::Subscription(reason) = &ending {
            let (session, user) = (self.id.0, &*self.session.client().identity.user);
            tracing::warn!(
                session,
                user,
                %reason,
                "closing a session whose subscription has failed"
            );
        }
        // Written data may still be in a buffer of the transport.
        if let Err(error) = self.flush().await {
            tracing::debug!(
                session = self.id.0,
                %error,
                "could not send the last bytes of the session"
            );
        }
        tracing::debug!(session = self.id.0, reason = %ending, "closing the session");
        ending.cause()
    }

    async fn serve_requests(&mut self) -> Result<SessionEndReason, SessionEndReason> {
        let hello_deadline = Instant::now() + self.session.service().limits().hello_timeout;
        let hello = self.machine.opened(self.id);
        self.write(&hello).await?;
        let mut buffer = Vec::with_capacity(INPUT_BYTES);
        let mut input = InputOutcome::Bytes;
        loop {
            drop(self.session.take_copies());
            match self.machine.next_step() {
                SessionStep::Request { message_id, request, transaction } => {
                    let result =
                        self.submit_request(request, self.options(message_id, transaction)).await;
                    self.reply(result).await?;
                }
                SessionStep::ClusterRequest { message_id, request, transaction } => {
                    let options =
                        RequestOptions { save: Save::Yes, ..self.options(message_id, transaction) };
                    let result = self.session.cluster(request, options).await;
                    self.reply(result).await?;
                }
                SessionStep::Parse(message) => {
                    let running = self.session.service().running_to_share();
                    let parse = move || message.parse(&running);
                    let parsed = self.session.parse(parse, self.memory.reservation()).await;
                    self.machine.parsed(parsed);
                }
                SessionStep::Read(read) => match self.for_other_member() {
                    Some(request) => Box::pin(self.relay(request, RelayKind::Read)).await?,
                    None => self.read(read).await?,
                },
                SessionStep::Call(call) => match self.for_other_member() {
                    Some(request) => Box::pin(self.relay(request, RelayKind::Operation)).await?,
                    None => self.call(call).await?,
                },
                SessionStep::Subscribe(request) => Box::pin(self.subscribe(request)).await?,
                SessionStep::Prepare(operation) => Box::pin(self.prepare(operation)).await?,
                SessionStep::Send(bytes) => self.refuse_unparsed(&bytes).await?,
                SessionStep::Close(closing) => return Ok(ending_of(&closing)),
                SessionStep::Wait => {
                    if let InputOutcome::End = input {
                        return Ok(SessionEndReason::EndOfInput);
                    }
                    self.memory.set_usage(self.machine.held_bytes(), self.machine.has_message());
                    let before = clock::now();
                    input = self.wait_for_input(&mut buffer, hello_deadline).await?;
                    if let InputOutcome::Events = input {
                        Box::pin(self.notify()).await?;
                        continue;
                    }
                    if let InputOutcome::Updates(ids) = &input {
                        Box::pin(self.push(ids)).await?;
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
                    self.memory.set_usage(self.machine.held_bytes(), self.machine.has_message());
                    buffer.clear();
                }
            }
        }
    }

    fn options(&self, message_id: String, transaction: Option<IdempotencyKey>) -> RequestOptions {
        let scope = self.machine.scope();
        RequestOptions {
            // The standard operations never save. Our extensions do, for the commands `quorate cluster`.
            save: if scope.is_local { Save::Yes } else { Save::No },
            message_id,
            transaction,
            scope,
            conditions: Default::default(),
            memory: Some(self.memory.reservation()),
        }
    }

    async fn refuse(&mut self, error: RequestError) -> Result<(), SessionEndReason> {
        let reply = self.machine.answered(Err(vec![error]));
        self.write(&reply).await
    }

    async fn refuse_unparsed(&mut self, reply: &[u8]) -> Result<(), SessionEndReason> {
        if let Some((name, error)) = self.machine.take_refused() {
            let schema = self.session.schema();
            let name = name.as_str();
            let is_known = name == "action"
                || schema.names.rpcs.iter().any(|rpc| *schema.node(*rpc).name == *name);
            let is_read = matches!(name, "get" | "get-config" | "get-data" | "get-schema");

            let mark = (!is_read).then(|| self.session.failure_mark());
            self.session.log_failure(mark, if is_known { name } else { "message" }, &[error]);
        }
        self.write(reply).await
    }

    async fn reply(
        &mut self,
        result: Result<Accepted, NotAccepted>,
    ) -> Result<(), SessionEndReason> {
        if let Ok(Accepted { unapplied: Some(it), .. }) = &result {
            let (members, reason) = (it.members(), it.reason());
            self.machine.not_applied_by(&it.applications(), members.as_deref(), reason.as_deref());
        }
        if let Ok(Accepted { unchecked_by: Some(validators), .. }) = &result {
            self.machine.not_checked_by(validators);
        }
        let reply = match result {
            Ok(Accepted { is_provisional: true, .. }) => self.machine.answered_provisionally(),
            Ok(Accepted { output: Some(elements), .. }) => self.machine.output(&elements),
            Ok(_) => self.machine.answered(Ok(())),
            Err(NotAccepted::Errors(errors)) => self.machine.answered(Err(errors)),
            Err(NotAccepted::Unanswered) => return Err(SessionEndReason::AgentGone),
        };
        // If the client did not wait for the reply, its next request has already arrived, at least
        // in part.
        self.machine.message_begins(self.read_at);
        self.write(&reply).await
    }

    async fn read(&mut self, read: Read) -> Result<(), SessionEndReason> {
        let extent = if read.filter().is_none() { Extent::Full } else { Extent::Part };
        let private = match self
            .private_content(read.datastore() == Some(Datastore::Candidate), extent)
            .await
        {
            Ok(private) => private,
            Err(error) => return self.refuse(error).await,
        };
        let (consistency, scope) = (self.machine.consistency(), self.machine.scope());
        let options = ReadOptions {
            consistency,
            scope,
            private,
            etags: self.machine.take_txid().etags,
            ..ReadOptions::default()
        };
        let answer = tokio::select! {
            biased;
            answer = self.session.read(read, options) => answer,
            () = &mut self.stopped_reading => return Err(SessionEndReason::StoppedReading),
        };
        match answer {
            Ok(answer) => {
                // A slow reader must not keep the earlier revisions of that time in memory.
                drop(answer.cluster);
                self.machine.mark_incomplete(&answer.incomplete);
                if answer.is_stale {
                    self.machine.mark_stale();
                }
                if answer.is_partial {
                    self.machine.mark_partial();
                }
                self.machine.set_etag(answer.etag);
                let reply = self.machine.data(Ok(answer.output));
                self.stream(reply).await
            }
            Err(error) => self.refuse(error).await,
        }
    }

    /// Returns the member and the message of the open request, if another member must answer it.
    fn for_other_member(&mut self) -> Option<(SmolStr, Vec<u8>)> {
        self.machine.take_for_member().filter(|(member, _)| !self.session.is_on_member(member))
    }

    async fn relay(
        &mut self,
        (member, message): (SmolStr, Vec<u8>),
        kind: RelayKind,
    ) -> Result<(), SessionEndReason> {
        let relayed = tokio::select! {
            biased;
            relayed = self.session.relay(&member, message, kind) => relayed,
            () = &mut self.stopped_reading => return Err(SessionEndReason::StoppedReading),
        };
        let reply = match relayed {
            Ok(reply) => self.machine.relayed(&reply.bytes, reply.is_error),
            Err(error) => self.machine.answered(Err(vec![error])),
        };
        self.write(&reply).await
    }

    /// Executes an operation of the device. It is cancelled if the client goes.
    async fn call(&mut self, call: Call) -> Result<(), SessionEndReason> {
        if let Some(operation) = own_operation(self.session.service().server(), &call) {
            return Box::pin(self.operate(operation, call)).await;
        }
        let _reply = self.session.guard_reply();
        let (output, is_stale) = tokio::select! {
            biased;
            called = self.session.watch_staleness(Box::pin(self.session.call(call))) => called,
            () = &mut self.stopped_reading => return Err(SessionEndReason::StoppedReading),
        };
        if is_stale {
            self.machine.mark_stale();
        }
        let reply = match output {
            Ok(root) if root.is_empty() => self.machine.answered(Ok(())),
            Ok(root) => {
                let schema = Arc::clone(self.session.schema());
                let xml = self
                    .session
                    .work(move || print_all(&schema, &Tree { root, ..Tree::default() }))
                    .await;
                self.machine.called(&xml)
            }
            Err(error) => self.machine.answered(Err(vec![error])),
        };
        self.write(&reply).await?;
        self.flush().await
    }

    async fn stream(&mut self, mut reply: DataReply) -> Result<(), SessionEndReason> {
        let mut chunk = Vec::with_capacity(REPLY_CHUNK_BYTES.saturating_mul(2));
        if reply.fill(&mut chunk) == Fill::Done {
            return self.write(&chunk).await;
        }
        let mut reply = self.session.service().computations().with_deferred_drop(reply);
        loop {
            self.write(&chunk).await?;
            chunk.clear();
            // Let other sessions use this thread, even if the client reads everything immediately.
            yield_now().await;
            if reply.get_mut().fill(&mut chunk) == Fill::Done {
                return self.write(&chunk).await;
            }
        }
    }

    async fn wait_for_input(
        &mut self,
        buffer: &mut Vec<u8>,
        hello_deadline: Instant,
    ) -> Result<InputOutcome, SessionEndReason> {
        self.flush().await?;
        let hello_done = self.machine.hello_done();
        let idle_timeout = self
            .idle_timeout
            .filter(|_| self.subscription.is_none() && self.dynamic.first().is_none());
        let events = async {
            match &mut self.subscription {
                Some(subscription) => {
                    subscription.ready().await;
                    InputOutcome::Events
                }
                None => InputOutcome::Updates(self.dynamic.ready().await),
            }
        };
        let mut shutdown = self.session.service().shutdown();
        let reading = async {
            let read = self.reader.read_buf(buffer);
            match (hello_done, idle_timeout) {
                (false, _) => timeout_at(hello_deadline, read)
                    .await
                    .map_err(|_e| SessionEndReason::HelloTimeout),
                (true, Some(limit)) => {
                    timeout(limit, read).await.map_err(|_e| SessionEndReason::IdleTimeout)
                }
                (true, None) => Ok(read.await),
            }
        };
        let read = tokio::select! {
            () = self.memory.wait_until_refused() => return Ok(InputOutcome::Refused),
            read = reading => read??,
            outcome = events => return Ok(outcome),
            () = shutdown.requested() => return Err(SessionEndReason::Shutdown),
        };
        Ok(if read == 0 { InputOutcome::End } else { InputOutcome::Bytes })
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), SessionEndReason> {
        write_all(&mut self.writer, bytes, self.session.service().limits().write_stall_timeout)
            .await
    }

    async fn flush(&mut self) -> Result<(), SessionEndReason> {
        let flush = self.writer.flush();
        timeout(self.session.service().limits().write_stall_timeout, flush)
            .await
            .map_err(|_elapsed| SessionEndReason::WriteStall)?
            .map_err(SessionEndReason::Transport)
    }
}

fn ending_of(closing: &Closing) -> SessionEndReason {
    let cause = match closing {
        Closing::CloseSession => EndCause::Closed,
        Closing::Hello(_) => EndCause::BadHello,
        _ => EndCause::Failed,
    };
    SessionEndReason::Protocol(closing.to_string(), cause)
}
