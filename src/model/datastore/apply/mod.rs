//! Applies an edit to a data tree (RFC 6241, 7.2; RFC 7950, 8.3.2).
//!
//! - Every operation refers to the datastore *as it was before the request*, so the order of
//!   sibling edits does not matter. RFC 7950 makes one exception: entries of one user-ordered list
//!   or leaf-list are "modified one at a time, in the order of the XML elements" (7.7.9, 7.8.6). So
//!   an entry can be inserted beside one that an earlier sibling has created, but not beside one
//!   that a later sibling creates.
//! - `replace` (and the default operation `replace`, for the whole datastore) removes everything
//!   that the request does not contain. Operations below a replaced node still refer to the
//!   datastore before the request.
//! - Cases of a choice are handled after all siblings: if a case has gained data, the data of the
//!   other cases are removed (7.9). If two cases gain data, the edit is refused, even if the parser
//!   of the request did not notice.
//! - Below a deleted node, an operation that contains data is an error (`bad-attribute`).
//! - The parser of the request rejects duplicate nodes. If it misses one, the last duplicate
//!   counts.

pub mod choices;
pub(super) mod current_node;
pub(super) mod entries;
pub mod new_values;
pub(crate) mod operation;
pub(super) mod packed;
#[cfg(test)]
pub(super) mod rfc_example_tests;
#[cfg(test)]
pub(super) mod tests;

use self::entries::OpenList;
use self::new_values::with_final_values;
use self::operation::{Existence, NodeAction, OperationError, sets_data};
use super::edit::{DefaultOperation, Edit, EditNode, EditOperation, EditValue};
use super::footprint::Footprint;
use crate::base::limits::{LIST_KEYS_BYTES_MAX, MEMORY_OF_NODE};
use crate::base::memory::growth;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::schema::{NodeKind, Schema};
use crate::yang::tree::{Child, ChildRef, Container, ContainerRef, Seed, Tree};
use std::sync::Arc;

/// The result of an edit.
#[derive(Debug, Clone)]
pub struct Edited {
    pub tree: Tree,
    /// The nodes that the edit touched, even if it did not change them.
    pub footprint: Footprint,
    /// True if the edit requires data that it does not touch (operation `none`). Without these
    /// data, the edit would fail.
    pub has_preconditions: bool,
}

/// Returns `tree` after `edit` (RFC 6241, 7.2). This function applies only the edit itself. The
/// validation later removes nodes with a false `when`, and handles defaults and constraints.
///
/// # Errors
/// The first error in the order of the request, with the path of the node: `data-exists` or
/// `data-missing` (RFC 7950, 8.3.2), `bad-attribute` with `missing-instance` (15.7), or
/// `bad-element` (8.3.1) if a key leaf is deleted from an entry that remains, or if two cases of a
/// choice have data.
pub fn apply_edit(schema: &Schema, tree: &Tree, edit: &Edit) -> Result<Edited, DataError> {
    apply_as_written(schema, tree, &*with_final_values(schema, tree, edit)?)
}

/// Applies an edit like `apply_edit`, but without the rules for new values.
pub fn apply_as_written(schema: &Schema, tree: &Tree, edit: &Edit) -> Result<Edited, DataError> {
    let mut applier = Applier::new(schema, tree.seed);
    applier.keys_bytes_max = LIST_KEYS_BYTES_MAX;
    let start = match edit.default_operation {
        DefaultOperation::Replace => {
            applier.footprint = Footprint::everything();
            applier.covered = true;
            Container::default()
        }
        DefaultOperation::Merge | DefaultOperation::None => tree.root.clone(),
    };
    let root = applier.run(tree.root.clone(), start, &edit.nodes)?;
    let Applier { footprint, has_preconditions, .. } = applier;
    Ok(Edited { tree: Tree { root, seed: tree.seed }, footprint, has_preconditions })
}

/// Returns a new tree with the data of `edit`. Used for copy-config, validate and an initial
/// configuration.
///
/// # Errors
/// As for `apply_edit` on an empty tree.
pub fn tree_of(schema: &Schema, seed: Seed, edit: &Edit) -> Result<Tree, DataError> {
    let mut applier = Applier::new(schema, seed);
    applier.covered = true;
    let root = applier.run(Container::default(), Container::default(), &edit.nodes)?;
    Ok(Tree { root, seed })
}

/// The state while an edit is applied.
pub(super) struct Applier<'a> {
    pub(super) schema: &'a Schema,
    pub(super) seed: Seed,
    /// The nodes from the top level to the current node, which is the last one.
    pub(super) path: Vec<&'a EditNode>,
    pub(super) footprint: Footprint,
    /// True if the footprint already contains the current node.
    pub(super) covered: bool,
    /// The number of touched nodes so far.
    pub(super) touches: usize,
    /// True if the edit requires data that it does not touch.
    pub(super) has_preconditions: bool,
    /// The limit for the keys of a new entry. `tree_of` has none, because it also reads stored data.
    pub(super) keys_bytes_max: usize,
}

/// A container or list entry (or the top level) whose children are being edited. The levels are
/// kept on a heap stack, because an edit may be too deep for the stack of a thread.
pub(super) struct Level<'a> {
    /// The edits of the children. `rest` has those that are still to be applied.
    pub(super) edits: &'a [EditNode],
    rest: std::slice::Iter<'a, EditNode>,
    /// The content before the request.
    pub(super) before: Container,
    /// The content after the edits that have been applied so far.
    pub(super) after: Container,
    /// The list that is being edited. It was taken out of `after`.
    pub(super) open: Option<OpenList<'a>>,
    kind: LevelKind,
    /// The value of `Applier::covered` for the parent level.
    covered: bool,
    /// The value of `Applier::touches` when this level began.
    touches: usize,
}

/// The kind of node that a level belongs to.
#[derive(Clone, Copy)]
enum LevelKind {
    Top,
    Container { presence: bool },
    Entry,
}

impl<'a> Applier<'a> {
    fn new(schema: &'a Schema, seed: Seed) -> Self {
        let (path, footprint) = (Vec::new(), Footprint::default());
        Self {
            schema,
            seed,
            path,
            footprint,
            covered: false,
            touches: 0,
            has_preconditions: false,
            keys_bytes_max: usize::MAX,
        }
    }

    /// Returns the top-level content after `edits`. `before` is the content before the request, and
    /// `start` the part of it that remains.
    fn run(
        &mut self,
        before: Container,
        start: Container,
        edits: &'a [EditNode],
    ) -> Result<Container, DataError> {
        self.complete(self.level(before, start, edits, LevelKind::Top))
    }

    /// Returns the content of a level after all its edits.
    pub(super) fn complete(&mut self, mut level: Level<'a>) -> Result<Container, DataError> {
        let mut outer: Vec<Level<'a>> = Vec::new();
        loop {
            if let Some(edit) = level.rest.next() {
                growth::take(MEMORY_OF_NODE + 2 * edit.value_bytes())?;
                self.path.push(edit);
                match self.visit(&mut level, edit)? {
                    Some(inner) => outer.push(std::mem::replace(&mut level, inner)),
                    None => {
                        self.path.pop();
                    }
                }
                continue;
            }
            level.close_list(self.seed)?;
            self.settle_choices(&mut level)?;
            let Some(around) = outer.pop() else { return Ok(level.after) };
            let inner = std::mem::replace(&mut level, around);
            self.covered = inner.covered;
            self.put_back(&mut level, inner)?;
            self.path.pop();
        }
    }

    fn level(
        &self,
        before: Container,
        start: Container,
        edits: &'a [EditNode],
        kind: LevelKind,
    ) -> Level<'a> {
        let mut after = start;
        clear_leaf_lists(&mut after, edits);
        let (covered, touches) = (self.covered, self.touches);
        Level { edits, rest: edits.iter(), before, after, open: None, kind, covered, touches }
    }

    /// Applies one edit. If the node has children to edit, returns their level instead, which must
    /// be completed first.
    fn visit(
        &mut self,
        level: &mut Level<'a>,
        edit: &'a EditNode,
    ) -> Result<Option<Level<'a>>, DataError> {
        if level.open.as_ref().is_some_and(|open| open.node() != edit.node) {
            level.close_list(self.seed)?;
        }
        match &self.node(edit)?.kind {
            NodeKind::Container { presence } => return self.container(*presence, level, edit),
            NodeKind::List(list) => return self.entry(list, level, edit),
            NodeKind::LeafList(items) => self.item(items, level, edit)?,
            NodeKind::Leaf(leaf) if leaf.key.is_some() => {
                self.key_leaf(level.before.as_ref(), edit)?
            }
            NodeKind::Leaf(_) | NodeKind::Anydata { .. } | NodeKind::Anyxml { .. } => {
                self.terminal(level, edit)?;
            }
            NodeKind::Rpc { .. } | NodeKind::Action { .. } | NodeKind::Notification => {
                return Err(self.schema_mismatch());
            }
        }
        Ok(None)
    }

    fn container(
        &mut self,
        presence: bool,
        level: &mut Level<'a>,
        edit: &'a EditNode,
    ) -> Result<Option<Level<'a>>, DataError> {
        let old = match level.before.get(edit.node) {
            Some(ChildRef::Container(old)) => Some(old.to_owned()),
            Some(_) | None => None,
        };
        let existence = match (&old, presence) {
            (Some(_), _) => Existence::Present,
            (None, true) => Existence::Absent,
            (None, false) => Existence::Implied,
        };
        let old = old.unwrap_or_default();
        let kind = LevelKind::Container { presence };
        match self.decide(edit, existence)? {
            NodeAction::Delete | NodeAction::Skip => {
                self.touch_deleted(edit)?;
                level.after.remove(edit.node);
                Ok(None)
            }
            NodeAction::Build => {
                Ok(Some(self.rebuilt_level(old, Container::default(), edit, kind)))
            }
            NodeAction::Keep => Ok(Some(self.level(old.clone(), old, edit.children(), kind))),
        }
    }

    /// Returns the level of a node that is created or replaced. Its content begins as `start`.
    fn rebuilt_level(
        &mut self,
        old: Container,
        start: Container,
        edit: &'a EditNode,
        kind: LevelKind,
    ) -> Level<'a> {
        self.touch();
        let level = self.level(old, start, edit.children(), kind);
        self.covered = true;
        level
    }

    /// Returns the level of a list entry. With `start`, the entry is created or replaced; otherwise
    /// it keeps its old content.
    pub(super) fn entry_level(
        &mut self,
        old: Container,
        start: Option<Container>,
        edit: &'a EditNode,
    ) -> Level<'a> {
        match start {
            Some(start) => self.rebuilt_level(old, start, edit, LevelKind::Entry),
            None => self.level(old.clone(), old, edit.children(), LevelKind::Entry),
        }
    }

    /// Puts the content of the completed level `inner` into its parent level.
    fn put_back(&mut self, level: &mut Level<'a>, inner: Level<'a>) -> Result<(), DataError> {
        let Some(edit) = self.path.last().copied() else { return Ok(()) };
        let implied = matches!(inner.kind, LevelKind::Container { presence: false });
        if self.touches == inner.touches && !implied {
            self.touch_itself(edit);
        }
        let content = inner.after;
        match inner.kind {
            LevelKind::Top => {}
            LevelKind::Container { presence } if content.is_empty() && !presence => {
                level.after.remove(edit.node);
            }
            LevelKind::Container { .. } => {
                let current = level.after.get(edit.node);
                if !matches!(current, Some(ChildRef::Container(current)) if current.same(content.as_ref()))
                {
                    level.after.set(edit.node, Child::Container(content));
                }
            }
            LevelKind::Entry => self.put_entry(level, edit, content)?,
        }
        Ok(())
    }

    /// Records that nothing below a node was touched, so that the edit concerns the node itself.
    pub(super) fn touch_itself(&mut self, edit: &EditNode) {
        if sets_data(edit.operation) { self.touch() } else { self.add_precondition() }
    }

    /// Applies an edit to a leaf that is not a key, to anydata or to anyxml.
    fn terminal(&mut self, level: &mut Level<'a>, edit: &'a EditNode) -> Result<(), DataError> {
        let old = level.before.get(edit.node);
        let existence = if old.is_some() { Existence::Present } else { Existence::Absent };
        let step = self.decide(edit, existence)?;
        let after = &mut level.after;
        if edit.operation == EditOperation::None {
            self.add_precondition();
            if let Some(old) = old {
                after.set(edit.node, old.to_owned());
            }
            return Ok(());
        }
        self.touch();
        match step {
            NodeAction::Delete | NodeAction::Skip => {
                after.remove(edit.node);
            }
            NodeAction::Build | NodeAction::Keep => match &edit.value {
                EditValue::Leaf(text) if after.leaf(edit.node) == Some(text.as_str()) => {}
                EditValue::Leaf(text) => after.set(edit.node, Child::Leaf(text.clone())),
                EditValue::Any(xml) => after.set(edit.node, Child::Any(Arc::from(&**xml))),
                EditValue::Absent if edit.operation == EditOperation::Create => {}
                EditValue::Absent => return Err(self.no_value()),
                EditValue::Container(_) | EditValue::Entry(_) | EditValue::Item(_) => {
                    return Err(self.schema_mismatch());
                }
            },
        }
        Ok(())
    }

    /// Checks the operation on a key leaf. A key leaf exists whenever its entry exists, so an
    /// operation on it can fail, but never changes anything. `merge`, `replace` and `none` are
    /// always allowed, and `create` only in a new entry. `delete` and `remove` cause a
    /// `bad-element` error, because an entry cannot exist without its key (RFC 7950, 7.8.2).
    fn key_leaf(&self, before: ContainerRef<'_>, edit: &EditNode) -> Result<(), DataError> {
        match edit.operation {
            EditOperation::Merge | EditOperation::Replace | EditOperation::None => Ok(()),
            EditOperation::Create if before.leaf(edit.node).is_none() => Ok(()),
            EditOperation::Create => Err(self.operation_error(OperationError::Exists)),
            EditOperation::Delete | EditOperation::Remove => {
                let element = self.name(edit.node);
                let message = format!("the key {element} cannot be deleted from its entry");
                Err(self.error(DataErrorKind::BadElement { element }, message))
            }
        }
    }

    /// Records that a node is deleted, or remains absent. The edit must not contain data below it.
    pub(super) fn touch_deleted(&mut self, edit: &'a EditNode) -> Result<(), DataError> {
        self.touch();
        self.check_no_data_below(edit)
    }

    fn check_no_data_below(&mut self, edit: &'a EditNode) -> Result<(), DataError> {
        if edit.is_packed() && !sets_data_below(edit) {
            return Ok(());
        }

        let here = self.path.len();
        // Pending nodes in the order of the request, each with its depth below `here`.
        let mut pending: Vec<(usize, &'a EditNode)> = Vec::new();
        pending.extend(edit.children().iter().rev().map(|child| (0, child)));
        while let Some((depth, child)) = pending.pop() {
            self.path.truncate(here + depth);
            self.path.push(child);
            if sets_data(child.operation) {
                let element = self.name(child.node);
                let message = format!("{element} cannot be set below a node that is deleted");
                let kind = DataErrorKind::BadAttribute { attribute: "operation".into(), element };
                return Err(self.error(kind, message));
            }
            pending.extend(child.children().iter().rev().map(|child| (depth + 1, child)));
        }
        self.path.truncate(here);
        Ok(())
    }
}

/// The recursion is as deep as a packed entry.
fn sets_data_below(edit: &EditNode) -> bool {
    edit.opened()
        .children()
        .iter()
        .any(|child| sets_data(child.operation) || sets_data_below(child))
}

/// Removes the leaf-lists that an empty element deletes with all their entries. This must happen
/// first, so that entries that siblings add remain.
fn clear_leaf_lists(after: &mut Container, edits: &[EditNode]) {
    for edit in edits {
        if matches!(edit.value, EditValue::Absent)
            && matches!(edit.operation, EditOperation::Delete | EditOperation::Remove)
            && matches!(after.get(edit.node), Some(ChildRef::LeafList(_)))
        {
            after.remove(edit.node);
        }
    }
}
