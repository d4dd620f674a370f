//! The constraints between sibling nodes of a payload.

use super::{BoxedDataError, Payload};
use crate::datastore::edit::{EditNode, EditValue};
use crate::request::edit::path_edit::{in_sequence, removes};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::Selector;
use crate::yang::schema::{CaseOf, ChoiceId, NodeId, NodeKind, Schema};
use crate::yang::tree::{Key, Text};
use std::collections::{BTreeMap, BTreeSet};

/// Checks the children of the innermost node: each choice has nodes of one case only. Combines
/// those that may be repeated.
pub(super) fn check_siblings(payload: &mut Payload<'_, '_>) -> Result<(), BoxedDataError> {
    if has_repetitions(payload, &payload.top.children)? {
        let combined = in_sequence(payload.schema, &payload.top.children, payload.top.operation);
        payload.top.children =
            combined.map_err(|error| payload.child_error(error.kind, error.message))?;
    }
    check_cases(payload, &payload.top.children)
}

/// Returns the value that distinguishes a child from its siblings.
fn identity(child: &EditNode) -> (NodeId, Option<&Key>) {
    (child.node, child.key())
}

/// Returns whether a child is repeated, or an error if that is not allowed.
fn has_repetitions(
    payload: &Payload<'_, '_>,
    children: &[EditNode],
) -> Result<bool, BoxedDataError> {
    if children.is_sorted_by(|a, b| identity(a) < identity(b)) {
        return Ok(false);
    }
    let mut sorted: Vec<&EditNode> = children.iter().collect();
    sorted.sort_unstable_by_key(|child| identity(child));
    let mut found = false;
    for same in sorted.chunk_by(|a, b| identity(a) == identity(b)) {
        let [first, _, ..] = same else { continue };
        found = matches!(first.value, EditValue::Container(_))
            || payload.top.node.is_none() && are_parts_of_entry(payload.schema, same);
        if !found {
            return Err(repeated(payload, first));
        }
    }
    Ok(found)
}

/// Returns whether each repetition of an entry has more than its keys, and no leaf is given twice.
fn are_parts_of_entry(schema: &Schema, same: &[&EditNode]) -> bool {
    let mut leafs = BTreeSet::new();
    same.iter().all(|entry| {
        let mut content =
            entry.children().iter().filter(|it| !schema.node(it.node).is_key()).peekable();
        content.peek().is_some()
            && content.all(|it| !matches!(it.value, EditValue::Leaf(_)) || leafs.insert(it.node))
    })
}

fn repeated(payload: &Payload<'_, '_>, child: &EditNode) -> BoxedDataError {
    let name = &*payload.schema.node(child.node).name;
    let path = payload.path().child(child.node, child.selector());
    if child.key().is_none() {
        let kind = DataErrorKind::BadElement { element: name.to_owned() };
        let message = format!("{name} is given more than once");
        return Box::new(DataError::new(kind, message).at(path));
    }
    let kind = DataErrorKind::NotUnique { non_unique: vec![path.clone()] };
    let message = format!("the same entry of {name} is given more than once");
    Box::new(DataError::new(kind, message).tagged("data-not-unique").at(path))
}

/// Checks the cases of choices. Data of two cases is a `bad-element` (RFC 7950, 8.3.1).
fn check_cases(payload: &Payload<'_, '_>, children: &[EditNode]) -> Result<(), BoxedDataError> {
    let mut chosen = BTreeMap::new();
    let mut checked = None;
    for child in children {
        let is_in_choice = !payload.schema.node(child.node).cases.is_empty();
        if !is_in_choice || checked == Some(child.node) || only_deletes(payload.schema, child) {
            continue;
        }
        checked = Some(child.node);
        check_case(payload, child, &mut chosen)?;
    }
    Ok(())
}

/// Returns whether a node is deleted, or is a container without `presence` that holds only deletions.
/// Then it selects no case. The recursion is as deep as the schema.
fn only_deletes(schema: &Schema, edit: &EditNode) -> bool {
    removes(edit.operation)
        || schema.node(edit.node).is_non_presence_container()
            && !edit.children().is_empty()
            && edit.children().iter().all(|child| only_deletes(schema, child))
}

/// Checks a child against the cases that its earlier siblings have chosen.
fn check_case(
    payload: &Payload<'_, '_>,
    child: &EditNode,
    chosen: &mut BTreeMap<ChoiceId, u16>,
) -> Result<(), BoxedDataError> {
    let node = payload.schema.node(child.node);
    let differs =
        |case_of: &CaseOf| chosen.get(&case_of.choice).is_some_and(|case| *case != case_of.case);
    if node.cases.iter().any(differs) {
        let kind = DataErrorKind::BadElement { element: node.name.to_string() };
        let path = payload.path().child(child.node, Selector::None);
        let message =
            format!("{} and one of its siblings belong to different cases of a choice", node.name);
        return Err(Box::new(DataError::new(kind, message).at(path)));
    }
    chosen.extend(node.cases.iter().map(|case_of| (case_of.choice, case_of.case)));
    Ok(())
}

/// Returns whether the child is a container without content and without `presence`, which is no data.
pub(super) fn is_no_data(schema: &Schema, child: &EditNode) -> bool {
    let is_empty = matches!(&child.value, EditValue::Container(children) if children.is_empty());
    is_empty && matches!(schema.node(child.node).kind, NodeKind::Container { presence: false })
}

/// The children of a node that do not contradict each other.
#[derive(Default)]
pub(super) struct KnownSiblings {
    known: BTreeSet<(NodeId, Option<Key>)>,
    chosen: BTreeMap<ChoiceId, u16>,
}

impl KnownSiblings {
    /// Adds a child, unless it repeats an earlier one or belongs to another case of a choice.
    pub(super) fn add(
        &mut self,
        payload: &Payload<'_, '_>,
        child: &EditNode,
    ) -> Result<(), BoxedDataError> {
        let (node, key) = identity(child);
        if !self.known.insert((node, key.cloned())) {
            return Err(repeated(payload, child));
        }
        check_case(payload, child, &mut self.chosen)
    }
}

/// Returns whether `value` is the default value of `id`, or one of several.
pub(super) fn is_default(schema: &Schema, id: NodeId, value: &EditValue) -> bool {
    let is = |default: &str, value: &Text| default == value.as_str();
    match (&schema.node(id).kind, value) {
        (NodeKind::Leaf(leaf), EditValue::Leaf(value)) => {
            leaf.default.as_deref().is_some_and(|default| is(default, value))
        }
        (NodeKind::LeafList(list), EditValue::Item(item)) => {
            list.defaults.iter().any(|default| is(default, &item.value))
        }
        (_, _) => false,
    }
}
