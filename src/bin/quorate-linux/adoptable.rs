//! Finds the properties of addresses and routes that the model cannot express, and that `adopt`
//! would therefore lose. An attribute that we do not know counts as one of them.

use crate::kernel::addresses::{Address, broadcast_of};
use crate::kernel::netlink::Netlink;
use crate::kernel::routes::{Hop, LOOPBACK, Route};
use netlink_packet_core::Parseable;
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::address::{AddressAttribute, AddressFlags, AddressMessage, AddressScope};
use netlink_packet_route::route::{
    RouteAttribute, RouteFlags, RouteHeader, RouteMessage, RouteNextHop, RouteNextHopAttribute,
    RouteNextHopFlags, RoutePreference, RouteProtocol, RouteType,
};
use std::collections::BTreeSet;
use std::io;

const UNKNOWN: &str = "special attributes";
const OTHER_FAMILY: &str = "gateway of another family";

const ADDRESS_FLAGS: [(AddressFlags, &str); 4] = [
    (AddressFlags::NoPrefixRoute, "`noprefixroute`"),
    (AddressFlags::ManageTempAddr, "`mngtmpaddr`"),
    (AddressFlags::HomeAddress, "`home`"),
    (AddressFlags::McAutoJoin, "`autojoin`"),
];

/// A route in any table of the kernel.
pub(crate) struct FoundRoute {
    pub(crate) route: Route,
    pub(crate) is_in_main_table: bool,
    has_onlink_flag: bool,
    extra: Option<&'static str>,
}

/// An address of the kernel.
pub(crate) struct FoundAddress {
    pub(crate) address: Address,
    /// A property that the model cannot express.
    pub(crate) extra: Option<&'static str>,
}

/// The routes without a gateway, through which gateways are reached.
pub(crate) struct Subnets<'a>(Vec<&'a FoundRoute>);

impl FoundRoute {
    /// Returns the routes of IPv4 and IPv6. Those of a prefix are sorted by their metric.
    pub(crate) fn all(kernel: &mut Netlink) -> io::Result<Vec<Self>> {
        kernel.dump(&RouteNetlinkMessage::GetRoute(RouteMessage::default()), |payload| {
            let message = RouteMessage::parse(payload).ok()?;
            let route = Route::from_message(&message)?;
            Some(Self {
                is_in_main_table: message.header.table == RouteHeader::RT_TABLE_MAIN,
                has_onlink_flag: message.header.flags.contains(RouteFlags::OnLink),
                extra: extra_of_route(&route, &message),
                route,
            })
        })
    }

    /// Names a property that the model cannot express.
    pub(crate) fn extra(&self, subnets: &Subnets<'_>) -> Option<&'static str> {
        // ifupdown also sets this flag where it has no effect.
        let needs_flag =
            self.has_onlink_flag && !self.route.hops.iter().all(|hop| subnets.imply_link_of(hop));
        self.extra.or(needs_flag.then_some("`onlink`"))
    }
}

impl FoundAddress {
    /// Returns the addresses of all links.
    pub(crate) fn all(kernel: &mut Netlink) -> io::Result<Vec<Self>> {
        kernel.dump(&RouteNetlinkMessage::GetAddress(AddressMessage::default()), |payload| {
            let address = Address::parse(payload)?;
            let extra = extra_of_address(&address, &AddressMessage::parse(payload).ok()?);
            Some(Self { address, extra })
        })
    }
}

impl<'a> Subnets<'a> {
    /// Selects them from all routes.
    pub(crate) fn among(routes: &'a [FoundRoute]) -> Self {
        Self(routes.iter().filter(|found| found.route.is_on_link()).collect())
    }

    /// Returns whether the gateway of a next hop is in a subnet of its link, and of no other one.
    pub(crate) fn imply_link_of(&self, hop: &Hop) -> bool {
        let Some(gateway) = hop.gateway else { return false };
        let main = self.0.iter().filter(|found| found.is_in_main_table).map(|found| &found.route);
        let matching = main.filter(|route| route.prefix.contains(gateway));
        let Some(longest) = matching.clone().map(|route| route.prefix.len).max() else {
            return false;
        };

        let mut best = matching.filter(|route| route.prefix.len == longest);
        best.all(|route| is_subnet_of(route, hop.link))
    }

    /// Returns whether the route that the kernel adds for an address is still there.
    pub(crate) fn have_route_of(&self, Address { link, prefix, .. }: &Address) -> bool {
        self.0.iter().any(|FoundRoute { route, .. }| {
            route.prefix.len == prefix.len
                && route.prefix.contains(prefix.ip)
                && is_subnet_of(route, *link)
        })
    }
}

fn is_subnet_of(route: &Route, link: u32) -> bool {
    route.protocol == RouteProtocol::Kernel && route.hops == [Hop { gateway: None, link }]
}

fn extra_of_route(route: &Route, message: &RouteMessage) -> Option<&'static str> {
    let header = &message.header;
    let of_attribute = message.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Oif(link) if route.special.is_some() => {
            (*link != LOOPBACK).then_some("`dev`")
        }
        other => extra_of_attribute(other),
    });
    let others = [
        (header.table != RouteHeader::RT_TABLE_MAIN, "`table`"),
        (header.kind != RouteType::Unicast && route.special.is_none(), "type"),
        (header.tos != 0, "`tos`"),
        (route.prefix.ip.is_ipv4() && header.scope != route.scope(), "`scope`"),
        (BTreeSet::from_iter(&route.hops).len() < route.hops.len(), "repeated next hop"),
    ];

    of_attribute.or(others.into_iter().find_map(|(has_it, name)| has_it.then_some(name)))
}

fn extra_of_attribute(attribute: &RouteAttribute) -> Option<&'static str> {
    match attribute {
        RouteAttribute::Destination(_)
        | RouteAttribute::Gateway(_)
        | RouteAttribute::Oif(_)
        | RouteAttribute::Priority(_)
        | RouteAttribute::Table(_)
        | RouteAttribute::Preference(RoutePreference::Medium) => None,
        RouteAttribute::MultiPath(hops) => hops.iter().find_map(extra_of_hop),
        RouteAttribute::CacheInfo(cache) => (cache.expires != 0).then_some("`expires`"),
        RouteAttribute::Metrics(_) => Some("`mtu`, `hoplimit` or options for TCP"),
        RouteAttribute::PrefSource(_) => Some("`src`"),
        RouteAttribute::Source(_) => Some("`from`"),
        RouteAttribute::Preference(_) => Some("`pref`"),
        RouteAttribute::NhId(_) => Some("`nhid`"),
        RouteAttribute::Via(_) => Some(OTHER_FAMILY),
        _ => Some(UNKNOWN),
    }
}

fn extra_of_hop(hop: &RouteNextHop) -> Option<&'static str> {
    // This field is the weight minus 1.
    if hop.hops != 0 {
        return Some("`weight`");
    }
    if hop.flags.contains(RouteNextHopFlags::OnLink) {
        return Some("`onlink`");
    }
    hop.attributes.iter().find_map(|attribute| match attribute {
        RouteNextHopAttribute::Gateway(_) => None,
        RouteNextHopAttribute::Via(_) => Some(OTHER_FAMILY),
        _ => Some(UNKNOWN),
    })
}

fn extra_of_address(address: &Address, message: &AddressMessage) -> Option<&'static str> {
    let prefix = address.prefix;
    if prefix.ip.is_ipv4() && message.header.scope != AddressScope::Universe {
        return Some("`scope`");
    }

    message.attributes.iter().find_map(|attribute| match attribute {
        AddressAttribute::Local(_) | AddressAttribute::Label(_) | AddressAttribute::Protocol(_) => {
            None
        }
        AddressAttribute::Address(peer) => (*peer != prefix.ip).then_some("`peer`"),
        AddressAttribute::Broadcast(ip) => {
            broadcast_of(prefix).is_some_and(|usual| usual != *ip).then_some("`broadcast`")
        }
        AddressAttribute::CacheInfo(lifetimes) => {
            let ends = lifetimes.ifa_preferred != u32::MAX;
            (ends || address.flags.contains(AddressFlags::Deprecated)).then_some("`preferred_lft`")
        }
        AddressAttribute::Flags(flags) => {
            ADDRESS_FLAGS.into_iter().find_map(|(flag, name)| flags.contains(flag).then_some(name))
        }
        AddressAttribute::RoutePriority(_) => Some("`metric`"),
        _ => Some(UNKNOWN),
    })
}
