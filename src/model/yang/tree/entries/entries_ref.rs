//! Reads a list or leaf-list, in whichever form it is stored.

use super::{EntriesIter, EntryValue};
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::OrderedBy;
use crate::yang::tree::container::packed::PackedPart;
use crate::yang::tree::diff::rows::RowOfBoth;
use crate::yang::tree::diff::{EntriesDifference, Placed};
use crate::yang::tree::{
    Container, ContainerRef, Entries, EntriesBuilder, Key, ListRef, Seed, Text,
};
use std::fmt;

/// The rows that a pass reads in the time of one search.
const ROWS_PER_SEARCH: usize = 16;

/// Borrowed entries. They can lie inside a packed entry, where no `Entries` exist.
pub struct EntriesRef<'a, V>(EntriesStorage<'a, V>);

enum EntriesStorage<'a, V> {
    Unpacked(&'a Entries<V>),
    Part(PackedPart<'a>),
}

impl<V> Entries<V> {
    /// Borrows the entries.
    pub fn as_ref(&self) -> EntriesRef<'_, V> {
        EntriesRef(EntriesStorage::Unpacked(self))
    }
}

impl<'a, V: TreeValue> EntriesRef<'a, V> {
    pub(in crate::yang::tree) fn from_part(part: PackedPart<'a>) -> Self {
        Self(EntriesStorage::Part(part))
    }

    /// Returns the same entries in pages. Only those inside a packed entry are copied for that.
    pub fn to_owned(self) -> Entries<V> {
        if let Some(entries) = self.as_unpacked() {
            return entries.clone();
        }

        let mut entries = EntriesBuilder::new(self.order(), self.seed());
        for (key, value) in self.iter() {
            entries.push(key.clone(), V::owned(value));
        }
        entries.finish()
    }

    /// Returns whether the system or the user orders the entries.
    pub fn order(self) -> OrderedBy {
        match self.0 {
            EntriesStorage::Unpacked(entries) => entries.order(),
            EntriesStorage::Part(mut part) => part.take_order(),
        }
    }

    /// Returns the number of entries.
    pub fn len(self) -> usize {
        self.as_unpacked().map_or_else(|| self.iter().count(), Entries::len)
    }

    /// Returns whether there are no entries.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Returns the entry with `key`.
    pub fn get(self, key: &Key) -> Option<V::Ref<'a>> {
        match self.as_unpacked() {
            Some(entries) => entries.get(key).map(V::borrowed),
            None => self.locate(key).map(|(_, _, value)| value),
        }
    }

    /// Returns the number of entries before the one with `key`, and the stored key and value of
    /// this entry.
    pub fn locate(self, key: &Key) -> Option<(usize, &'a Key, V::Ref<'a>)> {
        if let Some(entries) = self.as_unpacked() {
            return entries.locate(key).map(|(rank, key, value)| (rank, key, value.borrowed()));
        }

        let (rank, (key, value)) = self.iter().enumerate().find(|(_, row)| row.0 == key)?;
        Some((rank, key, value))
    }

    /// Returns the entries that have one of these keys, in their order.
    pub fn with_keys<'k>(self, keys: impl Iterator<Item = &'k Key>) -> Vec<(&'a Key, V::Ref<'a>)> {
        let mut found = Vec::from_iter(keys.filter_map(|key| self.locate(key)));
        found.sort_unstable_by_key(|(rank, ..)| *rank);
        found.into_iter().map(|(_, key, value)| (key, value)).collect()
    }

    /// Returns a function like `get` for about `count` keys in ascending order. If they are many, one pass
    /// over the entries replaces the searches.
    pub(crate) fn finder(self, count: usize) -> impl FnMut(&Key) -> Option<V::Ref<'a>> {
        let passes = self.order() == OrderedBy::System && count * ROWS_PER_SEARCH > self.len();
        let mut rest = passes.then(|| self.iter().peekable());
        move |key| {
            let Some(rest) = &mut rest else { return self.get(key) };
            while rest.next_if(|(other, _)| *other < key).is_some() {}
            rest.peek().filter(|(other, _)| *other == key).map(|(_, value)| *value)
        }
    }

    /// Returns all entries in order.
    pub fn iter(self) -> EntryRefs<'a, V> {
        match self.0 {
            EntriesStorage::Unpacked(entries) => EntryRefs::Paged(entries.iter()),
            EntriesStorage::Part(mut part) => {
                part.take_order();
                EntryRefs::Packed(part)
            }
        }
    }

    /// Returns the entries after the one with `key`, in order. If there is no such entry, returns
    /// those with greater keys (ordered by system) or none (ordered by user).
    pub fn iter_after(self, key: &Key) -> EntryRefs<'a, V> {
        if let Some(entries) = self.as_unpacked() {
            return EntryRefs::Paged(entries.iter_after(key));
        }

        let skipped = match self.order() {
            OrderedBy::System => self.iter().take_while(|(other, _)| *other <= key).count(),
            OrderedBy::User => self.locate(key).map_or(usize::MAX, |(rank, _, _)| rank + 1),
        };
        let mut rest = self.iter();
        rest.by_ref().take(skipped).for_each(drop);
        rest
    }

    /// Returns whether a quick check shows that the content is equal. `false` does not mean that it
    /// differs.
    pub fn known_equal(self, other: EntriesRef<'_, V>) -> bool {
        match (self.0, other.0) {
            (EntriesStorage::Unpacked(own), EntriesStorage::Unpacked(other)) => {
                own.known_equal(other)
            }
            (EntriesStorage::Part(own), EntriesStorage::Part(other)) => own == other,
            _ => false,
        }
    }

    /// Returns the entries, unless they lie inside a packed entry.
    pub(crate) fn as_unpacked(self) -> Option<&'a Entries<V>> {
        if let EntriesStorage::Unpacked(entries) = self.0 { Some(entries) } else { None }
    }

    pub(in crate::yang::tree) fn seed(self) -> Seed {
        match self.0 {
            EntriesStorage::Unpacked(entries) => entries.seed(),
            EntriesStorage::Part(part) => part.seed(),
        }
    }

    pub(in crate::yang::tree) fn is_pinned(self) -> bool {
        self.as_unpacked().is_some_and(|entries| entries.is_pinned)
    }

    /// Returns at least the entries that `other` lacks or has with other content, each with its key and
    /// its form there. Entries that pass the quick check `is_same` may be left out.
    pub(crate) fn not_shared_with(
        self,
        other: Option<Self>,
        is_same: impl Fn(&V, &V) -> bool,
        steps: &Steps<'_>,
    ) -> Result<UnsharedRows<'a, V>, Stopped> {
        let Some(other) = other.filter(|other| other.order() == self.order()) else {
            return Ok(Box::new(self.iter().map(|(key, own)| (key, None, own))));
        };
        let (rows, _) = other.difference(self, is_same, steps)?;
        Ok(Box::new(rows.filter_map(|(key, other, own)| Some((key, other, own?)))))
    }

    /// Returns the differences from `new`, as `Entries::difference` does.
    pub(in crate::yang::tree) fn difference(
        self,
        new: Self,
        is_same: impl Fn(&V, &V) -> bool,
        steps: &Steps<'_>,
    ) -> Result<(DifferingRows<'a, V>, Vec<Placed>), Stopped> {
        if self.known_equal(new) {
            return Ok((Box::new(std::iter::empty()), Vec::new()));
        }
        if let (Some(old), Some(new)) = (self.as_unpacked(), new.as_unpacked()) {
            let EntriesDifference { entries, placed, .. } = old.difference(new, is_same, steps)?;
            let borrowed = |RowOfBoth { key, before, after }| {
                (key, before.map(V::borrowed), after.map(V::borrowed))
            };
            return Ok((Box::new(entries.into_iter().map(borrowed)), placed));
        }

        let copies = [self.to_owned(), new.to_owned()];
        let difference = copies[0].difference(&copies[1], is_same, steps)?;
        let originals = difference.entries.iter().filter_map(|row| {
            let [before, after] = [self, new].map(|side| side.locate(row.key));
            Some((before.or(after)?.1, before.map(|it| it.2), after.map(|it| it.2)))
        });
        Ok((Box::new(Vec::from_iter(originals).into_iter()), difference.placed))
    }
}

type UnsharedRows<'a, V> = Box<
    dyn Iterator<Item = (&'a Key, Option<<V as TreeValue>::Ref<'a>>, <V as TreeValue>::Ref<'a>)>
        + 'a,
>;

type DifferingRows<'a, V> = Box<dyn ExactSizeIterator<Item = RefsOfBoth<'a, V>> + 'a>;

/// A key, with its old and its new entry.
type RefsOfBoth<'a, V> =
    (&'a Key, Option<<V as TreeValue>::Ref<'a>>, Option<<V as TreeValue>::Ref<'a>>);

impl<'a> ListRef<'a> {
    /// Returns the old and the new side of each entry that the two lists do not share.
    pub fn unshared(
        self,
        new: Self,
        steps: &Steps<'_>,
    ) -> Result<Vec<[Option<ContainerRef<'a>>; 2]>, Stopped> {
        let (entries, _) = self.difference(new, Container::same, steps)?;
        Ok(entries.map(|(_, before, after)| [before, after]).collect())
    }

    /// Returns whether the user orders the list, and `new` has an order that deleting and appending
    /// entries cannot produce.
    pub fn is_reordered_in(self, new: Self, steps: &Steps<'_>) -> Result<bool, Stopped> {
        if new.order() != OrderedBy::User {
            return Ok(false);
        }

        let (_, placed) = self.difference(new, Container::same, steps)?;
        let kept = new.len().saturating_sub(placed.len());
        let is_appended = |key: &Key| {
            self.get(key).is_none() && new.locate(key).is_some_and(|(rank, ..)| rank >= kept)
        };
        Ok(!placed.iter().all(|entry| is_appended(&entry.key)))
    }
}

impl<V> Clone for EntriesRef<'_, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for EntriesRef<'_, V> {}

impl<V> Clone for EntriesStorage<'_, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for EntriesStorage<'_, V> {}

impl<V: TreeValue> fmt::Debug for EntriesRef<'_, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// An iterator over borrowed entries in their order.
#[derive(Debug, Clone)]
pub enum EntryRefs<'a, V> {
    Paged(EntriesIter<'a, V>),
    Packed(PackedPart<'a>),
}

impl<'a, V: TreeValue> Iterator for EntryRefs<'a, V> {
    type Item = (&'a Key, V::Ref<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Self::Paged(rows) => rows.next().map(|(key, value)| (key, value.borrowed())),
            Self::Packed(part) => {
                part.take_entry().map(|(key, value)| (key, V::from_packed(value)))
            }
        }
    }
}

/// The entry of a list or of a leaf-list.
pub trait TreeValue: EntryValue + 'static {
    /// The borrowed form.
    type Ref<'a>: Copy + fmt::Debug;

    fn borrowed(&self) -> Self::Ref<'_>;

    fn owned(value: Self::Ref<'_>) -> Self;

    /// Returns the entry that a part of a packed entry contains.
    fn from_packed(part: PackedPart<'_>) -> Self::Ref<'_>;
}

impl TreeValue for Container {
    type Ref<'a> = ContainerRef<'a>;

    fn borrowed(&self) -> ContainerRef<'_> {
        self.as_ref()
    }

    fn owned(value: ContainerRef<'_>) -> Self {
        value.to_owned()
    }

    fn from_packed(part: PackedPart<'_>) -> ContainerRef<'_> {
        ContainerRef::from_part(part)
    }
}

impl TreeValue for Text {
    type Ref<'a> = &'a str;

    fn borrowed(&self) -> &str {
        self
    }

    fn owned(value: &str) -> Self {
        Self::new(value)
    }

    fn from_packed(part: PackedPart<'_>) -> &str {
        part.text()
    }
}
