//! An operation on another member, whose text the client sees while it runs.
//!
//! The asking member sends `Start`, and then `Next` until the reply comes. All are ordinary relayed
//! requests (PROTOCOL E2). So the operation runs at most once, and no single request lasts long.

use super::ClientSession;
use super::relay::{RelayKind, RelayedMessage, ReplySender, outcome_unknown};
use crate::app_host::progress::Progress;
use crate::limits::PROGRESS_POLL_MS;
use crate::runtime::random;
use crate::runtime::tasks::spawn;
use quorate_model::request::error::{RequestError, not_ready};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

/// The beginning of our messages. No message of NETCONF has it.
const MARK: &[u8] = b"\0watched";

const POLL: Duration = Duration::from_millis(PROGRESS_POLL_MS);

/// The time without a `Next` after which the asking member counts as gone.
const ABANDONED: Duration = Duration::from_millis(2 * PROGRESS_POLL_MS);

/// The random name of an operation.
pub(crate) type Ticket = [u8; 16];

/// A message between members. They may run different releases, so the order is fixed.
#[derive(Serialize, Deserialize)]
pub(crate) enum WatchedMessage {
    /// Begins the operation in this request of the client.
    Start(Ticket, #[serde(with = "serde_bytes")] Vec<u8>),
    /// Asks for more text. The last answer is the reply for the client, without our mark.
    Next(Ticket),
    Cancel(Ticket),
    /// The answer while the operation is running. It can be empty.
    Text(String),
    /// The answer if the member does not have this operation.
    Gone,
}

impl WatchedMessage {
    /// Returns `None` for a message of another kind.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(MARK)?).ok()
    }

    fn encode(&self) -> Vec<u8> {
        postcard::serialize_with_flavor(self, MARK.to_vec()).unwrap_or_default()
    }

    /// Sends this message as the answer to a request.
    pub(crate) async fn answer(&self, sender: ReplySender) {
        sender.reply(RelayedMessage { bytes: self.encode(), is_error: false }).await;
    }
}

/// Cancels the operation when it is dropped, unless that has ended.
struct Cancellation<'a> {
    session: &'a ClientSession,
    member: &'a str,
    ticket: Option<Ticket>,
}

impl Drop for Cancellation<'_> {
    fn drop(&mut self) {
        let Some(ticket) = self.ticket else { return };
        let message = WatchedMessage::Cancel(ticket).encode();
        let event = self.session.relay_event(self.member, message, RelayKind::Read);

        // If this is lost, the other member stops because no `Next` comes.
        let agent = self.session.service.agent.clone();
        drop(spawn(async move { agent.request(event).await }));
    }
}

/// Lets a member carry out an operation, and adds its text to `progress`. Dropping the future
/// cancels the operation.
pub(super) async fn watch_on(
    session: &ClientSession,
    member: &str,
    message: Vec<u8>,
    progress: &Progress,
) -> Result<RelayedMessage, RequestError> {
    let ticket = random::bytes().map_err(|error| not_ready(error.to_string()))?;
    let mut cancellation = Cancellation { session, member, ticket: Some(ticket) };

    let start = WatchedMessage::Start(ticket, message).encode();
    let started = session.exchange_with(member, start, RelayKind::Operation).await?;
    if WatchedMessage::decode(&started.bytes).is_none() {
        // The member has refused the request.
        cancellation.ticket = None;
        return Ok(started);
    }

    loop {
        let next = WatchedMessage::Next(ticket).encode();
        let answer = session.exchange_with(member, next, RelayKind::Read).await;
        let answer = answer.map_err(|error| outcome_unknown(&error.message))?;

        match WatchedMessage::decode(&answer.bytes) {
            Some(WatchedMessage::Text(text)) => progress.add(&text),
            Some(_) => return Err(outcome_unknown(&format!("{member} has stopped waiting"))),
            None => {
                cancellation.ticket = None;
                return Ok(answer);
            }
        }
    }
}

/// Runs the `operation` of another member's client, and answers each `Next` in `requests`.
/// Their end cancels the operation.
pub(crate) async fn serve_watched(
    session: &ClientSession,
    operation: impl Future<Output = RelayedMessage>,
    requests: mpsc::Receiver<ReplySender>,
) {
    let progress = Arc::default();
    session.report_to(&progress);

    let (done, reply) = oneshot::channel();
    let running = async {
        drop(done.send(operation.await));
        std::future::pending().await
    };
    tokio::select! {
        () = running => {}
        () = answer_requests(&progress, reply, requests) => {}
    }
}

/// Answers with text until the reply is sent, or nobody asks any more.
async fn answer_requests(
    progress: &Progress,
    mut reply: oneshot::Receiver<RelayedMessage>,
    mut requests: mpsc::Receiver<ReplySender>,
) {
    while let Ok(Some(sender)) = timeout(ABANDONED, requests.recv()).await {
        // The text comes first, so none is left when the reply goes out.
        tokio::select! {
            biased;
            _ = requests.recv() => return WatchedMessage::Gone.answer(sender).await,
            () = progress.arrived() => {}
            Ok(reply) = &mut reply => return sender.reply(reply).await,
            () = sleep(POLL) => {}
        }
        WatchedMessage::Text(progress.take()).answer(sender).await;
    }
}
