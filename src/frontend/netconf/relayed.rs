//! Carries out the requests that clients of other members have for this one (PROTOCOL E2).

use crate::service::ClientSession;
use crate::service::read::reads::{Answered, ReadOptions};
use crate::service::relay::RelayedMessage;
use quorate_model::request::error::RequestError;
use quorate_protocols::netconf::relayed::RelayedRpc;
use quorate_protocols::netconf::rpc::Operation;
use std::sync::Arc;

/// Returns the reply to an `<rpc>`.
pub(in crate::frontend) async fn reply_to(
    session: &ClientSession,
    message: Vec<u8>,
) -> RelayedMessage {
    let server = Arc::clone(session.service().server());
    let (rpc, operation) = session.work(move || RelayedRpc::parse(&message, &server)).await;
    match async { carry_out(session, rpc.clone(), operation?).await }.await {
        Ok(bytes) => RelayedMessage { bytes, is_error: false },
        Err(error) => RelayedMessage { bytes: rpc.error(error), is_error: true },
    }
}

async fn carry_out(
    session: &ClientSession,
    mut rpc: RelayedRpc,
    operation: Operation,
) -> Result<Vec<u8>, RequestError> {
    match operation {
        Operation::Read(read) => {
            let options = ReadOptions { consistency: rpc.consistency(), ..ReadOptions::default() };
            let Answered { output, incomplete, is_stale, is_partial, .. } =
                session.read(read, options).await?;
            if is_stale {
                rpc.mark_stale();
            }
            if is_partial {
                rpc.mark_partial();
            }
            session.copy(move || rpc.data(output, &incomplete)).await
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
