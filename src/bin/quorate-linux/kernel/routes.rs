//! The routes in the main table of the kernel.

use crate::configuration::{NextHop, Prefix, SpecialNextHop};
use crate::kernel::netlink::{Netlink, OWN_PROTOCOL, Request, family_of};
use netlink_packet_core::{NLM_F_CREATE, Parseable};
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteNextHop, RouteNextHopAttribute,
    RouteProtocol, RouteScope, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The protocol of our routes.
pub(crate) const OWN: RouteProtocol = RouteProtocol::Other(OWN_PROTOCOL);
/// The index of `lo`.
pub(crate) const LOOPBACK: u32 = 1;
const SPECIAL: [(SpecialNextHop, RouteType); 4] = [
    (SpecialNextHop::Blackhole, RouteType::BlackHole),
    (SpecialNextHop::Unreachable, RouteType::Unreachable),
    (SpecialNextHop::Prohibit, RouteType::Prohibit),
    (SpecialNextHop::Receive, RouteType::Local),
];

/// A route.
pub(crate) struct Route {
    pub(crate) prefix: Prefix,
    pub(crate) protocol: RouteProtocol,
    pub(crate) metric: u32,
    pub(crate) special: Option<SpecialNextHop>,
    pub(crate) hops: Vec<Hop>,
}

/// A next hop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Hop {
    pub(crate) gateway: Option<IpAddr>,
    /// 0 leaves the choice to the kernel.
    pub(crate) link: u32,
}

/// Returns the default metric of our route to a prefix. It coexists with those of others, and ranks
/// behind that of a connected subnet, which has 256 in IPv6.
pub(crate) fn default_metric(prefix: Prefix) -> u32 {
    if prefix.ip.is_ipv4() { 50 } else { 500 }
}

impl Route {
    /// Returns the routes of a family and a protocol. `Unspec` stands for all.
    pub(crate) fn all(
        kernel: &mut Netlink,
        family: AddressFamily,
        protocol: RouteProtocol,
    ) -> io::Result<Vec<Self>> {
        let mut message = RouteMessage::default();
        message.header.address_family = family;
        message.header.protocol = protocol;
        kernel.dump(&RouteNetlinkMessage::GetRoute(message), Self::parse)
    }

    /// Decodes a message. Returns `None` unless it is about a route of the main table.
    pub(crate) fn parse(payload: &[u8]) -> Option<Self> {
        let message = RouteMessage::parse(payload).ok()?;
        let route = Self::from_message(&message)?;

        let has_known_type = route.special.is_some() || message.header.kind == RouteType::Unicast;
        (message.header.table == RouteHeader::RT_TABLE_MAIN && has_known_type).then_some(route)
    }

    /// Returns the route of a message about IPv4 or IPv6, whatever its table and its type are.
    pub(crate) fn from_message(
        RouteMessage { header, attributes, .. }: &RouteMessage,
    ) -> Option<Self> {
        let special =
            SPECIAL.iter().find(|(_, kind)| *kind == header.kind).map(|(special, _)| *special);
        let ip = match header.address_family {
            AddressFamily::Inet => Ipv4Addr::UNSPECIFIED.into(),
            AddressFamily::Inet6 => Ipv6Addr::UNSPECIFIED.into(),
            _ => return None,
        };
        let prefix = Prefix { ip, len: header.destination_prefix_length };
        let mut route =
            Self { prefix, protocol: header.protocol, metric: 0, special, hops: Vec::new() };
        for attribute in attributes {
            match attribute {
                RouteAttribute::Destination(address) => route.prefix.ip = ip_of(address)?,
                RouteAttribute::Priority(metric) => route.metric = *metric,
                RouteAttribute::Oif(link) if special.is_none() => {
                    route.hops = vec![Hop::new(*link, attributes)]
                }
                RouteAttribute::MultiPath(all) => {
                    route.hops = all.iter().map(Hop::from_next_hop).collect()
                }
                _ => {}
            }
        }
        Some(route)
    }

    /// Returns a configured route with the next hops whose links are among `links`, or `None` if there is none.
    pub(crate) fn configured(
        prefix: Prefix,
        metric: u32,
        next: &NextHop,
        links: &BTreeMap<String, u32>,
    ) -> Option<Self> {
        let (mut hops, special): (Vec<_>, _) = (
            next.all().iter().filter_map(|it| Hop::configured(it, links)).collect(),
            next.special_next_hop,
        );
        hops.sort_unstable();
        hops.dedup_by(|later, earlier| {
            later.gateway == earlier.gateway && [0, later.link].contains(&earlier.link)
        });
        (special.is_some() || !hops.is_empty()).then_some(Self {
            prefix,
            protocol: OWN,
            metric,
            special,
            hops,
        })
    }

    /// Returns whether a route of the kernel is this configured one. The kernel chooses a link for a gateway only once,
    /// so `link_to` must confirm its choice.
    pub(crate) fn is(
        &self,
        present: &Self,
        link_to: &mut impl FnMut(IpAddr) -> Option<u32>,
    ) -> bool {
        let has = |own: &Hop| {
            let link =
                own.gateway.filter(|_| own.link == 0).and_then(&mut *link_to).unwrap_or(own.link);
            present.hops.contains(&Hop { link, ..*own })
        };
        self.special == present.special
            && self.metric == present.metric
            && self.hops.len() == present.hops.len()
            && self.hops.iter().all(has)
    }

    /// Returns whether the route of another program equals this one. It may use any link for a gateway.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let mut link_to = |ip| Some(other.hops.iter().find(|hop| hop.gateway == Some(ip))?.link);
        self.is(other, &mut link_to)
    }

    /// Returns whether it has no gateway. Such a route can make the gateways of others reachable.
    pub(crate) fn is_on_link(&self) -> bool {
        self.special.is_none() && self.hops.iter().all(|hop| hop.gateway.is_none())
    }

    /// Returns the scope with which we install it.
    pub(crate) fn scope(&self) -> RouteScope {
        match self.special {
            Some(SpecialNextHop::Receive) => RouteScope::Host,
            _ if self.is_on_link() => RouteScope::Link,
            _ => RouteScope::Universe,
        }
    }

    /// Returns the request that installs it, with `NLM_F_EXCL`, `NLM_F_REPLACE` or `NLM_F_APPEND`.
    pub(crate) fn addition(&self, flag: u16) -> Request {
        let mut message = message(self.prefix, self.metric, self.protocol);
        message.header.kind = SPECIAL
            .iter()
            .find(|(it, _)| Some(*it) == self.special)
            .map_or(RouteType::Unicast, |(_, kind)| *kind);
        message.header.scope = self.scope();
        match &*self.hops {
            [] if self.special == Some(SpecialNextHop::Receive) => {
                message.attributes.push(RouteAttribute::Oif(LOOPBACK));
            }
            [] => {}
            [hop] => message
                .attributes
                .extend(hop.gateway().into_iter().chain([RouteAttribute::Oif(hop.link)])),
            hops => message
                .attributes
                .push(RouteAttribute::MultiPath(hops.iter().map(Hop::in_list).collect())),
        }
        (RouteNetlinkMessage::NewRoute(message), NLM_F_CREATE | flag)
    }

    /// Returns the request that deletes the route of this protocol, and no other one. For the kernel,
    /// the metric 0 means the lowest one, so such a route must exist.
    pub(crate) fn deletion(prefix: Prefix, metric: u32, protocol: RouteProtocol) -> Request {
        (RouteNetlinkMessage::DelRoute(message(prefix, metric, protocol)), 0)
    }
}

impl Hop {
    fn new(link: u32, attributes: &[RouteAttribute]) -> Self {
        Self {
            link,
            gateway: attributes.iter().find_map(|it| {
                if let RouteAttribute::Gateway(address) = it { ip_of(address) } else { None }
            }),
        }
    }

    fn from_next_hop(hop: &RouteNextHop) -> Self {
        let gateway = hop.attributes.iter().find_map(|it| {
            if let RouteNextHopAttribute::Gateway(address) = it { ip_of(address) } else { None }
        });
        Self { link: hop.interface_index, gateway }
    }

    fn configured(next: &NextHop, links: &BTreeMap<String, u32>) -> Option<Self> {
        let mut address = next.next_hop_address.iter().flat_map(|it| it.split('%'));
        let gateway = address
            .next()
            .and_then(|it| it.parse().ok())
            .filter(|it: &IpAddr| !it.is_unspecified());
        match (next.outgoing_interface.as_deref(), address.next()) {
            (Some(name), _) => Some(Self { gateway, link: *links.get(name)? }),
            (None, Some(zone)) => {
                Some(Self { gateway, link: links.get(zone).copied().or(zone.parse().ok())? })
            }
            (None, None) => gateway.map(|_| Self { gateway, link: 0 }),
        }
    }

    /// Returns false if a configured next hop names a link that does not exist.
    pub(crate) fn has_link(next: &NextHop, links: &BTreeMap<String, u32>) -> bool {
        let has_zone = next.next_hop_address.as_ref().is_some_and(|address| address.contains('%'));
        let names_link = has_zone || next.outgoing_interface.is_some();
        !names_link || Self::configured(next, links).is_some()
    }

    fn gateway(&self) -> Option<RouteAttribute> {
        self.gateway.map(|ip| RouteAttribute::Gateway(ip.into()))
    }

    fn in_list(&self) -> RouteNextHop {
        let mut hop = RouteNextHop::default();
        hop.interface_index = self.link;
        hop.attributes.extend(self.gateway.map(|ip| RouteNextHopAttribute::Gateway(ip.into())));
        hop
    }
}

fn message(Prefix { ip, len }: Prefix, metric: u32, protocol: RouteProtocol) -> RouteMessage {
    let mut message = RouteMessage::default();
    message.header.address_family = family_of(ip);
    message.header.destination_prefix_length = len;
    message.header.table = RouteHeader::RT_TABLE_MAIN;
    message.header.protocol = protocol;
    message.header.scope = RouteScope::Nowhere;

    message
        .attributes
        .extend([RouteAttribute::Destination(ip.into()), RouteAttribute::Priority(metric)]);
    message
}

fn ip_of(address: &RouteAddress) -> Option<IpAddr> {
    match address {
        RouteAddress::Inet(ip) => Some((*ip).into()),
        RouteAddress::Inet6(ip) => Some((*ip).into()),
        _ => None,
    }
}
