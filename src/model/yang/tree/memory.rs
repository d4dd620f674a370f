//! Measures the memory that one version of a tree does not share with another one.

use super::container::{Body, Mixed, OpenBody};
use super::pages::{BtreeNode, Pages, unshared_children};
use super::{Child, ChildRef, Container, Entries, Key, Tree};
use crate::yang::schema::NodeId;
use std::ptr;

/// Bytes of an allocation besides its content: the counters, and the rounding of its size.
pub(super) const ALLOCATION_BYTES: usize = 24;
/// Compared with a list that is so many times longer, all pages of a list count as its own.
const SIMILAR_LENGTHS: usize = 32;

impl Tree {
    /// Returns about how many bytes this tree holds that `other` does not hold. The count stops
    /// soon after `limit`. Shared parts are never opened.
    pub fn bytes_not_shared_with(&self, other: &Tree, limit: usize) -> usize {
        let mut count = MemoryCount { bytes: 0, limit, pending: Vec::new() };
        count.container(&self.root, Some(&other.root));
        while count.bytes <= limit
            && let Some((own, other)) = count.pending.pop()
        {
            count.children(own, other);
        }
        count.bytes
    }
}

impl Container {
    /// Returns about how many bytes it takes, without the children that have allocations of their own.
    pub(crate) fn own_bytes(&self) -> usize {
        let Some(Body::Packed(tree)) = self.mixed().map(|mixed| &mixed.body) else {
            return ALLOCATION_BYTES + self.leafs().len();
        };

        let long_keys: usize = tree.keys.iter().map(Key::allocated_bytes).sum();
        ALLOCATION_BYTES
            + size_of::<Mixed>()
            + tree.text.len()
            + size_of_val(&*tree.keys)
            + long_keys
    }
}

struct MemoryCount<'a> {
    bytes: usize,
    limit: usize,
    /// Containers whose children are not counted yet, each with its counterpart.
    pending: Vec<(&'a OpenBody, Option<&'a Container>)>,
}

impl<'a> MemoryCount<'a> {
    fn text(&mut self, own: &str, other: Option<&str>) {
        if other.is_none_or(|other| !ptr::eq(own, other)) {
            self.bytes += ALLOCATION_BYTES + own.len();
        }
    }

    fn container(&mut self, own: &'a Container, other: Option<&'a Container>) {
        if other.is_some_and(|other| own.same(other)) {
            return;
        }

        match own.mixed().map(|mixed| &mixed.body) {
            None => self.text(own.leafs(), other.map(Container::leafs)),
            Some(Body::Packed(_)) => self.bytes += own.own_bytes(),
            Some(Body::Open(open)) => {
                self.text(&open.leafs, other.map(Container::leafs));
                self.bytes += ALLOCATION_BYTES + size_of::<Mixed>();
                self.bytes += open.inner.capacity() * size_of::<(NodeId, Child)>();
                self.pending.push((open, other));
            }
        }
    }

    fn children(&mut self, own: &'a OpenBody, other: Option<&'a Container>) {
        for (node, child) in &own.inner {
            match child {
                Child::Container(own) => {
                    self.container(own, other.and_then(|it| it.container(*node)?.as_unpacked()))
                }
                Child::List(own) => self.entries(
                    own,
                    other.and_then(|it| it.list(*node)?.as_unpacked()),
                    Self::container,
                ),
                Child::LeafList(own) => {
                    self.entries(
                        own,
                        other.and_then(|it| it.leaf_list(*node)?.as_unpacked()),
                        |count, own, other| {
                            if own.is_heap_allocated() {
                                count.text(own, other.map(|it| &**it));
                            }
                        },
                    );
                }
                Child::Any(own) => match other.and_then(|it| it.get(*node)) {
                    Some(ChildRef::Any(other)) => self.text(own, Some(other)),
                    Some(_) | None => self.text(own, None),
                },
                Child::Leaf(_) => {}
            }
        }
    }

    fn entries<V>(
        &mut self,
        own: &'a Entries<V>,
        other: Option<&'a Entries<V>>,
        value: impl Fn(&mut Self, &'a V, Option<&'a V>),
    ) {
        if other.is_some_and(|other| other.address() == own.address()) {
            return;
        }

        // The search for shared pages walks both lists, and a read of one entry must not pay for all others.
        let similar = other.filter(|other| other.len() / SIMILAR_LENGTHS <= own.len());
        self.unshared_pages(own.anchor_pages(), similar.map(Entries::anchor_pages));
        let [own_pages, other_pages] =
            self.unshared_pages(own.pages(), similar.map(Entries::pages));
        let mut other_rows = other_pages.into_iter().flat_map(BtreeNode::rows).peekable();
        for (key, entry) in own_pages.into_iter().flat_map(BtreeNode::rows) {
            if self.bytes > self.limit {
                return;
            }
            // Most rows have their counterpart at the same place, which saves the look-up.
            let next = other_rows.next_if(|row| row.0 == *key).map(|row| &row.1);
            let counterpart = next.or_else(|| {
                let found = other?.get(key)?;
                other_rows.find(|row| row.0 == *key);
                Some(found)
            });
            self.bytes += counterpart.map_or(key.allocated_bytes(), |_| 0);
            value(self, entry, counterpart);
        }
    }

    /// Counts the nodes that only `own` has, level by level. Returns the pages that only one of the
    /// two has.
    fn unshared_pages<V>(
        &mut self,
        own: &'a Pages<V>,
        other: Option<&'a Pages<V>>,
    ) -> [Vec<&'a BtreeNode<V>>; 2] {
        let mut versions =
            [Some(own), other].map(|it| Vec::from_iter(it.and_then(|it| it.root.as_deref())));
        for level in (0..=own.height().max(other.map_or(0, Pages::height))).rev() {
            remove_shared(&mut versions);
            let here = versions[0].iter().filter(|node| node.level() == level);
            self.bytes += here.map(|node| node_bytes(node)).sum::<usize>();
            if versions[0].is_empty() || self.bytes > self.limit {
                return [Vec::new(), Vec::new()];
            }
            if let [&[own], &[other]] = versions.each_ref().map(Vec::as_slice)
                && level > 0
                && own.level() == other.level()
            {
                for (side, children) in versions.iter_mut().zip(unshared_children([own, other])) {
                    side.clear();
                    side.extend(children.iter().map(|it| &*it.1));
                }
                continue;
            }
            for side in &mut versions {
                if level > 0 && side.first().is_some_and(|node| node.level() == level) {
                    *side = side.iter().flat_map(|node| node.children()).map(|it| &*it.1).collect();
                }
            }
        }
        versions
    }
}

fn remove_shared<T>(versions: &mut [Vec<&T>; 2]) {
    let [own, other] = versions;
    let is_same = |(a, b): &(&&T, &&T)| ptr::eq(**a, **b);
    let end = own.iter().rev().zip(other.iter().rev()).take_while(is_same).count();
    own.truncate(own.len() - end);
    other.truncate(other.len() - end);
    let start = own.iter().zip(other.iter()).take_while(is_same).count();
    own.drain(..start);
    other.drain(..start);
    if own.len() + other.len() > 2 {
        let mut all: Vec<_> = own.iter().chain(&*other).map(|it| ptr::from_ref(*it)).collect();
        all.sort_unstable();
        let twice = all.chunk_by(PartialEq::eq).filter_map(|same| same.get(1).copied());
        let shared: Vec<_> = twice.collect();
        for side in versions {
            side.retain(|it| shared.binary_search(&ptr::from_ref(*it)).is_err());
        }
    }
}

fn node_bytes<V>(node: &BtreeNode<V>) -> usize {
    ALLOCATION_BYTES + size_of_val(node) + size_of_val(node.rows()) + size_of_val(node.children())
}

#[cfg(test)]
mod tests {
    use crate::yang::schema::{NodeId, OrderedBy};
    use crate::yang::tree::{Child, Container, Entries, Key, Seed, Tree, diff};

    /// Returns a list of 5,000 entries of 100 bytes, which shares nothing with other trees.
    fn list(order: OrderedBy, changed: u32) -> Tree {
        let (mut tree, mut list) = (Tree::empty(Seed(1)), Entries::new(order, Seed(1)));
        for number in 0..5000_u32 {
            let mut entry = Container::default();
            entry.set(NodeId(1), Child::Leaf(format!("{:100}", number == changed).into()));
            list.insert(Key::from(&number.to_be_bytes()[..]), entry);
        }
        tree.root.set(NodeId(0), Child::List(list));
        tree
    }

    #[test]
    fn only_the_parts_that_are_not_shared_count() {
        for order in [OrderedBy::System, OrderedBy::User] {
            let (old, copy) = (list(order, 7), list(order, 4000));
            let shared = diff(&old, &copy).apply(&old).unwrap();
            let bytes = |other: &Tree| old.bytes_not_shared_with(other, usize::MAX);
            assert_eq!(bytes(&old), 0);
            assert!((200..20_000).contains(&bytes(&shared)), "{}", bytes(&shared));
            for other in [&copy, &Tree::default()] {
                assert!((700_000..1_400_000).contains(&bytes(other)), "{}", bytes(other));
                assert!((1000..100_000).contains(&old.bytes_not_shared_with(other, 1000)));
            }
        }
    }
}
