//! Event streams (RFC 8040, 6).

use super::body::{BodySender, ReplyBody};
use super::sessions::SessionLease;
use crate::base::limits::HTTP_KEEPALIVE_S;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::notification::Subscribe;
use crate::restconf::media::Encoding;
use crate::restconf::print::{empty_event, event};
use crate::runtime::clock;
use crate::runtime::tasks::boxed;
use crate::service::ClientSession;
use crate::service::subscription::{Notice, Subscription, SubscriptionFailed};
use bytes::Bytes;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// A comment, so that clients and proxies see that the stream lives.
pub(super) const SIGN_OF_LIFE: &str = ":\n\n";

/// Begins a subscription, and returns the body with its events.
pub(super) async fn open(
    session: SessionLease,
    request: Subscribe,
    encoding: Encoding,
) -> Result<ReplyBody, RequestError> {
    session.begin_stream().await?;
    let ((sender, body), (tell, begun)) = (ReplyBody::channel(&session), oneshot::channel());
    tokio::spawn(boxed(async move {
        let subscribed = session.subscribe(request).await;
        drop(tell.send(subscribed.as_ref().map(|_| body).map_err(Clone::clone)));
        let (Ok(subscription), mut shutdown) = (subscribed, session.service().shutdown()) else {
            return;
        };
        tokio::select! {
            _ = send_all(&session, subscription, encoding, &sender) => {}
            () = session.closed() => {}
            () = sender.closed() => {}
            () = shutdown.requested() => {}
        }
    }));
    begun.await.unwrap_or_else(|_| {
        Err(RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, "the node stops"))
    })
}

async fn send_all(
    session: &ClientSession,
    mut subscription: Subscription<'_>,
    encoding: Encoding,
    sender: &BodySender,
) -> Option<()> {
    let failed = |error: &SubscriptionFailed| tracing::warn!(user = &*session.client().identity.user, %error, "closed an event stream");
    loop {
        sender.send(SIGN_OF_LIFE.into()).await?;
        let since = clock::stopwatch();
        while let Some(left) = Duration::from_secs(HTTP_KEEPALIVE_S).checked_sub(since())
            && timeout(left, subscription.ready()).await.is_ok()
        {
            for notice in subscription.take().await.inspect_err(failed).ok()? {
                let is_last = matches!(notice, Notice::Complete(_));
                sender
                    .send(
                        encoded(session, &subscription, notice, encoding)
                            .await
                            .inspect_err(failed)
                            .ok()?,
                    )
                    .await?;
                if is_last {
                    return sender.send(Bytes::new()).await;
                }
            }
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
            let message = match encoding {
                Encoding::Json => subscription.encoded(shown, "restconf-json", |schema, it| {
                    event(schema, Encoding::Json, it.time, &it.tree)
                }),
                Encoding::Xml => subscription.encoded(shown, "restconf-xml", |schema, it| {
                    event(schema, Encoding::Xml, it.time, &it.tree)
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
