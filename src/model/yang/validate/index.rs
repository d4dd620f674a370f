//! The index of a tree: which leafs have a value, and which entries of a list have the same `unique` values.
//!
//! Its rows (`yang/validate/index_rows.rs`) are stored in the persistent map that list entries use, so the indexes of two
//! versions of a tree share their equal parts.

use super::check::UniqueStatement;
use super::index_plan::{IndexPlan, UniqueIndex};
use super::rules::{RuleId, ValidationRules};
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::{NodeId, OrderedBy, Schema};
use crate::yang::tree::{
    ChildRef, Container, ContainerRef, Diff, Entries, EntriesBuilder, EntriesChange, EntryChange,
    Key, KeyPath, ListRef, NodeChange, Seed, Text, Tree, diff_within,
};
use crate::yang::validate::index_rows::{
    RowDemand, Rows, hash, key_after, keys_of, lists_to, push_key,
};
use std::collections::BTreeMap;

/// If less than 1/`ROWS_MERGED_FROM` of the rows change, they are changed one by one. Otherwise,
/// all rows are written anew in one pass.
const ROWS_MERGED_FROM: usize = 4;

/// The rows that a pass over the index reads in the time of one search.
const ROWS_PER_SEARCH: usize = 32;

/// The cost of an added or removed entry in computation steps, including the rows of its values.
const STEPS_PER_ENTRY: u64 = 16;

/// The index of a tree.
#[derive(Debug, Clone)]
pub struct Index {
    indexed_tree: Tree,
    rows: Entries<()>,
    /// The number of rows of each leaf.
    counts: imbl::OrdMap<NodeId, i64>,
}

impl Index {
    /// Returns the index of an empty tree.
    pub fn empty(seed: Seed) -> Self {
        Self {
            indexed_tree: Tree::empty(seed),
            rows: Entries::new(OrderedBy::System, seed),
            counts: imbl::OrdMap::new(),
        }
    }

    /// Returns this index for another tree with the same content.
    pub fn for_equal(self, tree: &Tree) -> Self {
        Self { indexed_tree: tree.clone(), ..self }
    }

    /// Returns the index of another tree. The cost depends on the size of the difference.
    pub fn at(&self, schema: &Schema, tree: &Tree) -> Self {
        // This number of steps is never used up.
        let updated = self.at_within(schema, tree, &Steps::only(u64::MAX));
        updated.unwrap_or_else(|Stopped| Self::empty(tree.seed))
    }

    /// Returns the index of another tree like `at`, but counts its steps.
    ///
    /// # Errors
    /// Returns `Stopped` if the steps are used up.
    pub fn at_within(
        &self,
        schema: &Schema,
        tree: &Tree,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        if tree.seed != self.indexed_tree.seed {
            return Self::empty(tree.seed).at_within(schema, tree, steps);
        }
        let plan = &ValidationRules::for_schema(schema).plan;
        if plan.is_empty()
            || !plan.may_differ([self.indexed_tree.root.as_ref(), tree.root.as_ref()])
        {
            return Ok(self.clone().for_equal(tree));
        }
        let diff = diff_within(&self.indexed_tree, tree, steps)?;
        self.updated_to(schema, tree, &diff, steps)
    }

    /// Returns the index of `tree`, given its difference to the indexed tree.
    ///
    /// # Errors
    /// Returns `Stopped` if the steps are used up.
    pub(super) fn updated_to(
        &self,
        schema: &Schema,
        tree: &Tree,
        diff: &Diff,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        let plan = &ValidationRules::for_schema(schema).plan;
        let mut update = IndexUpdate {
            plan,
            seed: tree.seed,
            schema,
            row: vec![0; size_of::<u64>()],
            added: Vec::new(),
            removed: Vec::new(),
            counts: BTreeMap::new(),
            steps,
            stopped: Ok(()),
        };
        update.container(diff, self.indexed_tree.root.as_ref(), tree.root.as_ref());
        update.stopped?;
        let rows = changed_rows(&self.rows, tree.seed, update.removed, update.added);
        let mut counts = self.counts.clone();
        for (leaf, more) in update.counts.into_iter().filter(|(_, more)| *more != 0) {
            *counts.entry(leaf).or_default() += more;
        }
        Ok(Self { indexed_tree: tree.clone(), rows, counts })
    }

    #[cfg(test)]
    pub(super) fn rows_for_test(&self) -> Vec<&Key> {
        self.rows.iter().map(|(row, ())| row).collect()
    }

    pub(super) fn rows<'a>(&'a self, schema: &'a Schema) -> Rows<'a> {
        Rows {
            all: &self.rows,
            seed: self.indexed_tree.seed,
            leafs: &ValidationRules::for_schema(schema).plan.leafs,
        }
    }

    /// Returns whether an indexed leaf has a stored instance.
    pub(super) fn has_values(&self, leaf: NodeId) -> bool {
        self.counts.get(&leaf).is_some_and(|count| *count > 0)
    }

    /// Returns the hashes with several rows, unless that takes longer than a search for each of `entries`.
    pub(super) fn repeated(&self, entries: usize) -> Option<RepeatedHashes> {
        let rows = (entries.saturating_mul(ROWS_PER_SEARCH) >= self.rows.len())
            .then(|| self.rows.iter())?;
        let (mut hashes, mut last) = (Vec::new(), None);
        for hash in rows.map(|(row, ())| hash_of_row(row)) {
            if last.replace(hash) == Some(hash) && hashes.last() != Some(&hash) {
                hashes.push(hash);
            }
        }
        let mut repeated =
            RepeatedHashes { seed: self.indexed_tree.seed, bits: vec![0; hashes.len() + 1] };
        for hash in hashes {
            let (word, bits) = repeated.bit_position(hash);
            repeated.bits.get_mut(word).into_iter().for_each(|word| *word |= bits);
        }
        Some(repeated)
    }

    /// Returns the keys of the entries in a list below `parent` that may have these `unique` values.
    pub(super) fn entries_with(
        &self,
        schema: &Schema,
        UniqueStatement { rule, list, .. }: UniqueStatement,
        parent: &KeyPath,
        values: &[Text],
    ) -> Vec<Key> {
        let hashes =
            vec![unique_hash(self.indexed_tree.seed, list, rule, values.iter().map(Text::as_str))];
        let (scope, demand) =
            (keys_of(parent), RowDemand { lists: lists_to(schema, Some(list)), hashes });
        self.rows(schema)
            .search(&scope, vec![demand])
            .filter_map(|keys| key_after(keys, &scope))
            .collect()
    }
}

/// The hashes of an index that have several rows, as a Bloom filter.
pub(super) struct RepeatedHashes {
    seed: Seed,
    /// Each hash sets two bits in one of these words.
    bits: Vec<u64>,
}

impl RepeatedHashes {
    /// Returns false if at most one entry has these `unique` values.
    pub(super) fn may_have(
        &self,
        UniqueStatement { rule, list, .. }: UniqueStatement,
        values: &[Text],
    ) -> bool {
        let hash = unique_hash(self.seed, list, rule, values.iter().map(Text::as_str));
        let (word, bits) = self.bit_position(hash);
        self.bits.get(word).is_some_and(|word| word & bits == bits)
    }

    fn bit_position(&self, hash: u64) -> (usize, u64) {
        let word = usize::try_from(hash >> 32).unwrap_or_default() % self.bits.len();
        (word, 1 << (hash & 63) | 1 << (hash >> 6 & 63))
    }
}

fn hash_of_row(row: &Key) -> u64 {
    row.as_bytes().first_chunk().map_or(0, |hash| u64::from_be_bytes(*hash))
}

fn unique_hash<'v>(
    seed: Seed,
    list: NodeId,
    rule: RuleId,
    values: impl IntoIterator<Item = &'v str>,
) -> u64 {
    hash(seed, list, values) ^ u64::from(rule.0)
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
        let at = (hash_of_row(row), row);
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

/// Returns the values of the `unique` leafs of an entry, or `None` if one of them does not exist. A default
/// counts even if it is not in use.
fn values<'t>(
    schema: &'t Schema,
    entry: ContainerRef<'t>,
    unique: &UniqueIndex,
) -> Option<Vec<&'t str>> {
    let inner = |at: ContainerRef<'t>, id: &NodeId| {
        if let ChildRef::Container(inner) = at.get(*id)? { Some(inner) } else { None }
    };
    let value = |path: &Vec<NodeId>| {
        let (leaf, above) = path.split_last()?;
        let stored = above.iter().try_fold(entry, inner).and_then(|parent| parent.leaf(*leaf));
        stored.or_else(|| schema.node(*leaf).defaults().first().map(AsRef::as_ref))
    };
    unique.leafs.iter().map(value).collect()
}

/// Collects the rows that a difference adds and removes. The recursion is not deeper than the
/// schema.
struct IndexUpdate<'p> {
    plan: &'p IndexPlan,
    seed: Seed,
    schema: &'p Schema,
    /// The place for a hash, and the encoded keys of the current node.
    row: Vec<u8>,
    added: Vec<HashedRow>,
    removed: Vec<HashedRow>,
    /// The change in the number of rows of each leaf.
    counts: BTreeMap<NodeId, i64>,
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
    fn container(&mut self, diff: &Diff, old: ContainerRef<'_>, new: ContainerRef<'_>) {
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
        old: ListRef<'_>,
        new: ListRef<'_>,
    ) {
        self.added.reserve(changes.len());
        self.removed.reserve(changes.len());
        let (mut old, mut new) = (old.finder(changes.len()), new.finder(changes.len()));
        for (key, change) in changes {
            match (change, old(key), new(key)) {
                (EntryChange::Changed(inner), Some(old), Some(new)) => {
                    self.uniques(node, key, Some(old), Some(new));
                    self.in_entry(key, |this| this.container(inner, old, new));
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

    fn all(&mut self, content: ContainerRef<'_>, change: ValueChange) {
        for (node, child) in content.iter().filter(|(node, _)| self.plan.has_index_below(*node)) {
            self.child(node, child, change);
        }
    }

    fn entry(&mut self, node: NodeId, key: &Key, content: ContainerRef<'_>, change: ValueChange) {
        if !self.take_steps() {
            return;
        }
        match change {
            ValueChange::Added => self.uniques(node, key, None, Some(content)),
            ValueChange::Removed => self.uniques(node, key, Some(content), None),
        }
        self.in_entry(key, |this| this.all(content, change));
    }

    fn item(&mut self, node: NodeId, key: &Key, value: &str, change: ValueChange) {
        if !self.take_steps() {
            return;
        }
        self.in_entry(key, |this| this.value(node, value, change));
    }

    fn value(&mut self, node: NodeId, value: &str, change: ValueChange) {
        if self.plan.leafs.contains(&node) {
            *self.counts.entry(node).or_default() +=
                if change == ValueChange::Added { 1 } else { -1 };
            self.row(hash(self.seed, node, [value]), change);
        }
    }

    fn in_entry(&mut self, key: &Key, handle: impl FnOnce(&mut Self)) {
        let length = self.row.len();
        push_key(&mut self.row, key);
        handle(self);
        self.row.truncate(length);
    }

    /// Handles the `unique` values of an entry before and after the change. An entry that lacks one
    /// of the leafs is exempt (RFC 7950, 7.8.3).
    fn uniques(
        &mut self,
        list: NodeId,
        key: &Key,
        old: Option<ContainerRef<'_>>,
        new: Option<ContainerRef<'_>>,
    ) {
        for unique in self.plan.unique_indexes(list) {
            let old = old.and_then(|entry| values(self.schema, entry, unique));
            let new = new.and_then(|entry| values(self.schema, entry, unique));
            if old == new {
                continue;
            }
            for (values, change) in [(old, ValueChange::Removed), (new, ValueChange::Added)] {
                let Some(values) = values else { continue };
                let hash = unique_hash(self.seed, list, unique.rule, values);
                self.in_entry(key, |this| this.row(hash, change));
            }
        }
    }

    fn row(&mut self, hash: u64, change: ValueChange) {
        if let Some(first) = self.row.first_chunk_mut() {
            *first = hash.to_be_bytes();
        }
        let row = (hash, Key::from(self.row.as_slice()));
        match change {
            ValueChange::Added => self.added.push(row),
            ValueChange::Removed => self.removed.push(row),
        }
    }
}
