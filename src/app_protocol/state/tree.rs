//! A tree with state of the device, which knows its size.

use quorate_model::datastore::apply::choices::exclude_each_other;
use quorate_model::request::edit::path_edit::key_of;
use quorate_model::state::operational::device::DeviceMarks;
use quorate_model::yang::path::InstanceStep;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, ChildRef, Container};
use quorate_model::yang::tree::{ContainerRef, KeyPath};

/// The memory of a container or entry without its values, roughly.
const BYTES_PER_NODE: usize = 64;
/// The memory of a leaf without its value, roughly.
const BYTES_PER_LEAF: usize = 2;

/// The memory of a mark with its path, roughly.
const BYTES_PER_MARK: usize = 256;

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
        self.bytes + self.marks.len() * BYTES_PER_MARK
    }

    /// Merges `data` into the tree. A list without keys is replaced, because its entries cannot be
    /// told apart.
    pub(crate) fn merge(&mut self, schema: &Schema, data: ContainerRef<'_>) {
        merge(schema, &mut self.root, data, &mut self.bytes);
    }

    /// Removes the node at `path` with its marks, and the configuration above it that is left without state.
    pub(crate) fn remove(&mut self, schema: &Schema, path: &[InstanceStep]) {
        remove(schema, &mut self.root, path, &mut self.bytes);
        let start = KeyPath(path.iter().map(|step| (step.node, key_of(schema, step))).collect());
        // A step without a key stands for all entries.
        let is_inside =
            |other: &&KeyPath| {
                other.0.len() >= path.len()
                    && start.0.iter().zip(&other.0).all(|(own, other)| {
                        own.0 == other.0 && (own.1.is_none() || own.1 == other.1)
                    })
            };
        let inside: Vec<_> = self
            .marks
            .range(start.clone()..)
            .map(|(path, _)| path)
            .take_while(is_inside)
            .cloned()
            .collect();
        for path in inside {
            self.marks.remove(&path);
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

fn remove(schema: &Schema, own: &mut Container, path: &[InstanceStep], bytes: &mut usize) {
    let Some((step, below)) = path.split_first() else { return };
    let node = schema.node(step.node);
    // Returns whether the container or entry remains.
    let mut descend = |inner: &mut Container| {
        remove(schema, inner, below, bytes);
        let is_bare = inner.iter().all(|(id, _)| schema.node(id).is_key());
        let goes = below.is_empty() || is_bare && (node.config || node.is_non_presence_container());
        *bytes -= if goes { size(ChildRef::Container(inner.as_ref())) } else { 0 };
        !goes
    };
    let kept = match (own.remove(step.node), key_of(schema, step)) {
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
    kept.into_iter().for_each(|child| own.set(step.node, child));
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
