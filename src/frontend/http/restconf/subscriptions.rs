//! Dynamic subscriptions over RESTCONF (RFC 8650). Each has a task, because its requests come on
//! any connection.

use super::streams::{KEEPALIVE, KEEPALIVE_INTERVAL};
use crate::frontend::http::READ_TIMEOUT;
use crate::frontend::http::body::{BodySender, ClientGone, ReplyBody};
use crate::frontend::http::exchange::Exchange;
use crate::frontend::http::reply::{HttpReply, ReplyEvents};
use crate::frontend::http::sessions::SessionLease;
use crate::limits::UNCLAIMED_SUBSCRIPTION_S;
use crate::runtime::tasks::boxed;
use crate::runtime::{lock, random};
use crate::service::ClientSession;
use crate::service::publisher::dynamic::DynamicSubscriptions;
use bytes::Bytes;
use hyper::Method;
use quorate_model::request::call::Call;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_model::yang::tree::Container;
use quorate_protocols::push::messages::{PushEncoding, PushMessage};
use quorate_protocols::push::operation::SubscriptionOperation;
use quorate_protocols::push::parameters::Parameters;
use quorate_protocols::push::refusal::no_such_subscription;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::event::escape_line_breaks;
use quorate_protocols::restconf::media::Encoding;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

/// The subscriptions of all connections, by their ids.
pub(in crate::frontend::http) type WebSubscriptions = Arc<Mutex<BTreeMap<u32, WebSubscription>>>;

/// A handle to the task of a subscription.
#[derive(Clone)]
pub(in crate::frontend::http) struct WebSubscription {
    user: String,
    /// The last segment of its URI.
    name: String,
    commands: mpsc::Sender<Command>,
}

/// A request to the task of a subscription.
enum Command {
    Operate {
        operation: SubscriptionOperation,
        call: Call,
        outcome: OutcomeSender,
    },
    /// Begins to send the notifications to a GET.
    Receive {
        stream: EventStream,
        outcome: OutcomeSender,
    },
}

/// Takes the output of a command, or its error.
type OutcomeSender = oneshot::Sender<Result<Container, HttpError>>;

/// The reply to the GET that receives the notifications.
struct EventStream {
    sender: BodySender,
    /// Keeps the connection of the GET open.
    session: SessionLease,
}

impl Exchange<'_> {
    /// Carries out an operation on a subscription, and returns its output.
    pub(in crate::frontend::http) async fn operate(
        &self,
        operation: SubscriptionOperation,
        call: Call,
    ) -> Result<Container, HttpError> {
        let user = self.session.client().identity.user.to_string();
        let subscription = if operation == SubscriptionOperation::Establish {
            self.spawn_subscription(user)?
        } else {
            let id = Parameters::from_call(self.session.schema(), &call)?.id()?;
            match lock(&self.subscriptions).get(&id) {
                // Without sessions, a subscription belongs to its user (RFC 8650, 3.4).
                Some(subscription) if subscription.user == user => subscription.clone(),
                _ => return Err(no_such_subscription(Some(operation)).into()),
            }
        };

        let command = |outcome| Command::Operate { operation, call, outcome };
        subscription.request(Some(operation), command).await
    }

    /// Starts the task for a subscription that is about to be established.
    fn spawn_subscription(&self, user: String) -> Result<WebSubscription, HttpError> {
        // The URI should not be predictable (RFC 8650, 9).
        let name = random::bytes()
            .map(u128::from_le_bytes)
            .map_err(|error| HttpError::new(ErrorTag::OperationFailed, error.to_string()))?;
        let (commands, receiver) = mpsc::channel(1);
        let subscription = WebSubscription { user, name: format!("{name:032x}"), commands };
        let uri = format!("{}/restconf/subscriptions/{}", self.origin(), subscription.name);

        // The first encoding is the default.
        let encodings = match self.body_type()?.encoding {
            Encoding::Json => vec![PushEncoding::Json, PushEncoding::Xml],
            Encoding::Xml => vec![PushEncoding::Xml, PushEncoding::Json],
        };

        // The subscription outlives this request, so it has a session of its own.
        let session = ClientSession::new(self.session.service(), self.session.client().clone());
        let table = Arc::clone(&self.subscriptions);
        let handle = subscription.clone();
        tokio::spawn(boxed(async move {
            let dynamic = DynamicSubscriptions::new(&session, encodings, Some(uri));
            let mut shutdown = session.service().shutdown();
            let mut task = SubscriptionTask { dynamic, table, handle, id: None, stream: None };
            tokio::select! {
                _ = Box::pin(task.run(receiver)) => {}
                _ = session.ended() => {}
                () = shutdown.requested() => {}
            }

            if let Some(id) = task.id {
                lock(&task.table).remove(&id);
            }
        }));

        Ok(subscription)
    }

    /// Answers a request for the URI of a subscription.
    pub(in crate::frontend::http) fn subscription(
        &self,
        name: &str,
    ) -> Result<HttpReply, HttpError> {
        let user = self.session.client().identity.user.as_str();
        let found = lock(&self.subscriptions)
            .values()
            .find(|subscription| subscription.name == name && subscription.user == user)
            .cloned();
        let Some(subscription) = found else {
            let message = "you have no such subscription on this node: \
                           it ends with its GET, or if none comes";
            let error = RequestError { message: message.to_owned(), ..no_such_subscription(None) };
            return Err(error.into());
        };

        // A HEAD must not open the stream, because the subscription would end with it.
        let is_get = self.head.method == Method::GET;
        Ok(HttpReply::event_stream(is_get.then_some(ReplyEvents::Dynamic(subscription))))
    }
}

impl WebSubscription {
    /// Returns the body with the notifications.
    pub(in crate::frontend::http) async fn open(
        &self,
        session: SessionLease,
    ) -> Result<ReplyBody, HttpError> {
        session.begin_stream().await?;

        let (sender, body) = ReplyBody::channel(&session);
        let stream = EventStream { sender, session };
        self.request(None, |outcome| Command::Receive { stream, outcome }).await?;
        Ok(body)
    }

    /// Sends a command to the task, and waits for its outcome.
    async fn request(
        &self,
        operation: Option<SubscriptionOperation>,
        command: impl FnOnce(OutcomeSender) -> Command,
    ) -> Result<Container, HttpError> {
        let (outcome, result) = oneshot::channel();
        // If the task has ended, the command is dropped, and there is no result.
        drop(self.commands.send(command(outcome)).await);
        result.await.unwrap_or_else(|_| Err(no_such_subscription(operation).into()))
    }
}

/// The state of the task that serves one subscription.
struct SubscriptionTask<'a> {
    /// Contains at most one subscription.
    dynamic: DynamicSubscriptions<'a>,
    table: WebSubscriptions,
    handle: WebSubscription,
    /// The key of `handle` in `table`, once the subscription is established.
    id: Option<u32>,
    stream: Option<EventStream>,
}

impl SubscriptionTask<'_> {
    /// Runs until the subscription has ended, or its client is gone.
    async fn run(&mut self, mut commands: mpsc::Receiver<Command>) -> Result<(), ClientGone> {
        // This is first the deadline for the GET, and then the time of the next keepalive.
        let mut deadline = Instant::now() + Duration::from_secs(UNCLAIMED_SUBSCRIPTION_S);
        loop {
            let messages = tokio::select! {
                command = commands.recv() => self.execute(command.ok_or(ClientGone)?).await,
                ids = self.dynamic.ready(), if self.stream.is_some() => {
                    let Some(&id) = ids.first() else { return Ok(()) };
                    self.dynamic.take(id).await
                }
                () = closed(self.stream.as_ref()) => return Err(ClientGone),
                () = sleep_until(deadline) => {
                    let Some(stream) = &self.stream else { return Err(ClientGone) };
                    stream.sender.send(KEEPALIVE.into()).await?;
                    deadline = Instant::now() + KEEPALIVE_INTERVAL;
                    continue;
                }
            };

            if let Some(stream) = &self.stream {
                deadline = deadline.min(Instant::now() + KEEPALIVE_INTERVAL);
                for message in messages {
                    stream.send_event(message, &commands).await?;
                }
            }

            if self.dynamic.first().is_none() {
                break;
            }
        }

        match &self.stream {
            Some(stream) => stream.send(Bytes::new(), &commands).await,
            None => Ok(()),
        }
    }

    /// Carries out a command, and returns the notifications that it causes.
    async fn execute(&mut self, command: Command) -> Vec<PushMessage> {
        match command {
            Command::Operate { operation, call, outcome } => {
                let result = self.dynamic.operate(operation, &call).await;

                // The entry must exist before the client learns the id.
                self.id = self.id.or(self.dynamic.first());
                if let Some(id) = self.id {
                    lock(&self.table).insert(id, self.handle.clone());
                }

                match result {
                    Ok(operated) => {
                        report(outcome, Ok(operated.output.content));
                        return operated.messages;
                    }
                    Err(error) => report(outcome, Err(error.into())),
                }
            }
            Command::Receive { outcome, .. } if self.stream.is_some() => {
                let message = "another GET receives this subscription";
                report(outcome, Err(HttpError::new(ErrorTag::InUse, message)));
            }
            Command::Receive { stream, outcome } => {
                // If the client has left, `run` notices that next.
                let _ = stream.sender.send(KEEPALIVE.into()).await;
                let stream = self.stream.insert(stream);

                match Box::pin(self.dynamic.activate(&stream.session)).await {
                    Ok(messages) => {
                        report(outcome, Ok(Container::default()));
                        return messages;
                    }
                    Err(error) => report(outcome, Err(error.into())),
                }
            }
        }
        Vec::new()
    }
}

fn report(outcome: OutcomeSender, result: Result<Container, HttpError>) {
    // The client may have left.
    drop(outcome.send(result));
}

/// Waits until the client has left, or its session has ended. Without a stream, it never returns.
async fn closed(stream: Option<&EventStream>) {
    let Some(stream) = stream else { return std::future::pending().await };
    tokio::select! {
        () = stream.sender.closed() => {}
        () = stream.session.closed() => {}
    }
}

impl EventStream {
    /// Sends a notification as one server-sent event, chunk by chunk.
    async fn send_event(
        &self,
        message: PushMessage,
        commands: &mpsc::Receiver<Command>,
    ) -> Result<(), ClientGone> {
        let PushMessage(mut chunks) = message;
        let mut start = "data: ";
        while let Some(chunk) = self.session.next_chunk(&mut chunks).await {
            let end = if chunks.is_empty() { "\n\n" } else { "" };
            let text = [start, &escape_line_breaks(&chunk), end].concat();
            self.send(text.into(), commands).await?;
            start = "";
        }
        Ok(())
    }

    /// Sends a chunk. Gives up early if the client reads nothing while one of its commands waits.
    async fn send(
        &self,
        chunk: Bytes,
        commands: &mpsc::Receiver<Command>,
    ) -> Result<(), ClientGone> {
        let mut sending = std::pin::pin!(self.sender.send(chunk));
        loop {
            let has_waiting_command = !commands.is_empty();
            match timeout(READ_TIMEOUT / 2, &mut sending).await {
                Ok(sent) => return sent,
                Err(_) if has_waiting_command => return Err(ClientGone),
                Err(_) => {}
            }
        }
    }
}
