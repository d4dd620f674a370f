//! The container `/restconf-state` (RFC 8040, 9), and the URLs of the modules (3.7).

use super::grow::Grow;
use super::library;
use crate::management::server::Server;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, Container};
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

/// Adds the state to `root`, as far as `wanted` accepts its top-level nodes. URLs begin with `origin`, if the client has one.
pub(crate) fn add_current(
    server: &Server,
    origin: Option<&str>,
    wanted: impl Fn(NodeId) -> bool,
    root: &mut Container,
) {
    let schema = &*server.schema;
    let modules = schema.child_in_module(None, library::MODULE, "modules-state").found();
    if let Some(((node, mut state), origin)) =
        modules.and_then(|it| Some((it, root.container(it)?.clone()))).zip(origin)
    {
        add_urls(schema, (node, "module"), origin, &mut state);
        root.set(node, Child::Container(state));
    }
    let is_wanted = server.features.restconf
        && schema.child_in_module(None, MODULE, "restconf-state").found().is_some_and(wanted);
    let Some(mut top) = is_wanted.then(|| Grow::top(schema, MODULE, "restconf-state")).flatten()
    else {
        return;
    };
    top.container("capabilities", |all| _ = all.leaf_list("capability", CAPABILITIES));
    top.container("streams", |streams| {
        streams.list("stream", &server.streams().0, |entry, stream| {
            entry
                .leaf("name", &stream.name)
                .leaf("description", &stream.description)
                .leaf("replay-support", "true");
            entry.leaf_if(
                "replay-log-creation-time",
                server.replay_log.get().map(|log| log().created.date_and_time()),
            );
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
    (parent, name): (NodeId, &str),
    origin: &str,
    data: &mut Container,
) -> Option<()> {
    let node = schema.child(Some(parent), None, name).found()?;
    let (child, mut list) =
        (|name| schema.child(Some(node), None, name).found(), data.list(node)?.clone());
    for (key, entry) in data.list(node)?.iter() {
        let url = format!(
            "{origin}/restconf/yang/{}@{}",
            entry.leaf(child("name")?)?,
            entry.leaf(child("revision")?)?
        );
        let mut entry = entry.clone();
        entry.set(child("schema")?, Child::Leaf(url.into()));
        add_urls(schema, (node, "submodule"), origin, &mut entry);
        list.insert(key.clone(), entry);
    }
    data.set(node, Child::List(list));
    Some(())
}
