//! Finds the schema node for an element of an edit.

use super::{BoxedDataError, Payload, is_named, unknown_namespace};
use crate::base::BASE_NAMESPACE;
use crate::yang::error::DataError;
use crate::yang::schema::{Lookup, NodeId, Schema};

const CONFD_NAMESPACE: &str = "http://tail-f.com/ns/config/1.0";

/// The beginnings of the namespaces of the modules for the users and rules of ConfD itself.
const CONFD_MODULES: [&str; 2] = ["http://tail-f.com/ns/aaa/", "http://tail-f.com/yang/acm"];
const CONFD_ADVICE: &str = "this element configures ConfD itself, so remove it. Its users belong \
    into [[users]] of the settings, or into /system/authentication";
/// The depth of the content of `<config>` in a `<copy-config>`.
const WRAPPER_DEPTH_MAX: usize = 5;

impl Payload<'_, '_> {
    /// Returns the schema node that the element at the reader names. Siblings are usually in the
    /// order of the schema, or repeated. So the previous schema node and its successor are tried
    /// first.
    pub(super) fn look_up(&mut self) -> Result<NodeId, BoxedDataError> {
        let (reader, schema) = (&*self.reader, self.schema);
        let name = reader.name();
        let Some(namespace) = reader.namespace().filter(|it| *it != BASE_NAMESPACE) else {
            return without_namespace(schema, self.top.node, name)
                .map_err(|error| self.child_error(error.kind, error.message));
        };
        let siblings = match self.top.node {
            Some(parent) => &*schema.node(parent).children,
            None => &schema.top,
        };
        for at in [self.top.last, self.top.last.saturating_add(1)] {
            if let Some(id) = siblings.get(at)
                && is_named(schema, *id, namespace, name)
            {
                self.top.last = at;
                return Ok(*id);
            }
        }
        match schema.child(self.top.node, Some(namespace), name) {
            Lookup::Found(id) => {
                self.top.last = siblings.binary_search(&id).unwrap_or(0);
                Ok(id)
            }
            Lookup::UnknownNamespace => {
                let kind = unknown_namespace(name, namespace);
                let is_of_confd = CONFD_MODULES.iter().any(|it| namespace.starts_with(it));
                let hint = schema
                    .why_no_node(self.top.node, name)
                    .or_else(|| is_of_confd.then(|| CONFD_ADVICE.to_owned()))
                    .map(|why| format!(": {why}"))
                    .unwrap_or_default();
                Err(self.child_error(
                    kind,
                    format!("no YANG module has the namespace {namespace}{hint}"),
                ))
            }
            Lookup::UnknownElement => Err(self.with_path(schema.unknown_node(self.top.node, name))),
        }
    }

    /// Returns whether the element is the root of a saved file, which a client has put into `<config>`.
    pub(super) fn is_saved_wrapper(&self) -> bool {
        let reader = &*self.reader;
        self.top.node.is_none()
            && self.top.children.is_empty()
            && self.aside.is_none()
            && reader.depth() <= WRAPPER_DEPTH_MAX
            && !reader.has_attributes()
            && matches!(reader.name(), "data" | "config")
            && reader.namespace().is_some_and(|it| [BASE_NAMESPACE, CONFD_NAMESPACE].contains(&it))
            && self.schema.children_named(None, reader.name()).is_empty()
    }
}

/// Returns the node with this name in the module of its parent, or the only one in any module.
pub(in crate::document) fn without_namespace(
    schema: &Schema,
    parent: Option<NodeId>,
    name: &str,
) -> Result<NodeId, DataError> {
    let mut found = schema.children_named(parent, name).to_vec();
    let module = parent.map(|parent| schema.node(parent).module);
    let rank = |id: &NodeId| (schema.node(*id).config, Some(schema.node(*id).module) == module);
    let best = found.iter().map(rank).max();
    found.retain(|id| Some(rank(id)) == best);
    match *found {
        [id] => Ok(id),
        [] => Err(schema.unknown_node(parent, name)),
        _ => {
            let all: Vec<_> = found.iter().map(|id| &*schema.module_of(*id).namespace).collect();
            let message = format!("{name} needs a namespace: {}", all.join(" or "));
            Err(DataError::new(unknown_namespace(name, ""), message))
        }
    }
}
