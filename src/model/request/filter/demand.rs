//! The parts of the operational datastore that a request can need.

use crate::base::steps::Steps;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::secrets::has_instance;
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, Entries, Key, KeyPath, Seed, Text,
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
                demand.visit(step.node, keys.zip(values.iter().cloned()).collect());
            }
        }
        demand
    }

    /// Records that the entries of `list` with these keys are needed.
    pub(crate) fn visit(&mut self, list: NodeId, keys: KeyValues) {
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
            key.is_some()
                && self.only_key(schema, *list).is_some_and(|only| Some(&only) != key.as_ref())
                && !self.selects_above(schema, *list)
        };
        path.0.last().is_none_or(|(node, _)| self.needs(schema, *node))
            && !path.0.iter().any(is_excluded)
    }

    /// Returns the key of the only needed entry of a list, unless a node above it is selected.
    fn only_key(&self, schema: &Schema, list: NodeId) -> Option<Key> {
        let leafs = schema.keys(list);
        let keys = self.keys.get(&list).filter(|keys| keys.len() == leafs.len().max(1))?;
        let values = leafs.iter().filter_map(|key| keys.get(key).cloned());
        Some(schema.list_key(list, &values.collect::<Vec<_>>()))
    }

    fn selects_above(&self, schema: &Schema, node: NodeId) -> bool {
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
    /// one entry does not take longer in a long list. The recursion is as deep as the schema.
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
                    let Some(key) = self.only_key(schema, node) else { continue };
                    list.get(&key).map(|entry| {
                        let mut one = Entries::new(list.order(), seed);
                        one.insert(key.clone(), self.narrow(schema, seed, entry));
                        Child::List(one)
                    })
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
