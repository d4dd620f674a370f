//! NETCONF over plain TCP on loopback, as `netconf-console-tcp` of ConfD speaks it.
//!
//! The client is the account that owns the other end of the connection, with the rights that it has on
//! the local socket. The header line of the client names a user, too, but proves nothing.

use crate::limits::{TCP_HEADER_BYTES_MAX, TCP_HEADER_TIMEOUT_S, TCP_WAITING_MAX};
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::network::connection::{AuthenticatedClient, Connection, Service};
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks;
use crate::runtime::tasks::spawn_blocking;
use crate::service::auth::local_accounts::{LocalAccounts, LocalClient};
use quorate_model::base::identity::Identity;
use quorate_model::state::view::Transport;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// The tables of the TCP sockets in the network namespace of the agent.
const SOCKET_TABLES: [&str; 2] = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];

/// A port on loopback that accepts connections.
pub(crate) struct TcpServer<S> {
    pub(crate) listener: TcpListener,
    /// Only the accounts that may open this socket are served.
    pub(crate) local_socket: PathBuf,
    pub(crate) service: S,
    pub(crate) admission: AdmissionControl,
}

/// A connection whose client is not known yet.
struct Arrival {
    stream: TcpStream,
    permit: OwnedSemaphorePermit,
    accounts: Arc<LocalAccounts>,
    local_socket: PathBuf,
}

impl<S: Service> TcpServer<S> {
    /// Serves clients until the shutdown signal. Then waits until all sessions have ended.
    pub(crate) async fn serve(self, mut shutdown: Shutdown) {
        let (tasks, running) = tasks::channel();
        let accounts = Arc::new(LocalAccounts::new());
        let waiting = Arc::new(Semaphore::new(TCP_WAITING_MAX));
        loop {
            let accepted = tokio::select! {
                () = shutdown.requested() => break,
                accepted = self.listener.accept() => accepted,
            };
            match (accepted, Arc::clone(&waiting).try_acquire_owned()) {
                (Ok((stream, _)), Ok(permit)) => {
                    let (accounts, local_socket) =
                        (Arc::clone(&accounts), self.local_socket.clone());
                    let arrival = Arrival { stream, permit, accounts, local_socket };
                    tasks.spawn(serve_one(self.service.clone(), arrival, shutdown.clone()));
                }
                (Ok(_closed), Err(_full)) => {}
                (Err(error), _) => self.admission.accept_failed("TCP", &error).await,
            }
        }
        drop((self, tasks));
        running.ended().await;
    }
}

async fn serve_one<S: Service>(service: S, arrival: Arrival, mut shutdown: Shutdown) {
    let accounts = Arc::clone(&arrival.accounts);
    let admitted = tokio::select! {
        () = shutdown.requested() => return,
        admitted = timeout(Duration::from_secs(TCP_HEADER_TIMEOUT_S), arrival.admit()) => admitted,
    };
    match admitted.unwrap_or_else(|_| Err(io::Error::other("it has sent no header line"))) {
        Ok(connection) => {
            let served = service.serve(connection).await;
            tracing::debug!(?served, "TCP connection closed");
        }
        // A script that waits for the port only connects and closes.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
        Err(error) => accounts.log_refusal(&error),
    }
}

impl Arrival {
    async fn admit(self) -> io::Result<Connection> {
        let Self { stream, permit, accounts, local_socket } = self;
        let (client, identity) = {
            let ends = (stream.peer_addr()?, stream.local_addr()?);
            let find = move || owner_of(ends.0, ends.1).and_then(LocalClient::from_uid);
            let client = spawn_blocking(find).await??;
            (client, accounts.look_up(client).await?)
        };

        stream.set_nodelay(true)?;
        let (reader, mut writer) = stream.into_split();
        let mut reader = BufReader::new(reader);
        let mut header = Vec::new();
        (&mut reader).take(TCP_HEADER_BYTES_MAX).read_until(b'\n', &mut header).await?;
        if header.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Err(refusal) = check_access(client, identity.clone(), &local_socket).await {
            writer.write_all(format!("quorate: {refusal}\n").as_bytes()).await.unwrap_or_default();
            return Err(refusal);
        }
        // A web page cannot make a browser begin like this.
        if !header.starts_with(b"[") || !header.trim_ascii_end().ends_with(b"]") {
            return Err(io::Error::other("its first line is not a header such as [admin;...]"));
        }

        let peer = AuthenticatedClient {
            admin: identity.recovery,
            identity,
            transport: Transport::Unix,
            source_host: None,
            login: accounts.login_of(client).await,
        };
        drop(permit);
        Ok(Connection::new(peer, reader, writer, std::future::pending()))
    }
}

async fn check_access(
    client: LocalClient,
    identity: Identity,
    local_socket: &Path,
) -> io::Result<()> {
    let (user, path) = (identity.user.clone(), local_socket.to_owned());
    if spawn_blocking(move || client.may_open(&identity, &path)).await?? {
        return Ok(());
    }
    Err(io::Error::other(format!("the account {user} may not open {}", local_socket.display())))
}

/// Returns the account that owns the socket at `client` which is connected to `server`.
fn owner_of(client: SocketAddr, server: SocketAddr) -> io::Result<u32> {
    let tables = SOCKET_TABLES.iter().filter_map(|file| std::fs::read_to_string(file).ok());
    let mut owners = tables.filter_map(|table| owner_in(&table, client, server));
    owners.next().ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

/// Returns the owner of a socket, from a table in the format of /proc/net/tcp.
fn owner_in(table: &str, client: SocketAddr, server: SocketAddr) -> Option<u32> {
    let is = |field: &str, wanted: SocketAddr| {
        address_in(field) == Some((wanted.ip().to_canonical(), wanted.port()))
    };
    table.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_ascii_whitespace().take(10).collect();
        let [_, own, other, _, _, _, _, uid, _, inode] = *fields else { return None };
        // A socket that its process has closed has no inode, and is shown as that of root.
        uid.parse().ok().filter(|_| inode != "0" && is(own, client) && is(other, server))
    })
}

/// Parses an address and a port. The kernel prints each 32 bits of the address as a number.
fn address_in(field: &str) -> Option<(IpAddr, u16)> {
    let (address, port) = field.split_once(':')?;
    let mut bytes = Vec::new();
    for word in address.as_bytes().chunks(8) {
        bytes.extend(u32::from_str_radix(str::from_utf8(word).ok()?, 16).ok()?.to_ne_bytes());
    }

    let ip = <[u8; 4]>::try_from(&*bytes).map(IpAddr::from);
    let ip = ip.or_else(|_| <[u8; 16]>::try_from(&*bytes).map(IpAddr::from)).ok()?;
    Some((ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::owner_of;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn a_socket_has_an_owner_only_while_its_process_holds_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let stream = TcpStream::connect(server).unwrap();
        let (_accepted, client) = listener.accept().unwrap();
        assert_eq!(owner_of(client, server).unwrap(), rustix::process::geteuid().as_raw());

        drop(stream);
        assert!(owner_of(client, server).is_err());
    }
}
