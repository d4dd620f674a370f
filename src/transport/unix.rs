//! A local socket. The operating system tells which user the client runs as.

use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::network::connection::{AuthenticatedClient, Connection, Service};
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks;
use crate::service::auth::local_accounts::{LocalAccounts, group_id};
use quorate_model::state::view::Transport;
use rustix::net::sockopt::set_socket_send_buffer_size;
use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::net::{UnixListener, UnixStream};

/// Bytes of replies that the operating system buffers for a client. With a large buffer, the client
/// and the node work at the same time and wake each other less often.
const SEND_BUFFER_BYTES: usize = 256 << 10;

/// The suffix of a socket's name until its mode is set.
const TEMPORARY_SUFFIX: &str = ".new";

/// Linux allows 107 bytes in the path of a socket, and the temporary name must also fit.
const PATH_BYTES_MAX: usize = 107 - TEMPORARY_SUFFIX.len();

/// The reason why there is no socket. An existing file at its path is unchanged.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnixError {
    #[error("another process already listens on {}", path.display())]
    InUse { path: PathBuf },
    #[error("{} exists and is not a socket: remove it, or configure another path", path.display())]
    NotASocket { path: PathBuf },
    #[error(
        "cannot listen on the socket {}: its path is longer than {PATH_BYTES_MAX} bytes; \
         configure a shorter path",
        path.display()
    )]
    TooLong { path: PathBuf },
    #[error("cannot listen on the socket {}: {source}", path.display())]
    Listen { path: PathBuf, source: io::Error },
}

/// A local socket that accepts connections.
pub(crate) struct UnixServer<S> {
    listener: UnixListener,
    path: PathBuf,
    /// The device and inode of this socket. Another agent may have replaced the socket at the path.
    identity: (u64, u64),
    service: S,
    admission: AdmissionControl,
}

impl<S: Service> UnixServer<S> {
    /// Creates the socket with the file mode `mode`. Replaces an existing socket if no process
    /// listens on it.
    ///
    /// # Errors
    /// If another process listens on the path, if the path is not a socket, or if the socket cannot
    /// be created.
    pub(crate) async fn open(
        path: &Path,
        mode: u32,
        service: S,
        admission: AdmissionControl,
    ) -> Result<Self, UnixError> {
        if path.as_os_str().len() > PATH_BYTES_MAX {
            return Err(UnixError::TooLong { path: path.to_owned() });
        }

        let fail = |source| UnixError::Listen { path: path.to_owned(), source };
        match fs::symlink_metadata(path) {
            Ok(metadata) => check_is_stale(path, &metadata).await?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(source) => return Err(fail(source)),
        }
        if let Some(parent) = path.parent()
            && !parent.as_os_str().is_empty()
        {
            DirBuilder::new().recursive(true).mode(0o755).create(parent).map_err(fail)?;
        }
        // Create the socket under a temporary name, and rename it when its mode is set. So the
        // socket at `path` never has a wrong mode.
        let temporary = temporary_path(path);
        remove(&temporary).map_err(fail)?;
        let listener = UnixListener::bind(&temporary).map_err(fail)?;
        fs::set_permissions(&temporary, Permissions::from_mode(mode)).map_err(fail)?;
        let identity = fs::symlink_metadata(&temporary).map(|it| identity(&it)).map_err(fail)?;
        fs::rename(&temporary, path).map_err(fail)?;
        Ok(Self { listener, path: path.to_owned(), identity, service, admission })
    }

    /// Lets the members of a group connect, besides the account of the agent.
    ///
    /// # Errors
    /// If the group does not exist, or if the agent is neither root nor a member of it.
    pub(crate) fn share_with(&self, group: &str) -> io::Result<()> {
        std::os::unix::fs::lchown(&self.path, None, Some(group_id(group)?))?;
        fs::set_permissions(&self.path, Permissions::from_mode(0o660))
    }

    /// Serves clients until the shutdown signal. Then waits until all sessions have ended, and
    /// removes the socket.
    pub(crate) async fn serve(self, mut shutdown: Shutdown) {
        let (tasks, running) = tasks::channel();
        let accounts = Arc::new(LocalAccounts::new());
        loop {
            let accepted = tokio::select! {
                () = shutdown.requested() => break,
                accepted = self.listener.accept() => accepted,
            };
            match accepted {
                Ok((stream, _)) => {
                    tasks.spawn(serve_one(self.service.clone(), Arc::clone(&accounts), stream))
                }
                Err(error) => self.admission.accept_failed("local socket", &error).await,
            }
        }
        self.close();
        drop(tasks);
        running.ended().await;
    }

    fn close(self) {
        let Self { listener, path, identity: ours, service, .. } = self;
        if fs::symlink_metadata(&path).is_ok_and(|metadata| identity(&metadata) == ours)
            && let Err(error) = remove(&path)
        {
            tracing::warn!(path = %path.display(), %error, "could not delete the local socket");
        }
        drop((listener, service));
    }
}

async fn serve_one<S: Service>(service: S, accounts: Arc<LocalAccounts>, stream: UnixStream) {
    let Some(identity) = accounts.identify(&stream).await else { return };
    let admin = identity.recovery;
    let login = accounts.login(&stream).await;
    if let Err(error) = set_socket_send_buffer_size(&stream, SEND_BUFFER_BYTES) {
        tracing::debug!(%error, "could not enlarge the send buffer of a local connection");
    }
    let peer = AuthenticatedClient {
        identity,
        transport: Transport::Unix,
        source_host: None,
        admin,
        login,
    };
    let watched = match watch(&stream) {
        Ok(watched) => watched,
        Err(error) => {
            tracing::warn!(
                %error,
                "could not duplicate the file descriptor of a local connection, closing it"
            );
            return;
        }
    };
    let process = stream.peer_cred().ok().and_then(|it| u32::try_from(it.pid()?).ok());
    let (reader, writer) = stream.into_split();
    let connection = Connection::new(peer, reader, writer, std::future::pending());
    let served = service
        .serve(Connection { process, stopped_reading: Box::pin(closed(watched)), ..connection })
        .await;
    tracing::debug!(?served, "local connection closed");
}

/// Returns a second file descriptor of a connection, for `closed`. The first one is always ready
/// after the end of the input, so it cannot be used to wait for anything else.
fn watch(stream: &UnixStream) -> io::Result<AsyncFd<OwnedFd>> {
    let socket = stream.as_fd().try_clone_to_owned()?;
    #[expect(
        deprecated,
        reason = "the new function is unsafe, and this type never changes its descriptor"
    )]
    AsyncFd::with_interest(socket, Interest::PRIORITY)
}

/// Waits until the client has closed its socket. A client that has only stopped sending still
/// reads.
async fn closed(socket: AsyncFd<OwnedFd>) {
    while let Ok(mut event) = socket.ready(Interest::PRIORITY).await {
        if event.ready().is_read_closed() {
            return;
        }
        // This was urgent data, which is ignored.
        event.clear_ready();
    }
}

/// Returns an error unless the path is a socket on which no process listens.
async fn check_is_stale(path: &Path, metadata: &Metadata) -> Result<(), UnixError> {
    let path = path.to_owned();
    if !metadata.file_type().is_socket() {
        return Err(UnixError::NotASocket { path });
    }
    let error = match UnixStream::connect(&path).await {
        Ok(_) => return Err(UnixError::InUse { path }),
        Err(error) => error,
    };
    let kind = error.kind();
    if matches!(kind, io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound) {
        return Ok(());
    }
    // A process listens, but its queue of connections is full.
    if kind == io::ErrorKind::WouldBlock {
        return Err(UnixError::InUse { path });
    }
    Err(UnixError::Listen { path, source: error })
}

fn identity(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(TEMPORARY_SUFFIX);
    PathBuf::from(name)
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::{UnixError, UnixServer};
    use crate::runtime::network::admission::AdmissionControl;
    use crate::runtime::network::connection::{
        AuthenticatedClient, Connection, Service, SessionRefusal,
    };
    use crate::runtime::shutdown;
    use crate::service::auth::local_accounts::identity_of;
    use quorate_cluster::agent::event::EndCause;
    use quorate_model::state::view::Transport;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::sync::{Arc, Mutex};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixStream;

    /// Echoes the bytes of a client until the client stops sending.
    #[derive(Clone, Default)]
    struct Echo(Arc<Mutex<Vec<AuthenticatedClient>>>);

    impl Service for Echo {
        async fn serve(&self, mut client: Connection) -> Result<EndCause, SessionRefusal> {
            self.0.lock().unwrap().push(client.peer);
            tokio::io::copy(&mut client.reader, &mut client.writer).await.unwrap();
            Ok(EndCause::Closed)
        }
    }

    #[tokio::test]
    async fn the_client_is_the_user_that_its_process_runs_as() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("run").join("netconf.sock");
        let echo = Echo::default();
        let server = UnixServer::open(&path, 0o660, echo.clone(), AdmissionControl::default())
            .await
            .unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o7777, 0o660);
        let (stop, shutdown) = shutdown::channel();
        let task = tokio::spawn(server.serve(shutdown));

        let mut client = UnixStream::connect(&path).await.unwrap();
        client.write_all(b"hello").await.unwrap();
        client.shutdown().await.unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert_eq!(answer, "hello");
        let uid = rustix::process::getuid().as_raw();
        let gid = rustix::process::getgid().as_raw();
        let expected = AuthenticatedClient {
            identity: identity_of(uid, gid, true),
            transport: Transport::Unix,
            source_host: None,
            admin: true,
            login: Default::default(),
        };
        assert_eq!(*echo.0.lock().unwrap(), [expected]);

        stop.request();
        task.await.unwrap();
        assert!(!path.exists(), "the socket must be removed");
    }

    #[tokio::test]
    async fn only_a_socket_without_listener_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        assert!(path.exists(), "a stale socket");
        let first = UnixServer::open(&path, 0o600, Echo::default(), AdmissionControl::default())
            .await
            .unwrap();
        let again =
            UnixServer::open(&path, 0o600, Echo::default(), AdmissionControl::default()).await;
        assert!(matches!(again, Err(UnixError::InUse { .. })));
        drop(first);
        fs::remove_file(&path).unwrap();
        fs::write(&path, "precious").unwrap();
        let again =
            UnixServer::open(&path, 0o600, Echo::default(), AdmissionControl::default()).await;
        assert!(matches!(again, Err(UnixError::NotASocket { .. })));
        assert_eq!(fs::read_to_string(&path).unwrap(), "precious");
    }

    #[tokio::test]
    async fn a_socket_that_another_agent_put_there_is_not_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let server = UnixServer::open(&path, 0o600, Echo::default(), AdmissionControl::default())
            .await
            .unwrap();
        fs::remove_file(&path).unwrap();
        let other = UnixServer::open(&path, 0o600, Echo::default(), AdmissionControl::default())
            .await
            .unwrap();
        server.close();
        assert!(path.exists());
        drop(other);
    }

    #[tokio::test]
    async fn a_path_that_is_too_long_is_refused_with_the_limit() {
        let directory = tempfile::tempdir().unwrap();
        let name = "x".repeat(102 - directory.path().as_os_str().len());
        let longest = directory.path().join(&name);
        let _server =
            UnixServer::open(&longest, 0o600, Echo::default(), AdmissionControl::default())
                .await
                .unwrap();
        UnixStream::connect(&longest).await.unwrap();

        let path = directory.path().join(name + "x");
        let Err(error) =
            UnixServer::open(&path, 0o600, Echo::default(), AdmissionControl::default()).await
        else {
            panic!("a path that is too long was accepted")
        };
        assert!(error.to_string().contains("longer than 103 bytes"), "{error}");
        assert!(!error.to_string().contains('\n'));
    }
}
