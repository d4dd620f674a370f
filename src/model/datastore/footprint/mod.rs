//! The footprint of a change: the roots of the subtrees that it touched. Two changes are
//! independent if their footprints do not overlap.
//!
//! Comparing the paths of changed leafs would not be enough. It would miss these conflicts: one
//! change deletes an entry and another edits it; two changes select different cases of a choice;
//! two changes insert entries at the same position of a user-ordered list.

pub(super) mod from_diff;
pub mod named;
#[cfg(test)]
pub(super) mod tests;

use super::apply::choices::cases;
use crate::base::limits::FOOTPRINT_ROOTS_MAX;
use crate::base::steps::Stopped;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{CaseOf, ChoiceId, NodeId, NodeKind, Schema};
use crate::yang::tree::{ChildRef, ContainerRef, Key, KeyPath, Text, Tree};
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use std::collections::BTreeSet;
use std::ops::Bound;

/// One level of a path. With a key, it is a list or leaf-list entry. Without a key, it is the whole
/// list, or any other node.
pub(super) type KeyStep = (NodeId, Option<Key>);

/// The roots of the subtrees that a change touched:
/// - a leaf, anydata, anyxml or leaf-list entry that was set or deleted, even if it was absent;
/// - a list entry or presence container that was created, replaced or deleted, or that the request
///   contains without content;
/// - a container, entry or datastore that was replaced;
/// - a whole user-ordered list in which an entry was inserted or moved;
/// - all nodes of a choice in which another case was selected.
///
/// Invariant: no root contains another one. There are at most `FOOTPRINT_ROOTS_MAX` roots; beyond
/// this, the deepest ones are replaced by their parents.
#[derive(Debug, Clone, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub struct Footprint {
    /// The roots. If a root was added because another case of a choice was selected, the value is
    /// the node that selected the case. The map is persistent, because each edit copies its candidate.
    #[serde(deserialize_with = "crate::base::maps::decode_map")]
    roots: OrdMap<Vec<KeyStep>, Option<NodeId>>,
}

impl Footprint {
    /// Returns the footprint of a change of the whole datastore, such as copy-config and the
    /// default operation `replace`.
    pub fn everything() -> Self {
        Self { roots: OrdMap::unit(Vec::new(), None) }
    }

    /// Returns whether nothing was touched.
    pub fn is_empty(&self) -> bool {
        self.roots.is_empty()
    }

    /// Returns the roots in ascending order.
    pub fn roots(&self) -> impl Iterator<Item = KeyPath> + '_ {
        self.roots.keys().map(|steps| KeyPath(steps.clone()))
    }

    /// Returns whether the node at `path`, or anything above or below it, was touched.
    pub(super) fn overlaps(&self, path: &KeyPath) -> bool {
        self.above(&path.0).is_some() || self.below(&path.0).next().is_some()
    }

    /// Returns whether a root contains the node at `steps`.
    pub(super) fn covers(&self, steps: &[KeyStep]) -> bool {
        self.above(steps).is_some()
    }

    /// Returns the touched parts of the node at `path`: the node itself, or the roots below it.
    pub(super) fn parts_of(&self, path: &KeyPath) -> Vec<KeyPath> {
        if self.covers(&path.0) {
            return vec![path.clone()];
        }
        self.below(&path.0).map(|(root, _)| KeyPath(root.clone())).collect()
    }

    /// Adds the roots of `other`.
    pub(crate) fn union(&mut self, other: &Footprint) {
        for (steps, origin) in &other.roots {
            self.insert(steps.clone(), *origin);
        }
    }

    /// Adds a root.
    pub(super) fn add(&mut self, steps: Vec<KeyStep>) {
        self.insert(steps, None);
    }

    /// Adds all nodes of the outermost choice in which `chosen` has selected another case. `parent`
    /// is the path of the level, and `before` its content before the change.
    pub(super) fn add_case(
        &mut self,
        schema: &Schema,
        parent: &[KeyStep],
        before: ContainerRef<'_>,
        chosen: NodeId,
    ) {
        let present = |case: &CaseOf| before.iter().any(|(id, _)| cases(schema, id).contains(case));
        // `cases` begins with the outermost choice, which contains the inner ones.
        let Some(switched) = cases(schema, chosen).iter().find(|case| !present(case)) else {
            return;
        };
        for node in choice_nodes(schema, chosen, switched.choice) {
            let mut steps = parent.to_vec();
            steps.push((node, None));
            self.insert(steps, Some(chosen));
        }
    }

    /// Returns the roots that `earlier` lacks, each with the node that has selected its case.
    pub(super) fn roots_beyond<'a>(
        &'a self,
        earlier: &'a Self,
    ) -> impl Iterator<Item = (&'a Vec<KeyStep>, Option<NodeId>)> {
        earlier.roots.diff(&self.roots).filter_map(|item| match item {
            DiffItem::Add(steps, chosen) | DiffItem::Update { new: (steps, chosen), .. } => {
                Some((steps, *chosen))
            }
            DiffItem::Remove(..) => None,
        })
    }

    pub(super) fn insert(&mut self, steps: Vec<KeyStep>, origin: Option<NodeId>) {
        if let Some((last, _)) = self.roots.get_max()
            && *last < steps
        {
            // Fast path: most nodes of a large edit come in ascending order. No root can then lie
            // below `steps`, and only the last root can contain it.
            if !lies_in(&steps, last) {
                self.put(steps, origin);
            }
            return;
        }
        if self.above(&steps).is_some_and(|(root, _)| origin.is_none() || *root != steps) {
            return;
        }
        let within: Vec<Vec<KeyStep>> = self.below(&steps).map(|(root, _)| root.clone()).collect();
        for root in within {
            self.roots.remove(&root);
        }
        self.put(steps, origin);
    }

    fn put(&mut self, steps: Vec<KeyStep>, origin: Option<NodeId>) {
        self.roots.insert(steps, origin);
        if self.roots.len() > FOOTPRINT_ROOTS_MAX {
            self.widen();
        }
    }

    /// Replaces the deepest roots by their parents, until there are at most half as many roots as
    /// allowed, so that this is rarely necessary.
    fn widen(&mut self) {
        while self.roots.len() > FOOTPRINT_ROOTS_MAX / 2 {
            let Some(deepest) = self.roots.keys().map(|steps| depth(steps)).max() else { return };
            let (widened, kept): (Vec<_>, Vec<_>) = std::mem::take(&mut self.roots)
                .into_iter()
                .partition(|(steps, _)| depth(steps) == deepest);
            self.roots = kept.into_iter().collect();
            for (mut steps, _) in widened {
                if let Some((list, Some(_))) = steps.pop() {
                    steps.push((list, None));
                }
                // The new root contains only removed roots, because everything below the parent was
                // among the deepest.
                self.roots.insert(steps, None);
            }
        }
    }

    /// Returns the root that contains `steps`, if there is one. In the order of the roots, the
    /// paths below a root follow it without a gap, and no root contains another one. So only the
    /// last root up to `steps` can contain it.
    fn above(&self, steps: &[KeyStep]) -> Option<(&Vec<KeyStep>, Option<NodeId>)> {
        let (root, origin) = self
            .roots
            .range::<_, [KeyStep]>((Bound::Unbounded, Bound::Included(steps)))
            .next_back()?;
        lies_in(steps, root).then_some((root, *origin))
    }

    /// Returns the roots that lie at or below `steps`.
    fn below<'a>(
        &'a self,
        steps: &'a [KeyStep],
    ) -> impl Iterator<Item = (&'a Vec<KeyStep>, Option<NodeId>)> + 'a {
        self.roots
            .range::<_, [KeyStep]>((Bound::Included(steps), Bound::Unbounded))
            .take_while(|(root, _)| lies_in(root, steps))
            .map(|(root, origin)| (root, *origin))
    }

    /// Returns the paths at which this footprint and `other` overlap, in ascending order and at
    /// most `limit`. If another case of a choice was selected, the path names the node that
    /// selected it. Otherwise it is the deeper one of the two roots.
    pub(crate) fn conflicts(&self, other: &Footprint, limit: usize) -> Vec<KeyPath> {
        self.conflicts_where(other, limit, |_| Ok(true)).unwrap_or_default()
    }

    /// Returns the `conflicts` for which `differs` is true at the deeper one of the two roots.
    pub(super) fn conflicts_where(
        &self,
        other: &Footprint,
        limit: usize,
        differs: impl Fn(&KeyPath) -> Result<bool, Stopped>,
    ) -> Result<Vec<KeyPath>, Stopped> {
        let mut found = BTreeSet::new();
        for (steps, origin) in &self.roots {
            for (theirs, their_origin) in other.above(steps).into_iter().chain(other.below(steps)) {
                if found.len() >= limit {
                    return Ok(found.into_iter().collect());
                }
                let deeper = if depth(theirs) > depth(steps) { theirs } else { steps };
                if !differs(&KeyPath(deeper.clone()))? {
                    continue;
                }
                let ours = FootprintRoot { steps, origin: *origin };
                let theirs = FootprintRoot { steps: theirs, origin: their_origin };
                found.insert(KeyPath(best_path(ours, theirs)));
            }
        }
        Ok(found.into_iter().collect())
    }
}

/// Returns the depth of a root. An entry is one level deeper than its list.
fn depth(steps: &[KeyStep]) -> usize {
    let entry = steps.last().is_some_and(|(_, key)| key.is_some());
    2 * steps.len() + usize::from(entry)
}

/// Returns whether `root` lies at or below `steps`.
pub(super) fn lies_in(root: &[KeyStep], steps: &[KeyStep]) -> bool {
    let Some((last, parents)) = steps.split_last() else { return true };
    let Some(rest) = root.strip_prefix(parents) else { return false };
    rest.first().is_some_and(|(node, key)| *node == last.0 && (last.1.is_none() || *key == last.1))
}

/// One entry of `Footprint::roots`.
#[derive(Clone, Copy)]
struct FootprintRoot<'a> {
    steps: &'a [KeyStep],
    origin: Option<NodeId>,
}

/// Returns the path that describes an overlap of two roots best.
fn best_path(ours: FootprintRoot<'_>, theirs: FootprintRoot<'_>) -> Vec<KeyStep> {
    let chosen = |FootprintRoot { steps, origin }| {
        let (_, parent) = steps.split_last()?;
        let mut path = parent.to_vec();
        path.push((origin?, None));
        Some(path)
    };
    let deeper = if depth(theirs.steps) > depth(ours.steps) { theirs.steps } else { ours.steps };
    chosen(ours)
        .or_else(|| chosen(theirs).filter(|_| depth(ours.steps) <= depth(theirs.steps)))
        .unwrap_or_else(|| deeper.to_vec())
}

/// Returns the nodes of a choice. `node` is one of them, and the others are its siblings.
fn choice_nodes(schema: &Schema, node: NodeId, choice: ChoiceId) -> Vec<NodeId> {
    let parent = schema.node_checked(node).and_then(|node| node.parent);
    let siblings = match parent.and_then(|parent| schema.node_checked(parent)) {
        Some(parent) => &*parent.children,
        None => &schema.top,
    };
    let in_choice = |id: &NodeId| cases(schema, *id).iter().any(|case| case.choice == choice);
    siblings.iter().copied().filter(in_choice).collect()
}

/// Converts a path with keys into one with key values, which are read from the first of `trees`
/// that contains the entries. If no tree contains an entry, the path ends at its list.
pub fn instance_path(schema: &Schema, path: &KeyPath, trees: &[&Tree]) -> InstancePath {
    let mut longest = InstancePath::default();
    for tree in trees {
        let found = path_in(schema, path, tree.root.as_ref());
        if found.0.len() == path.0.len() && !ends_early(path, &found) {
            return found;
        }
        if found.0.len() > longest.0.len() {
            longest = found;
        }
    }
    longest
}

/// Returns whether `path` ends at an entry, and `found` only at its list.
fn ends_early(path: &KeyPath, found: &InstancePath) -> bool {
    path.0.last().is_some_and(|(_, key)| key.is_some())
        && found.0.last().is_some_and(|step| step.selector == Selector::None)
}

fn path_in(schema: &Schema, path: &KeyPath, root: ContainerRef<'_>) -> InstancePath {
    let mut found = InstancePath::default();
    let mut inside = Some(root);
    for (id, key) in &path.0 {
        let child = inside.and_then(|container| container.get(*id));
        inside = None;
        let selector = match (child, key) {
            (_, None) => Some(Selector::None),
            (Some(ChildRef::LeafList(items)), Some(key)) => {
                items.get(key).map(Text::new).map(Selector::Value)
            }
            (Some(ChildRef::List(list)), Some(key)) => {
                inside = list.get(key);
                inside.map(|entry| Selector::Keys(key_values(schema, *id, entry)))
            }
            (_, Some(_)) => None,
        };
        if let (Some(ChildRef::Container(content)), None) = (child, key) {
            inside = Some(content);
        }
        found = found.child(*id, selector.clone().unwrap_or(Selector::None));
        if selector.is_none() {
            break;
        }
    }
    found
}

fn key_values(
    schema: &Schema,
    list: NodeId,
    entry: ContainerRef<'_>,
) -> Vec<crate::yang::tree::Text> {
    match schema.node_checked(list).map(|node| &node.kind) {
        Some(NodeKind::List(list)) => {
            list.keys.iter().filter_map(|key| entry.leaf(*key)).map(Into::into).collect()
        }
        Some(_) | None => Vec::new(),
    }
}
