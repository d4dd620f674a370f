//! A tree with state of the device, which knows its size.

use quorate_model::base::limits::MEMORY_OF_MARK;
use quorate_model::datastore::apply::choices::exclude_each_other;
use quorate_model::state::operational::device::DeviceMarks;
use quorate_model::state::operational::invalid_values::invalid_paths;
use quorate_model::yang::origin::DeviceMark;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, ChildRef, Container};
use quorate_model::yang::tree::{ContainerRef, Key, KeyPath};

/// The memory of a container or entry without its values, roughly.
const BYTES_PER_NODE: usize = 64;
/// The memory of a leaf without its value, roughly.
const BYTES_PER_LEAF: usize = 2;

/// A tree of state from its root. The recursion of its methods is as deep as the schema.
///
/// Invariant: `bytes` is the sum of `size` over the children of `root`.
#[derive(Debug, Clone, Default)]
pub(crate) struct StateTree {
    pub(crate) root: Container,
    pub(crate) marks: DeviceMarks,
    bytes: usize,
}

impl StateTree {
    /// Returns its memory, roughly.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.marks.len() * MEMORY_OF_MARK
    }

    /// Merges `data` into the tree. A list without keys is replaced, because its entries cannot be
    /// told apart.
    pub(crate) fn merge(&mut self, schema: &Schema, data: ContainerRef<'_>) {
        merge(schema, &mut self.root, data, &mut self.bytes);
    }

    /// Merges `data`, which lie in `scope`, with their marks. An invalid value ends the earlier value
    /// of its leaf, and a valid one ends the earlier mark.
    pub(crate) fn update(
        &mut self,
        schema: &Schema,
        scope: &KeyPath,
        data: ContainerRef<'_>,
        marks: &DeviceMarks,
    ) {
        // A node in a choice also ends the marks of its siblings.
        let mut scope = scope.clone();
        scope.0.pop_if(|(node, _)| !schema.node(*node).cases.is_empty());
        let is_over = |(path, mark): &(&KeyPath, &DeviceMark)| {
            **mark == DeviceMark::Invalid && is_overwritten(schema, data, &path.0)
        };
        let over = self.marks_in(&scope).filter(is_over);
        for path in Vec::from_iter(over.map(|(path, _)| path.clone())) {
            self.marks.remove(&path);
        }

        for path in invalid_paths(marks) {
            if path.0.last().is_some_and(|(node, _)| schema.node(*node).elements().is_none()) {
                remove(schema, &mut self.root, &path.0, &mut self.bytes);
            }
        }
        self.merge(schema, data);
        self.marks.extend(marks.iter().map(|(path, mark)| (path.clone(), *mark)));
    }

    /// Removes the node at `path` with its marks, and the configuration above it that is left without state.
    pub(crate) fn remove(&mut self, schema: &Schema, path: &KeyPath) {
        remove(schema, &mut self.root, &path.0, &mut self.bytes);
        for path in Vec::from_iter(self.marks_in(path).map(|(path, _)| path.clone())) {
            self.marks.remove(&path);
        }
    }

    /// Returns whether something at or below `path` is left out, because it was invalid.
    pub(crate) fn has_invalid(&self, path: &KeyPath) -> bool {
        self.marks_in(path).any(|(_, mark)| *mark == DeviceMark::Invalid)
    }

    /// Returns the marks at and below `scope`. A step without a key stands for all entries.
    fn marks_in<'a>(
        &'a self,
        scope: &'a KeyPath,
    ) -> impl Iterator<Item = (&'a KeyPath, &'a DeviceMark)> {
        let is_inside = |(other, _): &(&KeyPath, &DeviceMark)| {
            let mut steps = scope.0.iter().zip(&other.0);
            other.0.len() >= scope.0.len()
                && steps
                    .all(|(own, other)| own.0 == other.0 && (own.1.is_none() || own.1 == other.1))
        };
        self.marks.range(scope.clone()..).take_while(is_inside)
    }
}

/// Returns whether a merge of `data` sets the node at `path`, or replaces or ends a node above it.
fn is_overwritten(schema: &Schema, data: ContainerRef<'_>, path: &[(NodeId, Option<Key>)]) -> bool {
    let Some(((node, key), below)) = path.split_first() else { return false };
    match data.get(*node) {
        Some(ChildRef::Container(inner)) => is_overwritten(schema, inner, below),
        Some(ChildRef::List(list)) if !schema.keys(*node).is_empty() => {
            let entry = key.as_ref().and_then(|key| list.get(key));
            entry.is_some_and(|entry| is_overwritten(schema, entry, below))
        }
        Some(_) => true,
        None => {
            let cases = &schema.node(*node).cases;
            data.iter().any(|(other, _)| exclude_each_other(cases, &schema.node(other).cases))
        }
    }
}

fn merge(schema: &Schema, own: &mut Container, new: ContainerRef<'_>, bytes: &mut usize) {
    for (node, new) in new.iter() {
        let cases = &schema.node(node).cases;
        if !cases.is_empty() {
            let excluded = |id: &NodeId| exclude_each_other(cases, &schema.node(*id).cases);
            for other in own.iter().map(|(id, _)| id).filter(excluded).collect::<Vec<_>>() {
                *bytes -= own.remove(other).map_or(0, |old| size(old.as_ref()));
            }
        }
        let merged = match (own.remove(node), new) {
            (Some(Child::Container(mut old)), ChildRef::Container(new)) => {
                merge(schema, &mut old, new, bytes);
                Child::Container(old)
            }
            (Some(Child::List(mut old)), ChildRef::List(new)) if !schema.keys(node).is_empty() => {
                for (key, new) in new.iter() {
                    let mut entry = new.to_owned();
                    match old.get(key) {
                        Some(old) => {
                            entry = old.clone();
                            merge(schema, &mut entry, new, bytes);
                        }
                        None => *bytes += size(ChildRef::Container(new)),
                    }
                    old.insert(key.clone(), entry);
                }
                Child::List(old)
            }
            (Some(Child::LeafList(mut old)), ChildRef::LeafList(new)) => {
                for (key, value) in new.iter() {
                    if old.get(key).is_none() {
                        *bytes += BYTES_PER_NODE + value.len();
                        old.insert(key.clone(), value.into());
                    }
                }
                Child::LeafList(old)
            }
            (old, new) => {
                *bytes = *bytes + size(new) - old.map_or(0, |old| size(old.as_ref()));
                new.to_owned()
            }
        };
        own.set(node, merged);
    }
}

fn remove(schema: &Schema, own: &mut Container, path: &[(NodeId, Option<Key>)], bytes: &mut usize) {
    let Some(((id, key), below)) = path.split_first() else { return };
    let node = schema.node(*id);
    // Returns whether the container or entry remains.
    let mut descend = |inner: &mut Container| {
        remove(schema, inner, below, bytes);
        let is_bare = inner.iter().all(|(id, _)| schema.node(id).is_key());
        let goes = below.is_empty() || is_bare && (node.config || node.is_non_presence_container());
        *bytes -= if goes { size(ChildRef::Container(inner.as_ref())) } else { 0 };
        !goes
    };
    let kept = match (own.remove(*id), key.clone()) {
        (Some(Child::Container(mut inner)), _) => {
            descend(&mut inner).then_some(Child::Container(inner))
        }
        (Some(Child::List(mut list)), Some(key)) => {
            if let Some(mut entry) = list.get(&key).cloned() {
                if descend(&mut entry) { list.insert(key, entry) } else { drop(list.remove(&key)) }
            }
            (!list.is_empty()).then_some(Child::List(list))
        }
        (Some(Child::LeafList(mut values)), Some(key)) => {
            // The keys of repeated values begin with that of the first one.
            let keys = values.iter().map(|(it, _)| it.clone());
            for it in
                keys.filter(|it| it.as_bytes().starts_with(key.as_bytes())).collect::<Vec<_>>()
            {
                *bytes -= values.remove(&it).map_or(0, |value| BYTES_PER_NODE + value.len());
            }
            (!values.is_empty()).then_some(Child::LeafList(values))
        }
        (old, _) => {
            *bytes -= old.map_or(0, |old| size(old.as_ref()));
            None
        }
    };
    kept.into_iter().for_each(|child| own.set(*id, child));
}

/// Returns the memory of a node, roughly.
pub(crate) fn size(child: ChildRef<'_>) -> usize {
    match child {
        ChildRef::Leaf(value) => BYTES_PER_LEAF + value.len(),
        ChildRef::Any(xml) => BYTES_PER_NODE + xml.len(),
        ChildRef::Container(data) => {
            BYTES_PER_NODE + data.iter().map(|(_, it)| size(it)).sum::<usize>()
        }
        ChildRef::List(list) => {
            list.iter().map(|(_, entry)| size(ChildRef::Container(entry))).sum()
        }
        ChildRef::LeafList(list) => {
            list.iter().map(|(_, value)| BYTES_PER_NODE + value.len()).sum()
        }
    }
}
