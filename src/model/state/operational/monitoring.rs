//! The container `netconf-state` (RFC 6022): the capabilities and schemas of the server, its open
//! sessions and its locks.

use super::builder::StateBuilder;
use crate::datastore::footprint::instance_path;
use crate::datastore::partial_locks::{PartialLock, exists};
use crate::request::operations::Datastore;
use crate::state::server::Server;
use crate::state::view::{Counters, LockState, SessionState, Transport, View};
use crate::yang::path_text;
use crate::yang::schema::{Lookup, NodeId, Schema, SourceText};
use crate::yang::tree::{Container, Tree};
use std::sync::atomic::{AtomicU32, Ordering};

/// The module of `netconf-state` and `get-schema`.
pub const MODULE: &str = "ietf-netconf-monitoring";
/// The namespace of the module.
pub const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring";
/// The top-level container of the module.
const STATE: &str = "netconf-state";
/// The only format in which this server returns schemas.
const FORMAT_YANG: &str = "ietf-netconf-monitoring:yang";
/// The identity of the local socket. RFC 6022 has none for it, so it is defined in the module
/// `quorate-netconf`. If that is not implemented, the transport is left out.
const LOCAL_MODULE: &str = "quorate-netconf";
const LOCAL_IDENTITY: &str = "local-socket";

/// Adds the part of `netconf-state` that never changes to `root`, as far as the schema has it.
pub(crate) fn build_static(schema: &Schema, capabilities: &[String], root: &mut Container) {
    if let Some(mut state) = StateBuilder::top(schema, MODULE, STATE) {
        state.container("capabilities", |entry| {
            entry.leaf_list("capability", capabilities.iter().map(String::as_str));
        });
        state.container("schemas", |schemas| {
            schemas.list("schema", all_schemas(schema), |entry, one| {
                entry.leaf("identifier", one.name).leaf("version", one.revision);
                entry.leaf("format", FORMAT_YANG).leaf("namespace", one.namespace);
                entry.leaf_list("location", ["NETCONF"]);
            });
        });
        state.finish(root);
    }
}

/// A module or submodule that clients can fetch.
#[derive(Clone, Copy)]
pub(crate) struct OneSchema<'s> {
    pub(crate) name: &'s str,
    /// Empty if the module has no revision.
    pub(crate) revision: &'s str,
    namespace: &'s str,
    pub(crate) source: &'s SourceText,
}

/// Returns every module and submodule. Imported ones are included, because clients fetch every
/// module that an import names.
pub(crate) fn all_schemas(schema: &Schema) -> impl Iterator<Item = OneSchema<'_>> {
    schema.modules.iter().flat_map(|module| {
        let one = |name, revision, source| OneSchema {
            name,
            revision,
            namespace: &module.namespace,
            source,
        };
        let submodules = module.submodules.iter();
        let submodules = submodules.map(move |part| one(&part.name, &part.revision, &part.source));
        std::iter::once(one(&module.name, &module.revision, &module.source)).chain(submodules)
    })
}

/// Returns the schema node of `netconf-state`, or `None` if it is not implemented.
pub(crate) fn node(schema: &Schema) -> Option<NodeId> {
    match schema.child_in_module(None, MODULE, STATE) {
        Lookup::Found(node) => Some(node),
        Lookup::UnknownNamespace | Lookup::UnknownElement => None,
    }
}

/// Adds the part that changes (locks, sessions and statistics) to the `netconf-state` that
/// `build_static` created in `root`.
pub(crate) fn add_current(server: &Server, view: &View, root: &mut Container) {
    let schema = &*server.schema;
    let Some(mut state) = StateBuilder::top_of(schema, MODULE, STATE, root.as_ref()) else {
        return;
    };
    state.container("datastores", |datastores| {
        datastores.list("datastore", server.features.datastores(), |entry, (datastore, name)| {
            entry.leaf("name", name);
            entry.container("locks", |locks| {
                locks.container("global-lock", |lock| global_lock(lock, datastore, &view.locks));
                let partial = view.partial_locks.iter().filter(|_| datastore == Datastore::Running);
                locks.list("partial-lock", partial, |entry, (id, lock)| {
                    partial_lock(
                        schema,
                        entry.leaf("lock-id", id.to_string()),
                        lock,
                        &view.running,
                    );
                });
            });
        });
    });
    state.container("sessions", |sessions| {
        sessions.list("session", view.sessions.iter(), |entry, one| session(schema, entry, one));
    });
    state.container("statistics", |entry| {
        let statistics = &server.statistics;
        entry.leaf("netconf-start-time", statistics.start_time.date_and_time());
        entry.leaf("in-bad-hellos", text(&statistics.in_bad_hellos));
        entry.leaf("in-sessions", text(&statistics.in_sessions));
        entry.leaf("dropped-sessions", text(&statistics.dropped_sessions));
        counters(entry, &statistics.counters);
    });
    state.finish(root);
}

fn global_lock(entry: &mut StateBuilder<'_>, datastore: Datastore, locks: &[LockState]) {
    if let Some(lock) = locks.iter().find(|lock| lock.datastore == datastore) {
        entry.leaf("locked-by-session", lock.holder.session.to_string());
        entry.leaf_if("locked-time", lock.holder.since.map(|since| since.date_and_time()));
    }
}

/// Adds a lock with those of its nodes that `readable` has. The expressions of the client could reveal other data.
fn partial_lock(
    schema: &Schema,
    entry: &mut StateBuilder<'_>,
    lock: &PartialLock,
    readable: &Tree,
) {
    let shown =
        lock.nodes.iter().filter(|node| !node.0.is_empty() && exists(schema, readable, node));
    let nodes = Vec::from_iter(
        shown.map(|node| path_text::print(schema, &instance_path(schema, node, &[readable]))),
    );
    entry.leaf("locked-by-session", lock.grant.session.id.to_string());
    entry.leaf("locked-time", lock.grant.at.date_and_time());
    entry.leaf_list("select", nodes.iter().map(String::as_str));
    entry.leaf_list("locked-node", nodes.iter().map(String::as_str));
}

fn session(schema: &Schema, entry: &mut StateBuilder<'_>, session: &SessionState) {
    entry.leaf("session-id", session.id.to_string());
    entry.leaf_if("transport", transport(schema, session.transport));
    entry.leaf("username", &session.user);
    entry.leaf_if("source-host", session.source_host.as_deref());
    entry.leaf("login-time", session.login_time.date_and_time());
    counters(entry, &session.counters);
}

/// Returns the identity of a transport, or `None` if no implemented module defines it.
fn transport(schema: &Schema, transport: Transport) -> Option<String> {
    let (module, name) = match transport {
        Transport::Ssh => (MODULE, "netconf-ssh"),
        Transport::Restconf => (LOCAL_MODULE, "restconf"),
        Transport::Gnmi => (LOCAL_MODULE, "gnmi"),
        Transport::Tls => (MODULE, "netconf-tls"),
        Transport::Unix => (LOCAL_MODULE, LOCAL_IDENTITY),
        Transport::SshShell | Transport::UnixShell => (LOCAL_MODULE, "command-line"),
    };
    let defined = schema
        .identities
        .iter()
        .any(|identity| *identity.name == *name && *schema.module(identity.module).name == *module);
    defined.then(|| format!("{module}:{name}"))
}

fn counters(entry: &mut StateBuilder<'_>, counters: &Counters) {
    entry.leaf("in-rpcs", text(&counters.in_rpcs));
    entry.leaf("in-bad-rpcs", text(&counters.in_bad_rpcs));
    entry.leaf("out-rpc-errors", text(&counters.out_rpc_errors));
    entry.leaf("out-notifications", text(&counters.out_notifications));
}

fn text(counter: &AtomicU32) -> String {
    counter.load(Ordering::Relaxed).to_string()
}
