//! Chooses the ports of a mock.

use crate::runtime::random;
use anyhow::{Context, bail};
use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

pub(super) const HOST: &str = "127.0.0.1";
const DEFAULT_PORT: u16 = 8300;
/// A claim covers several ports, because it takes a file descriptor.
const PORTS_OF_A_CLAIM: u16 = 4;

/// Free ports in a row.
pub(super) struct MockPorts {
    pub(super) first: u16,
    /// These keep other mocks from choosing the ports while no agent listens on them.
    _claims: Vec<UnixDatagram>,
}

impl MockPorts {
    /// Returns `count` ports. They begin at `requested`, unless that is 0.
    pub(super) fn choose(requested: Option<u16>, count: u16) -> anyhow::Result<Self> {
        if let Some(first @ 1..) = requested {
            check_free(first, count)?;
            return Ok(Self { first, _claims: Vec::new() });
        }

        if requested.is_none()
            && let Ok(ports) = Self::claim(DEFAULT_PORT, count)
        {
            return Ok(ports);
        }

        // The kernel takes higher ports for outgoing connections, also while an agent restarts.
        for _ in 0..100 {
            let first = 10_000 + u16::try_from(random::number()? % 20_000)?;
            if let Ok(ports) = Self::claim(first, count) {
                return Ok(ports);
            }
        }
        bail!("found no {count} free ports in a row")
    }

    fn claim(first: u16, count: u16) -> anyhow::Result<Self> {
        let mut claims = Vec::new();
        for block in first / PORTS_OF_A_CLAIM..=(first + count - 1) / PORTS_OF_A_CLAIM {
            // Like a port, an abstract name belongs to a network namespace, and ends with its process.
            let name = SocketAddr::from_abstract_name(format!("quorate-mock-ports-{block}"))?;
            claims.push(UnixDatagram::bind_addr(&name)?);
        }

        check_free(first, count)?;
        Ok(Self { first, _claims: claims })
    }
}

fn check_free(first: u16, count: u16) -> anyhow::Result<()> {
    let last =
        first.checked_add(count - 1).with_context(|| format!("--port needs {count} ports"))?;
    for port in first..=last {
        TcpListener::bind((HOST, port)).with_context(|| format!("cannot use the port {port}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::MockPorts;

    #[test]
    fn no_other_mock_takes_the_ports_before_the_agents_listen() {
        let ports = MockPorts::choose(Some(0), 9).unwrap();
        assert!(MockPorts::claim(ports.first + 8, 2).is_err());
        assert!(MockPorts::claim(ports.first - 1, 2).is_err());
    }
}
