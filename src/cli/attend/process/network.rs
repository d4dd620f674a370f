//! Sets, announces and removes addresses on the interfaces of this machine.

use crate::runtime::clock;
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::{LinkAddr, MsgFlags, sendto};
use quorate_model::base::limits::{ADDRESS_GONE_MS, ADDRESS_RENEWAL_MS};
use quorate_model::base::time::Timestamp;
use quorate_model::vip::packets::{VirtualAddress, error_number};
use quorate_model::vip::probation::Probation;
use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

/// Milliseconds between two looks at the interfaces.
const SURVEY_MS: u64 = 500;

/// The hardware type of Ethernet in packet(7). Other links have no neighbours to tell.
const ARPHRD_ETHER: u16 = 1;

/// The virtual addresses, with their interfaces.
pub(super) struct AddressedNetwork {
    slots: Vec<AddressSlot>,
    interface: Option<String>,
    /// The netlink socket and the packet socket. There are none without addresses.
    sockets: Option<[OwnedFd; 2]>,
    surveyed: Timestamp,
    refusal: Probation,
    /// The time until which an address may exist that could not be removed.
    leftovers_until: Timestamp,
}

struct AddressSlot {
    address: VirtualAddress,
    /// The interface for the address, if there is one with a link.
    found: Option<(String, LinkAddr)>,
    /// The index of the interface on which the address is set.
    set_on: Option<u32>,
    is_reported_missing: bool,
    /// True if this machine has the address, although this process has not set it.
    is_foreign: bool,
}

impl AddressedNetwork {
    /// Opens the sockets, and waits until the addresses of an earlier process are gone.
    pub(super) async fn open(
        addresses: &[VirtualAddress],
        interface: Option<String>,
    ) -> io::Result<Self> {
        let slot = |address: &_| AddressSlot {
            address: *address,
            found: None,
            set_on: None,
            is_reported_missing: false,
            is_foreign: false,
        };
        let sockets = addresses.first().map(|first| open_sockets(*first)).transpose();
        let sockets = sockets.map_err(|error| {
            let needs = "setting addresses needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW";
            io::Error::new(error.kind(), format!("{needs}: {error}"))
        })?;
        let is_virtual = |ip: &IpAddr| addresses.iter().any(|it| it.ip == *ip);
        let began = clock::now();
        while let Some(ip) = getifaddrs()?.filter_map(|it| ip_of(&it)).find(is_virtual) {
            if clock::now().ms_since(began) > ADDRESS_GONE_MS {
                return Err(io::Error::other(format!(
                    "this machine has the address {ip} already, and it does not expire: choose \
                     another one, remove it, or stop the other `quorate attend`"
                )));
            }
            tokio::time::sleep(Duration::from_millis(ADDRESS_RENEWAL_MS)).await;
        }
        let (surveyed, refusal, leftovers_until) = Default::default();
        let slots = addresses.iter().map(slot).collect();
        Ok(Self { slots, interface, sockets, surveyed, refusal, leftovers_until })
    }

    /// Goes on with other addresses, after the earlier ones were removed.
    pub(super) async fn replace(&mut self, addresses: &[VirtualAddress]) -> io::Result<()> {
        self.slots.clear();
        let opened = Self::open(addresses, self.interface.clone()).await?;
        *self = Self { leftovers_until: self.leftovers_until, ..opened };
        Ok(())
    }

    /// Returns whether all addresses can be set.
    pub(super) fn is_usable(&mut self) -> bool {
        let now = clock::now();
        if !self.slots.is_empty() && now.ms_since(self.surveyed) >= SURVEY_MS {
            self.surveyed = now;
            let all: Vec<InterfaceAddress> = getifaddrs().into_iter().flatten().collect();
            self.slots.iter_mut().for_each(|slot| slot.survey(&all, self.interface.as_deref()));
        }
        !self.refusal.lasts(now)
            && self.slots.iter().all(|slot| slot.found.is_some() && !slot.is_foreign)
    }

    pub(super) fn are_all_set(&self) -> bool {
        self.slots.iter().all(|slot| slot.set_on.is_some() && slot.found.is_some())
    }

    pub(super) fn may_have_leftovers(&self) -> bool {
        clock::now() < self.leftovers_until
    }

    /// Returns the addresses that are set, as a text for people.
    pub(super) fn describe(&self) -> String {
        let describe = |slot: &AddressSlot| {
            let (name, _) = slot.set_on.and(slot.found.as_ref())?;
            Some(format!("{} on {name}", slot.address))
        };
        self.slots.iter().filter_map(describe).collect::<Vec<_>>().join(", ")
    }

    /// Returns the addresses without their interfaces, which may differ between members.
    pub(super) fn configured(&self) -> String {
        let mut addresses = Vec::from_iter(self.slots.iter().map(|it| it.address.to_string()));
        addresses.sort();
        addresses.join(", ")
    }

    pub(super) fn set(&mut self) {
        let Some([netlink, _]) = &self.sockets else { return };
        for slot in &mut self.slots {
            let Some((interface, link)) = &slot.found else { continue };
            let (address, index) = (slot.address, u32::try_from(link.ifindex()).unwrap_or(0));
            if let Err(error) = request(netlink, &address.set_request(index)) {
                if !self.refusal.lasts(clock::now()) {
                    tracing::error!(%address, interface, %error, "the kernel refuses the address");
                }
                self.refusal = self.refusal.failed(clock::now());
                continue;
            }
            let is_new = slot.set_on != Some(index);
            match slot.set_on.replace(index) {
                None => tracing::info!(%address, interface, "address set"),
                Some(earlier) if earlier == index => {}
                Some(_) => self.leftovers_until = clock::now().plus_ms(ADDRESS_GONE_MS),
            }
            let routed = address.route_request(index).map(|route| request(netlink, &route));
            if let Some(Err(error)) = routed
                && error != Errno::EXIST
                && is_new
            {
                tracing::warn!(%address, interface, %error, "could not add the route to the subnet");
            }
        }
    }

    pub(super) fn announce(&self) {
        let Some([_, packets]) = &self.sockets else { return };
        for AddressSlot { address, found, set_on, .. } in &self.slots {
            let Some((interface, link)) = set_on.and(found.as_ref()) else { continue };
            let mac = link.addr().filter(|_| link.hatype() == ARPHRD_ETHER);
            for frame in mac.into_iter().flat_map(|mac| address.announcements(mac)) {
                if let Err(error) = sendto(packets.as_raw_fd(), &frame, link, MsgFlags::empty()) {
                    tracing::warn!(%address, interface, %error, "could not announce the address");
                }
            }
        }
    }

    pub(super) fn remove(&mut self) {
        let Some([netlink, _]) = &self.sockets else { return };
        for AddressSlot { address, set_on, .. } in &mut self.slots {
            let Some(index) = set_on.take() else { continue };
            match request(netlink, &address.remove_request(index)) {
                Ok(()) | Err(Errno::ADDRNOTAVAIL | Errno::NODEV) => {
                    tracing::info!(%address, "address removed")
                }
                Err(error) => {
                    tracing::warn!(%address, %error, "could not remove the address, so it expires");
                    self.leftovers_until = clock::now().plus_ms(ADDRESS_GONE_MS);
                }
            }
        }
    }
}

impl AddressSlot {
    /// Finds the interface with this name, or else the one with a neighbour of the address.
    fn survey(&mut self, all: &[InterfaceAddress], named: Option<&str>) {
        let is_foreign =
            self.set_on.is_none() && all.iter().any(|it| ip_of(it) == Some(self.address.ip));
        if !std::mem::replace(&mut self.is_foreign, is_foreign) && is_foreign {
            tracing::error!(address = %self.address, "the address is set here, but not by `quorate attend`: remove it");
        }
        let has_link = InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING;
        let running = || all.iter().filter(|it| it.flags.contains(has_link));
        let is_neighbour =
            |it: &&InterfaceAddress| ip_of(it).is_some_and(|ip| self.address.is_neighbour_of(ip));
        let name = named.or_else(|| Some(&running().find(is_neighbour)?.interface_name));
        let mut entries = running().filter(|it| Some(&*it.interface_name) == name);
        self.found =
            entries.find_map(|it| Some((it.interface_name.clone(), *it.address?.as_link_addr()?)));
        if !std::mem::replace(&mut self.is_reported_missing, self.found.is_none())
            && self.found.is_none()
        {
            let address = self.address;
            match named {
                Some(interface) => {
                    tracing::warn!(%address, interface, "the interface is missing, or has no link")
                }
                None => tracing::warn!(
                    %address,
                    "no interface with a link has another address with this prefix: repair it, or \
                     name one with --interface"
                ),
            }
        }
    }
}

/// Opens both sockets. The packet socket has no protocol, so it receives nothing.
fn open_sockets(address: VirtualAddress) -> io::Result<[OwnedFd; 2]> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let open = |family| rustix::net::socket_with(family, SocketType::RAW, flags, None);
    let (netlink, packets) = (open(AddressFamily::NETLINK)?, open(AddressFamily::PACKET)?);
    // No interface has the index 0, but the kernel checks the capability first.
    match request(&netlink, &address.remove_request(0)) {
        Err(Errno::PERM) => Err(Errno::PERM.into()),
        Ok(()) | Err(_) => Ok([netlink, packets]),
    }
}

/// Sends a request to the kernel, which has answered when the call returns.
fn request(netlink: &OwnedFd, message: &[u8]) -> Result<(), Errno> {
    let mut answer = [0; 256];
    rustix::net::send(netlink, message, SendFlags::empty())?;
    rustix::net::recv(netlink, &mut answer, RecvFlags::empty())?;
    match error_number(&answer) {
        Some(0) => Ok(()),
        Some(number @ 1..4096) => Err(Errno::from_raw_os_error(number)),
        Some(_) | None => Err(Errno::PROTO),
    }
}

fn ip_of(entry: &InterfaceAddress) -> Option<IpAddr> {
    let address = entry.address.as_ref()?;
    let v4 = address.as_sockaddr_in().map(|it| IpAddr::V4(it.ip()));
    v4.or_else(|| address.as_sockaddr_in6().map(|it| IpAddr::V6(it.ip())))
}
