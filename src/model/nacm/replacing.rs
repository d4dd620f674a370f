//! Rewrites a replacement so that it keeps the data that its user cannot read.
//!
//! A replaced node that can have hidden data is merged instead, and the readable data that the request
//! lacks are removed by name. The result is an ordinary edit, which names no hidden data.

#[cfg(test)]
mod tests;

use super::cursor::key_values;
use super::rights::Rights;
use crate::base::limits::{FOOTPRINT_ROOTS_MAX, MEMORY_OF_NODE};
use crate::base::memory::growth;
use crate::base::steps::{Steps, Stopped};
use crate::datastore::apply::new_values::with_final_values;
use crate::datastore::apply::operation::sets_data;
use crate::datastore::edit::{
    DefaultOperation, Edit, EditEntry, EditItem, EditNode, EditOperation, EditValue, EntryPacker,
    Insert,
};
use crate::yang::build::order;
use crate::yang::error::DataError;
use crate::yang::schema::{NodeId, OrderedBy, Schema};
use crate::yang::tree::{
    ChildRef, ContainerRef, InsertPosition, Key, KeyPath, LeafListEntries, Seed, Text, Tree, kept,
};
use std::collections::{BTreeMap, BTreeSet};

/// An edit that has the effect of a replacement on the readable data, and keeps the others.
#[derive(Debug)]
pub struct NarrowedEdit {
    pub edit: Edit,
    /// The subtrees from which the edit was computed. It is right as long as they do not change.
    pub roots: Vec<KeyPath>,
}

/// The recursion of its methods is as deep as the schema.
struct Rewriter<'a> {
    rights: &'a Rights,
    schema: &'a Schema,
    /// The current node, or `None` inside one of `roots`.
    path: Option<KeyPath>,
    roots: Vec<KeyPath>,
}

impl Rights {
    /// Returns whether an edit replaces a node that can have hidden data. It looks at no stored data.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn replaces_hidden(&self, edit: &Edit, steps: &Steps<'_>) -> Result<bool, Stopped> {
        if edit.default_operation == DefaultOperation::Replace {
            return Ok(!self.may_read_everything());
        }
        self.replaces_any_hidden(&edit.nodes, steps)
    }

    /// The recursion is as deep as the schema.
    fn replaces_any_hidden(&self, edits: &[EditNode], steps: &Steps<'_>) -> Result<bool, Stopped> {
        for edit in edits {
            steps.take(1)?;
            if !self.may_hide_below(edit) {
                continue;
            }

            // Such an entry has the same operation in all of its nodes.
            let is_plain =
                matches!(&edit.value, EditValue::Entry(entry) if entry.packed().is_some());
            if edit.operation == EditOperation::Replace
                || !is_plain && self.replaces_any_hidden(edit.opened().children(), steps)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether this container or entry can have hidden data before and after the edit.
    fn may_hide_below(&self, edit: &EditNode) -> bool {
        use EditOperation::{Merge, None, Replace};

        matches!(edit.value, EditValue::Container(_) | EditValue::Entry(_))
            && matches!(edit.operation, Merge | Replace | None)
            && !self.reads_all_of(edit.node)
    }

    fn reads_all_of(&self, node: NodeId) -> bool {
        self.may_read_all_of(node) == Some(true)
    }

    /// Returns the edit that keeps each hidden node whose parent remains. `visible` is the readable
    /// part of the datastore.
    ///
    /// # Errors
    /// The edit has a value that is not allowed, or memory is short.
    pub fn narrowed(&self, edit: &Edit, visible: &Tree) -> Result<NarrowedEdit, DataError> {
        // A key must have its stored spelling, or its entry would count as left out.
        let edit = with_final_values(&self.schema, visible, edit)?;
        let replaces_all = edit.default_operation == DefaultOperation::Replace;

        let mut rewriter = Rewriter {
            rights: self,
            schema: &self.schema,
            path: (!replaces_all).then(KeyPath::default),
            roots: if replaces_all { self.consulted_tops(&edit) } else { Vec::new() },
        };
        let nodes = rewriter.siblings(&edit.nodes, Some(visible.root.as_ref()), replaces_all)?;

        let mut roots = rewriter.roots;
        if roots.len() > FOOTPRINT_ROOTS_MAX {
            roots = common_roots(&roots);
        }
        let default_operation =
            if replaces_all { DefaultOperation::Merge } else { edit.default_operation };
        Ok(NarrowedEdit { edit: Edit { default_operation, nodes }, roots })
    }

    /// Returns the top-level nodes whose content decides how a replacement of everything is rewritten.
    fn consulted_tops(&self, edit: &Edit) -> Vec<KeyPath> {
        let single = edit.nodes.iter().filter(|top| top.key().is_none());
        let replaced: BTreeSet<_> = single.map(|top| top.node).collect();
        let is_consulted = |top: &NodeId| match self.may_read_all_of(*top) {
            _ if !self.schema.node(*top).config => false,
            Some(is_readable) => is_readable && !replaced.contains(top),
            None => true,
        };

        let tops = self.schema.top.iter().copied().filter(is_consulted);
        tops.map(|top| KeyPath(vec![(top, None)])).collect()
    }
}

/// Returns few subtrees that contain all of `roots`.
fn common_roots(roots: &[KeyPath]) -> Vec<KeyPath> {
    let tops: BTreeSet<_> = roots.iter().filter_map(|root| Some(root.0.first()?.0)).collect();
    if tops.len() > FOOTPRINT_ROOTS_MAX {
        return vec![KeyPath::default()];
    }
    tops.into_iter().map(|top| KeyPath(vec![(top, None)])).collect()
}

impl Rewriter<'_> {
    /// Rewrites the children of a node, whose readable content is `visible`.
    fn siblings(
        &mut self,
        edits: &[EditNode],
        visible: Option<ContainerRef<'_>>,
        is_replaced: bool,
    ) -> Result<Vec<EditNode>, DataError> {
        let packer = EntryPacker::new(self.schema);
        let mut rewritten = Vec::new();
        let mut ordered: BTreeMap<NodeId, Vec<&EditNode>> = BTreeMap::new();
        for edit in edits {
            let is_placed = is_replaced && edit.key().is_some() && sets_data(edit.operation);
            if is_placed && order(self.schema, edit.node) == OrderedBy::User {
                ordered.entry(edit.node).or_default().push(edit);
            } else {
                packer.push(&mut rewritten, self.node(edit, visible)?);
            }
        }

        if let Some(visible) = visible.filter(|_| is_replaced) {
            for removal in self.removals(edits, visible)? {
                packer.push(&mut rewritten, removal);
            }
        }

        for (list, entries) in ordered {
            let stored = visible.and_then(|parent| parent.get(list));
            for (edit, insert) in with_positions(&entries, stored) {
                let mut entry = self.node(edit, visible)?;
                set_insert(&mut entry, insert);
                packer.push(&mut rewritten, entry);
            }
        }
        Ok(rewritten)
    }

    fn node(
        &mut self,
        edit: &EditNode,
        parent: Option<ContainerRef<'_>>,
    ) -> Result<EditNode, DataError> {
        growth::take(MEMORY_OF_NODE)?;
        let is_replaced = edit.operation == EditOperation::Replace;
        let operation = if is_replaced { EditOperation::Merge } else { edit.operation };

        if !self.rights.may_hide_below(edit) {
            // For a value, both mean the same, and an entry with one operation takes less memory.
            let is_value = matches!(edit.value, EditValue::Leaf(_) | EditValue::Item(_));
            return Ok(EditNode {
                operation: if is_value { operation } else { edit.operation },
                ..edit.clone()
            });
        }

        let visible = parent.and_then(|parent| match edit.key() {
            Some(key) => parent.list(edit.node)?.get(key),
            None => parent.container(edit.node),
        });
        let outside = self.path.take();
        self.path = outside.as_ref().map(|path| path.child(edit.node, edit.key()));
        if is_replaced {
            self.roots.extend(self.path.take());
        }

        let mut rewritten = edit.opened().into_owned();
        let children = self.siblings(rewritten.children(), visible, is_replaced)?.into();
        self.path = outside;

        match &mut rewritten.value {
            EditValue::Entry(entry) => *entry.children_mut() = children,
            value => *value = EditValue::Container(children),
        }
        Ok(EditNode { operation, ..rewritten })
    }

    /// Returns the edits that remove the data of `visible` which `edits` do not name.
    fn removals(
        &self,
        edits: &[EditNode],
        visible: ContainerRef<'_>,
    ) -> Result<Vec<EditNode>, DataError> {
        let named: BTreeSet<_> = edits.iter().map(|edit| (edit.node, edit.key())).collect();
        let mut removals = Vec::new();

        for (node, child) in visible.iter() {
            let info = self.schema.node(node);
            if info.is_key() || named.contains(&(node, None)) {
                continue;
            }

            let mut add = |operation, value| {
                removals.push(EditNode { node, operation, value });
                growth::take(MEMORY_OF_NODE)
            };
            let is_left_out = |key: &Key| !named.contains(&(node, Some(key)));
            match child {
                // Such a container has no meaning of its own, so it remains as the parent of hidden data.
                ChildRef::Container(inner)
                    if info.is_non_presence_container() && !self.rights.reads_all_of(node) =>
                {
                    let children = self.removals(&[], inner)?.into();
                    add(EditOperation::None, EditValue::Container(children))?;
                }
                ChildRef::Container(_) => {
                    add(EditOperation::Remove, EditValue::Container(Box::default()))?;
                }
                ChildRef::Leaf(_) | ChildRef::Any(_) => {
                    add(EditOperation::Remove, EditValue::Absent)?
                }
                ChildRef::List(list) => {
                    for (key, entry) in list.iter().filter(|(key, _)| is_left_out(key)) {
                        add(EditOperation::Remove, self.removed_entry(node, key, entry))?;
                    }
                }
                ChildRef::LeafList(list) => {
                    for (key, value) in list.iter().filter(|(key, _)| is_left_out(key)) {
                        let item = EditItem { key: key.clone(), value: value.into(), insert: None };
                        add(EditOperation::Remove, EditValue::Item(Box::new(item)))?;
                    }
                }
            }
        }
        Ok(removals)
    }

    fn removed_entry(&self, list: NodeId, key: &Key, entry: ContainerRef<'_>) -> EditValue {
        let values: Box<[Text]> = key_values(self.schema, list, entry).map(Text::new).collect();
        let key_leaf = |(node, value): (&NodeId, &Text)| EditNode {
            node: *node,
            operation: EditOperation::Remove,
            value: EditValue::Leaf(value.clone()),
        };

        let children = self.schema.keys(list).iter().zip(&values).map(key_leaf).collect();
        EditValue::Entry(EditEntry::new(key.clone(), values, children, None))
    }
}

/// Returns the entries of a user-ordered list, with the positions that turn `stored` into their order.
/// As few as possible move, so hidden entries keep their neighbours.
fn with_positions<'e>(
    entries: &[&'e EditNode],
    stored: Option<ChildRef<'_>>,
) -> Vec<(&'e EditNode, Option<Insert>)> {
    let Some(wanted) = in_final_order(entries) else {
        // The datastore decides about a position relative to an entry that the request lacks.
        return entries.iter().map(|entry| (*entry, entry.insert().cloned())).collect();
    };

    let positions: BTreeMap<&Key, usize> = match stored {
        Some(ChildRef::List(list)) => list.iter().map(|(key, _)| key).zip(0..).collect(),
        Some(ChildRef::LeafList(list)) => list.iter().map(|(key, _)| key).zip(0..).collect(),
        _ => BTreeMap::new(),
    };
    let existing = || wanted.iter().filter_map(|(key, _)| Some((*key, *positions.get(key)?)));
    let weighted = Vec::from_iter(existing().map(|(_, position)| (position, 1)));
    let stays = existing().zip(kept(&weighted)).filter(|(_, stays)| *stays);
    let staying = Vec::from_iter(stays.map(|((key, _), _)| key));
    let first_staying = staying.first().copied();
    let staying = BTreeSet::from_iter(staying);

    // New entries at the end get their places by the order of their creation.
    let last_existing = wanted.iter().rposition(|(key, _)| positions.contains_key(key));
    let mut previous: Option<&Key> = None;
    let mut placed = Vec::with_capacity(wanted.len());
    for (at, (key, entry)) in wanted.iter().copied().enumerate() {
        let insert = match previous.replace(key) {
            _ if staying.contains(key) || Some(at) > last_existing => None,
            Some(previous) => Some(Insert::After(previous.clone())),
            None => first_staying.cloned().map(Insert::Before),
        };
        placed.push((entry, insert));
    }
    placed
}

/// Returns the entries in the order that they would have in an empty list. Fails if one is to stand
/// relative to an entry that is not there.
fn in_final_order<'e>(entries: &[&'e EditNode]) -> Option<Vec<(&'e Key, &'e EditNode)>> {
    let mut list = LeafListEntries::new(OrderedBy::User, Seed::default());
    let mut by_key = BTreeMap::new();
    for entry in entries {
        let key = entry.key()?;
        let position = match entry.insert() {
            None | Some(Insert::Last) => InsertPosition::Last,
            Some(Insert::First) => InsertPosition::First,
            Some(Insert::Before(anchor)) => InsertPosition::Before(anchor),
            Some(Insert::After(anchor)) => InsertPosition::After(anchor),
        };
        list.insert_at(key.clone(), Text::default(), position).then_some(())?;
        by_key.insert(key, (key, *entry));
    }

    list.iter().map(|(key, _)| by_key.get(key).copied()).collect()
}

fn set_insert(edit: &mut EditNode, insert: Option<Insert>) {
    // A packed entry has no position, and must not be unpacked in vain.
    if edit.insert() == insert.as_ref() {
        return;
    }

    match &mut edit.value {
        EditValue::Entry(entry) => *entry.insert_mut() = insert.map(Box::new),
        EditValue::Item(item) => item.insert = insert.map(Box::new),
        EditValue::Container(_) | EditValue::Leaf(_) | EditValue::Absent | EditValue::Any(_) => {}
    }
}
