//! Edits that apply one after the other.
//!
//! The operations of an `Edit` all refer to the datastore before the request. So each of these edits
//! is combined with the earlier ones. The entries above a node that is deleted or removed must
//! exist, as with the default operation `none` of NETCONF.

use crate::base::limits::MEMORY_OF_NODE;
use crate::base::memory::compact::Compact;
use crate::base::memory::growth;
use crate::datastore::edit::{
    DefaultOperation, Edit, EditEntry, EditItem, EditNode, EditOperation, EditValue, EntryPacker,
    Insert, push_data,
};
use crate::request::error::RequestError;
use crate::yang::build::{add_entry, add_value, order};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, NodeKind, OrderedBy, Schema};
use crate::yang::tree::{Child, ChildRef, Container, ContainerRef, Key, Seed};
use std::collections::BTreeMap;

/// The edit of the node at a path.
#[derive(Debug, Clone)]
pub struct PathEdit {
    /// The path of the parent of the target.
    pub parent: InstancePath,
    pub target: InstanceStep,
    pub operation: EditOperation,
    /// The data. If the target is an entry, this is a list or leaf-list with this entry alone.
    pub value: Option<Child>,
    pub insert: Option<Insert>,
}

impl PathEdit {
    /// Returns the edit of the node at `path`, unless the path is empty.
    pub fn at(
        mut path: InstancePath,
        operation: EditOperation,
        value: Option<Child>,
    ) -> Option<Self> {
        let target = path.0.pop()?;
        Some(Self { parent: path, target, operation, value, insert: None })
    }

    /// Returns about how many bytes it takes without its value.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.parent.0.len() * MEMORY_OF_NODE
    }

    /// Returns true if the value is certainly small: a leaf, or a node without other nodes below it.
    pub fn is_short(&self) -> bool {
        match &self.value {
            Some(Child::Container(content)) => content.is_empty(),
            Some(Child::List(list)) => {
                list.len() == 1
                    && list.iter().all(|(_, entry)| entry.as_ref().leafs_alone().is_some())
            }
            Some(Child::LeafList(list)) => list.len() == 1,
            Some(Child::Leaf(_) | Child::Any(_)) | None => true,
        }
    }
}

/// Returns one edit that has the effect of all `edits`, one after the other.
///
/// # Errors
/// An edit contradicts an earlier one.
pub fn combined(
    schema: &Schema,
    edits: impl IntoIterator<Item = PathEdit>,
) -> Result<Edit, RequestError> {
    let mut top = EditDrafts::default();
    let mut count = 0;
    for edit in edits {
        count += 1;
        top.add_edit(schema, &edit, &edit.parent.0)?;
    }

    growth::take(count * MEMORY_OF_NODE)?;
    Ok(Edit { default_operation: DefaultOperation::Merge, nodes: top.finish(schema) })
}

/// Returns siblings without repetitions that have the effect of `nodes`, one after the other.
/// `inherited` is the operation of their parent. If that replaces or creates, repetitions add up.
///
/// # Errors
/// A node contradicts an earlier one.
pub fn in_sequence(
    schema: &Schema,
    nodes: impl IntoIterator<Item = impl std::borrow::Borrow<EditNode>>,
    inherited: EditOperation,
) -> Result<Vec<EditNode>, DataError> {
    let is_new = matches!(inherited, EditOperation::Replace | EditOperation::Create);
    let mut all = EditDrafts::default();
    for node in nodes {
        let node: &EditNode = node.borrow();
        let slot = (node.node, node.key().cloned());
        let is_repeated = all.by_node.contains_key(&slot) || all.finished.contains_key(&slot);
        let mut next = EditDrafts::default();
        next.add_node(schema, node, (is_new && is_repeated).then_some(inherited));
        all.combine(schema, next, Base::Datastore)?;
    }
    Ok(all.finish(schema))
}

/// Returns the key of the entry that a step selects.
pub fn key_of(schema: &Schema, step: &InstanceStep) -> Option<Key> {
    match &step.selector {
        Selector::Keys(values) => Some(schema.list_key(step.node, values)),
        Selector::Value(value) => Some(schema.leaf_list_key(step.node, value)),
        Selector::None | Selector::Position(_) => None,
    }
}

/// Returns a path in the form that trees use.
pub fn key_path(schema: &Schema, path: &InstancePath) -> crate::yang::tree::KeyPath {
    crate::yang::tree::KeyPath(
        path.0.iter().map(|step| (step.node, key_of(schema, step))).collect(),
    )
}

/// The edits of the children of one node.
#[derive(Default)]
struct EditDrafts {
    by_node: BTreeMap<(NodeId, Option<Key>), EditDraft>,
    /// The lists and leaf-lists that only one edit sets. A draft takes many times the memory of its
    /// data, so their entries get none until another edit touches them.
    whole_lists: BTreeMap<NodeId, (Child, EditOperation)>,
    /// The list entries that only one edit sets, with their positions. They are finished at once, for
    /// the same reason.
    finished: BTreeMap<(NodeId, Option<Key>), (usize, Compact<EditNode>)>,
    added: usize,
    /// The entries that are the `point` of a draft, with the position of the last such draft.
    points: BTreeMap<(NodeId, Option<Key>), usize>,
}

/// A node of an edit that later edits can still change.
struct EditDraft {
    /// The position among its siblings.
    position: usize,
    step: InstanceStep,
    operation: EditOperation,
    /// The value of a leaf, anydata or anyxml.
    value: Option<EditValue>,
    insert: Option<Insert>,
    /// True if an earlier edit has deleted the node, so that an entry has lost its place.
    was_deleted: bool,
    children: EditDrafts,
}

/// The data that a node has apart from its drafts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Base {
    Datastore,
    /// An earlier edit has replaced or deleted the node or one of its ancestors.
    Nothing,
}

/// Returns the drafts of one edit. They begin with `steps`, which are the last ones of its parent.
fn drafts_of(
    schema: &Schema,
    edit: &PathEdit,
    steps: &[InstanceStep],
) -> Result<EditDrafts, DataError> {
    let PathEdit { parent, target, value, insert, .. } = edit;
    let operation = edit.operation;
    let mut drafts = EditDrafts::default();
    let node = schema.node(target.node);
    let are_all = node.elements().is_some() && target.selector == Selector::None;
    if are_all && (removes(operation) || operation == EditOperation::Replace) {
        if node.list().is_some() {
            let message = "this op needs the keys of an entry: to replace all, replace the parent";
            return Err(invalid(message.into()).at(parent.child(target.node, Selector::None)));
        }
        let clears = if removes(operation) { operation } else { EditOperation::Remove };
        drafts.add(schema, EditDraft::new(target.clone(), clears));
    } else if value.is_none() && !are_all {
        drafts.add(schema, EditDraft::new(target.clone(), operation));
    }
    if let Some(value) = value {
        drafts.add_data(schema, target.node, value.as_ref(), operation);
    }
    if insert.is_some() {
        drafts.split_list(schema, target.node);
    }
    drafts.by_node.values_mut().for_each(|draft| draft.insert.clone_from(insert));
    let above = if removes(operation) { EditOperation::None } else { EditOperation::Merge };
    for step in steps.iter().rev().cloned() {
        let children = std::mem::take(&mut drafts);
        drafts.add(schema, EditDraft { children, ..EditDraft::new(step, above) });
    }
    Ok(drafts)
}

impl EditDraft {
    fn new(step: InstanceStep, operation: EditOperation) -> Self {
        Self {
            position: 0,
            step,
            operation,
            value: None,
            insert: None,
            was_deleted: false,
            children: EditDrafts::default(),
        }
    }

    /// Returns whether the node or a descendant is merged, replaced or created.
    fn sets_data(&self) -> bool {
        if self.operation == EditOperation::None {
            !self.children.whole_lists.is_empty()
                || self.children.by_node.values().any(Self::sets_data)
        } else {
            !removes(self.operation)
        }
    }

    /// Returns whether the node or a descendant must exist, to be deleted.
    fn deletes(&self) -> bool {
        self.operation == EditOperation::Delete || self.children.by_node.values().any(Self::deletes)
    }

    /// Returns whether this is a list entry whose draft can be made again from its finished form.
    fn can_finish_early(&self) -> bool {
        matches!(self.step.selector, Selector::Keys(_))
            && self.insert.is_none()
            && !self.has_whole_lists()
    }

    fn has_whole_lists(&self) -> bool {
        !self.children.whole_lists.is_empty()
            || self.children.by_node.values().any(Self::has_whole_lists)
    }

    /// Makes the node and its descendants independent of what the datastore has.
    fn replace(&mut self) {
        self.children.by_node.retain(|_, child| child.sets_data());
        self.children.by_node.values_mut().for_each(Self::replace);
        for (_, operation) in self.children.whole_lists.values_mut() {
            *operation = EditOperation::Replace;
        }
        self.operation = EditOperation::Replace;
    }

    fn finish(self, schema: &Schema, key: Option<Key>) -> EditNode {
        let Self { step: InstanceStep { node, selector }, operation, .. } = self;
        let is_last = self.was_deleted && order(schema, node) == OrderedBy::User;
        let insert = self.insert.or(is_last.then_some(Insert::Last)).map(Box::new);
        let mut children = self.children.finish(schema);
        let value = match (selector, key) {
            (Selector::Keys(values), Some(key)) => {
                let leaf = |(node, value): (&NodeId, &_)| EditNode {
                    node: *node,
                    operation,
                    value: EditValue::Leaf(Clone::clone(value)),
                };
                children.splice(..0, schema.keys(node).iter().zip(&values).map(leaf));
                let (values, children) = (values.into(), children.into());
                EditValue::Entry(EditEntry::new(key, values, children, insert))
            }
            (Selector::Value(value), Some(key)) => {
                EditValue::Item(Box::new(EditItem { key, value, insert }))
            }
            _ if matches!(schema.node(node).kind, NodeKind::Container { .. }) => {
                EditValue::Container(children.into())
            }
            _ => self.value.unwrap_or(EditValue::Absent),
        };
        EditNode { node, operation, value }
    }
}

impl EditDrafts {
    /// Adds a later edit, whose parent is at `steps` from here. The recursion is as deep as the schema.
    fn add_edit(
        &mut self,
        schema: &Schema,
        edit: &PathEdit,
        steps: &[InstanceStep],
    ) -> Result<(), DataError> {
        // An ancestor that is merged already stays as it is, so it needs no second draft.
        if let Some((step, below)) = steps.split_first()
            && let Some(draft) = self.by_node.get_mut(&(step.node, key_of(schema, step)))
            && draft.operation == EditOperation::Merge
        {
            return draft.children.add_edit(schema, edit, below);
        }

        let path = || edit.parent.child(edit.target.node, edit.target.selector.clone());
        let drafts = drafts_of(schema, edit, steps)?;
        self.combine(schema, drafts, Base::Datastore).map_err(|error| error.at(path()))
    }

    fn add(&mut self, schema: &Schema, draft: EditDraft) {
        self.put(draft.step.node, key_of(schema, &draft.step), draft);
    }

    fn put(&mut self, node: NodeId, key: Option<Key>, draft: EditDraft) {
        self.added += 1;
        if let Some(Insert::Before(point) | Insert::After(point)) = &draft.insert {
            self.points.insert((node, Some(point.clone())), self.added);
        }
        self.by_node.insert((node, key), EditDraft { position: self.added, ..draft });
    }

    /// Adds drafts for a node of an edit. As far down as it has the operation `merged`, it merges
    /// instead. The recursion is as deep as the schema.
    fn add_node(&mut self, schema: &Schema, node: &EditNode, merged: Option<EditOperation>) {
        let merged = merged.filter(|it| *it == node.operation);
        let step = InstanceStep { node: node.node, selector: node.selector() };
        let mut draft =
            EditDraft::new(step, merged.map_or(node.operation, |_| EditOperation::Merge));
        draft.insert = node.insert().cloned();
        draft.value = matches!(node.value, EditValue::Leaf(_) | EditValue::Any(_))
            .then(|| node.value.clone());
        for child in node.opened().children().iter().filter(|it| !schema.node(it.node).is_key()) {
            draft.children.add_node(schema, child, merged);
        }
        self.put(node.node, node.key().cloned(), draft);
    }

    /// Adds `data`. The recursion is as deep as the schema.
    fn add_data(&mut self, schema: &Schema, node: NodeId, data: ChildRef<'_>, op: EditOperation) {
        let entries = match data {
            ChildRef::List(list) => list.len(),
            ChildRef::LeafList(list) => list.len(),
            ChildRef::Leaf(_) | ChildRef::Any(_) | ChildRef::Container(_) => 0,
        };
        if entries > 1 && op != EditOperation::None && !removes(op) {
            self.whole_lists.insert(node, (data.to_owned(), op));
        } else {
            self.add_instances(schema, node, data, op);
        }
    }

    /// Gives each entry of a whole list its own draft.
    fn split_list(&mut self, schema: &Schema, node: NodeId) {
        if let Some((entries, operation)) = self.whole_lists.remove(&node) {
            self.add_instances(schema, node, entries.as_ref(), operation);
        }
    }

    fn has_drafts_of(&self, node: NodeId) -> bool {
        let open = self.by_node.range((node, None)..).next().map(|(slot, _)| slot.0);
        let finished = self.finished.range((node, None)..).next().map(|(slot, _)| slot.0);
        open == Some(node) || finished == Some(node)
    }

    /// Adds the first draft of a node.
    fn put_first(&mut self, schema: &Schema, node: NodeId, key: Option<Key>, draft: EditDraft) {
        if draft.can_finish_early() {
            self.added += 1;
            let entry = Compact::new(draft.finish(schema, key.clone()));
            self.finished.insert((node, key), (self.added, entry));
        } else {
            self.put(node, key, draft);
        }
    }

    /// Gives the finished entry at `slot` a draft again. A slot without a key means the whole list.
    fn reopen(&mut self, schema: &Schema, slot: &(NodeId, Option<Key>)) {
        let following = self.finished.range(slot..).map(|(other, _)| other);
        let concerned: Vec<_> = following
            .take_while(|other| *other == slot || (slot.1.is_none() && other.0 == slot.0))
            .cloned()
            .collect();

        for slot in concerned {
            let Some((position, entry)) = self.finished.remove(&slot) else { continue };
            self.add_node(schema, &entry.into_inner(), None);
            self.by_node.entry(slot).and_modify(|draft| draft.position = position);
        }
    }

    /// Takes over the whole lists of a later edit, but splits those that meet other edits.
    fn combine_lists(&mut self, schema: &Schema, later: &mut Self, base: Base) {
        for node in later.whole_lists.keys().chain(later.by_node.keys().map(|(node, _)| node)) {
            self.split_list(schema, *node);
        }

        for (node, (entries, operation)) in std::mem::take(&mut later.whole_lists) {
            if self.has_drafts_of(node) || later.has_drafts_of(node) {
                later.add_instances(schema, node, entries.as_ref(), operation);
            } else if base == Base::Nothing {
                self.whole_lists.insert(node, (entries, EditOperation::Replace));
            } else {
                self.whole_lists.insert(node, (entries, operation));
            }
        }
    }

    /// Adds a draft for each instance in `data`.
    fn add_instances(
        &mut self,
        schema: &Schema,
        node: NodeId,
        data: ChildRef<'_>,
        op: EditOperation,
    ) {
        let draft = |selector| EditDraft::new(InstanceStep { node, selector }, op);
        let terminal = |value| EditDraft { value: Some(value), ..draft(Selector::None) };
        let inner = |content: ContainerRef<'_>| {
            let mut inner = draft(schema.selector_of(node, content));
            for (child, data) in content.iter().filter(|(id, _)| !schema.node(*id).is_key()) {
                inner.children.add_data(schema, child, data, op);
            }
            inner
        };
        match data {
            ChildRef::Leaf(text) => self.add(schema, terminal(EditValue::Leaf(text.into()))),
            ChildRef::Any(xml) => self.add(schema, terminal(EditValue::Any((**xml).into()))),
            ChildRef::Container(content) => self.add(schema, inner(content)),
            ChildRef::List(list) => {
                list.iter().for_each(|(_, entry)| self.add(schema, inner(entry)))
            }
            ChildRef::LeafList(list) => {
                for (_, value) in list.iter() {
                    self.add(schema, draft(Selector::Value(value.into())));
                }
            }
        }
    }

    /// Adds the drafts of a later edit.
    fn combine(&mut self, schema: &Schema, mut later: Self, base: Base) -> Result<(), DataError> {
        self.combine_lists(schema, &mut later, base);

        for (slot, mut new) in later.in_order() {
            growth::take(MEMORY_OF_NODE)?;
            self.reopen(schema, &slot);

            let sets_data = new.sets_data();
            let mut had_entries = false;
            if removes(new.operation) && slot.1.is_none() {
                let following = self.by_node.range(&slot..).map(|(other, _)| other);
                let of_node = following.take_while(|(node, _)| *node == slot.0);
                let entries: Vec<_> = of_node.filter(|(_, key)| key.is_some()).cloned().collect();
                had_entries = !entries.is_empty();
                entries.iter().for_each(|entry| drop(self.by_node.remove(entry)));
            }
            let is_cleared =
                self.by_node.get(&(slot.0, None)).is_some_and(|d| removes(d.operation));
            match self.by_node.get_mut(&slot) {
                Some(old) if !removes(old.operation) => {
                    let is_point = self.points.get(&slot).is_some_and(|at| *at > old.position);
                    if old.combine(schema, new, base)? {
                        if is_point {
                            let message = "an entry that was edited and then was a point cannot \
                                           be moved or deleted in the same request";
                            return Err(invalid(message.into()));
                        }
                        let moved = self.by_node.remove(&slot);
                        let kept =
                            moved.filter(|d| base == Base::Datastore || !removes(d.operation));
                        kept.into_iter().for_each(|draft| self.put(slot.0, slot.1.clone(), draft));
                    }
                }
                None if base == Base::Datastore && !is_cleared => {
                    if had_entries {
                        new.operation = EditOperation::Remove;
                    }
                    self.put_first(schema, slot.0, slot.1, new);
                }
                deleted if sets_data => {
                    new.was_deleted = deleted.is_some();
                    new.replace();
                    self.put(slot.0, slot.1, new);
                }
                Some(_) | None if new.deletes() && !had_entries => {
                    let message = "the node does not exist after the earlier edits";
                    return Err(DataError::new(DataErrorKind::DataMissing, message));
                }
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    fn in_order(self) -> Vec<((NodeId, Option<Key>), EditDraft)> {
        let mut drafts: Vec<_> = self.by_node.into_iter().collect();
        drafts.sort_by_key(|((node, _), draft)| (*node, draft.position));
        drafts
    }

    fn finish(self, schema: &Schema) -> Vec<EditNode> {
        let mut placed = Vec::with_capacity(self.finished.len() + self.by_node.len());
        for ((node, _), (position, entry)) in self.finished {
            placed.push(((node, position), entry));
        }
        for ((node, key), draft) in self.by_node {
            let slot = (node, draft.position);
            placed.push((slot, Compact::Plain(Box::new(draft.finish(schema, key)))));
        }
        placed.sort_unstable_by_key(|(slot, _)| *slot);

        let mut nodes = Vec::with_capacity(placed.len());
        for (_, edit) in placed {
            EntryPacker::new(schema).push(&mut nodes, edit.into_inner());
        }
        for (node, (entries, operation)) in self.whole_lists {
            push_data(schema, &mut nodes, node, entries.as_ref(), operation);
        }

        // The sort is stable, so the removal of a leaf-list stays before its new values.
        nodes.sort_by_key(|edit| edit.node);
        nodes
    }
}

impl EditDraft {
    /// Adds a later edit of this node, which exists. Returns whether the node is moved or deleted.
    fn combine(&mut self, schema: &Schema, new: Self, base: Base) -> Result<bool, DataError> {
        let is_moved = new.insert.is_some();
        self.insert = new.insert.or(self.insert.take());
        match new.operation {
            EditOperation::Create => {
                let message = "the node exists after the earlier edits";
                return Err(DataError::new(DataErrorKind::DataExists, message));
            }
            EditOperation::Delete | EditOperation::Remove => {
                *self = Self::new(new.step, EditOperation::Remove);
                return Ok(true);
            }
            EditOperation::Replace => {
                (self.value, self.children) = (new.value, new.children);
                if self.operation != EditOperation::Create {
                    self.operation = EditOperation::Replace;
                }
            }
            EditOperation::Merge | EditOperation::None => {
                if self.operation == EditOperation::None {
                    self.operation = new.operation;
                }
                let is_new =
                    matches!(self.operation, EditOperation::Replace | EditOperation::Create);
                self.value = new
                    .value
                    .filter(|_| new.operation == EditOperation::Merge)
                    .or(self.value.take());
                let base = if is_new { Base::Nothing } else { base };
                self.children.combine(schema, new.children, base)?;
            }
        }
        Ok(is_moved)
    }
}

/// Returns whether the operation takes its node away.
pub fn removes(operation: EditOperation) -> bool {
    matches!(operation, EditOperation::Delete | EditOperation::Remove)
}

fn invalid(message: String) -> DataError {
    DataError::new(DataErrorKind::InvalidValue, message)
}

/// Returns the edit that gives the container or the entry at `path` no more content than its keys.
pub fn creation(schema: &Schema, path: InstancePath, operation: EditOperation) -> Option<PathEdit> {
    let InstanceStep { node, selector } = path.0.last()?;
    let mut data = None;
    match selector {
        Selector::Keys(values) => {
            let mut entry = Container::default();
            schema
                .keys(*node)
                .iter()
                .zip(values)
                .for_each(|(key, value)| entry.set(*key, Child::Leaf(value.clone())));
            add_entry(schema, Seed::default(), *node, &mut data, entry).ok()?;
        }
        Selector::Value(value) => {
            add_value(schema, Seed::default(), *node, &mut data, value.clone()).ok()?
        }
        Selector::None | Selector::Position(_) => {
            data = Some(Child::Container(Container::default()))
        }
    }
    PathEdit::at(path, operation, data)
}

#[cfg(test)]
mod tests;
