//! The agent's side of the connections of linked applications.

use super::line::Connector;
use crate::base::limits::APPLICATION_CONNECTIONS_MAX;
use crate::frontend::application::ApplicationService;
use crate::management::view::Transport;
use crate::runtime::connection::{AuthenticatedClient, Connection, Service};
use crate::runtime::shutdown::Shutdown;
use crate::service::auth::local_accounts::identity_of;
use rustix::process::{getegid, geteuid};
use std::os::unix::net::UnixStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Returns a connector, and the task that serves its connections until the shutdown signal.
pub(in crate::daemon) fn open(
    service: ApplicationService,
    mut shutdown: Shutdown,
) -> (Connector, impl Future<Output = ()>) {
    let (connector, mut streams) = mpsc::channel(APPLICATION_CONNECTIONS_MAX);
    let task = async move {
        let mut connections = JoinSet::new();
        while let Some(stream) =
            tokio::select! { stream = streams.recv() => stream, () = shutdown.requested() => None }
        {
            while connections.try_join_next().is_some() {}
            connections.spawn(serve(service.clone(), stream));
        }
        drop(streams);
        while connections.join_next().await.is_some() {}
    };
    (connector, task)
}

/// After an error, the application finds its connection closed.
async fn serve(service: ApplicationService, stream: UnixStream) -> std::io::Result<()> {
    let identity =
        tokio::task::spawn_blocking(|| identity_of(geteuid().as_raw(), getegid().as_raw(), true))
            .await?;
    let peer = AuthenticatedClient {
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
