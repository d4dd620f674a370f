//! The attributes of data in an edit: `operation` (RFC 6241, 7.2), `insert`, `key` and `value` (RFC
//! 7950, 7.7.9 and 7.8.6), and `default` (RFC 6243, 4.5).

use super::{BoxedDataError, Operations, Payload, is_named, removes};
use crate::base::BASE_NAMESPACE as NETCONF;
use crate::datastore::edit::{EditOperation, Insert};
use crate::xml::{Attribute, Scope, is_ncname, trim};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::Selector;
use crate::yang::print::DEFAULT_ATTRIBUTE_NAMESPACE as WITH_DEFAULTS;
use crate::yang::schema::{List, NodeId, NodeKind, OrderedBy, SchemaNode};
use crate::yang::tree::Key;

const YANG: &str = "urn:ietf:params:xml:ns:yang:1";

/// The parsed attributes of an element.
pub(super) struct EditAttributes {
    /// The effective operation: that of the element itself, or the inherited one.
    pub(super) operation: EditOperation,
    pub(super) insert: Option<Box<Insert>>,
    /// True if the value is tagged as the default.
    pub(super) is_default: bool,
}

/// The attributes for the position of an entry in a user-ordered list, as they are written.
#[derive(Default)]
struct Placement<'r> {
    insert: Option<&'r str>,
    /// The attribute `key` of a list entry, or `value` of a leaf-list entry.
    anchor: Option<&'r str>,
}

impl Payload<'_, '_> {
    /// Parses the attributes of the element at the reader, which is an instance of `node`.
    pub(super) fn attributes(
        &self,
        id: NodeId,
        node: &SchemaNode,
    ) -> Result<EditAttributes, BoxedDataError> {
        let mut read =
            EditAttributes { operation: self.top.operation, insert: None, is_default: false };
        if !self.reader.has_attributes() {
            return Ok(read);
        }
        let mut placement = Placement::default();
        let mut has_tag = false;
        let allowed = self.operations != Operations::Forbidden;
        for attribute in self.reader.attributes() {
            let known = match (attribute.namespace, attribute.name) {
                (None | Some(NETCONF), "operation") if allowed => {
                    read.operation = operation(attribute.value)
                        .ok_or_else(|| self.bad_attribute(id, node, &attribute))?;
                    true
                }
                (None | Some(YANG), "insert") if allowed && order(node) == OrderedBy::User => {
                    placement.insert = Some(attribute.value);
                    true
                }
                (None | Some(YANG), name) if allowed && Some(name) == anchor_name(node) => {
                    placement.anchor = Some(attribute.value);
                    true
                }
                (Some(WITH_DEFAULTS), "default") if has_value(node) => {
                    has_tag = true;
                    let is_key = matches!(&node.kind, NodeKind::Leaf(leaf) if leaf.key.is_some());
                    read.is_default = boolean(attribute.value)
                        .filter(|is_default| !(*is_default && is_key))
                        .ok_or_else(|| self.bad_attribute(id, node, &attribute))?;
                    true
                }
                // ConfD saves the remarks of operators so. They are metadata without a namespace.
                (None, "annotation" | "tags") => true,
                (None | Some(NETCONF | YANG | WITH_DEFAULTS), _) => false,
                // Somebody has misspelt the namespace. Without the operation, the node would be created
                // instead of deleted.
                (Some(_), "operation") if allowed => false,
                (Some(_), _) => true,
            };
            if !known {
                let message = match attribute.name {
                    "operation" if allowed => {
                        format!("the attribute operation needs the namespace {NETCONF}")
                    }
                    "inactive" => format!(
                        "{} cannot be inactive: remove the element, or the attribute to make it active",
                        node.name
                    ),
                    name => format!("{} cannot have the attribute {name}", node.name),
                };
                let kind = DataErrorKind::UnknownAttribute {
                    attribute: attribute.name.to_owned(),
                    element: node.name.to_string(),
                };
                return Err(self.attribute_error(id, kind, message));
            }
        }
        if has_tag && (removes(read.operation) || read.operation == EditOperation::None) {
            let message = "the attribute default needs the operation create, merge or replace";
            return Err(self.attribute_error(id, DataErrorKind::InvalidValue, message.to_owned()));
        }
        read.insert = self.placement(id, node, &placement)?.map(Box::new);
        Ok(read)
    }

    fn placement(
        &self,
        id: NodeId,
        node: &SchemaNode,
        placement: &Placement<'_>,
    ) -> Result<Option<Insert>, BoxedDataError> {
        let anchor_name = anchor_name(node).unwrap_or_default();
        let make: fn(Key) -> Insert = match (placement.insert, placement.anchor) {
            (None, None) => return Ok(None),
            (Some("first"), None) => return Ok(Some(Insert::First)),
            (Some("last"), None) => return Ok(Some(Insert::Last)),
            (Some("before"), Some(_)) => Insert::Before,
            (Some("after"), Some(_)) => Insert::After,
            (Some("before" | "after"), None) => {
                let message = format!(
                    "insert of {} before or after an entry needs the attribute {anchor_name}",
                    node.name
                );
                let kind = DataErrorKind::MissingAttribute {
                    attribute: anchor_name.to_owned(),
                    element: node.name.to_string(),
                };
                return Err(self.attribute_error(id, kind, message));
            }
            (None | Some("first" | "last"), Some(_)) => {
                let message = format!(
                    "the attribute {anchor_name} is allowed only if insert is before or after"
                );
                let kind = DataErrorKind::UnknownAttribute {
                    attribute: anchor_name.to_owned(),
                    element: node.name.to_string(),
                };
                return Err(self.attribute_error(id, kind, message));
            }
            (Some(value), _) => return Err(self.bad_value(id, node, "insert", value)),
        };
        let written = placement.anchor.unwrap_or_default();
        match self.anchor(id, node, written) {
            Some(key) => Ok(Some(make(key))),
            None => Err(self.bad_value(id, node, anchor_name, written)),
        }
    }

    /// Returns the key of the entry that the attribute `key` or `value` names. Returns `None` if
    /// the list cannot have such an entry.
    fn anchor(&self, id: NodeId, node: &SchemaNode, written: &str) -> Option<Key> {
        let scope = self.reader.scope();
        match &node.kind {
            NodeKind::LeafList(_) => {
                let value = self.schema.canonical_in_xml(id, written, scope).ok()?;
                Some(self.schema.leaf_list_key(id, &value))
            }
            NodeKind::List(list) => self.list_anchor(id, list, written, scope),
            NodeKind::Container { .. }
            | NodeKind::Leaf(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => None,
        }
    }

    /// Parses the key predicates of an instance-identifier (RFC 7950, 9.13). Each key must be given
    /// once, in any order.
    fn list_anchor(
        &self,
        id: NodeId,
        list: &List,
        written: &str,
        scope: &Scope<'_>,
    ) -> Option<Key> {
        let mut values = vec![None; list.keys.len()];
        let mut rest = trim(written);
        while !rest.is_empty() {
            let (prefix, name, value) = next_predicate(&mut rest)?;
            let at = list.keys.iter().position(|key| {
                // A name without a prefix is accepted, because only keys are allowed here.
                match (prefix.is_empty(), scope.namespace(prefix)) {
                    (true, _) => *self.schema.node(*key).name == *name,
                    (false, Some(namespace)) => is_named(self.schema, *key, namespace, name),
                    (false, None) => {
                        let key = self.schema.node(*key);
                        *key.name == *name
                            && self.schema.module_of_undeclared(prefix) == Some(key.module)
                    }
                }
            })?;
            let canonical = self.schema.canonical_in_xml(*list.keys.get(at)?, value, scope).ok()?;
            if values.get_mut(at)?.replace(canonical).is_some() {
                return None;
            }
        }
        let values: Vec<_> = values.into_iter().collect::<Option<_>>()?;
        Some(self.schema.list_key(id, &values))
    }

    /// Returns the error for an empty element that is to delete an entry of a leaf-list.
    pub(super) fn deletion_without_value(&self, id: NodeId) -> BoxedDataError {
        let message = format!(
            "the value of the {} entry to delete is missing. To delete all entries, name each one, or \
             replace the parent without them",
            self.schema.node(id).name
        );
        let path = self.path().child(id, Selector::None);
        Box::new(DataError::new(DataErrorKind::InvalidValue, message).at(path))
    }

    /// Returns the error for `insert` in an operation that removes all entries.
    pub(super) fn insert_without_entry(&self, id: NodeId) -> BoxedDataError {
        let element = self.schema.node(id).name.to_string();
        let kind = DataErrorKind::BadAttribute { attribute: "insert".to_owned(), element };
        self.attribute_error(
            id,
            kind,
            "insert is not allowed in an operation that removes all entries".to_owned(),
        )
    }

    fn bad_attribute(
        &self,
        id: NodeId,
        node: &SchemaNode,
        attribute: &Attribute<'_>,
    ) -> BoxedDataError {
        self.bad_value(id, node, attribute.name, attribute.value)
    }

    fn bad_value(
        &self,
        id: NodeId,
        node: &SchemaNode,
        attribute: &str,
        value: &str,
    ) -> BoxedDataError {
        let message = format!(
            "\"{value}\" is not a valid value of the attribute {attribute} of {}",
            node.name
        );
        let kind = DataErrorKind::BadAttribute {
            attribute: attribute.to_owned(),
            element: node.name.to_string(),
        };
        self.attribute_error(id, kind, message)
    }

    fn attribute_error(&self, id: NodeId, kind: DataErrorKind, message: String) -> BoxedDataError {
        Box::new(DataError::new(kind, message).at(self.path().child(id, Selector::None)))
    }
}

/// Parses an `operation`. `none` is valid only as a default-operation (RFC 6241, 7.2).
fn operation(value: &str) -> Option<EditOperation> {
    match value {
        "merge" => Some(EditOperation::Merge),
        "replace" => Some(EditOperation::Replace),
        "create" => Some(EditOperation::Create),
        "delete" => Some(EditOperation::Delete),
        "remove" => Some(EditOperation::Remove),
        _ => None,
    }
}

/// Parses an `xs:boolean`.
fn boolean(value: &str) -> Option<bool> {
    match value {
        "true" | "1" => Some(true),
        "false" | "0" => Some(false),
        _ => None,
    }
}

fn order(node: &SchemaNode) -> OrderedBy {
    node.elements().map_or(OrderedBy::System, |elements| elements.order)
}

/// Returns the name of the attribute that names the entry before or after which an entry is
/// inserted. Returns `None` if the node is not ordered by the user.
fn anchor_name(node: &SchemaNode) -> Option<&'static str> {
    let name = if matches!(node.kind, NodeKind::List(_)) { "key" } else { "value" };
    (order(node) == OrderedBy::User).then_some(name)
}

fn has_value(node: &SchemaNode) -> bool {
    matches!(node.kind, NodeKind::Leaf(_) | NodeKind::LeafList(_))
}

/// Removes the next `[prefix:name = 'value']` from the start of `rest`. Returns the prefix, the
/// name and the value. The prefix can be empty.
fn next_predicate<'a>(rest: &mut &'a str) -> Option<(&'a str, &'a str, &'a str)> {
    let (name, after) = rest.strip_prefix('[')?.split_once('=')?;
    let (prefix, name) = match trim(name).split_once(':') {
        Some((prefix, name)) if is_ncname(prefix) => (prefix, name),
        Some(_) => return None,
        None => ("", trim(name)),
    };
    let after = trim(after);
    let quote = after.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let (value, after) = after.strip_prefix(quote)?.split_once(quote)?;
    *rest = trim(trim(after).strip_prefix(']')?);
    is_ncname(name).then_some((prefix, name, value))
}
