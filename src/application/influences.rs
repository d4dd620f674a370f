//! Finds the data outside a list entry that decide which default values are in use inside it.
//!
//! A `when` expression can read any data. So a change elsewhere can change an entry as an application
//! gets it, although nothing that is stored in the entry changes.

use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ContainerExistence, Diff, EntriesChange, EntryChange, NodeChange};
use crate::yang::xpath::ReadSet;
use std::collections::BTreeSet;

/// Data outside the entries of a list that a `when` of a node with defaults inside them reads.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Influence {
    /// The schema nodes from the top. There are none if any data can have an influence.
    pub(crate) path: Vec<NodeId>,
    /// The number of nodes of `path` that lead to an ancestor of the list. The data influence only the
    /// entries in the same instance of this ancestor.
    pub(super) shared: usize,
}

impl Influence {
    /// Returns the influences on the entries of a list.
    pub(super) fn all(schema: &Schema, list: NodeId) -> BTreeSet<Self> {
        let (mut found, mut pending) = (BTreeSet::new(), schema.children(Some(list)).to_vec());
        while let Some(id) = pending.pop() {
            let node = schema.node(id);
            if !node.config || !node.has_defaults {
                continue;
            }
            pending.extend(schema.children(Some(id)));
            let Some(reads) = ReadSet::of_whens(schema, id) else {
                return BTreeSet::from([Self { path: Vec::new(), shared: 0 }]);
            };
            // A parent has a smaller number than its children.
            let outside = reads.nodes.into_iter().filter(|(_, anchor)| *anchor < Some(list));
            found.extend(outside.map(|(read, anchor)| Self {
                path: path_to(schema, Some(read)),
                shared: path_to(schema, anchor).len(),
            }));
        }
        found
    }

    /// Returns whether these data have changed. `diff` is the change of the common ancestor.
    pub(super) fn has_changed(&self, diff: &Diff) -> bool {
        touches(diff, self.path.get(self.shared..).unwrap_or_default())
    }
}

fn path_to(schema: &Schema, node: Option<NodeId>) -> Vec<NodeId> {
    let upwards = std::iter::successors(node, |node| schema.node(*node).parent);
    let mut path: Vec<NodeId> = upwards.collect();
    path.reverse();
    path
}

/// The recursion is at most as deep as the schema.
fn touches(diff: &Diff, path: &[NodeId]) -> bool {
    let Some((node, rest)) = path.split_first() else { return !diff.is_empty() };
    match diff.changes.iter().find(|(other, _)| other == node) {
        None => false,
        Some((_, NodeChange::Container { existence: ContainerExistence::Kept, inner })) => {
            touches(inner, rest)
        }
        Some((_, NodeChange::List(EntriesChange::Changed { entries, placed }))) => {
            !placed.is_empty()
                || entries.iter().any(|(_, change)| match change {
                    EntryChange::Changed(inner) => touches(inner, rest),
                    EntryChange::Created(_) | EntryChange::Removed(_) => true,
                })
        }
        Some(_) => true,
    }
}
