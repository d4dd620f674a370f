//! A tree of data that knows the file and line of each node. Each recursion is as deep as the schema.

use crate::limits::MOCK_CHUNK_BYTES;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, Schema};
use serde_json::Value;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The children of a node.
#[derive(Default, Clone)]
pub(super) struct Items(BTreeMap<InstanceStep, Item>);

/// One instance of a node.
#[derive(Clone)]
pub(super) struct Item {
    pub(super) origin: Origin,
    /// `None` for a container or list entry.
    pub(super) value: Option<Value>,
    pub(super) children: Items,
}

/// A position in the files. Their order is that of the entries of a list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Origin {
    pub(super) file: Rc<str>,
    pub(super) line: usize,
    pub(super) offset: usize,
}

/// The number of values in one file that another file has replaced, by the names of the two.
pub(super) type Overridden = BTreeMap<(Rc<str>, Rc<str>), usize>;

impl Item {
    pub(super) fn to_json(&self, schema: &Schema) -> Value {
        self.value.clone().unwrap_or_else(|| self.children.to_json(schema))
    }
}

impl Items {
    /// Adds an instance, or merges it into the one that exists.
    pub(super) fn add(&mut self, step: InstanceStep, item: Item) {
        match self.0.get_mut(&step) {
            Some(known) if item.value.is_none() => known.children.merge(item.children),
            _ => drop(self.0.insert(step, item)),
        }
    }

    pub(super) fn merge(&mut self, later: Self) {
        later.0.into_iter().for_each(|(step, item)| self.add(step, item));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Counts the values that a merge of `later` would change.
    pub(super) fn count_overridden(&self, later: &Self, found: &mut Overridden) {
        for (step, new) in &later.0 {
            let Some(old) = self.0.get(step) else { continue };
            if old.value != new.value {
                *found
                    .entry((Rc::clone(&old.origin.file), Rc::clone(&new.origin.file)))
                    .or_default() += 1;
            }
            old.children.count_overridden(&new.children, found);
        }
    }

    /// Adds the containers that a reply of RESTCONF leaves out above its resource.
    pub(super) fn inside_their_containers(self, schema: &Schema) -> Self {
        let mut top = Self::default();
        for (mut step, mut item) in self.0 {
            while let Some(node) = schema.node(step.node).parent {
                let origin = item.origin.clone();
                item = Item { origin, value: None, children: Self([(step, item)].into()) };
                step = InstanceStep { node, selector: Selector::None };
            }
            top.add(step, item);
        }
        top
    }

    /// Returns the canonical text of a leaf.
    pub(super) fn text(&self, node: NodeId) -> Option<&str> {
        let item = self.0.get(&InstanceStep { node, selector: Selector::None })?;
        Some(item.value.as_ref()?.as_str().unwrap_or_default())
    }

    /// Returns the configuration and the state. An entry with only keys and state is not configured.
    pub(super) fn split(self, schema: &Schema) -> (Self, Self) {
        let (mut configuration, mut state) = (Self::default(), Self::default());
        let has_content = |items: &Self| items.nodes().any(|node| !schema.node(node).is_key());

        for (step, item) in self.0 {
            let node = schema.node(step.node);
            if !node.config {
                state.add(step, item);
                continue;
            }

            let Item { origin, value, children } = item;
            let with = |children| Item { origin: origin.clone(), value: value.clone(), children };
            let (settings, reported) = children.split(schema);
            let is_reported = has_content(&reported);
            if has_content(&settings) || !is_reported && !node.is_non_presence_container() {
                configuration.add(step.clone(), with(settings));
            }
            if is_reported || node.is_key() {
                state.add(step, with(reported));
            }
        }
        (configuration, state)
    }

    /// Returns the nodes that have instances.
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        let mut last = None;
        self.0.keys().map(|step| step.node).filter(move |node| last.replace(*node) != Some(*node))
    }

    /// Returns the value of each of these nodes.
    fn values(&self, schema: &Schema) -> impl Iterator<Item = (NodeId, Value)> {
        self.nodes().map(move |node| {
            let mut instances =
                self.instances(node).into_iter().map(|(_, item)| item.to_json(schema));
            match schema.node(node).elements() {
                Some(_) => (node, instances.collect()),
                None => (node, instances.next().unwrap_or_default()),
            }
        })
    }

    pub(super) fn to_json(&self, schema: &Schema) -> Value {
        self.values(schema).map(|(node, value)| (schema.member_name(node), value)).collect()
    }

    /// Adds the value of each node with its path. A long one is divided into its children or entries.
    pub(super) fn add_chunks(
        &self,
        schema: &Schema,
        parent: &InstancePath,
        chunks: &mut Vec<(String, Value)>,
    ) {
        for (node, value) in self.values(schema).filter(|(node, _)| !schema.node(*node).is_key()) {
            let is_divisible = value.is_object() || !schema.keys(node).is_empty();
            if !is_divisible || value.to_string().len() <= MOCK_CHUNK_BYTES {
                chunks.push((path_text::print(schema, &parent.child(node, Selector::None)), value));
                continue;
            }

            for (step, item) in self.instances(node) {
                let path = parent.child(node, step.selector.clone());
                match item.children.to_json(schema) {
                    short if short.to_string().len() <= MOCK_CHUNK_BYTES => {
                        chunks.push((path_text::print(schema, &path), short));
                    }
                    _ => item.children.add_chunks(schema, &path, chunks),
                }
            }
        }
    }

    /// Removes the last node of a path that exists and is not a key. Returns its file and line.
    pub(super) fn remove(&mut self, schema: &Schema, path: &[InstanceStep]) -> Option<String> {
        let (step, rest) =
            path.split_first().filter(|(step, _)| !schema.node(step.node).is_key())?;
        // An error about a whole list, such as max-elements, removes its last entry.
        let step = match step.selector {
            Selector::None => self.instances(step.node).pop()?.0.clone(),
            _ => step.clone(),
        };

        let inner = self.0.get_mut(&step)?.children.remove(schema, rest);
        inner.or_else(|| {
            let Origin { file, line, .. } = self.0.remove(&step)?.origin;
            Some(format!("{file}: line {line}: {} is left out", schema.node(step.node).name))
        })
    }

    /// Returns the instances of a node, in the order of the files.
    pub(super) fn instances(&self, node: NodeId) -> Vec<(&InstanceStep, &Item)> {
        let from_first = self.0.range(InstanceStep { node, selector: Selector::None }..);
        let mut instances = Vec::from_iter(from_first.take_while(|(step, _)| step.node == node));
        instances.sort_by_key(|(_, item)| &item.origin);
        instances
    }
}
