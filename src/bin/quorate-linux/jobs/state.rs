//! The job that answers reads. It asks the kernel each time.

use crate::clock;
use crate::configuration::{HOSTNAME, INTERFACE, IPV4_ROUTE, IPV6_ROUTE, Interfaces, Prefix};
use crate::job::Job;
use crate::jobs::interface_state;
use crate::kernel::links::Link;
use crate::kernel::netlink::Netlink;
use crate::kernel::routes::{Hop, OWN, Route};
use anyhow::Result;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::route::RouteProtocol;
use quorate_client::Rows;
use quorate_client::protocol::{Answer, Attach, Connection, Message, Offer, Request, Writer};
use serde_json::{Value, json};
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

const SYSTEM: &str = "/ietf-system:system-state";
const RIB: &str = "/ietf-routing:routing/ribs/rib";
const IPV4_RIB: &str = "/ietf-routing:routing/ribs/rib[name='ipv4-main']/routes/route";
const IPV6_RIB: &str = "/ietf-routing:routing/ribs/rib[name='ipv6-main']/routes/route";

/// The length at which an answer is divided.
const PART_BYTES: usize = 24 << 10;

/// The job.
pub(crate) struct StateJob(pub(crate) Arc<Mutex<Intended>>);

/// The information about the configuration that shows which parts of it are not applied.
#[derive(Clone, Default)]
pub(crate) struct Intended {
    pub(crate) interfaces: Arc<Interfaces>,
    /// The name of the control-plane protocol with the static routes.
    pub(crate) instance: SmolStr,
    pub(crate) missing_routes: Arc<BTreeSet<Prefix>>,
}

impl Job for StateJob {
    fn attach(&self) -> Attach {
        let paths = [HOSTNAME, SYSTEM, INTERFACE, IPV4_ROUTE, IPV6_ROUTE, RIB, IPV4_RIB, IPV6_RIB];
        Attach { providers: paths.map(Offer::new).into(), ..Attach::new("linux-state") }
    }

    fn serve(&mut self, agent: &mut Connection) -> Result<()> {
        let mut kernel = Netlink::open(&[])?;
        loop {
            match agent.receive()? {
                Message::Read(read) => self.answer(&mut kernel, agent.writer(), &read)?,
                Message::Invalid { reason, .. } => {
                    tracing::warn!(reason, "the agent has left out some state");
                }
                _ => {}
            }
        }
    }
}

impl StateJob {
    fn answer(&self, kernel: &mut Netlink, agent: &Writer, read: &Request) -> io::Result<()> {
        let answer = match read.text("path").unwrap_or_default() {
            HOSTNAME => Answer::Data(json!(hostname())),
            SYSTEM => Answer::Data(system()),
            RIB => Answer::Data(json!([rib("ipv4"), rib("ipv6")])),
            _ => match self.send_rows(kernel, agent, read) {
                Ok(()) => return Ok(()),
                Err(error) => Answer::Failed(error.into()),
            },
        };
        agent.answer(read.id, &answer)
    }

    fn send_rows(&self, kernel: &mut Netlink, agent: &Writer, read: &Request) -> io::Result<()> {
        let intended = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut rows = agent.rows(read.id);
        rows.set_part_bytes(PART_BYTES);

        match read.text("path").unwrap_or_default() {
            INTERFACE => {
                let name = read.key("name").and_then(Value::as_str);
                interface_state::report(kernel, &intended.interfaces, name, &mut rows)?;
            }
            IPV4_RIB => routes(kernel, AddressFamily::Inet, &mut rows)?,
            IPV6_RIB => routes(kernel, AddressFamily::Inet6, &mut rows)?,
            path => missing_routes(&intended, path, &mut rows)?,
        }
        rows.finish()
    }
}

/// Returns `None` unless it is a domain name. The kernel starts with `(none)`.
fn hostname() -> Option<String> {
    let name = rustix::system::uname().nodename().to_str().ok()?.to_owned();
    (!name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it)))
        .then_some(name)
}

fn system() -> Value {
    let system = rustix::system::uname();
    let [name, release, version, machine] =
        [system.sysname(), system.release(), system.version(), system.machine()]
            .map(|it| it.to_string_lossy());
    json!({
        "platform": { "os-name": name, "os-release": release, "os-version": version, "machine": machine },
        "clock": { "current-datetime": clock::now(), "boot-datetime": clock::boot() },
    })
}

fn rib(version: &str) -> Value {
    json!({ "name": format!("{version}-main"), "address-family": format!("ietf-{version}-unicast-routing:{version}-unicast") })
}

fn routes(kernel: &mut Netlink, family: AddressFamily, rows: &mut Rows<'_>) -> io::Result<()> {
    let names: BTreeMap<u32, String> =
        Link::all(kernel)?.into_values().map(|it| (it.index, it.name)).collect();
    let module = if family == AddressFamily::Inet {
        "ietf-ipv4-unicast-routing"
    } else {
        "ietf-ipv6-unicast-routing"
    };
    let hop = |it: &Hop, leaf| json!({ "outgoing-interface": names.get(&it.link), format!("{module}:{leaf}"): it.gateway });
    let mut previous = None;
    // The kernel lists the routes of a prefix by their metric. Without IPv6, it answers with the other families.
    for route in Route::all(kernel, family, RouteProtocol::Unspec)?
        .iter()
        .filter(|it| crate::kernel::netlink::family_of(it.prefix.ip) == family)
    {
        let (_, best) = *previous.insert(
            previous
                .filter(|(prefix, _)| *prefix == route.prefix)
                .unwrap_or((route.prefix, route.metric)),
        );
        let next_hop = match &*route.hops {
            [] => json!({ "special-next-hop": route.special }),
            [only] => hop(only, "next-hop-address"),
            all => {
                json!({ "next-hop-list": { "next-hop": all.iter().map(|it| hop(it, "address")).collect::<Value>() } })
            }
        };
        let protocol = match route.protocol {
            RouteProtocol::Kernel => "ietf-routing:direct",
            RouteProtocol::Boot | RouteProtocol::Static | OWN => "ietf-routing:static",
            _ => "quorate-linux:dynamic",
        };
        rows.add(&json!({
            format!("{module}:destination-prefix"): route.prefix.to_string(),
            "route-preference": route.metric,
            "next-hop": next_hop,
            "source-protocol": protocol,
            "active": (best == route.metric).then_some([()]),
        }))?;
    }
    Ok(())
}

fn missing_routes(intended: &Intended, path: &str, rows: &mut Rows<'_>) -> io::Result<()> {
    let keys = json!({ "type": "ietf-routing:static", "name": intended.instance });
    for prefix in
        intended.missing_routes.iter().filter(|it| it.ip.is_ipv4() == (path == IPV4_ROUTE))
    {
        let route = json!({ "destination-prefix": prefix.to_string(), "@": { "applied": false } });
        rows.add(&json!({ "keys": keys, "value": [route] }))?;
    }
    Ok(())
}
