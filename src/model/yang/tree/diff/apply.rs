//! Applies a diff to a tree.

use super::{ContainerExistence, Diff, EntriesChange, EntryChange, NodeChange, Placed};
use crate::yang::schema::{NodeId, OrderedBy};
use crate::yang::tree::{
    Child, ChildRef, Container, Entries, EntryValue, InsertPosition, Key, KeyPath, LeafListEntries,
    ListEntries, Seed, Text, Tree,
};

/// The diff does not fit the tree, because it was made from another tree, which differs in the
/// changed nodes. The tree is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the change does not fit the data: {mismatch} ({path:?})")]
pub struct ApplyMismatch {
    pub(crate) path: KeyPath,
    pub(crate) mismatch: MismatchKind,
}

/// The reason why a diff does not fit a tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MismatchKind {
    #[error("the node to be created exists already")]
    Exists,
    #[error("the node to be changed or removed does not exist")]
    Missing,
    #[error("the previous value is different")]
    OtherValue,
    #[error("the node is of another kind")]
    OtherKind,
    #[error("the entry before the new place does not exist, or is the same entry")]
    NoAnchor,
}

impl Diff {
    /// Returns `base` with the changes applied.
    ///
    /// A container that the diff creates may exist already. Then the created nodes are added to it.
    /// Everything else that the diff creates must not exist. Everything that it changes or removes
    /// must exist. Values that it changes or removes must be equal to the old values in the diff,
    /// but the content of removed containers and entries is not compared. If `base` is not the tree
    /// from which the diff was made, a container may be left empty.
    pub fn apply(&self, base: &Tree) -> Result<Tree, ApplyMismatch> {
        let mut frames = vec![ApplyFrame::container(base.root.clone(), self, ApplySlot::Top)];
        loop {
            match step(&mut frames, base.seed) {
                Ok(None) => {}
                Ok(Some(root)) => return Ok(Tree { root, seed: base.seed }),
                Err((mismatch, (node, key))) => {
                    return Err(ApplyMismatch { path: path_of(&frames, node, key), mismatch });
                }
            }
        }
    }
}

/// A mismatch, with the last step of its path below the innermost frame.
type LocatedMismatch = (MismatchKind, (NodeId, Option<Key>));

/// A container or list that was taken out of the tree and is being edited. The frames form a stack,
/// because data may be deeper than the stack of a thread.
enum ApplyFrame<'a> {
    Container {
        content: Container,
        rest: std::slice::Iter<'a, (NodeId, NodeChange)>,
        /// The place to which the container is put back.
        slot: ApplySlot<'a>,
    },
    List {
        content: ListEntries,
        rest: std::slice::Iter<'a, (Key, EntryChange<Container, Diff>)>,
        placed: &'a [Placed],
        node: NodeId,
    },
}

#[derive(Clone, Copy)]
enum ApplySlot<'a> {
    Top,
    Child(NodeId),
    Entry(&'a Key),
}

impl<'a> ApplyFrame<'a> {
    fn container(content: Container, diff: &'a Diff, slot: ApplySlot<'a>) -> Self {
        ApplyFrame::Container { content, rest: diff.changes.iter(), slot }
    }
}

/// Makes the next change in the innermost frame. If this frame has no more changes, puts it back
/// into the frame around it. Returns the root after the last change.
fn step(
    frames: &mut Vec<ApplyFrame<'_>>,
    seed: Seed,
) -> Result<Option<Container>, LocatedMismatch> {
    let inner = match frames.last_mut() {
        Some(ApplyFrame::Container { content, rest, .. }) => match rest.next() {
            Some((node, change)) => change_child(content, *node, change, seed)
                .map(Some)
                .map_err(|mismatch| (mismatch, (*node, None)))?,
            None => None,
        },
        Some(ApplyFrame::List { content, rest, node, .. }) => match rest.next() {
            Some((key, change)) => change_entry(content, key, change)
                .map(Some)
                .map_err(|mismatch| (mismatch, (*node, Some(key.clone()))))?,
            None => None,
        },
        None => return Ok(Some(Container::default())),
    };
    match inner {
        Some(Some(inner)) => frames.push(inner),
        Some(None) => {}
        None => return put_back(frames),
    }
    Ok(None)
}

/// Ends the innermost frame and puts it back. Returns the root if this was the outermost frame.
fn put_back(frames: &mut Vec<ApplyFrame<'_>>) -> Result<Option<Container>, LocatedMismatch> {
    match (frames.pop(), frames.last_mut()) {
        (Some(ApplyFrame::Container { content, .. }), None) => return Ok(Some(content)),
        (
            Some(ApplyFrame::Container { content, slot: ApplySlot::Child(node), .. }),
            Some(ApplyFrame::Container { content: parent, .. }),
        ) => parent.set(node, Child::Container(content)),
        (
            Some(ApplyFrame::Container { content, slot: ApplySlot::Entry(key), .. }),
            Some(ApplyFrame::List { content: list, .. }),
        ) => list.insert(key.clone(), content),
        (
            Some(ApplyFrame::List { mut content, placed, node, .. }),
            Some(ApplyFrame::Container { content: parent, .. }),
        ) => {
            move_entries(&mut content, placed)
                .map_err(|(error, key)| (error, (node, Some(key))))?;
            if content.is_empty() {
                parent.remove(node);
            } else {
                parent.set(node, Child::List(content));
            }
        }
        (Some(_) | None, _) => {}
    }
    Ok(None)
}

/// Changes a child. If the child has children that change, too, returns the frame for them, which
/// the caller puts on its stack.
fn change_child<'a>(
    parent: &mut Container,
    node: NodeId,
    change: &'a NodeChange,
    seed: Seed,
) -> Result<Option<ApplyFrame<'a>>, MismatchKind> {
    let current = parent.get(node);
    match change {
        NodeChange::Leaf { old, new } => {
            let current = match current {
                Some(ChildRef::Leaf(text)) => Some(text),
                Some(_) => return Err(MismatchKind::OtherKind),
                None => None,
            };
            check_value(current, old.as_deref())?;
            put_value(parent, node, new.clone().map(Child::Leaf));
        }
        NodeChange::Any { old, new } => {
            let current = match current {
                Some(ChildRef::Any(xml)) => Some(&**xml),
                Some(_) => return Err(MismatchKind::OtherKind),
                None => None,
            };
            check_value(current, old.as_deref())?;
            put_value(parent, node, new.clone().map(Child::Any));
        }
        NodeChange::Container { existence, inner } => {
            let content = match (current, existence) {
                (Some(ChildRef::Container(_)), ContainerExistence::Removed) => {
                    parent.remove(node);
                    return Ok(None);
                }
                (Some(ChildRef::Container(content)), _) => content.to_owned(),
                (Some(_), _) => return Err(MismatchKind::OtherKind),
                (None, ContainerExistence::Created) => Container::default(),
                (None, ContainerExistence::Kept | ContainerExistence::Removed) => {
                    return Err(MismatchKind::Missing);
                }
            };
            return Ok(Some(ApplyFrame::container(content, inner, ApplySlot::Child(node))));
        }
        NodeChange::List(change) => {
            let current = match current {
                Some(ChildRef::List(list)) => Some(list.to_owned()),
                Some(_) => return Err(MismatchKind::OtherKind),
                None => None,
            };
            if let EntriesChange::Changed { entries, placed } = change {
                let content = current.unwrap_or_else(|| no_entries(placed, seed));
                return Ok(Some(ApplyFrame::List { content, rest: entries.iter(), placed, node }));
            }
            put_value(parent, node, change_all_entries(current, change)?.map(Child::List));
        }
        NodeChange::LeafList(change) => {
            let current = match current {
                Some(ChildRef::LeafList(items)) => Some(items.to_owned()),
                Some(_) => return Err(MismatchKind::OtherKind),
                None => None,
            };
            let items = change_leaf_list(current, change, seed)?;
            put_value(parent, node, items.map(Child::LeafList));
        }
    }
    Ok(None)
}

/// Returns the leaf-list after the change, or `None` if it is empty.
fn change_leaf_list(
    current: Option<LeafListEntries>,
    change: &EntriesChange<Text, Text>,
    seed: Seed,
) -> Result<Option<LeafListEntries>, MismatchKind> {
    let EntriesChange::Changed { entries, placed } = change else {
        return change_all_entries(current, change);
    };
    let mut items = current.unwrap_or_else(|| no_entries(placed, seed));
    for (key, change) in entries {
        if let Some(value) = change_present(&mut items, key, change)? {
            items.insert(key.clone(), value.clone());
        }
    }
    move_entries(&mut items, placed).map_err(|(error, _)| error)?;
    Ok((!items.is_empty()).then_some(items))
}

fn check_value(current: Option<&str>, old: Option<&str>) -> Result<(), MismatchKind> {
    match (current, old) {
        (Some(_), None) => Err(MismatchKind::Exists),
        (None, Some(_)) => Err(MismatchKind::Missing),
        (Some(current), Some(old)) if current != old => Err(MismatchKind::OtherValue),
        (Some(_), Some(_)) | (None, None) => Ok(()),
    }
}

fn put_value(parent: &mut Container, node: NodeId, child: Option<Child>) {
    match child {
        Some(child) => parent.set(node, child),
        None => {
            parent.remove(node);
        }
    }
}

/// Returns an empty list, which takes the place of a list that does not exist.
fn no_entries<V: EntryValue>(placed: &[Placed], seed: Seed) -> Entries<V> {
    Entries::new(if placed.is_empty() { OrderedBy::System } else { OrderedBy::User }, seed)
}

/// Creates or removes all entries that the diff contains. Other entries stay. A decoded diff that
/// removes a list does not contain the entries, so all entries are removed.
fn change_all_entries<V: EntryValue, D>(
    current: Option<Entries<V>>,
    change: &EntriesChange<V, D>,
) -> Result<Option<Entries<V>>, MismatchKind> {
    match (current, change) {
        (None, EntriesChange::Created(created)) => Ok(Some(created.clone())),
        (Some(mut list), EntriesChange::Created(created)) => {
            for (key, value) in created.iter() {
                if list.get(key).is_some() {
                    return Err(MismatchKind::Exists);
                }
                list.insert(key.clone(), value.clone());
            }
            Ok(Some(list))
        }
        (None, EntriesChange::Removed(_)) => Err(MismatchKind::Missing),
        (Some(_), EntriesChange::Removed(None)) => Ok(None),
        (Some(list), EntriesChange::Removed(Some(removed))) if list.known_equal(removed) => {
            Ok(None)
        }
        (Some(mut list), EntriesChange::Removed(Some(removed))) => {
            for (key, _) in removed.iter() {
                list.remove(key).ok_or(MismatchKind::Missing)?;
            }
            Ok((!list.is_empty()).then_some(list))
        }
        (current, EntriesChange::Changed { .. }) => Ok(current),
    }
}

/// Changes an entry, or returns the frame in which it must be changed.
fn change_entry<'a>(
    list: &mut ListEntries,
    key: &'a Key,
    change: &'a EntryChange<Container, Diff>,
) -> Result<Option<ApplyFrame<'a>>, MismatchKind> {
    Ok(change_present(list, key, change)?.map(|inner| {
        let content = list.get(key).cloned().unwrap_or_default();
        ApplyFrame::container(content, inner, ApplySlot::Entry(key))
    }))
}

/// Creates or removes an entry. If the entry stays, returns its change.
fn change_present<'a, V: EntryValue, D>(
    list: &mut Entries<V>,
    key: &Key,
    change: &'a EntryChange<V, D>,
) -> Result<Option<&'a D>, MismatchKind> {
    match (list.get(key).is_some(), change) {
        (true, EntryChange::Created(_)) => return Err(MismatchKind::Exists),
        (false, EntryChange::Removed(_) | EntryChange::Changed(_)) => {
            return Err(MismatchKind::Missing);
        }
        (false, EntryChange::Created(value)) => list.insert(key.clone(), value.clone()),
        (true, EntryChange::Removed(_)) => {
            list.remove(key);
        }
        (true, EntryChange::Changed(inner)) => return Ok(Some(inner)),
    }
    Ok(None)
}

/// Moves created and moved entries to their places.
fn move_entries<V: EntryValue>(
    list: &mut Entries<V>,
    placed: &[Placed],
) -> Result<(), (MismatchKind, Key)> {
    for Placed { key, after } in placed {
        let error = |mismatch| (mismatch, key.clone());
        if list.order() != OrderedBy::User {
            return Err(error(MismatchKind::OtherKind));
        }
        let value = list.get(key).cloned().ok_or_else(|| error(MismatchKind::Missing))?;
        let position = after.as_ref().map_or(InsertPosition::First, InsertPosition::After);
        if !list.insert_at(key.clone(), value, position) {
            return Err(error(MismatchKind::NoAnchor));
        }
    }
    Ok(())
}

/// Returns the path of the innermost frame with one more step.
fn path_of(frames: &[ApplyFrame<'_>], node: NodeId, key: Option<Key>) -> KeyPath {
    let mut path = KeyPath::default();
    for frame in frames {
        match frame {
            ApplyFrame::Container { slot: ApplySlot::Top, .. } => {}
            ApplyFrame::Container { slot: ApplySlot::Child(node), .. }
            | ApplyFrame::List { node, .. } => {
                path.0.push((*node, None));
            }
            ApplyFrame::Container { slot: ApplySlot::Entry(entry), .. } => {
                if let Some((_, key)) = path.0.last_mut() {
                    *key = Some((*entry).clone());
                }
            }
        }
    }
    // The step into an entry is a part of the step to its list.
    if matches!(frames.last(), Some(ApplyFrame::List { .. })) {
        path.0.pop();
    }
    path.0.push((node, key));
    path
}

#[cfg(test)]
mod tests {
    use super::{ApplyMismatch, MismatchKind};
    use crate::yang::schema::{NodeId, OrderedBy};
    use crate::yang::tree::model_tests::{CONTAINER, LEAF_A, LIST, USER_LIST, key};
    use crate::yang::tree::{Child, Container, Entries, KeyPath, Seed, Text, Tree, diff};

    const SEED: Seed = Seed(1);

    fn tree(children: &[(u32, Child)]) -> Tree {
        Tree { root: container(children), seed: SEED }
    }

    fn container(children: &[(u32, Child)]) -> Container {
        let mut content = Container::default();
        for (node, child) in children {
            content.set(NodeId(*node), child.clone());
        }
        content
    }

    fn leaf(text: &str) -> Child {
        Child::Leaf(Text::new(text))
    }

    fn list(order: OrderedBy, entries: &[(u8, &str)]) -> Child {
        let mut list = Entries::new(order, SEED);
        for (number, text) in entries {
            list.insert(key(*number), container(&[(LEAF_A, leaf(text))]));
        }
        Child::List(list)
    }

    /// Checks the result when the diff of `old` and `new` is applied to `base`.
    #[track_caller]
    fn check(old: &Tree, new: &Tree, base: &Tree, expected: Result<&Tree, ApplyMismatch>) {
        let made = diff(old, new).apply(base);
        assert_eq!(made.as_ref(), expected.as_ref().map(|tree| *tree));
    }

    fn mismatch(steps: &[(u32, Option<u8>)], mismatch: MismatchKind) -> ApplyMismatch {
        let path = steps.iter().map(|(node, number)| (NodeId(*node), number.map(key))).collect();
        ApplyMismatch { path: KeyPath(path), mismatch }
    }

    #[test]
    fn a_diff_that_does_not_fit_is_rejected_with_the_path() {
        let none = tree(&[]);
        let (one, other) = (tree(&[(LEAF_A, leaf("1"))]), tree(&[(LEAF_A, leaf("2"))]));
        let at_leaf = |kind| Err(mismatch(&[(LEAF_A, None)], kind));
        check(&none, &one, &one, at_leaf(MismatchKind::Exists));
        check(&one, &none, &none, at_leaf(MismatchKind::Missing));
        check(&one, &none, &other, at_leaf(MismatchKind::OtherValue));
        check(&one, &other, &none, at_leaf(MismatchKind::Missing));
        let container_there = tree(&[(LEAF_A, Child::Container(Container::default()))]);
        check(&one, &none, &container_there, at_leaf(MismatchKind::OtherKind));

        let with = |text| tree(&[(LIST, list(OrderedBy::System, &[(1, "a"), (2, text)]))]);
        let without = tree(&[(LIST, list(OrderedBy::System, &[(1, "a")]))]);
        let at_entry = |kind| Err(mismatch(&[(LIST, Some(2))], kind));
        check(&without, &with("b"), &with("c"), at_entry(MismatchKind::Exists));
        check(&with("b"), &with("c"), &without, at_entry(MismatchKind::Missing));
        check(&with("b"), &without, &without, at_entry(MismatchKind::Missing));
        check(&with("b"), &without, &none, at_entry(MismatchKind::Missing));
        let in_entry = mismatch(&[(LIST, Some(2)), (LEAF_A, None)], MismatchKind::OtherValue);
        check(&with("b"), &with("c"), &with("d"), Err(in_entry));
        check(&with("b"), &none, &none, Err(mismatch(&[(LIST, None)], MismatchKind::Missing)));

        let user = |numbers: &[(u8, &str)]| tree(&[(USER_LIST, list(OrderedBy::User, numbers))]);
        let (before, after) =
            (user(&[(1, ""), (2, ""), (3, "")]), user(&[(2, ""), (1, ""), (3, "")]));
        let moved = user(&[(3, ""), (4, "")]);
        let at = |number| mismatch(&[(USER_LIST, Some(number))], MismatchKind::Missing);
        let made = diff(&before, &after).apply(&moved).expect_err("entries 1 and 2 do not exist");
        assert!([at(1), at(2)].contains(&made), "{made}");
        let insert = diff(&before, &user(&[(1, ""), (2, ""), (9, ""), (3, "")]));
        let no_anchor = mismatch(&[(USER_LIST, Some(9))], MismatchKind::NoAnchor);
        assert_eq!(insert.apply(&moved), Err(no_anchor));
    }

    #[test]
    fn changes_of_different_entries_can_be_combined() {
        let of = |numbers: &[u8]| {
            let entries: Vec<(u8, &str)> = numbers.iter().map(|number| (*number, "x")).collect();
            let inner = container(&[(LIST, list(OrderedBy::System, &entries))]);
            tree(&[(CONTAINER, Child::Container(inner))])
        };
        let none = tree(&[]);
        check(&none, &of(&[1]), &of(&[2]), Ok(&of(&[1, 2])));
        check(&of(&[1]), &of(&[1, 2]), &of(&[1, 3]), Ok(&of(&[1, 2, 3])));
        check(&of(&[1, 3]), &of(&[3]), &of(&[1, 2, 3]), Ok(&of(&[2, 3])));
    }
}
