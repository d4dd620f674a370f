//! A virtual address, the netlink messages that set and remove it (rtnetlink(7)), and the frames
//! that announce it to the neighbours.

use crate::base::limits::ADDRESS_LIFETIME_S;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use netlink_packet_core::{
    DefaultMessage, DefaultNla, Emitable, NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_REPLACE,
    NLM_F_REQUEST, NetlinkHeader, NetlinkMessage,
};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::address::{
    AddressAttribute, AddressCacheInfo, AddressHeaderFlags, AddressMessage,
};
use netlink_packet_route::route::{
    RouteAttribute, RouteHeader, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use std::fmt;
use std::str::FromStr;

const NLMSG_ERROR: u16 = 2;
// `RouteNetlinkMessage` knows these, but would link the code for all other kinds of message.
const RTM_NEWADDR: u16 = 20;
const RTM_DELADDR: u16 = 21;
const RTM_NEWROUTE: u16 = 24;
const ICMPV6: u8 = 58;

/// An address with the length of its prefix, such as `192.0.2.100/24`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VirtualAddress {
    pub ip: IpAddr,
    prefix: u8,
}

impl FromStr for VirtualAddress {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = |(ip, prefix): (&str, &str)| {
            Some(Self { ip: ip.parse().ok()?, prefix: prefix.parse().ok()? })
        };
        let is_usable = |Self { ip, prefix }: &Self| {
            let bits = if ip.is_ipv4() { 32 } else { 128 };
            (1..=bits).contains(prefix) && !ip.is_multicast() && !ip.is_unspecified()
        };
        let address = text.split_once('/').and_then(parse).filter(is_usable);
        address.ok_or("expected a unicast address with the length of its prefix: 192.0.2.100/24")
    }
}

impl fmt::Display for VirtualAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.ip, self.prefix)
    }
}

impl VirtualAddress {
    /// Parses the addresses that an agent names, which are separated by commas.
    ///
    /// # Errors
    /// One of them is not valid, or is a loopback address, which local services may trust.
    pub fn list_of_cluster(list: &str) -> Result<Vec<Self>, &'static str> {
        let addresses: Vec<Self> =
            list.split_terminator(", ").map(str::parse).collect::<Result<_, _>>()?;
        if addresses.iter().any(|address| address.ip.to_canonical().is_loopback()) {
            return Err("a loopback address must be given with --address");
        }
        Ok(addresses)
    }

    /// Returns whether `other` is another address with the same prefix.
    pub fn is_neighbour_of(self, other: IpAddr) -> bool {
        let equal_bits = match (self.ip, other) {
            (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            (IpAddr::V4(_) | IpAddr::V6(_), _) => 0,
        };
        self.ip != other && equal_bits >= u32::from(self.prefix)
    }

    /// Returns the request to set the address on an interface, or to renew it. The address is never
    /// preferred, so that with IPv6 the machine does not begin connections from it.
    pub fn set_request(self, interface: u32) -> Vec<u8> {
        let mut lifetimes = AddressCacheInfo::default();
        lifetimes.ifa_valid = ADDRESS_LIFETIME_S;
        let mut message = self.address_message(interface);
        message.attributes.push(AddressAttribute::CacheInfo(lifetimes));
        acknowledged_request(RTM_NEWADDR, NLM_F_CREATE | NLM_F_REPLACE, &message)
    }

    /// Returns the request to remove the address from an interface.
    pub fn remove_request(self, interface: u32) -> Vec<u8> {
        acknowledged_request(RTM_DELADDR, 0, &self.address_message(interface))
    }

    /// Returns the request for a route to the neighbours, unless the address brings its own. Every
    /// other route to them is preferred. The kernel deletes the route together with the address.
    pub fn route_request(self, interface: u32) -> Option<Vec<u8>> {
        let IpAddr::V4(ip) = self.ip else { return None };
        let network = ip.to_bits() & !u32::MAX.checked_shr(self.prefix.into())?;

        let mut message = RouteMessage::default();
        message.header.address_family = AddressFamily::Inet;
        message.header.destination_prefix_length = self.prefix;
        message.header.table = RouteHeader::RT_TABLE_MAIN;
        // Network managers leave routes of this protocol alone.
        message.header.protocol = RouteProtocol::Kernel;
        message.header.scope = RouteScope::Link;
        message.header.kind = RouteType::Unicast;
        message.attributes = vec![
            RouteAttribute::Destination(Ipv4Addr::from_bits(network).into()),
            RouteAttribute::Oif(interface),
            RouteAttribute::Priority(i32::MAX.cast_unsigned()),
            RouteAttribute::PrefSource(ip.into()),
        ];
        Some(acknowledged_request(RTM_NEWROUTE, NLM_F_CREATE | NLM_F_APPEND, &message))
    }

    fn address_message(self, interface: u32) -> AddressMessage {
        let mut message = AddressMessage::default();
        let header = &mut message.header;
        (header.family, header.prefix_len, header.flags) = match self.ip {
            // With its prefix, it could become the primary address of the subnet. Linux deletes all
            // other addresses of a subnet together with that one.
            IpAddr::V4(_) => (AddressFamily::Inet, 32, AddressHeaderFlags::empty()),
            // Duplicate address detection would delay the address for longer than its lifetime.
            IpAddr::V6(_) => (AddressFamily::Inet6, self.prefix, AddressHeaderFlags::NoDad),
        };
        header.index = interface;
        message.attributes =
            vec![AddressAttribute::Local(self.ip), AddressAttribute::Address(self.ip)];
        message
    }

    /// Returns the Ethernet frames that tell the neighbours that the address belongs to `mac`.
    pub fn announcements(self, mac: [u8; 6]) -> Vec<Vec<u8>> {
        match self.ip {
            // Some neighbours only heed requests, and others only replies.
            IpAddr::V4(ip) => vec![gratuitous_arp(ip, mac, 1), gratuitous_arp(ip, mac, 2)],
            IpAddr::V6(ip) => vec![neighbour_advertisement(ip, mac)],
        }
    }
}

/// Returns the error number in the answer of the kernel to a request. It is 0 for success.
/// An answer with data has none. Unlike the parser of the crate, this accepts a truncated answer.
pub fn error_number(answer: &[u8]) -> Option<i32> {
    if answer.get(4..6)? != NLMSG_ERROR.to_ne_bytes() {
        return None;
    }

    i32::from_ne_bytes(*answer.get(NetlinkHeader::LEN..)?.first_chunk()?).checked_neg()
}

fn acknowledged_request(kind: u16, flags: u16, body: &impl Emitable) -> Vec<u8> {
    netlink_message(kind, NLM_F_REQUEST | NLM_F_ACK | flags, &encode(body))
}

pub(super) fn netlink_message(kind: u16, flags: u16, body: &[u8]) -> Vec<u8> {
    let mut message = NetlinkMessage::from(DefaultMessage::new(kind, body.to_vec()));
    message.header.flags = flags;
    encode(&message)
}

/// Returns an attribute, padded to a multiple of 4 bytes.
pub(super) fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    encode(&[DefaultNla::new(kind, value.to_vec())])
}

fn encode(value: &impl Emitable) -> Vec<u8> {
    let mut bytes = Vec::new();
    let result = value.emit(&mut bytes);
    assert!(result.is_ok(), "our netlink messages are short and well-formed: {result:?}");
    bytes
}

/// Returns an ARP packet whose sender and target are the same address (RFC 5227, 3).
pub(super) fn gratuitous_arp(ip: Ipv4Addr, mac: [u8; 6], operation: u8) -> Vec<u8> {
    let ethernet = [&[0xff; 6][..], &mac, &[0x08, 0x06]].concat();
    let (header, ip) = ([0, 1, 0x08, 0x00, 6, 4, 0, operation], ip.octets());
    let target = if operation == 1 { [0; 6] } else { mac };
    [&ethernet[..], &header, &mac, &ip, &target, &ip].concat()
}

/// Returns an unsolicited advertisement to all nodes, with the override flag (RFC 4861, 7.2.6).
fn neighbour_advertisement(ip: Ipv6Addr, mac: [u8; 6]) -> Vec<u8> {
    let (ip, all_nodes) = (ip.octets(), Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1).octets());
    let (kind, length) = ([136, 0], 32);
    let content = [&[0x20, 0, 0, 0][..], &ip, &[2, 1], &mac].concat();
    let summed = [&ip[..], &all_nodes, &[0, length, 0, ICMPV6], &kind, &content].concat();
    let ethernet = [&[0x33, 0x33, 0, 0, 0, 1][..], &mac, &[0x86, 0xdd]].concat();
    let header = [&[0x60, 0, 0, 0, 0, length, ICMPV6, 255][..], &ip, &all_nodes].concat();
    [&ethernet[..], &header, &kind, &checksum(&summed).to_be_bytes(), &content].concat()
}

/// Returns the checksum of RFC 1071 for an even number of bytes.
pub(super) fn checksum(bytes: &[u8]) -> u16 {
    let words = bytes.as_chunks().0.iter().copied().map(u16::from_be_bytes);
    !words.fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unicast_addresses_with_a_prefix_are_accepted() {
        for text in ["192.0.2.100/24", "2001:db8::100/64", "192.0.2.1/32"] {
            assert_eq!(text.parse::<VirtualAddress>().unwrap().to_string(), text);
        }
        for text in ["192.0.2.100", "192.0.2.1/33", "192.0.2.1/0", "224.0.0.1/24", "::/64", "n/8"] {
            assert!(text.parse::<VirtualAddress>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_neighbour_has_the_same_prefix() {
        let address: VirtualAddress = "192.0.2.100/25".parse().unwrap();
        let others = ["192.0.2.1", "192.0.2.100", "192.0.2.128", "::1"];
        let found = others.map(|other| address.is_neighbour_of(other.parse().unwrap()));
        assert_eq!(found, [true, false, false, false]);
    }

    #[test]
    fn the_checksum_is_that_of_the_example_in_rfc_1071() {
        assert_eq!(checksum(&[0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7]), !0xddf2);
    }

    #[test]
    fn the_addresses_of_a_cluster_are_taken_whole_and_never_on_loopback() {
        let count = |list| VirtualAddress::list_of_cluster(list).map(|all| all.len()).ok();

        assert_eq!(count("192.0.2.1/24, 2001:db8::1/64"), Some(2));
        for list in ["127.0.0.2/8", "::1/128", "::ffff:127.0.0.1/128", "192.0.2.1/24, 224.0.0.1/4"]
        {
            assert_eq!(count(list), None, "{list}");
        }
    }
}
