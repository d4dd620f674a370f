//! Finds the instances in a tree: by their path, or one after the other.

use crate::base::text::natural_order;
use crate::request::edit::path_edit::key_of;
use crate::yang::build::{add_entry, add_value, order};
use crate::yang::path::{InstanceStep, Selector};
use crate::yang::schema::{NodeId, OrderedBy, Schema};
use crate::yang::tree::{Child, ChildRef, ContainerRef, Key, ListRef, Seed};
use std::cmp::Ordering;
use std::collections::VecDeque;

/// A leaf, a container, or one entry of a list or leaf-list.
pub struct DataInstance {
    pub node: NodeId,
    /// An entry of a list is a container here, and one of a leaf-list is a leaf.
    pub data: Child,
    /// True for an entry of a list or leaf-list.
    pub is_entry: bool,
}

/// The instances of the children of one container.
pub struct Instances {
    children: VecDeque<(NodeId, Child)>,
    /// The last entry of the first child that was returned.
    after: Option<Key>,
}

impl Instances {
    pub fn from_children<'a>(children: impl Iterator<Item = (NodeId, ChildRef<'a>)>) -> Self {
        Self {
            children: children.map(|(node, child)| (node, child.to_owned())).collect(),
            after: None,
        }
    }
}

impl Iterator for Instances {
    type Item = DataInstance;

    fn next(&mut self) -> Option<DataInstance> {
        let (node, child) = self.children.front()?;
        let (node, after) = (*node, self.after.take());
        let (data, entry) = match child {
            Child::List(list) => {
                let mut rest =
                    after.as_ref().map_or_else(|| list.iter(), |key| list.iter_after(key));
                let (key, entry) = rest.next()?;
                (Child::Container(entry.clone()), Some((key, rest.next().is_none())))
            }
            Child::LeafList(list) => {
                let mut rest =
                    after.as_ref().map_or_else(|| list.iter(), |key| list.iter_after(key));
                let (key, value) = rest.next()?;
                (Child::Leaf(value.clone()), Some((key, rest.next().is_none())))
            }
            Child::Leaf(_) | Child::Container(_) | Child::Any(_) => (child.clone(), None),
        };
        let is_entry = entry.is_some();
        self.after = entry.filter(|(_, is_last)| !is_last).map(|(key, _)| key.clone());
        if self.after.is_none() {
            self.children.pop_front();
        }
        Some(DataInstance { node, data, is_entry })
    }
}

/// Returns the content of the container or entry at `path`.
pub fn content_at<'a>(
    schema: &Schema,
    root: ContainerRef<'a>,
    path: &[InstanceStep],
) -> Option<ContainerRef<'a>> {
    path.iter().try_fold(root, |content, step| match key_of(schema, step) {
        Some(key) => content.list(step.node)?.get(&key),
        None => content.container(step.node),
    })
}

/// Returns the data of `node`, or only its entry with `key` as a list or leaf-list of its own.
pub fn part_of(
    schema: &Schema,
    parent: ContainerRef<'_>,
    node: NodeId,
    key: Option<&Key>,
) -> Option<Child> {
    let mut part = None;
    match (parent.get(node)?, key) {
        (ChildRef::List(list), Some(key)) => {
            add_entry(schema, Seed::default(), node, &mut part, list.get(key)?.to_owned()).ok()?
        }
        (ChildRef::LeafList(list), Some(key)) => {
            add_value(schema, Seed::default(), node, &mut part, list.get(key)?.into()).ok()?
        }
        (whole, _) => part = Some(whole.to_owned()),
    }
    part
}

/// Returns whether a node belongs to another module than its parent.
pub fn begins_module(schema: &Schema, id: NodeId) -> bool {
    let node = schema.node(id);
    node.parent.is_none_or(|parent| schema.node(parent).module != node.module)
}

/// Returns the step to each instance in the data of `node`.
pub fn instance_steps(
    schema: &Schema,
    node: NodeId,
    data: Option<Child>,
) -> impl Iterator<Item = InstanceStep> {
    let instances = Instances::from_children(data.iter().map(|data| (node, data.as_ref())));
    instances.map(|instance| step_of(schema, instance))
}

/// Returns the last step of the path of an instance.
pub fn step_of(schema: &Schema, DataInstance { node, data, .. }: DataInstance) -> InstanceStep {
    let selector = match data {
        Child::Container(content) => schema.selector_of(node, content.as_ref()),
        Child::Leaf(value) if schema.node(node).elements().is_some() => Selector::Value(value),
        Child::Leaf(_) | Child::List(_) | Child::LeafList(_) | Child::Any(_) => Selector::None,
    };
    InstanceStep { node, selector }
}

/// Returns the entries of a list in the order in which people expect their keys. A list that the user
/// orders, or that has no keys, keeps its order.
pub fn in_natural_order<'a>(
    schema: &Schema,
    node: NodeId,
    list: ListRef<'a>,
) -> Vec<(&'a Key, ContainerRef<'a>)> {
    let keys = schema.keys(node).split_first().filter(|_| order(schema, node) != OrderedBy::User);
    let Some((first_key, further_keys)) = keys else { return list.iter().collect() };

    // The first key decides nearly always, so only its text is kept beside each entry.
    let text = |entry: ContainerRef<'a>, key: &NodeId| entry.leaf(*key).unwrap_or_default();
    let mut entries = Vec::with_capacity(list.len());
    entries.extend(list.iter().map(|entry| (text(entry.1, first_key), entry)));

    entries.sort_unstable_by(|(one_text, (_, one)), (other_text, (_, other))| {
        let order_of = |key| natural_order(text(*one, key), text(*other, key));
        let further = || further_keys.iter().map(order_of).find(|order| order.is_ne());
        natural_order(one_text, other_text).then_with(|| further().unwrap_or(Ordering::Equal))
    });
    entries.into_iter().map(|(_, entry)| entry).collect()
}
