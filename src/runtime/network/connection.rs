//! The interface between the transports and the sessions that they carry.

use super::login::{CertifiedUser, Login};
use crate::admission::memory::Owner;
use quorate_cluster::agent::event::EndCause;
use quorate_cluster::notification::event::EventSession;
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::SessionId;
use quorate_model::base::text::screen::ScreenSize;
use quorate_model::state::view::Transport;
use serde::{Deserialize, Serialize};
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpSocket;
use tokio::sync::oneshot;

/// A client that the transport has authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AuthenticatedClient {
    pub(crate) identity: Identity,
    pub(crate) transport: Transport,
    /// The address of the client, to show it to operators. The local socket has none.
    pub(crate) source_host: Option<String>,
    /// True if the client may use the operations of the module `quorate-cluster`.
    pub(crate) admin: bool,
    pub(crate) login: Login,
}

impl AuthenticatedClient {
    /// Describes a session of this client for events.
    pub(crate) fn session(&self, id: SessionId) -> EventSession<'_> {
        EventSession { id, user: &self.identity.user, source_host: self.source_host.as_deref() }
    }

    /// Returns the owner of the memory that the messages of this client use.
    pub(crate) fn owner(&self) -> Owner {
        let name = self.identity.user.as_str().into();
        if self.admin { Owner::Administrator(name) } else { Owner::User(name) }
    }
}

/// The connection of an authenticated client.
pub(crate) struct Connection {
    pub(crate) peer: AuthenticatedClient,
    /// The id of the process of a local client.
    pub(crate) process: Option<u32>,
    pub(crate) reader: Box<dyn AsyncRead + Unpin + Send>,
    pub(crate) writer: Box<dyn AsyncWrite + Unpin + Send>,
    pub(crate) gone: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// Completes when the client has stopped reading replies. The requests that it has sent can
    /// still be read, and the changes that it requested are still carried out.
    pub(crate) stopped_reading: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// Set if the client wants the command line instead of NETCONF.
    pub(crate) shell: Option<ShellRequest>,
    /// The `idle-timeout` of its endpoint. It applies in addition to that of the settings.
    pub(crate) idle_timeout: Option<Duration>,
}

impl Connection {
    /// Creates the connection of a client. `gone` completes when the client can neither send nor
    /// receive any more. If the client only stops sending, `reader` reaches its end, and the client
    /// still gets its replies. A single task must poll both `reader` and `gone`, and it must poll
    /// `gone` whenever it runs.
    pub(crate) fn new(
        peer: AuthenticatedClient,
        reader: impl AsyncRead + Unpin + Send + 'static,
        writer: impl AsyncWrite + Unpin + Send + 'static,
        gone: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        let (reader, writer) = (Box::new(reader), Box::new(writer));
        let stopped_reading = Box::pin(std::future::pending());
        Self {
            peer,
            process: None,
            reader,
            writer,
            gone: Box::pin(gone),
            stopped_reading,
            shell: None,
            idle_timeout: None,
        }
    }
}

/// The options that a client of the command line requests.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ShellRequest {
    /// `None` if it has no terminal.
    pub(crate) screen: Option<ScreenSize>,
    /// The commands to carry out, instead of those in the input.
    pub(crate) command: Option<String>,
    /// Receives the exit status of the session. Without it, the status follows the output as a trailer.
    #[serde(skip)]
    pub(crate) end: Option<oneshot::Sender<ShellEnd>>,
}

/// The exit status of a session of the command line, and its lines for standard error.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ShellEnd {
    pub(crate) status: u8,
    pub(crate) complaints: String,
}

impl ShellEnd {
    /// Returns the encoding that follows the output. It begins with a zero byte, which no output has.
    pub(crate) fn trailer(&self) -> String {
        format!("\0{}\n", serde_json::to_string(self).unwrap_or_default())
    }
}

/// The reason why an authenticated client gets no session. Nothing has been sent to the client yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SessionRefusal(pub(crate) String);

/// Serves clients. Each front end implements it.
pub(crate) trait Service: Clone + Send + Sync + 'static {
    /// Serves one client until its session ends, and returns the cause of the end. Returns an error
    /// if the client gets no session.
    fn serve(
        &self,
        connection: Connection,
    ) -> impl Future<Output = Result<EndCause, SessionRefusal>> + Send;

    /// Returns the service for an endpoint with this `idle-timeout`.
    fn with_idle_timeout(&self, _timeout: Option<Duration>) -> Self {
        self.clone()
    }
}

/// Reserves an address. The socket does not listen yet. The machine need not have the address yet,
/// because an application may have to set it from the configuration.
///
/// # Errors
/// If the address is in use.
pub(crate) fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    bind_socket(socket, address)
}

/// Reserves an address with a socket on which the caller has set further options.
pub(crate) fn bind_socket(socket: TcpSocket, address: SocketAddr) -> io::Result<TcpSocket> {
    // Old connections of an earlier process must not block the address.
    socket.set_reuseaddr(true)?;
    match socket.bind(address) {
        Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
            // This option also holds for IPv6.
            rustix::net::sockopt::set_ip_freebind(&socket, true)?;
            socket.bind(address)?;
            tracing::warn!(%address, "nobody can connect to this address until the machine has it");
        }
        bound => bound.map_err(|error| super::dns::with_zone_advice(error, address))?,
    }
    Ok(socket)
}

/// A connection of HTTPS after its handshake. Its users log in with each request.
pub(crate) struct WebConnection {
    pub(crate) stream: Box<dyn Duplex>,
    pub(crate) source: SocketAddr,
    pub(crate) is_http2: bool,
    /// The user that the certificate of the client names.
    pub(crate) certified: Option<CertifiedUser>,
    pub(crate) permit: std::sync::Arc<super::admission::ConnectionPermit>,
}

/// Both directions of a connection.
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Duplex for T {}

/// Serves a connection of HTTPS until it ends.
pub(crate) type WebService =
    std::sync::Arc<dyn Fn(WebConnection) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send + Sync>;
