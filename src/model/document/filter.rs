//! The content of `<filter>` (RFC 6241, 6 and 8.9).

use crate::base::BASE_NAMESPACE;
use crate::request::events::notification;
use crate::request::filter::subtree::{Subtree, SubtreeBuilder};
use crate::xml::{Event, Reader, Scope, XmlError, trim};
use crate::yang::any_content::AnyElement;
use crate::yang::print::ETAG_NAMESPACE;
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::Text;
use crate::yang::xpath::{
    CompiledExpression, ExpressionPrefixes, NameResolution, SyntaxError, Unprefixed,
};

/// The namespace of YANG push. It has no top-level data.
pub const PUSH_NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-yang-push";

/// The trees to which a filter is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FilterTarget {
    Data,
    Events,
}

/// Parses a subtree filter. Before the call, the reader is after the start tag of `<filter>`.
/// Afterwards, it is after the end tag.
///
/// Elements without a namespace match nodes of any module. Elements in the namespace of NETCONF do
/// so too, because some clients forget to override the default namespace.
///
/// # Errors
/// The document is not well-formed. Unknown names and values are not errors: they match nothing.
pub fn subtree(
    reader: &mut Reader<'_>,
    schema: &Schema,
    target: FilterTarget,
) -> Result<Subtree, XmlError> {
    let mut filter = SubtreeBuilder::new(schema);
    loop {
        match reader.next()? {
            Event::Start => {
                let nodes = candidates(reader, schema, filter.parents(), target);
                let is_opaque = |id: &NodeId| {
                    matches!(
                        schema.node(*id).kind,
                        NodeKind::Anydata { .. } | NodeKind::Anyxml { .. }
                    )
                };
                if nodes.is_empty() {
                    filter.unknown(has_value(reader)?);
                } else if nodes.iter().all(is_opaque) {
                    filter.opaque(nodes, &AnyElement::read(schema, reader)?);
                } else {
                    filter.start(nodes);
                }
            }
            Event::Text => {
                let text = trim(reader.text());
                if let Some(parents) = filter.parents().filter(|_| !text.is_empty()) {
                    let values = canonical(parents, text, schema, reader.scope());
                    filter.value(values);
                }
            }
            Event::End | Event::Eof => {
                if !filter.end() {
                    return Ok(filter.finish());
                }
            }
        }
    }
}

/// Returns the schema nodes that the element at the reader can name: children of `parents`, or
/// top-level nodes.
fn candidates(
    reader: &Reader<'_>,
    schema: &Schema,
    parents: Option<&[NodeId]>,
    target: FilterTarget,
) -> Vec<NodeId> {
    // Data has no attributes, so an attribute match expression never holds (6.2.2).
    if reader.attributes().any(|it| it.namespace != Some(ETAG_NAMESPACE)) {
        return Vec::new();
    }
    let is_of_protocol = |namespace: &&str| {
        [BASE_NAMESPACE, notification::NAMESPACE, PUSH_NAMESPACE].contains(namespace)
    };
    let (namespace, name) = (reader.namespace().filter(|it| !is_of_protocol(it)), reader.name());
    let below = |parent: Option<NodeId>| {
        let mut nodes = match namespace {
            Some(_) => Vec::from_iter(schema.child(parent, namespace, name).found()),
            None => schema.children_named(parent, name).to_vec(),
        };
        if target == FilterTarget::Events {
            nodes.extend(schema.notifications(parent).iter().filter(|id| {
                *schema.node(**id).name == *name
                    && namespace.is_none_or(|it| *schema.module_of(**id).namespace == *it)
            }));
        }
        nodes
    };
    match parents {
        None => below(None),
        Some(parents) => parents.iter().flat_map(|id| below(Some(*id))).collect(),
    }
}

/// Skips an element that names no schema node. Returns whether it contains only a value.
fn has_value(reader: &mut Reader<'_>) -> Result<bool, XmlError> {
    let outside = reader.depth().saturating_sub(1);
    let (mut elements, mut text) = (false, false);
    while reader.depth() > outside {
        match reader.next()? {
            Event::Start => elements = true,
            Event::Text => text |= !trim(reader.text()).is_empty(),
            Event::End | Event::Eof => {}
        }
    }
    Ok(text && !elements)
}

/// Returns the canonical form of a value for each of the leafs and leaf-lists whose type allows it.
fn canonical(
    nodes: &[NodeId],
    text: &str,
    schema: &Schema,
    scope: &Scope<'_>,
) -> Vec<(NodeId, Text)> {
    let has_values =
        |id: &&NodeId| matches!(schema.node(**id).kind, NodeKind::Leaf(_) | NodeKind::LeafList(_));
    let value = |id: &NodeId| Some((*id, schema.canonical_in_xml(*id, text, scope).ok()?));
    nodes.iter().filter(has_values).filter_map(value).collect()
}

/// Parses the value of the attribute `select`.
///
/// Prefixes are resolved by the declarations in scope at `<filter>`. As in other servers, two
/// extensions of the RFC are allowed: a name without a prefix matches nodes of any module, and an
/// undeclared prefix is the name of a module, or its own prefix.
///
/// # Errors
/// The text is not an XPath expression.
pub fn xpath(
    text: &str,
    scope: &Scope<'_>,
    schema: &Schema,
) -> Result<CompiledExpression, SyntaxError> {
    let names = NameResolution {
        prefixes: ExpressionPrefixes::Declared(scope),
        unprefixed: Unprefixed::OfAny,
    };
    CompiledExpression::parse(schema, text, names)
}

#[cfg(test)]
mod defaults_tests;
#[cfg(test)]
mod tests;
