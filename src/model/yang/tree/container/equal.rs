//! Compares the content of trees and containers.

use crate::yang::tree::{ChildRef, Container, ContainerRef, EntriesRef, Tree, TreeValue};

impl PartialEq for Tree {
    /// Compares the content, and the order of the entries that the user orders. The seed does not
    /// matter.
    fn eq(&self, other: &Self) -> bool {
        self.root == other.root
    }
}

impl Eq for Tree {}

impl PartialEq for Container {
    fn eq(&self, other: &Self) -> bool {
        self.as_ref() == other.as_ref()
    }
}

impl PartialEq for ContainerRef<'_> {
    fn eq(&self, other: &Self) -> bool {
        if self.known_equal(*other) {
            return true;
        }

        let mut pending = vec![(*self, *other)];
        while let Some((a, b)) = pending.pop() {
            if !a.known_equal(b) && !equal_but_for_inner(a, b, &mut pending) {
                return false;
            }
        }
        true
    }
}

impl Eq for Container {}

impl Eq for ContainerRef<'_> {}

/// Returns whether everything except inner containers and entries is equal. Adds to `pending` those
/// that must still be compared.
fn equal_but_for_inner<'a>(
    a: ContainerRef<'a>,
    b: ContainerRef<'a>,
    pending: &mut Vec<(ContainerRef<'a>, ContainerRef<'a>)>,
) -> bool {
    let mut others = b.iter();
    for (node, child) in a.iter() {
        let Some((other_node, other)) = others.next() else { return false };
        if node != other_node {
            return false;
        }
        let equal = match (child, other) {
            (ChildRef::Leaf(text), ChildRef::Leaf(other)) => text == other,
            (ChildRef::Any(xml), ChildRef::Any(other)) => xml == other,
            (ChildRef::Container(inner), ChildRef::Container(other)) => {
                pending.push((inner, other));
                true
            }
            (ChildRef::LeafList(items), ChildRef::LeafList(others)) => {
                equal_entries(items, others, &mut |item, other| item == other)
            }
            (ChildRef::List(list), ChildRef::List(other)) => {
                equal_entries(list, other, &mut |entry, other| {
                    if !entry.known_equal(other) {
                        pending.push((entry, other));
                    }
                    true
                })
            }
            (_, _) => false,
        };
        if !equal {
            return false;
        }
    }
    others.next().is_none()
}

/// Returns whether two lists have the same keys in the same order, and their entries pass `is_equal`.
fn equal_entries<'a, V: TreeValue>(
    a: EntriesRef<'a, V>,
    b: EntriesRef<'a, V>,
    is_equal: &mut dyn FnMut(V::Ref<'a>, V::Ref<'a>) -> bool,
) -> bool {
    if a.known_equal(b) {
        return true;
    }
    if a.order() != b.order() {
        return false;
    }

    // With one seed, equal lists have pages of the same shape, and shared pages are skipped.
    let root = |entries: EntriesRef<'a, V>| entries.as_unpacked()?.pages().root.as_ref();
    match root(a).zip(root(b)).filter(|_| a.seed() == b.seed()) {
        Some((a, b)) => a.equals(b, &mut |a, b| is_equal(a.borrowed(), b.borrowed())),
        None => {
            a.len() == b.len()
                && a.iter().zip(b.iter()).all(|(a, b)| a.0 == b.0 && is_equal(a.1, b.1))
        }
    }
}
