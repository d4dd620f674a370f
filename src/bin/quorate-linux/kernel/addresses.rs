//! The IP addresses of the kernel.

use crate::configuration::{Interface, Prefix};
use crate::kernel::links::{Link, Links};
use crate::kernel::netlink::{Netlink, OWN_PROTOCOL, Request, family_of};
use crate::leases::Leases;
use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE, Parseable};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::address::{
    AddressAttribute, AddressCacheInfo, AddressFlags, AddressMessage, AddressProtocol, AddressScope,
};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr};

const OWN: AddressProtocol = AddressProtocol::Other(OWN_PROTOCOL);

/// An address of a link.
pub(crate) struct Address {
    pub(crate) link: u32,
    pub(crate) prefix: Prefix,
    pub(crate) flags: AddressFlags,
    pub(crate) protocol: Option<AddressProtocol>,
}

impl Address {
    /// Returns the addresses of a link, or with 0 those of all.
    pub(crate) fn all(kernel: &mut Netlink, link: u32) -> io::Result<Vec<Self>> {
        let mut message = AddressMessage::default();
        message.header.index = link;
        kernel.dump(&RouteNetlinkMessage::GetAddress(message), Self::parse)
    }

    /// Decodes a message.
    pub(crate) fn parse(payload: &[u8]) -> Option<Self> {
        let AddressMessage { header, attributes, .. } = AddressMessage::parse(payload).ok()?;
        let (mut ip, mut flags, mut protocol) = (None, AddressFlags::empty(), None);
        for attribute in attributes {
            match attribute {
                AddressAttribute::Local(local) => ip = Some(local),
                AddressAttribute::Address(or_peer) => ip = ip.or(Some(or_peer)),
                AddressAttribute::Flags(all) => flags = all,
                AddressAttribute::Protocol(owner) => protocol = Some(owner),
                _ => {}
            }
        }
        Some(Self {
            link: header.index,
            prefix: Prefix { ip: ip?, len: header.prefix_len },
            flags,
            protocol,
        })
    }
}

/// Adds the configured and leased addresses that are missing, and deletes our other ones. Returns the errors.
pub(crate) fn synchronize(
    kernel: &mut Netlink,
    links: &Links,
    configured: &[(&Link, &Interface)],
    leases: &Leases,
) -> io::Result<Vec<String>> {
    let addresses = configured.iter().flat_map(|(link, it)| {
        it.versions().flat_map(|it| &it.address).map(|prefix| (link.index, *prefix))
    });
    let mut missing: BTreeSet<_> = addresses.collect();
    let mut stale = Address::all(kernel, 0)?;

    // A configured address needs no lease.
    let mut lifetimes = BTreeMap::new();
    for (link, lease) in leases {
        if missing.insert((*link, lease.address)) {
            lifetimes.insert((*link, lease.address), lease.seconds_left());
        }
    }
    let mut renewals = Vec::new();
    for present in stale.iter().filter(|address| address.protocol == Some(OWN)) {
        let key = (present.link, present.prefix);
        let lifetime = lifetimes.get(&key).copied();
        let expires = !present.flags.contains(AddressFlags::Permanent);
        if missing.contains(&key) && (expires || lifetime.is_some()) {
            renewals.push((key, addition(key, lifetime, NLM_F_REPLACE)));
        }
    }

    let with_secondaries: BTreeSet<u32> = stale
        .iter()
        .filter(|it| it.flags.contains(AddressFlags::Secondary))
        .map(|it| it.link)
        .collect();
    stale.retain(|it| !missing.remove(&(it.link, it.prefix)) && it.protocol == Some(OWN));
    let name = |index| links.values().find(|it| it.index == index).map_or("", |it| &it.name);
    // By default, the kernel deletes all addresses of an IPv4 subnet with the first one.
    let at_risk = stale.iter().filter(|it| {
        it.prefix.ip.is_ipv4()
            && (with_secondaries.contains(&it.link)
                || missing.iter().any(|(link, _)| *link == it.link))
    });
    let mut promoted = Vec::new();
    for file in
        at_risk.map(|it| format!("/proc/sys/net/ipv4/conf/{}/promote_secondaries", name(it.link)))
    {
        if std::fs::read(&file).is_ok_and(|value| value == b"0\n") {
            std::fs::write(&file, "1")
                .map_err(|error| io::Error::other(format!("{file}: {error}")))?;
            promoted.push(file);
        }
    }
    // A link that loses its last IPv4 address loses its routes. An IPv6 address cannot have two prefixes at once.
    let deletions = |is_ipv4| {
        stale.iter().filter(move |it| it.prefix.ip.is_ipv4() == is_ipv4).map(|it| {
            (
                (it.link, it.prefix),
                (RouteNetlinkMessage::DelAddress(message(it.link, it.prefix)), 0),
            )
        })
    };
    let additions = missing
        .iter()
        .map(|key| (*key, addition(*key, lifetimes.get(key).copied(), NLM_F_EXCL)))
        .chain(renewals);
    let failed = kernel.change(deletions(false).chain(additions).chain(deletions(true)));
    promoted.iter().try_for_each(|file| std::fs::write(file, "0"))?;
    Ok(failed?
        .iter()
        .map(|((link, prefix), error)| format!("address {prefix} of {}: {error}", name(*link)))
        .collect())
}

/// Returns the request that adds an address as ours.
pub(crate) fn addition(
    (link, prefix): (u32, Prefix),
    lifetime_s: Option<u32>,
    flag: u16,
) -> Request {
    let mut message = message(link, prefix);
    if let Some(seconds) = lifetime_s {
        let mut lifetimes = AddressCacheInfo::default();
        lifetimes.ifa_preferred = seconds;
        lifetimes.ifa_valid = seconds;
        message.attributes.push(AddressAttribute::CacheInfo(lifetimes));
    }
    message.attributes.push(AddressAttribute::Protocol(OWN));
    if prefix.ip.is_loopback() {
        message.header.scope = AddressScope::Host;
    } else {
        message.attributes.extend(broadcast_of(prefix).map(AddressAttribute::Broadcast));
    }
    (RouteNetlinkMessage::NewAddress(message), NLM_F_CREATE | flag)
}

/// Returns the usual broadcast address of a subnet, if it has one.
pub(crate) fn broadcast_of(prefix: Prefix) -> Option<Ipv4Addr> {
    match prefix.ip {
        IpAddr::V4(ip) if prefix.len < 31 => Some(ip | Ipv4Addr::from(u32::MAX >> prefix.len)),
        _ => None,
    }
}

fn message(link: u32, Prefix { ip, len }: Prefix) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.family = family_of(ip);
    message.header.index = link;
    message.header.prefix_len = len;
    message.attributes = vec![AddressAttribute::Local(ip), AddressAttribute::Address(ip)];
    message
}
