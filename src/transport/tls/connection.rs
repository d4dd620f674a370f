//! One connection of NETCONF over TLS (RFC 7589), from the handshake to its closure.

use super::clients::CertifiedClients;
use super::files::TlsFiles;
use super::handshake::{Handshake, TlsIdentity};
use super::known_time::LastKnownTime;
use super::{TlsUse, TlsVersion};
use crate::admission::connections::Listener;
use crate::limits::FAILED_LOGINS_LOGGED;
use crate::runtime::log_output::audit::LOST_BY_LIMIT;
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::runtime::network::admission::{AdmissionControl, ConnectionPermit, SessionGuard};
use crate::runtime::network::connection::{
    AuthenticatedClient, Connection, Service, WebConnection, WebService,
};
use crate::runtime::network::login::CertifiedUser;
use crate::runtime::network::vip_connections::{VipConnection, VipConnections};
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::{Tasks, spawn_blocking};
use crate::runtime::{clock, lock};
use crate::service::auth::accounts::Accounts;
use crate::transport::listener::{Protocol, Served};
use crate::transport::stream::Stream;
use quorate_model::state::audit::AUDIT;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;

/// The time that a client has to read the last bytes. Its own bytes are read meanwhile, or else TCP would drop ours.
const LINGER: Duration = Duration::from_secs(1);

/// Characters of a text in the log that a stranger can choose.
const LOGGED_CHARS_MAX: usize = 500;

/// The parts that all endpoints of TLS share.
#[derive(Clone)]
pub(crate) struct TlsContext<S> {
    pub(crate) service: S,
    pub(crate) accounts: Arc<Accounts>,
    pub(crate) admission: AdmissionControl,
    pub(crate) addresses: VipConnections,
    pub(crate) handshake_timeout: Duration,
    pub(crate) version_min: TlsVersion,
    /// The setting `require-revocation-list`, for the endpoints in `/netconf-server`.
    pub(crate) requires_lists: bool,
    pub(crate) time: Arc<LastKnownTime>,
    /// If this is set, the endpoints speak HTTP instead of NETCONF.
    pub(crate) web: Option<WebService>,
}

/// The source of the certificates of an endpoint.
#[derive(Clone)]
pub(in crate::transport) enum IdentitySource {
    Files(Arc<TlsFiles>),
    Fixed(Arc<TlsIdentity>, Arc<CertifiedClients>),
}

#[derive(Clone)]
struct TlsEndpoint<S> {
    context: TlsContext<S>,
    identity: IdentitySource,
    refusals: Arc<LogRateLimit>,
    ignored_certificates: Arc<LogRateLimit>,
}

impl<S: Service> TlsContext<S> {
    /// Returns the protocol for an endpoint.
    pub(in crate::transport) fn for_endpoint(
        &self,
        identity: IdentitySource,
        idle_timeout: Option<Duration>,
    ) -> Arc<dyn Protocol> {
        let context =
            Self { service: self.service.with_idle_timeout(idle_timeout), ..self.clone() };
        Arc::new(TlsEndpoint {
            context,
            identity,
            ignored_certificates: Arc::new(LogRateLimit::new(FAILED_LOGINS_LOGGED)),
            refusals: Arc::new(LogRateLimit::new(FAILED_LOGINS_LOGGED)),
        })
    }
}

impl<S: Service> Protocol for TlsEndpoint<S> {
    fn accept(
        &self,
        stream: Stream,
        source: SocketAddr,
        _: &Tasks,
        shutdown: &Shutdown,
    ) -> Option<Served> {
        let permit = Arc::new(self.context.admission.admit_connection(Listener::Ssh, source)?);
        let address = Arc::new(self.context.addresses.register(stream.local_address().ok()?));
        let (endpoint, mut shutdown) = (self.clone(), shutdown.clone());
        Some(Box::pin(async move {
            let opened = tokio::select! {
                opened = Box::pin(endpoint.handshake(&stream, source, &permit)) => opened,
                () = permit.closed() => return stream.close(),
                () = address.wait_until_moved() => return stream.close(),
                () = shutdown.requested() => return stream.close(),
            };
            if let Some((tls, user)) = opened {
                let mut tls = SharedTls(Arc::new(Mutex::new(tls)));
                let served =
                    endpoint.serve(tls.clone(), (user, source), &permit, Arc::clone(&address));
                Box::pin(served).await;
                // This sends close_notify (RFC 7589, 4).
                drop(timeout(LINGER, tls.shutdown()).await);
            }
            let mut rest = stream.clone();
            let linger = async {
                let closed = rest.shutdown().await;

                // A virtual address may move only when the client has been told.
                drop(address);
                closed.and(tokio::io::copy(&mut rest, &mut tokio::io::sink()).await)
            };
            tokio::select! {
                _ = timeout(LINGER, Box::pin(linger)) => {}
                () = permit.closed() => {}
            }
            stream.close();
        }))
    }
}

impl<S: Service> TlsEndpoint<S> {
    async fn serve(
        &self,
        tls: SharedTls,
        (certified, source): (Option<CertifiedUser>, SocketAddr),
        permit: &Arc<ConnectionPermit>,
        address: Arc<VipConnection>,
    ) {
        if let Some(web) = &self.context.web {
            permit.keys_exchanged();
            let is_http2 = lock(&tls.0).get_ref().1.alpn_protocol() == Some(b"h2");
            let connection = WebConnection {
                stream: Box::new(tls),
                source,
                is_http2,
                certified,
                permit: Arc::clone(permit),
            };
            tokio::select! {
                () = web(connection) => {}
                () = permit.closed() => {}
                () = address.wait_until_moved() => {}
            }
        } else if let Some(certified) = certified {
            let user = certified.user.as_str();
            permit.user_authenticated(user);
            let _in_session = SessionGuard::new(permit);
            let source_host = Some(source.ip().to_canonical().to_string());
            if let Err(reason) = self.context.accounts.catch_up().await {
                tracing::warn!(%source, user, %reason, "refused a session");
                return;
            }

            let peer =
                AuthenticatedClient { source_host, ..self.context.accounts.certified(&certified) };
            let connection =
                Connection::new(
                    peer,
                    tls.clone(),
                    tls,
                    async move { address.wait_until_moved().await },
                );
            if let Err(refusal) = Box::pin(self.context.service.serve(connection)).await {
                tracing::debug!(%source, user, reason = refusal.0, "refused a session");
            }
        }
    }

    /// Returns the connection and the user in its certificate, or logs why there is none.
    async fn handshake(
        &self,
        stream: &Stream,
        source: SocketAddr,
        permit: &ConnectionPermit,
    ) -> Option<(TlsStream<Stream>, Option<CertifiedUser>)> {
        let (identity, clients) = match self.identity.clone() {
            IdentitySource::Files(files) => {
                let clients = Arc::clone(&files.clients);
                (spawn_blocking(move || files.current().0).await.ok()?, clients)
            }
            IdentitySource::Fixed(identity, clients) => (identity, clients),
        };
        let handshake = Handshake::new(
            identity,
            self.context.web.as_ref().map_or(TlsUse::Netconf, |_| TlsUse::Http),
            self.context.version_min,
            self.context.time.now(),
        );
        let accept = async {
            // A request begins with its method, and TLS with a control character.
            if self.context.web.is_some() && stream.peek().await?.is_ascii_uppercase() {
                stream.clone().write_all(b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\nThis port needs https://\n").await?;
                return Err(io::ErrorKind::InvalidData.into());
            }
            tokio_rustls::TlsAcceptor::from(handshake.config().map_err(io::Error::other)?)
                .accept(stream.clone())
                .await
        };
        let speaking = async {
            stream.first_input().await;
            permit.received_data();
            std::future::pending().await
        };
        let accepted = tokio::select! {
            accepted = timeout(self.context.handshake_timeout, accept) => accepted.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
            never = speaking => never,
        };
        let failure = accepted.as_ref().err();
        // A port check sends nothing, and is not a failure.
        if stream.has_input() || failure.is_none_or(|error| error.kind() == io::ErrorKind::TimedOut)
        {
            self.log(&handshake, source, failure);
        }

        let tls = accepted.ok()?;
        let Some(Ok(acceptance)) = handshake.verdict.get() else { return Some((tls, None)) };
        let chain = tls.get_ref().1.peer_certificates()?;
        let trust = Arc::clone(&handshake.identity.trust);
        let certified = clients.watch(chain, acceptance.clone(), trust, self.context.time.now());
        (certified.is_trusted)().then_some((tls, Some(certified)))
    }

    fn log(&self, handshake: &Handshake, source: SocketAddr, failure: Option<&io::Error>) {
        let transport = if self.context.web.is_some() { "https" } else { "tls" };
        let short = |text: &str| String::from_iter(text.chars().take(LOGGED_CHARS_MAX));
        let (subject, fingerprint) =
            handshake.certificate.get().map(|(subject, digest)| (short(subject), digest)).unzip();

        match (failure, handshake.verdict.get()) {
            (None, None) => {}
            (None, Some(Ok(accepted))) => {
                let user = &accepted.user;
                tracing::info!(target: AUDIT, user, %source, method = "certificate", subject, transport, result = "ok", "authenticated");
            }
            (None, Some(Err(reason))) => {
                let Some(suppressed) = self.ignored_certificates.admit(clock::now()) else {
                    LOST_BY_LIMIT.add(1);
                    return;
                };
                tracing::info!(
                    target: AUDIT,
                    %source, reason = short(reason), subject, fingerprint, suppressed, transport, result = "failed",
                    "ignored the certificate of a client"
                );
            }
            (Some(error), _) => {
                let Some(suppressed) = self.refusals.admit(clock::now()) else {
                    LOST_BY_LIMIT.add(1);
                    return;
                };
                let reason = short(&handshake.reason(error));
                tracing::warn!(
                    target: AUDIT,
                    %source, reason, subject, fingerprint, suppressed, transport, result = "failed",
                    "refused a TLS handshake"
                );
            }
        }
    }
}

/// A connection that a session reads and writes, and that is closed after it.
#[derive(Clone)]
struct SharedTls(Arc<Mutex<TlsStream<Stream>>>);

impl AsyncRead for SharedTls {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut tls = lock(&self.0);
        let before = buffer.filled().len();
        let result = Pin::new(&mut *tls).poll_read(context, buffer);
        if buffer.filled().len() > before {
            tls.get_ref().0.set_established();
        }
        result
    }
}

impl AsyncWrite for SharedTls {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *lock(&self.0)).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0)).poll_shutdown(context)
    }
}
