//! The `edits` of the requests `edit` and `state`.
//!
//! The operations of an `Edit` all refer to the datastore before the request, but the `edits` apply
//! one after the other. So each one is combined with the earlier ones. The entries above a node
//! that is deleted or removed must exist, as with the default operation `none` of NETCONF.

use crate::datastore::edit::{
    DefaultOperation, Edit, EditEntry, EditItem, EditNode, EditOperation, EditValue, Insert,
};
use crate::management::error::RequestError;
use crate::yang::build::{ParsedContent, add_entry, add_value, check_content, order};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::json::parse::{JsonParser, parse_path};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, NodeKind, OrderedBy, Schema};
use crate::yang::tree::{Child, ChildRef, Container, Key, Seed};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// One element of `edits`.
#[derive(Debug)]
pub(crate) struct PathEdit {
    /// The path of the parent of the target.
    pub(crate) parent: InstancePath,
    pub(crate) target: InstanceStep,
    pub(crate) operation: EditOperation,
    /// The data. If the target is an entry, this is a list or leaf-list with this entry alone.
    pub(crate) value: Option<Child>,
    pub(crate) insert: Option<Insert>,
}

impl PathEdit {
    /// Returns the edit of the node at `path`, unless the path is empty.
    pub(crate) fn at(
        mut path: InstancePath,
        operation: EditOperation,
        value: Option<Child>,
    ) -> Option<Self> {
        let target = path.0.pop()?;
        Some(Self { parent: path, target, operation, value, insert: None })
    }

    /// Returns true if the value is certainly small: a leaf, or a node without other nodes below it.
    pub(crate) fn is_short(&self) -> bool {
        match &self.value {
            Some(Child::Container(content)) => content.is_empty(),
            Some(Child::List(list)) => {
                list.len() == 1 && list.iter().all(|(_, entry)| entry.leafs_alone().is_some())
            }
            Some(Child::LeafList(list)) => list.len() == 1,
            Some(Child::Leaf(_) | Child::Any(_)) | None => true,
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written<'a> {
    path: String,
    op: Option<String>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    insert: Option<String>,
    /// The path of the entry before or after which the target is inserted (RFC 8072, 2.5).
    point: Option<String>,
}

/// Returns the edit of a configuration that has the effect of the JSON array `edits`.
///
/// # Errors
/// An element is not valid, or contradicts an earlier one.
pub(crate) fn edit_of(schema: &Schema, edits: &str) -> Result<Edit, RequestError> {
    combined(schema, parse_edits(schema, Seed::default(), ParsedContent::Configuration, edits)?)
}

/// Returns one edit that has the effect of all `edits`, one after the other.
///
/// # Errors
/// An edit contradicts an earlier one.
pub(crate) fn combined(schema: &Schema, edits: Vec<PathEdit>) -> Result<Edit, RequestError> {
    let mut top = EditDrafts::default();
    for edit in edits {
        let path = edit.parent.child(edit.target.node, edit.target.selector.clone());
        let operation = edit.operation;
        top.combine(drafts_of(schema, edit)?, Base::Datastore, operation)
            .map_err(|e| e.at(path))?;
    }
    Ok(Edit { default_operation: DefaultOperation::Merge, nodes: top.finish(schema) })
}

/// Parses the JSON array `edits`.
pub(crate) fn parse_edits(
    schema: &Schema,
    seed: Seed,
    content: ParsedContent,
    edits: &str,
) -> Result<Vec<PathEdit>, DataError> {
    let written: Vec<Written<'_>> = serde_json::from_str(edits)
        .map_err(|error| invalid(format!("the edits are not valid: {error}")))?;
    written.iter().map(|written| parse_edit(schema, seed, content, written)).collect()
}

fn parse_edit(
    schema: &Schema,
    seed: Seed,
    content: ParsedContent,
    written: &Written<'_>,
) -> Result<PathEdit, DataError> {
    let path = parse_path(schema, &written.path)?;
    let mut parent = path.clone();
    let target = parent.0.pop().ok_or_else(|| invalid("the path is empty".into()))?;
    check_content(schema, content, target.node).map_err(|error| error.at(path.clone()))?;
    if schema.node(target.node).is_key() {
        return Err(invalid("a key cannot be edited: edit its entry".into()).at(path));
    }
    let operation = match written.op.as_deref().unwrap_or("merge") {
        "merge" => EditOperation::Merge,
        "replace" => EditOperation::Replace,
        "create" => EditOperation::Create,
        "delete" => EditOperation::Delete,
        "remove" => EditOperation::Remove,
        other => return Err(invalid(format!("there is no op \"{other}\"")).at(path)),
    };
    let mut parser = JsonParser::new(schema, seed, content);
    // A merge of state would keep the old value.
    parser.allows_null &= operation != EditOperation::Merge;
    let (node, text) = (target.node, written.value.map(RawValue::get));
    let differs =
        |item| written.value.is_some_and(|it| parser.scalar(node, it).as_ref() != Ok(item));
    let mut value = None;
    let parsed = match (&target.selector, text) {
        (_, None) if removes(operation) => Ok(()),
        _ if removes(operation) => {
            return Err(invalid("this op has no value: only its path selects".into()).at(path));
        }
        (Selector::Keys(keys), text) => parser
            .entry(node, keys, text.unwrap_or("{}"))
            .and_then(|entry| add_entry(schema, seed, node, &mut value, entry)),
        (Selector::Value(item), _) if differs(item) => {
            return Err(invalid("the value differs from the path".into()).at(path));
        }
        (Selector::Value(item), _) => add_value(schema, seed, node, &mut value, item.clone()),
        (_, Some(text)) => parser.value(node, text).map(|child| value = child),
        (_, None) => return Err(invalid("the edit needs a value".into()).at(path)),
    };
    parsed.map_err(|error| error.below(&parent))?;
    if content == ParsedContent::State && written.insert.is_some() {
        return Err(invalid("only the configuration has insert".into()).at(path));
    }
    let insert = insert_of(schema, written, &parent, &target).map_err(|error| error.at(path))?;
    Ok(PathEdit { parent, target, operation, value, insert })
}

fn insert_of(
    schema: &Schema,
    written: &Written<'_>,
    parent: &InstancePath,
    target: &InstanceStep,
) -> Result<Option<Insert>, DataError> {
    let point = |text: &str| {
        let mut point = parse_path(schema, text)?;
        let step = point.0.pop().filter(|step| step.node == target.node && point == *parent);
        step.and_then(|step| key_of(schema, &step))
            .ok_or_else(|| invalid("point must be the path of an entry of the same list".into()))
    };
    match (written.insert.as_deref(), written.point.as_deref()) {
        (None, None) => Ok(None),
        _ if target.selector == Selector::None => Err(invalid("only entries have insert".into())),
        (Some("first"), None) => Ok(Some(Insert::First)),
        (Some("last"), None) => Ok(Some(Insert::Last)),
        (Some("before"), Some(text)) => Ok(Some(Insert::Before(point(text)?))),
        (Some("after"), Some(text)) => Ok(Some(Insert::After(point(text)?))),
        _ => Err(invalid("insert is first or last, or before or after with a point".into())),
    }
}

/// Returns the key of the entry that a step selects.
pub(crate) fn key_of(schema: &Schema, step: &InstanceStep) -> Option<Key> {
    match &step.selector {
        Selector::Keys(values) => Some(schema.list_key(step.node, values)),
        Selector::Value(value) => Some(schema.leaf_list_key(step.node, value)),
        Selector::None | Selector::Position(_) => None,
    }
}

/// The edits of the children of one node.
#[derive(Default)]
struct EditDrafts {
    by_node: BTreeMap<(NodeId, Option<Key>), EditDraft>,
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

/// Returns the drafts of one edit, from the top level.
fn drafts_of(schema: &Schema, edit: PathEdit) -> Result<EditDrafts, DataError> {
    let PathEdit { parent, target, operation, value, insert } = edit;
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
    if let Some(value) = &value {
        drafts.add_data(schema, target.node, value.as_ref(), operation);
    }
    drafts.by_node.values_mut().for_each(|draft| draft.insert.clone_from(&insert));
    let above = if removes(operation) { EditOperation::None } else { EditOperation::Merge };
    for step in parent.0.into_iter().rev() {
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

    /// Makes the node and its descendants independent of what the datastore has.
    fn replace(&mut self) {
        self.children.by_node.retain(|_, child| !removes(child.operation));
        self.children.by_node.values_mut().for_each(Self::replace);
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
                EditValue::Entry(Box::new(EditEntry { key, values, children, insert }))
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

    /// Adds drafts for `data`. The recursion is as deep as the schema.
    fn add_data(&mut self, schema: &Schema, node: NodeId, data: ChildRef<'_>, op: EditOperation) {
        let draft = |selector| EditDraft::new(InstanceStep { node, selector }, op);
        let terminal = |value| EditDraft { value: Some(value), ..draft(Selector::None) };
        let inner = |content: &Container| {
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
                    self.add(schema, draft(Selector::Value(value.clone())));
                }
            }
        }
    }

    /// Adds the drafts of a later edit, whose target has `operation`.
    fn combine(
        &mut self,
        later: Self,
        base: Base,
        operation: EditOperation,
    ) -> Result<(), DataError> {
        for (place, mut new) in later.in_order() {
            let states_data = !removes(new.operation) && new.operation != EditOperation::None;
            let mut had_entries = false;
            if removes(new.operation) && place.1.is_none() {
                let len = self.by_node.len();
                self.by_node.retain(|(node, key), _| *node != place.0 || key.is_none());
                had_entries = self.by_node.len() < len;
            }
            let is_cleared =
                self.by_node.get(&(place.0, None)).is_some_and(|d| removes(d.operation));
            match self.by_node.get_mut(&place) {
                Some(old) if !removes(old.operation) => {
                    let is_point = self.points.get(&place).is_some_and(|at| *at > old.position);
                    if old.combine(new, base, operation)? {
                        if is_point {
                            let message = "an entry that was edited and then was a point cannot \
                                           be moved or deleted in the same request";
                            return Err(invalid(message.into()));
                        }
                        let moved = self.by_node.remove(&place);
                        let kept =
                            moved.filter(|d| base == Base::Datastore || !removes(d.operation));
                        kept.into_iter()
                            .for_each(|draft| self.put(place.0, place.1.clone(), draft));
                    }
                }
                None if base == Base::Datastore && !is_cleared => {
                    if had_entries {
                        new.operation = EditOperation::Remove;
                    }
                    self.put(place.0, place.1, new);
                }
                deleted if states_data => {
                    new.was_deleted = deleted.is_some();
                    new.replace();
                    self.put(place.0, place.1, new);
                }
                Some(_) | None if operation == EditOperation::Delete && !had_entries => {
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
        self.in_order().into_iter().map(|((_, key), draft)| draft.finish(schema, key)).collect()
    }
}

impl EditDraft {
    /// Adds a later edit of this node, which exists. Returns whether the node is moved or deleted.
    fn combine(
        &mut self,
        new: Self,
        base: Base,
        operation: EditOperation,
    ) -> Result<bool, DataError> {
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
                self.value = new.value.or(self.value.take());
                let base = if is_new { Base::Nothing } else { base };
                self.children.combine(new.children, base, operation)?;
            }
        }
        Ok(is_moved)
    }
}

/// Returns whether the operation takes its node away.
pub(crate) fn removes(operation: EditOperation) -> bool {
    matches!(operation, EditOperation::Delete | EditOperation::Remove)
}

fn invalid(message: String) -> DataError {
    DataError::new(DataErrorKind::InvalidValue, message)
}
