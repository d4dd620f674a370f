//! Receives the requests that clients of other members have for this one (PROTOCOL E2).

use crate::runtime::tasks::boxed;
use crate::service::SessionService;
use crate::service::relay::ArrivedRequest;
use quorate_cluster::limits::{RELAY_MS, RELAYS_MAX};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Serves the requests of other members until the shutdown signal.
pub(crate) async fn serve_relayed(service: SessionService) {
    let (mut shutdown, mut open) = (service.shutdown(), JoinSet::new());
    loop {
        let arrived = tokio::select! {
            biased;
            () = shutdown.requested() => None,
            arrived = service.next_relayed() => arrived,
        };
        let Some(ArrivedRequest { session, message, reply_sender }) = arrived else { return };
        while open.try_join_next().is_some() {}
        if open.len() >= RELAYS_MAX {
            reply_sender.refuse().await;
            continue;
        }
        open.spawn(boxed(async move {
            // After this time, the other member has told its client that there is no reply.
            let limit = Duration::from_millis(RELAY_MS);
            if let Ok(reply) =
                timeout(limit, Box::pin(super::relayed_reply(&session, message))).await
            {
                reply_sender.reply(reply).await;
            }
        }));
    }
}
