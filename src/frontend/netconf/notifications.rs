//! The only subscription of a session of NETCONF (RFC 5277).

use super::NetconfConnection;
use crate::frontend::end_reason::SessionEndReason;
use crate::service::events::subscription::Notice;
use quorate_cluster::notification::delivery::VisibleEvent;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::notification::Subscribe;
use quorate_model::yang::print::print_all;
use quorate_model::yang::schema::Schema;
use quorate_protocols::netconf::notification::{
    EVENTS_MISSING, NOTIFICATION_COMPLETE, REPLAY_COMPLETE, message,
};
use std::sync::Arc;

impl NetconfConnection<'_> {
    /// Answers a `<create-subscription>`.
    pub(super) async fn subscribe(&mut self, request: Subscribe) -> Result<(), SessionEndReason> {
        if self.dynamic.first().is_some() {
            return self.refuse(super::push::mixed_subscriptions_error()).await;
        }
        if self.subscription.is_some() {
            let message = "this session has a subscription already";
            return self
                .refuse(RequestError::new(ErrorType::Protocol, ErrorTag::OperationFailed, message))
                .await;
        }
        match self.session.subscribe(request).await {
            Ok(subscription) => self.subscription = Some(Box::new(subscription)),
            Err(error) => return self.refuse(error).await,
        }
        let reply = self.machine.answered(Ok(()));
        self.write(&reply).await
    }

    /// Sends the next few notifications.
    pub(super) async fn notify(&mut self) -> Result<(), SessionEndReason> {
        let Some(mut subscription) = self.subscription.take() else { return Ok(()) };
        let (notices, mut out) = (subscription.take().await?, Vec::new());
        let goes_on = !matches!(notices.last(), Some(Notice::Complete(_)));
        for notice in notices {
            let message = match notice {
                Notice::Event(event) => subscription.encoded(event, "netconf", encode).await?,
                Notice::Missing(time) => message(time, EVENTS_MISSING).into(),
                Notice::ReplayComplete(time) => message(time, REPLAY_COMPLETE).into(),
                Notice::Complete(time) => message(time, NOTIFICATION_COMPLETE).into(),
            };
            self.machine.notification(&message, &mut out);
        }
        self.subscription = goes_on.then_some(subscription);
        self.deliver(&out).await
    }

    /// Writes notifications.
    pub(super) async fn deliver(&mut self, out: &[u8]) -> Result<(), SessionEndReason> {
        let mut shutdown = self.session.service().shutdown();
        // The session ends if the write is cancelled. The client gets the rest from a replay.
        tokio::select! {
            biased;
            sent = async { self.write(out).await?; self.flush().await } => sent?,
            () = shutdown.requested() => return Err(SessionEndReason::Shutdown),
        }
        // Let other sessions use this thread, even if the client reads everything immediately.
        tokio::task::yield_now().await;
        Ok(())
    }
}

fn encode(schema: &Arc<Schema>, event: &VisibleEvent) -> Vec<u8> {
    message(event.time, &print_all(schema, &event.tree))
}
