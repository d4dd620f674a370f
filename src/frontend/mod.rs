//! The protocols that clients speak. Each one moves bytes between a connection and a `ClientSession`,
//! and imports no other.

pub(crate) mod application;
pub(crate) mod attend;
mod end_reason;
#[cfg(feature = "http")]
mod http;
pub(crate) mod monitor;
pub(crate) mod netconf;
mod relayed;
pub(crate) mod shell;
#[cfg(test)]
mod tests;

#[cfg(feature = "http")]
pub(crate) use self::http::web_service;
pub(crate) use self::relayed::serve_relayed;

use crate::runtime::network::connection::{Connection, Service, SessionRefusal};
use crate::service::ClientSession;
use crate::service::SessionService;
use crate::service::relay::RelayedMessage;
use quorate_cluster::agent::event::EndCause;

/// Serves NETCONF, or the command line if the client asks for it.
#[derive(Clone)]
pub(crate) struct NetconfOrShell(pub(crate) SessionService);

impl Service for NetconfOrShell {
    async fn serve(&self, mut connection: Connection) -> Result<EndCause, SessionRefusal> {
        match connection.shell.take() {
            Some(request) => shell::serve(&self.0, connection, request).await,
            None => netconf::serve(&self.0, connection).await,
        }
    }
}

/// Answers a request that another member has relayed, in the protocol of its client.
async fn relayed_reply(session: &ClientSession, message: Vec<u8>) -> RelayedMessage {
    if let Some(reply) =
        crate::service::applications::members::reply_to(session.service(), &message).await
    {
        return reply;
    }
    #[cfg(feature = "http")]
    if let Some(reply) = http::relayed::reply_to(session, &message).await {
        return reply;
    }
    if let Some(reply) = crate::service::support::reply_to(session, &message).await {
        return reply;
    }
    if let Some(reply) = shell::relayed::reply_to(session, &message).await {
        return reply;
    }
    netconf::relayed::reply_to(session, message).await
}

/// Returns no service, because the program has no HTTP. The settings refuse `[http]` then.
#[cfg(not(feature = "http"))]
pub(crate) fn web_service(
    _: &SessionService,
    _: &std::sync::Arc<crate::service::auth::accounts::Accounts>,
    _: &crate::runtime::network::admission::AdmissionControl,
) -> std::io::Result<Option<crate::runtime::network::connection::WebService>> {
    Ok(None)
}
