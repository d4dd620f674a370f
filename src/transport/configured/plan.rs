//! Reads the endpoints in `/netconf-server`, with their keys in `/keystore` and their authorities in `/truststore`.

use crate::credentials::certificates::{certificates, host_key, private_key};
use crate::credentials::private_keys::{Seal, binary};
use crate::credentials::x509::names::{CertToName, MapType};
use crate::credentials::x509::trust::ClientTrust;
use crate::limits::CONFIGURED_ENDPOINTS_MAX;
use crate::runtime::network::connection::Service;
use crate::runtime::network::dns::numeric_address;
use crate::transport::call_home::{CallPlan, StartWith};
use crate::transport::listener::Protocol;
use crate::transport::ssh::Acceptor;
use crate::transport::tls::clients::CertifiedClients;
use crate::transport::tls::connection::{IdentitySource, TlsContext};
use crate::transport::tls::handshake::TlsIdentity;
use quorate_model::base::time::WallTime;
use quorate_model::state::alarms::transports::TransportState;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Container, ContainerRef, Tree};
use serde::Deserialize;
use serde::de::IntoDeserializer;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The listeners and the managers that the configuration asks for.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) listeners: BTreeMap<SocketAddr, (Arc<dyn Protocol>, ProtocolKind)>,
    /// The managers by their names.
    pub(super) calls: BTreeMap<String, Arc<CallPlan>>,
    /// Its errors name the endpoints that are left out.
    pub(super) state: TransportState,
    pub(super) watched: WatchedEndpoints,
}

/// The protocol of a listener.
#[derive(Clone, Copy)]
pub(super) enum ProtocolKind {
    Ssh,
    Tls,
}

/// The endpoints for TLS, by the name of their manager, if any, and their own. A removed one stays while it
/// has clients, so that changes of the truststore still reach them.
type WatchedEndpoints = BTreeMap<(Option<String>, String), WatchedEndpoint>;

/// The clients of an endpoint, and its container `tls` as it was configured last.
pub(super) struct WatchedEndpoint {
    pub(super) clients: Arc<CertifiedClients>,
    node: Option<NodeId>,
    content: Container,
}

/// A container or list entry, or the root.
#[derive(Clone, Copy)]
struct ConfigNode<'a> {
    schema: &'a Schema,
    node: Option<NodeId>,
    content: ContainerRef<'a>,
}

impl<'a> ConfigNode<'a> {
    fn id(self, name: &str) -> Option<NodeId> {
        let is_standard = |id: &NodeId| self.schema.module_of(*id).name.starts_with("ietf-");
        self.schema.children_named(self.node, name).iter().copied().find(is_standard)
    }

    /// Returns the container at a path with slashes. The empty path is this node.
    fn at(self, path: &str) -> Option<Self> {
        path.split_terminator('/').try_fold(self, |parent, name| {
            let node = parent.id(name)?;
            Some(Self { node: Some(node), content: parent.content.container(node)?, ..parent })
        })
    }

    /// Returns the parent of the node at a path, and that node.
    fn last(self, path: &str) -> Option<(Self, NodeId)> {
        let (parents, name) = path.rsplit_once('/').unwrap_or(("", path));
        self.at(parents).and_then(|parent| Some((parent, parent.id(name)?)))
    }

    fn leaf(self, path: &str) -> Option<&'a str> {
        self.last(path).and_then(|(parent, node)| parent.content.leaf(node))
    }

    fn number(self, path: &str, default: u16) -> u16 {
        self.leaf(path).and_then(|it| it.parse().ok()).unwrap_or(default)
    }

    fn entries(self, path: &str) -> impl Iterator<Item = Self> + use<'a> {
        let list =
            self.last(path).and_then(|(parent, node)| Some((node, parent.content.list(node)?)));
        list.into_iter().flat_map(move |(node, list)| {
            list.iter().map(move |(_, content)| Self { node: Some(node), content, ..self })
        })
    }

    fn name(self) -> &'a str {
        self.leaf("name").unwrap_or_default()
    }

    /// Returns the entry of a list that a reference names.
    fn named(self, list: &str, name: Option<&str>) -> Option<Self> {
        self.entries(list).find(|it| Some(it.name()) == name)
    }
}

/// The container `ssh` or `tls` of an endpoint, its protocol, and its usual ports for listening and calling.
type PlannedEndpoint<'a> = (ConfigNode<'a>, Arc<dyn Protocol>, [u16; 2]);

/// Makes a plan from running.
pub(super) struct Planner<'a, S> {
    root: ConfigNode<'a>,
    seal: Seal,
    ssh: &'a Acceptor<S>,
    tls: &'a TlsContext<S>,
    plan: Plan,
    /// The endpoints of the last plan that this one does not have so far.
    earlier: WatchedEndpoints,
}

impl<'a, S: Service> Planner<'a, S> {
    /// Returns the plan. The defaults are those of the module. This takes long, because it parses keys.
    pub(super) fn plan(
        schema: &'a Schema,
        running: &'a Tree,
        ssh: &'a Acceptor<S>,
        tls: &'a TlsContext<S>,
        earlier: WatchedEndpoints,
    ) -> Plan {
        let root = ConfigNode { schema, node: None, content: running.root.as_ref() };
        let mut planner = Self {
            root,
            seal: Seal::from_seed(running.seed),
            ssh,
            tls,
            plan: Plan::default(),
            earlier,
        };
        for endpoint in root.entries("netconf-server/listen/endpoints/endpoint") {
            let added = planner
                .add_listeners(endpoint, root.number("netconf-server/listen/idle-timeout", 180));
            planner.record_error(endpoint, added);
        }
        for client in root.entries("netconf-server/call-home/netconf-client") {
            let added = planner.add_manager(client);
            planner.record_error(client, added);
        }
        for (name, removed) in std::mem::take(&mut planner.earlier) {
            // Clients and handshakes in progress have the other references.
            if Arc::strong_count(&removed.clients) > 1 {
                let tls =
                    ConfigNode { schema, node: removed.node, content: removed.content.as_ref() };
                removed
                    .clients
                    .set_trust(trust_of(root, tls, planner.tls.requires_lists).unwrap_or_default());
                planner.plan.watched.insert(name, removed);
            }
        }
        planner.plan
    }

    fn record_error(&mut self, config: ConfigNode<'_>, result: Result<(), String>) {
        self.plan.state.errors.extend(result.err().map(|why| format!("{}: {why}", config.name())));
    }

    fn add_listeners(&mut self, endpoint: ConfigNode<'a>, idle_s: u16) -> Result<(), String> {
        let (transport, protocol, [port, _]) = self.protocol_of(None, endpoint, idle_s)?;
        let kind = if endpoint.at("ssh").is_some() { ProtocolKind::Ssh } else { ProtocolKind::Tls };
        for bind in transport.entries("tcp-server-parameters/local-bind") {
            let host = bind.leaf("local-address").unwrap_or_default();
            let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
            let address = numeric_address(&format!("{host}:{}", bind.number("local-port", port)))
                .map_err(|error| error.to_string())?
                .ok_or("only an IPv6 address can have a zone, which must be an interface")?;
            if self.plan.listeners.len() >= CONFIGURED_ENDPOINTS_MAX
                || self.plan.listeners.contains_key(&address)
            {
                return Err(format!(
                    "another endpoint has {address}, or there are more than {CONFIGURED_ENDPOINTS_MAX} addresses"
                ));
            }
            self.plan.listeners.insert(address, (Arc::clone(&protocol), kind));
        }
        Ok(())
    }

    fn add_manager(&mut self, client: ConfigNode<'a>) -> Result<(), String> {
        if self.plan.calls.len() >= CONFIGURED_ENDPOINTS_MAX {
            return Err(format!("there are more than {CONFIGURED_ENDPOINTS_MAX} clients"));
        }
        let (periodic, mut endpoints) = (client.at("connection-type/periodic"), Vec::new());
        for endpoint in client.entries("endpoints/endpoint") {
            let found = self.protocol_of(
                Some(client.name()),
                endpoint,
                periodic.map_or(0, |it| it.number("idle-timeout", 180)),
            );
            let added = found.map(|(transport, protocol, [_, port])| {
                let host =
                    transport.leaf("tcp-client-parameters/remote-address").unwrap_or_default();
                let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
                endpoints.push((
                    format!(
                        "{host}:{}",
                        transport.number("tcp-client-parameters/remote-port", port)
                    ),
                    protocol,
                ));
            });
            self.record_error(client, added.map_err(|why| format!("{}: {why}", endpoint.name())));
        }
        let anchor = |text| {
            u64::try_from(OffsetDateTime::parse(text, &Rfc3339).ok()?.unix_timestamp())
                .ok()
                .map(|s| WallTime(s * 1000))
        };
        let period = periodic.map(|it| {
            (
                Duration::from_secs(60) * it.number("period", 60).max(1).into(),
                it.leaf("anchor-time").and_then(anchor),
            )
        });
        let start_with = match client.leaf("reconnect-strategy/start-with") {
            Some("last-connected") => StartWith::Last,
            Some("random-selection") => StartWith::Random,
            _ => StartWith::First,
        };
        let connect_timeout =
            Duration::from_secs(client.number("reconnect-strategy/max-wait", 5).into());
        let attempts_max = client.number("reconnect-strategy/max-attempts", 3).into();
        let plan = Some(CallPlan {
            endpoints,
            period,
            start_with,
            connect_timeout,
            attempts_max,
            rules: Default::default(),
        })
        .filter(|it| !it.endpoints.is_empty());
        self.plan.calls.extend(plan.map(|it| (client.name().to_owned(), Arc::new(it))));
        Ok(())
    }

    fn protocol_of(
        &mut self,
        manager: Option<&str>,
        endpoint: ConfigNode<'a>,
        idle_s: u16,
    ) -> Result<PlannedEndpoint<'a>, String> {
        // Edits refuse such a setting, but stored data can have it. To close the endpoint could lock its users out.
        if let Some(name) = endpoint.schema.unimplemented_setting_in(endpoint.content) {
            self.record_error(
                endpoint,
                Err(format!("{name} is not supported and has no effect: remove it")),
            );
        }

        let idle_timeout = (idle_s > 0).then(|| Duration::from_secs(idle_s.into()));
        if let Some(ssh) = endpoint.at("ssh") {
            let keys = ssh.entries("ssh-server-parameters/server-identity/host-key").map(|entry| {
                let reference = entry.leaf("public-key/central-keystore-reference");
                let definition =
                    entry.at("public-key/inline-definition").or_else(|| self.stored_key(reference));
                host_key(&self.key_in(definition)?).map_err(String::from)
            });
            return Ok((
                ssh,
                self.ssh.for_endpoint(keys.collect::<Result<_, _>>()?, idle_timeout)?,
                [830, 4334],
            ));
        }
        let tls = endpoint.at("tls").ok_or("its transport is not supported")?;
        let trust = trust_of(self.root, tls, self.tls.requires_lists);
        let name = (manager.map(str::to_owned), endpoint.name().to_owned());
        let clients = self.watch(name, tls, trust.clone().unwrap_or_default());
        let identity = self.identity_of(tls, trust?)?;
        self.plan.state.include(identity.state());
        Ok((
            tls,
            self.tls.for_endpoint(IdentitySource::Fixed(Arc::new(identity), clients), idle_timeout),
            [6513, 4335],
        ))
    }

    /// Gives the clients of an endpoint its new trust, even if the endpoint turns out to be unusable.
    fn watch(
        &mut self,
        name: (Option<String>, String),
        tls: ConfigNode<'_>,
        trust: Arc<ClientTrust>,
    ) -> Arc<CertifiedClients> {
        let clients = match self.earlier.remove(&name) {
            Some(earlier) => {
                earlier.clients.set_trust(trust);
                earlier.clients
            }
            None => CertifiedClients::new(trust),
        };
        let endpoint = WatchedEndpoint {
            clients: Arc::clone(&clients),
            node: tls.node,
            content: tls.content.to_owned(),
        };
        self.plan.watched.insert(name, endpoint);
        clients
    }

    fn stored_key(&self, name: Option<&str>) -> Option<ConfigNode<'a>> {
        self.root.named("keystore/asymmetric-keys/asymmetric-key", name)
    }

    fn key_in(&self, config: Option<ConfigNode<'_>>) -> Result<Vec<u8>, String> {
        let value = config
            .and_then(|it| it.leaf("cleartext-private-key"))
            .ok_or("it has no cleartext-private-key")?;
        self.seal.open(value).map_err(|why| format!("cannot use its private key: {why}"))
    }

    fn identity_of(
        &self,
        tls: ConfigNode<'a>,
        trust: Arc<ClientTrust>,
    ) -> Result<TlsIdentity, String> {
        let own = tls
            .at("tls-server-parameters/server-identity/certificate")
            .ok_or("it has no certificate")?;
        let (inline, stored) = (
            own.at("inline-definition"),
            self.stored_key(own.leaf("central-keystore-reference/asymmetric-key")),
        );
        let certificate = inline.or_else(|| {
            stored?.named(
                "certificates/certificate",
                own.leaf("central-keystore-reference/certificate"),
            )
        });
        let chain = certificates(&binary(
            certificate.and_then(|it| it.leaf("cert-data")).ok_or("it has no cert-data")?,
        ))?;
        if trust.authorities.is_empty() && trust.pinned.is_empty() {
            return Err(
                "it trusts no client: set ca-certs or ee-certs in client-authentication".to_owned()
            );
        }
        TlsIdentity::new(chain, private_key(&self.key_in(inline.or(stored))?)?, trust)
    }
}

fn trust_of<'a>(
    root: ConfigNode<'a>,
    tls: ConfigNode<'a>,
    requires_lists: bool,
) -> Result<Arc<ClientTrust>, String> {
    let map = tls
        .entries("netconf-server-parameters/client-identity-mappings/cert-to-name")
        .map(map_entry);
    let map = map.collect::<Result<_, _>>()?;
    let mut trust = ClientTrust { map, requires_lists, ..ClientTrust::default() };

    for (kind, is_pinned) in [("ca-certs", false), ("ee-certs", true)] {
        let Some(bag) = bag(root, tls, kind) else { continue };
        for value in bag.entries("certificate").filter_map(|entry| entry.leaf("cert-data")) {
            let anchors = trust.read_anchors(&binary(value))?;
            let trusted = if is_pinned { &mut trust.pinned } else { &mut trust.authorities };
            trusted.extend(anchors);
        }
    }
    Ok(Arc::new(trust))
}

/// Returns the parent of the certificates of `ca-certs` or `ee-certs`.
fn bag<'a>(root: ConfigNode<'a>, tls: ConfigNode<'a>, kind: &str) -> Option<ConfigNode<'a>> {
    let choice = tls.at("tls-server-parameters/client-authentication")?.at(kind)?;
    let reference = choice.leaf("central-truststore-reference");
    choice
        .at("inline-definition")
        .or_else(|| root.named("truststore/certificate-bags/certificate-bag", reference))
}

fn map_entry(entry: ConfigNode<'_>) -> Result<CertToName, String> {
    let identity = entry.leaf("map-type").unwrap_or_default();
    let name = identity.strip_prefix("ietf-x509-cert-to-name:").unwrap_or(identity);
    Ok(CertToName {
        fingerprint: entry.leaf("fingerprint").map(str::parse).transpose()?,
        map_type: MapType::deserialize(name.into_deserializer())
            .map_err(|error: serde::de::value::Error| error.to_string())?,
        name: entry.leaf("name").map(str::to_owned),
    })
}
