//! The configuration, as the agent sends it (RFC 8343, RFC 8344, RFC 8349).

use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

/// The path of the list of interfaces.
pub(crate) const INTERFACE: &str = "/ietf-interfaces:interfaces/interface";
/// The path of the host name.
pub(crate) const HOSTNAME: &str = "/ietf-system:system/hostname";
/// The path of the static routes for IPv4.
pub(crate) const IPV4_ROUTE: &str = "/ietf-routing:routing/control-plane-protocols/control-plane-protocol/static-routes/ietf-ipv4-unicast-routing:ipv4/route";
/// The path of the static routes for IPv6.
pub(crate) const IPV6_ROUTE: &str = "/ietf-routing:routing/control-plane-protocols/control-plane-protocol/static-routes/ietf-ipv6-unicast-routing:ipv6/route";

/// The interfaces by their names.
pub(crate) type Interfaces = BTreeMap<String, Arc<Interface>>;

/// A list entry or leaf that differs. It is smaller than the library's type, because a commit can
/// have very many routes.
#[derive(Deserialize)]
pub(crate) struct Entry<T> {
    /// The control-plane protocol of a route.
    pub(crate) keys: Option<Named>,
    pub(crate) before: Option<T>,
    #[serde(alias = "new")]
    pub(crate) after: Option<T>,
}

/// The key `name`.
#[derive(Deserialize)]
pub(crate) struct Named {
    pub(crate) name: smol_str::SmolStr,
}

/// An interface.
#[derive(Deserialize)]
pub(crate) struct Interface {
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) description: Option<String>,
    pub(crate) enabled: bool,
    #[serde(rename = "ietf-ip:ipv4", default)]
    pub(crate) ipv4: Ip,
    #[serde(rename = "ietf-ip:ipv6", default)]
    pub(crate) ipv6: Ip,
    /// The bridge or bond of which it is a port.
    #[serde(rename = "quorate-linux:master")]
    pub(crate) master: Option<String>,
    #[serde(rename = "quorate-linux:vlan")]
    pub(crate) vlan: Option<Vlan>,
    #[serde(rename = "quorate-linux:bridge", default)]
    pub(crate) bridge: Bridge,
    #[serde(rename = "quorate-linux:bond", default)]
    pub(crate) bond: Bond,
}

/// The container `vlan`.
#[derive(Deserialize)]
pub(crate) struct Vlan {
    pub(crate) parent: String,
    pub(crate) id: u16,
}

/// The container `bridge`.
#[derive(Default, Deserialize)]
pub(crate) struct Bridge {
    pub(crate) stp: Option<bool>,
}

/// The container `bond`.
#[derive(Default, Deserialize)]
pub(crate) struct Bond {
    pub(crate) mode: Option<String>,
}

/// The container `ipv4` or `ipv6`. It has `enabled` if it exists.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct Ip {
    pub(crate) enabled: Option<bool>,
    pub(crate) forwarding: Option<bool>,
    pub(crate) mtu: Option<u32>,
    pub(crate) dup_addr_detect_transmits: Option<u32>,
    pub(crate) autoconf: Autoconf,
    pub(crate) address: Vec<Prefix>,
    pub(crate) neighbor: Vec<StaticNeighbour>,
    #[serde(rename = "quorate-linux:dhcp")]
    pub(crate) dhcp: bool,
}

/// The container `autoconf`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Autoconf {
    pub(crate) create_global_addresses: Option<bool>,
}

/// An address with the length of its prefix.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, serde::Serialize)]
pub(crate) struct Prefix {
    pub(crate) ip: IpAddr,
    #[serde(rename = "prefix-length")]
    pub(crate) len: u8,
}

/// An entry of the list `neighbor`.
#[derive(PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct StaticNeighbour {
    pub(crate) ip: IpAddr,
    link_layer_address: String,
}

/// A static route.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct StaticRoute {
    destination_prefix: smol_str::SmolStr,
    pub(crate) next_hop: NextHop,
    #[serde(rename = "quorate-linux:metric")]
    pub(crate) metric: Option<u32>,
}

/// The container `next-hop`, or an entry of its list.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct NextHop {
    pub(crate) outgoing_interface: Option<smol_str::SmolStr>,
    /// It can have a zone.
    pub(crate) next_hop_address: Option<smol_str::SmolStr>,
    pub(crate) special_next_hop: Option<SpecialNextHop>,
    pub(crate) next_hop_list: Option<Box<NextHopList>>,
}

/// The container `next-hop-list`.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct NextHopList {
    pub(crate) next_hop: Vec<NextHop>,
}

/// The leaf `special-next-hop`.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum SpecialNextHop {
    Blackhole,
    Unreachable,
    Prohibit,
    Receive,
}

impl Interface {
    /// Returns the versions of IP that are enabled.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &Ip> {
        [&self.ipv4, &self.ipv6].into_iter().filter(|it| it.enabled == Some(true))
    }
}

impl StaticNeighbour {
    /// Returns the bytes of the link-layer address.
    pub(crate) fn hardware_address(&self) -> Vec<u8> {
        self.link_layer_address
            .split(':')
            .filter_map(|byte| u8::from_str_radix(byte, 16).ok())
            .collect()
    }
}

impl NextHop {
    /// Returns the entries of its list, or else this next hop itself.
    pub(crate) fn all(&self) -> &[Self] {
        self.next_hop_list.as_ref().map_or(std::slice::from_ref(self), |list| &list.next_hop)
    }
}

impl StaticRoute {
    /// Returns the destination.
    pub(crate) fn prefix(&self) -> Option<Prefix> {
        let (ip, len) = self.destination_prefix.split_once('/')?;
        Some(Prefix { ip: ip.parse().ok()?, len: len.parse().ok()? })
    }
}

impl Prefix {
    /// Returns whether an address is in it.
    pub(crate) fn contains(self, other: IpAddr) -> bool {
        match (self.ip, other) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros() >= self.len.into()
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros() >= self.len.into()
            }
            _ => false,
        }
    }
}

impl fmt::Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.ip, self.len)
    }
}
