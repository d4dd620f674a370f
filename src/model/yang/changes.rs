//! Turns a difference into the instances that it changes, one level at a time.
//!
//! Every report of a change is made from these. Its writer decides only how deep it goes.

use crate::yang::path::{InstanceStep, Selector};
use crate::yang::schema::{NodeId, OrderedBy, Schema};
use crate::yang::tree::diff::Placed;
use crate::yang::tree::{
    ChildRef, ContainerRef, Diff, EntriesChange, EntriesRef, EntryChange, Key, NodeChange, Text,
    Tree, TreeValue,
};
use std::collections::BTreeSet;

/// The content of the root, a container or a list entry, before and after a change.
#[derive(Clone, Copy, Default)]
pub struct ChangedContent<'a> {
    pub before_after: [Option<ContainerRef<'a>>; 2],
    /// `None` if a side is missing, or if both are equal.
    pub diff: Option<&'a Diff>,
}

/// A leaf, a container, or an entry of a list or leaf-list, before and after a change.
///
/// Invariant: it has either `values` or `content`, on at least one side, unless it is `bare`.
#[derive(Clone, Copy)]
pub struct ChangedInstance<'a> {
    pub node: NodeId,
    /// The key of an entry.
    pub key: Option<&'a Key>,
    pub(crate) values: [Option<&'a str>; 2],
    pub content: ChangedContent<'a>,
    /// The place of a new or moved entry, if the user orders its list and the list existed before.
    pub(crate) placement: Option<&'a Placed>,
    /// The key of the entry before it, if the user orders its list and the list is new.
    follows: Option<Option<&'a Key>>,
}

/// The neighbour of an entry. The first entry has `None`.
#[derive(Clone)]
pub struct PreviousEntry(pub Option<Selector>);

/// The effect of a change on an instance itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Created,
    Deleted,
    /// It has another value.
    Modified,
    /// It has another place. Its content may differ, too.
    Moved,
    /// At most its content differs.
    Kept,
}

/// Says whether instances that are equal on both sides are returned.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Unchanged {
    Skipped,
    Included,
}

type Found<'a, T> = Box<dyn Iterator<Item = T> + 'a>;

impl<'a> ChangedContent<'a> {
    /// Returns the roots of two trees with their difference.
    pub fn from_diff(trees: [&'a Tree; 2], diff: &'a Diff) -> Self {
        Self { before_after: trees.map(|tree| Some(tree.root.as_ref())), diff: Some(diff) }
    }

    /// Returns the children that differ, in the order of the schema.
    pub fn nodes(self) -> impl Iterator<Item = NodeId> + 'a {
        let [old, new] = self.before_after;
        let changed = self.diff.into_iter().flat_map(|diff| &diff.changes).map(|(node, _)| *node);
        changed.chain(old.xor(new).into_iter().flat_map(ContainerRef::iter).map(|(node, _)| node))
    }

    /// Returns the instances of a child. Entries come in the order of their keys, and then those with
    /// a `placement` in their new order. A list that only one side has keeps its own order.
    pub fn instances(self, node: NodeId, unchanged: Unchanged) -> Found<'a, ChangedInstance<'a>> {
        let change = self.diff.and_then(|diff| change_at(&diff.changes, &node));
        let children @ [old, new] = self.before_after.map(|side| side?.get(node));
        let is_equal = change.is_none() && old.is_some() && new.is_some();
        let bare = ChangedInstance::bare(node);
        match new.or(old).filter(|_| !is_equal || unchanged == Unchanged::Included) {
            None => Box::new(std::iter::empty()),
            Some(ChildRef::Leaf(_) | ChildRef::Any(_)) => {
                Box::new(std::iter::once(ChangedInstance {
                    values: children.map(value_of),
                    ..bare
                }))
            }
            Some(ChildRef::Container(_)) => {
                let diff = match change {
                    Some(NodeChange::Container { inner, .. }) => old.and(new).map(|_| inner),
                    _ => None,
                };
                let content = Self {
                    before_after: self.before_after.map(|side| side?.container(node)),
                    diff,
                };
                Box::new(std::iter::once(ChangedInstance { content, ..bare }))
            }
            Some(ChildRef::List(_)) => {
                let change = if let Some(NodeChange::List(it)) = change { Some(it) } else { None };
                let found =
                    entries(self.before_after.map(|side| side?.list(node)), change, unchanged);
                Box::new(found.map(
                    move |ChangedEntry { key, before_after, diff, placement, follows }| {
                        ChangedInstance {
                            key: Some(key),
                            content: Self { before_after, diff },
                            placement,
                            follows,
                            ..bare
                        }
                    },
                ))
            }
            Some(ChildRef::LeafList(_)) => {
                let change =
                    if let Some(NodeChange::LeafList(it)) = change { Some(it) } else { None };
                let found =
                    entries(self.before_after.map(|side| side?.leaf_list(node)), change, unchanged);
                Box::new(found.map(
                    move |ChangedEntry { key, before_after, placement, follows, .. }| {
                        ChangedInstance {
                            key: Some(key),
                            values: before_after,
                            placement,
                            follows,
                            ..bare
                        }
                    },
                ))
            }
        }
    }
}

impl ChangedInstance<'_> {
    /// Returns an instance that neither side stores.
    pub fn bare(node: NodeId) -> Self {
        Self {
            node,
            key: None,
            values: [None; 2],
            content: ChangedContent::default(),
            placement: None,
            follows: None,
        }
    }

    /// Returns the entry before a new or moved one in `parent`, if the user orders the list.
    pub fn previous(&self, schema: &Schema, parent: ChangedContent<'_>) -> Option<PreviousEntry> {
        let Some(key) = self.placement.map(|it| it.after.as_ref()).or(self.follows)? else {
            return Some(PreviousEntry(None));
        };
        let selector = match parent.before_after[1]?.get(self.node)? {
            ChildRef::List(list) => schema.selector_of(self.node, list.get(key)?),
            ChildRef::LeafList(values) => Selector::Value(values.get(key)?.into()),
            ChildRef::Leaf(_) | ChildRef::Container(_) | ChildRef::Any(_) => return None,
        };
        Some(PreviousEntry(Some(selector)))
    }

    /// Returns what has happened to the instance.
    pub fn effect(&self) -> Effect {
        match (self.values, self.content.before_after) {
            ([None, _], [None, _]) => Effect::Created,
            ([_, None], [_, None]) => Effect::Deleted,
            ([old, new], _) if old != new => Effect::Modified,
            _ if self.placement.is_some() => Effect::Moved,
            _ => Effect::Kept,
        }
    }

    /// Returns the last step of its path.
    pub fn step(&self, schema: &Schema) -> InstanceStep {
        let ([old_value, new_value], [old, new]) = (self.values, self.content.before_after);
        let selector = match (self.key, new.or(old), new_value.or(old_value)) {
            (Some(_), Some(entry), _) => schema.selector_of(self.node, entry),
            (Some(_), _, Some(value)) => Selector::Value(Text::new(value)),
            _ => Selector::None,
        };
        InstanceStep { node: self.node, selector }
    }
}

struct ChangedEntry<'a, V: TreeValue, D> {
    key: &'a Key,
    before_after: [Option<V::Ref<'a>>; 2],
    diff: Option<&'a D>,
    follows: Option<Option<&'a Key>>,
    placement: Option<&'a Placed>,
}

fn entries<'a, V: TreeValue, D>(
    lists @ [old, new]: [Option<EntriesRef<'a, V>>; 2],
    change: Option<&'a EntriesChange<V, D>>,
    unchanged: Unchanged,
) -> Found<'a, ChangedEntry<'a, V, D>> {
    if let Some(only) = old.xor(new) {
        let (is_placed, mut last) = (new.is_some() && only.order() == OrderedBy::User, None);
        return Box::new(only.iter().map(move |(key, entry)| ChangedEntry {
            key,
            before_after: lists.map(|list| list.map(|_| entry)),
            diff: None,
            placement: None,
            follows: is_placed.then(|| last.replace(key)),
        }));
    }
    let (changes, placed): (&[_], &[_]) = match change {
        Some(EntriesChange::Changed { entries, placed }) => (entries, placed),
        _ => (&[], &[]),
    };
    let mut keys: Found<'a, &Key> = Box::new(changes.iter().map(|(key, _)| key));
    if let Some(new) = new.filter(|_| unchanged == Unchanged::Included) {
        let all: BTreeSet<&Key> = keys.chain(new.iter().map(|(key, _)| key)).collect();
        keys = Box::new(all.into_iter());
    }
    let later: BTreeSet<&Key> = placed.iter().map(|placement| &placement.key).collect();
    let in_place = keys.filter(move |key| !later.contains(key)).map(|key| (key, None));
    Box::new(in_place.chain(placed.iter().map(|placement| (&placement.key, Some(placement)))).map(
        move |(key, placement)| {
            let diff = match change_at(changes, key) {
                Some(EntryChange::Changed(diff)) => Some(diff),
                _ => None,
            };
            ChangedEntry {
                key,
                before_after: lists.map(|list| list?.get(key)),
                diff,
                placement,
                follows: None,
            }
        },
    ))
}

fn change_at<'a, K: Ord, C>(sorted: &'a [(K, C)], key: &K) -> Option<&'a C> {
    let at = sorted.binary_search_by(|(other, _)| other.cmp(key)).ok()?;
    sorted.get(at).map(|(_, change)| change)
}

fn value_of(child: Option<ChildRef<'_>>) -> Option<&str> {
    match child? {
        ChildRef::Leaf(text) => Some(text),
        ChildRef::Any(xml) => Some(xml),
        _ => None,
    }
}
