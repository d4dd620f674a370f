//! The job that refuses changes which the links of this machine cannot take.

use crate::agent::{Agent, Job};
use crate::configuration::{Changes, Entry, INTERFACE, Interface};
use crate::links::{Link, is_name};
use crate::netlink::Netlink;
use anyhow::Result;
use netlink_packet_route::link::LinkLayerType;
use serde_json::{Value, json};

/// Below this MTU, the kernel removes IPv6 from a link (RFC 8200, 5).
const IPV6_MTU_MIN: u32 = 1280;

const ETHERNET_MTU: u32 = 1500;

/// The job.
pub(crate) struct Checker;

impl Job for Checker {
    fn attach(&self) -> Value {
        json!({ "protocol": 1, "application": "linux-checks", "phases": ["validate"], "subscriptions": [{ "path": INTERFACE }] })
    }

    fn serve(&mut self, agent: &mut Agent) -> Result<()> {
        let (mut kernel, mut refusal) = (Netlink::open(&[])?, None);
        loop {
            let message = agent.next()?;
            for change in message.params::<Changes>()?.changes {
                for Entry { before, after, .. } in change.entries::<Interface>()? {
                    let Some(after) = after.filter(|_| refusal.is_none()) else { continue };
                    let mut link = Link::named(&mut kernel, &after.name)?;
                    // A fault that came with other hardware must not block other changes.
                    let known = before
                        .as_ref()
                        .map(|before| faults(before, link.as_ref()))
                        .unwrap_or_default();
                    if let Some(link) =
                        link.as_mut().filter(|_| before.is_some_and(|it| it.ipv4.mtu.is_some()))
                    {
                        // The MTU that would come back is probably the usual one.
                        link.mtu = ETHERNET_MTU;
                    }
                    refusal = faults(&after, link.as_ref()).into_iter().find(|it| !known.contains(it)).map(|(node, message)| {
                        let path = format!("{INTERFACE}[name='{}']/{node}", after.name);
                        json!({ "code": 1, "message": message, "data": { "tag": "invalid-value", "path": path } })
                    });
                }
            }
            if let Some(id) = message.id {
                agent.answer(id, refusal.take().map_or(Ok(json!({})), Err))?;
            }
        }
    }
}

/// Returns the nodes of an interface that cannot be applied, each with the reason.
fn faults(
    Interface { name, kind, ipv4, ipv6, .. }: &Interface,
    link: Option<&Link>,
) -> Vec<(&'static str, String)> {
    let mut faults = Vec::new();
    if !is_name(name) {
        faults.push((
            "name",
            "the name of an interface has 1 to 15 bytes, without spaces, `/` and `:`".to_owned(),
        ));
    }
    if let Some(mtu) = ipv4.mtu.filter(|mtu| *mtu < IPV6_MTU_MIN && ipv6.enabled.is_some()) {
        faults.push((
            "ietf-ip:ipv4/mtu",
            format!("{name} has ipv6, which needs an MTU of {IPV6_MTU_MIN}, not {mtu}"),
        ));
    }
    for (node, version) in [("ietf-ip:ipv4", ipv4), ("ietf-ip:ipv6", ipv6)] {
        let addresses =
            version.address.iter().filter(|it| it.ip.is_multicast() || it.ip.is_unspecified());
        faults.extend(
            addresses.map(|it| (node, format!("{} cannot be the address of an interface", it.ip))),
        );
        let Some(len) = link.map(|it| it.hardware_address.len()) else { continue };
        let neighbours = version.neighbor.iter().filter(|it| it.hardware_address().len() != len);
        faults.extend(neighbours.map(|it| {
            (node, format!("the link-layer address of {} must have {len} bytes", it.ip))
        }));
    }
    let Some(link) = link else { return faults };
    let is_ethernet = link.layer == LinkLayerType::Ether && kind == "iana-if-type:ethernetCsmacd";
    if !is_ethernet && ![kind, "iana-if-type:other"].contains(&link.kind()) {
        faults.push(("type", format!("{name} has the type {}, not {kind}", link.kind())));
    }
    let (min, max) = (link.mtu_min, if link.mtu_max == 0 { u16::MAX.into() } else { link.mtu_max });
    if let Some(mtu) = ipv4.mtu.filter(|mtu| !(min..=max).contains(mtu)) {
        faults.push((
            "ietf-ip:ipv4/mtu",
            format!("the MTU of {name} can be {min} to {max}, not {mtu}"),
        ));
    }
    let of_link = ipv4.mtu.unwrap_or(link.mtu);
    if let Some(mtu) = ipv6.mtu.filter(|mtu| *mtu > of_link) {
        faults.push((
            "ietf-ip:ipv6/mtu",
            format!("{mtu} is more than the MTU of {name}, which is {of_link}: set ipv4/mtu, too"),
        ));
    }
    faults
}
