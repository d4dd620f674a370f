//! The words for schema nodes, values and paths, in both directions.

use super::words::quoted;
use crate::shell::ShellError;
use quorate_model::request::error::RequestError;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{CONFIGURED_SUBSCRIPTIONS, NodeId, NodeKind, Schema};
use quorate_model::yang::schema::{SUBSCRIPTIONS, YANG_PUSH};
use quorate_model::yang::tree::Text;
use quorate_model::yang::types::short_values::short_value;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The modules whose operations have commands of their own, except for `kill-session`.
const PROTOCOL_MODULES: [&str; 4] =
    ["ietf-netconf", "ietf-netconf-monitoring", "ietf-netconf-nmda", "notifications"];

/// The modules with the agent's operations, which help lists after those of the device.
const AGENT_MODULES: [&str; 8] = [
    "ietf-netconf",
    "ietf-netconf-partial-lock",
    "ietf-netconf-private-candidate",
    "ietf-nmda-compare",
    "quorate-cluster",
    "quorate-netconf",
    SUBSCRIPTIONS,
    YANG_PUSH,
];

/// The operations of the cluster that only the subcommands of `quorate` use safely, with their checks.
const CONSOLE_OPERATIONS: [&str; 5] =
    ["factory-reset", "fall-back", "get-support-archive", "take-over", "take-snapshot"];

/// The nodes that a path may contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::shell) enum Reach {
    Configuration,
    /// Configuration and state, or the input of an operation.
    Everything,
    /// Operations, and the nodes on the way to an action.
    Operations,
}

/// Returns the nodes that can follow `parent` in a path. Keys are not among them, because they follow
/// the name of their list.
pub(in crate::shell) fn children(
    schema: &Schema,
    parent: Option<NodeId>,
    reach: Reach,
) -> Vec<NodeId> {
    let is_reached = |id: &NodeId| match reach {
        Reach::Configuration => schema.node(*id).config,
        Reach::Everything => true,
        Reach::Operations => has_actions(schema, *id),
    };
    let data = schema.children(parent).iter().copied().filter(|id| !schema.node(*id).is_key());
    let operations = match (reach, parent) {
        (Reach::Operations, Some(parent)) => &schema.node(parent).actions[..],
        (Reach::Operations, None) => &schema.names.rpcs,
        (Reach::Configuration | Reach::Everything, _) => &[],
    };
    let operations = operations.iter().copied().filter(|id| is_offered(schema, *id));
    let mut nodes = Vec::from_iter(data.filter(is_reached).chain(operations));

    if reach == Reach::Operations {
        nodes.sort_by_key(|id| AGENT_MODULES.contains(&&*schema.module_of(*id).name));
    }
    nodes
}

/// The recursion is as deep as the schema.
fn has_actions(schema: &Schema, id: NodeId) -> bool {
    let node = schema.node(id);
    !node.actions.is_empty() || node.children.iter().any(|child| has_actions(schema, *child))
}

/// Returns whether a node is an operation that help offers, or is on the way to one. The recursion is as deep
/// as the schema.
pub(in crate::shell) fn leads_to_operation(
    schema: &Schema,
    id: NodeId,
    forbidden: &BTreeSet<NodeId>,
) -> bool {
    let node = schema.node(id);
    if is_operation(schema, id) {
        return !node.is_obsolete && !forbidden.contains(&id);
    }
    node.actions.iter().chain(&node.children).any(|it| leads_to_operation(schema, *it, forbidden))
}

fn is_offered(schema: &Schema, operation: NodeId) -> bool {
    match (&*schema.module_of(operation).name, &*schema.node(operation).name) {
        ("ietf-netconf", "kill-session") => true,
        (SUBSCRIPTIONS | YANG_PUSH, name) => ["kill-subscription", "reset"].contains(&name),
        (CONFIGURED_SUBSCRIPTIONS, _) => false,
        ("quorate-cluster", name) => !CONSOLE_OPERATIONS.contains(&name),
        (module, _) => !PROTOCOL_MODULES.contains(&module),
    }
}

pub(in crate::shell) fn is_operation(schema: &Schema, id: NodeId) -> bool {
    matches!(schema.node(id).kind, NodeKind::Rpc { .. } | NodeKind::Action { .. })
}

/// Returns the name of a node. It has the name of its module only if a sibling has the same name.
pub(in crate::shell) fn name(schema: &Schema, id: NodeId) -> Cow<'_, str> {
    let node = schema.node(id);
    let siblings = match node.parent {
        _ if !is_operation(schema, id) => schema.meant_by(node.parent, &node.name),
        Some(parent) => &schema.node(parent).actions,
        None => &schema.names.rpcs,
    };
    let is_namesake = |other: &NodeId| {
        schema.node(*other).name == node.name && schema.node(*other).module != node.module
    };
    if siblings.iter().any(is_namesake) {
        Cow::Owned(full_name(schema, id))
    } else {
        Cow::Borrowed(&node.name)
    }
}

pub(in crate::shell) fn full_name(schema: &Schema, id: NodeId) -> String {
    format!("{}:{}", schema.module_of(id).name, schema.node(id).name)
}

/// Returns the words of one step: the name, and the keys or the value.
pub(in crate::shell) fn step_text(
    schema: &Schema,
    InstanceStep { node, selector }: &InstanceStep,
) -> String {
    let mut text = name(schema, *node).into_owned();
    match selector {
        Selector::Keys(values) => {
            push_keys(&mut text, schema, *node, values.iter().map(Text::as_str));
        }
        Selector::Value(value) => push_value(&mut text, schema, *node, value),
        Selector::None | Selector::Position(_) => {}
    }
    text
}

/// Appends the words for the keys of an entry.
pub(in crate::shell) fn push_keys<'a>(
    text: &mut String,
    schema: &Schema,
    list: NodeId,
    values: impl Iterator<Item = &'a str>,
) {
    for (key, value) in schema.keys(list).iter().zip(values) {
        push_value(text, schema, *key, value);
    }
}

fn push_value(text: &mut String, schema: &Schema, node: NodeId, value: &str) {
    text.extend([" ", &quoted(short_value(schema, node, value))]);
}

/// Returns the words of a path.
pub fn path_text(schema: &Schema, path: &InstancePath) -> String {
    path.0.iter().map(|step| step_text(schema, step)).collect::<Vec<_>>().join(" ")
}

/// Returns the errors of a request in the terms of the command line.
pub fn shell_error(schema: &Schema, errors: &[RequestError]) -> ShellError {
    let describe = |RequestError { path, message, app_tag, .. }: &RequestError| {
        let path = path.as_ref().map(|path| path_text(schema, path)).filter(|it| !it.is_empty());
        let tag = app_tag.as_ref().filter(|tag| !tag.starts_with("quorate:"));
        let location = path.map(|path| path + ": ").unwrap_or_default();
        let message =
            message.replace("<kill-session> ends", "`request kill-session session-id ID` ends");
        format!("{location}{message}{}", tag.map(|tag| format!(" [{tag}]")).unwrap_or_default())
    };
    ShellError { at: None, messages: errors.iter().map(describe).collect() }
}
