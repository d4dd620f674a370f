//! The socket for `quorate health`. Its sessions only read, and leave no trace, so that a check
//! writes nothing to the flash.

use crate::runtime::network::connection::{Connection, Service, SessionRefusal};
use crate::service::{ClientSession, SessionService};
use quorate_cluster::agent::event::EndCause;

/// Serves NETCONF to root and to the account of the agent, which can read all files anyway.
#[derive(Clone)]
pub(crate) struct ProbeService(pub(crate) SessionService);

impl Service for ProbeService {
    async fn serve(&self, connection: Connection) -> Result<EndCause, SessionRefusal> {
        if !connection.peer.identity.recovery {
            return Err(SessionRefusal("other accounts use the socket for NETCONF".to_owned()));
        }

        super::serve_with(&self.0, connection, ClientSession::probe).await
    }
}
