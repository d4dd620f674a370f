//! Dynamic subscriptions over RESTCONF (RFC 8650). Each has a task, because its requests come on any connection.

use super::body::{BodySender, ReplyBody};
use super::exchange::{Exchange, HttpReply, ReplyEvents};
use super::sessions::SessionLease;
use super::streams::SIGN_OF_LIFE;
use crate::base::limits::{HTTP_KEEPALIVE_S, HTTP_PATIENCE_S, UNCLAIMED_SUBSCRIPTION_S};
use crate::management::call::Call;
use crate::management::error::{ErrorTag, RequestError};
use crate::push::messages::{PushEncoding, PushMessage};
use crate::push::refusal::no_such_subscription;
use crate::push::terms::Parameters;
use crate::restconf::fault::HttpFault;
use crate::restconf::media::Encoding;
use crate::runtime::tasks::boxed;
use crate::runtime::{lock, random};
use crate::service::ClientSession;
use crate::service::publisher::dynamic::{DynamicSubscriptions, ESTABLISH};
use crate::yang::tree::Container;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

/// The subscriptions of all connections, by their ids.
pub(super) type WebSubscriptions = Arc<Mutex<BTreeMap<u32, WebSubscription>>>;

/// The way to the task of a subscription.
#[derive(Clone)]
pub(super) struct WebSubscription {
    user: String,
    /// The end of its URI.
    name: String,
    orders: mpsc::Sender<Order>,
}

type Outcome = oneshot::Sender<Result<Container, HttpFault>>;

enum Order {
    Operate((&'static str, &'static str), Call, Outcome),
    /// The session keeps the connection of the GET open.
    Receive(BodySender, SessionLease, Outcome),
}

impl Exchange<'_> {
    /// Carries out the operation with this module and name, and returns its output.
    pub(super) async fn operate(
        &self,
        operation: (&'static str, &'static str),
        call: Call,
    ) -> Result<Container, HttpFault> {
        let user = self.session.client().identity.user.to_string();
        let subscription = if operation == ESTABLISH {
            self.spawn(user)?
        } else {
            let id = Parameters::of(self.session.schema(), &call)?.id()?;
            lock(&self.subscriptions)
                .get(&id)
                .filter(|it| it.user == user)
                .cloned()
                .ok_or_else(|| no_such_subscription(operation.1))?
        };
        subscription.order(operation.1, |outcome| Order::Operate(operation, call, outcome)).await
    }

    fn spawn(&self, user: String) -> Result<WebSubscription, HttpFault> {
        let name = random::bytes()
            .map(u128::from_le_bytes)
            .map_err(|it| HttpFault::new(ErrorTag::OperationFailed, it.to_string()))?;
        let (orders, receiver) = mpsc::channel(1);
        let subscription = WebSubscription { user, name: format!("{name:032x}"), orders };
        let uri = format!("{}/restconf/subscriptions/{}", self.origin(), subscription.name);
        let encodings = match self.body_type()?.encoding {
            Encoding::Json => vec![PushEncoding::Json, PushEncoding::Xml],
            Encoding::Xml => vec![PushEncoding::Xml, PushEncoding::Json],
        };
        let session = ClientSession::new(self.session.service(), self.session.client().clone());
        let (table, entry) = (Arc::clone(&self.subscriptions), subscription.clone());
        tokio::spawn(boxed(async move {
            let (own, mut shutdown) = (
                DynamicSubscriptions::new(&session, encodings, Some(uri)),
                session.service().shutdown(),
            );
            let mut task = SubscriptionTask { own, table, entry, id: None, stream: None };
            tokio::select! {
                _ = Box::pin(task.run(receiver)) => {}
                _ = session.ended() => {}
                () = shutdown.requested() => {}
            }
            task.id.and_then(|id| lock(&task.table).remove(&id));
        }));
        Ok(subscription)
    }

    /// Answers a request for the URI of a subscription.
    pub(super) fn subscription(&self, name: &str) -> Result<HttpReply, HttpFault> {
        let found = lock(&self.subscriptions)
            .values()
            .find(|it| it.name == name && it.user == self.session.client().identity.user)
            .cloned();
        let found = found.ok_or_else(|| RequestError {
            message:
                "you have no such subscription on this node: it ends with its GET, or if none comes"
                    .to_owned(),
            ..no_such_subscription("")
        })?;
        let events = (self.head.method == "GET").then_some(ReplyEvents::Dynamic(found));
        Ok(HttpReply { events, ..HttpReply::text("text/event-stream", "") }
            .with("x-accel-buffering", "no"))
    }
}

impl WebSubscription {
    /// Returns the body with the notifications.
    pub(super) async fn open(&self, session: SessionLease) -> Result<ReplyBody, HttpFault> {
        session.begin_stream().await?;
        let (sender, body) = ReplyBody::channel(&session);
        self.order("", |outcome| Order::Receive(sender, session, outcome)).await.map(|_| body)
    }

    async fn order(
        &self,
        operation: &str,
        order: impl FnOnce(Outcome) -> Order,
    ) -> Result<Container, HttpFault> {
        let (outcome, result) = oneshot::channel();
        // If the task has ended, there is no result.
        drop(self.orders.send(order(outcome)).await);
        result.await.unwrap_or_else(|_| Err(no_such_subscription(operation).into()))
    }
}

struct SubscriptionTask<'a> {
    own: DynamicSubscriptions<'a>,
    table: WebSubscriptions,
    entry: WebSubscription,
    id: Option<u32>,
    stream: Option<(BodySender, SessionLease)>,
}

impl SubscriptionTask<'_> {
    /// Returns `None` if the client has left.
    async fn run(&mut self, mut orders: mpsc::Receiver<Order>) -> Option<()> {
        let mut deadline = Instant::now() + Duration::from_secs(UNCLAIMED_SUBSCRIPTION_S);
        loop {
            let messages = tokio::select! {
                order = orders.recv() => self.obey(order?).await,
                ids = self.own.ready(), if self.stream.is_some() => self.own.take(*ids.first()?).await,
                Some(()) = async { self.stream.as_ref()?.0.closed().await; Some(()) } => return None,
                Some(()) = async { self.stream.as_ref()?.1.closed().await; Some(()) } => return None,
                () = sleep_until(deadline) => {
                    self.stream.as_ref()?.0.send(SIGN_OF_LIFE.into()).await?;
                    deadline = Instant::now() + Duration::from_secs(HTTP_KEEPALIVE_S);
                    continue;
                }
            };
            if let Some((sender, session)) = &self.stream {
                deadline = deadline.min(Instant::now() + Duration::from_secs(HTTP_KEEPALIVE_S));
                for PushMessage(mut pieces) in messages {
                    let mut start = "data: ";
                    while let Some(piece) = session.next_piece(&mut pieces).await {
                        let text = String::from_utf8_lossy(&piece)
                            .replace('\r', "&#13;")
                            .replace('\n', "\ndata: ");
                        let text = [
                            std::mem::take(&mut start),
                            &text,
                            if pieces.is_empty() { "\n\n" } else { "" },
                        ]
                        .concat();
                        send(sender, text.into(), &orders).await?;
                    }
                }
            }
            if self.own.first().is_none() {
                return send(&self.stream.as_ref()?.0, Bytes::new(), &orders).await;
            }
        }
    }

    async fn obey(&mut self, order: Order) -> Vec<PushMessage> {
        let (result, outcome) = match order {
            Order::Operate(operation, call, outcome) => {
                let result = self.own.operate(operation, &call).await;
                self.id = self.id.or(self.own.first());
                lock(&self.table).extend(self.id.map(|id| (id, self.entry.clone())));
                (
                    result.map(|it| (it.output.content, it.messages)).map_err(HttpFault::from),
                    outcome,
                )
            }
            Order::Receive(_, _, outcome) if self.stream.is_some() => (
                Err(HttpFault::new(ErrorTag::InUse, "another GET receives this subscription")),
                outcome,
            ),
            Order::Receive(sender, session, outcome) => {
                sender.send(SIGN_OF_LIFE.into()).await;
                self.stream = Some((sender, session));
                (
                    Box::pin(self.own.activate())
                        .await
                        .map(|it| (Container::default(), it))
                        .map_err(HttpFault::from),
                    outcome,
                )
            }
        };
        let (result, messages) = result.map_or_else(
            |fault| (Err(fault), Vec::new()),
            |(output, messages)| (Ok(output), messages),
        );
        // The client may have left.
        drop(outcome.send(result));
        messages
    }
}

/// Sends a piece. Gives up if the client reads nothing while one of its requests waits for that.
async fn send(sender: &BodySender, piece: Bytes, orders: &mpsc::Receiver<Order>) -> Option<()> {
    let mut sending = std::pin::pin!(sender.send(piece));
    loop {
        let is_awaited = !orders.is_empty();
        match timeout(Duration::from_secs(HTTP_PATIENCE_S) / 2, &mut sending).await {
            Err(_) if !is_awaited => {}
            sent => return sent.ok().flatten(),
        }
    }
}
