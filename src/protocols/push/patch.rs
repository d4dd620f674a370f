//! The edits of a `push-change-update` (RFC 8641, 3.5.2).
//!
//! Where the RFC leaves a choice:
//! - A container without `presence` is never created or deleted, only its children are.
//! - State has no order, so it has no `insert` and no `move`.
//! - An entry of a list without keys has no identifier, and neither has a repeated value. Their
//!   parent is replaced.

use super::selection::DataUpdate;
use crate::limits::CHURN_NODES_MAX;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::request::edit::path_edit::key_of;
use quorate_model::request::instances::{content_at, part_of};
use quorate_model::yang::changes::{ChangedContent, Effect, PreviousEntry, Unchanged};
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, ChildRef, Text, Tree, diff_within};
use std::collections::{BTreeMap, BTreeSet};

/// An edit takes at least this many bytes.
const STEPS_PER_EDIT: u64 = 64;

/// The change of one instance.
#[derive(Clone)]
pub struct PushEdit {
    pub(super) operation: ChangeType,
    pub(super) target: InstancePath,
    /// The new position of an entry that is inserted or moved.
    pub(super) position: Option<PreviousEntry>,
}

/// The operation of an edit: the type `change-type` of RFC 8641.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChangeType {
    Create,
    Delete,
    Insert,
    Move,
    Replace,
}

/// The instances that have changed in a dampening period.
#[derive(Clone, Default)]
pub struct Churn {
    /// Says for each instance whether one of the changes has created it.
    targets: BTreeMap<InstancePath, bool>,
    /// True if more instances have changed than `targets` may hold.
    pub(super) is_incomplete: bool,
    bytes: usize,
}

impl ChangeType {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Delete => "delete",
            Self::Insert => "insert",
            Self::Move => "move",
            Self::Replace => "replace",
        }
    }
}

impl Churn {
    /// Returns about how much memory it takes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds the result of `edits` for one change.
    pub fn add(&mut self, edits: Result<Vec<PushEdit>, Stopped>) {
        let Ok(edits) = edits else {
            self.is_incomplete = true;
            return;
        };

        for PushEdit { operation, target, .. } in edits {
            if self.targets.len() >= CHURN_NODES_MAX && !self.targets.contains_key(&target) {
                self.is_incomplete = true;
                return;
            }

            let was_created = self.targets.entry(target).or_insert_with_key(|target| {
                self.bytes += bytes_of(target);
                false
            });
            *was_created |= operation == ChangeType::Create;
        }
    }
}

/// Returns about how much memory a path takes as a key of a map.
fn bytes_of(path: &InstancePath) -> usize {
    const OVERHEAD_BYTES: usize = 64;

    let text_bytes = |text: &Text| size_of::<Text>() + text.len();
    let selector_bytes = |step: &InstanceStep| match &step.selector {
        Selector::Keys(keys) => keys.iter().map(text_bytes).sum(),
        Selector::Value(value) => value.len(),
        Selector::None | Selector::Position(_) => 0,
    };
    let selectors: usize = path.0.iter().map(selector_bytes).sum();
    OVERHEAD_BYTES + path.0.capacity() * size_of::<InstanceStep>() + selectors
}

/// Returns the edits of an update.
pub fn edits(
    schema: &Schema,
    update: &DataUpdate,
    steps: &Steps<'_>,
) -> Result<Vec<PushEdit>, Stopped> {
    let mut walk = EditWalk { schema, steps, path: InstancePath::default(), found: Vec::new() };
    walk.add_difference(&update.before, &update.after)?;
    walk.add_churn(&update.churn, &update.after)?;
    Ok(walk.found)
}

/// Returns the instance at `path` with its schema node. An entry comes as a list of one entry.
pub(super) fn value_at(
    schema: &Schema,
    tree: &Tree,
    path: &InstancePath,
) -> Option<(NodeId, Child)> {
    let (step, above) = path.0.split_last()?;
    let parent = content_at(schema, tree.root.as_ref(), above)?;
    let value = part_of(schema, parent, step.node, key_of(schema, step).as_ref())?;
    Some((step.node, value))
}

/// Collects the edits of an update. The recursion is as deep as the schema.
struct EditWalk<'a> {
    schema: &'a Schema,
    steps: &'a Steps<'a>,
    /// The target of the next edit.
    path: InstancePath,
    found: Vec<PushEdit>,
}

impl EditWalk<'_> {
    fn add(
        &mut self,
        operation: ChangeType,
        position: Option<PreviousEntry>,
    ) -> Result<(), Stopped> {
        self.found.push(PushEdit { operation, target: self.path.clone(), position });
        self.steps.take(STEPS_PER_EDIT)
    }

    fn add_difference(&mut self, before: &Tree, after: &Tree) -> Result<(), Stopped> {
        let diff = diff_within(before, after, self.steps)?;
        self.add_content(ChangedContent::from_diff([before, after], &diff))
    }

    fn add_content(&mut self, content: ChangedContent<'_>) -> Result<(), Stopped> {
        let [_, after] = content.before_after;
        if content.nodes().any(|node| self.lacks_identifiers(content, node)) {
            let operation = if after.is_some() { ChangeType::Replace } else { ChangeType::Delete };
            return self.add(operation, None);
        }

        // Removals come first, because a node of another case of a choice would remove them, too.
        let mut nodes: Vec<_> = content.nodes().collect();
        nodes.sort_by_key(|node| after.and_then(|after| after.get(*node)).is_some());

        let schema = self.schema;
        let instances =
            nodes.into_iter().flat_map(|node| content.instances(node, Unchanged::Skipped));
        for instance in instances {
            let node = schema.node(instance.node);
            let position = if node.config { instance.previous(schema, content) } else { None };

            self.path.0.push(instance.step(schema));
            match instance.effect() {
                _ if node.is_non_presence_container() => self.add_content(instance.content)?,
                Effect::Created if position.is_some() => self.add(ChangeType::Insert, position)?,
                Effect::Created => self.add(ChangeType::Create, None)?,
                Effect::Deleted => self.add(ChangeType::Delete, None)?,
                Effect::Modified => self.add(ChangeType::Replace, None)?,
                Effect::Moved | Effect::Kept => {
                    if position.is_some() {
                        self.add(ChangeType::Move, position)?;
                    }
                    self.add_content(instance.content)?;
                }
            }
            self.path.0.pop();
        }
        Ok(())
    }

    /// Adds edits for the instances that have changed and changed back. The difference lacks them,
    /// but the receiver must learn of them (RFC 8641, 3.3).
    fn add_churn(&mut self, churn: &Churn, after: &Tree) -> Result<(), Stopped> {
        if churn.targets.is_empty() {
            return Ok(());
        }

        // A move says nothing about the content of its target.
        let covering = self.found.iter().filter(|edit| edit.operation != ChangeType::Move);
        let mut covered: BTreeSet<_> = covering.map(|edit| edit.target.0.clone()).collect();

        for (target, was_created) in &churn.targets {
            self.steps.take(1)?;
            if prefixes(target).any(|prefix| covered.contains(prefix)) {
                continue;
            }

            let exists = target.0.is_empty() || value_at(self.schema, after, target).is_some();
            let operation = if !exists {
                ChangeType::Delete
            } else if *was_created {
                ChangeType::Create
            } else {
                ChangeType::Replace
            };

            covered.insert(target.0.clone());
            self.path.clone_from(target);
            self.add(operation, None)?;
        }
        Ok(())
    }

    /// Returns whether `node` has old or new entries that no path can name.
    fn lacks_identifiers(&self, content: ChangedContent<'_>, node: NodeId) -> bool {
        if self.schema.node(node).config {
            return false;
        }

        let mut versions =
            content.before_after.into_iter().flatten().filter_map(|side| side.get(node));
        versions.any(|child| match child {
            ChildRef::List(_) => self.schema.keys(node).is_empty(),
            // A repeated value is stored under another key than its own.
            ChildRef::LeafList(values) => {
                values.iter().any(|(key, value)| *key != self.schema.leaf_list_key(node, value))
            }
            _ => false,
        })
    }
}

/// Returns the paths from the root down to `path`, including both.
fn prefixes(path: &InstancePath) -> impl Iterator<Item = &[InstanceStep]> {
    (0..=path.0.len()).filter_map(move |len| path.0.get(..len))
}
