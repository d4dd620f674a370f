//! Listens for TCP connections, and gives them to SSH or TLS.

use super::network_device::NetworkDevice;
use super::stream::Stream;
use crate::admission::connections::Listener;
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::Tasks;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;

/// Connections that the system accepts while the server is busy.
pub(super) const BACKLOG: u32 = 1024;

/// The future that serves a connection until it ends.
pub(super) type Served = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Speaks SSH or TLS as the server on TCP connections, whichever side has opened them.
pub(super) trait Protocol: Send + Sync {
    /// Returns `None` if there are too many connections.
    fn accept(
        &self,
        stream: Stream,
        source: SocketAddr,
        tasks: &Tasks,
        shutdown: &Shutdown,
    ) -> Option<Served>;
}

/// Reserves one of `all` addresses.
pub(crate) fn bind(
    address: SocketAddr,
    all: &[SocketAddr],
    device: &NetworkDevice,
) -> io::Result<TcpSocket> {
    let socket = device.socket(address)?;
    let shares_port = |other: &SocketAddr| other.is_ipv4() && other.port() == address.port();
    if address.is_ipv6() && all.iter().any(shares_port) {
        // `[::]` would also occupy the port for IPv4.
        rustix::net::sockopt::set_ipv6_v6only(&socket, true)?;
    }
    crate::runtime::network::connection::bind_socket(socket, address)
}

/// The things that all listeners and calls of a server need.
#[derive(Clone)]
pub(super) struct TransportContext {
    pub(super) admission: AdmissionControl,
    pub(super) tasks: Tasks,
    pub(super) shutdown: Shutdown,
}

impl TransportContext {
    /// Accepts connections until the shutdown signal.
    pub(super) fn spawn_listener(&self, listener: TcpListener, protocol: Arc<dyn Protocol>) {
        let (constant, protocol) = watch::channel(protocol);
        let listening = self.clone().listen(listener, protocol);
        self.tasks.spawn(async move { (listening.await, constant).0 });
    }

    /// Accepts connections until the shutdown signal, or until `protocol` has no sender. Their sessions go on then.
    pub(super) async fn listen(
        self,
        listener: TcpListener,
        mut protocol: watch::Receiver<Arc<dyn Protocol>>,
    ) {
        let Self { admission, tasks, mut shutdown } = self;
        loop {
            let accept = async {
                admission.ready(Listener::Ssh).await;
                let accepted = listener.accept().await?;
                admission.await_logins().await;
                io::Result::Ok(accepted)
            };
            let accepted = tokio::select! {
                () = shutdown.requested() => return,
                () = closed(&mut protocol) => return,
                accepted = accept => accepted,
            };
            match accepted {
                Ok((stream, source)) => {
                    let current = Arc::clone(&protocol.borrow());
                    current
                        .accept(Stream::new(stream), source, &tasks, &shutdown)
                        .into_iter()
                        .for_each(|it| tasks.spawn(it));
                    // Let the task of this connection run first. It records whether the client has already sent
                    // data, which matters if the next connection displaces a silent one.
                    tokio::task::yield_now().await;
                }
                Err(error) => admission.accept_failed("SSH or TLS", &error).await,
            }
        }
    }
}

async fn closed<T>(receiver: &mut watch::Receiver<T>) {
    while receiver.changed().await.is_ok() {}
}
