//! A NETCONF session as a pure state machine. It converts received bytes into typed requests, and
//! answers into bytes to send.
//!
//! `frontend::netconf` calls `next_step` in a loop and carries out the returned step. On
//! `SessionStep::Wait`, it reads from the transport if `wants_input` returns true. At the end of
//! the transport, it continues until `next_step` returns `SessionStep::Wait`, and then closes the
//! session.

use super::arrival::Arrival;
use super::framing::{BlockBuffer, Decoder, Encoder, Framing, FramingError};
use super::hello::{self, ClientHello, HelloError};
use super::reply::{self, DataReply};
use super::rpc::{self, NotRpc, Operation, PreparedOperation, Rpc, RpcAttributes};
use super::txid::TxidOptions;
use crate::limits::{HELLO_BYTES_MAX, MESSAGE_BYTES_MAX, READ_AHEAD_BYTES, REQUESTS_IN_FLIGHT_MAX};
use quorate_model::base::ids::SessionId;
use quorate_model::base::limits::SHORT_MESSAGE_BYTES;
use quorate_model::base::time::Timestamp;
use quorate_model::request::call::Call;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::notification::Subscribe;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::operations::{ClusterRequest, IdempotencyKey, Request, ViewScope};
use quorate_model::state::operational::cluster;
use quorate_model::state::read::{Consistency, Read, ReadResult};
use quorate_model::state::server::Server;
use quorate_model::state::view::{Counters, count};
use quorate_model::yang::tree::Tree;
use std::collections::VecDeque;
use std::sync::Arc;

/// A NETCONF session from its first byte to its last.
///
/// Invariant: at most one request waits for its answer (`open_rpc`). Until then, no other message is
/// processed.
pub struct Session {
    server: Arc<Server>,
    counters: Arc<Counters>,
    decoder: Decoder,
    encoder: Encoder,
    /// True if the `<hello>` of the server was returned.
    opened: bool,
    /// The framing that follows from the `<hello>` of the client. `None` until it is received.
    client_framing: Option<Framing>,
    has_private_candidate: bool,
    /// Received messages that have not been processed.
    received: VecDeque<BlockBuffer>,
    received_bytes: usize,
    /// A long message that was parsed on another thread.
    parsed: Option<Parsed>,
    /// Set if no more input can be processed. Earlier messages are still processed.
    input_end: Option<Closing>,
    open_rpc: Option<OpenRpc>,
    /// The arrival times of the next message.
    arrival: Arrival,
    closing: Option<Closing>,
    /// The operation and the error of the last `SessionStep::Send`.
    refused: Option<Box<(smol_str::SmolStr, RequestError)>>,
}

/// The request that waits for its answer.
struct OpenRpc {
    attributes: RpcAttributes,
    closes: bool,
}

/// The next action of the shell.
#[derive(Debug)]
pub enum SessionStep {
    /// Pass the request to the agent, then call `answered`.
    Request { message_id: String, request: Request, transaction: Option<IdempotencyKey> },
    /// Pass an operation of the module `quorate-cluster` to the agent, then call `answered` or
    /// `output`.
    ClusterRequest {
        message_id: String,
        request: ClusterRequest,
        transaction: Option<IdempotencyKey>,
    },
    /// Parse this long message on another thread, then call `parsed`.
    Parse(LongMessage),
    /// Compute the answer of the read, pass it to `data`, then write the complete reply.
    Read(Read),
    /// Let an application execute the operation, then call `answered` or `called`.
    Call(Call),
    /// Begin the subscription, then call `answered`.
    Subscribe(Subscribe),
    /// Carry out the operation, then call `answered` or `called`.
    Prepare(PreparedOperation),
    /// Send these bytes.
    Send(Vec<u8>),
    /// Close the transport. All earlier replies have been sent.
    Close(Closing),
    /// Wait for input, or for the answer to the open request.
    Wait,
}

/// A message that takes long to parse.
pub struct LongMessage {
    message: BlockBuffer,
    server: Arc<Server>,
}

/// The parsed form of a long message.
pub struct Parsed(Result<Rpc, NotRpc>);

impl LongMessage {
    /// Parses the message. Any thread may call this. The time is proportional to the length.
    pub fn parse(self, running: &Tree) -> Parsed {
        let Server { schema, features, .. } = &*self.server;
        Parsed(rpc::parse_sharing_with(
            &self.message.into_bytes(),
            schema,
            *features,
            Some(running),
        ))
    }
}

impl std::fmt::Debug for LongMessage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LongMessage").field("bytes", &self.message.len()).finish_non_exhaustive()
    }
}

/// The reason why the session ends.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Closing {
    #[error("the client closed the session")]
    CloseSession,
    #[error("{0}")]
    Hello(#[from] HelloError),
    #[error("{0}")]
    Framing(#[from] FramingError),
    /// There is no memory for a message. Its message-id is not known, so it gets no reply.
    #[error("there is too little memory for a message that is being received")]
    NoMemory,
    /// A client with base:1.0 sent an invalid message. NETCONF 1.0 has no error for this.
    #[error("a message is not an rpc: {0}")]
    Malformed(String),
}

impl Session {
    /// Returns a session for a connected transport and an authenticated user.
    pub fn new(server: Arc<Server>, counters: Arc<Counters>) -> Self {
        Self {
            server,
            counters,
            decoder: Decoder::new(HELLO_BYTES_MAX),
            encoder: Encoder::new(Framing::EndOfMessage),
            opened: false,
            client_framing: None,
            has_private_candidate: false,
            received: VecDeque::new(),
            received_bytes: 0,
            parsed: None,
            input_end: None,
            open_rpc: None,
            arrival: Arrival::default(),
            closing: None,
            refused: None,
        }
    }

    /// Records that the next message began to arrive at this time.
    pub fn message_begins(&mut self, at: Timestamp) {
        self.arrival = Arrival::new(at);
    }

    /// Records that input arrived at this time: the next message begins, or more of it has come.
    pub fn input_came(&mut self, at: Timestamp) {
        if self.held_bytes() == 0 {
            self.message_begins(at);
        } else {
            self.arrival.goes_on(at);
        }
    }

    /// Opens the session after the agent has accepted it. Returns the `<hello>` of the server,
    /// which must be sent (RFC 6241, 8.1).
    pub fn opened(&mut self, session: SessionId) -> Vec<u8> {
        self.opened = true;
        count(&self.server.statistics.in_sessions);
        let hello = hello::server_hello(&self.server.capabilities, session);
        let mut encoder = Encoder::new(Framing::EndOfMessage);
        encoder.message(&hello)
    }

    /// Returns whether both sides have sent their `<hello>`.
    pub fn hello_done(&self) -> bool {
        self.opened && self.client_framing.is_some()
    }

    /// Returns whether the session accepts more input. The number and size of the messages that
    /// wait to be processed are limited.
    pub(crate) fn wants_input(&self) -> bool {
        self.closing.is_none()
            && self.input_end.is_none()
            && self.received.len() < REQUESTS_IN_FLIGHT_MAX
            && self.received_bytes < READ_AHEAD_BYTES
    }

    /// Processes received bytes.
    pub fn received(&mut self, bytes: &[u8]) {
        if self.input_end.is_none() {
            self.decoder.push(bytes);
            self.take_messages();
        }
    }

    /// Returns the size of the received messages that have not been processed, in bytes.
    pub fn held_bytes(&self) -> usize {
        self.received_bytes.saturating_add(self.decoder.unfinished_bytes())
    }

    /// Returns whether a complete message waits to be processed.
    pub fn has_message(&self) -> bool {
        !self.received.is_empty()
    }

    /// Refuses the unfinished message, because there is no memory for it, and drops the rest of it
    /// when it arrives. Returns the reply. If the message-id is not known, the next step closes the
    /// session. `exceeded` is the limit in bytes, if the message exceeds it by itself.
    pub fn refuse_message(&mut self, exceeded: Option<usize>) -> Vec<u8> {
        let attributes = rpc::attributes_at_start(&self.decoder.refuse_message());
        if !self.hello_done() || attributes.message_id().is_none() {
            self.closing = Some(Closing::NoMemory);
            return Vec::new();
        }
        self.count(|counters| &counters.in_rpcs);
        let message = if let Some(bytes_max) = exceeded {
            format!(
                "the message is longer than {bytes_max} bytes, which is all that received-mib and \
                 memory-mib allow this user: send it in smaller parts, or raise them"
            )
        } else {
            "there is too little memory for all messages that clients send at the same time, and the \
             messages of this user have used the most for the longest time: send the message again \
             later, or in smaller parts, or raise received-mib and memory-mib".to_owned()
        };
        let error = RequestError::new(ErrorType::Transport, ErrorTag::TooBig, message);
        self.errors(&attributes, &[error])
    }

    /// Returns the next action of the shell.
    pub fn next_step(&mut self) -> SessionStep {
        if let Some(closing) = &self.closing {
            return SessionStep::Close(closing.clone());
        }
        if self.open_rpc.is_some() {
            return SessionStep::Wait;
        }
        if let Some(Parsed(parsed)) = self.parsed.take() {
            return self.message(parsed);
        }
        if let Some(message) = self.opened.then(|| self.received.pop_front()).flatten() {
            self.received_bytes = self.received_bytes.saturating_sub(message.len());
            self.take_messages();
            if message.len() > SHORT_MESSAGE_BYTES {
                return SessionStep::Parse(LongMessage {
                    message,
                    server: Arc::clone(&self.server),
                });
            }
            let message = message.into_bytes();
            return self.message(rpc::parse(&message, &self.server.schema, self.server.features));
        }
        let Some(closing) = self.input_end.clone() else { return SessionStep::Wait };
        self.closing = Some(closing.clone());
        match closing {
            Closing::Framing(error @ FramingError::TooBig { .. }) if self.hello_done() => {
                let error =
                    RequestError::new(ErrorType::Transport, ErrorTag::TooBig, error.to_string());
                self.refusal(&RpcAttributes::default(), error)
            }
            Closing::CloseSession
            | Closing::Hello(_)
            | Closing::Framing(_)
            | Closing::NoMemory
            | Closing::Malformed(_) => SessionStep::Close(closing),
        }
    }

    /// Processes the answer of the agent to `SessionStep::Request`. Returns the reply, which must be
    /// sent.
    pub fn answered(&mut self, outcome: Result<(), Vec<RequestError>>) -> Vec<u8> {
        let Some(open_rpc) = self.open_rpc.take() else { return Vec::new() };
        match outcome {
            Ok(()) => {
                if open_rpc.closes {
                    self.closing = Some(Closing::CloseSession);
                }
                self.encoder.message(&reply::ok(&open_rpc.attributes))
            }
            Err(errors) => self.errors(&open_rpc.attributes, &errors),
        }
    }

    /// Returns the consistency that the client requests for the open read.
    pub fn consistency(&self) -> Option<Consistency> {
        self.open_rpc.as_ref().and_then(|open_rpc| open_rpc.attributes.consistency())
    }

    /// Returns whether the client has asked for a candidate of its own.
    pub fn has_private_candidate(&self) -> bool {
        self.has_private_candidate
    }

    /// Returns the marks of the configuration in the open request.
    pub fn export_marks(&self) -> ExportMarks {
        let marks = self.open_rpc.as_ref().and_then(|open_rpc| open_rpc.attributes.marks.clone());
        marks.unwrap_or(ExportMarks::NONE)
    }

    /// Takes the transaction ids of the open request.
    pub fn take_txid(&mut self) -> TxidOptions {
        self.open_rpc
            .as_mut()
            .map(|open_rpc| std::mem::take(&mut open_rpc.attributes.txid))
            .unwrap_or_default()
    }

    /// Gives a transaction id to the `<ok>` or `<data>` that answers the open request.
    pub fn set_etag(&mut self, etag: Option<String>) {
        if let Some(open_rpc) = &mut self.open_rpc {
            open_rpc.attributes.etag = etag;
        }
    }

    /// Returns the part of the configuration that the open request is for.
    pub fn scope(&self) -> ViewScope {
        self.open_rpc.as_ref().map(|open_rpc| open_rpc.attributes.view_scope()).unwrap_or_default()
    }

    /// Takes the message of the open request, if it is for the state or an operation of a named member.
    pub fn take_for_member(&mut self) -> Option<(smol_str::SmolStr, Vec<u8>)> {
        let attributes = &mut self.open_rpc.as_mut()?.attributes;
        attributes.for_member.take().and_then(|it| Some((attributes.view_scope().member?, it)))
    }

    /// Processes the reply that another member has made for the open request. Returns it with its framing.
    pub fn relayed(&mut self, reply: &[u8], is_error: bool) -> Vec<u8> {
        self.open_rpc = None;
        if is_error {
            self.count(|counters| &counters.out_rpc_errors);
        }
        self.encoder.message(reply)
    }

    /// Returns the reply to a change that only this member has made, provisionally.
    pub fn answered_provisionally(&mut self) -> Vec<u8> {
        self.open_rpc
            .iter_mut()
            .for_each(|open_rpc| open_rpc.attributes.add_own("provisional", "true"));
        self.answered(Ok(()))
    }

    /// Lets the reply to the open request say that these applications have not applied its change.
    pub fn not_applied_by(
        &mut self,
        applications: &str,
        members: Option<&str>,
        reason: Option<&str>,
    ) {
        if let Some(OpenRpc { attributes, .. }) = &mut self.open_rpc {
            attributes.add_own("applied", "false");
            attributes.add_own("application", applications);
            if let Some(members) = members {
                attributes.add_own("member", members);
            }
            if let Some(reason) = reason {
                attributes.add_own("reason", reason);
            }
        }
    }

    /// Lets it say that these validators have not checked its change.
    pub fn not_checked_by(&mut self, validators: &str) {
        if let Some(OpenRpc { attributes, .. }) = &mut self.open_rpc {
            attributes.add_own("unchecked-by", validators);
        }
    }

    /// Processes the output of the agent for `SessionStep::ClusterRequest`. `elements` contains names
    /// and texts. Returns the reply, which must be sent.
    pub fn output(&mut self, elements: &[(&'static str, String)]) -> Vec<u8> {
        let Some(open_rpc) = self.open_rpc.take() else { return Vec::new() };
        self.encoder.message(&reply::output(&open_rpc.attributes, cluster::NAMESPACE, elements))
    }

    /// Processes the output for `SessionStep::Call`. Returns the reply, which must be sent.
    pub fn called(&mut self, xml: &[u8]) -> Vec<u8> {
        let Some(open_rpc) = self.open_rpc.take() else { return Vec::new() };
        self.encoder.message(&reply::with_content(&open_rpc.attributes, xml))
    }

    /// Appends a notification with its framing to `out`.
    pub fn notification(&mut self, message: &[u8], out: &mut Vec<u8>) {
        self.count(|counters| &counters.out_notifications);
        self.encoder.append(message, out);
        self.encoder.end(out);
    }

    /// Appends a chunk of a notification. `notification` appends its last one.
    pub fn notification_chunk(&mut self, chunk: &[u8], out: &mut Vec<u8>) {
        self.encoder.append(chunk, out);
    }

    /// Lets the reply to the open read say that the state at these paths is missing.
    pub fn mark_incomplete(&mut self, paths: &[String]) {
        if let Some(open_rpc) = self.open_rpc.as_mut().filter(|_| !paths.is_empty()) {
            open_rpc.attributes.add_own("incomplete", &paths.join(" "));
        }
    }

    /// Lets the reply to the open read say that its data may lack acknowledged changes.
    pub fn mark_stale(&mut self) {
        if let Some(open_rpc) = &mut self.open_rpc {
            open_rpc.attributes.add_own("stale", "true");
        }
    }

    /// Lets the reply to the open read say that access rules may hide data from its user.
    pub fn mark_partial(&mut self) {
        if let Some(open_rpc) = &mut self.open_rpc {
            open_rpc.attributes.mark_partial();
        }
    }

    /// Passes the result of `SessionStep::Parse` to the session. The next step processes it.
    pub fn parsed(&mut self, parsed: Parsed) {
        self.parsed = Some(parsed);
    }

    /// Returns the reply with the result of a read.
    pub fn data(&mut self, result: ReadResult) -> DataReply {
        let attributes =
            self.open_rpc.take().map(|open_rpc| open_rpc.attributes).unwrap_or_default();
        match result {
            Ok(output) => {
                DataReply::new(self.encoder.clone(), &attributes, output, &self.server.schema)
            }
            Err(error) => DataReply::complete(self.errors(&attributes, &[error])),
        }
    }

    /// Takes complete messages from the decoder, up to the limit of waiting messages.
    fn take_messages(&mut self) {
        while self.wants_input() {
            match self.decoder.next_buffer() {
                Ok(Some(message)) if self.client_framing.is_none() => {
                    self.client_hello(&message.into_bytes())
                }
                Ok(Some(message)) => {
                    self.received_bytes = self.received_bytes.saturating_add(message.len());
                    self.received.push_back(message);
                }
                Ok(None) => return,
                Err(error) => {
                    if self.client_framing.is_none() {
                        count(&self.server.statistics.in_bad_hellos);
                    }
                    self.input_end = Some(error.into());
                }
            }
        }
    }

    /// Processes the `<hello>` of the client. It changes the framing for both directions, because
    /// the server has sent nothing but its own `<hello>` until then.
    fn client_hello(&mut self, message: &[u8]) {
        match hello::read_client_hello(message) {
            Ok(ClientHello { framing, wants_private_candidate }) => {
                self.has_private_candidate =
                    wants_private_candidate && self.server.features.candidate;
                self.client_framing = Some(framing);
                self.decoder.set_framing(framing);
                self.decoder.set_limit(MESSAGE_BYTES_MAX);
                self.encoder = Encoder::new(framing);
            }
            Err(error) => {
                count(&self.server.statistics.in_bad_hellos);
                self.input_end = Some(error.into());
            }
        }
    }

    fn message(&mut self, parsed: Result<Rpc, NotRpc>) -> SessionStep {
        let rpc = match parsed {
            Ok(rpc) => rpc,
            Err(not_rpc) => return self.not_rpc(not_rpc),
        };
        let message_id = rpc.attributes.message_id().map(str::to_owned);
        let correct = message_id.is_some();
        self.count(|counters| if correct { &counters.in_rpcs } else { &counters.in_bad_rpcs });
        let attributes = rpc.attributes;
        match rpc.operation {
            Ok(Operation::Request(request)) => {
                let closes = request == Request::CloseSession;
                let transaction = attributes.client_name(self.arrival);
                self.open_rpc = Some(OpenRpc { attributes, closes });
                SessionStep::Request {
                    message_id: message_id.unwrap_or_default(),
                    request,
                    transaction,
                }
            }
            Ok(Operation::Cluster(request)) => {
                let transaction = attributes.client_name(self.arrival);
                self.open_rpc = Some(OpenRpc { attributes, closes: false });
                let message_id = message_id.unwrap_or_default();
                SessionStep::ClusterRequest { message_id, request, transaction }
            }
            Ok(Operation::Read(read)) => {
                self.open_rpc = Some(OpenRpc { attributes, closes: false });
                SessionStep::Read(read)
            }
            Ok(Operation::Call(call)) => {
                self.open_rpc = Some(OpenRpc { attributes, closes: false });
                SessionStep::Call(call)
            }
            Ok(Operation::Subscribe(request)) => {
                self.open_rpc = Some(OpenRpc { attributes, closes: false });
                SessionStep::Subscribe(request)
            }
            Ok(Operation::Prepared(operation)) => {
                self.open_rpc = Some(OpenRpc { attributes, closes: false });
                SessionStep::Prepare(operation)
            }
            Err(error) => self.refusal(&attributes, error),
        }
    }

    fn not_rpc(&mut self, message: NotRpc) -> SessionStep {
        self.count(|counters| &counters.in_bad_rpcs);
        match self.client_framing {
            Some(Framing::Chunked) => {
                let error =
                    RequestError::new(ErrorType::Rpc, ErrorTag::MalformedMessage, message.reason);
                self.refusal(&message.attributes, error)
            }
            Some(Framing::EndOfMessage) | None => {
                let closing = Closing::Malformed(message.reason);
                self.closing = Some(closing.clone());
                SessionStep::Close(closing)
            }
        }
    }

    fn refusal(&mut self, attributes: &RpcAttributes, error: RequestError) -> SessionStep {
        let reply = self.errors(attributes, std::slice::from_ref(&error));
        self.refused = Some(Box::new((attributes.refused_operation.clone(), error)));
        SessionStep::Send(reply)
    }

    /// Returns the operation, as the client has written it, and the error of a `SessionStep::Send`.
    pub fn take_refused(&mut self) -> Option<(smol_str::SmolStr, RequestError)> {
        self.refused.take().map(|refused| *refused)
    }

    fn errors(&mut self, attributes: &RpcAttributes, errors: &[RequestError]) -> Vec<u8> {
        self.count(|counters| &counters.out_rpc_errors);
        self.encoder.message(&reply::errors(attributes, errors, &self.server.schema))
    }

    /// Increments a counter of this session and of all sessions.
    fn count(&self, counter: impl Fn(&Counters) -> &std::sync::atomic::AtomicU32) {
        count(counter(&self.counters));
        count(counter(&self.server.statistics.counters));
    }
}

#[cfg(test)]
mod tests;
