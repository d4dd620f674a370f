//! Cuts a tree at its long lists, so that work on all data needs little memory at a time.

use super::schema::{NodeId, Schema};
use super::tree::{
    Child, ChildRef, Container, ContainerRef, Entries, EntriesBuilder, EntriesRef, ListRef, Seed,
    Tree, TreeValue,
};

/// Calls `visit` with trees that together have all data. Each has about `bytes` of values, and the
/// keys of its ancestors. Entries come in their order, and other siblings stay together.
pub fn each_chunk(schema: &Schema, tree: &Tree, bytes: usize, visit: &mut dyn FnMut(Tree)) {
    let seed = tree.seed;
    Cutter { schema, seed, bytes }
        .container(tree.root.as_ref(), &mut |root| visit(Tree { root, seed }));
}

struct Cutter<'a> {
    schema: &'a Schema,
    seed: Seed,
    bytes: usize,
}

impl Cutter<'_> {
    /// The recursion is as deep as the schema.
    fn container(&self, data: ContainerRef<'_>, visit: &mut dyn FnMut(Container)) {
        let mut keys = Container::default();
        let mut small = data.to_owned();
        let mut large = Vec::new();
        for (node, child) in data.iter() {
            if self.schema.node(node).is_key() {
                keys.set(node, child.to_owned());
            } else if self.size(child) > self.bytes {
                small.remove(node);
                large.push((node, child));
            }
        }
        if !small.is_empty() {
            visit(small);
        }

        for (node, child) in large {
            self.child(child, &mut |part| visit(with_child(&keys, node, part)));
        }
    }

    fn child(&self, child: ChildRef<'_>, visit: &mut dyn FnMut(Child)) {
        match child {
            ChildRef::Container(inner) => {
                self.container(inner, &mut |part| visit(Child::Container(part)))
            }
            ChildRef::List(list) => self.list(list, visit),
            ChildRef::LeafList(values) => {
                self.batches(values, |value| value.len() + 1, &mut |batch| {
                    visit(Child::LeafList(batch))
                });
            }
            ChildRef::Leaf(_) | ChildRef::Any(_) => visit(child.to_owned()),
        }
    }

    fn list(&self, list: ListRef<'_>, visit: &mut dyn FnMut(Child)) {
        self.batches(list, |entry| self.size(ChildRef::Container(entry)), &mut |batch| {
            let Some((key, entry)) = batch.iter().next().filter(|_| batch.len() == 1) else {
                return visit(Child::List(batch));
            };
            self.container(entry.as_ref(), &mut |part| {
                let mut single = batch.clone();
                single.insert(key.clone(), part);
                visit(Child::List(single));
            });
        });
    }

    /// Divides entries. One that is too large gets a batch of its own.
    fn batches<'a, V: TreeValue>(
        &self,
        entries: EntriesRef<'a, V>,
        size: impl Fn(V::Ref<'a>) -> usize,
        visit: &mut dyn FnMut(Entries<V>),
    ) {
        let empty = || EntriesBuilder::new(entries.order(), self.seed);
        let mut batch = empty();
        let mut batch_bytes = 0;
        for (key, entry) in entries.iter() {
            let bytes = size(entry);
            if batch_bytes > 0 && batch_bytes + bytes > self.bytes {
                visit(std::mem::replace(&mut batch, empty()).finish());
                batch_bytes = 0;
            }
            batch.push(key.clone(), V::owned(entry));
            batch_bytes += bytes;
        }
        visit(batch.finish());
    }

    /// Returns the bytes of the values, and one more for each node. It stops soon after `self.bytes`.
    fn size(&self, child: ChildRef<'_>) -> usize {
        match child {
            ChildRef::Leaf(value) => value.len() + 1,
            ChildRef::Any(xml) => xml.len() + 1,
            ChildRef::Container(inner) => self.sum(inner.iter().map(|(_, child)| child)),
            ChildRef::List(list) => {
                self.sum(list.iter().map(|(_, entry)| ChildRef::Container(entry)))
            }
            ChildRef::LeafList(values) => {
                self.sum(values.iter().map(|(_, value)| ChildRef::Leaf(value)))
            }
        }
    }

    fn sum<'a>(&self, mut children: impl Iterator<Item = ChildRef<'a>>) -> usize {
        let mut bytes = 1;
        while bytes <= self.bytes
            && let Some(child) = children.next()
        {
            bytes += self.size(child);
        }
        bytes
    }
}

fn with_child(keys: &Container, node: NodeId, child: Child) -> Container {
    let mut container = keys.clone();
    container.set(node, child);
    container
}

#[cfg(test)]
mod tests {
    use super::{Container, Seed, each_chunk};
    use crate::base::steps::Steps;
    use crate::datastore::apply::tree_of;
    use crate::datastore::testing::{edit, schema};

    #[test]
    fn the_chunks_add_up_to_the_tree() {
        let schema = schema();
        let text = "c{ x=1 ul=b ul=a ul=c u[b]{ v=1 } u[a] u[c]{ v=2 } }";
        let tree = tree_of(&schema, Seed(1), &edit(text)).unwrap();

        let counts = Vec::from_iter((1..40).map(|bytes| {
            let mut sum = None;
            let mut count = 0;
            each_chunk(&schema, &tree, bytes, &mut |chunk| {
                sum =
                    Container::union(sum.take(), Some(chunk.root), &Steps::only(u64::MAX)).unwrap();
                count += 1;
            });
            assert_eq!(sum.as_ref(), Some(&tree.root), "{bytes}");
            count
        }));
        assert!(counts[0] >= 7 && counts.last() == Some(&1), "{counts:?}");
    }
}
