//! Creates and deletes bridges, bonds, VLANs and loopbacks. A link that another program has created
//! is used as it is, and never deleted.

use crate::configuration::{Interface, Interfaces};
use crate::kernel::links::{Link, Links, is_name, switching};
use crate::kernel::netlink::{Netlink, OWN_PROTOCOL, Request};
use crate::kernel::settings::switch;
use anyhow::Result;
use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{
    BondMode, InfoBond, InfoBridge, InfoData, InfoKind, InfoVlan, LinkAttribute, LinkInfo,
    LinkMessage,
};
use nix::libc::{ENODEV, EOPNOTSUPP};
use std::collections::BTreeSet;

/// The values of the leaf `mode`, in the order of the kernel's numbers.
pub(crate) const BOND_MODES: [&str; 7] = [
    "balance-rr",
    "active-backup",
    "balance-xor",
    "broadcast",
    "lacp",
    "balance-tlb",
    "balance-alb",
];

/// Without this check of their carrier, a bond would go on using dead ports.
const PORT_CHECK_MS: u32 = 100;

/// The properties that a link gets at its creation.
enum LinkOptions {
    Bridge,
    /// Without a mode, a new bond uses LACP, and an existing one keeps its mode.
    Bond {
        mode: Option<u8>,
    },
    Vlan {
        parent: u32,
        id: u16,
    },
    Loopback,
}

impl LinkOptions {
    /// Returns `None` for hardware, and for a VLAN whose parent is unknown or missing.
    fn for_interface(interface: &Interface, links: &Links) -> Option<Self> {
        match interface.kind.strip_prefix("iana-if-type:")? {
            "bridge" => Some(Self::Bridge),
            "softwareLoopback" => Some(Self::Loopback),
            "ieee8023adLag" => {
                let desired = interface.bond.mode.as_deref();
                let mode = (0..).zip(BOND_MODES).find(|(_, name)| Some(*name) == desired);
                Some(Self::Bond { mode: mode.map(|(number, _)| number) })
            }
            "l2vlan" => {
                let vlan = interface.vlan.as_ref()?;
                Some(Self::Vlan { parent: links.get(&vlan.parent)?.index, id: vlan.id })
            }
            _ => None,
        }
    }

    fn fits(&self, link: &Link) -> bool {
        let usual_mode = link.is_own.then_some(BondMode::Ieee8023Ad.into());
        match *self {
            Self::Bridge => link.driver == "bridge",
            Self::Loopback => link.kind() == "iana-if-type:softwareLoopback",
            Self::Bond { mode } => match mode.or(usual_mode) {
                Some(mode) => link.bond_mode() == Some(mode),
                None => link.kind() == "iana-if-type:ieee8023adLag",
            },
            Self::Vlan { parent, id } => link.parent == parent && link.vlan_id() == Some(id),
        }
    }

    fn creation(&self, name: &str) -> Request {
        let mut message = LinkMessage::default();
        message.attributes.push(LinkAttribute::IfName(name.to_owned()));
        message.attributes.push(LinkAttribute::Group(OWN_PROTOCOL.into()));

        let info = match *self {
            Self::Bridge => vec![LinkInfo::Kind(InfoKind::Bridge)],
            Self::Loopback => vec![LinkInfo::Kind(InfoKind::Dummy)],
            Self::Bond { mode } => {
                let mode = mode.map_or(BondMode::Ieee8023Ad, BondMode::from);
                let data = vec![InfoBond::Mode(mode), InfoBond::MiiMon(PORT_CHECK_MS)];
                vec![LinkInfo::Kind(InfoKind::Bond), LinkInfo::Data(InfoData::Bond(data))]
            }
            Self::Vlan { parent, id } => {
                message.attributes.push(LinkAttribute::Link(parent));
                let data = vec![InfoVlan::Id(id)];
                vec![LinkInfo::Kind(InfoKind::Vlan), LinkInfo::Data(InfoData::Vlan(data))]
            }
        };
        message.attributes.push(LinkAttribute::LinkInfo(info));
        (RouteNetlinkMessage::NewLink(message), NLM_F_CREATE | NLM_F_EXCL)
    }

    /// Returns the name of the kernel's module for such links.
    fn module(&self) -> &'static str {
        match self {
            Self::Bridge => "bridge",
            Self::Bond { .. } => "bonding",
            Self::Vlan { .. } => "8021q",
            Self::Loopback => "dummy",
        }
    }
}

/// Creates the configured links, and deletes our other ones. Returns all links, and the errors.
pub(crate) fn synchronize(
    kernel: &mut Netlink,
    interfaces: &Interfaces,
) -> Result<(Links, Vec<String>)> {
    let mut links = Link::all(kernel)?;
    let mut errors = Vec::new();

    let mut stale = Vec::new();
    for link in links.values() {
        let options = interfaces
            .get(&link.name)
            .and_then(|interface| LinkOptions::for_interface(interface, &links));
        match options {
            Some(options) if options.fits(link) => {}
            _ if link.is_own && !link.driver.is_empty() => stale.push(link),
            Some(_) => errors.push(format!(
                "{}: another program has created this link with other properties",
                link.name
            )),
            None => {}
        }
    }
    if !stale.is_empty() {
        errors.extend(delete(kernel, &links, &stale)?);
        links = Link::all(kernel)?;
    }

    // A VLAN can lie on a link that an earlier round has created.
    let mut tried = BTreeSet::new();
    loop {
        let mut missing = Vec::new();
        for (name, interface) in interfaces {
            if !links.contains_key(name)
                && is_name(name)
                && let Some(options) = LinkOptions::for_interface(interface, &links)
                && tried.insert(name)
            {
                missing.push(((name, options.module()), options.creation(name)));
            }
        }
        if missing.is_empty() {
            return Ok((links, errors));
        }

        for ((name, module), error) in kernel.change(missing)? {
            errors.push(match error.errno {
                EOPNOTSUPP => format!("{name}: {error} (it needs the kernel's module {module})"),
                _ => format!("{name}: {error}"),
            });
        }
        links = Link::all(kernel)?;
    }
}

fn delete(kernel: &mut Netlink, links: &Links, stale: &[&Link]) -> Result<Vec<String>> {
    let mut requests = Vec::new();
    for link in stale {
        let mut message = LinkMessage::default();
        message.header.index = link.index;
        requests.push((&link.name, (RouteNetlinkMessage::DelLink(message), 0)));

        // A bond takes its ports down with it.
        if link.driver == "bond" {
            let ports =
                links.values().filter(|port| port.master == link.index && port.is_enabled());
            requests.extend(ports.map(|port| (&port.name, switching(port.index, true))));
        }
    }

    // A VLAN may have gone with its parent.
    let mut failed = kernel.change(requests)?;
    failed.retain(|(_, error)| error.errno != ENODEV);
    Ok(failed.iter().map(|(name, error)| format!("{name}: {error}")).collect())
}

/// Says why an interface has no link. Returns `None` if its creation has failed, which is an error.
pub(crate) fn why_absent(interface: &Interface, links: &Links) -> Option<String> {
    let name = &interface.name;
    match &interface.vlan {
        _ if LinkOptions::for_interface(interface, links).is_some() && is_name(name) => None,
        Some(vlan) => Some(format!("{name}: its parent {} does not exist", vlan.parent)),
        None if interface.kind == "iana-if-type:l2vlan" => {
            Some(format!("{name}: there is no such link, and `vlan` with parent and id is not set"))
        }
        None => Some(format!("{name}: there is no such link")),
    }
}

/// Makes a link a port of the bridge or bond with this index, or with 0 of none.
pub(crate) fn set_master(kernel: &mut Netlink, link: &Link, master: u32) -> Result<()> {
    // A bond takes only a link that is down, and leaves it down.
    let joins_bond = master != 0
        && Link::numbered(kernel, master)?.is_some_and(|master| master.driver == "bond");
    if joins_bond {
        switch(kernel, link, false)?;
    }

    let mut message = LinkMessage::default();
    message.header.index = link.index;
    message.attributes.push(LinkAttribute::Controller(master));
    let result = kernel.change_one((RouteNetlinkMessage::SetLink(message), 0));

    switch(kernel, link, link.is_enabled())?;
    result
}

/// Switches the spanning tree protocol of a bridge on or off.
pub(crate) fn set_spanning_tree(kernel: &mut Netlink, link: &Link, state: u32) -> Result<()> {
    let data = InfoData::Bridge(vec![InfoBridge::StpState(state.into())]);
    let info = vec![LinkInfo::Kind(InfoKind::Bridge), LinkInfo::Data(data)];

    let mut message = LinkMessage::default();
    message.header.index = link.index;
    message.attributes.push(LinkAttribute::LinkInfo(info));
    kernel.change_one((RouteNetlinkMessage::NewLink(message), 0))
}
