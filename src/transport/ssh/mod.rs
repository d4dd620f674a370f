//! SSH for NETCONF (RFC 6242) and for the command line: the server, its users and its host keys.

pub(crate) mod algorithms;
mod certificate;
mod channel;
mod connection;
mod greeting;
pub(crate) mod host_key;
pub(crate) mod presented_keys;
#[cfg(test)]
mod tests;

use self::algorithms::SshAlgorithms;
use self::connection::{METHODS, SshConnection};
use self::greeting::SshGreeting;
use self::host_key::HostKeyError;
use self::presented_keys::{PresentedKeys, SharedKeys};
use super::call_home::{HomeCall, HomeCaller};
use super::home_targets;
use super::listener::{BACKLOG, Protocol, Served, TransportContext, bind};
use super::network_device::NetworkDevice;
use super::stream::{READ_AHEAD_BYTES, Stream};
use crate::admission::connections::Listener;
use crate::limits::VIP_DRAIN_MS;
use crate::limits::{
    FAILED_LOGINS_LOGGED, SESSION_END_TIMEOUT_S, SSH_LOGGED_CHARS_MAX, SSH_REFUSED_KEYS_MAX,
};
use crate::runtime::clock;
use crate::runtime::disk::storage_keys::StorageKeys;
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::runtime::network::admission::{AdmissionControl, ConnectionPermit};
use crate::runtime::network::connection::Service;
use crate::runtime::network::vip_connections::{VipConnection, VipConnections};
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks;
use crate::runtime::tasks::Tasks;
use crate::service::applications::call_home::HomeTransport;
use crate::service::auth::accounts::Accounts;
use connection::ConnectionSignals;
use quorate_model::base::cluster::host_keys::HostKeys;
use russh::keys::{Algorithm, EcdsaCurve, HashAlg, PrivateKey};
use russh::{Disconnect, MethodSet, Preferred, SshId, cipher, kex, mac, server};
use std::borrow::Cow;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

/// The identification string of the server (RFC 4253, 4.2).
const SOFTWARE: &str = concat!("SSH-2.0-Quorate_", env!("CARGO_PKG_VERSION"));

/// The settings of the SSH server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SshSettings {
    /// Empty if the server only calls home.
    pub(crate) listen: Vec<SocketAddr>,
    /// The files of the host keys, at least one. The first file is created if it does not exist.
    pub(crate) host_keys: Vec<PathBuf>,
    /// Wrong passwords of one connection, at least 1.
    pub(crate) auth_attempts_max: usize,
    pub(crate) auth_timeout: Duration,
    pub(crate) algorithms: SshAlgorithms,
    pub(crate) device: NetworkDevice,
    pub(crate) storage_keys: StorageKeys,
}

/// The reason why the SSH server does not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SshError {
    #[error(transparent)]
    HostKey(#[from] HostKeyError),
    #[error("cannot listen for SSH on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
}

/// The address and the host keys of an SSH server that does not listen yet. A node reserves them
/// before it joins a cluster, because a member without its SSH server would be useless to the
/// cluster.
pub(crate) struct ReservedSsh {
    sockets: Vec<(TcpSocket, SocketAddr)>,
    host_keys: Vec<PrivateKey>,
    settings: SshSettings,
    /// The source of the keys that replace `host_keys`.
    pub(crate) shared_keys: Option<SharedKeys>,
    pub(crate) addresses: VipConnections,
}

impl ReservedSsh {
    /// Loads or creates the host keys, and reserves the address. Clients are refused until the
    /// server opens.
    ///
    /// # Errors
    /// If a host key cannot be used, or if the address is in use. A new host key is kept.
    pub(crate) fn reserve(settings: SshSettings) -> Result<Self, SshError> {
        let host_keys = host_key::load_all(&settings.host_keys, &settings.storage_keys)?;
        let reserve = |&address| match bind(address, &settings.listen, &settings.device) {
            Ok(socket) => Ok((socket, address)),
            Err(source) => Err(SshError::Listen { address, source }),
        };
        let sockets = settings.listen.iter().map(reserve).collect::<Result<_, _>>()?;
        Ok(Self {
            sockets,
            host_keys,
            settings,
            shared_keys: None,
            addresses: VipConnections::default(),
        })
    }

    /// Checks that the chosen algorithms leave one of the keys in the files.
    pub(crate) fn check_algorithms(&self) -> anyhow::Result<()> {
        self.settings.algorithms.check_keys(&self.host_keys)
    }

    /// Returns the keys in the files, in the form for a cluster.
    pub(crate) fn host_keys(&self) -> io::Result<HostKeys> {
        crate::service::auth::host_keys::encode(&self.host_keys)
    }
}

/// An SSH server that accepts connections.
pub(crate) struct SshServer<S> {
    listeners: Vec<(TcpListener, SocketAddr)>,
    /// The managers in the settings, and the conditions of all calls.
    calls: Option<(Vec<String>, HomeCaller)>,
    acceptor: Acceptor<S>,
}

/// Serves SSH on TCP connections, whichever side has opened them.
#[derive(Clone)]
pub(super) struct Acceptor<S> {
    auth_timeout: Duration,
    admission: AdmissionControl,
    shared: Arc<SshContext<S>>,
}

/// The data that all connections share.
struct SshContext<S> {
    keys: PresentedKeys,
    addresses: VipConnections,
    accounts: Arc<Accounts>,
    failed_logins: LogRateLimit,
    refused_keys: LogRateLimit,
    failed_negotiations: LogRateLimit,
    attempts_max: usize,
    service: S,
}

impl<S: Service> SshServer<S> {
    /// Begins to listen.
    ///
    /// # Errors
    /// If the address is in use.
    pub(crate) fn open(
        reserved: ReservedSsh,
        accounts: Arc<Accounts>,
        service: S,
        admission: AdmissionControl,
    ) -> Result<Self, SshError> {
        let ReservedSsh { sockets, host_keys, settings, shared_keys, addresses } = reserved;
        let mut listeners = Vec::new();
        for (socket, address) in sockets {
            let fail = |source| SshError::Listen { address, source };
            let listener = socket.listen(BACKLOG).map_err(fail)?;
            let address = listener.local_addr().map_err(fail)?;
            if !listeners.is_empty() {
                tracing::info!(%address, "listening for SSH at a further address");
            }
            listeners.push((listener, address));
        }
        let keys = PresentedKeys::new(
            host_keys,
            shared_keys,
            settings.auth_attempts_max,
            settings.algorithms.clone(),
        );
        let shared =
            SshContext::new(keys, addresses, accounts, settings.auth_attempts_max, service);
        let auth_timeout = settings.auth_timeout;
        let acceptor = Acceptor { auth_timeout, admission, shared: Arc::new(shared) };
        Ok(Self { listeners, calls: None, acceptor })
    }

    /// Lets the server call these managers, and those of applications, when it is the turn of this node.
    pub(crate) fn call_home(&mut self, managers: Vec<String>, caller: HomeCaller) {
        self.calls = Some((managers, caller));
    }

    /// Returns the first address on which the server listens. If port 0 is configured, the system has
    /// chosen the port.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.listeners.first().map(|(_, address)| *address)
    }

    /// Serves clients until the shutdown signal. Then waits for the sessions to end, and closes the
    /// connections.
    pub(crate) async fn serve(self, shutdown: Shutdown) {
        let (tasks, running) = tasks::channel();
        let Self { listeners, calls, acceptor } = self;
        let ctx = TransportContext { admission: acceptor.admission.clone(), tasks, shutdown };
        let protocol: Arc<dyn Protocol> = Arc::new(acceptor);
        if let Some((managers, caller)) = calls {
            for manager in managers {
                HomeCall::spawn(manager, Arc::clone(&protocol), caller.clone(), &ctx);
            }
            ctx.tasks.spawn(home_targets::follow(
                HomeTransport::Ssh,
                Arc::clone(&protocol),
                caller,
                ctx.clone(),
            ));
        }
        for (listener, _) in listeners {
            ctx.spawn_listener(listener, Arc::clone(&protocol));
        }
        drop(ctx);
        running.ended().await;
    }

    /// Returns the part that serves connections.
    pub(super) fn acceptor(&self) -> Acceptor<S> {
        self.acceptor.clone()
    }
}

impl<S: Service> Acceptor<S> {
    /// Returns the protocol for an endpoint with other host keys. Its users and limits are the same.
    pub(super) fn for_endpoint(
        &self,
        host_keys: Vec<PrivateKey>,
        idle_timeout: Option<Duration>,
    ) -> Result<Arc<dyn Protocol>, String> {
        let algorithms = self.shared.keys.algorithms.clone();
        algorithms.check_keys(&host_keys).map_err(|error| error.to_string())?;

        let SshContext { addresses, accounts, attempts_max, service, .. } = &*self.shared;
        let keys = PresentedKeys::new(host_keys, None, *attempts_max, algorithms);
        let shared = SshContext::new(
            keys,
            addresses.clone(),
            Arc::clone(accounts),
            *attempts_max,
            service.with_idle_timeout(idle_timeout),
        );
        Ok(Arc::new(Self { shared: Arc::new(shared), ..self.clone() }))
    }
}

impl<S: Service> Protocol for Acceptor<S> {
    fn accept(
        &self,
        stream: Stream,
        source: SocketAddr,
        tasks: &Tasks,
        shutdown: &Shutdown,
    ) -> Option<Served> {
        let permit = self.admission.admit_connection(Listener::Ssh, source)?;
        let accepted = Accepted {
            shared: Arc::clone(&self.shared),
            tasks: tasks.clone(),
            address: self.shared.addresses.register(stream.local_address().ok()?),
            stream,
            source,
            auth_timeout: self.auth_timeout,
        };
        Some(Box::pin(accepted.serve(Arc::new(permit), shutdown.clone())))
    }
}

/// A new connection, before the handshake.
struct Accepted<S> {
    shared: Arc<SshContext<S>>,
    tasks: Tasks,
    address: VipConnection,
    stream: Stream,
    source: SocketAddr,
    auth_timeout: Duration,
}

impl<S: Service> Accepted<S> {
    async fn serve(self, permit: Arc<ConnectionPermit>, mut shutdown: Shutdown) {
        let Self { shared, tasks, address, stream, source, auth_timeout } = self;
        let (on_authenticated, authenticated) = oneshot::channel();
        let running = Arc::new(watch::Sender::new(0));
        let mut sessions = running.subscribe();
        let signals = ConnectionSignals { authenticated: on_authenticated, running };
        let handler =
            SshConnection::new(Arc::clone(&shared), tasks, source, Arc::clone(&permit), signals);
        let mut connection = Box::pin(shared.run(stream.clone(), source, handler));
        let speaking = async {
            stream.first_input().await;
            permit.received_data();
            std::future::pending().await
        };
        let authenticated = async {
            // Without a sender, the connection is about to end, and must still log its reason.
            let Ok(handle) = authenticated.await else { return std::future::pending().await };
            handle
        };
        let handle = tokio::select! {
            result = &mut connection => return report(source, result),
            handle = timeout(auth_timeout, authenticated) => handle,
            () = speaking => return,
            () = permit.closed() => return stream.close(),
            () = address.wait_until_moved() => return stream.close(),
            () = shutdown.requested() => return stream.close(),
        };
        let Ok(handle) = handle else {
            tracing::debug!(
                %source,
                "the client did not authenticate in time, closing the connection"
            );
            return stream.close();
        };
        stream.set_established();
        tokio::select! {
            result = &mut connection => return report(source, result),
            () = permit.closed() => return stream.close(),
            () = stream.lingered() => return stream.close(),
            () = address.wait_until_moved() => {
                tracing::info!(%source, "closing a connection to a virtual address that moves");
                let reason = "the address moves to another member: connect again".to_owned();
                let told = async { tokio::join!(handle.disconnect(Disconnect::ByApplication, reason, String::new()), connection) };
                drop(timeout(Duration::from_millis(VIP_DRAIN_MS / 2), told).await);
                return stream.close();
            }
            () = shutdown.requested() => {}
        }
        let farewell = async {
            // The sessions receive the shutdown signal themselves.
            let ended = sessions.wait_for(|count| *count == 0).await.is_ok();
            let (reason, language) = ("shutting down".to_owned(), String::new());
            let told = handle.disconnect(Disconnect::ByApplication, reason, language).await.is_ok();
            (ended && told).then_some(connection.await)
        };
        if timeout(Duration::from_secs(SESSION_END_TIMEOUT_S), farewell).await.is_err() {
            tracing::debug!(%source, "the client did not accept the end of the connection in time");
        }
        stream.close();
    }
}

impl<S: Service> SshContext<S> {
    fn new(
        keys: PresentedKeys,
        addresses: VipConnections,
        accounts: Arc<Accounts>,
        attempts_max: usize,
        service: S,
    ) -> Self {
        let [failed_logins, refused_keys, failed_negotiations] =
            [FAILED_LOGINS_LOGGED; 3].map(LogRateLimit::new);

        Self {
            keys,
            addresses,
            accounts,
            failed_logins,
            refused_keys,
            failed_negotiations,
            attempts_max,
            service,
        }
    }

    /// Speaks SSH on a connection until it ends.
    async fn run(
        &self,
        mut stream: Stream,
        source: SocketAddr,
        handler: SshConnection<S>,
    ) -> Result<(), russh::Error> {
        let mut input = BufReader::with_capacity(READ_AHEAD_BYTES, stream.clone());
        stream.send_ahead(format!("{SOFTWARE}\r\n").as_bytes()).await?;
        let greeting = SshGreeting::read(&mut input).await?;
        let configs = self.keys.now();
        let config =
            if greeting.would_abandon_ed25519() { configs.with_stored } else { configs.with_all };
        let config = self.keys.with_keepalive(config, stream.keepalive);
        let SshGreeting { bytes, software } = greeting;
        let link = handler.link();
        let stream = tokio::io::join(io::Cursor::new(bytes).chain(input), stream);
        let result = match server::run_stream(config, stream, handler).await {
            Ok(session) => {
                link.handle.get_or_init(|| session.handle());
                session.await
            }
            Err(error) => Err(error),
        };
        // A port check sends nothing, and is not a failure.
        if let Err(error) = &result
            && !software.is_empty()
            && !link.has_negotiated.load(Ordering::Relaxed)
            && let Some(suppressed) = self.failed_negotiations.admit(clock::now())
        {
            let reason: String = error.to_string().chars().take(SSH_LOGGED_CHARS_MAX).collect();
            tracing::info!(%source, software, reason, suppressed, "SSH negotiation failed");
        }
        result
    }
}

/// Logs the end of a connection.
fn report(source: SocketAddr, result: Result<(), russh::Error>) {
    match result {
        Ok(()) => tracing::debug!(%source, "SSH connection closed"),
        Err(error) => tracing::debug!(%source, %error, "SSH connection closed with an error"),
    }
}

/// Returns the settings of the SSH library. A comment gives the reason for each setting that
/// differs from the default.
fn config(
    host_keys: Vec<PrivateKey>,
    attempts_max: usize,
    algorithms: &SshAlgorithms,
) -> server::Config {
    let mut config = server::Config::default();
    config.server_id = SshId::Standard(Cow::Borrowed(SOFTWARE));
    // The default also offers `hostbased`.
    config.methods = MethodSet::from(METHODS.as_slice());
    // `Backoff` delays failed attempts. A delay here would apply to each key that a client
    // offers.
    config.auth_rejection_time = Duration::ZERO;
    config.auth_rejection_time_initial = Some(Duration::ZERO);
    // The library also counts refused keys, and the request with the method `none`.
    config.max_auth_attempts = attempts_max.saturating_add(SSH_REFUSED_KEYS_MAX + 1);
    config.preferred = algorithms.offered(&host_keys);
    config.keys = host_keys;
    // Clients on libssh or libssh2 read nothing between two calls, so they answer neither a
    // keep-alive nor a key exchange. TCP detects dead peers, and keys are renewed by volume.
    config.inactivity_timeout = None;
    config.limits.rekey_time_limit = Duration::MAX;
    config.nodelay = true;
    config
}

/// Returns the key algorithms for the host keys and for the keys of users (RFC 8308). RSA with
/// SHA-1 is never used. The order of the client decides which algorithm is used.
fn host_algorithms() -> [Algorithm; 6] {
    [
        Algorithm::Ed25519,
        // RFC 5656, 3.
        Algorithm::Ecdsa { curve: EcdsaCurve::NistP256 },
        Algorithm::Ecdsa { curve: EcdsaCurve::NistP384 },
        Algorithm::Ecdsa { curve: EcdsaCurve::NistP521 },
        // RFC 8332, 3.
        Algorithm::Rsa { hash: Some(HashAlg::Sha512) },
        Algorithm::Rsa { hash: Some(HashAlg::Sha256) },
    ]
}

/// Returns the algorithms that the server supports. The order of the client decides which ones are
/// used.
fn preferred() -> Preferred {
    Preferred {
        kex: Cow::Borrowed(&[
            kex::MLKEM768X25519_SHA256,
            kex::CURVE25519,
            kex::CURVE25519_PRE_RFC_8731,
            kex::ECDH_SHA2_NISTP256,
            kex::ECDH_SHA2_NISTP384,
            kex::ECDH_SHA2_NISTP521,
            kex::DH_G16_SHA512,
            kex::DH_G14_SHA256,
            kex::EXTENSION_SUPPORT_AS_SERVER,
            kex::EXTENSION_OPENSSH_STRICT_KEX_AS_SERVER,
        ]),
        key: Cow::Owned(host_algorithms().to_vec()),
        cipher: Cow::Borrowed(&[
            cipher::CHACHA20_POLY1305,
            cipher::AES_128_GCM,
            cipher::AES_256_GCM,
            cipher::AES_128_CTR,
            cipher::AES_192_CTR,
            cipher::AES_256_CTR,
        ]),
        mac: Cow::Borrowed(&[
            mac::HMAC_SHA256_ETM,
            mac::HMAC_SHA512_ETM,
            mac::HMAC_SHA256,
            mac::HMAC_SHA512,
        ]),
        ..Preferred::DEFAULT
    }
}
