//! HTTP/1.1 and HTTP/2 for RESTCONF, gNMI and the web page: the life of a connection.

mod body;
mod cookies;
mod exchange;
mod field_text;
#[cfg(feature = "gnmi")]
mod grpc;
mod login;
mod page;
mod page_api;
mod proxies;
pub(super) mod relayed;
mod reply;
mod restconf;
mod routes;
mod sessions;

use self::login::Logins;
use self::restconf::subscriptions::WebSubscriptions;
use self::sessions::SessionPool;
use crate::limits::{
    DRAIN_TIMEOUT_S, HTTP_CANCELLED_MAX, HTTP_HEAD_BYTES_MAX, HTTP_IDLE_S, HTTP_READ_TIMEOUT_S,
    HTTP_REQUESTS_MAX, HTTP_SEND_BUFFER_BYTES,
};
use crate::runtime::network::admission::{AdmissionControl, ConnectionPermit, SessionGuard};
use crate::runtime::network::connection::{WebConnection, WebService};
use crate::runtime::network::login::CertifiedUser;
use crate::runtime::{clock, lock};
use crate::service::SessionService;
use crate::service::auth::accounts::Accounts;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_model::base::time::Timestamp;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::time::{sleep, timeout};

/// The time that a client has to take the last bytes of an idle connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The time that the agent waits for the next part of a request.
const READ_TIMEOUT: Duration = Duration::from_secs(HTTP_READ_TIMEOUT_S);

/// The state that all connections share.
#[derive(Clone)]
struct WebServer {
    service: SessionService,
    logins: Arc<Logins>,
    subscriptions: WebSubscriptions,
    admission: AdmissionControl,
}

/// The state that the requests of one connection share.
struct WebClient {
    service: SessionService,
    logins: Arc<Logins>,
    subscriptions: WebSubscriptions,
    source: SocketAddr,
    /// The user that the certificate of the client names.
    certified: Option<CertifiedUser>,
    permit: Arc<ConnectionPermit>,
    /// Set at the first login. From then on, connections without a login cannot displace this one,
    /// until it is idle.
    admitted: OnceLock<Mutex<Option<SessionGuard>>>,
    sessions: Arc<SessionPool>,
    last_request_at: Mutex<Option<Timestamp>>,
}

/// Returns the service for the listeners of `[http]`.
pub(crate) fn web_service(
    service: &SessionService,
    accounts: &Arc<Accounts>,
    admission: &AdmissionControl,
) -> std::io::Result<Option<WebService>> {
    let server = WebServer {
        service: service.clone(),
        logins: Arc::new(Logins::new(Arc::clone(accounts))?),
        subscriptions: WebSubscriptions::default(),
        admission: admission.clone(),
    };
    Ok(Some(Arc::new(move |connection| Box::pin(serve(server.clone(), connection)))))
}

async fn serve(server: WebServer, connection: WebConnection) {
    let WebServer { service, logins, subscriptions, admission } = server;
    let WebConnection { stream, source, is_http2, certified, permit } = connection;
    let sessions = Arc::new(SessionPool::new(service.clone(), admission));
    let client = Arc::new(WebClient {
        service,
        logins,
        subscriptions,
        source,
        certified,
        permit,
        admitted: OnceLock::new(),
        sessions,
        last_request_at: Mutex::default(),
    });

    let shared = Arc::clone(&client);
    let respond = service_fn(move |request| {
        let client = Arc::clone(&shared);
        *lock(&client.last_request_at) = Some(clock::now());
        Box::pin(
            async move { Ok::<_, Infallible>(page_api::progress::respond(client, request).await) },
        )
    });

    if is_http2 {
        let mut served = http2::Builder::new(TokioExecutor::new())
            .max_concurrent_streams(HTTP_REQUESTS_MAX)
            .max_pending_accept_reset_streams(HTTP_CANCELLED_MAX)
            .max_send_buf_size(HTTP_SEND_BUFFER_BYTES)
            .max_header_list_size(HTTP_HEAD_BYTES_MAX.into())
            .serve_connection(TokioIo::new(stream), respond);
        client.drive(&mut served, |served| served.graceful_shutdown()).await;
        return;
    }

    let mut served = http1::Builder::new()
        .max_buf_size(HTTP_HEAD_BYTES_MAX.into())
        .serve_connection(TokioIo::new(stream), respond);
    client.drive(&mut served, |served| served.graceful_shutdown()).await;

    // hyper has closed its side, unless it still waits for the rest of a head.
    let mut parts = served.into_parts();
    if !parts.read_buf.is_empty() && lock(&client.last_request_at).is_none() {
        let reply =
            b"HTTP/1.1 408 Request Timeout\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        // The connection ends whether or not the client takes the reply.
        drop(timeout(CLOSE_TIMEOUT, parts.io.inner_mut().write_all(reply)).await);
    }
}

impl WebClient {
    /// Runs a connection until it ends, is idle for too long, or the node stops. Open requests can
    /// finish after `close`.
    async fn drive<C: Future<Output = hyper::Result<()>> + Unpin>(
        &self,
        served: &mut C,
        close: fn(Pin<&mut C>),
    ) {
        let mut shutdown = self.service.shutdown();
        tokio::select! {
            biased;
            result = &mut *served => {
                if let Err(error) = result {
                    tracing::debug!(%error, "a connection of HTTP has failed");
                }
                return;
            }
            () = shutdown.requested() => {}
            () = self.idle() => {}
        }
        close(Pin::new(served));

        // A slow client may still be reading the end of a reply from the buffers on its way.
        if let Some(in_session) = self.admitted.get()
            && !shutdown.is_requested()
        {
            self.sessions.keep_idle(0);
            *lock(in_session) = None;
            tokio::select! {
                _ = timeout(self.service.limits().write_stall_timeout, &mut *served) => return,
                () = shutdown.requested() => {}
            }
        }

        let grace = if self.sessions.is_in_use() {
            Duration::from_secs(DRAIN_TIMEOUT_S)
        } else {
            CLOSE_TIMEOUT
        };
        drop(timeout(grace, served).await);
    }

    /// Waits until the connection has had no request for too long.
    async fn idle(&self) {
        let mut active_at = clock::now();
        loop {
            sleep(Duration::from_secs(1)).await;
            self.sessions.keep_idle(1);

            if self.sessions.is_in_use() {
                active_at = clock::now();
            } else if let Some(last_request_at) = *lock(&self.last_request_at) {
                // A request may have begun and ended during the sleep.
                active_at = active_at.max(last_request_at);
            }

            let has_login = self.admitted.get().is_some();
            let timeout_s = if has_login { HTTP_IDLE_S } else { HTTP_READ_TIMEOUT_S };
            if clock::now().ms_since(active_at) >= 1000 * timeout_s {
                return;
            }
        }
    }
}
