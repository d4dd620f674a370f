//! Reverse index of a tree. It answers three questions: which leafs refer to a value, whether a
//! leafref target has a value, and which entries of a list have the same `unique` values.
//!
//! A row consists of a hash and the keys of the lists on the path to a node. The hash covers the
//! rule and the values. Rows are only hints: the node itself is always checked, too, so a hash
//! collision does no harm. Rows are stored in the persistent map that list entries use, so the
//! indexes of two versions of a tree share their equal parts.

use super::plan::{IndexPlan, IndexRole, LeafrefTarget, UniqueIndex, ValueIndex};
use super::rules::{RuleId, ValidationRules};
use crate::base::limits::VALIDATION_ERRORS_MAX;
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::{NodeId, NodeKind, OrderedBy, Schema};
use crate::yang::tree::{
    ChildRef, Container, Diff, Entries, EntriesBuilder, EntriesChange, EntryChange, Key, KeyPath,
    ListEntries, NodeChange, Seed, Text, Tree, diff_within,
};
use siphasher::sip::SipHasher13;
use std::collections::BTreeSet;
use std::hash::Hasher;

/// If less than 1/`ROWS_MERGED_FROM` of the rows change, they are changed one by one. Otherwise,
/// all rows are written anew in one pass.
const ROWS_MERGED_FROM: usize = 4;

/// The cost of an added or removed entry in computation steps, including the rows of its values.
const STEPS_PER_ENTRY: u64 = 16;

/// The index of a tree.
#[derive(Debug, Clone)]
pub(crate) struct Index {
    of: Tree,
    rows: Entries<()>,
}

/// A removed value to which leafrefs may refer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LostTarget {
    pub(super) rule: RuleId,
    /// The hash of the rows of the leafs that refer to it.
    hash: u64,
}

impl Index {
    /// Returns the index of an empty tree.
    pub(crate) fn empty(seed: Seed) -> Self {
        Self { of: Tree::empty(seed), rows: Entries::new(OrderedBy::System, seed) }
    }

    /// Returns this index for another tree with the same content.
    pub(crate) fn for_equal(self, tree: &Tree) -> Self {
        Self { of: tree.clone(), ..self }
    }

    /// Returns the index of another tree. The cost depends on the size of the difference.
    pub(crate) fn at(&self, schema: &Schema, tree: &Tree) -> Self {
        // This number of steps is never used up.
        let updated = self.at_within(schema, tree, &Steps::only(u64::MAX));
        updated.unwrap_or_else(|Stopped| Self::empty(tree.seed))
    }

    /// Does the same as `at`, but counts its steps.
    ///
    /// # Errors
    /// Returns `Stopped` if the steps are used up.
    pub(crate) fn at_within(
        &self,
        schema: &Schema,
        tree: &Tree,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        if tree.seed != self.of.seed {
            return Self::empty(tree.seed).at_within(schema, tree, steps);
        }
        if ValidationRules::of(schema).plan.is_empty() {
            return Ok(Self { of: tree.clone(), rows: self.rows.clone() });
        }
        let diff = diff_within(&self.of, tree, steps)?;
        Ok(self.updated_to(schema, tree, &diff, steps)?.0)
    }

    /// Returns the index of `tree`, given its difference to the indexed tree, and the removed
    /// leafref targets.
    ///
    /// # Errors
    /// Returns `Stopped` if the steps are used up.
    pub(super) fn updated_to(
        &self,
        schema: &Schema,
        tree: &Tree,
        diff: &Diff,
        steps: &Steps<'_>,
    ) -> Result<(Self, BTreeSet<LostTarget>), Stopped> {
        let plan = &ValidationRules::of(schema).plan;
        let mut update = IndexUpdate {
            plan,
            seed: tree.seed,
            path: EncodedKeys::default(),
            added: Vec::new(),
            removed: Vec::new(),
            lost_targets: BTreeSet::new(),
            steps,
            stopped: Ok(()),
        };
        update.container(diff, &self.of.root, &tree.root);
        update.stopped?;
        let rows = changed_rows(&self.rows, tree.seed, update.removed, update.added);
        Ok((Self { of: tree.clone(), rows }, update.lost_targets))
    }

    #[cfg(test)]
    pub(super) fn rows_for_test(&self) -> Vec<&Key> {
        self.rows.iter().map(|(row, ())| row).collect()
    }

    /// Returns the keys in each row with this hash. They are empty if there is no list on the path.
    fn rows(&self, hash: u64) -> impl Iterator<Item = &[u8]> {
        let before = hash.checked_sub(1).map(u64::to_be_bytes);
        let before = Key::from(before.as_ref().map_or(&[][..], |before| before));
        let hash = hash.to_be_bytes();
        let behind = self.rows.iter_after(&before).map(|(row, ())| row.as_bytes());
        let from = behind.skip_while(move |row| *row < hash.as_slice());
        from.map_while(move |row| row.strip_prefix(hash.as_slice()))
    }

    /// Returns the leafs that refer to a removed value. For a plain leafref, either all of these
    /// references are broken or none, so it is enough to return some of them. In a union, another
    /// member type may accept the value in one place and not in another, so all are returned.
    pub(super) fn referrers(&self, schema: &Schema, lost: LostTarget) -> Vec<KeyPath> {
        let Some(rule) = ValidationRules::of(schema).constraints.rule(lost.rule) else {
            return Vec::new();
        };
        let most = if rule.is_leafref(schema) { VALIDATION_ERRORS_MAX } else { usize::MAX };
        let place = |row| rule.at.and_then(|at| place(schema, at, row));
        self.rows(lost.hash).take(most).filter_map(place).collect()
    }

    /// Returns whether the target of a leafref at `from` has this value.
    pub(super) fn has_target(
        &self,
        schema: &Schema,
        target: LeafrefTarget,
        from: &[(NodeId, Option<Key>)],
        value: &str,
    ) -> bool {
        let path = EncodedKeys::to(from);
        let scope = path.scope(target.lists);
        let hash = hash(self.of.seed, target.rule, TARGET, scope, [value]);
        self.rows(hash).any(|row| {
            row.starts_with(scope)
                && place(schema, target.node, row)
                    .is_some_and(|place| value_at(&self.of.root, &place.0) == Some(value))
        })
    }

    /// Returns the keys of the entries in a list below `parent` that may have these `unique`
    /// values.
    pub(super) fn entries_with(
        &self,
        rule: RuleId,
        parent: &[(NodeId, Option<Key>)],
        values: &[Text],
    ) -> Vec<Key> {
        let path = EncodedKeys::to(parent);
        let values = values.iter().map(Text::as_str);
        let hash = hash(self.of.seed, rule, UNIQUE, &path.bytes, values);
        let key = |row: &[u8]| {
            let (key, rest) = split_key(row.strip_prefix(path.bytes.as_slice())?)?;
            rest.is_empty().then_some(key)
        };
        self.rows(hash).filter_map(key).collect()
    }
}

const REFERRER: u8 = 0;
const TARGET: u8 = 1;
const UNIQUE: u8 = 2;

/// Returns the hash of a rule with its values. `scope` contains the keys of the instance in which
/// the values are compared.
fn hash<'v>(
    seed: Seed,
    rule: RuleId,
    role: u8,
    scope: &[u8],
    values: impl IntoIterator<Item = &'v str>,
) -> u64 {
    let mut hasher = SipHasher13::new_with_key(&seed.0.to_le_bytes());
    hasher.write_u8(role);
    hasher.write_u32(rule.0);
    hasher.write_usize(scope.len());
    hasher.write(scope);
    for value in values {
        hasher.write_usize(value.len());
        hasher.write(value.as_bytes());
    }
    hasher.finish()
}

/// A row, preceded by its hash to make comparisons cheap.
type HashedRow = (u64, Key);

fn changed_rows(
    rows: &Entries<()>,
    seed: Seed,
    mut removed: Vec<HashedRow>,
    mut added: Vec<HashedRow>,
) -> Entries<()> {
    if (removed.len() + added.len()).saturating_mul(ROWS_MERGED_FROM) < rows.len() {
        let mut rows = rows.clone();
        for (_, row) in &removed {
            rows.remove(row);
        }
        for (_, row) in added {
            rows.insert(row, ());
        }
        return rows;
    }
    removed.sort_unstable();
    added.sort_unstable();
    let (mut removed, mut added) = (removed.into_iter().peekable(), added.into_iter().peekable());
    let mut builder = EntriesBuilder::new(OrderedBy::System, seed);
    for (row, ()) in rows.iter() {
        let first = row.as_bytes().first_chunk();
        let at = (first.map_or(0, |hash| u64::from_be_bytes(*hash)), row);
        while let Some((_, row)) = added.next_if(|(hash, row)| (*hash, row) < at) {
            builder.push(row, ());
        }
        while removed.next_if(|(hash, row)| (*hash, row) < at).is_some() {}
        if removed.next_if(|(hash, row)| (*hash, row) == at).is_none() {
            builder.push(row.clone(), ());
        }
    }
    for (_, row) in added {
        builder.push(row, ());
    }
    builder.finish()
}

/// The keys of the lists on the path to a node, one after the other, each preceded by its length.
#[derive(Debug, Default)]
struct EncodedKeys {
    bytes: Vec<u8>,
    /// The end of each key in `bytes`.
    ends: Vec<usize>,
}

/// Marks a length that does not fit into one byte. The length follows as a `usize`.
const LONG: u8 = u8::MAX;

impl EncodedKeys {
    fn to(place: &[(NodeId, Option<Key>)]) -> Self {
        let mut path = Self::default();
        place.iter().filter_map(|(_, key)| key.as_ref()).for_each(|key| path.push(key));
        path
    }

    fn push(&mut self, key: &Key) {
        let bytes = key.as_bytes();
        match u8::try_from(bytes.len()) {
            Ok(len) if len != LONG => self.bytes.push(len),
            _ => {
                self.bytes.push(LONG);
                self.bytes.extend_from_slice(&bytes.len().to_be_bytes());
            }
        }
        self.bytes.extend_from_slice(bytes);
        self.ends.push(self.bytes.len());
    }

    fn pop(&mut self) {
        self.ends.pop();
        self.bytes.truncate(self.ends.last().copied().unwrap_or(0));
    }

    /// Returns the encoded keys of the first `lists` lists.
    fn scope(&self, lists: usize) -> &[u8] {
        let end = lists.checked_sub(1).and_then(|last| self.ends.get(last));
        self.bytes.get(..end.copied().unwrap_or(0)).unwrap_or_default()
    }
}

/// Splits the first key off.
fn split_key(bytes: &[u8]) -> Option<(Key, &[u8])> {
    let (len, rest) = bytes.split_first()?;
    let (len, rest) = match *len {
        LONG => {
            let (len, rest) = rest.split_first_chunk()?;
            (usize::from_be_bytes(*len), rest)
        }
        len => (usize::from(len), rest),
    };
    let (key, rest) = rest.split_at_checked(len)?;
    Some((Key::from(key), rest))
}

/// Returns the path to the instance of `node` that these encoded keys identify.
fn place(schema: &Schema, node: NodeId, mut keys: &[u8]) -> Option<KeyPath> {
    let mut path: Vec<NodeId> = std::iter::once(node).chain(schema.ancestors(node)).collect();
    path.reverse();
    let step = |id: NodeId| match schema.node(id).kind {
        NodeKind::List(_) | NodeKind::LeafList(_) => {
            let (key, rest) = split_key(keys)?;
            keys = rest;
            Some((id, Some(key)))
        }
        NodeKind::Leaf(_)
        | NodeKind::Container { .. }
        | NodeKind::Anydata { .. }
        | NodeKind::Anyxml { .. }
        | NodeKind::Rpc { .. }
        | NodeKind::Action { .. }
        | NodeKind::Notification => Some((id, None)),
    };
    path.into_iter().map(step).collect::<Option<Vec<_>>>().map(KeyPath)
}

/// Returns the value of the leaf or leaf-list entry at `place`.
fn value_at<'t>(root: &'t Container, place: &[(NodeId, Option<Key>)]) -> Option<&'t str> {
    let mut at = root;
    for (node, key) in place {
        at = match (at.get(*node)?, key) {
            (ChildRef::Container(inner), _) => inner,
            (ChildRef::List(list), Some(key)) => list.get(key)?,
            (ChildRef::LeafList(list), Some(key)) => return list.get(key).map(Text::as_str),
            (ChildRef::Leaf(value), _) => return Some(value),
            (ChildRef::List(_) | ChildRef::LeafList(_) | ChildRef::Any(_), _) => return None,
        };
    }
    None
}

/// Returns the values of the `unique` leafs of an entry, or `None` if one of them does not exist.
fn values<'t>(entry: &'t Container, unique: &UniqueIndex) -> Option<Vec<&'t str>> {
    unique.leafs.iter().map(|place| value_at(entry, &place.0)).collect()
}

/// Collects the rows that a difference adds and removes. The recursion is not deeper than the
/// schema.
struct IndexUpdate<'p> {
    plan: &'p IndexPlan,
    seed: Seed,
    path: EncodedKeys,
    added: Vec<HashedRow>,
    removed: Vec<HashedRow>,
    lost_targets: BTreeSet<LostTarget>,
    steps: &'p Steps<'p>,
    /// An error if the steps are used up. Nothing more is collected then.
    stopped: Result<(), Stopped>,
}

/// The change of an indexed value.
#[derive(Clone, Copy, PartialEq)]
enum ValueChange {
    Added,
    Removed,
}

impl IndexUpdate<'_> {
    /// Handles a container or entry that exists before and after the change.
    fn container(&mut self, diff: &Diff, old: &Container, new: &Container) {
        for (node, change) in
            diff.changes.iter().filter(|(node, _)| self.plan.has_index_below(*node))
        {
            match change {
                NodeChange::Leaf { old, new } => {
                    old.iter().for_each(|value| self.value(*node, value, ValueChange::Removed));
                    new.iter().for_each(|value| self.value(*node, value, ValueChange::Added));
                }
                NodeChange::Container { inner, .. } => match (old.get(*node), new.get(*node)) {
                    (Some(ChildRef::Container(old)), Some(ChildRef::Container(new))) => {
                        self.container(inner, old, new);
                    }
                    (old, new) => {
                        old.into_iter()
                            .for_each(|old| self.child(*node, old, ValueChange::Removed));
                        new.into_iter().for_each(|new| self.child(*node, new, ValueChange::Added));
                    }
                },
                NodeChange::List(EntriesChange::Changed { entries, .. }) => {
                    let (Some(ChildRef::List(old)), Some(ChildRef::List(new))) =
                        (old.get(*node), new.get(*node))
                    else {
                        continue;
                    };
                    self.entries(*node, entries, old, new);
                }
                NodeChange::LeafList(EntriesChange::Changed { entries, .. }) => {
                    let (Some(ChildRef::LeafList(old)), Some(ChildRef::LeafList(new))) =
                        (old.get(*node), new.get(*node))
                    else {
                        continue;
                    };
                    for (key, _) in entries {
                        old.get(key)
                            .iter()
                            .for_each(|old| self.item(*node, key, old, ValueChange::Removed));
                        new.get(key)
                            .iter()
                            .for_each(|new| self.item(*node, key, new, ValueChange::Added));
                    }
                }
                NodeChange::List(_) | NodeChange::LeafList(_) => {
                    old.get(*node)
                        .into_iter()
                        .for_each(|old| self.child(*node, old, ValueChange::Removed));
                    new.get(*node)
                        .into_iter()
                        .for_each(|new| self.child(*node, new, ValueChange::Added));
                }
                NodeChange::Any { .. } => {}
            }
        }
    }

    fn entries(
        &mut self,
        node: NodeId,
        changes: &[(Key, EntryChange<Container, Diff>)],
        old: &ListEntries,
        new: &ListEntries,
    ) {
        for (key, change) in changes {
            match (change, old.get(key), new.get(key)) {
                (EntryChange::Changed(inner), Some(old), Some(new)) => {
                    self.uniques(node, key, Some(old), Some(new));
                    self.path.push(key);
                    self.container(inner, old, new);
                    self.path.pop();
                }
                (_, old, new) => {
                    old.into_iter()
                        .for_each(|old| self.entry(node, key, old, ValueChange::Removed));
                    new.into_iter().for_each(|new| self.entry(node, key, new, ValueChange::Added));
                }
            }
        }
    }

    /// Counts the steps for one entry. Returns false if they are used up.
    fn take_steps(&mut self) -> bool {
        self.stopped = self.stopped.and_then(|()| self.steps.take(STEPS_PER_ENTRY));
        self.stopped.is_ok()
    }

    /// Handles a node that was added or removed with everything in it.
    fn child(&mut self, node: NodeId, child: ChildRef<'_>, change: ValueChange) {
        match child {
            ChildRef::Leaf(value) => self.value(node, value, change),
            ChildRef::Container(inner) => self.all(inner, change),
            ChildRef::List(list) => {
                list.iter().for_each(|(key, entry)| self.entry(node, key, entry, change));
            }
            ChildRef::LeafList(list) => {
                list.iter().for_each(|(key, item)| self.item(node, key, item, change));
            }
            ChildRef::Any(_) => {}
        }
    }

    fn all(&mut self, content: &Container, change: ValueChange) {
        for (node, child) in content.iter().filter(|(node, _)| self.plan.has_index_below(*node)) {
            self.child(node, child, change);
        }
    }

    fn entry(&mut self, node: NodeId, key: &Key, content: &Container, change: ValueChange) {
        if !self.take_steps() {
            return;
        }
        match change {
            ValueChange::Added => self.uniques(node, key, None, Some(content)),
            ValueChange::Removed => self.uniques(node, key, Some(content), None),
        }
        self.path.push(key);
        self.all(content, change);
        self.path.pop();
    }

    fn item(&mut self, node: NodeId, key: &Key, value: &Text, change: ValueChange) {
        if !self.take_steps() {
            return;
        }
        self.path.push(key);
        self.value(node, value, change);
        self.path.pop();
    }

    fn value(&mut self, node: NodeId, value: &str, change: ValueChange) {
        for ValueIndex { rule, role, lists } in self.plan.value_indexes(node) {
            let scope = self.path.scope(*lists);
            let of = |role| hash(self.seed, *rule, role, scope, [value]);
            match role {
                IndexRole::Referrer => self.row(of(REFERRER), change),
                IndexRole::Target { indexed } => {
                    if change == ValueChange::Removed {
                        self.lost_targets.insert(LostTarget { rule: *rule, hash: of(REFERRER) });
                    }
                    if *indexed {
                        self.row(of(TARGET), change);
                    }
                }
            }
        }
    }

    /// Handles the `unique` values of an entry before and after the change. An entry that lacks one
    /// of the leafs is exempt (RFC 7950, 7.8.3).
    fn uniques(
        &mut self,
        list: NodeId,
        key: &Key,
        old: Option<&Container>,
        new: Option<&Container>,
    ) {
        for unique in self.plan.unique_indexes(list) {
            let old = old.and_then(|entry| values(entry, unique));
            let new = new.and_then(|entry| values(entry, unique));
            if old == new {
                continue;
            }
            for (values, change) in [(old, ValueChange::Removed), (new, ValueChange::Added)] {
                let Some(values) = values else { continue };
                let hash = hash(self.seed, unique.rule, UNIQUE, &self.path.bytes, values);
                self.path.push(key);
                self.row(hash, change);
                self.path.pop();
            }
        }
    }

    fn row(&mut self, hash: u64, change: ValueChange) {
        let row = [hash.to_be_bytes().as_slice(), &self.path.bytes].concat();
        match change {
            ValueChange::Added => self.added.push((hash, Key::from(row))),
            ValueChange::Removed => self.removed.push((hash, Key::from(row))),
        }
    }
}
