//! The footprint of the difference between two trees. It shows what others have changed.

use super::{Footprint, KeyStep};
use crate::base::limits::FOOTPRINT_ROOTS_MAX;
use crate::yang::schema::{NodeId, NodeKind, OrderedBy, Schema};
use crate::yang::tree::{
    ChildRef, Container, ContainerExistence, ContainerRef, Diff, Entries, EntriesChange,
    EntryChange, EntryValue, Key, NodeChange, Tree,
};

impl Footprint {
    /// Returns the footprint of `diff`, which was computed from `old`.
    pub(crate) fn from_diff(schema: &Schema, old: &Tree, diff: &Diff) -> Self {
        let mut collector =
            FootprintCollector { schema, path: Vec::new(), footprint: Footprint::default() };
        collector.inner(old.root.as_ref(), diff);
        collector.footprint
    }
}

/// Collects the footprint of a diff. The recursion is as deep as the schema.
struct FootprintCollector<'a> {
    schema: &'a Schema,
    path: Vec<KeyStep>,
    footprint: Footprint,
}

impl FootprintCollector<'_> {
    /// Adds the changes of the children of a container or list entry.
    fn inner(&mut self, old: ContainerRef<'_>, diff: &Diff) {
        for (node, change) in &diff.changes {
            self.path.push((*node, None));
            self.change(old, *node, change);
            self.path.pop();
            if creates(change) {
                self.footprint.add_case(self.schema, &self.path, old, *node);
            }
        }
    }

    fn change(&mut self, old: ContainerRef<'_>, id: NodeId, change: &NodeChange) {
        match change {
            NodeChange::Leaf { .. } | NodeChange::Any { .. } => self.root(),
            NodeChange::Container { existence, inner } => {
                // A non-presence container has no meaning apart from its content.
                let implied = matches!(
                    self.schema.node_checked(id).map(|node| &node.kind),
                    Some(NodeKind::Container { presence: false })
                );
                if *existence == ContainerExistence::Kept || (implied && !inner.is_empty()) {
                    let empty = Container::default();
                    let old = match old.get(id) {
                        Some(ChildRef::Container(old)) => old,
                        Some(_) | None => empty.as_ref(),
                    };
                    self.inner(old, inner);
                } else {
                    self.root();
                }
            }
            NodeChange::List(change) => {
                let old = match old.get(id) {
                    Some(ChildRef::List(old)) => Some(old),
                    Some(_) | None => None,
                };
                self.entries(change, |collector, key, inner| {
                    if let Some(old) = old.and_then(|old| old.get(key)) {
                        collector.inner(old, inner);
                    } else {
                        collector.root();
                    }
                });
            }
            NodeChange::LeafList(change) => {
                self.entries(change, |collector, _, _| collector.root())
            }
        }
    }

    fn entries<V: EntryValue, D>(
        &mut self,
        change: &EntriesChange<V, D>,
        mut changed: impl FnMut(&mut Self, &Key, &D),
    ) {
        match change {
            // A new entry of a user-ordered list touches the whole list, because it has a position
            // among the others. A removed entry does not change their order.
            EntriesChange::Created(entries) if entries.order() == OrderedBy::System => {
                self.all(entries);
            }
            EntriesChange::Removed(Some(entries)) => self.all(entries),
            EntriesChange::Created(_) | EntriesChange::Removed(None) => self.root(),
            EntriesChange::Changed { placed, .. } if !placed.is_empty() => self.root(),
            EntriesChange::Changed { entries, .. } => {
                for (key, change) in entries {
                    self.select(Some(key));
                    match change {
                        EntryChange::Created(_) | EntryChange::Removed(_) => self.root(),
                        EntryChange::Changed(inner) => changed(self, key, inner),
                    }
                }
                self.select(None);
            }
        }
    }

    /// Adds each entry as a root, or the whole list if there are too many entries.
    fn all<V: EntryValue>(&mut self, entries: &Entries<V>) {
        if entries.len() > FOOTPRINT_ROOTS_MAX {
            return self.root();
        }
        for (key, _) in entries.iter() {
            self.select(Some(key));
            self.root();
        }
        self.select(None);
    }

    /// Lets the last step of the path point to the entry with this key, or to the whole list.
    fn select(&mut self, key: Option<&Key>) {
        if let Some((_, slot)) = self.path.last_mut() {
            *slot = key.cloned();
        }
    }

    fn root(&mut self) {
        self.footprint.add(self.path.clone());
    }
}

/// Returns whether the change creates a node that was absent.
fn creates(change: &NodeChange) -> bool {
    match change {
        NodeChange::Leaf { old, new } => old.is_none() && new.is_some(),
        NodeChange::Any { old, new } => old.is_none() && new.is_some(),
        NodeChange::Container { existence, .. } => *existence == ContainerExistence::Created,
        NodeChange::List(change) => matches!(change, EntriesChange::Created(_)),
        NodeChange::LeafList(change) => matches!(change, EntriesChange::Created(_)),
    }
}
