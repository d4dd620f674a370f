//! Event streams (RFC 8040, 6).

use crate::frontend::http::body::{BodySender, ClientGone, ReplyBody};
use crate::frontend::http::sessions::SessionLease;
use crate::limits::HTTP_KEEPALIVE_S;
use crate::runtime::clock;
use crate::runtime::tasks::boxed;
use crate::service::ClientSession;
use crate::service::events::subscription::{Notice, Subscription, SubscriptionFailed};
use bytes::Bytes;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::notification::Subscribe;
use quorate_protocols::restconf::event::{empty_event, event};
use quorate_protocols::restconf::media::Encoding;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// A comment, so that clients and proxies see that the stream is still open.
pub(in crate::frontend::http) const KEEPALIVE: &str = ":\n\n";

/// The time between two such comments.
pub(in crate::frontend::http) const KEEPALIVE_INTERVAL: Duration =
    Duration::from_secs(HTTP_KEEPALIVE_S);

/// The reason why a stream ends before its subscription is complete.
#[derive(Debug, thiserror::Error)]
enum StreamError {
    #[error(transparent)]
    Client(#[from] ClientGone),
    #[error(transparent)]
    Subscription(#[from] SubscriptionFailed),
}

/// Begins a subscription, and returns the body with its events.
pub(in crate::frontend::http) async fn open(
    session: SessionLease,
    request: Subscribe,
    encoding: Encoding,
) -> Result<ReplyBody, RequestError> {
    session.begin_stream().await?;
    let (sender, body) = ReplyBody::channel(&session);
    let (outcome, result) = oneshot::channel();

    // A subscription borrows its session, so it must begin in the task that owns the session.
    tokio::spawn(boxed(async move {
        // The outcome has no receiver if the client has left.
        match session.subscribe(request).await {
            Ok(subscription) => {
                drop(outcome.send(Ok(body)));
                run(&session, subscription, encoding, &sender).await;
            }
            Err(error) => drop(outcome.send(Err(error))),
        }
    }));

    result.await.unwrap_or_else(|_| {
        Err(RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, "the node stops"))
    })
}

/// Sends events until the subscription, the session, the connection or the node ends.
async fn run(
    session: &SessionLease,
    mut subscription: Subscription<'_>,
    encoding: Encoding,
    sender: &BodySender,
) {
    let mut shutdown = session.service().shutdown();
    let result = tokio::select! {
        result = send_all(session, &mut subscription, encoding, sender) => result,
        () = session.closed() => return,
        () = sender.closed() => return,
        () = shutdown.requested() => return,
    };

    if let Err(StreamError::Subscription(error)) = result {
        tracing::warn!(user = &*session.client().identity.user, %error, "closed an event stream");
    }
}

async fn send_all(
    session: &ClientSession,
    subscription: &mut Subscription<'_>,
    encoding: Encoding,
    sender: &BodySender,
) -> Result<(), StreamError> {
    loop {
        sender.send(KEEPALIVE.into()).await?;

        let elapsed = clock::stopwatch();
        while let Some(until_keepalive) = KEEPALIVE_INTERVAL.checked_sub(elapsed())
            && timeout(until_keepalive, subscription.ready()).await.is_ok()
        {
            for notice in subscription.take().await? {
                let is_last = matches!(notice, Notice::Complete(_));
                let message = encoded(session, subscription, notice, encoding).await?;
                sender.send(message).await?;

                if is_last {
                    sender.send(Bytes::new()).await?;
                    return Ok(());
                }
            }

            // A long replay is always ready, and must not keep other tasks from running.
            tokio::task::yield_now().await;
        }
    }
}

async fn encoded(
    session: &ClientSession,
    subscription: &Subscription<'_>,
    notice: Notice,
    encoding: Encoding,
) -> Result<Bytes, SubscriptionFailed> {
    let (time, path) = match notice {
        Notice::Event(shown) => {
            // Subscribers that name the same format share the bytes.
            let message = match encoding {
                Encoding::Json => subscription.encoded(shown, "restconf-json", |schema, shown| {
                    event(schema, Encoding::Json, shown.time, &shown.tree)
                }),
                Encoding::Xml => subscription.encoded(shown, "restconf-xml", |schema, shown| {
                    event(schema, Encoding::Xml, shown.time, &shown.tree)
                }),
            };
            return message.await.map(Bytes::from_owner);
        }
        Notice::Missing(time) => (time, "/quorate-notifications:events-missing"),
        Notice::ReplayComplete(time) => (time, "/nc-notifications:replayComplete"),
        Notice::Complete(time) => (time, "/nc-notifications:notificationComplete"),
    };

    Ok(empty_event(session.schema(), encoding, time, path).into())
}
