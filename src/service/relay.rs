//! Requests for the state and the operations of another member (PROTOCOL E2). That member applies
//! the access rules, in a session of the same client.

use super::relay_progress::watch_on;
use super::{ClientSession, SessionService};
use crate::runtime::handle::AgentHandle;
use crate::runtime::network::connection::AuthenticatedClient;
use crate::runtime::network::login::Login;
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_cluster::agent::sharing::{RelayOrigin, ShareAnswer, ShareRequest};
use quorate_cluster::limits::RELAY_MS;
use quorate_cluster::replication::message::shared::{RelayedReply, RelayedRequest};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError, not_ready};
use quorate_model::state::view::Transport;
use std::time::Duration;
use tokio::time::timeout;

/// The longest wait for a reply. The agent reports a timeout earlier, unless it hangs.
const REPLY_TIMEOUT: Duration = Duration::from_millis(RELAY_MS + 5_000);

/// The kind of a relayed request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RelayKind {
    Read,
    /// An rpc or action. It gets an audit line, and may take effect even if its reply is lost.
    Operation,
}

/// The reply for a client, without framing.
pub(crate) struct RelayedMessage {
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_error: bool,
}

/// A request that another member has relayed to this one.
pub(crate) struct ArrivedRequest {
    /// A session of the client that has sent it. The agent of this member does not know it.
    pub(crate) session: ClientSession,
    pub(crate) message: Vec<u8>,
    pub(crate) reply_sender: ReplySender,
}

/// Sends a reply to the member that has relayed the request.
pub(crate) struct ReplySender {
    agent: AgentHandle,
    asker: RelayOrigin,
}

impl ClientSession {
    /// Returns whether this is the name of the member that serves the session.
    pub(crate) fn is_on_member(&self, name: &str) -> bool {
        self.service.cluster().node_name == name
    }

    /// Lets another member answer a message of the client.
    ///
    /// # Errors
    /// There is no reply. An operation was not executed, unless the error is
    /// `quorate:outcome-unknown`.
    pub(crate) async fn relay(
        &self,
        member: &str,
        message: Vec<u8>,
        kind: RelayKind,
    ) -> Result<RelayedMessage, RequestError> {
        let record = self.record("relay").on(member.to_owned());
        let record = match kind {
            RelayKind::Read => record,
            RelayKind::Operation => record.audited(),
        };

        let result = self.send_to_member(member, message, kind).await;
        match &result {
            Ok(reply) if reply.is_error => record.end("failed"),
            _ => record.finish(&result),
        }
        result
    }

    async fn send_to_member(
        &self,
        member: &str,
        message: Vec<u8>,
        kind: RelayKind,
    ) -> Result<RelayedMessage, RequestError> {
        self.check_login(None).await?;
        let _permit = self.admit_call()?;

        match self.progress().filter(|_| kind == RelayKind::Operation) {
            Some(progress) => Box::pin(watch_on(self, member, message, &progress)).await,
            None => self.exchange_with(member, message, kind).await,
        }
    }

    /// Returns the event that sends a message of this client to a member.
    pub(super) fn relay_event(
        &self,
        member: &str,
        message: Vec<u8>,
        kind: RelayKind,
    ) -> SessionEvent {
        let AuthenticatedClient { identity, source_host, admin, .. } = self.client.clone();
        let session = self.id();
        let is_read = kind == RelayKind::Read;
        let request = RelayedRequest { identity, admin, source_host, session, is_read, message };
        SessionEvent::Share(ShareRequest::Relay(member.into(), request))
    }

    /// Sends one message to a member, and returns its reply.
    pub(super) async fn exchange_with(
        &self,
        member: &str,
        message: Vec<u8>,
        kind: RelayKind,
    ) -> Result<RelayedMessage, RequestError> {
        let event = self.relay_event(member, message, kind);
        match timeout(REPLY_TIMEOUT, self.service.agent.request(event)).await.ok().flatten() {
            Some(Answer::Shared(ShareAnswer::Replied { bytes, is_error })) => {
                Ok(RelayedMessage { bytes, is_error })
            }
            Some(Answer::Errors(mut errors)) if !errors.is_empty() => Err(errors.remove(0)),
            Some(Answer::Refused(why)) => Err(not_ready(why)),
            _ if kind == RelayKind::Read => {
                Err(not_ready("this member has stopped working".to_owned()))
            }
            _ => Err(outcome_unknown("this member has stopped working")),
        }
    }
}

/// Returns the error for an operation whose reply is lost.
pub(super) fn outcome_unknown(reason: &str) -> RequestError {
    let message = format!("{reason}: the operation may have been executed");
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
        .tagged("quorate:outcome-unknown")
}

impl SessionService {
    /// Waits for the next request of another member. Returns `None` if there will be none any more.
    /// Only one task may call this, and a request is lost if the future is dropped.
    pub(crate) async fn next_relayed(&self) -> Option<ArrivedRequest> {
        let answer = self.agent.request(SessionEvent::Share(ShareRequest::NextRequest)).await?;
        let Answer::Shared(ShareAnswer::Relayed(asker, request)) = answer else { return None };
        let RelayedRequest { identity, admin, source_host, session: id, message, .. } = *request;

        let transport = if source_host.is_some() { Transport::Ssh } else { Transport::Unix };
        let client = AuthenticatedClient {
            identity,
            transport,
            source_host,
            admin,
            login: Login::default(),
        };
        let mut session = ClientSession::new(self, client);
        session.id_elsewhere = id;
        session.is_relayed = true;

        let reply_sender = ReplySender { agent: self.agent.clone(), asker };
        Some(ArrivedRequest { session, message, reply_sender })
    }
}

impl ReplySender {
    /// Sends the reply.
    pub(crate) async fn reply(self, message: RelayedMessage) {
        let RelayedMessage { bytes, is_error } = message;
        self.send(RelayedReply::Message { bytes, is_error }).await;
    }

    /// Says that the request was not carried out, because there are too many.
    pub(crate) async fn refuse(self) {
        self.send(RelayedReply::Busy).await;
    }

    async fn send(self, reply: RelayedReply) {
        // If the agent has ended, the other member notices the end of the connection.
        drop(self.agent.request(SessionEvent::Share(ShareRequest::Reply(self.asker, reply))).await);
    }
}
