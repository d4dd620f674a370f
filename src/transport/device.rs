//! Ties sockets to a network device or a VRF.

use serde::Deserialize;
use std::io;
use std::net::SocketAddr;
use tokio::net::{TcpSocket, TcpStream, lookup_host};

/// Linux would cut off the rest of a longer name.
const NAME_BYTES_MAX: usize = 15;

/// The device through which sockets send and receive. The default leaves that to the routes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct NetworkDevice(Option<String>);

impl TryFrom<String> for NetworkDevice {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
            return Err(format!(
                "expected the name of a network device or VRF, with 1 to {NAME_BYTES_MAX} bytes"
            ));
        }
        Ok(Self(Some(name)))
    }
}

impl NetworkDevice {
    /// Returns a socket for the family of `address`.
    pub(super) fn socket(&self, address: SocketAddr) -> io::Result<TcpSocket> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        if let Some(name) = &self.0 {
            socket.bind_device(Some(name.as_bytes())).map_err(|error| {
                io::Error::new(error.kind(), format!("cannot use the device {name}: {error}"))
            })?;
        }
        Ok(socket)
    }

    /// Connects to the first address of `host:port` that answers.
    pub(super) async fn connect(&self, host_and_port: &str) -> io::Result<TcpStream> {
        let mut failure = io::Error::other("the name has no address");
        for address in lookup_host(host_and_port).await? {
            let attempt = async { self.socket(address)?.connect(address).await };
            match attempt.await {
                Ok(stream) => return Ok(stream),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

/// The setting `device` of each table that has one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NetworkDevices {
    pub(crate) ssh: NetworkDevice,
    pub(crate) tls: NetworkDevice,
    pub(crate) http: NetworkDevice,
    pub(crate) monitor: NetworkDevice,
    pub(crate) call_home: NetworkDevice,
}
