//! Describes schema nodes in JSON, for the forms of the web page. Its file `schema.js` has the same
//! structure as types.

use super::operation::is_offered;
use quorate_model::yang::schema::{
    CaseOf, IdentityId, NodeId, NodeKind, OrderedBy, Schema, SchemaNode, Type, TypeId,
};
use quorate_model::yang::secrets::degrees::Secrecy;
use quorate_model::yang::types::words::type_text;
use quorate_model::yang::validate::inactive_nodes::has_when;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The number of nodes that a search returns.
const MATCHES_MAX: usize = 50;

/// The number of words that a search uses, so that its time does not grow with the text.
const SEARCH_WORDS_MAX: usize = 8;

/// A node that a search has found. The fields are compared in their order, and the least is best.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SearchMatch {
    /// True if no word is the whole name of the node.
    is_partial: bool,
    depth: usize,
    id: NodeId,
}

/// Finds the node of a path without keys. The path can lead into a notification, or into the output
/// of an operation.
pub(super) fn described_node(schema: &Schema, path: &str) -> Option<NodeId> {
    let mut found = None;
    let mut module = "";
    for step in path.split('/') {
        let (prefix, name) = step.split_once(':').unwrap_or((module, step));
        module = prefix;

        let operations = schema.operations(found);
        let mut below = described_children(schema, found).iter().chain(&operations).copied();
        found = Some(below.find(|id| {
            *schema.node(*id).name == *name && *schema.module_of(*id).name == *module
        })?);
    }
    found
}

/// Returns the children of a node. For an operation, these are its output.
fn described_children(schema: &Schema, node: Option<NodeId>) -> &[NodeId] {
    match node.map(|id| &schema.node(id).kind) {
        Some(NodeKind::Rpc { output } | NodeKind::Action { output }) => output,
        _ => schema.children(node),
    }
}

/// Returns a node with its children. `None` is the root.
pub fn describe(schema: &Schema, node: Option<NodeId>) -> Value {
    let children: Value = described_children(schema, node)
        .iter()
        .map(|child| node_properties(schema, *child))
        .collect();
    json!({ "node": node.map(|id| node_properties(schema, id)), "children": children })
}

/// Returns the actions of a node, or the rpcs for `None`, each with the whole tree of its input.
/// Obsolete and `forbidden` ones are left out.
pub fn operations(schema: &Schema, node: Option<NodeId>, forbidden: &BTreeSet<NodeId>) -> Value {
    let all = node.map_or(&*schema.names.rpcs, |node| &schema.node(node).actions);
    let offered = all.iter().filter(|id| node.is_some() || is_offered(schema, **id));
    let offered = offered.filter(|id| !schema.node(**id).is_obsolete && !forbidden.contains(id));
    offered.map(|id| with_descendants(schema, *id)).collect()
}

/// Returns the names of the rpcs among these operations.
pub fn rpc_names(schema: &Schema, operations: &BTreeSet<NodeId>) -> Value {
    let rpcs = operations.iter().filter(|id| schema.node(**id).parent.is_none());
    rpcs.map(|id| format!("{}:{}", schema.module_of(*id).name, schema.node(*id).name)).collect()
}

/// The recursion is as deep as the schema.
fn with_descendants(schema: &Schema, id: NodeId) -> Value {
    let current = schema.node(id).children.iter().filter(|child| !schema.node(**child).is_obsolete);
    let children = current.map(|child| with_descendants(schema, *child));
    json!({ "node": node_properties(schema, id), "children": children.collect::<Value>() })
}

/// Returns the data nodes that have a word of `text` in their name, and all its words in their
/// path. Nodes whose whole name is a word come first, and among equals those near the top.
pub fn search(schema: &Schema, text: &str) -> Value {
    let text = text.to_lowercase();
    let words: Vec<&str> = text
        .split([' ', '/', ':'])
        .filter(|word| !word.is_empty())
        .take(SEARCH_WORDS_MAX)
        .collect();

    let mut matches = Vec::new();
    let mut unvisited = schema.top.clone();
    while let Some(id) = unvisited.pop() {
        let node = schema.node(id);
        if node.is_obsolete {
            continue;
        }
        unvisited.extend(&node.children);

        let name = node.name.to_lowercase();
        if !words.iter().any(|word| name.contains(word)) {
            continue;
        }

        let path = schema.path_names(id).to_lowercase();
        if words.iter().all(|word| path.contains(word)) {
            matches.push(SearchMatch {
                is_partial: !words.contains(&name.as_str()),
                depth: schema.ancestors(id).count(),
                id,
            });
        }
    }

    matches.sort_unstable();
    matches.iter().take(MATCHES_MAX).map(|found| schema.path_names(found.id)).collect()
}

fn node_properties(schema: &Schema, id: NodeId) -> Value {
    let node = schema.node(id);
    json!({
        "name": node.name,
        "module": schema.module_of(id).name,
        "kind": keyword(node),
        "description": schema.description(id),
        "config": node.config,
        "mandatory": matches!(&node.kind, NodeKind::Leaf(leaf) if leaf.mandatory),
        "presence": matches!(node.kind, NodeKind::Container { presence: true }),
        "keys": schema.keys(id).iter().map(|key| &*schema.node(*key).name).collect::<Value>(),
        "orderedByUser": node.elements().is_some_and(|elements| elements.order == OrderedBy::User),
        "cases": node.cases.iter().map(|case| case_properties(schema, *case)).collect::<Value>(),
        "defaults": node.defaults(),
        "units": node.units,
        "obsolete": node.is_obsolete,
        "hasWhen": has_when(schema, id),
        "hasActions": !node.actions.is_empty(),
        "type": node.type_id().map(|type_id| type_properties(schema, id, type_id)),
    })
}

fn keyword(node: &SchemaNode) -> &'static str {
    match node.kind {
        NodeKind::Container { .. } => "container",
        NodeKind::Leaf(_) => "leaf",
        NodeKind::LeafList(_) => "leaf-list",
        NodeKind::List(_) => "list",
        NodeKind::Anydata { .. } => "anydata",
        NodeKind::Anyxml { .. } => "anyxml",
        NodeKind::Rpc { .. } => "rpc",
        NodeKind::Action { .. } => "action",
        NodeKind::Notification => "notification",
    }
}

fn case_properties(schema: &Schema, place: CaseOf) -> Value {
    let choice = schema.choice(place.choice);
    json!({ "choice": choice.name, "case": choice.cases.get(usize::from(place.case)) })
}

fn type_properties(schema: &Schema, node: NodeId, id: TypeId) -> Value {
    let properties = schema.type_info(id);
    let leafref = if let Type::Leafref { path, .. } = properties { Some(path) } else { None };
    json!({
        "name": schema.type_names.get(&id),
        "text": type_text(schema, id),
        "leafref": leafref,
        "secret": schema.is_secret(node, Secrecy::Screen),
        "members": members(schema, id),
    })
}

/// Returns the built-in types of a type, each with its encoding in JSON (RFC 7951, 6).
fn members(schema: &Schema, id: TypeId) -> Vec<Value> {
    let member = match schema.type_info(id) {
        Type::Union(types) => return types.iter().flat_map(|id| members(schema, *id)).collect(),
        Type::Leafref { target_type, .. } => return members(schema, *target_type),
        Type::Boolean => json!({ "encoding": "boolean", "values": ["true", "false"] }),
        Type::Empty => json!({ "encoding": "empty" }),
        Type::Int { bits: ..=32, ranges, .. } => json!({ "encoding": "number", "ranges": ranges }),
        Type::Uint { bits: ..=32, ranges, .. } => json!({ "encoding": "number", "ranges": ranges }),
        Type::Enumeration(all) => json!({ "encoding": "string", "values": names(all) }),
        Type::Bits(all) => json!({ "encoding": "string", "bits": names(all) }),
        Type::Identityref(bases) => {
            json!({ "encoding": "string", "values": identities(schema, bases) })
        }
        Type::Binary { .. } => json!({ "encoding": "string", "binary": true }),
        Type::Int { .. }
        | Type::Uint { .. }
        | Type::Decimal64 { .. }
        | Type::String { .. }
        | Type::InstanceIdentifier { .. }
        | Type::Foreign { .. } => json!({ "encoding": "string" }),
    };
    vec![member]
}

fn names<T>(numbered: &[(Box<str>, T)]) -> Value {
    numbered.iter().map(|(name, _)| &**name).collect()
}

/// Returns the identities that are derived from all `bases`.
fn identities(schema: &Schema, bases: &[IdentityId]) -> Vec<String> {
    let Some(first_base) = bases.first() else { return Vec::new() };

    let mut names = Vec::new();
    for id in &schema.identity(*first_base).derived {
        let identity = schema.identity(*id);
        let module = schema.module(identity.module);
        let has_all_bases =
            bases.iter().all(|base| schema.identity(*base).derived.binary_search(id).is_ok());
        // Only the identities of implemented modules are valid values (RFC 7950, 9.10.2).
        if has_all_bases && module.implemented {
            names.push(format!("{}:{}", module.name, identity.name));
        }
    }
    names
}
