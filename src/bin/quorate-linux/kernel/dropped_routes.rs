//! Brings back the routes of others that the kernel drops because of our changes, such as the default
//! route of a link that is disabled. Otherwise, not even a rollback would let the operator in again.

use crate::kernel::netlink::Netlink;
use crate::kernel::settings::store;
use anyhow::Result;
use netlink_packet_core::{Emitable, NLM_F_APPEND, NLM_F_CREATE, Parseable};
use netlink_packet_route::route::{
    RouteAttribute, RouteFlags, RouteMessage, RouteNextHopFlags, RouteProtocol, RouteScope,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use nix::libc::{EEXIST, ENODEV};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The kernel and routing daemons restore their routes themselves.
const PROTOCOLS: [RouteProtocol; 3] =
    [RouteProtocol::Boot, RouteProtocol::Static, RouteProtocol::Dhcp];

const ROUTES_MAX: usize = 10_000;

/// The routes that the kernel has dropped, or may be about to drop.
pub(crate) struct DroppedRoutes {
    file: PathBuf,
    /// The payloads of the requests that create them.
    routes: Vec<Vec<u8>>,
}

impl DroppedRoutes {
    /// Reads those that an earlier process has remembered.
    pub(crate) fn open(directory: &Path) -> Self {
        let file = directory.join("dropped-routes.json");
        let text = std::fs::read(&file).unwrap_or_default();
        Self { file, routes: serde_json::from_slice(&text).unwrap_or_default() }
    }

    /// Remembers all routes of others, before a change that may drop some.
    pub(crate) fn remember(&mut self, kernel: &mut Netlink) -> Result<()> {
        let known = self.routes.len();
        self.routes.extend(routes_of_others(kernel)?);

        self.routes.truncate(ROUTES_MAX);
        if self.routes.len() == known { Ok(()) } else { store(&self.file, &self.routes) }
    }

    /// Creates those that are missing, and forgets all that the kernel has now. Returns whether it has
    /// created any.
    pub(crate) fn restore(&mut self, kernel: &mut Netlink) -> Result<bool> {
        if self.routes.is_empty() {
            return Ok(false);
        }

        // A request for a route that is still there could change it, or add a second one.
        let present = BTreeSet::from_iter(routes_of_others(kernel)?);
        let mut routes = Vec::new();
        for payload in self.routes.iter().filter(|payload| !present.contains(*payload)) {
            routes.extend(RouteMessage::parse(payload).ok().map(|route| (payload, route)));
        }
        // A route without a gateway may lead to the gateway of another one.
        routes.sort_by_key(|(_, route)| route.header.scope == RouteScope::Universe);

        // The kernel refuses an equal route, and puts ours behind any other with its prefix and metric.
        let flags = NLM_F_CREATE | NLM_F_APPEND;
        let tried = routes.len();
        let requests = routes
            .into_iter()
            .map(|(payload, route)| (payload, (RouteNetlinkMessage::NewRoute(route), flags)));
        let mut failed = kernel.change(requests)?;
        let has_created = failed.len() < tried;

        failed.retain(|(_, error)| ![EEXIST, ENODEV].contains(&error.errno));
        if failed.len() < self.routes.len() {
            self.routes = failed.into_iter().map(|(payload, _)| payload.clone()).collect();
            store(&self.file, &self.routes)?;
        }
        Ok(has_created)
    }
}

fn routes_of_others(kernel: &mut Netlink) -> Result<Vec<Vec<u8>>> {
    let mut routes = Vec::new();
    for address_family in [AddressFamily::Inet, AddressFamily::Inet6] {
        for protocol in PROTOCOLS {
            let mut desired = RouteMessage::default();
            desired.header.address_family = address_family;
            desired.header.protocol = protocol;
            routes.extend(kernel.dump(&RouteNetlinkMessage::GetRoute(desired), as_request)?);
        }
    }
    Ok(routes)
}

/// Converts a route as the kernel lists it to the form in which it takes one.
fn as_request(payload: &[u8]) -> Option<Vec<u8>> {
    let mut route = RouteMessage::parse(payload).ok()?;

    // A route with a lifetime would come back for ever.
    let expires = route.attributes.iter().any(
        |attribute| matches!(attribute, RouteAttribute::CacheInfo(cache) if cache.expires != 0),
    );
    if expires || !PROTOCOLS.contains(&route.header.protocol) {
        return None;
    }

    route.header.flags &= RouteFlags::OnLink;
    route.attributes.retain(|attribute| !matches!(attribute, RouteAttribute::CacheInfo(_)));
    for attribute in &mut route.attributes {
        if let RouteAttribute::MultiPath(hops) = attribute {
            hops.iter_mut().for_each(|hop| hop.flags &= RouteNextHopFlags::OnLink);
        }
    }

    let mut request = Vec::new();
    route.emit(&mut request).ok()?;
    Some(request)
}
