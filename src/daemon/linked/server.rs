//! The agent's side of the connections of linked applications.

use super::Connector;
use crate::frontend::application::ApplicationService;
use crate::limits::APPLICATION_CONNECTIONS_MAX;
use crate::runtime::network::connection::{AuthenticatedClient, Connection, Service};
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::{boxed, spawn_blocking};
use crate::service::auth::local_accounts::identity_of;
use quorate_model::state::view::Transport;
use rustix::process::{getegid, geteuid};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;

/// The endpoint for linked applications. They wait here while the node starts again, and
/// stop when the last copy is dropped.
#[derive(Clone)]
pub(crate) struct LinkedSocket {
    pub(in crate::daemon) connector: Connector,
    streams: Arc<Mutex<mpsc::Receiver<UnixStream>>>,
}

impl Default for LinkedSocket {
    fn default() -> Self {
        let (sender, streams) = mpsc::channel(APPLICATION_CONNECTIONS_MAX);
        Self { connector: Connector(sender), streams: Arc::new(Mutex::new(streams)) }
    }
}

impl LinkedSocket {
    /// Serves the connections until the shutdown signal.
    pub(in crate::daemon) async fn serve(
        self,
        service: ApplicationService,
        mut shutdown: Shutdown,
    ) {
        let mut streams = self.streams.lock_owned().await;
        let mut connections = JoinSet::new();

        loop {
            let stream = tokio::select! {
                stream = streams.recv() => stream,
                () = shutdown.requested() => None,
            };
            let Some(stream) = stream else { break };

            while connections.try_join_next().is_some() {}
            let connection = serve(service.clone(), stream);
            connections.spawn(boxed(async move { drop(connection.await) }));
        }

        drop(streams);
        while connections.join_next().await.is_some() {}
    }
}

/// After an error, the application finds its connection closed.
async fn serve(service: ApplicationService, stream: UnixStream) -> std::io::Result<()> {
    let identity =
        spawn_blocking(|| identity_of(geteuid().as_raw(), getegid().as_raw(), true)).await?;
    let peer = AuthenticatedClient {
        login: Default::default(),
        identity,
        transport: Transport::Unix,
        source_host: None,
        admin: true,
    };
    stream.set_nonblocking(true)?;
    let (reader, writer) = tokio::net::UnixStream::from_std(stream)?.into_split();
    let connection = Connection {
        process: Some(std::process::id()),
        ..Connection::new(peer, reader, writer, std::future::pending())
    };
    drop(Box::pin(service.serve(connection)).await);
    Ok(())
}
