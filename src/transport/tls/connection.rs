//! One connection of NETCONF over TLS (RFC 7589), from the handshake to its closure.

use super::TlsUse;
use super::files::TlsFiles;
use super::handshake::{Handshake, TlsIdentity};
use crate::admission::connections::Listener;
use crate::base::limits::FAILED_LOGINS_LOGGED;
use crate::runtime::admission::{AdmissionControl, ConnectionPlace, InSession};
use crate::runtime::connection::{
    AuthenticatedClient, Connection, Service, WebConnection, WebService,
};
use crate::runtime::moving::{AddressUser, MovingAddresses};
use crate::runtime::rare_line::RareLine;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::Tasks;
use crate::runtime::{clock, lock};
use crate::service::auth::accounts::Accounts;
use crate::transport::listener::{Protocol, Served};
use crate::transport::stream::Stream;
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
    pub(crate) addresses: MovingAddresses,
    pub(crate) handshake_timeout: Duration,
    /// If this is set, the endpoints speak HTTP instead of NETCONF.
    pub(crate) web: Option<WebService>,
}

/// The place of the certificates of an endpoint.
#[derive(Clone)]
pub(in crate::transport) enum IdentitySource {
    Files(Arc<TlsFiles>),
    Fixed(Arc<TlsIdentity>),
}

#[derive(Clone)]
struct TlsEndpoint<S> {
    context: TlsContext<S>,
    identity: IdentitySource,
    refusals: Arc<RareLine>,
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
            refusals: Arc::new(RareLine::up_to(FAILED_LOGINS_LOGGED)),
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
        let place = Arc::new(self.context.admission.enter(Listener::Ssh, source)?);
        let address = self.context.addresses.enter(stream.local_address().ok()?);
        let (endpoint, mut shutdown) = (self.clone(), shutdown.clone());
        Some(Box::pin(async move {
            let opened = tokio::select! {
                opened = Box::pin(endpoint.handshake(&stream, source, &place)) => opened,
                () = place.closed() => return stream.close(),
                () = address.moved() => return stream.close(),
                () = shutdown.requested() => return stream.close(),
            };
            if let Some((tls, user)) = opened {
                let mut tls = SharedTls(Arc::new(Mutex::new(tls)));
                Box::pin(endpoint.serve(tls.clone(), (user, source), &place, address)).await;
                // This sends close_notify (RFC 7589, 4).
                drop(timeout(LINGER, tls.shutdown()).await);
            }
            let mut rest = stream.clone();
            let linger = async {
                rest.shutdown().await.and(tokio::io::copy(&mut rest, &mut tokio::io::sink()).await)
            };
            tokio::select! {
                _ = timeout(LINGER, Box::pin(linger)) => {}
                () = place.closed() => {}
            }
            stream.close();
        }))
    }
}

impl<S: Service> TlsEndpoint<S> {
    async fn serve(
        &self,
        tls: SharedTls,
        (certified, source): (Option<String>, SocketAddr),
        place: &Arc<ConnectionPlace>,
        address: AddressUser,
    ) {
        if let Some(web) = &self.context.web {
            place.keys_exchanged();
            let is_http2 = lock(&tls.0).get_ref().1.alpn_protocol() == Some(b"h2");
            let connection = WebConnection {
                stream: Box::new(tls),
                source,
                is_http2,
                certified,
                place: Arc::clone(place),
            };
            tokio::select! {
                () = web(connection) => {}
                () = place.closed() => {}
                () = address.moved() => {}
            }
        } else if let Some(user) = certified {
            place.user_authenticated(&user);
            let _in_session = InSession::new(place);
            let source_host = Some(source.ip().to_canonical().to_string());
            let peer =
                AuthenticatedClient { source_host, ..self.context.accounts.certified(&user) };
            let connection =
                Connection::new(peer, tls.clone(), tls, async move { address.moved().await });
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
        place: &ConnectionPlace,
    ) -> Option<(TlsStream<Stream>, Option<String>)> {
        let identity = match self.identity.clone() {
            IdentitySource::Files(files) => {
                tokio::task::spawn_blocking(move || files.current().0).await.ok()?
            }
            IdentitySource::Fixed(identity) => identity,
        };
        let handshake = Handshake::new(
            identity,
            self.context.web.as_ref().map_or(TlsUse::Netconf, |_| TlsUse::Http),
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
            place.received_data();
            std::future::pending().await
        };
        let accepted = tokio::select! {
            accepted = timeout(self.context.handshake_timeout, accept) => accepted.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
            never = speaking => never,
        };
        let short = |text: &str| String::from_iter(text.chars().take(LOGGED_CHARS_MAX));
        let (subject, fingerprint) =
            handshake.certificate.get().map(|(subject, digest)| (short(subject), digest)).unzip();
        match (accepted, handshake.verdict.get()) {
            (Ok(tls), Some(Ok(user))) => {
                tracing::info!(user, %source, method = "certificate", subject, "authenticated");
                return Some((tls, Some(user.clone())));
            }
            (Ok(tls), None) => return Some((tls, None)),
            // A check of the port sends nothing, and is no failure.
            (Err(error), _) if stream.has_input() || error.kind() == io::ErrorKind::TimedOut => {
                if let Some(suppressed) = self.refusals.admit(clock::now()) {
                    let reason = short(&handshake.reason(&error));
                    tracing::warn!(%source, reason, subject, fingerprint, suppressed, "refused a TLS handshake");
                }
            }
            _ => {}
        }
        None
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
