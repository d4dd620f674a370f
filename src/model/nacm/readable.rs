//! The part of a tree that a class of users may read (RFC 8341, 3.2.4). It is built once, and then
//! follows the changes of the tree. Subtrees that may be read completely are shared.

use super::cursor::{RuleCursor, key_values};
use super::rights::Rights;
use super::rule::Access;
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::{NodeId, OrderedBy, Schema};
use crate::yang::tree::container::ContainerBuilder;
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerExistence, ContainerRef, Diff, Entries, EntriesBuilder,
    EntriesChange, EntriesRef, EntryChange, Key, KeyPath, NodeChange, Seed, Text, Tree, TreeValue,
    diff_within,
};
use std::collections::BTreeSet;

/// The memory of a container or list entry without its values, roughly.
const BYTES_PER_NODE: usize = 56;
/// The number of computing steps to replace an entry of a list.
const STEPS_PER_CHANGED_ENTRY: u64 = 64;

/// The readable part of a tree.
///
/// Invariant: `tree` is the part of `source` that the rights permit with which it was created.
#[derive(Debug, Clone)]
pub struct Readable {
    source: Tree,
    pub tree: Tree,
    /// The memory that `tree` does not share with `source`, roughly. Removed data still count.
    pub(crate) bytes: usize,
}

impl Rights {
    /// Returns subtrees that contain all the configuration that may be read, and little else.
    pub fn readable_subtrees(&self) -> Vec<KeyPath> {
        let mut found = Vec::new();
        let mut pending = vec![(KeyPath::default(), &*self.schema.top)];

        while let Some((parent, children)) = pending.pop() {
            for id in children.iter().copied() {
                let node = self.schema.node(id);
                let mut path = parent.clone();
                path.0.push((id, None));

                match self.may_read_all_of(id) {
                    _ if !node.config => {}
                    Some(false) => {}
                    None if node.is_non_presence_container() => {
                        pending.push((path, &node.children))
                    }
                    Some(true) | None => found.push(path),
                }
            }
        }
        found
    }
}

impl Readable {
    /// Returns the readable part of `source`. `earlier` is that of a similar tree under the same
    /// rights: then only the differences take time.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn new(
        rights: &Rights,
        source: &Tree,
        earlier: Option<&Self>,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        let (schema, seed, cursor) = (&*rights.schema, source.seed, RuleCursor::top(rights));
        let bytes = earlier.map_or(0, |earlier| earlier.bytes);
        let mut pruner = Pruner { schema, seed, cursor, steps, bytes, needed: None };
        let root = match earlier {
            Some(earlier) if earlier.source.root.same(&source.root) => return Ok(earlier.clone()),
            Some(earlier) => {
                let diff = diff_within(&earlier.source, source, steps)?;
                pruner.content(
                    source.root.as_ref(),
                    Some((Some(earlier.tree.root.as_ref()), &diff)),
                )?
            }
            None => pruner.content(source.root.as_ref(), None)?,
        };
        Ok(Self { source: source.clone(), tree: Tree { root, seed }, bytes: pruner.bytes })
    }

    /// Returns the readable part like `new`, or `None` if it has more than `bytes_max` bytes.
    pub fn within(
        bytes_max: usize,
        rights: &Rights,
        source: &Tree,
        earlier: Option<&Self>,
        steps: &Steps<'_>,
    ) -> Result<Option<Self>, Stopped> {
        let readable = Self::new(rights, source, earlier, steps)?;
        if readable.bytes > bytes_max && earlier.is_some() {
            // Count again, without the data that were removed.
            return Self::within(bytes_max, rights, source, None, steps);
        }
        Ok(Some(readable).filter(|readable| readable.bytes <= bytes_max))
    }
}

/// The instances of a schema node that a read needs.
#[derive(Clone, Copy)]
pub(crate) enum Needed<'a> {
    Nothing,
    /// The list entries with these keys, as far as their children are needed.
    Entries(&'a BTreeSet<Key>),
    /// All instances, as far as their children are needed.
    Parts,
    All,
}

/// Returns at least the needed data among the readable ones.
///
/// # Errors
/// `steps` are used up.
pub(crate) fn readable_part<'a>(
    rights: &'a Rights,
    source: &Tree,
    needed: &'a dyn Fn(NodeId) -> Needed<'a>,
    steps: &'a Steps<'a>,
) -> Result<Tree, Stopped> {
    let (schema, seed, cursor) = (&*rights.schema, source.seed, RuleCursor::top(rights));
    let mut pruner = Pruner { schema, seed, cursor, steps, bytes: 0, needed: Some(needed) };
    Ok(Tree { root: pruner.new_content(source.root.as_ref())?, seed })
}

/// The readable part of an earlier version of some data, if there was any, and the changes since.
type Since<'a, V, D> = Option<(Option<V>, &'a D)>;

/// Removes hidden data. The recursion is as deep as the schema.
struct Pruner<'a> {
    schema: &'a Schema,
    seed: Seed,
    cursor: RuleCursor<'a>,
    steps: &'a Steps<'a>,
    bytes: usize,
    /// `None` where all data are needed.
    needed: Option<&'a dyn Fn(NodeId) -> Needed<'a>>,
}

impl Pruner<'_> {
    fn content(
        &mut self,
        data: ContainerRef<'_>,
        since: Since<'_, ContainerRef<'_>, Diff>,
    ) -> Result<Container, Stopped> {
        let Some((earlier, diff)) = since else { return self.new_content(data) };
        let mut content = earlier.map(ContainerRef::to_owned).unwrap_or_default();
        for (node, change) in &diff.changes {
            let child =
                data.get(*node).map(|child| self.child(*node, child, Some((earlier, change))));
            match child.transpose()?.flatten() {
                Some(child) => content.set(*node, child),
                None => drop(content.remove(*node)),
            }
            if let NodeChange::Leaf { old, new: Some(new) } = change {
                self.bytes += new.len().saturating_sub(old.as_ref().map_or(0, Text::len));
            }
        }
        Ok(content)
    }

    fn new_content(&mut self, data: ContainerRef<'_>) -> Result<Container, Stopped> {
        let mut content = ContainerBuilder::default();
        self.bytes += BYTES_PER_NODE;
        for (node, child) in data.iter() {
            self.steps.take(1)?;
            if let ChildRef::Leaf(text) = child {
                if self.cursor.may(Access::Read, node) {
                    self.bytes += text.len();
                    content.put_leaf(node, text);
                }
            } else if let Some(child) = self.needed_child(node, child)? {
                content.put(node, child);
            }
        }
        Ok(content.finish())
    }

    /// Returns the readable part of a child, without the data that are not needed.
    fn needed_child(&mut self, node: NodeId, data: ChildRef<'_>) -> Result<Option<Child>, Stopped> {
        let Some(needed) = self.needed else { return self.child(node, data, None) };
        match (needed(node), data) {
            (Needed::Nothing, _) => Ok(None),
            (Needed::All, _) => self.with_all_data(|this| this.child(node, data, None)),
            (Needed::Entries(keys), ChildRef::List(list)) => {
                self.steps.take_count(keys.len())?;
                let mut part = EntriesBuilder::new(list.order(), self.seed);
                for (key, entry) in list.with_keys(keys.iter()) {
                    part.push(key.clone(), entry.to_owned());
                }

                let part = part.finish();
                if part.is_empty() {
                    return Ok(None);
                }
                self.child(node, ChildRef::List(part.as_ref()), None)
            }
            (Needed::Entries(_) | Needed::Parts, _) => self.child(node, data, None),
        }
    }

    fn with_all_data<T>(&mut self, prune: impl FnOnce(&mut Self) -> T) -> T {
        let needed = self.needed.take();
        let result = prune(self);
        self.needed = needed;
        result
    }

    /// Returns the readable part of a child. `since` has the earlier readable part of its parent.
    fn child(
        &mut self,
        node: NodeId,
        data: ChildRef<'_>,
        since: Since<'_, ContainerRef<'_>, NodeChange>,
    ) -> Result<Option<Child>, Stopped> {
        if let Some(is_readable) = self.cursor.uniform(Access::Read, node) {
            return Ok(is_readable.then(|| data.to_owned()));
        }
        Ok(match data {
            ChildRef::Leaf(_) | ChildRef::Any(_) => {
                self.cursor.may(Access::Read, node).then(|| data.to_owned())
            }
            ChildRef::Container(data) => {
                let since = match since {
                    Some((
                        parent,
                        NodeChange::Container { existence: ContainerExistence::Kept, inner },
                    )) => Some((parent.and_then(|parent| parent.container(node)), inner)),
                    Some(_) | None => None,
                };
                self.instance(node, data, since)?.map(Child::Container)
            }
            ChildRef::List(list) => {
                let since = match since {
                    Some((parent, NodeChange::List(change))) => {
                        Some((parent.and_then(|parent| parent.list(node)), change))
                    }
                    Some(_) | None => None,
                };
                self.entries(list, since, &|this, entry, since| this.entry(node, entry, since))?
                    .map(Child::List)
            }
            ChildRef::LeafList(list) => {
                let since = match since {
                    Some((parent, NodeChange::LeafList(change))) => {
                        Some((parent.and_then(|parent| parent.leaf_list(node)), change))
                    }
                    Some(_) | None => None,
                };
                self.entries(list, since, &|this, value, _| Ok(this.value(node, value)))?
                    .map(Child::LeafList)
            }
        })
    }

    fn value(&mut self, leaf_list: NodeId, value: &str) -> Option<Text> {
        let outside = self.cursor.enter(leaf_list, [value]);
        let is_readable = self.cursor.may(Access::Read, leaf_list);
        self.cursor.leave(outside);
        is_readable.then(|| value.into())
    }

    fn entry(
        &mut self,
        list: NodeId,
        data: ContainerRef<'_>,
        since: Since<'_, ContainerRef<'_>, Diff>,
    ) -> Result<Option<Container>, Stopped> {
        let outside = self.cursor.enter(list, key_values(self.schema, list, data));
        let entry = match self.cursor.uniform_in_entry(Access::Read, list) {
            Some(is_readable) => Ok(is_readable.then(|| data.to_owned())),
            None => self.instance(list, data, since),
        };
        self.cursor.leave(outside);
        entry
    }

    /// Returns the readable part of a container or list entry. If only `read-default` denies it, it is
    /// shown as the ancestor of permitted nodes, with its keys.
    fn instance(
        &mut self,
        node: NodeId,
        data: ContainerRef<'_>,
        since: Since<'_, ContainerRef<'_>, Diff>,
    ) -> Result<Option<Container>, Stopped> {
        if self.cursor.hides(node) {
            return Ok(None);
        }
        // Whether an ancestor is shown depends on all of its content.
        let mut content = if self.needed.is_some() && self.is_only_ancestor(node) {
            self.with_all_data(|this| this.content(data, since))?
        } else {
            self.content(data, since)?
        };
        let keys = self.schema.keys(node);
        let is_readable = |node: NodeId| self.cursor.may(Access::Read, node);
        let is_visible = is_readable(node) && !self.schema.node(node).is_non_presence_container()
            || content.iter().any(|(child, _)| !keys.contains(&child) || is_readable(child));
        if !is_visible {
            return Ok(None);
        }
        for key in keys.iter().filter(|key| !is_readable(**key)) {
            content.set(*key, Child::Leaf(Text::new(data.leaf(*key).unwrap_or_default())));
        }
        Ok(Some(content))
    }

    fn is_only_ancestor(&self, node: NodeId) -> bool {
        !self.cursor.may(Access::Read, node) && !self.schema.node(node).is_non_presence_container()
    }

    /// Returns the readable entries of a list or leaf-list. `part` returns the readable part of one.
    fn entries<V: TreeValue, D>(
        &mut self,
        data: EntriesRef<'_, V>,
        since: Since<'_, EntriesRef<'_, V>, EntriesChange<V, D>>,
        part: &impl Fn(&mut Self, V::Ref<'_>, Since<'_, V::Ref<'_>, D>) -> Result<Option<V>, Stopped>,
    ) -> Result<Option<Entries<V>>, Stopped> {
        let Some((earlier, EntriesChange::Changed { entries, placed })) = since else {
            let list = self.new_entries(data, |this, entry| part(this, entry, None))?;
            self.bytes += list.as_ref().map_or(0, Entries::len).saturating_mul(BYTES_PER_NODE);
            return Ok(list);
        };
        let mut list = earlier
            .map(EntriesRef::to_owned)
            .unwrap_or_else(|| Entries::new(data.order(), self.seed));
        let mut unplaced = Vec::new();
        for (key, change) in entries {
            self.steps.take(STEPS_PER_CHANGED_ENTRY)?;
            let known = earlier.and_then(|earlier| earlier.get(key));
            let since =
                if let EntryChange::Changed(diff) = change { Some((known, diff)) } else { None };
            let entry = data.get(key).map(|entry| part(self, entry, since)).transpose()?.flatten();
            let is_new = known.is_none() && entry.is_some();
            if is_new {
                self.bytes += BYTES_PER_NODE;
            }
            match entry {
                Some(entry) if is_new && data.order() == OrderedBy::User => {
                    unplaced.push((key.clone(), entry));
                }
                Some(entry) => list.insert(key.clone(), entry),
                None => drop(list.remove(key)),
            }
        }

        for moved in placed {
            self.steps.take(STEPS_PER_CHANGED_ENTRY)?;
            unplaced.extend(list.get(&moved.key).map(|entry| (moved.key.clone(), entry.clone())));
        }
        list.place_as_in(data, unplaced);
        Ok(Some(list).filter(|list| !list.is_empty()))
    }

    fn new_entries<V: TreeValue>(
        &mut self,
        data: EntriesRef<'_, V>,
        part: impl Fn(&mut Self, V::Ref<'_>) -> Result<Option<V>, Stopped>,
    ) -> Result<Option<Entries<V>>, Stopped> {
        let mut list = EntriesBuilder::new(data.order(), self.seed);
        for (key, entry) in data.iter() {
            self.steps.take(4)?;
            if let Some(entry) = part(self, entry)? {
                list.push(key.clone(), entry);
            }
        }
        Ok(Some(list.finish()).filter(|list| !list.is_empty()))
    }
}
