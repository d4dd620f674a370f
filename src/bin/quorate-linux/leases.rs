//! The leases that the DHCP clients have got, and their default routes.

use crate::clock;
use crate::configuration::Prefix;
use crate::netlink::Netlink;
use crate::routes::{Hop, Route};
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

/// The leases by the index of their link.
pub(crate) type Leases = BTreeMap<u32, Lease>;

/// The answer of a DHCP server. The state directory keeps it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) address: Prefix,
    router: Option<IpAddr>,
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
            name_servers: addresses("dns"),
            ends: clock::uptime() + Duration::from_secs(text("lease").parse().ok()?),
        })
    }

    /// Returns the lifetime for its address. For the kernel, 0 is invalid, and the maximum never ends.
    pub(crate) fn seconds_left(&self) -> u32 {
        let seconds = self.ends.saturating_sub(clock::uptime()).as_secs();
        u32::try_from(seconds).unwrap_or(u32::MAX).clamp(1, u32::MAX - 1)
    }

    fn default_route(&self, link: u32) -> Option<Route> {
        Some(Route {
            prefix: Prefix { ip: Ipv4Addr::UNSPECIFIED.into(), len: 0 },
            protocol: PROTOCOL,
            metric: FIRST_METRIC.saturating_add(link),
            special: None,
            hops: vec![Hop { gateway: Some(self.router?), link }],
        })
    }
}

/// Sets the default routes of these leases, and deletes those of earlier ones. Returns the faults.
pub(crate) fn synchronize_routes(kernel: &mut Netlink, leases: &Leases) -> io::Result<Vec<String>> {
    let mut missing: Vec<Route> =
        leases.iter().filter_map(|(link, lease)| lease.default_route(*link)).collect();

    let mut requests = Vec::new();
    for present in Route::all(kernel, AddressFamily::Inet, PROTOCOL)? {
        match missing.iter().position(|wanted| wanted.is_like(&present)) {
            Some(at) => drop(missing.swap_remove(at)),
            None => requests.push(((), Route::deletion(present.prefix, present.metric, PROTOCOL))),
        }
    }
    for route in missing {
        // Another program may have a default route with this metric. That stays in front.
        let mut request = route.addition(NLM_F_APPEND);
        if let (RouteNetlinkMessage::NewRoute(message), _) = &mut request {
            message.header.flags |= RouteFlags::Onlink;
        }
        requests.push(((), request));
    }

    let failed = kernel.change(requests)?;
    Ok(failed.iter().map(|((), error)| format!("the default route from DHCP: {error}")).collect())
}
