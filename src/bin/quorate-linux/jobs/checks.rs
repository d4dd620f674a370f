//! The job that refuses changes which this machine cannot take.

use crate::configuration::{Entry, INTERFACE, Interface};
use crate::dhcp;
use crate::job::Job;
use crate::jobs::system_settings::{Daemons, SYSTEM, System};
use crate::kernel::links::{IPV6_MTU_MIN, Link, is_name};
use crate::kernel::netlink::Netlink;
use crate::programs;
use anyhow::Result;
use netlink_packet_route::link::LinkLayerType;
use quorate_client::protocol::{Answer, Attach, Connection, Message, Phase};
use quorate_client::{Failure, Subscription};

const ETHERNET_MTU: u32 = 1500;

/// The job.
pub(crate) struct Checker(pub(crate) Daemons);

impl Job for Checker {
    fn attach(&self) -> Attach {
        Attach {
            subscriptions: vec![INTERFACE.into(), Subscription::entries(SYSTEM)],
            phases: [Phase::Validate].into(),
            ..Attach::new("linux-checks")
        }
    }

    fn serve(&mut self, agent: &mut Connection) -> Result<()> {
        let mut kernel = Netlink::open(&[])?;
        let mut refusal = None;

        loop {
            let Message::Change(part) = agent.receive()? else { continue };
            for change in part.params.changes {
                if change.path == SYSTEM {
                    let entry = change.entries()?.pop();
                    refusal = refusal.or(entry.and_then(|entry| system_refusal(self.0, entry)));
                    continue;
                }

                for entry in change.entries()? {
                    if refusal.is_none() {
                        refusal = refusal_of(&mut kernel, entry)?;
                    }
                }
            }

            if part.is_last {
                let answer = refusal.take().map_or(Answer::Done, Answer::Refused);
                agent.writer().answer(part.id, &answer)?;
            }
        }
    }
}

/// Returns the first error that a change adds to the settings of the system.
fn system_refusal(daemons: Daemons, entry: Entry<System>) -> Option<Failure> {
    let known = daemons.obstacles(&entry.before.unwrap_or_default());
    let obstacles = daemons.obstacles(&entry.after?);
    let (part, message) = obstacles.into_iter().find(|obstacle| !known.contains(obstacle))?;

    let path = format!("{SYSTEM}/{}", part.node());
    Some(Failure::new(message).with_tag("operation-not-supported").with_path(path))
}

/// Returns the first error that a change adds to an interface.
fn refusal_of(kernel: &mut Netlink, entry: Entry<Interface>) -> Result<Option<Failure>> {
    let Some(after) = entry.after else { return Ok(None) };
    // A link of ours is created again if it gets another type.
    let mut link =
        Link::named(kernel, &after.name)?.filter(|link| !link.is_own || link.kind() == after.kind);

    // An error that came with other hardware must not block other changes.
    let mut known = Vec::new();
    if let Some(before) = &entry.before {
        known = errors(before, link.as_ref());
        if let Some(link) = &mut link
            && before.ipv4.mtu.is_some()
        {
            // The MTU that would come back is probably the usual one.
            link.mtu = ETHERNET_MTU;
        }
    }

    let new = errors(&after, link.as_ref()).into_iter().find(|error| !known.contains(error));
    let Some((node, message)) = new else { return Ok(None) };
    let path = format!("{INTERFACE}[name='{}']/{node}", after.name);
    Ok(Some(Failure::new(message).with_tag("invalid-value").with_path(path)))
}

/// Returns the nodes of an interface that cannot be applied, each with the reason.
fn errors(
    Interface { name, kind, ipv4, ipv6, .. }: &Interface,
    link: Option<&Link>,
) -> Vec<(&'static str, String)> {
    let mut errors = Vec::new();
    if !is_name(name) {
        errors.push((
            "name",
            "the name of an interface has 1 to 15 bytes, without spaces, `/` and `:`".to_owned(),
        ));
    }
    if ipv4.dhcp && programs::find(dhcp::CLIENT).is_none() {
        let message = format!("DHCP needs the program {0}: install the package {0}", dhcp::CLIENT);
        errors.push(("ietf-ip:ipv4/quorate-linux:dhcp", message));
    }
    if let Some(mtu) = ipv4.mtu.filter(|mtu| *mtu < IPV6_MTU_MIN && ipv6.enabled.is_some()) {
        errors.push((
            "ietf-ip:ipv4/mtu",
            format!("{name} has ipv6, which needs an MTU of {IPV6_MTU_MIN}, not {mtu}"),
        ));
    }
    for (node, version) in [("ietf-ip:ipv4", ipv4), ("ietf-ip:ipv6", ipv6)] {
        let addresses =
            version.address.iter().filter(|it| it.ip.is_multicast() || it.ip.is_unspecified());
        errors.extend(
            addresses.map(|it| (node, format!("{} cannot be the address of an interface", it.ip))),
        );
        let Some(len) = link.map(|it| it.hardware_address.len()) else { continue };
        let neighbours = version.neighbor.iter().filter(|it| it.hardware_address().len() != len);
        errors.extend(neighbours.map(|it| {
            (node, format!("the link-layer address of {} must have {len} bytes", it.ip))
        }));
    }
    let Some(link) = link else { return errors };
    let is_ethernet = link.layer == LinkLayerType::Ether && kind == "iana-if-type:ethernetCsmacd";
    if !is_ethernet && ![kind, "iana-if-type:other"].contains(&link.kind()) {
        errors.push(("type", format!("{name} has the type {}, not {kind}", link.kind())));
    }
    let (min, max) = link.mtu_range().into_inner();
    if let Some(mtu) = ipv4.mtu.filter(|mtu| !(min..=max).contains(mtu)) {
        errors.push((
            "ietf-ip:ipv4/mtu",
            format!("the MTU of {name} can be {min} to {max}, not {mtu}"),
        ));
    }
    let of_link = ipv4.mtu.unwrap_or(link.mtu);
    if let Some(mtu) = ipv6.mtu.filter(|mtu| *mtu > of_link) {
        errors.push((
            "ietf-ip:ipv6/mtu",
            format!("{mtu} is more than the MTU of {name}, which is {of_link}: set ipv4/mtu, too"),
        ));
    }
    errors
}
