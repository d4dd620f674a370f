//! The links of the kernel.

use crate::kernel::netlink::{Netlink, OWN_PROTOCOL, Request, attributes_in, bytes_in, text_in};
use netlink_packet_core::ParseableParametrized;
use netlink_packet_route::link::{
    LinkAttribute, LinkFlags, LinkHeader, LinkLayerType, LinkMessage, State, Stats64,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use nix::libc::{
    IFLA_ADDRESS, IFLA_GROUP, IFLA_IFALIAS, IFLA_IFNAME, IFLA_INFO_DATA, IFLA_INFO_KIND, IFLA_LINK,
    IFLA_LINKINFO, IFLA_MASTER, IFLA_MAX_MTU, IFLA_MIN_MTU, IFLA_MTU, IFLA_OPERSTATE, IFLA_STATS64,
    IFNAMSIZ,
};
use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;

/// Only these attributes are decoded. The others take long, and a newer kernel can make them fail.
const ATTRIBUTES: [u16; 11] = [
    IFLA_GROUP,
    IFLA_LINK,
    IFLA_MASTER,
    IFLA_IFNAME,
    IFLA_IFALIAS,
    IFLA_ADDRESS,
    IFLA_MTU,
    IFLA_MIN_MTU,
    IFLA_MAX_MTU,
    IFLA_OPERSTATE,
    IFLA_STATS64,
];

/// Below this MTU, the kernel removes IPv6 from a link (RFC 8200, 5).
pub(crate) const IPV6_MTU_MIN: u32 = 1280;

/// The size of `struct ifinfomsg`, which the attributes follow.
const HEADER_BYTES: usize = 16;

const IFLA_VLAN_ID: u16 = 1;
const IFLA_BOND_MODE: u16 = 1;
const IFLA_BR_STP_STATE: u16 = 5;

/// The links by their names.
pub(crate) type Links = BTreeMap<String, Link>;

/// A network interface.
#[derive(Default)]
pub(crate) struct Link {
    pub(crate) index: u32,
    pub(crate) name: String,
    pub(crate) alias: String,
    pub(crate) hardware_address: Vec<u8>,
    pub(crate) mtu: u32,
    pub(crate) mtu_min: u32,
    /// 0 if there is no limit.
    pub(crate) mtu_max: u32,
    pub(crate) counters: Stats64,
    pub(crate) layer: LinkLayerType,
    flags: LinkFlags,
    /// Empty for hardware.
    pub(crate) driver: String,
    state: Option<State>,
    /// The index of its bridge or bond, or 0.
    pub(crate) master: u32,
    /// The index of the link below a VLAN.
    pub(crate) parent: u32,
    /// True if we have created it. The kernel keeps this as the group of the link.
    pub(crate) is_own: bool,
    /// The attributes that depend on the driver.
    details: Vec<u8>,
}

impl Link {
    /// Returns all links.
    pub(crate) fn all(kernel: &mut Netlink) -> io::Result<Links> {
        let all =
            kernel.dump(&RouteNetlinkMessage::GetLink(LinkMessage::default()), Self::parse)?;
        Ok(all.into_iter().map(|link| (link.name.clone(), link)).collect())
    }

    /// Returns the link with this name.
    pub(crate) fn named(kernel: &mut Netlink, name: &str) -> io::Result<Option<Self>> {
        if !is_name(name) {
            return Ok(None);
        }
        let mut message = LinkMessage::default();
        message.attributes.push(LinkAttribute::IfName(name.to_owned()));
        // The kernel also finds alternative names.
        Ok(kernel
            .get(RouteNetlinkMessage::GetLink(message), Self::parse)?
            .filter(|it| it.name == name))
    }

    /// Returns the link with this index.
    pub(crate) fn numbered(kernel: &mut Netlink, index: u32) -> io::Result<Option<Self>> {
        let mut message = LinkMessage::default();
        message.header.index = index;
        kernel.get(RouteNetlinkMessage::GetLink(message), Self::parse)
    }

    /// Decodes a message. Returns `None` for one about a port of a bridge, and for a name that is not text.
    pub(crate) fn parse(payload: &[u8]) -> Option<Self> {
        let header = LinkHeader::parse(payload)
            .ok()
            .filter(|it| it.interface_family == AddressFamily::Unspec)?;
        let mut link = Self {
            index: header.index,
            flags: header.flags,
            layer: header.link_layer_type,
            ..Self::default()
        };
        for attribute in attributes_in(payload.get(HEADER_BYTES..)?) {
            if attribute.kind_bare() == IFLA_LINKINFO {
                link.driver = text_in(attribute.value(), IFLA_INFO_KIND).unwrap_or_default();
                link.details = bytes_in(attribute.value(), IFLA_INFO_DATA).unwrap_or_default();
            } else if ATTRIBUTES.contains(&attribute.kind_bare()) {
                match LinkAttribute::parse_with_param(&attribute, AddressFamily::Unspec) {
                    Ok(LinkAttribute::IfName(name)) => link.name = name,
                    Ok(LinkAttribute::IfAlias(alias)) => link.alias = alias,
                    Ok(LinkAttribute::Address(address)) => link.hardware_address = address,
                    Ok(LinkAttribute::Mtu(mtu)) => link.mtu = mtu,
                    Ok(LinkAttribute::MinMtu(mtu)) => link.mtu_min = mtu,
                    Ok(LinkAttribute::MaxMtu(mtu)) => link.mtu_max = mtu,
                    Ok(LinkAttribute::OperState(state)) => link.state = Some(state),
                    Ok(LinkAttribute::Stats64(counters)) => link.counters = counters,
                    Ok(LinkAttribute::Controller(master)) => link.master = master,
                    Ok(LinkAttribute::Link(parent)) => link.parent = parent,
                    Ok(LinkAttribute::Group(group)) => {
                        link.is_own = group == u32::from(OWN_PROTOCOL)
                    }
                    Ok(_) | Err(_) => {}
                }
            }
        }
        is_name(&link.name).then_some(link)
    }

    /// Returns the id of a VLAN.
    pub(crate) fn vlan_id(&self) -> Option<u16> {
        self.detail("vlan", IFLA_VLAN_ID).map(u16::from_ne_bytes)
    }

    /// Returns the number of the mode of a bond.
    pub(crate) fn bond_mode(&self) -> Option<u8> {
        self.detail("bond", IFLA_BOND_MODE).map(u8::from_ne_bytes)
    }

    /// Returns whether a bridge runs the spanning tree protocol.
    pub(crate) fn has_stp(&self) -> Option<bool> {
        self.detail("bridge", IFLA_BR_STP_STATE).map(|state| u32::from_ne_bytes(state) != 0)
    }

    fn detail<const BYTES: usize>(&self, driver: &str, kind: u16) -> Option<[u8; BYTES]> {
        let value = bytes_in(&self.details, kind).filter(|_| self.driver == driver)?;
        value.try_into().ok()
    }

    /// Returns the MTUs that it can have.
    pub(crate) fn mtu_range(&self) -> RangeInclusive<u32> {
        self.mtu_min..=if self.mtu_max == 0 { u16::MAX.into() } else { self.mtu_max }
    }

    /// Returns whether it is administratively up.
    pub(crate) fn is_enabled(&self) -> bool {
        self.flags.contains(LinkFlags::Up)
    }

    /// Returns whether it is up, and its cable is connected.
    pub(crate) fn has_carrier(&self) -> bool {
        self.flags.contains(LinkFlags::LowerUp)
    }

    /// Returns the value of `admin-status`.
    pub(crate) fn admin_status(&self) -> &'static str {
        if self.is_enabled() { "up" } else { "down" }
    }

    /// Returns the value of `oper-status`. Drivers such as that of `lo` report only the carrier.
    pub(crate) fn oper_status(&self) -> &'static str {
        match self.state {
            Some(State::Up | State::Unknown) if self.has_carrier() => "up",
            Some(State::NotPresent) => "not-present",
            Some(State::LowerLayerDown) => "lower-layer-down",
            Some(State::Testing) => "testing",
            Some(State::Dormant) => "dormant",
            _ => "down",
        }
    }

    /// Returns the value of `type`.
    pub(crate) fn kind(&self) -> &'static str {
        match (&*self.driver, self.layer) {
            ("bridge", _) => "iana-if-type:bridge",
            ("vlan", _) => "iana-if-type:l2vlan",
            ("bond" | "team", _) => "iana-if-type:ieee8023adLag",
            ("dummy", _) | (_, LinkLayerType::Loopback) => "iana-if-type:softwareLoopback",
            (
                "vxlan" | "geneve" | "gre" | "gretap" | "ip6gre" | "ip6tnl" | "ipip" | "sit"
                | "tun" | "wireguard",
                _,
            ) => "iana-if-type:tunnel",
            (_, LinkLayerType::Ether) => "iana-if-type:ethernetCsmacd",
            (_, LinkLayerType::Ppp) => "iana-if-type:ppp",
            _ => "iana-if-type:other",
        }
    }
}

/// Returns the name of the link with this index.
pub(crate) fn name_of(links: &Links, index: u32) -> Option<&str> {
    links.values().find(|link| link.index == index).map(|link| &*link.name)
}

/// Returns the request that sets a link up or down.
pub(crate) fn switching(index: u32, is_up: bool) -> Request {
    let mut message = LinkMessage::default();
    message.header.index = index;
    message.header.change_mask = LinkFlags::Up;
    message.header.flags.set(LinkFlags::Up, is_up);
    (RouteNetlinkMessage::SetLink(message), 0)
}

/// Returns whether a link can have this name.
pub(crate) fn is_name(name: &str) -> bool {
    (1..IFNAMSIZ).contains(&name.len())
        && ![".", ".."].contains(&name)
        && !name.contains(|it: char| it.is_control() || " /:".contains(it))
}
