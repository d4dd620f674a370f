//! The parts of the operational datastore that a request can need.

use crate::base::limits::SHORT_FILTER_ELEMENTS;
use crate::base::steps::Steps;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::secrets::has_instance;
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, EntriesBuilder, Key, KeyPath, Seed, Text,
};
use std::collections::{BTreeMap, BTreeSet};

/// A result with more entries is an answer in any case.
const SEARCH_STEPS_MAX: u64 = 1024;

/// Key leafs with their values.
pub type KeyValues = BTreeMap<NodeId, Text>;

/// The schema nodes that a request can need. It may name more than the request needs.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Demand {
    /// The nodes that are returned with everything in them. `None` is the root.
    pub selected: BTreeSet<Option<NodeId>>,
    /// The nodes that are only looked at. `None` stands for all nodes.
    pub read: BTreeSet<Option<NodeId>>,
    /// The keys that all needed entries of a list have, unless a node above the list is selected.
    keys: BTreeMap<NodeId, KeyValues>,
    /// The needed entries of a list, under the same condition. `None` stands for all of them.
    entries: BTreeMap<NodeId, Option<BTreeSet<Key>>>,
}

impl Demand {
    /// Returns the demand of a read without a filter.
    pub fn everything() -> Self {
        Self { selected: BTreeSet::from([None]), ..Self::default() }
    }

    /// Returns the demand of expressions that read these nodes.
    pub fn reading(read: BTreeSet<Option<NodeId>>) -> Self {
        Self { read, ..Self::default() }
    }

    /// Returns the demand for one instance.
    pub fn for_instance(schema: &Schema, path: &InstancePath) -> Self {
        let mut demand = Self::default();
        demand.selected.insert(path.0.last().map(|step| step.node));
        for step in &path.0 {
            if let Selector::Keys(values) = &step.selector {
                let keys = schema.keys(step.node).iter().copied();
                demand.visit(schema, step.node, keys.zip(values.iter().cloned()).collect());
            }
        }
        demand
    }

    /// Returns the demand for the subtree at `path`.
    pub fn for_subtree(path: &KeyPath) -> Self {
        let entries = path.0.iter().map(|(node, key)| (*node, key.clone().map(|key| [key].into())));
        Self {
            selected: BTreeSet::from([path.0.last().map(|(node, _)| *node)]),
            entries: entries.collect(),
            ..Self::default()
        }
    }

    /// Records that the entries of `list` with these keys are needed.
    pub(crate) fn visit(&mut self, schema: &Schema, list: NodeId, keys: KeyValues) {
        let leafs = schema.keys(list);
        let values: Option<Vec<_>> = leafs.iter().map(|leaf| keys.get(leaf).cloned()).collect();
        let entries = self.entries.entry(list).or_insert(Some(BTreeSet::new()));
        match (entries.as_mut(), values) {
            // `narrow` counts no steps, so it must not get many keys.
            (Some(known), Some(values))
                if !leafs.is_empty() && known.len() < SHORT_FILTER_ELEMENTS =>
            {
                known.insert(schema.list_key(list, &values));
            }
            _ => *entries = None,
        }

        let common = self.keys.entry(list).or_insert_with(|| keys.clone());
        common.retain(|key, value| keys.get(key) == Some(value));
    }

    /// Returns whether data at or below `node` can be needed.
    pub fn needs(&self, schema: &Schema, node: NodeId) -> bool {
        // The descendants of a node have the numbers that follow its own.
        let has_inside = |set: &BTreeSet<Option<NodeId>>| {
            let next = set.range(Some(node)..).next().copied().flatten();
            next.is_some_and(|next| is_inside(schema, next, node))
        };
        self.selects_above(schema, node) || has_inside(&self.selected) || has_inside(&self.read)
    }

    /// Returns whether the instance at `path` can be needed.
    pub fn needs_instance(&self, schema: &Schema, path: &KeyPath) -> bool {
        let is_excluded = |(list, key): &(NodeId, Option<Key>)| {
            let needed = self.needed_entries(schema, *list);
            key.as_ref().zip(needed).is_some_and(|(key, needed)| !needed.contains(key))
        };
        path.0.last().is_none_or(|(node, _)| self.needs(schema, *node))
            && !path.0.iter().any(is_excluded)
    }

    /// Returns the keys of the needed entries of a list, or `None` if any entry can be needed.
    pub(super) fn needed_entries(&self, schema: &Schema, list: NodeId) -> Option<&BTreeSet<Key>> {
        self.entries.get(&list)?.as_ref().filter(|_| !self.selects_above(schema, list))
    }

    pub(super) fn selects_above(&self, schema: &Schema, node: NodeId) -> bool {
        let mut above = schema.ancestors(node).map(Some).chain([None]);
        self.read.contains(&None) || above.any(|node| self.selected.contains(&node))
    }

    /// Returns the keys that all needed entries of `node` and of the lists above it have.
    pub fn keys_at(&self, schema: &Schema, node: NodeId) -> KeyValues {
        let ancestry = [node].into_iter().chain(schema.ancestors(node));
        let lists = ancestry.filter(|list| !self.selects_above(schema, *list));
        lists.filter_map(|list| self.keys.get(&list)).flat_map(Clone::clone).collect()
    }

    /// Returns whether the request selects nothing but state inside these nodes.
    pub fn is_confined_to(&self, schema: &Schema, nodes: &[NodeId]) -> bool {
        let is_lost = |id: NodeId| {
            nodes.iter().any(|node| is_inside(schema, id, *node)) && schema.has_state(id)
        };
        // A key is often selected only to tell the entries apart.
        let mut selected =
            self.selected.iter().filter(|id| !id.is_some_and(|id| schema.node(id).is_key()));
        selected.clone().next().is_some() && selected.all(|id| id.is_some_and(is_lost))
    }

    /// Returns whether the request looks for single entries, or for data inside these nodes, and its
    /// `result` has none of them. That must not pass for their absence if the nodes have no answer.
    pub fn is_unanswered(
        &self,
        schema: &Schema,
        nodes: &[NodeId],
        result: ContainerRef<'_>,
    ) -> bool {
        let is_narrow = |id: NodeId| {
            nodes.iter().any(|node| is_inside(schema, id, *node))
                || !self.keys_at(schema, id).is_empty()
        };
        let is_missing = |id: NodeId| {
            let upwards = Vec::from_iter([id].into_iter().chain(schema.ancestors(id)));
            has_instance(result, &upwards, &Steps::only(SEARCH_STEPS_MAX)) == Ok(false)
        };

        let is_key = |id: &&Option<NodeId>| id.is_some_and(|id| schema.node(id).is_key());
        let has_only_keys = self.selected.iter().all(|id| is_key(&id));
        let mut selected = self.selected.iter().filter(|id| has_only_keys || !is_key(id));
        !self.selected.is_empty()
            && selected.all(|id| id.is_some_and(|id| is_narrow(id) && is_missing(id)))
    }

    /// Returns `data` without the nodes and list entries that are certainly not needed. So a read of
    /// a few entries does not take longer in a long list. The recursion is as deep as the schema.
    pub fn narrow(&self, schema: &Schema, seed: Seed, data: ContainerRef<'_>) -> Container {
        let mut narrowed = data.to_owned();
        for (node, child) in data.iter().filter(|(node, _)| !self.selects_above(schema, *node)) {
            let kept = match child {
                ChildRef::Container(_) | ChildRef::List(_) if !self.needs(schema, node) => None,
                ChildRef::Container(inner) => {
                    let inner = self.narrow(schema, seed, inner);
                    let exists =
                        !inner.is_empty() || !schema.node(node).is_non_presence_container();
                    exists.then_some(Child::Container(inner))
                }
                ChildRef::List(list) => {
                    let Some(keys) = self.needed_entries(schema, node) else { continue };
                    let mut needed = EntriesBuilder::new(list.order(), seed);
                    for (key, entry) in list.with_keys(keys.iter()) {
                        needed.push(key.clone(), self.narrow(schema, seed, entry));
                    }
                    Some(needed.finish()).filter(|list| !list.is_empty()).map(Child::List)
                }
                ChildRef::Leaf(_) | ChildRef::LeafList(_) | ChildRef::Any(_) => continue,
            };
            match kept {
                Some(child) => narrowed.set(node, child),
                None => drop(narrowed.remove(node)),
            }
        }
        narrowed
    }
}

/// Returns whether `node` is `outer` or one of its descendants.
pub fn is_inside(schema: &Schema, node: NodeId, outer: NodeId) -> bool {
    node == outer || schema.ancestors(node).any(|above| above == outer)
}
