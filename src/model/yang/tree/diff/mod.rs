//! The differences between two trees.
//!
//! Law: `diff(a, b).apply(a) == b`, and `diff(a, a)` is empty. Shared subtrees are never opened.

pub(super) mod apply;
pub(super) mod base;
pub(super) mod order;
pub(super) mod roots;
pub(super) mod rows;
pub(super) mod scope;

use self::rows::RowOfBoth;
use self::scope::DiffScope;
use super::{ChildRef, Container, ContainerRef, Entries, Key, LeafListRef, ListRef, Text, Tree};
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::NodeId;
use std::collections::VecDeque;
use std::sync::Arc;

/// Bytes of a long value that are copied in one step.
const COPIED_BYTES_PER_STEP: usize = 256;

/// The changes that turn the content of one container into that of another.
///
/// Invariant: the changes are sorted by schema number, each number occurs at most once, and no
/// change is empty.
#[derive(Debug, Clone, Default)]
pub struct Diff {
    pub(crate) changes: Vec<(NodeId, NodeChange)>,
}

/// The change of one child.
#[derive(Debug, Clone)]
pub(crate) enum NodeChange {
    /// The leaf was set (`new`) or deleted (no `new`). `old` is the previous value, if there was
    /// one.
    Leaf {
        old: Option<Text>,
        new: Option<Text>,
    },
    /// An anydata or anyxml node was set or deleted, as for `Leaf`.
    Any {
        old: Option<Arc<str>>,
        new: Option<Arc<str>>,
    },
    /// `inner` may be empty if `existence` is not `Kept`. For a removed container, it contains the
    /// removed data, unless the diff was decoded.
    Container {
        existence: ContainerExistence,
        inner: Diff,
    },
    List(EntriesChange<Container, Diff>),
    /// A changed entry (same key, another value) holds its new value.
    LeafList(EntriesChange<Text, Text>),
}

/// The existence of a container after a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ContainerExistence {
    Kept,
    Created,
    Removed,
}

/// The change of a list or leaf-list.
#[derive(Debug, Clone)]
pub(crate) enum EntriesChange<V, D> {
    /// There were no entries before.
    Created(Entries<V>),
    /// There are no entries left. A decoded diff does not contain the removed entries.
    Removed(Option<Entries<V>>),
    /// Some entries differ.
    Changed {
        /// Sorted by key, each at most once.
        entries: Vec<(Key, EntryChange<V, D>)>,
        /// Entries of a user-ordered list that were created or moved, in their new order.
        placed: Vec<Placed>,
    },
}

/// The change of one entry.
#[derive(Debug, Clone)]
pub(crate) enum EntryChange<V, D> {
    Created(V),
    /// `None` in a decoded diff, which does not contain the content of removed entries.
    Removed(Option<V>),
    Changed(D),
}

/// A created or moved entry of a user-ordered list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Placed {
    pub(crate) key: Key,
    /// The previous entry, or `None` for the first one. The previous entry may be new or moved,
    /// too, so the elements of `placed` must be placed in their order.
    pub(crate) after: Option<Key>,
}

/// The differences between two sets of entries. `Entries::difference` returns them.
#[derive(Debug)]
pub(super) struct EntriesDifference<'a, V> {
    /// The keys with the old and the new entry, in ascending order: each key whose entry differs,
    /// and a few others.
    pub(super) entries: Vec<RowOfBoth<'a, V>>,
    /// As in `EntriesChange`.
    pub(super) placed: Vec<Placed>,
    /// The number of nodes that were opened.
    #[cfg_attr(not(test), expect(dead_code, reason = "tests check that few nodes are opened"))]
    pub(super) opened: usize,
}

impl Diff {
    /// Returns whether there are no differences.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns whether the diff only removes data, so that it creates nothing and changes no value.
    pub fn only_removes(&self) -> bool {
        let mut pending = vec![self];
        while let Some(diff) = pending.pop() {
            for (_, change) in &diff.changes {
                let removes = match change {
                    NodeChange::Leaf { new, .. } => new.is_none(),
                    NodeChange::Any { new, .. } => new.is_none(),
                    NodeChange::Container { existence: ContainerExistence::Kept, inner } => {
                        pending.push(inner);
                        true
                    }
                    NodeChange::Container { existence, .. } => {
                        *existence == ContainerExistence::Removed
                    }
                    NodeChange::List(EntriesChange::Removed(_))
                    | NodeChange::LeafList(EntriesChange::Removed(_)) => true,
                    NodeChange::List(EntriesChange::Created(_))
                    | NodeChange::LeafList(EntriesChange::Created(_)) => false,
                    NodeChange::List(EntriesChange::Changed { entries, placed }) => {
                        let changed = entries.iter().filter_map(|(_, entry)| match entry {
                            EntryChange::Changed(inner) => Some(inner),
                            EntryChange::Created(_) | EntryChange::Removed(_) => None,
                        });
                        pending.extend(changed);
                        let is_new = |(_, entry): &(Key, EntryChange<Container, Diff>)| {
                            matches!(entry, EntryChange::Created(_))
                        };
                        placed.is_empty() && !entries.iter().any(is_new)
                    }
                    NodeChange::LeafList(EntriesChange::Changed { entries, placed }) => {
                        let is_gone = |(_, entry): &(Key, EntryChange<Text, Text>)| {
                            matches!(entry, EntryChange::Removed(_))
                        };
                        placed.is_empty() && entries.iter().all(is_gone)
                    }
                };
                if !removes {
                    return false;
                }
            }
        }
        true
    }
}

impl Drop for Diff {
    fn drop(&mut self) {
        // This does not recurse, because data may be deeper than the stack of a thread.
        let mut pending = std::mem::take(&mut self.changes);
        while let Some((_, change)) = pending.pop() {
            match change {
                NodeChange::Container { mut inner, .. } => pending.append(&mut inner.changes),
                NodeChange::List(EntriesChange::Changed { entries, .. }) => {
                    for (_, entry) in entries {
                        if let EntryChange::Changed(mut inner) = entry {
                            inner.changes.retain(|it| !matches!(it.1, NodeChange::Leaf { .. }));
                            pending.append(&mut inner.changes);
                        }
                    }
                }
                NodeChange::Leaf { .. }
                | NodeChange::Any { .. }
                | NodeChange::List(_)
                | NodeChange::LeafList(_) => {}
            }
        }
    }
}

/// Returns the changes that turn `old` into `new`.
pub fn diff(old: &Tree, new: &Tree) -> Diff {
    // No comparison needs that many steps.
    diff_within(old, new, &Steps::only(u64::MAX)).unwrap_or_default()
}

/// Returns the changes like `diff`, but in a limited number of steps. Each node that differs takes
/// about one step.
///
/// # Errors
/// `steps` are used up.
pub fn diff_within(old: &Tree, new: &Tree, steps: &Steps<'_>) -> Result<Diff, Stopped> {
    compare_containers([old.root.as_ref(), new.root.as_ref()], DiffScope::ALL, steps)
}

/// Returns the changes like `diff_within`, without the list entries that only get values for leafs for which
/// `is_plain` holds. The result cannot be applied, but it has all deletions, and is often much smaller.
///
/// # Errors
/// `steps` are used up.
pub fn diff_for_deletions(
    [old, new]: [&Tree; 2],
    is_plain: &dyn Fn(NodeId) -> bool,
    steps: &Steps<'_>,
) -> Result<Diff, Stopped> {
    let scope = DiffScope { is_plain: Some(is_plain), ..DiffScope::ALL };
    compare_containers([old.root.as_ref(), new.root.as_ref()], scope, steps)
}

/// Returns the changes like `diff`, but of a list with more than `entries_max` changed entries only
/// enough to show that. The result cannot be applied.
pub fn shortened_diff(old: &Tree, new: &Tree, entries_max: usize) -> Diff {
    let roots = [old.root.as_ref(), new.root.as_ref()];
    let scope = DiffScope { entries_max, ..DiffScope::ALL };
    compare_containers(roots, scope, &Steps::only(u64::MAX)).unwrap_or_default()
}

pub(super) fn compare_containers(
    [old, new]: [ContainerRef<'_>; 2],
    scope: DiffScope<'_>,
    steps: &Steps<'_>,
) -> Result<Diff, Stopped> {
    let mut comparison = TreeComparison { pairs: VecDeque::new(), found: Vec::new(), scope, steps };
    comparison.add(Some(old), Some(new));
    while let Some((old, new)) = comparison.pairs.pop_front() {
        let changes = comparison.compare(old, new)?;
        comparison.found.push(changes);
    }
    Ok(assemble(comparison.found))
}

/// A comparison of two trees, with the pairs of containers that are still to be compared. Each pair
/// gets the next number when it is added, and its diff has the same number. So the diff of a
/// container always has a higher number than the diff of the container around it.
struct TreeComparison<'a> {
    pairs: VecDeque<(Option<ContainerRef<'a>>, Option<ContainerRef<'a>>)>,
    found: Vec<Vec<(NodeId, PendingChange)>>,
    scope: DiffScope<'a>,
    steps: &'a Steps<'a>,
}

/// A change that refers to the diffs of the containers in it by their numbers.
enum PendingChange {
    Plain(NodeChange),
    Container(ContainerExistence, usize),
    Entries(Vec<(Key, PendingEntryChange)>, Vec<Placed>),
}

enum PendingEntryChange {
    Plain(EntryChange<Container, Diff>),
    Changed(usize),
}

impl<'a> TreeComparison<'a> {
    /// Adds a pair to the queue and returns the number of its diff.
    fn add(&mut self, old: Option<ContainerRef<'a>>, new: Option<ContainerRef<'a>>) -> usize {
        self.pairs.push_back((old, new));
        // This is the index that the diff of the new pair will have in `found`: the diff of the pair
        // that is being compared comes first, and is not counted in either list yet.
        self.found.len() + self.pairs.len()
    }

    fn compare(
        &mut self,
        old: Option<ContainerRef<'a>>,
        new: Option<ContainerRef<'a>>,
    ) -> Result<Vec<(NodeId, PendingChange)>, Stopped> {
        let mut changes = Vec::new();
        let mut old_children = old.into_iter().flat_map(ContainerRef::iter).peekable();
        let mut new_children = new.into_iter().flat_map(ContainerRef::iter).peekable();
        loop {
            let old_node = old_children.peek().map(|(node, _)| *node);
            let new_node = new_children.peek().map(|(node, _)| *node);
            let node = match (old_node, new_node) {
                (Some(old), Some(new)) => old.min(new),
                (Some(node), None) | (None, Some(node)) => node,
                (None, None) => return Ok(changes),
            };
            self.steps.take(1)?;
            let before = old_children.next_if(|(other, _)| *other == node).map(|(_, child)| child);
            let after = new_children.next_if(|(other, _)| *other == node).map(|(_, child)| child);
            if let Some(found) = self.compare_children(before, after)? {
                changes.push((node, found));
            }
        }
    }

    fn compare_children(
        &mut self,
        old: Option<ChildRef<'a>>,
        new: Option<ChildRef<'a>>,
    ) -> Result<Option<PendingChange>, Stopped> {
        // Both children belong to the same schema node, so they should have the same kind. If they
        // do not, the new child counts as created.
        Ok(match (old, new) {
            (None | Some(ChildRef::Leaf(_)), Some(ChildRef::Leaf(_)))
            | (Some(ChildRef::Leaf(_)), None) => leaf_change(old, new),
            (None | Some(ChildRef::Any(_)), Some(ChildRef::Any(_)))
            | (Some(ChildRef::Any(_)), None) => any_change(old, new),
            (Some(ChildRef::Container(old)), Some(ChildRef::Container(new))) => (!old
                .known_equal(new))
            .then(|| {
                PendingChange::Container(ContainerExistence::Kept, self.add(Some(old), Some(new)))
            }),
            (None, Some(ChildRef::Container(new))) => Some(PendingChange::Container(
                ContainerExistence::Created,
                self.add(None, Some(new)),
            )),
            (Some(ChildRef::Container(old)), None) => Some(PendingChange::Container(
                ContainerExistence::Removed,
                self.add(Some(old), None),
            )),
            (Some(ChildRef::List(old)), Some(ChildRef::List(new))) => {
                self.compare_lists(old, new)?
            }
            (None, Some(ChildRef::List(new))) => {
                Some(PendingChange::Plain(NodeChange::List(EntriesChange::Created(new.to_owned()))))
            }
            (Some(ChildRef::List(old)), None) => Some(PendingChange::Plain(NodeChange::List(
                EntriesChange::Removed(Some(old.to_owned())),
            ))),
            (Some(ChildRef::LeafList(old)), Some(ChildRef::LeafList(new))) => {
                compare_leaf_lists(old, new, self.scope.entries_max, self.steps)?
            }
            (None, Some(ChildRef::LeafList(new))) => Some(PendingChange::Plain(
                NodeChange::LeafList(EntriesChange::Created(new.to_owned())),
            )),
            (Some(ChildRef::LeafList(old)), None) => Some(PendingChange::Plain(
                NodeChange::LeafList(EntriesChange::Removed(Some(old.to_owned()))),
            )),
            (Some(_), Some(_)) => self.compare_children(None, new)?,
            (None, None) => None,
        })
    }

    fn compare_lists(
        &mut self,
        old: ListRef<'a>,
        new: ListRef<'a>,
    ) -> Result<Option<PendingChange>, Stopped> {
        let (rows, placed) = old.difference(new, Container::same, self.steps)?;
        let mut entries = Vec::with_capacity(rows.len().min(self.scope.entries_max));
        let mut differing = 0;
        for (key, before, after) in rows {
            let entry = match (before, after) {
                (Some(before), Some(after)) if before.known_equal(after) => continue,
                (Some(before), Some(after)) if before.split().1.known_equal(&after.split().1) => {
                    let changes = leaf_changes(before, after, self.steps)?;
                    PendingEntryChange::Plain(EntryChange::Changed(Diff { changes }))
                }
                // The pending form of a change takes several times the memory of the finished one.
                (Some(before), Some(after))
                    if after.as_unpacked().is_some_and(Container::is_packed) =>
                {
                    let scope = DiffScope { entries_max: usize::MAX, ..self.scope };
                    let inner = compare_containers([before, after], scope, self.steps)?;
                    if inner.is_empty() {
                        continue;
                    }
                    PendingEntryChange::Plain(EntryChange::Changed(inner))
                }
                (Some(before), Some(after)) => {
                    PendingEntryChange::Changed(self.add(Some(before), Some(after)))
                }
                (None, Some(after)) => {
                    PendingEntryChange::Plain(EntryChange::Created(after.to_owned()))
                }
                (Some(before), None) => {
                    PendingEntryChange::Plain(EntryChange::Removed(Some(before.to_owned())))
                }
                (None, None) => continue,
            };

            if let PendingEntryChange::Plain(EntryChange::Changed(inner)) = &entry
                && self.scope.omits(inner)
            {
                continue;
            }

            differing += usize::from(matches!(entry, PendingEntryChange::Plain(_)));
            entries.push((key.clone(), entry));
            if differing > self.scope.entries_max {
                break;
            }
        }
        let differs = !entries.is_empty() || !placed.is_empty();
        Ok(differs.then_some(PendingChange::Entries(entries, placed)))
    }
}

/// Returns the changes of an entry in which only its own leafs differ.
fn leaf_changes(
    old: ContainerRef<'_>,
    new: ContainerRef<'_>,
    steps: &Steps<'_>,
) -> Result<Vec<(NodeId, NodeChange)>, Stopped> {
    let (mut old, mut new) = (old.own_leafs().peekable(), new.own_leafs().peekable());
    let mut changes = Vec::new();
    while let Some(node) = old.peek().into_iter().chain(new.peek()).map(|it| it.0).min() {
        steps.take(1)?;
        let [old, new] = [&mut old, &mut new].map(|side| Some(side.next_if(|it| it.0 == node)?.1));
        if old != new {
            steps.take_count(
                old.into_iter().chain(new).map(str::len).sum::<usize>() / COPIED_BYTES_PER_STEP,
            )?;
            let (old, new) = (old.map(Text::new), new.map(Text::new));
            push_change(&mut changes, node, NodeChange::Leaf { old, new });
        }
    }
    Ok(changes)
}

/// Adds a change. Most entries have one or two, so the first ones get no spare capacity.
pub(super) fn push_change(
    changes: &mut Vec<(NodeId, NodeChange)>,
    node: NodeId,
    change: NodeChange,
) {
    if changes.len() < 4 {
        changes.reserve_exact(1);
    }
    changes.push((node, change));
}

fn leaf_change(old: Option<ChildRef<'_>>, new: Option<ChildRef<'_>>) -> Option<PendingChange> {
    let text = |child| if let Some(ChildRef::Leaf(text)) = child { Some(text) } else { None };
    let (old, new): (Option<&str>, Option<&str>) = (text(old), text(new));
    (old != new).then(|| {
        PendingChange::Plain(NodeChange::Leaf { old: old.map(Text::new), new: new.map(Text::new) })
    })
}

fn any_change(old: Option<ChildRef<'_>>, new: Option<ChildRef<'_>>) -> Option<PendingChange> {
    let xml =
        |child| if let Some(ChildRef::Any(xml)) = child { Some(Arc::clone(xml)) } else { None };
    let (old, new) = (xml(old), xml(new));
    (old != new).then_some(PendingChange::Plain(NodeChange::Any { old, new }))
}

fn compare_leaf_lists(
    old: LeafListRef<'_>,
    new: LeafListRef<'_>,
    entries_max: usize,
    steps: &Steps<'_>,
) -> Result<Option<PendingChange>, Stopped> {
    let (rows, placed) = old.difference(new, Text::eq, steps)?;
    let mut entries = Vec::with_capacity(rows.len().min(entries_max));
    for (key, before, after) in rows {
        if entries.len() > entries_max {
            break;
        }
        steps.take(1)?;
        let entry = match (before, after) {
            (Some(before), Some(after)) if before == after => continue,
            (Some(_), Some(after)) => EntryChange::Changed(Text::new(after)),
            (None, Some(after)) => EntryChange::Created(Text::new(after)),
            (Some(before), None) => EntryChange::Removed(Some(Text::new(before))),
            (None, None) => continue,
        };
        entries.push((key.clone(), entry));
    }
    let differs = !entries.is_empty() || !placed.is_empty();
    let change = NodeChange::LeafList(EntriesChange::Changed { entries, placed });
    Ok(differs.then_some(PendingChange::Plain(change)))
}

/// Replaces each number by the diff with this number. Begins with the innermost containers. Leaves
/// out changes that are empty.
fn assemble(mut found: Vec<Vec<(NodeId, PendingChange)>>) -> Diff {
    let mut finished: Vec<Diff> = Vec::new();
    finished.resize_with(found.len(), Diff::default);
    let take = |finished: &mut Vec<Diff>, number: usize| {
        finished.get_mut(number).map(std::mem::take).unwrap_or_default()
    };
    while let Some(changes) = found.pop() {
        let number = found.len();
        let mut diff = Diff { changes: Vec::with_capacity(changes.len()) };
        for (node, change) in changes {
            let change = match change {
                PendingChange::Plain(change) => change,
                PendingChange::Container(existence, number) => {
                    let inner = take(&mut finished, number);
                    if existence == ContainerExistence::Kept && inner.is_empty() {
                        continue;
                    }
                    NodeChange::Container { existence, inner }
                }
                PendingChange::Entries(found, placed) => {
                    let mut entries = Vec::with_capacity(found.len());
                    for (key, entry) in found {
                        match entry {
                            PendingEntryChange::Plain(entry) => entries.push((key, entry)),
                            PendingEntryChange::Changed(number) => {
                                let inner = take(&mut finished, number);
                                if !inner.is_empty() {
                                    entries.push((key, EntryChange::Changed(inner)));
                                }
                            }
                        }
                    }
                    if entries.is_empty() && placed.is_empty() {
                        continue;
                    }
                    NodeChange::List(EntriesChange::Changed { entries, placed })
                }
            };
            diff.changes.push((node, change));
        }
        if let Some(slot) = finished.get_mut(number) {
            *slot = diff;
        }
    }
    take(&mut finished, 0)
}
