//! The command line on a local socket, for `quorate cli`. The client begins with one line of JSON, and
//! the agent ends with a zero byte and another such line. In between are the bytes of the terminal.

use crate::runtime::network::connection::{
    AuthenticatedClient, Connection, Service, SessionRefusal,
};
use crate::service::SessionService;
use quorate_cluster::agent::event::EndCause;
use quorate_model::state::view::Transport;
use quorate_protocols::limits::SHELL_LINE_BYTES_MAX;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::time::timeout;

/// Serves the command line to the clients of a local socket.
#[derive(Clone)]
pub(crate) struct LocalShell(pub(crate) SessionService);

impl Service for LocalShell {
    async fn serve(&self, connection: Connection) -> Result<EndCause, SessionRefusal> {
        let Connection { peer, reader, .. } = connection;
        // JSON takes up to six bytes for each byte of the command.
        let limit = u64::try_from(8 * SHELL_LINE_BYTES_MAX).unwrap_or(u64::MAX);
        let (mut reader, mut line) = (BufReader::new(reader).take(limit), String::new());
        let mut shutdown = self.0.shutdown();
        tokio::select! {
            _ = timeout(self.0.limits().hello_timeout, reader.read_line(&mut line)) => {}
            () = shutdown.requested() => {}
        }
        let request =
            serde_json::from_str(&line).map_err(|error| SessionRefusal(error.to_string()))?;
        let peer = AuthenticatedClient { transport: Transport::UnixShell, ..peer };
        let reader = Box::new(reader.into_inner());
        super::serve(&self.0, Connection { peer, reader, ..connection }, request).await
    }
}
