//! The JSON type of a union's value that a leafref member accepts.
//!
//! Such a value belongs to the leafref only if its target exists. Otherwise it belongs to a later member
//! (RFC 7950, 9.12), which can have another JSON type (RFC 7951, 6.10).

use super::print::{push_string, push_value};
use crate::yang::schema::{NodeId, Schema, Type, TypeId};
use crate::yang::tree::{ChildRef, Container, Text};
use std::collections::{BTreeMap, BTreeSet};

/// The values to which the leafrefs of a whole configuration can refer.
#[derive(Default)]
pub(crate) struct ReferredValues {
    /// Without it, each target is taken to exist.
    root: Option<Container>,
    by_target: BTreeMap<NodeId, BTreeSet<Text>>,
}

impl ReferredValues {
    pub(crate) fn of(root: &Container) -> Self {
        Self { root: Some(root.clone()), by_target: BTreeMap::new() }
    }

    /// Appends a canonical value of a leaf or leaf-list in the form of its type.
    pub(crate) fn push(&mut self, out: &mut Vec<u8>, schema: &Schema, node: NodeId, value: &str) {
        if self.is_string_without_target(schema, node, value) {
            push_string(out, value);
        } else {
            push_value(out, schema, node, value);
        }
    }

    fn is_string_without_target(&mut self, schema: &Schema, node: NodeId, value: &str) -> bool {
        let facts = schema.type_of(node).map(|id| schema.type_facts(id));
        let (Some(root), Some(Type::Union(members))) = (&self.root, facts) else { return false };
        let accepts = |id: &&TypeId| schema.is_value(node, **id, value);
        let mut accepting = members.iter().filter(accepts).map(|id| schema.type_facts(*id));

        let Some(Type::Leafref { path, require_instance: true, .. }) = accepting.next() else {
            return false;
        };
        let (Some(Type::String { .. } | Type::Enumeration(_)), Some(target)) =
            (accepting.next(), target_of(schema, node, path))
        else {
            return false;
        };

        let values = self.by_target.entry(target).or_insert_with(|| {
            let mut values = BTreeSet::new();
            collect(root, &schema.path_to(Some(target)), &mut values);
            values
        });
        !values.contains(value)
    }
}

/// Returns the node that the path of a leafref in `leaf` names. Its predicates are ignored.
fn target_of(schema: &Schema, leaf: NodeId, path: &str) -> Option<NodeId> {
    let outside_predicates: String = path.split(['[', ']']).step_by(2).collect();
    let mut at = (!path.trim_start().starts_with('/')).then_some(leaf);
    for step in outside_predicates.split('/').map(str::trim).filter(|step| !step.is_empty()) {
        at = match step.rsplit(':').next()? {
            ".." => schema.node(at?).parent,
            name => match schema.children_named(at, name) {
                [only] => Some(*only),
                _ => return None,
            },
        };
    }
    at
}

/// Adds the values of all instances at a schema path. The recursion is as deep as the schema.
fn collect(data: &Container, path: &[NodeId], values: &mut BTreeSet<Text>) {
    let Some((node, rest)) = path.split_first() else { return };
    match data.get(*node) {
        Some(ChildRef::Leaf(value)) => drop(values.insert(Text::new(value))),
        Some(ChildRef::LeafList(list)) => {
            values.extend(list.iter().map(|(_, value)| Text::new(value)))
        }
        Some(ChildRef::Container(inner)) => collect(inner, rest, values),
        Some(ChildRef::List(list)) => {
            list.iter().for_each(|(_, entry)| collect(entry, rest, values))
        }
        Some(ChildRef::Any(_)) | None => {}
    }
}
