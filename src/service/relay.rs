//! Requests for the state and the operations of another member (PROTOCOL E2). That member applies the
//! access rules, in a session of the same client.

use super::{ClientSession, SessionService, not_ready};
use crate::agent::event::{Answer, SessionEvent};
use crate::agent::sharing::{Asker, ShareAnswer, ShareRequest};
use crate::base::limits::RELAY_MS;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::view::Transport;
use crate::replication::shared::{RelayedReply, RelayedRequest};
use crate::runtime::connection::AuthenticatedClient;
use crate::runtime::handle::AgentHandle;
use std::time::Duration;
use tokio::time::timeout;

/// The time after which a session gives up by itself, because its agent has not said that the time is over.
const PATIENCE: Duration = Duration::from_millis(RELAY_MS + 5_000);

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
    pub(crate) way_back: WayBack,
}

/// The way of a reply to the member that has relayed the request.
pub(crate) struct WayBack {
    agent: AgentHandle,
    asker: Asker,
}

impl ClientSession {
    /// Returns whether this is the name of the member that serves the session.
    pub(crate) fn is_on_member(&self, name: &str) -> bool {
        self.service.cluster().node_name == name
    }

    /// Lets another member answer a message of the client.
    ///
    /// # Errors
    /// There is no reply. An operation was not executed, unless the error is `quorate:outcome-unknown`.
    pub(crate) async fn relay(
        &self,
        member: &str,
        message: Vec<u8>,
        is_read: bool,
    ) -> Result<RelayedMessage, RequestError> {
        let record = self.record("relay").on(member.to_owned());
        let record = if is_read { record } else { record.audited() };

        let result = self.ask_member(member, message, is_read).await;
        match &result {
            Ok(reply) if reply.is_error => record.end("failed"),
            _ => record.finish(&result),
        }
        result
    }

    async fn ask_member(
        &self,
        member: &str,
        message: Vec<u8>,
        is_read: bool,
    ) -> Result<RelayedMessage, RequestError> {
        self.check_login("").await?;
        let admit = || self.service.device.admit_call(&self.user);
        let _place = (!self.is_recovery()).then(admit).transpose()?;
        let AuthenticatedClient { identity, source_host, admin, .. } = self.client.clone();
        let session = self.id();
        let request = RelayedRequest { identity, admin, source_host, session, is_read, message };
        let event = SessionEvent::Share(ShareRequest::Relay(member.into(), request));
        match timeout(PATIENCE, self.service.agent.ask(event)).await.ok().flatten() {
            Some(Answer::Shared(ShareAnswer::Replied { bytes, is_error })) => {
                Ok(RelayedMessage { bytes, is_error })
            }
            Some(Answer::Errors(mut errors)) if !errors.is_empty() => Err(errors.remove(0)),
            Some(Answer::Refused(why)) => Err(not_ready(why)),
            _ if is_read => Err(not_ready("this member has stopped working".to_owned())),
            _ => {
                let message =
                    "this member has stopped working: the operation may have been executed";
                Err(RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
                    .tagged("quorate:outcome-unknown"))
            }
        }
    }
}

impl SessionService {
    /// Waits for the next request of another member. Returns `None` if there will be none any more. Only
    /// one task may call this, and a request is lost if the future is dropped.
    pub(crate) async fn next_relayed(&self) -> Option<ArrivedRequest> {
        let answer = self.agent.ask(SessionEvent::Share(ShareRequest::NextRequest)).await?;
        let Answer::Shared(ShareAnswer::Asked(asker, request)) = answer else { return None };
        let RelayedRequest { identity, admin, source_host, session: id, message, .. } = *request;
        let transport = if source_host.is_some() { Transport::Ssh } else { Transport::Unix };
        let client = AuthenticatedClient {
            identity,
            transport,
            source_host,
            admin,
            login: Default::default(),
        };
        let mut session = ClientSession::new(self, client);
        session.id_elsewhere = id;
        session.is_relayed = true;
        Some(ArrivedRequest {
            session,
            message,
            way_back: WayBack { agent: self.agent.clone(), asker },
        })
    }
}

impl WayBack {
    /// Sends the reply.
    pub(crate) async fn reply(self, RelayedMessage { bytes, is_error }: RelayedMessage) {
        self.send(RelayedReply::Message { bytes, is_error }).await;
    }

    /// Says that the request was not carried out, because there are too many.
    pub(crate) async fn refuse(self) {
        self.send(RelayedReply::Busy).await;
    }

    async fn send(self, reply: RelayedReply) {
        // If the agent has ended, the other member notices the end of the connection.
        drop(self.agent.ask(SessionEvent::Share(ShareRequest::Reply(self.asker, reply))).await);
    }
}
