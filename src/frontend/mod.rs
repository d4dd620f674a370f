//! The protocols that clients speak. Each one moves bytes between a connection and a `ClientSession`,
//! and imports no other.

pub(crate) mod application;
pub(crate) mod attend;
mod ending;
pub(crate) mod monitor;
mod netconf;
pub(crate) mod shell;
#[cfg(test)]
mod tests;

pub(crate) use self::netconf::relayed::serve_relayed;

use crate::agent::event::EndCause;
use crate::runtime::connection::{Connection, Service, SessionRefusal};
use crate::service::SessionService;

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
