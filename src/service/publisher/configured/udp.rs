//! Sends messages with UDP-notif.

use super::link::LinkError;
use crate::limits::DATAGRAMS_PER_MS;
use crate::runtime::network::dns::Lookup;
use crate::service::ClientSession;
use quorate_protocols::push::chunks::Chunks;
use quorate_protocols::push::configured::UdpDestination;
use quorate_protocols::push::messages::PushEncoding;
use quorate_protocols::push::udp_notif::{MessageHeader, Segmentation, Segmenter};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep_until};

/// A connected socket, so that the kernel reports a closed port.
pub(super) struct UdpLink {
    socket: UdpSocket,
    address: SocketAddr,
    segmentation: Segmentation,
    publisher_id: u32,
    /// The start of the current burst, and its datagrams so far.
    burst: (Instant, u32),
}

impl UdpLink {
    pub(super) async fn open(
        destination: &UdpDestination,
        publisher_id: u32,
    ) -> Result<Self, LinkError> {
        let (socket, address) = connect(destination).await.map_err(|error| {
            LinkError::Unreachable(format!("cannot send to {}: {error}", destination.host))
        })?;

        Ok(Self {
            socket,
            address,
            segmentation: destination.segmentation,
            publisher_id,
            burst: (Instant::now(), 0),
        })
    }

    pub(super) fn message_bytes_max(&self) -> usize {
        self.segmentation.message_bytes_max()
    }

    /// Sends one message. Only one chunk of it is in memory at a time.
    pub(super) async fn send(
        &mut self,
        session: &ClientSession,
        encoding: PushEncoding,
        message_id: u32,
        mut chunks: Chunks,
    ) -> Result<(), LinkError> {
        let header = MessageHeader { encoding, publisher_id: self.publisher_id, message_id };
        let mut segmenter = Segmenter::new(header, self.segmentation, chunks.total_bytes());

        while let Some(chunk) = session.next_chunk(&mut chunks).await {
            let mut rest = &*chunk;
            while let Some(datagram) = segmenter.next(&mut rest) {
                self.keep_pace().await;
                self.socket.send(datagram).await.map_err(|error| self.unreachable(&error))?;
            }
        }
        Ok(())
    }

    /// Waits for an error message of ICMP.
    pub(super) async fn broken(&self) -> LinkError {
        let take_error = || self.socket.take_error()?.ok_or(io::ErrorKind::WouldBlock.into());
        let (Ok(error) | Err(error)) = self.socket.async_io(Interest::ERROR, take_error).await;
        self.unreachable(&error)
    }

    /// UDP has no flow control, so a long message at full speed would overrun its receiver.
    async fn keep_pace(&mut self) {
        let (began, count) = self.burst;
        if count < DATAGRAMS_PER_MS {
            self.burst.1 += 1;
            return;
        }

        sleep_until(began + Duration::from_millis(1)).await;
        self.burst = (Instant::now(), 1);
    }

    fn unreachable(&self, error: &io::Error) -> LinkError {
        LinkError::Unreachable(format!("cannot send to {}: {error}", self.address))
    }
}

/// Connects to the first address of the host to which this machine has a route.
async fn connect(destination: &UdpDestination) -> io::Result<(UdpSocket, SocketAddr)> {
    let UdpDestination { host, port, .. } = destination;
    let name =
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let mut addresses = Lookup::Fresh.addresses(&name).await?;

    // Nothing confirms a connection, and more collectors listen on IPv4 than on IPv6.
    addresses.sort_by_cached_key(SocketAddr::is_ipv6);

    let mut last_error = io::Error::other("the host has no address");
    for address in addresses {
        let any: IpAddr = if address.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        let socket = UdpSocket::bind((destination.source.unwrap_or(any), 0)).await?;
        match socket.connect(address).await {
            Ok(()) => return Ok((socket, address)),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}
