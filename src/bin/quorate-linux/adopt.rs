//! `quorate-linux adopt`: adds the addresses and routes that the kernel has to the configuration.

use crate::addresses::{self, Address};
use crate::configuration::Prefix;
use crate::links::{Link, Links, name_of};
use crate::netlink::{Netlink, Request, family_of};
use crate::routes::{Hop, OWN, Route};
use crate::virtual_links::BOND_MODES;
use anyhow::{Context, Result};
use netlink_packet_core::NLM_F_REPLACE;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::address::AddressFlags;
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

/// The kernel gives this metric to an IPv6 route that has none.
const IPV6_NO_METRIC: u32 = 1024;

/// The data to add.
struct Adoption {
    links: Links,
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
    let mut adoption = Adoption {
        links: Link::all(&mut kernel)?,
        running: member(&reply, "data").clone(),
        interfaces: BTreeMap::new(),
        routes: json!({}),
        added: Vec::new(),
        left: Vec::new(),
        takeovers: Vec::new(),
    };
    for address in Address::all(&mut kernel, 0)? {
        adoption.address(&address);
    }
    for family in [AddressFamily::Inet, AddressFamily::Inet6] {
        adoption.routes(Route::all(&mut kernel, family, RouteProtocol::Unspec)?, family);
    }

    if !is_dry_run && !adoption.added.is_empty() {
        agent.request("edit", &json!({ "datastore": "running", "edits": adoption.edits() }))?;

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
    }
    Ok(())
}

impl Adoption {
    fn address(&mut self, Address { link, prefix, flags, .. }: &Address) {
        let Some(name) = name_of(&self.links, *link).map(str::to_owned) else { return };
        let configured = self.configured_interface(&name);
        let version = member(configured, version_of(*prefix));
        let is_known = entry(member(version, "address"), "ip", &prefix.ip.to_string()).is_object();
        if is_known || prefix.ip.is_loopback() || is_link_local(prefix.ip) {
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

        self.interface(&name);
        if let Some(interface) = self.interfaces.get_mut(&name) {
            push(interface, version_of(*prefix), "address", json!(prefix));
        }
        let name = format!("address {prefix} of {name}");
        self.takeovers
            .push((name.clone(), addresses::addition((*link, *prefix), None, NLM_F_REPLACE)));
        self.added.push(name);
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
            if let Some(Value::Object(members)) = self.interfaces.get_mut(port) {
                members.insert("quorate-linux:master".to_owned(), name.into());
            }
        }
    }

    fn routes(&mut self, routes: Vec<Route>, family: AddressFamily) {
        let version = match family {
            AddressFamily::Inet => "ietf-ipv4-unicast-routing:ipv4",
            _ => "ietf-ipv6-unicast-routing:ipv6",
        };
        let configured = member(member(member(self.instance(), "static-routes"), version), "route");
        let mut known: BTreeSet<String> = (configured.as_array().into_iter().flatten())
            .filter_map(|route| Some(member(route, "destination-prefix").as_str()?.to_owned()))
            .collect();

        // The kernel lists the routes of a prefix by their metric, so the best one comes first.
        let mut adopted = BTreeSet::new();
        for route in routes.iter().filter(|route| family_of(route.prefix.ip) == family) {
            let prefix = route.prefix;
            if ![RouteProtocol::Boot, RouteProtocol::Static, OWN].contains(&route.protocol) {
                continue;
            }
            if !known.insert(prefix.to_string()) {
                if adopted.contains(&prefix) {
                    let metric = route.metric;
                    self.left.push(format!(
                        "route {prefix} with the metric {metric}: a prefix has one route"
                    ));
                }
                continue;
            }

            let mut members = vec![
                ("destination-prefix", json!(prefix.to_string())),
                ("next-hop", self.next_hop(route)),
            ];
            let has_metric = route.metric != if prefix.ip.is_ipv4() { 0 } else { IPV6_NO_METRIC };
            members.extend(has_metric.then(|| ("quorate-linux:metric", json!(route.metric))));
            push(&mut self.routes, version, "route", members.into_iter().collect());
            adopted.insert(prefix);
            let gateways = route.hops.iter().filter_map(|hop| hop.gateway);
            let name =
                gateways.fold(format!("route {prefix}"), |name, ip| format!("{name} via {ip}"));
            let own = Route { protocol: OWN, hops: route.hops.clone(), ..*route };
            self.takeovers.push((name.clone(), own.addition(NLM_F_REPLACE)));
            self.added.push(name);
        }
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
        if hop.gateway.is_none_or(is_link_local)
            && let Some(name) = name_of(&self.links, hop.link).map(str::to_owned)
        {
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
