//! The links of the kernel.

use crate::netlink::{Netlink, text_in};
use netlink_packet_core::{Emitable, NlasIterator, ParseableParametrized};
use netlink_packet_route::link::{
    LinkAttribute, LinkFlags, LinkHeader, LinkLayerType, LinkMessage, State, Stats64,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use nix::libc::{
    IFLA_ADDRESS, IFLA_IFALIAS, IFLA_IFNAME, IFLA_INFO_KIND, IFLA_LINKINFO, IFLA_MAX_MTU,
    IFLA_MIN_MTU, IFLA_MTU, IFLA_OPERSTATE, IFLA_STATS64, IFNAMSIZ,
};
use std::collections::BTreeMap;
use std::io;

/// Only these attributes are decoded. The others take long, and a newer kernel can make them fail.
const ATTRIBUTES: [u16; 8] = [
    IFLA_IFNAME,
    IFLA_IFALIAS,
    IFLA_ADDRESS,
    IFLA_MTU,
    IFLA_MIN_MTU,
    IFLA_MAX_MTU,
    IFLA_OPERSTATE,
    IFLA_STATS64,
];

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
        for attribute in NlasIterator::new(payload.get(header.buffer_len()..)?).flatten() {
            if attribute.kind() == IFLA_LINKINFO {
                link.driver = text_in(attribute.value(), IFLA_INFO_KIND).unwrap_or_default();
            } else if ATTRIBUTES.contains(&attribute.kind()) {
                match LinkAttribute::parse_with_param(&attribute, AddressFamily::Unspec) {
                    Ok(LinkAttribute::IfName(name)) => link.name = name,
                    Ok(LinkAttribute::IfAlias(alias)) => link.alias = alias,
                    Ok(LinkAttribute::Address(address)) => link.hardware_address = address,
                    Ok(LinkAttribute::Mtu(mtu)) => link.mtu = mtu,
                    Ok(LinkAttribute::MinMtu(mtu)) => link.mtu_min = mtu,
                    Ok(LinkAttribute::MaxMtu(mtu)) => link.mtu_max = mtu,
                    Ok(LinkAttribute::OperState(state)) => link.state = Some(state),
                    Ok(LinkAttribute::Stats64(counters)) => link.counters = counters,
                    Ok(_) | Err(_) => {}
                }
            }
        }
        is_name(&link.name).then_some(link)
    }

    /// Returns whether it is administratively up.
    pub(crate) fn is_enabled(&self) -> bool {
        self.flags.contains(LinkFlags::Up)
    }

    /// Returns the value of `admin-status`.
    pub(crate) fn admin_status(&self) -> &'static str {
        if self.is_enabled() { "up" } else { "down" }
    }

    /// Returns the value of `oper-status`. Drivers such as that of `lo` report only the carrier.
    pub(crate) fn oper_status(&self) -> &'static str {
        match self.state {
            Some(State::Up | State::Unknown) if self.flags.contains(LinkFlags::LowerUp) => "up",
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

/// Returns whether a link can have this name.
pub(crate) fn is_name(name: &str) -> bool {
    (1..IFNAMSIZ).contains(&name.len())
        && ![".", ".."].contains(&name)
        && !name.contains(|it: char| it.is_control() || " /:".contains(it))
}
