//! The explicit data of a request: those that it contains, as far as they depend on a `when` expression.
//!
//! If a request contains a node whose `when` is false, this is an `unknown-element` error (RFC
//! 7950, 8.3.1 and 8.3.2), even if the node existed before. Other existing nodes whose `when`
//! becomes false are removed (8.2). Both are decided on the result of the request, so the request
//! can contain a condition and the nodes that depend on it in any order.
//!
//! - An edit-config contains each node that it merges, replaces or creates, even if the node had
//!   the same value before. A non-presence container counts only together with its content.
//! - With the default operation `replace`, and with inline content of copy-config and validate, a
//!   request contains everything.
//! - A commit, copy-config or validate of the candidate contains the data of all edits of the
//!   candidate, except those that later edits deleted. The constraints are enforced on this
//!   request, not on each edit (8.3.3).

use super::{DefaultOperation, Edit, EditEntry, EditItem, EditNode, EditOperation, EditValue};
use crate::base::limits::MEMORY_OF_NODE;
use crate::base::memory::growth::{self, NoMemory};
use crate::datastore::apply::choices::{cases, exclude_each_other};
use crate::datastore::apply::operation::sets_data;
use crate::yang::build::order;
use crate::yang::schema::{NodeKind, Schema};
use crate::yang::tree::{
    Child, Container, KeyPath, LeafListEntries, ListEntries, Seed, Text, Tree,
};
use crate::yang::validate::rules::ValidationRules;
use std::sync::Arc;

/// The data that one request contains, or that all edits of a candidate contain together.
#[derive(Debug, Clone)]
pub enum ExplicitData {
    /// All data that exist after the request.
    Everything,
    /// The nodes of this tree, which has no values. Nodes without a `when` on them, above them or
    /// below them are left out.
    ///
    /// Invariant: all these nodes exist in the datastore after the edit.
    Nodes(Tree),
}

impl ExplicitData {
    /// Returns the value for a request without data. `seed` is the seed of the datastore.
    pub fn empty(seed: Seed) -> Self {
        Self::Nodes(Tree::empty(seed))
    }

    /// Returns whether the request contains the node at `path` or a node below it.
    pub fn has(&self, path: &KeyPath) -> bool {
        match self {
            Self::Everything => true,
            Self::Nodes(tree) => tree.has(path),
        }
    }

    /// Adds the data that `edit` contains, and removes those that it deletes.
    ///
    /// # Errors
    /// Memory is short. Only a part of the data was added then.
    pub fn add(&mut self, schema: &Schema, edit: &Edit) -> Result<(), NoMemory> {
        if edit.default_operation == DefaultOperation::Replace {
            *self = Self::Everything;
        }
        if let Self::Nodes(tree) = self {
            let collector = ExplicitCollector {
                schema,
                rules: ValidationRules::for_schema(schema),
                seed: tree.seed,
            };
            collector.children(&mut tree.root, &edit.nodes, false);
        }
        growth::take(0)
    }
}

/// Collects the data of an edit. The recursion is as deep as the schema.
struct ExplicitCollector<'a> {
    schema: &'a Schema,
    rules: &'a ValidationRules,
    seed: Seed,
}

impl ExplicitCollector<'_> {
    /// Adds the data of `edits`. `has_when` states whether the parent of the edited nodes or one of
    /// its ancestors has a `when`.
    fn children(&self, content: &mut Container, edits: &[EditNode], has_when: bool) {
        for edit in edits {
            let Some(node) = self.schema.node_checked(edit.node) else { continue };
            let has_when = has_when || !node.whens.is_empty();
            if !has_when && !self.rules.has_when_below(edit.node) {
                continue;
            }
            if growth::take(MEMORY_OF_NODE).is_err() {
                return;
            }

            let old = content.remove(edit.node);
            let Some(child) = self.child(old, &edit.opened(), has_when) else { continue };
            let own_cases = cases(self.schema, edit.node);
            if !own_cases.is_empty() {
                // The data of the other cases are removed (RFC 7950, 7.9).
                let excluded = |other| exclude_each_other(own_cases, cases(self.schema, other));
                let others: Vec<_> = content
                    .iter()
                    .map(|(other, _)| other)
                    .filter(|other| excluded(*other))
                    .collect();
                for other in others {
                    content.remove(other);
                }
            }
            content.set(edit.node, child);
        }
    }

    /// Returns the explicit data of a child after `edit`. `old` are its explicit data before.
    fn child(&self, old: Option<Child>, edit: &EditNode, has_when: bool) -> Option<Child> {
        match &edit.value {
            EditValue::Container(children) => {
                let kind = self.schema.node_checked(edit.node).map(|node| &node.kind);
                let is_presence = matches!(kind, Some(NodeKind::Container { presence: true }));
                let old = match old {
                    Some(Child::Container(old)) if keeps(edit.operation) => Some(old),
                    Some(_) | None => None,
                };
                let is_itself = is_presence && (old.is_some() || sets_data(edit.operation));
                let mut content = old.unwrap_or_default();
                self.children(&mut content, children, has_when);
                (is_itself || !content.is_empty()).then_some(Child::Container(content))
            }
            EditValue::Entry(entry) => {
                let list = match old {
                    Some(Child::List(list)) => list,
                    Some(_) | None => ListEntries::new(order(self.schema, edit.node), self.seed),
                };
                self.entry(list, edit.operation, entry, has_when)
            }
            EditValue::Item(item) => {
                let items = match old {
                    Some(Child::LeafList(items)) => items,
                    Some(_) | None => {
                        LeafListEntries::new(order(self.schema, edit.node), self.seed)
                    }
                };
                put_item(items, edit.operation, item)
            }
            EditValue::Leaf(_) | EditValue::Any(_) | EditValue::Absent => match edit.operation {
                EditOperation::None => old,
                EditOperation::Delete | EditOperation::Remove => None,
                EditOperation::Merge | EditOperation::Replace | EditOperation::Create => {
                    let is_leaf = matches!(edit.value, EditValue::Leaf(_));
                    Some(if is_leaf {
                        Child::Leaf(Text::default())
                    } else {
                        Child::Any(Arc::from(""))
                    })
                }
            },
        }
    }

    /// Updates a list entry. Its key leafs are among its children, so they are explicit if the entry
    /// itself is.
    fn entry(
        &self,
        mut list: ListEntries,
        operation: EditOperation,
        entry: &EditEntry,
        has_when: bool,
    ) -> Option<Child> {
        // The entry keeps its place, so that the log needs no move for it.
        let old = list.get(entry.key()).filter(|_| keeps(operation)).cloned();
        let mut content = old.unwrap_or_default();
        self.children(&mut content, entry.children(), has_when);
        if content.is_empty() {
            list.remove(entry.key());
        } else {
            list.insert(entry.key().clone(), content);
        }
        (!list.is_empty()).then_some(Child::List(list))
    }
}

fn put_item(
    mut items: LeafListEntries,
    operation: EditOperation,
    item: &EditItem,
) -> Option<Child> {
    if sets_data(operation) {
        items.insert(item.key.clone(), Text::default());
    } else if operation != EditOperation::None {
        items.remove(&item.key);
    }
    (!items.is_empty()).then_some(Child::LeafList(items))
}

/// Returns whether earlier explicit data of a node remain after the operation.
fn keeps(operation: EditOperation) -> bool {
    matches!(operation, EditOperation::Merge | EditOperation::None)
}
