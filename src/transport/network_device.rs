//! Ties sockets to a network device or a VRF.

use crate::runtime::network::dialer::{self, Dialer};
use crate::runtime::network::dns::Lookup;
use serde::Deserialize;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};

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
        dialer::socket(address, self.0.as_deref())
    }

    /// Connects to `host:port` through this device. Each address has `connect_timeout`.
    pub(super) async fn connect(
        &self,
        name: &str,
        connect_timeout: Duration,
    ) -> io::Result<TcpStream> {
        Dialer { lookup: Lookup::Fresh, connect_timeout, device: self.0.as_deref() }
            .connect(name)
            .await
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
