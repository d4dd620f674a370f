//! TLS for NETCONF (RFC 7589) and for HTTP: the listeners and calls of the settings.

pub(super) mod clients;
pub(crate) mod connection;
pub(crate) mod files;
pub(super) mod handshake;
pub(crate) mod known_time;
mod self_signed;
pub(super) mod syslog_receiver;

use self::connection::{IdentitySource, TlsContext};
use self::files::{TlsFileNames, TlsFiles};
use super::call_home::{HomeCall, HomeCaller};
use super::home_targets;
use super::listener::{BACKLOG, TransportContext, bind};
use super::network_device::NetworkDevice;
use crate::runtime::network::connection::Service;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks;
use crate::runtime::tasks::spawn_blocking;
use crate::service::SessionService;
use crate::service::applications::call_home::HomeTransport;
use anyhow::Context;
use quorate_model::state::alarms::transports::TransportSource;
use serde::Deserialize;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::time::timeout;

/// The time between two looks at the files, for the alarms and open sessions. Each handshake looks too.
const LOOK_PAUSE: Duration = Duration::from_millis(500);

/// A version of TLS.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub(crate) enum TlsVersion {
    #[default]
    #[serde(rename = "1.2")]
    Tls12,
    #[serde(rename = "1.3")]
    Tls13,
}

/// The protocol inside of TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TlsUse {
    Netconf,
    Http,
}

impl TlsUse {
    /// Returns the name of its table in the settings.
    pub(crate) fn table(self) -> &'static str {
        if self == Self::Http { "http" } else { "tls" }
    }

    fn name(self) -> &'static str {
        if self == Self::Http { "HTTPS" } else { "TLS" }
    }
}

/// The files and the addresses of a server that does not listen yet.
pub(crate) struct ReservedTls {
    files: Arc<TlsFiles>,
    sockets: Vec<(TcpSocket, SocketAddr)>,
}

impl ReservedTls {
    /// Reads the files, and reserves the addresses.
    ///
    /// # Errors
    /// If a file cannot be used, or an address is in use.
    pub(crate) fn reserve(
        names: TlsFileNames,
        listen: &[SocketAddr],
        device: &NetworkDevice,
    ) -> anyhow::Result<Self> {
        let name = names.usage.name();
        if names.is_created() {
            self_signed::create(&names.certificate, listen, &names.storage_keys)
                .with_context(|| format!("cannot create {}", names.certificate.display()))?;
        }
        let files = Arc::new(TlsFiles::open(names).map_err(anyhow::Error::msg)?);
        let reserve = |&address| {
            Ok((
                bind(address, listen, device)
                    .with_context(|| format!("cannot listen for {name} on {address}"))?,
                address,
            ))
        };
        Ok(Self { files, sockets: listen.iter().map(reserve).collect::<anyhow::Result<_>>()? })
    }

    /// Begins to listen. Returns the future that serves clients and calls `managers` until the shutdown signal, and then
    /// waits for the sessions to end.
    ///
    /// # Errors
    /// If an address is in use.
    pub(crate) fn open<S: Service>(
        self,
        context: TlsContext<S>,
        sessions: SessionService,
        (managers, caller): (Vec<String>, HomeCaller),
        mut shutdown: Shutdown,
    ) -> anyhow::Result<impl Future<Output = ()> + use<S>> {
        let (Self { files, sockets }, mut listeners) = (self, Vec::new());
        let (name, table) = (files.names.usage.name(), files.names.usage.table());
        for (socket, address) in sockets {
            let listener = socket
                .listen(BACKLOG)
                .with_context(|| format!("cannot listen for {name} on {address}"))?;
            tracing::info!(address = %listener.local_addr()?, "listening for {name}");
            listeners.push(listener);
        }
        Ok(async move {
            let (tasks, running) = tasks::channel();
            let ctx = TransportContext {
                admission: context.admission.clone(),
                tasks,
                shutdown: shutdown.clone(),
            };
            let protocol = context.for_endpoint(IdentitySource::Files(Arc::clone(&files)), None);
            listeners.into_iter().for_each(|it| ctx.spawn_listener(it, Arc::clone(&protocol)));
            managers
                .into_iter()
                .for_each(|it| HomeCall::spawn(it, Arc::clone(&protocol), caller.clone(), &ctx));
            if context.web.is_none() {
                ctx.tasks.spawn(home_targets::follow(
                    HomeTransport::Tls,
                    Arc::clone(&protocol),
                    caller,
                    ctx.clone(),
                ));
            }
            drop(ctx);
            while !shutdown.is_requested() {
                let files = Arc::clone(&files);
                let now = context.time.now();
                let look = move || {
                    let (_, state) = files.current();
                    files.clients.review(now);
                    state
                };
                if let Ok(state) = spawn_blocking(look).await {
                    sessions.report_transport(TransportSource::Files(table), state);
                }
                timeout(LOOK_PAUSE, shutdown.requested()).await.unwrap_or_default();
            }
            running.ended().await;
        })
    }
}
