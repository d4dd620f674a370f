//! The edits of a `push-change-update` (RFC 8641, 3.5.2).
//!
//! Where the RFC leaves a choice:
//! - A container without `presence` is never created or deleted, only its children are.
//! - State has no order, so it has no `insert` and no `move`.
//! - An entry of a list without keys has no identifier, and neither has a repeated value. Their parent is replaced.

use super::selection::DataUpdate;
use crate::base::limits::CHURN_NODES_MAX;
use crate::base::steps::{Steps, Stopped};
use crate::management::instances::{content_at, part_of};
use crate::management::path_edit::key_of;
use crate::yang::changes::{ChangedContent, Effect, PreviousEntry, Unchanged};
use crate::yang::path::InstancePath;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, ChildRef, Tree, diff_within};
use std::collections::{BTreeMap, BTreeSet};

/// An edit takes at least this many bytes.
const STEPS_PER_EDIT: u64 = 64;

/// The change of one instance.
pub(crate) struct PushEdit {
    pub(super) operation: &'static str,
    pub(super) target: InstancePath,
    pub(super) place: Option<PreviousEntry>,
}

/// The instances that have changed in a dampening period.
#[derive(Clone, Default)]
pub(crate) struct Churn {
    /// True for those that were created.
    targets: BTreeMap<InstancePath, bool>,
    pub(super) is_incomplete: bool,
}

impl Churn {
    /// Adds the edits of one change. `None` stands for too many.
    pub(crate) fn add(&mut self, edits: Option<Vec<PushEdit>>) {
        self.is_incomplete |= edits.is_none();
        for PushEdit { operation, target, .. } in edits.into_iter().flatten() {
            if self.targets.len() >= CHURN_NODES_MAX && !self.targets.contains_key(&target) {
                self.is_incomplete = true;
                return;
            }
            *self.targets.entry(target).or_default() |= operation == "create";
        }
    }
}

/// Returns the edits of an update, also for the instances that have changed and are as before.
pub(crate) fn edits(
    schema: &Schema,
    update: &DataUpdate,
    steps: &Steps<'_>,
) -> Result<Vec<PushEdit>, Stopped> {
    let mut walk = EditWalk { schema, steps, path: InstancePath::default(), found: Vec::new() };
    walk.content(ChangedContent::of(
        [&update.before, &update.after],
        &diff_within(&update.before, &update.after, steps)?,
    ))?;
    let whole =
        walk.found.iter().filter(|it| !update.churn.targets.is_empty() && it.operation != "move");
    let mut covered = BTreeSet::from_iter(whole.map(|it| it.target.0.clone()));
    for (target, was_created) in &update.churn.targets {
        steps.take(1)?;
        if (0..=target.0.len()).filter_map(|len| target.0.get(..len)).any(|it| covered.contains(it))
        {
            continue;
        }
        let exists = target.0.is_empty() || value_at(schema, &update.after, target).is_some();
        covered.insert(target.0.clone());
        walk.path.clone_from(target);
        walk.add(
            if !exists {
                "delete"
            } else if *was_created {
                "create"
            } else {
                "replace"
            },
            None,
        )?;
    }
    Ok(walk.found)
}

/// Returns the instance at `path` as the only one of its node.
pub(super) fn value_at(
    schema: &Schema,
    tree: &Tree,
    path: &InstancePath,
) -> Option<(NodeId, Child)> {
    let (step, above) = path.0.split_last()?;
    Some((
        step.node,
        part_of(
            schema,
            content_at(schema, &tree.root, above)?,
            step.node,
            key_of(schema, step).as_ref(),
        )?,
    ))
}

/// The recursion is as deep as the schema.
struct EditWalk<'a> {
    schema: &'a Schema,
    steps: &'a Steps<'a>,
    path: InstancePath,
    found: Vec<PushEdit>,
}

impl EditWalk<'_> {
    fn add(
        &mut self,
        operation: &'static str,
        place: Option<PreviousEntry>,
    ) -> Result<(), Stopped> {
        self.found.push(PushEdit { operation, target: self.path.clone(), place });
        self.steps.take(STEPS_PER_EDIT)
    }

    fn lacks_identifiers(&self, content: ChangedContent<'_>, node: NodeId) -> bool {
        !self.schema.node(node).config
            && content.sides.into_iter().filter_map(|it| it?.get(node)).any(|child| match child {
                ChildRef::List(_) => self.schema.keys(node).is_empty(),
                ChildRef::LeafList(all) => {
                    all.iter().any(|(key, value)| *key != self.schema.leaf_list_key(node, value))
                }
                _ => false,
            })
    }

    fn content(&mut self, content: ChangedContent<'_>) -> Result<(), Stopped> {
        let (schema, [_, after]) = (self.schema, content.sides);
        if content.nodes().any(|node| self.lacks_identifiers(content, node)) {
            return self.add(after.map_or("delete", |_| "replace"), None);
        }
        // Removals come first, because a node of another case of a choice would remove them, too.
        let mut nodes = Vec::from_iter(content.nodes());
        nodes.sort_by_key(|node| after.and_then(|it| it.get(*node)).is_some());
        for instance in
            nodes.into_iter().flat_map(|node| content.instances(node, Unchanged::Skipped))
        {
            let node = schema.node(instance.node);
            let place = instance.previous(schema, content).filter(|_| node.config);
            self.path.0.push(instance.step(schema));
            match instance.effect() {
                _ if node.is_non_presence_container() => self.content(instance.content)?,
                Effect::Created => {
                    self.add(place.as_ref().map_or("create", |_| "insert"), place)?
                }
                Effect::Deleted => self.add("delete", None)?,
                Effect::Modified => self.add("replace", None)?,
                Effect::Moved | Effect::Kept => {
                    if place.is_some() {
                        self.add("move", place)?;
                    }
                    self.content(instance.content)?;
                }
            }
            self.path.0.pop();
        }
        Ok(())
    }
}
