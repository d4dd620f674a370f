//! Carries out the requests that clients of other members have for this one (PROTOCOL E2).

use crate::base::limits::{RELAY_MS, RELAYS_MAX};
use crate::management::error::RequestError;
use crate::netconf::relayed::RelayedRpc;
use crate::netconf::rpc::Operation;
use crate::service::reads::{Answered, ReadOptions};
use crate::service::relay::{ArrivedRequest, RelayedMessage};
use crate::service::{ClientSession, SessionService};
use std::sync::Arc;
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
        let Some(ArrivedRequest { session, message, way_back }) = arrived else { return };
        while open.try_join_next().is_some() {}
        if open.len() >= RELAYS_MAX {
            way_back.refuse().await;
            continue;
        }
        open.spawn(async move {
            // After this time, the other member has told its client that there is no reply.
            let limit = Duration::from_millis(RELAY_MS);
            if let Ok(reply) = timeout(limit, Box::pin(reply_to(&session, message))).await {
                way_back.reply(reply).await;
            }
        });
    }
}

async fn reply_to(session: &ClientSession, message: Vec<u8>) -> RelayedMessage {
    let server = Arc::clone(session.service().server());
    let (rpc, operation) = session.work(move || RelayedRpc::parse(&message, &server)).await;
    match async { carry_out(session, rpc.clone(), operation?).await }.await {
        Ok(bytes) => RelayedMessage { bytes, is_error: false },
        Err(error) => RelayedMessage { bytes: rpc.error(error), is_error: true },
    }
}

async fn carry_out(
    session: &ClientSession,
    rpc: RelayedRpc,
    operation: Operation,
) -> Result<Vec<u8>, RequestError> {
    match operation {
        Operation::Read(read) => {
            let options = ReadOptions { consistency: rpc.consistency(), ..ReadOptions::default() };
            let Answered { output, incomplete, .. } = session.read(read, options).await?;
            session.work(move || rpc.data(output, &incomplete)).await
        }
        Operation::Call(call) => {
            let root = session.call(call).await?;
            session.work(move || rpc.output(root)).await
        }
        Operation::Request(_)
        | Operation::Cluster(_)
        | Operation::Subscribe(_)
        | Operation::Prepared(_) => {
            Err(RequestError::not_supported("members do not pass this operation on"))
        }
    }
}
