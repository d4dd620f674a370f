//! The entries of a list or leaf-list, ordered by the system or by the user.

pub(super) mod anchors;
pub(super) mod entries_ref;
mod partial_copy;
#[cfg(test)]
pub(super) mod tests;

use self::anchors::{Anchors, AnchorsBuilder};
use super::diff::EntriesDifference;
use super::diff::rows::{difference_in_key_order, difference_in_user_order};
use super::pages::{self, Pages, PagesBuilder, level};
use super::{Container, Key, Seed, Text};
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::OrderedBy;
use std::collections::BTreeSet;

/// The entries of a list or leaf-list by key. If the system orders them, their keys ascend. If the
/// user orders them, they stay in the order in which they were inserted and moved.
#[derive(Debug, Clone)]
pub struct Entries<V> {
    order: OrderedBy,
    pages: Pages<V>,
    /// Invariant: these are the anchors of `pages` if the user orders the entries. Otherwise they
    /// are empty.
    anchors: Anchors,
    /// True if an entry around these ones must not pack them, so that they keep their address.
    pub(super) is_pinned: bool,
}

/// A value that `Entries` can hold.
pub trait EntryValue: Clone {
    /// Returns the form in which the value is stored.
    #[must_use]
    fn stored(self, _seed: Seed) -> Self {
        self
    }
}

impl EntryValue for Container {
    fn stored(self, seed: Seed) -> Self {
        self.into_packed(seed)
    }
}

impl EntryValue for Text {}

impl EntryValue for () {}

/// The position of a new or moved entry in a user-ordered list (RFC 7950, 7.8.6).
#[derive(Debug, Clone, Copy)]
pub(crate) enum InsertPosition<'a> {
    First,
    Last,
    Before(&'a Key),
    After(&'a Key),
}

/// An iterator over entries in their order.
#[derive(Debug)]
pub struct EntriesIter<'a, V>(pages::RowIter<'a, V>);

impl<V> Clone for EntriesIter<'_, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<'a, V> Iterator for EntriesIter<'a, V> {
    type Item = (&'a Key, &'a V);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.0.next()
    }
}

impl<V> Entries<V> {
    /// Creates an empty list or leaf-list.
    pub fn new(order: OrderedBy, seed: Seed) -> Self {
        Self { order, pages: Pages::default(), anchors: Anchors::new(seed), is_pinned: false }
    }

    /// Creates a list or leaf-list from all its entries, much faster than by inserting each one.
    ///
    /// # Errors
    /// The value is that of an entry whose key is repeated.
    pub(crate) fn from_rows(order: OrderedBy, seed: Seed, rows: Vec<(Key, V)>) -> Result<Self, V>
    where
        V: EntryValue,
    {
        let (entries, repeated) = Self::from_first_rows(order, seed, rows);
        repeated.map_or(Ok(entries), Err)
    }

    /// Creates entries like `from_rows`, from the first row of each key. Also returns the value of
    /// a row that is left out.
    pub(crate) fn from_first_rows(
        order: OrderedBy,
        seed: Seed,
        mut rows: Vec<(Key, V)>,
    ) -> (Self, Option<V>)
    where
        V: EntryValue,
    {
        // Rows are often in order already, or in a few runs, which the stable sort finds.
        if order == OrderedBy::System {
            rows.sort_by(|(a, _), (b, _)| a.cmp(b));
        }
        let mut sorted: Vec<_> = rows.iter().collect();
        sorted.sort_by_key(|(key, _)| key);
        let pair = sorted.array_windows().find(|[first, second]| first.0 == second.0);
        let repeated = pair.map(|[_, (_, value)]| value.clone());
        if repeated.is_some() {
            let mut keys = BTreeSet::new();
            rows.retain(|(key, _)| keys.insert(key.clone()));
        }

        let (mut pages, mut anchors) = (PagesBuilder::new(seed), AnchorsBuilder::default());
        for (key, value) in rows {
            let value = value.stored(seed);
            match order {
                OrderedBy::System => _ = pages.push(key, value),
                OrderedBy::User => anchors.push(key.clone(), pages.push(key, value)),
            }
        }
        let anchors = anchors.finish(seed);
        (Self { order, pages: pages.finish(), anchors, is_pinned: false }, repeated)
    }

    /// Returns whether the system or the user orders the entries.
    pub fn order(&self) -> OrderedBy {
        self.order
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.pages.len()
    }

    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.pages.root.is_none()
    }

    /// Returns the entry with `key`.
    pub fn get(&self, key: &Key) -> Option<&V> {
        match self.order {
            OrderedBy::System => self.pages.find(key),
            OrderedBy::User => {
                let steps = self.anchors.find(&self.pages, key)?;
                self.pages.row(&steps).map(|(_, value)| value)
            }
        }
    }

    /// Returns the number of entries before the one with `key`, and the stored key and value of
    /// this entry.
    pub fn locate(&self, key: &Key) -> Option<(usize, &Key, &V)> {
        let steps = match self.order {
            OrderedBy::System => self.pages.search(key).ok(),
            OrderedBy::User => self.anchors.find(&self.pages, key),
        }?;
        let (key, value) = self.pages.row(&steps)?;
        Some((self.pages.rows_before(&steps), key, value))
    }

    /// Returns all entries in order.
    pub fn iter(&self) -> EntriesIter<'_, V> {
        EntriesIter(self.pages.iter())
    }

    /// Returns the entries after the one with `key`, in order. If there is no such entry, returns
    /// those with greater keys (ordered by system) or none (ordered by user).
    pub fn iter_after(&self, key: &Key) -> EntriesIter<'_, V> {
        let steps = match self.order {
            OrderedBy::System => self.pages.search(key),
            OrderedBy::User => self.anchors.find(&self.pages, key).ok_or_else(|| self.pages.end()),
        };
        EntriesIter(self.pages.iter_from(&steps.map_or_else(|steps| steps, one_further)))
    }

    /// Returns whether a quick check shows that the content is equal. `false` does not mean that it
    /// differs.
    pub fn known_equal(&self, other: &Entries<V>) -> bool {
        self.order == other.order
            && self.anchors.seed() == other.anchors.seed()
            && self.pages.known_equal(&other.pages)
    }

    pub(crate) fn seed(&self) -> Seed {
        self.anchors.seed()
    }

    /// Lets the entries keep their address in every tree, and returns it.
    pub(crate) fn pin(&mut self) -> usize {
        self.is_pinned = true;
        self.address()
    }

    /// Returns a number that only the clones of these entries have, as long as one of them exists.
    pub(crate) fn address(&self) -> usize {
        self.pages.root.as_ref().map_or(0, |root| std::sync::Arc::as_ptr(root).addr())
    }

    /// Returns the differences between `self` and `new`. Each row that is compared takes about one
    /// step. Rows whose values pass the quick check `is_same` may be left out.
    ///
    /// # Errors
    /// `steps` are used up.
    pub(super) fn difference<'a>(
        &'a self,
        new: &'a Entries<V>,
        is_same: impl Fn(&V, &V) -> bool,
        steps: &Steps<'_>,
    ) -> Result<EntriesDifference<'a, V>, Stopped> {
        let (old, by_user) =
            (&self.pages, self.order == OrderedBy::User || new.order == OrderedBy::User);
        if by_user {
            difference_in_user_order(old, &new.pages, steps)
        } else {
            difference_in_key_order(old, &new.pages, is_same, steps)
        }
    }

    /// Returns the rows, for digests.
    pub(super) fn pages(&self) -> &Pages<V> {
        &self.pages
    }

    /// Returns the rows that find the keys of a user-ordered list.
    pub(super) fn anchor_pages(&self) -> &Pages<Option<Key>> {
        &self.anchors.by_key
    }

    /// Returns the anchor of each key.
    #[cfg(test)]
    pub(super) fn anchors_for_test(&self) -> Vec<(Key, Option<Key>)> {
        self.anchors.iter().map(|(key, anchor)| (key.clone(), anchor.clone())).collect()
    }

    /// Passes to `take` each value that is not shared with another tree.
    pub(super) fn take_apart(self, take: &mut dyn FnMut(V)) {
        self.pages.take_apart(take);
    }
}

/// Returns the position after the row at `steps`.
fn one_further(mut steps: pages::RowPath) -> pages::RowPath {
    if let Some(row) = steps.last_mut() {
        *row += 1;
    }
    steps
}

impl<V: EntryValue> Entries<V> {
    /// Inserts an entry, or replaces the one with the same key. A new entry is put where its key
    /// belongs, or at the end if the user orders the entries.
    pub fn insert(&mut self, key: Key, value: V) {
        self.insert_as_it_is(key, value.stored(self.seed()));
    }

    pub(super) fn insert_as_it_is(&mut self, key: Key, value: V) {
        match self.order {
            OrderedBy::System => self.insert_by_key(key, value),
            OrderedBy::User => match self.anchors.find(&self.pages, &key) {
                Some(steps) => self.pages.replace(&steps, value),
                None => self.anchors.insert(&mut self.pages, &InsertPosition::Last, (key, value)),
            },
        }
    }

    fn insert_by_key(&mut self, key: Key, value: V) {
        let seed = self.anchors.seed();
        match self.pages.search(&key) {
            Ok(steps) => self.pages.replace(&steps, value),
            Err(steps) if steps.iter().all(|step| *step == 0) => {
                let second = self.pages.first_key().map_or(0, |second| level(seed, second));
                self.pages.insert_first((key, value), second);
            }
            Err(steps) => {
                let level = level(seed, &key);
                self.pages.insert(&steps, (key, value), level);
            }
        }
    }

    /// Inserts an entry of a user-ordered list at `position`, or moves it there if it exists. Returns
    /// `false` and changes nothing if the entry that `position` names does not exist or is the entry
    /// itself, or if the user does not order the entries.
    pub(crate) fn insert_at(&mut self, key: Key, value: V, position: InsertPosition<'_>) -> bool {
        let fits = match position {
            InsertPosition::First | InsertPosition::Last => true,
            InsertPosition::Before(anchor) | InsertPosition::After(anchor) => {
                *anchor != key && self.anchors.contains(anchor)
            }
        };
        if fits && self.order == OrderedBy::User {
            let value = value.stored(self.seed());
            self.anchors.remove(&mut self.pages, &key);
            self.anchors.insert(&mut self.pages, &position, (key, value));
            return true;
        }
        false
    }

    /// Removes the entry with `key` and returns its value.
    pub fn remove(&mut self, key: &Key) -> Option<V> {
        if self.order == OrderedBy::User {
            return self.anchors.remove(&mut self.pages, key);
        }
        let steps = self.pages.search(key).ok()?;
        let row = if steps.iter().all(|step| *step == 0) {
            self.pages.remove_first()
        } else {
            self.pages.remove(&steps, level(self.anchors.seed(), key)).0
        };
        row.map(|(_, value)| value)
    }
}

/// A builder that creates entries in their order, in linear time.
#[derive(Debug)]
pub struct EntriesBuilder<V> {
    order: OrderedBy,
    seed: Seed,
    pages: PagesBuilder<V>,
    anchors: AnchorsBuilder,
    /// The keys, if the user orders the entries.
    keys: BTreeSet<Key>,
}

impl<V: EntryValue> EntriesBuilder<V> {
    /// Creates a builder without entries.
    pub fn new(order: OrderedBy, seed: Seed) -> Self {
        let (pages, anchors) = (PagesBuilder::new(seed), AnchorsBuilder::default());
        Self { order, seed, pages, anchors, keys: BTreeSet::new() }
    }

    /// Adds the next entry. Returns `false` and changes nothing if the key is not greater than the
    /// previous one (ordered by system) or exists already (ordered by user).
    pub fn push(&mut self, key: Key, value: V) -> bool {
        let value = value.stored(self.seed);
        match self.order {
            OrderedBy::System => {
                if self.pages.last().is_some_and(|(last, _)| *last >= key) {
                    return false;
                }
                self.pages.push(key, value);
            }
            OrderedBy::User => {
                if !self.keys.insert(key.clone()) {
                    return false;
                }
                let level = self.pages.push(key.clone(), value);
                self.anchors.push(key, level);
            }
        }
        true
    }

    /// Frees all entries but the last one. `push` still refuses the same keys.
    pub(super) fn keep_only_last(&mut self) {
        let Some((key, value)) = self.pages.last().cloned() else { return };

        let earlier = std::mem::replace(self, Self::new(self.order, self.seed));
        self.push(key, value);
        self.keys = earlier.keys;
    }

    /// Returns the entries.
    pub fn finish(self) -> Entries<V> {
        drop(self.keys);
        let anchors = self.anchors.finish(self.seed);
        Entries { order: self.order, pages: self.pages.finish(), anchors, is_pinned: false }
    }
}
