//! Finds the data that decide which default values are in use at and below a schema path.
//!
//! A `when` expression can read any data, and data in one case of a choice end the defaults of the
//! others. So a change elsewhere can change the values in use, although nothing that is stored there
//! changes.

use crate::yang::schema::{NodeId, Schema, SchemaNode};
use crate::yang::tree::{ContainerExistence, Diff, EntriesChange, EntryChange, NodeChange};
use crate::yang::xpath::ReadSet;
use std::collections::{BTreeMap, BTreeSet};

/// The data that decide about the defaults at and below one schema path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Influences {
    /// The paths of the data, relative to an ancestor that they share with the default. They influence
    /// only defaults in the same instance of this ancestor. `None` is the root.
    reads: BTreeMap<Option<NodeId>, BTreeSet<Vec<NodeId>>>,
    /// True if the schema does not determine what a condition reads.
    reads_anything: bool,
    /// The paths of those data that are not at, above or below the schema path.
    outside: Vec<Vec<NodeId>>,
    /// The nodes whose defaults can come and go, and their ancestors.
    pub(super) ways: BTreeSet<NodeId>,
}

impl Influences {
    /// Analyses the nodes at and below `path`. That takes time with large models.
    pub fn for_path(schema: &Schema, path: &[NodeId]) -> Self {
        let last = path.last().copied();
        let mut pending = last.map_or_else(|| schema.children(None).to_vec(), |last| vec![last]);
        let (mut found, mut read) = (Self::default(), BTreeSet::new());
        while let Some(id) = pending.pop() {
            let node = schema.node(id);
            if !node.config || !node.has_defaults {
                continue;
            }
            pending.extend(&node.children);
            // The defaults of the last node also depend on the nodes above it.
            if !(is_implied(node) && (is_conditional(node) || Some(id) == last)) {
                continue;
            }
            found.ways.extend(schema.path_to(Some(id)));
            let Some(reads) = ReadSet::for_presence(schema, [(id, Some(id))]) else {
                found.reads_anything = true;
                continue;
            };
            for (other, anchor) in reads.nodes {
                if schema.node(other).config && anchor != Some(other) {
                    let below = schema.path_to(Some(other)).split_off(schema.path_to(anchor).len());
                    found.reads.entry(anchor).or_default().insert(below);
                    read.insert(schema.path_to(Some(other)));
                }
            }
        }
        // A path stands for changes above it, too. So its ancestors would only add unrelated data.
        let is_above = |one: &Vec<NodeId>| {
            read.range(one.clone()..).nth(1).is_some_and(|it| it.starts_with(one))
        };
        let is_outside =
            |one: &&Vec<NodeId>| !one.starts_with(path) && !path.starts_with(one) && !is_above(one);
        found.outside = match found.reads_anything {
            true => vec![Vec::new()],
            false => read.iter().filter(is_outside).cloned().collect(),
        };
        found
    }

    /// Returns the other paths whose changes can change the defaults. An empty one is the whole
    /// configuration.
    pub fn outside(&self) -> &[Vec<NodeId>] {
        &self.outside
    }

    /// Returns each node on the way to these data, with an ancestor in which it has an influence. Returns `None` if
    /// all data may have one.
    pub fn anchors(&self) -> Option<impl Iterator<Item = (NodeId, Option<NodeId>)>> {
        let all = self
            .reads
            .iter()
            .flat_map(|(anchor, paths)| paths.iter().flatten().map(|it| (*it, *anchor)));
        (!self.reads_anything).then_some(all)
    }

    /// Returns whether one entry of `list` can influence the defaults of another.
    pub fn cross_entries_of(&self, list: NodeId) -> bool {
        self.reads.values().flatten().any(|path| path.contains(&list))
    }

    /// Returns whether defaults anywhere in an instance of `node` can have changed, because of these
    /// changes of its children. `None` is the root.
    pub fn have_changed(&self, node: Option<NodeId>, diff: &Diff) -> bool {
        self.reads_anything && !diff.is_empty()
            || self.reads.get(&node).is_some_and(|paths| paths.iter().any(|it| touches(diff, it)))
    }
}

/// Returns whether a node can exist without being stored.
pub(super) fn is_implied(node: &SchemaNode) -> bool {
    node.is_non_presence_container() || !node.defaults().is_empty()
}

/// Returns whether a node has a `when`, or is in a choice.
pub(super) fn is_conditional(node: &SchemaNode) -> bool {
    !node.whens.is_empty() || !node.cases.is_empty()
}

/// Returns whether an instance of the last node has come, gone or moved, or has another value. The
/// recursion is at most as deep as the schema.
fn touches(diff: &Diff, path: &[NodeId]) -> bool {
    let Some((node, rest)) = path.split_first() else { return false };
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
