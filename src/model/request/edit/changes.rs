//! The changes between two configurations, in an order in which they can be made as edits.

use crate::base::memory::growth::{self, NoMemory};
use crate::base::steps::Stopped;
use crate::datastore::edit::{EditOperation, Insert};
use crate::request::edit::path_edit::{PathEdit, creation, key_of};
use crate::request::instances::{instance_steps, part_of};
use crate::yang::changes::{ChangedContent, ChangedInstance, Effect, Unchanged};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, ChildRef, ContainerRef, Key, Tree, diff_within};

/// A change of a child of `parent`.
#[derive(Debug)]
pub struct TreeChange {
    pub parent: InstancePath,
    pub node: NodeId,
    pub kind: ChangeKind,
}

/// The kind of a `TreeChange`.
#[derive(Debug)]
pub enum ChangeKind {
    /// For a list or leaf-list, both parts have only the entries that are removed or added.
    Data { old: Option<Child>, new: Option<Child> },
    /// An entry has a new place: behind another one, or at the beginning.
    Moved { entry: Selector, after: Option<Selector> },
}

/// Returns the changes that turn `old` into `new`, in an order in which they can be made.
pub fn changes(schema: &Schema, old: &Tree, new: &Tree) -> Result<Vec<TreeChange>, NoMemory> {
    selected_changes(schema, [old, new], |_| true)
}

/// Returns those of the `changes` that move an entry.
pub(crate) fn moves(schema: &Schema, old: &Tree, new: &Tree) -> Result<Vec<TreeChange>, NoMemory> {
    selected_changes(schema, [old, new], |kind| matches!(kind, ChangeKind::Moved { .. }))
}

fn selected_changes(
    schema: &Schema,
    [old, new]: [&Tree; 2],
    is_selected: fn(&ChangeKind) -> bool,
) -> Result<Vec<TreeChange>, NoMemory> {
    let diff = diff_within(old, new, &growth::steps()).map_err(|Stopped| NoMemory)?;
    let parent = InstancePath::default();
    let mut walk = ChangeWalk { schema, parent, is_selected, found: Vec::new() };
    walk.children(ChangedContent::from_diff([old, new], &diff))?;
    Ok(walk.found)
}

/// The recursion is as deep as the schema.
struct ChangeWalk<'a> {
    schema: &'a Schema,
    parent: InstancePath,
    is_selected: fn(&ChangeKind) -> bool,
    found: Vec<TreeChange>,
}

impl ChangeWalk<'_> {
    fn children(&mut self, content: ChangedContent<'_>) -> Result<(), NoMemory> {
        let has =
            |node| content.before_after.map(|side| side.is_some_and(|it| it.get(node).is_some()));
        // Removals come first, because a node of another case of a choice would remove them, too.
        let (removed, others): (Vec<_>, Vec<_>) = content.nodes().partition(|node| !has(*node)[1]);
        for node in removed.into_iter().chain(others) {
            let is_implied = self.schema.node(node).is_non_presence_container();
            if has(node) != [true; 2] && !is_implied {
                self.data(node, content, None);
                continue;
            }

            let mut instances = Vec::new();
            for instance in content.instances(node, Unchanged::Skipped) {
                growth::take(size_of_val(&instance))?;
                instances.push(instance);
            }

            if !is_implied {
                self.instances(content, &instances)?;
            }
            for instance in instances.iter().filter(|it| is_implied || it.content.diff.is_some()) {
                self.parent.0.push(instance.step(self.schema));
                self.children(instance.content)?;
                self.parent.0.pop();
            }
        }
        Ok(())
    }

    /// Adds the changes of the instances of one node, without those of their content.
    fn instances(
        &mut self,
        content: ChangedContent<'_>,
        instances: &[ChangedInstance<'_>],
    ) -> Result<(), NoMemory> {
        let (schema, [_, Some(parent)]) = (self.schema, content.before_after) else {
            return Ok(());
        };
        // New entries at the end of the list get their places by the order of their creation.
        let mut following = None;
        let appended = instances.iter().rev().take_while(|it| {
            let is_next = |key| following.replace(key) == key_after(parent, it.node, key);
            it.effect() == Effect::Created && it.placement.and(it.key).is_some_and(is_next)
        });
        let moved = instances.len() - appended.count();
        for (at, instance @ &ChangedInstance { node, key, placement: place, .. }) in
            instances.iter().enumerate()
        {
            growth::take(2 * size_of::<TreeChange>())?;
            if !matches!(instance.effect(), Effect::Kept | Effect::Moved) {
                self.data(node, content, key);
            }
            if let Some(place) = place.filter(|_| at < moved) {
                let before =
                    place.after.as_ref().and_then(|key| part_of(schema, parent, node, Some(key)));
                let after = instance_steps(schema, node, before).next().map(|step| step.selector);
                let kind = ChangeKind::Moved { entry: instance.step(schema).selector, after };
                self.add(node, kind);
            }
        }
        Ok(())
    }

    fn data(&mut self, node: NodeId, content: ChangedContent<'_>, key: Option<&Key>) {
        let [old, new] =
            content.before_after.map(|parent| part_of(self.schema, parent?, node, key));
        self.add(node, ChangeKind::Data { old, new });
    }

    fn add(&mut self, node: NodeId, kind: ChangeKind) {
        if (self.is_selected)(&kind) {
            self.found.push(TreeChange { parent: self.parent.clone(), node, kind });
        }
    }
}

fn key_after<'a>(parent: ContainerRef<'a>, list: NodeId, key: &Key) -> Option<&'a Key> {
    match parent.get(list)? {
        ChildRef::List(entries) => entries.iter_after(key).next().map(|(key, _)| key),
        ChildRef::LeafList(entries) => entries.iter_after(key).next().map(|(key, _)| key),
        _ => None,
    }
}

impl TreeChange {
    /// Returns the edits that make this change.
    pub(crate) fn edits(self, schema: &Schema) -> Box<dyn Iterator<Item = PathEdit> + '_> {
        let Self { parent, node, kind } = self;
        match kind {
            ChangeKind::Data { old, new: None } => {
                let remove = move |step: InstanceStep| {
                    PathEdit::at(parent.child(node, step.selector), EditOperation::Remove, None)
                };
                Box::new(instance_steps(schema, node, old).filter_map(remove))
            }
            ChangeKind::Data { new, .. } => Box::new(
                PathEdit::at(parent.child(node, Selector::None), EditOperation::Merge, new)
                    .into_iter(),
            ),
            ChangeKind::Moved { entry, after } => {
                let after =
                    after.and_then(|selector| key_of(schema, &InstanceStep { node, selector }));
                let insert = Some(after.map_or(Insert::First, Insert::After));
                let edit = creation(schema, parent.child(node, entry), EditOperation::Merge);
                Box::new(edit.map(|edit| PathEdit { insert, ..edit }).into_iter())
            }
        }
    }
}
