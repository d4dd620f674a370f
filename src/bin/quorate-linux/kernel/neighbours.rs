//! The ARP cache and the neighbour cache of the kernel.

use crate::configuration::Interface;
use crate::kernel::links::Link;
use crate::kernel::netlink::{Netlink, OWN_PROTOCOL, family_of};
use netlink_packet_core::{NLM_F_CREATE, NLM_F_REPLACE, Parseable};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
};
use netlink_packet_route::route::RouteProtocol;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

const OWN: NeighbourAttribute = NeighbourAttribute::Protocol(RouteProtocol::Other(OWN_PROTOCOL));

/// A neighbour on a link.
pub(crate) struct Neighbour {
    pub(crate) link: u32,
    pub(crate) ip: IpAddr,
    pub(crate) hardware_address: Vec<u8>,
    pub(crate) state: NeighbourState,
    pub(crate) is_router: bool,
    pub(crate) is_own: bool,
}

impl Neighbour {
    /// Returns the neighbours on all links.
    pub(crate) fn all(kernel: &mut Netlink) -> io::Result<Vec<Self>> {
        kernel.dump(&RouteNetlinkMessage::GetNeighbour(NeighbourMessage::default()), Self::parse)
    }

    /// Decodes a message.
    pub(crate) fn parse(payload: &[u8]) -> Option<Self> {
        let NeighbourMessage { header, attributes, .. } = NeighbourMessage::parse(payload).ok()?;
        let (mut ip, mut hardware_address, is_own) = (None, Vec::new(), attributes.contains(&OWN));
        for attribute in attributes {
            match attribute {
                NeighbourAttribute::Destination(NeighbourAddress::Inet(it)) => ip = Some(it.into()),
                NeighbourAttribute::Destination(NeighbourAddress::Inet6(it)) => {
                    ip = Some(it.into())
                }
                NeighbourAttribute::LinkLayerAddress(it) => hardware_address = it,
                _ => {}
            }
        }
        Some(Self {
            link: header.ifindex,
            ip: ip?,
            hardware_address,
            state: header.state,
            is_router: header.flags.contains(NeighbourFlags::Router),
            is_own,
        })
    }
}

/// Sets the configured neighbours, and deletes our other ones. Returns the errors.
pub(crate) fn synchronize(
    kernel: &mut Netlink,
    configured: &[(&Link, &Interface)],
) -> io::Result<Vec<String>> {
    let permanent =
        Neighbour::all(kernel)?.into_iter().filter(|it| it.state == NeighbourState::Permanent);
    let mut present: BTreeMap<_, _> = permanent.map(|it| ((it.link, it.ip), it)).collect();
    let (mut requests, mut errors) = (Vec::new(), Vec::new());
    for (link, interface) in configured {
        for desired in interface.versions().flat_map(|it| &it.neighbor) {
            match present.remove(&(link.index, desired.ip)) {
                Some(it) if it.hardware_address == desired.hardware_address() => {}
                Some(it) if !it.is_own => {
                    errors.push(format!("neighbour {}: another program has set it", it.ip))
                }
                Some(_) | None => {
                    let mut message = message(link.index, desired.ip);
                    message.attributes.extend([
                        NeighbourAttribute::LinkLayerAddress(desired.hardware_address()),
                        OWN,
                    ]);
                    requests.push((
                        desired.ip,
                        (RouteNetlinkMessage::NewNeighbour(message), NLM_F_CREATE | NLM_F_REPLACE),
                    ));
                }
            }
        }
    }
    requests.extend(
        present
            .values()
            .filter(|it| it.is_own)
            .map(|it| (it.ip, (RouteNetlinkMessage::DelNeighbour(message(it.link, it.ip)), 0))),
    );
    errors.extend(
        kernel.change(requests)?.iter().map(|(ip, error)| format!("neighbour {ip}: {error}")),
    );
    Ok(errors)
}

fn message(link: u32, ip: IpAddr) -> NeighbourMessage {
    let mut message = NeighbourMessage::default();
    message.header.family = family_of(ip);
    message.header.ifindex = link;
    message.header.state = NeighbourState::Permanent;
    message.attributes.push(NeighbourAttribute::Destination(match ip {
        IpAddr::V4(ip) => NeighbourAddress::Inet(ip),
        IpAddr::V6(ip) => NeighbourAddress::Inet6(ip),
    }));
    message
}
