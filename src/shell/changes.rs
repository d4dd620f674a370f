//! The differences between two configurations: as lines for `compare`, and as edits for `update` and
//! `rollback`.

use super::names::{name, path_text, step_text};
use super::parser::creation;
use super::pipes::DataFormat;
use super::show::{DataInstance, DataLines, Instances, Lines, command_prefix, part_of};
use crate::datastore::edit::{EditOperation, Insert};
use crate::management::path_edit::{PathEdit, key_of};
use crate::yang::build::rooted;
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerExistence, Diff, Entries, EntriesChange, EntryChange, Key,
    NodeChange, Seed, Tree, diff,
};
use std::iter::once;
use std::sync::Arc;

/// A change of a child of `parent`.
#[derive(Debug)]
pub(crate) struct TreeChange {
    pub(super) parent: InstancePath,
    pub(super) node: NodeId,
    pub(super) kind: ChangeKind,
}

#[derive(Debug)]
pub(super) enum ChangeKind {
    /// For a list or leaf-list, both parts have only the entries that are removed or added.
    Data { old: Option<Child>, new: Option<Child> },
    /// An entry has a new place: behind another one, or at the beginning.
    Moved { entry: Selector, after: Option<Selector> },
}

/// Returns the changes that turn `old` into `new`, in an order in which they can be made.
pub(crate) fn changes(schema: &Schema, old: &Tree, new: &Tree) -> Vec<TreeChange> {
    let mut walk = ChangeWalk { schema, parent: InstancePath::default(), found: Vec::new() };
    walk.children([&old.root, &new.root], &diff(old, new));
    walk.found
}

/// The recursion is as deep as the schema.
struct ChangeWalk<'a> {
    schema: &'a Schema,
    parent: InstancePath,
    found: Vec<TreeChange>,
}

impl ChangeWalk<'_> {
    fn children(&mut self, both: [&Container; 2], diff: &Diff) {
        let (schema, nothing) = (self.schema, Container::default());
        // Removals come first, because a node of another case of a choice would remove them, too.
        let (removed, others): (Vec<_>, Vec<_>) =
            diff.changes.iter().partition(|(node, _)| both[1].get(*node).is_none());
        for (node, change) in removed.into_iter().chain(others) {
            match (change, both.map(|it| it.get(*node))) {
                (NodeChange::Container { existence, inner }, _)
                    if *existence == ContainerExistence::Kept
                        || schema.node(*node).is_non_presence_container() =>
                {
                    self.inside(
                        *node,
                        both.map(|it| it.container(*node).unwrap_or(&nothing)),
                        inner,
                    );
                }
                (
                    NodeChange::List(change @ EntriesChange::Changed { entries, .. }),
                    [Some(ChildRef::List(old)), Some(ChildRef::List(new))],
                ) => {
                    self.entries(*node, both, change, [old, new]);
                    for (key, change) in entries {
                        if let (EntryChange::Changed(inner), Some(old), Some(new)) =
                            (change, old.get(key), new.get(key))
                        {
                            self.inside(*node, [old, new], inner);
                        }
                    }
                }
                (
                    NodeChange::LeafList(change),
                    [Some(ChildRef::LeafList(old)), Some(ChildRef::LeafList(new))],
                ) => self.entries(*node, both, change, [old, new]),
                _ => self.data(*node, both, None),
            }
        }
    }

    fn inside(&mut self, node: NodeId, both @ [_, new]: [&Container; 2], diff: &Diff) {
        self.parent.0.push(InstanceStep { node, selector: self.schema.selector_of(node, new) });
        self.children(both, diff);
        self.parent.0.pop();
    }

    /// Adds the entries that are removed, created or moved.
    fn entries<V, D>(
        &mut self,
        node: NodeId,
        both @ [_, parent]: [&Container; 2],
        change: &EntriesChange<V, D>,
        [old, new]: [&Entries<V>; 2],
    ) {
        let EntriesChange::Changed { entries, placed } = change else { return };
        for (key, change) in entries {
            match change {
                EntryChange::Removed(_) => self.data(node, both, Some(key)),
                EntryChange::Created(_) if placed.is_empty() => self.data(node, both, Some(key)),
                EntryChange::Created(_) | EntryChange::Changed(_) => {}
            }
        }
        // New entries at the end of the list get their places by the order of their creation.
        let mut following = None;
        let appended = placed.iter().rev().take_while(|it| {
            let next = new.iter_after(&it.key).next().map(|(key, _)| key);
            old.get(&it.key).is_none() && following.replace(&it.key) == next
        });
        let moved = placed.len() - appended.count();
        let schema = self.schema;
        let selector = |key: &Key| {
            instance_steps(schema, node, part_of(schema, parent, node, Some(key)))
                .next()
                .map(|step| step.selector)
        };
        for (at, it) in placed.iter().enumerate() {
            if old.get(&it.key).is_none() {
                self.data(node, both, Some(&it.key));
            }
            if let Some(entry) = selector(&it.key).filter(|_| at < moved) {
                let kind = ChangeKind::Moved { entry, after: it.after.as_ref().and_then(selector) };
                self.found.push(TreeChange { parent: self.parent.clone(), node, kind });
            }
        }
    }

    fn data(&mut self, node: NodeId, both: [&Container; 2], key: Option<&Key>) {
        let [old, new] = both.map(|parent| part_of(self.schema, parent, node, key));
        self.found.push(TreeChange {
            parent: self.parent.clone(),
            node,
            kind: ChangeKind::Data { old, new },
        });
    }
}

/// Returns the step to each instance in the data of `node`.
pub(super) fn instance_steps(
    schema: &Schema,
    node: NodeId,
    data: Option<Child>,
) -> impl Iterator<Item = InstanceStep> {
    let instances = Instances::of(data.iter().map(|data| (node, data.as_ref())));
    instances.map(|instance| step_of(schema, instance))
}

fn step_of(schema: &Schema, DataInstance { node, data, .. }: DataInstance) -> InstanceStep {
    let selector = match data {
        Child::Container(content) => schema.selector_of(node, &content),
        Child::Leaf(value) if schema.node(node).elements().is_some() => Selector::Value(value),
        Child::Leaf(_) | Child::List(_) | Child::LeafList(_) | Child::Any(_) => Selector::None,
    };
    InstanceStep { node, selector }
}

impl TreeChange {
    /// Returns the edits that make this change.
    pub(crate) fn edits(self, schema: &Schema) -> Vec<PathEdit> {
        let Self { parent, node, kind } = self;
        match kind {
            ChangeKind::Data { old, new: None } => {
                let remove = |step: InstanceStep| {
                    PathEdit::at(parent.child(node, step.selector), EditOperation::Remove, None)
                };
                instance_steps(schema, node, old).filter_map(remove).collect()
            }
            ChangeKind::Data { new, .. } => {
                PathEdit::at(parent.child(node, Selector::None), EditOperation::Merge, new)
                    .into_iter()
                    .collect()
            }
            ChangeKind::Moved { entry, after } => {
                let after =
                    after.and_then(|selector| key_of(schema, &InstanceStep { node, selector }));
                let insert = Some(after.map_or(Insert::First, Insert::After));
                let edit = creation(schema, parent.child(node, entry), EditOperation::Merge);
                edit.map(|edit| PathEdit { insert, ..edit }).into_iter().collect()
            }
        }
    }

    fn lines(self, schema: &Arc<Schema>, format: DataFormat) -> Lines {
        let Self { parent, node, kind } = self;
        let (has_braces, command) =
            (format == DataFormat::Braces, |it| command_prefix(schema, it, &parent));
        let lines = |prefix: String, data: Option<Child>| {
            let content = data.map(|data| rooted(schema, Seed::default(), &[], node, data));
            DataLines::new(schema, format, prefix, &content.unwrap_or_default())
        };
        let text = |selector| step_text(schema, &InstanceStep { node, selector });
        match kind {
            ChangeKind::Data { old, new } if has_braces => {
                Box::new(lines("-  ".to_owned(), old).chain(lines("+  ".to_owned(), new)))
            }
            ChangeKind::Data { old, new: None } => {
                let (schema, prefix) = (Arc::clone(schema), command("delete"));
                let instances = Instances::of(old.iter().map(|data| (node, data.as_ref())));
                Box::new(
                    instances
                        .map(move |it| prefix.clone() + &step_text(&schema, &step_of(&schema, it))),
                )
            }
            ChangeKind::Data { new, .. } => Box::new(lines(command("set"), new)),
            ChangeKind::Moved { entry, after } => {
                let list = name(schema, node);
                let place = after
                    .map_or("first".to_owned(), |after| text(after).replacen(&*list, "after", 1));
                let prefix = if has_braces { "!  ".to_owned() } else { command("insert") };
                Box::new(once(format!("{prefix}{} {place}", text(entry))))
            }
        }
    }
}

/// Returns the lines of `compare`: with braces below the path of each parent, or as commands.
pub(crate) fn change_lines(
    schema: &Arc<Schema>,
    changes: Vec<TreeChange>,
    format: DataFormat,
) -> Lines {
    let (schema, mut last_parent) = (Arc::clone(schema), None);
    Box::new(changes.into_iter().flat_map(move |change| {
        let is_new = last_parent.replace(change.parent.clone()).as_ref() != Some(&change.parent);
        let heading = (is_new && format == DataFormat::Braces).then(|| {
            match &*path_text(&schema, &change.parent) {
                "" => "[top]".to_owned(),
                path => format!("[{path}]"),
            }
        });
        heading.into_iter().chain(change.lines(&schema, format))
    }))
}
