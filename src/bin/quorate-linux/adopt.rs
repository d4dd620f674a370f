//! `quorate-linux adopt`: adds the addresses and routes that the kernel has to the configuration.
//! The kernel must forward as before, so it leaves out whatever it cannot describe exactly.

use crate::adoptable::{FoundAddress, FoundRoute, Subnets};
use crate::configuration::Prefix;
use crate::kernel::addresses::{self, Address};
use crate::kernel::links::{Link, Links, name_of};
use crate::kernel::netlink::{Netlink, Request};
use crate::kernel::routes::{Hop, OWN, Route, default_metric};
use crate::kernel::virtual_links::BOND_MODES;
use anyhow::{Context, Result};
use netlink_packet_core::NLM_F_REPLACE;
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::address::{AddressAttribute, AddressFlags};
use netlink_packet_route::route::RouteProtocol;
use quorate_client::Edit;
use quorate_client::protocol::{Attach, Connection};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::net::IpAddr;
use std::path::Path;

const INTERFACES: &str = "/ietf-interfaces:interfaces";
const PROTOCOLS: &str = "/ietf-routing:routing/control-plane-protocols";
const IPV4_ROUTES: &str = "ietf-ipv4-unicast-routing:ipv4";
const IPV6_ROUTES: &str = "ietf-ipv6-unicast-routing:ipv6";

const ROLLBACK_WARNING: &str = "\
Warning: adopted addresses and routes follow the configuration. A rollback to a revision without
them removes them from the kernel, and can cut you off. Use `commit confirmed` for it.";

const NOT_ADOPTED: &str = "cannot add to the configuration. A route with the metric 0 needs \
quorate-linux.yang of 2027-01-01 or later: `quorate cluster status` says if new models wait";

/// The data to add.
struct Adoption<'a> {
    links: Links,
    subnets: Subnets<'a>,
    /// The present configuration. Nothing in it is changed.
    running: Value,
    /// The entries of the list `interface`, by their names.
    interfaces: BTreeMap<String, Value>,
    /// The container `static-routes`.
    routes: Value,
    /// One line for each thing that is added.
    added: Vec<String>,
    /// One line for each thing that is not.
    left: Vec<String>,
    /// The requests that mark what is added as ours, each with its name.
    takeovers: Vec<(String, Request)>,
}

/// Carries out the command.
pub(crate) fn run(socket: &Path, is_dry_run: bool) -> Result<()> {
    let mut agent = Connection::attach(socket, &Attach::new("linux-adopt"))
        .with_context(|| format!("cannot reach the agent at {}", socket.display()))?;
    let reply = agent.request("get", &json!({ "datastore": "running" }))?;
    let reply: Value = serde_json::from_str(reply.get())?;

    let mut kernel = Netlink::open(&[])?;
    let routes = FoundRoute::all(&mut kernel)?;
    let mut adoption = Adoption {
        subnets: Subnets::among(&routes),
        links: Link::all(&mut kernel)?,
        running: member(&reply, "data").clone(),
        interfaces: BTreeMap::new(),
        routes: json!({}),
        added: Vec::new(),
        left: Vec::new(),
        takeovers: Vec::new(),
    };
    for address in FoundAddress::all(&mut kernel)? {
        adoption.address(&address);
    }
    adoption.routes(&routes);

    if !is_dry_run && !adoption.added.is_empty() {
        agent
            .request("edit", &json!({ "datastore": "running", "edits": adoption.edits() }))
            .context(NOT_ADOPTED)?;

        // Otherwise the originals would stay when the configuration changes, and their routes would win.
        for (name, error) in kernel.change(std::mem::take(&mut adoption.takeovers))? {
            adoption
                .left
                .push(format!("the original of {name}, which stays until you delete it: {error}"));
        }
    }

    let mut out = std::io::stdout();
    for line in &adoption.added {
        writeln!(out, "{} {line}", if is_dry_run { "Would add" } else { "Added" })?;
    }
    for line in &adoption.left {
        writeln!(out, "Left out {line}")?;
    }
    if adoption.added.is_empty() {
        writeln!(out, "There is nothing to add.")?;
    } else {
        writeln!(out, "{ROLLBACK_WARNING}")?;
    }
    Ok(())
}

impl Adoption<'_> {
    fn address(&mut self, found: &FoundAddress) {
        let Address { link, prefix, flags, .. } = &found.address;
        let Some(name) = name_of(&self.links, *link).map(str::to_owned) else { return };
        let configured = self.configured_interface(&name);
        let version = member(configured, version_of(*prefix));
        let is_known = member(address_in(configured, *prefix), "prefix-length") == prefix.len;
        if is_known || prefix.ip.is_loopback() || is_generated(&found.address) {
            return;
        }

        if !flags.contains(AddressFlags::Permanent) {
            if member(version, "quorate-linux:dhcp") != true && prefix.ip.is_ipv4() {
                self.left.push(format!(
                    "address {prefix} of {name}: it expires. If it is from DHCP, stop that client, \
                     and set ipv4/dhcp"
                ));
            }
            return;
        }

        if let Some(reason) = self.obstacle_of(found, &name) {
            self.left.push(format!("address {prefix} of {name}: {reason}"));
            return;
        }

        self.interface(&name);
        if let Some(interface) = self.interfaces.get_mut(&name) {
            push(interface, version_of(*prefix), "address", json!(prefix));
        }

        let mut takeover = addresses::addition((*link, *prefix), None, NLM_F_REPLACE);
        if let (RouteNetlinkMessage::NewAddress(message), _) = &mut takeover {
            message.attributes.push(AddressAttribute::Flags(*flags & AddressFlags::NoDad));
        }
        let name = format!("address {prefix} of {name}");
        self.takeovers.push((name.clone(), takeover));
        self.added.push(name);
    }

    /// Returns the reason why a permanent address of the link `name` must stay as it is.
    fn obstacle_of(
        &self,
        FoundAddress { address, extra }: &FoundAddress,
        name: &str,
    ) -> Option<String> {
        let prefix = address.prefix;
        let configured = self.configured_interface(name);
        let mut interfaces = self.interfaces.get(name).into_iter().chain([configured]);
        let is_up = self.links.get(name).is_some_and(Link::is_enabled);

        if is_link_local(prefix.ip) {
            Some("it is link-local. If you have set it, configure it".to_owned())
        } else if let Some(extra) = extra {
            Some(format!("the model cannot express its {extra}"))
        } else if interfaces.any(|interface| address_in(interface, prefix).is_object()) {
            Some("an address has one prefix length".to_owned())
        } else if member(member(configured, version_of(prefix)), "enabled") == false {
            Some("the configuration disables IPv6 there".to_owned())
        } else if prefix.ip.is_ipv6() && is_up && !self.subnets.have_route_of(address) {
            Some("the deleted route to its subnet would come back".to_owned())
        } else {
            None
        }
    }

    /// Adds an interface with the links below it, so that it can be created after a reboot.
    fn interface(&mut self, name: &str) {
        let Some(link) = self.links.get(name).filter(|_| !self.interfaces.contains_key(name))
        else {
            return;
        };
        if self.configured_interface(name).is_object() {
            self.interfaces.insert(name.to_owned(), json!({ "name": name }));
            return;
        }

        let mut members = vec![("name", json!(name)), ("type", json!(link.kind()))];
        let mut lower = BTreeSet::new();
        if !link.is_enabled() {
            members.push(("enabled", json!(false)));
        }
        if let Some((id, parent)) = link.vlan_id().zip(name_of(&self.links, link.parent)) {
            members.push(("quorate-linux:vlan", json!({ "parent": parent, "id": id })));
            lower.insert(parent.to_owned());
        }
        if let Some(mode) = link.bond_mode().and_then(|mode| BOND_MODES.get(usize::from(mode))) {
            members.push(("quorate-linux:bond", json!({ "mode": mode })));
        }
        if link.has_stp() == Some(true) {
            members.push(("quorate-linux:bridge", json!({ "stp": true })));
        }

        let has_ports = ["bridge", "bond"].contains(&&*link.driver);
        let ports = self.links.values().filter(|port| has_ports && port.master == link.index);
        let ports: Vec<String> = ports.map(|port| port.name.clone()).collect();
        self.interfaces.insert(name.to_owned(), members.into_iter().collect());
        self.added.push(format!("interface {name}"));

        for other in lower.iter().chain(&ports) {
            self.interface(other);
        }
        for port in &ports {
            if member(self.configured_interface(port), "quorate-linux:master").is_null()
                && let Some(Value::Object(members)) = self.interfaces.get_mut(port)
            {
                members.insert("quorate-linux:master".to_owned(), name.into());
            }
        }
    }

    fn routes(&mut self, routes: &[FoundRoute]) {
        // A takeover replaces the first route with its prefix and metric, whoever owns that.
        let mut counts: BTreeMap<(Prefix, u32), usize> = BTreeMap::new();
        for FoundRoute { route, .. } in routes.iter().filter(|found| found.is_in_main_table) {
            *counts.entry((route.prefix, route.metric)).or_default() += 1;
        }

        let mut known = self.configured_prefixes();
        for found in routes {
            let Route { prefix, metric, protocol, .. } = found.route;
            let is_known = known.contains(&prefix.to_string());
            let is_static = [RouteProtocol::Boot, RouteProtocol::Static, OWN].contains(&protocol);
            if !is_static || is_known && protocol == OWN {
                continue;
            }

            let reason = if let Some(extra) = found.extra(&self.subnets) {
                format!("the model cannot express its {extra}")
            } else if is_known {
                "a prefix has one route".to_owned()
            } else if counts.get(&(prefix, metric)) != Some(&1) {
                "another route has the same prefix and metric".to_owned()
            } else {
                known.insert(prefix.to_string());
                self.route(&found.route);
                continue;
            };
            self.left.push(format!("route {prefix} with the metric {metric}: {reason}"));
        }
    }

    fn route(&mut self, route: &Route) {
        let prefix = route.prefix;
        let mut members = vec![
            ("destination-prefix", json!(prefix.to_string())),
            ("next-hop", self.next_hop(route)),
        ];
        if route.metric != default_metric(prefix) {
            members.push(("quorate-linux:metric", json!(route.metric)));
        }
        let version = if prefix.ip.is_ipv4() { IPV4_ROUTES } else { IPV6_ROUTES };
        push(&mut self.routes, version, "route", members.into_iter().collect());

        let gateways = route.hops.iter().filter_map(|hop| hop.gateway);
        let name = gateways.fold(format!("route {prefix}"), |name, ip| format!("{name} via {ip}"));
        let own = Route { protocol: OWN, hops: route.hops.clone(), ..*route };
        self.takeovers.push((name.clone(), own.addition(NLM_F_REPLACE)));
        self.added.push(name);
    }

    fn configured_prefixes(&self) -> BTreeSet<String> {
        let mut prefixes = BTreeSet::new();
        for version in [IPV4_ROUTES, IPV6_ROUTES] {
            let list = member(member(member(self.instance(), "static-routes"), version), "route");
            for route in list.as_array().into_iter().flatten() {
                prefixes.extend(member(route, "destination-prefix").as_str().map(str::to_owned));
            }
        }
        prefixes
    }

    fn next_hop(&mut self, route: &Route) -> Value {
        match route.hops.as_slice() {
            [] => json!({ "special-next-hop": route.special }),
            [only] => self.hop(only).into_iter().collect(),
            all => {
                let mut entries = Vec::new();
                for (number, hop) in (1..).zip(all) {
                    let index = ("index", json!(format!("{number}")));
                    entries.push(self.hop(hop).into_iter().chain([index]).collect::<Value>());
                }
                json!({ "next-hop-list": { "next-hop": entries } })
            }
        }
    }

    fn hop(&mut self, hop: &Hop) -> Vec<(&'static str, Value)> {
        let mut members = Vec::from_iter(hop.gateway.map(|ip| ("next-hop-address", json!(ip))));

        // Without the name of a link, the route also fits the other members of a cluster.
        let needs_link = hop.gateway.is_none_or(is_link_local) || !self.subnets.imply_link_of(hop);
        if needs_link && let Some(name) = name_of(&self.links, hop.link).map(str::to_owned) {
            self.interface(&name);
            members.push(("outgoing-interface", json!(name)));
        }
        members
    }

    fn configured_interface(&self, name: &str) -> &Value {
        let list = member(member(&self.running, "ietf-interfaces:interfaces"), "interface");
        entry(list, "name", name)
    }

    /// Returns the control-plane protocol with the static routes. The model allows only one.
    fn instance(&self) -> &Value {
        let path = "/ietf-routing:routing/control-plane-protocols/control-plane-protocol/0";
        self.running.pointer(path).unwrap_or(&Value::Null)
    }

    fn edits(&self) -> Vec<Edit> {
        let mut edits = Vec::new();
        if !self.interfaces.is_empty() {
            let list = Vec::from_iter(self.interfaces.values());
            edits.push(Edit::merge(INTERFACES, json!({ "interface": list })));
        }
        if self.routes != json!({}) {
            let name = member(self.instance(), "name").as_str().unwrap_or("main");
            let instance = json!({ "type": "ietf-routing:static", "name": name, "static-routes": self.routes });
            edits.push(Edit::merge(PROTOCOLS, json!({ "control-plane-protocol": [instance] })));
        }
        edits
    }
}

fn version_of(prefix: Prefix) -> &'static str {
    if prefix.ip.is_ipv4() { "ietf-ip:ipv4" } else { "ietf-ip:ipv6" }
}

/// Returns the entry of an interface for this IP address, whatever its prefix length is.
fn address_in(interface: &Value, prefix: Prefix) -> &Value {
    let list = member(member(interface, version_of(prefix)), "address");
    entry(list, "ip", &prefix.ip.to_string())
}

/// Returns whether the kernel has made this link-local address, from the MAC address or a secret.
fn is_generated(address: &Address) -> bool {
    let IpAddr::V6(ip) = address.prefix.ip else { return false };
    let is_from_mac = matches!(ip.octets(), [.., 0xff, 0xfe, _, _, _]);
    ip.is_unicast_link_local()
        && (is_from_mac || address.flags.contains(AddressFlags::StablePrivacy))
}

fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

fn member<'a>(object: &'a Value, name: &str) -> &'a Value {
    object.get(name).unwrap_or(&Value::Null)
}

fn entry<'a>(list: &'a Value, key: &str, value: &str) -> &'a Value {
    let mut entries = list.as_array().into_iter().flatten();
    entries.find(|entry| member(entry, key) == value).unwrap_or(&Value::Null)
}

/// Adds an entry to a list in a container of `parent`, and creates both if they are missing.
fn push(parent: &mut Value, container: &str, list: &str, entry: Value) {
    let Value::Object(members) = parent else { return };
    let container = members.entry(container).or_insert_with(|| json!({ list: [] }));
    if let Some(Value::Array(entries)) = container.get_mut(list) {
        entries.push(entry);
    }
}
