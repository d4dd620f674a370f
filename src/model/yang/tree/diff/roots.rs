//! Finds the roots of the subtrees that a diff changes.

use super::{ContainerExistence, Diff, EntriesChange, EntryChange, NodeChange};
use crate::yang::schema::OrderedBy;
use crate::yang::tree::{Key, KeyPath};
use std::collections::BTreeMap;

/// The part of a diff that belongs to a path.
enum DiffPart<'a> {
    /// The path is a root.
    Root,
    Change(&'a NodeChange),
    Inner(&'a Diff),
}

/// The root of an insert or a move in a user-ordered list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RootOfMove {
    List,
    Entry,
}

impl Diff {
    /// Returns the roots of the changed subtrees: changed leafs, and created or removed containers
    /// and entries. An insert or a move in a user-ordered list changes the whole list.
    ///
    /// Returns at most `limit` roots (but at least one), in ascending order. If there are more,
    /// their parents are returned instead.
    pub fn roots(&self, limit: usize) -> Vec<KeyPath> {
        self.roots_with(RootOfMove::List, limit)
    }

    /// Returns the roots like `roots`, but an insert or a move changes only its entry. All other
    /// entries keep their order among each other.
    pub fn roots_by_entry(&self, limit: usize) -> Vec<KeyPath> {
        self.roots_with(RootOfMove::Entry, limit)
    }

    fn roots_with(&self, moves: RootOfMove, limit: usize) -> Vec<KeyPath> {
        if self.is_empty() {
            return Vec::new();
        }
        let mut roots = Vec::new();
        let mut parts = vec![(KeyPath::default(), DiffPart::Inner(self))];
        // Go level by level, so that the deepest roots are replaced by their parents.
        while !parts.is_empty() {
            let mut room = limit.saturating_sub(roots.len() + parts.len());
            let mut next = Vec::new();
            for (path, part) in parts {
                match open(&path, &part, moves, room + 1) {
                    Some(opened) => {
                        room = (room + 1).saturating_sub(opened.len());
                        next.extend(opened);
                    }
                    None => roots.push(path),
                }
            }
            parts = next;
        }
        roots.sort_unstable();
        roots
    }
}

/// Returns the parts of `part` at `path`. Returns `None` if `part` is a root, or must be treated as
/// one because it has more than `room` parts.
fn open<'a>(
    path: &KeyPath,
    part: &DiffPart<'a>,
    moves: RootOfMove,
    room: usize,
) -> Option<Vec<(KeyPath, DiffPart<'a>)>> {
    match part {
        DiffPart::Root => None,
        DiffPart::Inner(inner) => open_inner(path, inner, room),
        DiffPart::Change(change) => match change {
            NodeChange::Leaf { .. } | NodeChange::Any { .. } => None,
            NodeChange::Container { existence, inner } => match existence {
                ContainerExistence::Kept => open_inner(path, inner, room),
                ContainerExistence::Created | ContainerExistence::Removed => None,
            },
            NodeChange::List(change) => open_entries(path, change, moves, room, DiffPart::Inner),
            NodeChange::LeafList(change) => {
                open_entries(path, change, moves, room, |_| DiffPart::Root)
            }
        },
    }
}

fn open_inner<'a>(
    path: &KeyPath,
    inner: &'a Diff,
    room: usize,
) -> Option<Vec<(KeyPath, DiffPart<'a>)>> {
    let parts = inner.changes.iter();
    (inner.changes.len() <= room).then(|| {
        parts.map(|(node, change)| (path.child(*node, None), DiffPart::Change(change))).collect()
    })
}

fn open_entries<'a, V: Clone, D>(
    path: &KeyPath,
    change: &'a EntriesChange<V, D>,
    moves: RootOfMove,
    room: usize,
    changed: impl Fn(&'a D) -> DiffPart<'a>,
) -> Option<Vec<(KeyPath, DiffPart<'a>)>> {
    match change {
        EntriesChange::Created(entries) | EntriesChange::Removed(Some(entries)) => {
            (entries.order() == OrderedBy::System && entries.len() <= room).then(|| {
                entries.iter().map(|(key, _)| (entry_path(path, key), DiffPart::Root)).collect()
            })
        }
        EntriesChange::Removed(None) => None,
        EntriesChange::Changed { entries, placed } => {
            if entries.len().max(placed.len()) > room
                || moves == RootOfMove::List && !placed.is_empty()
            {
                return None;
            }

            let part = |entry: &'a EntryChange<V, D>| match entry {
                EntryChange::Changed(inner) => changed(inner),
                EntryChange::Created(_) | EntryChange::Removed(_) => DiffPart::Root,
            };
            let mut parts =
                BTreeMap::from_iter(entries.iter().map(|(key, entry)| (key, part(entry))));
            parts.extend(placed.iter().map(|placed| (&placed.key, DiffPart::Root)));
            (parts.len() <= room).then(|| {
                parts.into_iter().map(|(key, part)| (entry_path(path, key), part)).collect()
            })
        }
    }
}

/// Returns the path of one entry of the list at `path`.
fn entry_path(path: &KeyPath, key: &Key) -> KeyPath {
    let mut path = path.clone();
    if let Some((_, slot)) = path.0.last_mut() {
        *slot = Some(key.clone());
    }
    path
}

#[cfg(test)]
mod tests {
    use crate::yang::schema::{NodeId, OrderedBy};
    use crate::yang::tree::model_tests::{CONTAINER, LEAF_A, LIST, USER_LIST, key};
    use crate::yang::tree::{Child, Container, Entries, KeyPath, Seed, Text, Tree, diff};

    type ExpectedPath<'a> = &'a [(u32, Option<u8>)];

    fn content(entries: &[(u8, &str)], order: OrderedBy) -> Container {
        let mut list = Entries::new(order, Seed(1));
        for (number, text) in entries {
            let mut entry = Container::default();
            entry.set(NodeId(LEAF_A), Child::Leaf(Text::new(text)));
            list.insert(key(*number), entry);
        }
        let mut content = Container::default();
        if !list.is_empty() {
            let node = if order == OrderedBy::User { USER_LIST } else { LIST };
            content.set(NodeId(node), Child::List(list));
        }
        content
    }

    fn tree(content: Container) -> Tree {
        let mut root = Container::default();
        root.set(NodeId(CONTAINER), Child::Container(content));
        Tree { root, seed: Seed(1) }
    }

    #[track_caller]
    fn check(old: &Container, new: &Container, limit: usize, expected: &[ExpectedPath<'_>]) {
        let mut expected: Vec<KeyPath> = expected
            .iter()
            .map(|steps| {
                KeyPath(
                    steps.iter().map(|(node, number)| (NodeId(*node), number.map(key))).collect(),
                )
            })
            .collect();
        expected.sort();
        assert_eq!(diff(&tree(old.clone()), &tree(new.clone())).roots(limit), expected);
    }

    #[test]
    fn set_created_and_removed_nodes_are_roots() {
        let of = |entries: &[(u8, &str)]| content(entries, OrderedBy::System);
        let within = (CONTAINER, None);
        let entry = |number| [within, (LIST, Some(number))];
        check(&of(&[]), &of(&[(1, "a"), (2, "b")]), 9, &[&entry(1), &entry(2)]);
        check(&of(&[(1, "a"), (2, "b")]), &of(&[]), 9, &[&entry(1), &entry(2)]);
        let changed = [within, (LIST, Some(1)), (LEAF_A, None)];
        check(
            &of(&[(1, "a"), (2, "b")]),
            &of(&[(1, "x"), (3, "b")]),
            9,
            &[&changed, &entry(2), &entry(3)],
        );
    }

    #[test]
    fn an_insert_in_a_user_ordered_list_changes_the_whole_list() {
        let of = |entries: &[(u8, &str)]| content(entries, OrderedBy::User);
        let within = (CONTAINER, None);
        let whole: ExpectedPath<'_> = &[within, (USER_LIST, None)];
        check(&of(&[]), &of(&[(1, "")]), 9, &[whole]);
        check(&of(&[(1, ""), (2, "")]), &of(&[(2, ""), (1, "")]), 9, &[whole]);
        check(&of(&[(1, "")]), &of(&[(1, ""), (2, "")]), 9, &[whole]);
        check(
            &of(&[(1, ""), (2, "")]),
            &of(&[(1, "a")]),
            9,
            &[&[within, (USER_LIST, Some(1)), (LEAF_A, None)], &[within, (USER_LIST, Some(2))]],
        );
    }

    #[test]
    fn too_many_roots_are_replaced_by_their_parents() {
        let (old, new) = (content(&[], OrderedBy::System), |count| {
            let entries: Vec<(u8, &str)> = (0..count).map(|number| (number, "")).collect();
            content(&entries, OrderedBy::System)
        });
        let list: ExpectedPath<'_> = &[(CONTAINER, None), (LIST, None)];
        for (count, limit, expected) in [(3, 2, 1), (3, 3, 3), (200, 199, 1), (200, 200, 200)] {
            let roots = diff(&tree(old.clone()), &tree(new(count))).roots(limit);
            assert_eq!(roots.len(), expected);
        }
        check(&old, &new(5), 4, &[list]);
        check(&old, &new(5), 0, &[list]);
    }
}
