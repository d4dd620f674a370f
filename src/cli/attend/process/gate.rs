//! Opens the gates of the virtual addresses in the kernel (PROTOCOL VA8).

use crate::runtime::clock;
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{LinkAddr, MsgFlags, sendto, setsockopt, sockopt};
use quorate_model::base::time::Timestamp;
use quorate_model::vip::gate::{Gate, GateSet, LOOPBACK, mark_for};
use quorate_model::vip::packets::{VirtualAddress, error_number};
use quorate_model::vip::probation::Probation;
use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

/// The gates of all addresses.
pub(super) struct KernelGates {
    gates: Vec<Gate>,
    /// `None` until the rules are installed for the first time.
    sockets: Option<GateSockets>,
    /// Delays the next attempt to install the rules.
    refusal: Probation,
}

struct GateSockets {
    netfilter: OwnedFd,
    packets: OwnedFd,
    loopback: LinkAddr,
}

impl KernelGates {
    pub(super) fn new(addresses: &[VirtualAddress]) -> Self {
        let gates = addresses.iter().flat_map(|address| Gate::all_of(address.ip)).collect();
        Self { gates, sockets: None, refusal: Probation::default() }
    }

    /// Opens the gates until `end`, and returns whether they work. Installs the rules if they are
    /// missing, as after the reload of a firewall.
    pub(super) fn open_until(&mut self, end: Timestamp) -> bool {
        // If only the rules are deleted, the set with the shorter timeout shows that first.
        let renew = |sockets: &GateSockets| sockets.renew(&self.gates, end, GateSet::Permitted);
        let is_open = self.sockets.as_ref().is_some_and(|sockets| renew(sockets).is_ok());
        if is_open || self.gates.is_empty() {
            return true;
        }
        if self.refusal.lasts(clock::now()) {
            return false;
        }

        match self.install(end) {
            Ok(()) => {
                tracing::info!("nftables rules installed");
                true
            }
            Err(error) => {
                tracing::warn!(
                    %error,
                    "cannot use nftables or the loopback interface, so the addresses take 3 to 4 s \
                     to move if this member fails"
                );
                self.refusal = self.refusal.failed(clock::now());
                false
            }
        }
    }

    fn install(&mut self, end: Timestamp) -> io::Result<()> {
        let sockets = GateSockets::open()?;
        for gate in &self.gates {
            sockets.request(&gate.install_request())?;
        }

        // On a busy machine, a short permit can end before it is looked up.
        self.sockets.insert(sockets).renew(&self.gates, end, GateSet::Guarded)
    }
}

impl GateSockets {
    fn open() -> io::Result<Self> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let open =
            |family, protocol| rustix::net::socket_with(family, SocketType::RAW, flags, protocol);
        let netfilter = open(AddressFamily::NETLINK, Some(netlink::NETFILTER))?;
        let packets = open(AddressFamily::PACKET, None)?;

        let loopback = getifaddrs()?
            .filter_map(|entry| entry.address?.as_link_addr().copied())
            .find(|link| link.ifindex() == usize::from(LOOPBACK))
            .ok_or(Errno::NODEV)?;
        Ok(Self { netfilter, packets, loopback })
    }

    /// Sends the frames that open the gates, and checks that the addresses are in `expected`.
    fn renew(&self, gates: &[Gate], end: Timestamp, expected: GateSet) -> io::Result<()> {
        for gate in gates {
            let frame = gate.renewal_frame();

            // The kernel counts from the arrival of the frame, so read the clock last.
            setsockopt(&self.packets, sockopt::Mark, &mark_for(end.ms_since(clock::now())))?;
            sendto(self.packets.as_raw_fd(), &frame, &self.loopback, MsgFlags::empty())?;
        }

        gates.iter().try_for_each(|gate| self.request(&gate.element_request(expected)))
    }

    /// Sends requests, and returns the first error. The kernel has answered when `send` returns.
    fn request(&self, messages: &[u8]) -> io::Result<()> {
        rustix::net::send(&self.netfilter, messages, SendFlags::empty())?;

        let mut first_error = None;
        loop {
            let mut answer = [0; 64];
            match rustix::net::recv(&self.netfilter, &mut answer, RecvFlags::empty()) {
                Ok(_) => first_error = first_error.or(error_number(&answer)),
                Err(Errno::AGAIN) => break,
                Err(error) => return Err(error.into()),
            }
        }

        match first_error {
            Some(number) => Err(io::Error::from_raw_os_error(number)),
            None => Ok(()),
        }
    }
}
