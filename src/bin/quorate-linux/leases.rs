//! The leases that the DHCP clients have got, and their routes.

use crate::clock;
use crate::configuration::{Interface, Prefix};
use crate::kernel::links::{IPV6_MTU_MIN, Link};
use crate::kernel::netlink::Netlink;
use crate::kernel::routes::{Hop, Route};
use netlink_packet_core::NLM_F_APPEND;
use netlink_packet_route::route::{RouteFlags, RouteProtocol};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// The protocol of the routes from our leases.
pub(crate) const PROTOCOL: RouteProtocol = RouteProtocol::Other(114);

/// The index of the link is added to this. So each link has a default route, behind a static one.
const FIRST_METRIC: u32 = 1000;

const EVERYWHERE: Prefix = Prefix { ip: IpAddr::V4(Ipv4Addr::UNSPECIFIED), len: 0 };

/// The leases by the index of their link.
pub(crate) type Leases = BTreeMap<u32, Lease>;

/// The answer of a DHCP server. The state directory keeps it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) address: Prefix,
    router: Option<IpAddr>,
    /// The classless routes (RFC 3442). One without a gateway leads to the link itself.
    #[serde(default)]
    routes: Vec<(Prefix, Option<IpAddr>)>,
    mtu: Option<u32>,
    pub(crate) name_servers: Vec<IpAddr>,
    /// The uptime at its end.
    pub(crate) ends: Duration,
}

impl Lease {
    /// Reads the variables that udhcpc gives to its script.
    pub(crate) fn from_environment() -> Option<Self> {
        let text = |name| std::env::var(name).unwrap_or_default();
        let addresses = |name| -> Vec<IpAddr> {
            text(name).split(' ').filter_map(|word| word.parse().ok()).collect()
        };

        // Without a mask, the gateway is still in reach: its route says that it is on the link.
        let len = text("mask").parse().ok().filter(|len| (1..=32).contains(len)).unwrap_or(32);
        Some(Self {
            address: Prefix { ip: addresses("ip").pop()?, len },
            router: addresses("router").into_iter().find(|router| !router.is_unspecified()),
            routes: classless_routes(&text("staticroutes")),
            mtu: text("mtu").parse().ok(),
            name_servers: addresses("dns"),
            ends: clock::uptime() + Duration::from_secs(text("lease").parse().ok()?),
        })
    }

    /// Returns the lifetime for its address. For the kernel, 0 is invalid, and the maximum never ends.
    pub(crate) fn seconds_left(&self) -> u32 {
        let seconds = self.ends.saturating_sub(clock::uptime()).as_secs();
        u32::try_from(seconds).unwrap_or(u32::MAX).clamp(1, u32::MAX - 1)
    }

    /// Returns its MTU, unless the interface has a configured one, or cannot work with it.
    pub(crate) fn mtu_for(&self, link: &Link, interface: &Interface) -> Option<u32> {
        // A lower MTU would remove IPv6 from the link, and from the VLANs on it.
        self.mtu.filter(|mtu| {
            interface.ipv4.mtu.is_none() && *mtu >= IPV6_MTU_MIN && link.mtu_range().contains(mtu)
        })
    }

    fn routes(&self, link: u32) -> Vec<Route> {
        let route = |(prefix, gateway): (Prefix, Option<IpAddr>)| Route {
            prefix,
            protocol: PROTOCOL,
            metric: FIRST_METRIC.saturating_add(link),
            special: None,
            // A server can name the leased address itself, which means that no gateway is needed.
            hops: vec![Hop { gateway: gateway.filter(|ip| *ip != self.address.ip), link }],
        };

        // Classless routes take the place of the router (RFC 3442, "DHCP Client Behavior").
        if self.routes.is_empty() {
            return Vec::from_iter(self.router.map(|router| route((EVERYWHERE, Some(router)))));
        }
        self.routes.iter().copied().map(route).collect()
    }
}

/// Parses pairs such as `10.0.0.0/8 192.0.2.1`. Of several routes to one prefix, the first counts.
fn classless_routes(text: &str) -> Vec<(Prefix, Option<IpAddr>)> {
    let parse = |pair: &[&str]| {
        let [destination, gateway] = pair else { return None };
        let (ip, len) = destination.split_once('/')?;
        let len: u8 = len.parse().ok().filter(|len| *len <= 32)?;
        let mask = u32::MAX.checked_shl(32 - u32::from(len)).unwrap_or(0);

        let ip = ip.parse::<Ipv4Addr>().ok()? & Ipv4Addr::from(mask);
        let gateway: IpAddr = gateway.parse().ok()?;
        Some((Prefix { ip: ip.into(), len }, Some(gateway).filter(|it| !it.is_unspecified())))
    };

    let mut routes: Vec<(Prefix, Option<IpAddr>)> = Vec::new();
    for route in Vec::from_iter(text.split_whitespace()).chunks(2).filter_map(parse) {
        if routes.iter().all(|(prefix, _)| *prefix != route.0) {
            routes.push(route);
        }
    }
    routes
}

/// Sets the routes of these leases, and deletes those of earlier ones. Returns the errors.
pub(crate) fn synchronize_routes(kernel: &mut Netlink, leases: &Leases) -> io::Result<Vec<String>> {
    let mut missing: Vec<Route> =
        leases.iter().flat_map(|(link, lease)| lease.routes(*link)).collect();

    let mut requests = Vec::new();
    for present in Route::all(kernel, AddressFamily::Inet, PROTOCOL)? {
        let is_present =
            |desired: &Route| desired.prefix == present.prefix && desired.is_like(&present);
        match missing.iter().position(is_present) {
            Some(at) => drop(missing.swap_remove(at)),
            None => {
                let deletion = Route::deletion(present.prefix, present.metric, PROTOCOL);
                requests.push((present.prefix, deletion));
            }
        }
    }
    for route in missing {
        // Another program may have a route with this prefix and metric. That stays in front.
        let mut request = route.addition(NLM_F_APPEND);
        if let (RouteNetlinkMessage::NewRoute(message), _) = &mut request
            && !route.is_on_link()
        {
            message.header.flags |= RouteFlags::OnLink;
        }
        requests.push((route.prefix, request));
    }

    let failed = kernel.change(requests)?;
    Ok(failed.iter().map(|(prefix, error)| format!("route {prefix} from DHCP: {error}")).collect())
}
