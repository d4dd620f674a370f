//! Checks the rights for a change (RFC 8341, 3.2.5 to 3.2.8).
//!
//! `check_change` compares the data before and after it. But the answer to an edit would then reveal
//! whether hidden data exist, or have the value in the edit. So `check_edit` comes first.

use super::cursor::{RuleCursor, key_values};
use super::rights::Rights;
use super::rule::Access;
use crate::base::steps::{Steps, Stopped};
use crate::datastore::apply::choices::exclude_each_other;
use crate::datastore::edit::{Edit, EditNode, EditOperation, EditValue, Insert};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{
    ChildRef, ContainerRef, Diff, DiffBase, EntriesChange, EntriesRef, EntryChange, Key,
    NodeChange, Placed, Text, Tree, TreeValue,
};
use std::collections::BTreeSet;

/// A change that the user may not make.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteDenied {
    /// The denied node, one of its ancestors, or else the first node of the edit. The user has named it, or may read it.
    pub path: InstancePath,
}

impl Rights {
    /// Checks what an edit requests, before it is applied to `data`: `create` and `delete` need their
    /// rights even if they would fail, and hidden nodes need them even if they do not change.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn check_edit(
        &self,
        data: &Tree,
        edit: &Edit,
        steps: &Steps<'_>,
    ) -> Result<Result<(), WriteDenied>, Stopped> {
        let mut check = WriteCheck::new(self, steps);
        match check.requested(&edit.nodes, Some(data.root.as_ref()), false) {
            Ok(()) => Ok(Ok(())),
            Err(WriteStop::Stopped) => Err(Stopped),
            Err(WriteStop::Denied) => Ok(Err(WriteDenied { path: check.path })),
        }
    }

    /// Checks all differences between two trees. `edit` is the request that has caused them, if any.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn check_change(
        &self,
        before: &DiffBase<'_>,
        after: &Tree,
        edit: Option<&Edit>,
        steps: &Steps<'_>,
    ) -> Result<Result<(), WriteDenied>, Stopped> {
        let mut check = WriteCheck::new(self, steps);
        let (old, new) = (&before.root, &after.root);
        let needs_no_diff = |(node, _): (NodeId, ChildRef<'_>)| {
            let both = old.container(node).zip(new.container(node));
            both.is_some_and(|(old, new)| old.same(new)) || check.may_write_all(node)
        };
        if old.iter().chain(new.iter()).all(needs_no_diff) {
            return Ok(Ok(()));
        }
        let diff = before.diff_to(after, steps)?;
        match check.changes(old.as_ref(), new.as_ref(), &diff) {
            Ok(()) => Ok(Ok(())),
            Err(WriteStop::Stopped) => Err(Stopped),
            Err(WriteStop::Denied) => {
                let mut path = check.path;
                let named = edit.map(|edit| named_steps(&edit.nodes, &path.0));
                path.0.truncate(named.unwrap_or_else(|| self.readable_steps(&path)));

                // A replacement of everything also deletes nodes that it does not name.
                if let Some(sent) =
                    edit.and_then(|it| it.nodes.first()).filter(|_| path.0.is_empty())
                {
                    path = path.child(sent.node, sent.selector());
                }
                Ok(Err(WriteDenied { path }))
            }
        }
    }
}

/// Returns the number of steps of a path that an edit contains.
fn named_steps(nodes: &[EditNode], path: &[InstanceStep]) -> usize {
    let Some((step, below)) = path.split_first() else { return 0 };
    let named = nodes.iter().filter(|it| it.node == step.node && it.selector() == step.selector);
    named.map(|node| named_steps(node.children(), below) + 1).max().unwrap_or(0)
}

/// The reason why a check ends early.
enum WriteStop {
    Denied,
    Stopped,
}

impl From<Stopped> for WriteStop {
    fn from(Stopped: Stopped) -> Self {
        Self::Stopped
    }
}

/// A walk through a change. The recursion is as deep as the schema.
struct WriteCheck<'a> {
    schema: &'a Schema,
    cursor: RuleCursor<'a>,
    /// The current node. After an error, this is the denied node.
    path: InstancePath,
    steps: &'a Steps<'a>,
}

impl<'a> WriteCheck<'a> {
    fn new(rights: &'a Rights, steps: &'a Steps<'a>) -> Self {
        Self {
            schema: &rights.schema,
            cursor: RuleCursor::top(rights),
            path: InstancePath::default(),
            steps,
        }
    }

    fn may_write_all(&self, node: NodeId) -> bool {
        Access::WRITES.iter().all(|access| self.cursor.uniform(*access, node) == Some(true))
    }

    /// Returns whether all writes are permitted in the instance that was entered.
    fn may_write_instance(&self, node: NodeId) -> bool {
        Access::WRITES
            .iter()
            .all(|access| self.cursor.uniform_in_entry(*access, node) == Some(true))
    }

    fn need(&self, access: Access, node: NodeId) -> Result<(), WriteStop> {
        if self.cursor.may(access, node) { Ok(()) } else { Err(WriteStop::Denied) }
    }

    /// Runs a check at an instance of a child.
    fn at<T>(
        &mut self,
        node: NodeId,
        selector: Selector,
        check: impl FnOnce(&mut Self) -> Result<T, WriteStop>,
    ) -> Result<T, WriteStop> {
        self.steps.take(4)?;
        let outside = self.cursor.enter_selected(node, &selector);
        self.path.0.push(InstanceStep { node, selector });
        let result = check(self)?;
        self.path.0.pop();
        self.cursor.leave(outside);
        Ok(result)
    }

    /// Checks the nodes of an edit in schema order. `data` is the content of their parent.
    fn requested(
        &mut self,
        edits: &[EditNode],
        data: Option<ContainerRef<'_>>,
        is_hidden: bool,
    ) -> Result<(), WriteStop> {
        let is_open = |edit: &&EditNode| {
            !self.schema.node(edit.node).is_key() && !self.may_write_all(edit.node)
        };
        let mut edits: Vec<&EditNode> = edits.iter().filter(is_open).collect();
        edits.sort_by_key(|edit| edit.node);
        let mut named = BTreeSet::new();
        if edits.iter().any(|edit| edit.insert().is_some()) {
            named.extend(edits.iter().filter_map(|edit| Some((edit.node, edit.key()?))));
        }
        edits.into_iter().try_for_each(|edit| {
            let is_guess = self.has_unknown_anchor(edit, data, is_hidden, &named);
            self.at(edit.node, edit.selector(), |this| {
                if is_guess { Err(WriteStop::Denied) } else { this.request(edit, data, is_hidden) }
            })
        })
    }

    /// Returns whether `insert` refers to an entry that is hidden, or that is missing in a list that
    /// can have hidden entries. `named` are the entries in the request.
    fn has_unknown_anchor(
        &mut self,
        edit: &EditNode,
        parent: Option<ContainerRef<'_>>,
        is_hidden: bool,
        named: &BTreeSet<(NodeId, &Key)>,
    ) -> bool {
        let Some(Insert::Before(key) | Insert::After(key)) = edit.insert() else { return false };
        let list = edit.node;
        let selector = parent.and_then(|parent| match parent.list(list) {
            Some(entries) => Some(keys_of(self.schema, list, entries.get(key)?)),
            None => Some(Selector::Value(parent.leaf_list(list)?.get(key)?.into())),
        });
        let may_be_hidden = selector.is_none()
            && self.cursor.has_entry_rules(list)
            && self.cursor.uniform(Access::Read, list) != Some(true);
        let outside = self.cursor.enter_selected(list, &selector.unwrap_or(Selector::None));
        let is_readable =
            !is_hidden && !self.cursor.hides(list) && self.cursor.may(Access::Read, list);
        self.cursor.leave(outside);
        (may_be_hidden || !is_readable) && !named.contains(&(list, key))
    }

    fn request(
        &mut self,
        edit: &EditNode,
        parent: Option<ContainerRef<'_>>,
        is_hidden: bool,
    ) -> Result<(), WriteStop> {
        let node = edit.node;
        if self.may_write_instance(node) {
            return Ok(());
        }
        let data = parent.and_then(|parent| match edit.key() {
            Some(key) => parent.list(node)?.get(key),
            None => parent.container(node),
        });
        let is_unknown =
            is_hidden || self.cursor.hides(node) || !self.cursor.may(Access::Read, node);
        let is_implied = self.schema.node(node).is_non_presence_container();
        // An entry that only `read-default` denies is as unknown as a missing one, unless it is shown
        // for its content.
        let is_hidden = is_hidden
            || self.cursor.hides(node)
            || is_unknown
                && !is_implied
                && !data.map_or(Ok(false), |data| self.shows_instance(node, data))?;
        let edit = edit.opened();
        let is_last = edit.children().iter().all(|child| self.schema.node(child.node).is_key());
        let never = |access: Access| self.cursor.uniform_in_entry(access, node) == Some(false);
        let has_value = matches!(edit.value, EditValue::Leaf(_) | EditValue::Any(_));
        let is_update = has_value && parent.is_some_and(|parent| parent.get(node).is_some());
        let needed = match edit.operation {
            // The container has no meaning of its own, so the rights on its content count.
            EditOperation::Delete | EditOperation::Remove if is_implied => {
                (is_unknown && never(Access::Delete)).then_some(Access::Delete)
            }
            EditOperation::Create if is_implied && is_last => {
                let has_hidden = is_hidden || self.cursor.uniform(Access::Read, node) != Some(true);
                has_hidden.then_some(Access::Create)
            }
            _ if is_implied => (is_unknown && is_last && Access::WRITES.into_iter().all(never))
                .then_some(Access::Create),
            EditOperation::Create => Some(Access::Create),
            EditOperation::Delete => Some(Access::Delete),
            EditOperation::Remove => is_unknown.then_some(Access::Delete),
            EditOperation::Merge | EditOperation::Replace | EditOperation::None => {
                let is_final = is_last || is_hidden && Access::WRITES.into_iter().all(never);
                (is_unknown && is_final).then_some(if is_update {
                    Access::Update
                } else {
                    Access::Create
                })
            }
        };
        needed.map_or(Ok(()), |access| self.need(access, node))?;
        let is_item = |(parent, key): (ContainerRef<'_>, _)| {
            parent.leaf_list(node).is_some_and(|list| list.get(key).is_some())
        };
        if edit.insert().is_some()
            && (data.is_some() || parent.zip(edit.key()).is_some_and(is_item))
        {
            self.need(Access::Update, node)?;
        }
        self.requested(edit.children(), data, is_hidden)
    }

    /// Returns whether a read shows this container or list entry.
    fn shows_instance(&mut self, node: NodeId, data: ContainerRef<'_>) -> Result<bool, WriteStop> {
        if self.cursor.hides(node) {
            return Ok(false);
        }
        let is_implied = self.schema.node(node).is_non_presence_container();
        Ok(!is_implied && self.cursor.may(Access::Read, node)
            || any(data.iter(), |(child, data)| self.shows(child, data))?)
    }

    /// Returns whether a read shows any instance of a child.
    fn shows(&mut self, node: NodeId, data: ChildRef<'_>) -> Result<bool, WriteStop> {
        if let Some(shows_all) = self.cursor.uniform(Access::Read, node) {
            return Ok(shows_all);
        }
        let may_read = |this: &mut Self| Ok(this.cursor.may(Access::Read, node));
        match data {
            ChildRef::Leaf(_) | ChildRef::Any(_) => may_read(self),
            ChildRef::Container(data) => self.shows_instance(node, data),
            ChildRef::List(list) => any(list.iter(), |(_, entry)| {
                self.at(node, keys_of(self.schema, node, entry), |this| {
                    this.shows_instance(node, entry)
                })
            }),
            ChildRef::LeafList(list) => any(list.iter(), |(_, value)| {
                self.at(node, Selector::Value(value.into()), may_read)
            }),
        }
    }

    fn changes(
        &mut self,
        old: ContainerRef<'_>,
        new: ContainerRef<'_>,
        diff: &Diff,
    ) -> Result<(), WriteStop> {
        let schema = self.schema;
        for (node, change) in &diff.changes {
            // Data of a new case replace those of the other cases as a side effect (RFC 8341, 3.2.5).
            let replaces = |(other, _): &(NodeId, NodeChange)| {
                exclude_each_other(&schema.node(*node).cases, &schema.node(*other).cases)
                    && old.get(*other).is_none()
            };
            match (old.get(*node), new.get(*node)) {
                _ if self.may_write_all(*node) => {}
                (Some(old), Some(new)) => self.change(*node, old, new, change)?,
                (None, Some(new)) => self.subtree(Access::Create, *node, new)?,
                (Some(_), None) if diff.changes.iter().any(replaces) => {}
                (Some(old), None) => self.subtree(Access::Delete, *node, old)?,
                (None, None) => {}
            }
        }
        Ok(())
    }

    /// Checks the change of a child that exists before and after it.
    fn change(
        &mut self,
        node: NodeId,
        old: ChildRef<'_>,
        new: ChildRef<'_>,
        change: &NodeChange,
    ) -> Result<(), WriteStop> {
        let schema = self.schema;
        match (old, new, change) {
            (
                ChildRef::Container(old),
                ChildRef::Container(new),
                NodeChange::Container { inner, .. },
            ) => self.at(node, Selector::None, |this| this.changes(old, new, inner)),
            (
                ChildRef::List(old),
                ChildRef::List(new),
                NodeChange::List(EntriesChange::Changed { entries, placed }),
            ) => {
                for (key, change) in entries {
                    match (old.get(key), new.get(key), change) {
                        (Some(old), Some(new), EntryChange::Changed(inner)) => {
                            self.at(node, keys_of(schema, node, new), |this| {
                                if this.may_write_instance(node) {
                                    Ok(())
                                } else {
                                    this.changes(old, new, inner)
                                }
                            })?;
                        }
                        (_, Some(new), _) => self.entry(Access::Create, node, new)?,
                        (Some(old), None, _) => self.entry(Access::Delete, node, old)?,
                        (None, None, _) => {}
                    }
                }
                self.order(node, [old, new], placed, |entry| keys_of(schema, node, entry))
            }
            (
                ChildRef::LeafList(old),
                ChildRef::LeafList(new),
                NodeChange::LeafList(EntriesChange::Changed { entries, placed }),
            ) => {
                for (key, _) in entries {
                    old.get(key).map_or(Ok(()), |value| self.value(Access::Delete, node, value))?;
                    new.get(key).map_or(Ok(()), |value| self.value(Access::Create, node, value))?;
                }
                self.order(node, [old, new], placed, |value| Selector::Value(value.into()))
            }
            (_, new, _) => self.subtree(Access::Update, node, new),
        }
    }

    /// Checks a new order of entries. It does not show which entries were moved. So it is permitted if
    /// the entries that the user may not update keep their order among each other.
    fn order<V: TreeValue>(
        &mut self,
        list: NodeId,
        [old, new]: [EntriesRef<'_, V>; 2],
        placed: &[Placed],
        selector: impl Fn(V::Ref<'_>) -> Selector,
    ) -> Result<(), WriteStop> {
        if self.cursor.uniform(Access::Update, list) == Some(true) {
            return Ok(());
        }
        let is_fixed = |this: &mut Self, entry: V::Ref<'_>| {
            this.at(list, selector(entry), |this| Ok(!this.cursor.may(Access::Update, list)))
        };

        // All entries that the difference does not place keep their order.
        let moved = placed.iter().filter_map(|placed| old.get(&placed.key));
        if !any(moved, |entry| is_fixed(self, entry))? {
            return Ok(());
        }

        let mut fixed =
            |of: EntriesRef<'_, V>, other: EntriesRef<'_, V>| -> Result<Vec<Key>, WriteStop> {
                let mut keys = Vec::new();
                for (key, entry) in of.iter().filter(|(key, _)| other.get(key).is_some()) {
                    if is_fixed(self, entry)? {
                        keys.push(key.clone());
                    }
                }
                Ok(keys)
            };
        let (before, after) = (fixed(old, new)?, fixed(new, old)?);
        let moved = before.iter().zip(&after).find(|(before, after)| before != after);
        match moved.and_then(|(_, key)| new.get(key)) {
            Some(entry) => self.at(list, selector(entry), |_| Err(WriteStop::Denied)),
            None => Ok(()),
        }
    }

    /// Checks the right for all instances of a child, and for all their descendants.
    fn subtree(
        &mut self,
        access: Access,
        node: NodeId,
        data: ChildRef<'_>,
    ) -> Result<(), WriteStop> {
        if self.cursor.uniform(access, node) == Some(true) {
            return Ok(());
        }
        match data {
            ChildRef::Leaf(_) | ChildRef::Any(_) => {
                self.at(node, Selector::None, |this| this.need(access, node))
            }
            ChildRef::Container(data) => {
                self.at(node, Selector::None, |this| this.instance(access, node, data))
            }
            ChildRef::List(list) => {
                list.iter().try_for_each(|(_, entry)| self.entry(access, node, entry))
            }
            ChildRef::LeafList(list) => {
                list.iter().try_for_each(|(_, value)| self.value(access, node, value))
            }
        }
    }

    fn value(&mut self, access: Access, node: NodeId, value: &str) -> Result<(), WriteStop> {
        self.at(node, Selector::Value(value.into()), |this| this.need(access, node))
    }

    fn entry(
        &mut self,
        access: Access,
        list: NodeId,
        data: ContainerRef<'_>,
    ) -> Result<(), WriteStop> {
        self.at(list, keys_of(self.schema, list, data), |this| this.instance(access, list, data))
    }

    fn instance(
        &mut self,
        access: Access,
        node: NodeId,
        data: ContainerRef<'_>,
    ) -> Result<(), WriteStop> {
        if !self.schema.node(node).is_non_presence_container() {
            self.need(access, node)?;
        }
        data.iter().try_for_each(|(child, data)| self.subtree(access, child, data))
    }
}

fn any<T>(
    items: impl Iterator<Item = T>,
    test: impl FnMut(T) -> Result<bool, WriteStop>,
) -> Result<bool, WriteStop> {
    items.map(test).find(|result| !matches!(result, Ok(false))).unwrap_or(Ok(false))
}

fn keys_of(schema: &Schema, list: NodeId, entry: ContainerRef<'_>) -> Selector {
    Selector::Keys(key_values(schema, list, entry).map(Text::new).collect())
}
