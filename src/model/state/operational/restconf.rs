//! The container `/restconf-state` (RFC 8040, 9), and the URLs of the modules (3.7).

use super::builder::StateBuilder;
use super::library;
use super::streams::ReplayLog;
use crate::state::server::Server;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, Container, ContainerRef};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

const MODULE: &str = "ietf-restconf-monitoring";

const CAPABILITIES: [&str; 12] = [
    "urn:ietf:params:restconf:capability:defaults:1.0?basic-mode=explicit",
    "urn:ietf:params:restconf:capability:depth:1.0",
    "urn:ietf:params:restconf:capability:fields:1.0",
    "urn:ietf:params:restconf:capability:filter:1.0",
    "urn:ietf:params:restconf:capability:replay:1.0",
    "urn:ietf:params:restconf:capability:with-defaults:1.0",
    "urn:ietf:params:restconf:capability:with-operational-defaults:1.0",
    "urn:ietf:params:restconf:capability:with-origin:1.0",
    "urn:ietf:params:restconf:capability:yang-patch:1.0",
    "urn:quorate:restconf:commits:1.0",
    "urn:quorate:restconf:members:1.0",
    "urn:quorate:restconf:pages:1.0",
];

/// Returns the node `restconf-state`, if this server has it.
pub fn node(server: &Server) -> Option<NodeId> {
    if !server.features.restconf {
        return None;
    }
    server.schema.child_in_module(None, MODULE, "restconf-state").found()
}

/// Adds to the modules in `root` their URLs, which begin with `origin`.
pub(crate) fn add_module_urls(schema: &Schema, origin: &str, root: &mut Container) {
    if let Some(node) = schema.child_in_module(None, library::MODULE, "modules-state").found()
        && let Some(mut state) = root.container(node).map(ContainerRef::to_owned)
    {
        add_urls(schema, node, "module", origin, &mut state);
        root.set(node, Child::Container(state));
    }
}

/// Adds `restconf-state` to `root`. URLs begin with `origin`, if the client has one.
pub(crate) fn add_current(
    server: &Server,
    origin: Option<&str>,
    log: Option<ReplayLog>,
    root: &mut Container,
) {
    let Some(mut top) = StateBuilder::top(&server.schema, MODULE, "restconf-state") else { return };

    top.container("capabilities", |all| _ = all.leaf_list("capability", CAPABILITIES));
    top.container("streams", |streams| {
        streams.list("stream", &server.streams().0, |entry, stream| {
            entry
                .leaf("name", &stream.name)
                .leaf("description", &stream.description)
                .leaf("replay-support", "true");
            entry.leaf_if("replay-log-creation-time", log.map(|log| log.created.date_and_time()));
            entry.list("access", ["json", "xml"], |access, encoding| {
                let name = utf8_percent_encode(&stream.name, NON_ALPHANUMERIC);
                access.leaf("encoding", encoding).leaf(
                    "location",
                    format!("{}/restconf/streams/{name}/{encoding}", origin.unwrap_or_default()),
                );
            });
        });
    });
    top.finish(root);
}

/// Sets the leaf `schema` in a list of modules or submodules.
fn add_urls(
    schema: &Schema,
    parent: NodeId,
    name: &str,
    origin: &str,
    data: &mut Container,
) -> Option<()> {
    let node = schema.child(Some(parent), None, name).found()?;
    let child = |name| schema.child(Some(node), None, name).found();

    let mut list = data.list(node)?.to_owned();
    for (key, entry) in data.list(node)?.iter() {
        let url = format!(
            "{origin}/restconf/yang/{}@{}",
            entry.leaf(child("name")?)?,
            entry.leaf(child("revision")?)?
        );
        let mut entry = entry.to_owned();
        entry.set(child("schema")?, Child::Leaf(url.into()));
        add_urls(schema, node, "submodule", origin, &mut entry);
        list.insert(key.clone(), entry);
    }
    data.set(node, Child::List(list));
    Some(())
}
