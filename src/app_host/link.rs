//! The link to one connected application: sends it requests, and hands out their responses.

use super::delivery::record::ApplicationRecord;
use super::output::QueuedMessage;
use super::progress::Progress;
use crate::app_protocol::message::{self, ResponseChunk};
use crate::app_protocol::state::loss::StateLoss;
use crate::limits::{REPLY_TRANSPORT_MS, REPLY_WAIT_S};
use crate::runtime::computations::fair_queue::QueuePermit;
use crate::runtime::lock;
use quorate_model::api::hook::CallId;
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Tree;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

/// The chunks of one response that wait for their receiver. Then the connection is not read.
const CHUNKS_WAITING: usize = 2;

/// A handle to one connected application.
#[derive(Clone)]
pub(crate) struct ApplicationLink(Arc<LinkState>);

struct LinkState {
    name: String,
    record: Arc<ApplicationRecord>,
    outbox: mpsc::Sender<QueuedMessage>,
    responses: Mutex<Responses>,
    /// The oldest one comes first. The application is working on it.
    open_changes: watch::Sender<VecDeque<OpenChange>>,
    /// The last subscription of which the application was told, if it follows subscribers.
    last_announced: watch::Sender<Option<u64>>,
    /// The nodes whose invalid state has been logged.
    logged_losses: Mutex<BTreeSet<Option<NodeId>>>,
}

#[derive(Default)]
struct Responses {
    last_id: u64,
    /// The receivers of the responses, by the id of their request.
    expected: BTreeMap<u64, mpsc::Sender<ResponseChunk>>,
    /// The permits of cancelled requests that the application has not answered, by their id.
    cancelled: BTreeMap<u64, Arc<QueuePermit>>,
    /// The calls whose clients may not have their reply yet. Each sender ends when it is written.
    replies: BTreeMap<u64, watch::Receiver<()>>,
    /// The open calls whose clients show their progress.
    watched: BTreeMap<u64, Arc<Progress>>,
    is_closed: bool,
}

/// A request with a change that the application has not answered.
#[derive(Clone)]
pub(crate) struct OpenChange {
    pub(crate) id: u64,
    /// The call of the agent. `None` for a `commit`.
    pub(crate) validation: Option<CallId>,
    /// The configuration before and after the change.
    pub(crate) before_after: [Tree; 2],
}

/// A request to an application, whose response has not ended. Dropping it sends `cancel`.
pub(crate) struct PendingRequest {
    link: ApplicationLink,
    id: u64,
    /// The line of the request, until it is sent.
    unsent: Option<Vec<u8>>,
    is_cancellable: bool,
    permit: Option<Arc<QueuePermit>>,
    chunks: mpsc::Receiver<ResponseChunk>,
}

/// The connection has ended, or must end.
pub(crate) struct Disconnected;

impl ApplicationLink {
    pub(crate) fn new(
        name: &str,
        record: Arc<ApplicationRecord>,
        outbox: mpsc::Sender<QueuedMessage>,
    ) -> Self {
        let (name, responses, open_changes) =
            (name.to_owned(), Mutex::default(), watch::Sender::default());
        let last_announced = watch::Sender::default();
        Self(Arc::new(LinkState {
            name,
            record,
            outbox,
            responses,
            open_changes,
            last_announced,
            logged_losses: Mutex::default(),
        }))
    }

    /// Returns the name of the application.
    pub(crate) fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns a request, which is sent at the first call of `PendingRequest::next`. `params` is a JSON
    /// object.
    pub(crate) fn request(&self, method: &'static str, params: String) -> PendingRequest {
        let mut pending = self.expect_response();
        pending.unsent = Some(message::request(pending.id, method, &params));
        pending
    }

    /// Waits until the connection has ended.
    pub(crate) async fn closed(&self) {
        self.0.outbox.closed().await;
    }

    pub(crate) fn set_announced_subscription(&self, number: u64) {
        self.0.last_announced.send_replace(Some(number));
    }

    /// Waits until the messages about all subscriptions up to this one are on their way.
    pub(crate) async fn await_announced_subscription(&self, number: u64) {
        drop(
            self.0
                .last_announced
                .subscribe()
                .wait_for(|last_announced| last_announced.is_none_or(|last| last >= number))
                .await,
        );
    }

    /// Records the reply that a client will get for the call with this id.
    pub(crate) fn track_reply(&self, id: u64, reply: watch::Receiver<()>) {
        let replies = &mut lock(&self.0.responses).replies;
        replies.retain(|_, reply| reply.has_changed().is_ok());
        replies.insert(id, reply);
    }

    /// Waits until that reply has left, or its client is gone.
    ///
    /// # Errors
    /// The application has not got or not answered this request.
    pub(crate) async fn await_reply(&self, id: u64) -> Result<(), RequestError> {
        let reply = {
            let responses = lock(&self.0.responses);
            if id > responses.last_id || responses.expected.contains_key(&id) {
                return Err(message::invalid("question must be the id of a call that is answered"));
            }
            responses.replies.get(&id).cloned()
        };

        if let Some(mut reply) = reply {
            // A client that does not read must not keep a device from its reset.
            drop(timeout(Duration::from_secs(REPLY_WAIT_S), reply.changed()).await);
        }
        sleep(Duration::from_millis(REPLY_TRANSPORT_MS)).await;
        Ok(())
    }

    /// Counts a missed deadline, for operators.
    pub(crate) fn count_missed_deadline(&self) {
        self.0.record.count_missed_deadline();
    }

    /// Records the last error, for operators.
    pub(crate) fn set_last_error(&self, text: &str) {
        self.0.record.set_last_error(text);
    }

    /// Records that a part of a push, or of the answer to the read `question`, was left out.
    /// Hardware repeats its faults, so the log and the application get only the first one of each node.
    pub(super) fn report_loss(
        &self,
        schema: &Schema,
        loss: &StateLoss,
        question: Option<(u64, &str)>,
    ) {
        self.set_last_error(&loss.reason());

        for (node, reason) in &loss.faults {
            if !lock(&self.0.logged_losses).insert(*node) {
                continue;
            }

            tracing::warn!(application = self.name(), reason, "left out invalid state");
            let own_path = node.map(|node| schema.path_names(node)).unwrap_or_default();
            let params = match question {
                Some((id, path)) => json!({ "question": id, "path": path, "message": reason }),
                None => json!({ "path": own_path, "message": reason }),
            };
            self.hint("invalid", &params.to_string());
        }
    }

    /// Returns the id and the response of a request that the caller sends itself.
    pub(crate) fn expect_response(&self) -> PendingRequest {
        let (sender, chunks) = mpsc::channel(CHUNKS_WAITING);
        let mut responses = lock(&self.0.responses);
        responses.last_id += 1;
        let id = responses.last_id;
        if !responses.is_closed {
            responses.expected.insert(id, sender);
        }
        PendingRequest {
            link: self.clone(),
            id,
            unsent: None,
            is_cancellable: false,
            permit: None,
            chunks,
        }
    }

    /// Sends a line, after those that wait.
    pub(crate) async fn send(&self, line: Vec<u8>) -> Result<(), Disconnected> {
        self.0.outbox.send(QueuedMessage::Line(line)).await.map_err(|_closed| Disconnected)
    }

    /// Sends a notification, unless the application has stopped reading.
    pub(crate) fn hint(&self, method: &str, params: &str) {
        drop(self.0.outbox.try_send(QueuedMessage::Line(message::notification(method, params))));
    }

    /// Hands a chunk of a response to its receiver. Without a receiver, it came too late.
    pub(crate) async fn received(&self, id: u64, chunk: ResponseChunk) {
        if !matches!(chunk, ResponseChunk::Part(_)) {
            self.remove_open_change(id);
        }
        let receiver = {
            let Responses { expected, cancelled, .. } = &mut *lock(&self.0.responses);
            if let ResponseChunk::Part(_) = chunk {
                expected.get(&id).cloned()
            } else {
                cancelled.remove(&id);
                expected.remove(&id)
            }
        };
        if let Some(receiver) = receiver {
            receiver.send(chunk).await.unwrap_or_default();
        }
    }

    /// Hands the text about a call to its client, if that shows such text.
    pub(crate) fn progressed(&self, id: u64, text: &str) {
        let progress = lock(&self.0.responses).watched.get(&id).cloned();
        if let Some(progress) = progress {
            progress.add(text);
        }
    }

    /// Ends all open and all later requests.
    pub(crate) fn close(&self) {
        let mut responses = lock(&self.0.responses);
        responses.is_closed = true;
        responses.expected.clear();
        responses.cancelled.clear();
        self.0.last_announced.send_replace(None);
    }

    /// Records a request with a change. It is open until its answer is received.
    pub(crate) fn add_open_change(&self, change: OpenChange) {
        self.0.open_changes.send_modify(|open| open.push_back(change));
    }

    /// Removes an open change whose request is not sent after all.
    pub(crate) fn remove_open_change(&self, id: u64) {
        self.0.open_changes.send_modify(|open| open.retain(|change| change.id != id));
    }

    /// Returns the id of the `commit` on which the application is working.
    pub(crate) fn open_commit(&self) -> Option<u64> {
        self.0.open_changes.borrow().front().filter(|it| it.validation.is_none()).map(|it| it.id)
    }

    /// Returns the requests with changes that the application has not answered.
    pub(crate) fn open_changes(&self) -> watch::Receiver<VecDeque<OpenChange>> {
        self.0.open_changes.subscribe()
    }
}

impl PendingRequest {
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// Keeps a permit until the application has answered, even if the request is cancelled. An
    /// application that hangs is still working on it.
    pub(crate) fn keep(&mut self, permit: Arc<QueuePermit>) {
        self.permit = Some(permit);
    }

    /// Lets the text that the application sends about this request go to `progress`.
    pub(crate) fn report_to(&self, progress: Arc<Progress>) {
        lock(&self.link.0.responses).watched.insert(self.id, progress);
    }

    /// Returns whether the application may have got the request.
    pub(crate) fn is_sent(&self) -> bool {
        self.unsent.is_none()
    }

    /// Waits for the next chunk of the response. Nothing is lost if the wait is cancelled.
    pub(crate) async fn next(&mut self) -> ResponseChunk {
        if self.unsent.is_some() {
            let Ok(slot) = self.link.0.outbox.reserve().await else { return ResponseChunk::Gone };
            slot.send(QueuedMessage::Line(self.unsent.take().unwrap_or_default()));
            self.is_cancellable = true;
        }
        self.chunks.recv().await.unwrap_or(ResponseChunk::Gone)
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        let mut responses = lock(&self.link.0.responses);
        responses.watched.remove(&self.id);
        if responses.expected.remove(&self.id).is_some() && self.is_cancellable {
            responses.cancelled.extend(self.permit.take().map(|permit| (self.id, permit)));
            // If the application does not read, it will not miss this hint.
            let cancel = QueuedMessage::Line(message::notification_about("cancel", self.id));
            drop(self.link.0.outbox.try_send(cancel));
        }
    }
}
