//! Receives the requests that clients of other members have for this one (PROTOCOL E2).

use crate::runtime::tasks::boxed;
use crate::service::relay::{ArrivedRequest, ReplySender};
use crate::service::relay_progress::{Ticket, WatchedMessage, serve_watched};
use crate::service::{ClientSession, SessionService};
use quorate_cluster::limits::{RELAY_MS, RELAYS_MAX};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The requests that this member is carrying out for others.
#[derive(Default)]
struct OpenRequests {
    tasks: JoinSet<()>,
    /// The ways to the operations whose text is passed on. Removing one cancels its operation.
    watched: BTreeMap<Ticket, mpsc::Sender<ReplySender>>,
}

/// Serves the requests of other members until the shutdown signal.
pub(crate) async fn serve_relayed(service: SessionService) {
    let (mut shutdown, mut open) = (service.shutdown(), OpenRequests::default());
    loop {
        let arrived = tokio::select! {
            biased;
            () = shutdown.requested() => None,
            arrived = service.next_relayed() => arrived,
        };
        let Some(arrived) = arrived else { return };
        open.take(arrived).await;
    }
}

impl OpenRequests {
    async fn take(&mut self, ArrivedRequest { session, message, reply_sender }: ArrivedRequest) {
        while self.tasks.try_join_next().is_some() {}
        self.watched.retain(|_, requests| !requests.is_closed());

        match WatchedMessage::decode(&message) {
            Some(WatchedMessage::Next(ticket)) => {
                match self.watched.get(&ticket).and_then(|it| it.try_reserve().ok()) {
                    Some(permit) => permit.send(reply_sender),
                    None => WatchedMessage::Gone.answer(reply_sender).await,
                }
            }
            Some(WatchedMessage::Cancel(ticket)) => {
                self.watched.remove(&ticket);
                WatchedMessage::Gone.answer(reply_sender).await;
            }
            _ if self.tasks.len() >= RELAYS_MAX => reply_sender.refuse().await,
            Some(WatchedMessage::Start(ticket, message)) => {
                let (sender, requests) = mpsc::channel(1);
                self.watched.insert(ticket, sender);
                self.tasks.spawn(boxed(async move {
                    WatchedMessage::Text(String::new()).answer(reply_sender).await;
                    let operation = Box::pin(super::relayed_reply(&session, message));
                    serve_watched(&session, operation, requests).await;
                }));
            }
            _ => drop(self.tasks.spawn(boxed(answer(session, message, reply_sender)))),
        }
    }
}

async fn answer(session: ClientSession, message: Vec<u8>, reply_sender: ReplySender) {
    // After this time, the other member has told its client that there is no reply.
    let limit = Duration::from_millis(RELAY_MS);
    if let Ok(reply) = timeout(limit, Box::pin(super::relayed_reply(&session, message))).await {
        reply_sender.reply(reply).await;
    }
}
