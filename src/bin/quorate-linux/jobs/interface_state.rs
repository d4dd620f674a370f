//! The interfaces in the operational datastore (RFC 8343, RFC 8344). The agent leaves out members that are `null`.

use crate::configuration::{Interface, Interfaces, Ip};
use crate::kernel::addresses::Address;
use crate::kernel::links::Link;
use crate::kernel::neighbours::Neighbour;
use crate::kernel::netlink::Netlink;
use crate::kernel::settings::Setting;
use netlink_packet_route::address::{AddressFlags, AddressProtocol};
use netlink_packet_route::link::Stats64;
use netlink_packet_route::neighbour::NeighbourState;
use quorate_client::Rows;
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

/// The smallest value of `ipv4/mtu`.
const IPV4_MTU_MIN: u32 = 68;

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct InterfaceRow<'a> {
    name: &'a str,
    description: Option<String>,
    r#type: &'static str,
    enabled: bool,
    admin_status: &'static str,
    oper_status: &'static str,
    if_index: u32,
    phys_address: Option<String>,
    statistics: Statistics,
    #[serde(rename = "ietf-ip:ipv4")]
    ipv4: Option<Map<String, Value>>,
    #[serde(rename = "ietf-ip:ipv6")]
    ipv6: Option<Map<String, Value>>,
    #[serde(rename = "quorate-linux:kind")]
    kind: Option<&'a str>,
    #[serde(rename = "quorate-linux:master")]
    master: Option<String>,
    #[serde(rename = "@quorate-linux:master", skip_serializing_if = "Option::is_none")]
    master_metadata: Option<Value>,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct Statistics {
    in_octets: String,
    in_unicast_pkts: String,
    in_multicast_pkts: String,
    in_discards: u64,
    in_errors: u64,
    out_octets: String,
    out_unicast_pkts: String,
    out_discards: u64,
    out_errors: u64,
}

/// The addresses and neighbours of one version of IP on one link.
#[derive(Default)]
struct IpTables {
    addresses: Vec<Address>,
    neighbours: Vec<Neighbour>,
}

/// Adds all interfaces, or the one with this name.
pub(crate) fn report(
    kernel: &mut Netlink,
    configured: &Interfaces,
    name: Option<&str>,
    rows: &mut Rows<'_>,
) -> io::Result<()> {
    let links = match name {
        Some(name) => {
            Link::named(kernel, name)?.map(|link| (name.to_owned(), link)).into_iter().collect()
        }
        None => Link::all(kernel)?,
    };
    let mut tables: BTreeMap<(u32, bool), IpTables> = BTreeMap::new();
    for it in Address::all(kernel, name.and(links.values().next()).map_or(0, |link| link.index))? {
        tables.entry((it.link, it.prefix.ip.is_ipv4())).or_default().addresses.push(it);
    }
    for it in Neighbour::all(kernel)?
        .into_iter()
        .filter(|it| !it.hardware_address.is_empty() && it.state != NeighbourState::NoArp)
    {
        tables.entry((it.link, it.ip.is_ipv4())).or_default().neighbours.push(it);
    }
    for link in links.values() {
        let tables =
            [true, false].map(|is_ipv4| tables.remove(&(link.index, is_ipv4)).unwrap_or_default());
        let interface = configured.get(&link.name).map(|it| &**it);
        let mut row = row(link, interface, tables);

        if link.master != 0 {
            row.master = Link::numbered(kernel, link.master)?.map(|master| master.name);
        } else if interface.is_some_and(|interface| interface.master.is_some()) {
            row.master_metadata = Some(json!({ "applied": false }));
        }
        rows.add(&row)?;
    }
    let mut absent = configured
        .keys()
        .filter(|it| !links.contains_key(*it) && name.is_none_or(|name| name == *it));
    absent.try_for_each(|name| rows.add(&json!({ "name": name, "@": { "applied": false } })))
}

fn row<'a>(
    link: &'a Link,
    configured: Option<&Interface>,
    [ipv4, ipv6]: [IpTables; 2],
) -> InterfaceRow<'a> {
    let (mut ipv4, mut ipv6) =
        (ipv4.members(configured.map(|it| &it.ipv4)), ipv6.members(configured.map(|it| &it.ipv6)));
    ipv4.extend(
        (link.mtu >= IPV4_MTU_MIN)
            .then(|| ("mtu".to_owned(), link.mtu.min(u16::MAX.into()).into())),
    );
    // Each of these costs a file, so only the configured ones are read.
    for (setting, _) in configured.into_iter().flat_map(Setting::for_interface) {
        let is_on = || setting.read(link).map(|value| value != "0");
        let (members, name, value) = match setting {
            Setting::Ipv4Forwarding => (&mut ipv4, "forwarding", json!(is_on())),
            Setting::Ipv6Forwarding => (&mut ipv6, "forwarding", json!(is_on())),
            Setting::Ipv6Disabled => (&mut ipv6, "enabled", json!(is_on() == Some(false))),
            Setting::Autoconf => {
                (&mut ipv6, "autoconf", json!({ "create-global-addresses": is_on() }))
            }
            Setting::DadTransmits => {
                (&mut ipv6, "dup-addr-detect-transmits", json!(setting.read(link)))
            }
            Setting::Ipv6Mtu => (&mut ipv6, "mtu", json!(setting.read(link))),
            Setting::Hostname
            | Setting::Description
            | Setting::Mtu
            | Setting::Stp
            | Setting::Master
            | Setting::Enabled => continue,
        };
        members.insert(name.to_owned(), value);
    }
    let has_own_alias =
        !link.alias.is_empty() && configured.is_none_or(|it| it.description.is_none());
    InterfaceRow {
        name: &link.name,
        description: has_own_alias.then(|| link.alias.replace(char::is_control, " ")),
        r#type: link.kind(),
        enabled: link.is_enabled(),
        admin_status: link.admin_status(),
        oper_status: link.oper_status(),
        if_index: link.index,
        phys_address: link
            .hardware_address
            .iter()
            .any(|byte| *byte != 0)
            .then(|| hexadecimal(&link.hardware_address)),
        statistics: Statistics::from_counters(&link.counters),
        ipv4: Some(ipv4).filter(|it| !it.is_empty()),
        ipv6: Some(ipv6).filter(|it| !it.is_empty()),
        kind: Some(&*link.driver).filter(|it| !it.is_empty()),
        master: None,
        master_metadata: None,
    }
}

impl Statistics {
    fn from_counters(counters: &Stats64) -> Self {
        let counter32 = |count: u64| count & u64::from(u32::MAX);
        Self {
            in_octets: counters.rx_bytes.to_string(),
            in_unicast_pkts: counters.rx_packets.saturating_sub(counters.multicast).to_string(),
            in_multicast_pkts: counters.multicast.to_string(),
            in_discards: counter32(counters.rx_dropped),
            in_errors: counter32(counters.rx_errors),
            out_octets: counters.tx_bytes.to_string(),
            out_unicast_pkts: counters.tx_packets.to_string(),
            out_discards: counter32(counters.tx_dropped),
            out_errors: counter32(counters.tx_errors),
        }
    }
}

impl IpTables {
    /// Returns the lists `address` and `neighbor`.
    fn members(mut self, configured: Option<&Ip>) -> Map<String, Value> {
        let (addresses, neighbours) =
            configured.map(|it| (&*it.address, &*it.neighbor)).unwrap_or_default();
        // An IPv4 address can have several prefixes. The configured one comes last, and so it counts.
        self.addresses.sort_by_cached_key(|it| addresses.contains(&it.prefix));
        let lists = [
            (
                "address",
                list(
                    self.addresses.iter().map(|it| (it.prefix.ip, address(it))),
                    addresses.iter().map(|it| it.ip),
                ),
            ),
            (
                "neighbor",
                list(
                    self.neighbours.iter().map(|it| (it.ip, neighbour(it))),
                    neighbours.iter().map(|it| it.ip),
                ),
            ),
        ];
        lists
            .into_iter()
            .filter(|(_, entries)| !entries.is_empty())
            .map(|(name, entries)| (name.to_owned(), entries.into()))
            .collect()
    }
}

fn list(
    present: impl Iterator<Item = (IpAddr, Value)>,
    configured: impl Iterator<Item = IpAddr>,
) -> Vec<Value> {
    let mut entries = BTreeMap::new();
    entries.extend(present);
    for ip in configured {
        entries.entry(ip).or_insert_with(|| json!({ "ip": ip, "@": { "applied": false } }));
    }
    entries.into_values().collect()
}

fn address(Address { prefix, flags, protocol, .. }: &Address) -> Value {
    let is_learned = !flags.contains(AddressFlags::Permanent);
    let origin = match protocol {
        // For IPv6, the first flag means a temporary address.
        _ if prefix.ip.is_ipv6()
            && flags.intersects(AddressFlags::Secondary | AddressFlags::StablePrivacy) =>
        {
            "random"
        }
        Some(AddressProtocol::LinkLocal | AddressProtocol::RouterAnnouncement) => "link-layer",
        _ if !is_learned => "static",
        _ if prefix.ip.is_ipv4() || prefix.len == 128 => "dhcp",
        _ => "link-layer",
    };
    let states = [
        (AddressFlags::DadFailed, "duplicate"),
        (AddressFlags::Optimistic, "optimistic"),
        (AddressFlags::Tentative, "tentative"),
        (AddressFlags::Deprecated, "deprecated"),
    ];
    let status = states
        .iter()
        .find(|(flag, _)| flags.contains(*flag))
        .map_or("preferred", |(_, status)| status);
    let members =
        [("ip", json!(prefix.ip)), ("prefix-length", json!(prefix.len)), ("origin", json!(origin))];
    members
        .into_iter()
        .chain(prefix.ip.is_ipv6().then(|| ("status", json!(status))))
        .chain(is_learned.then(learned))
        .collect()
}

fn neighbour(Neighbour { ip, hardware_address, state, is_router, .. }: &Neighbour) -> Value {
    let is_learned = *state != NeighbourState::Permanent;
    let state = match *state {
        NeighbourState::Stale => "stale",
        NeighbourState::Delay => "delay",
        NeighbourState::Probe => "probe",
        _ => "reachable",
    };
    let members = [
        ("ip", json!(ip)),
        ("link-layer-address", json!(hexadecimal(hardware_address))),
        ("origin", json!(if is_learned { "dynamic" } else { "static" })),
    ];
    let of_ipv6 = ip
        .is_ipv6()
        .then(|| [("state", json!(state)), ("is-router", json!(is_router.then_some([()])))]);
    members
        .into_iter()
        .chain(of_ipv6.into_iter().flatten())
        .chain(is_learned.then(learned))
        .collect()
}

fn learned() -> (&'static str, Value) {
    ("@", json!({ "origin": "learned" }))
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(":")
}
