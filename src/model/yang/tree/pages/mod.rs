//! Rows in pages: a persistent B+tree whose shape depends only on its rows and the seed.
//!
//! The hash of a key determines its level. On average, one in 16 keys has at least level 1, one in
//! 256 has at least level 2, and so on. A row whose key has level `n` begins a node at each level
//! below `n`, and pages are the nodes at level 0. The first of all rows begins a node at every
//! level. Therefore each sequence of rows has only one shape, no matter which edits produced it.
//! Two versions share their equal pages, and equal content has equal digests.

mod build;
mod edit;

use super::{Key, Seed};
use crate::base::ids::Digest;
use siphasher::sip::SipHasher13;
use std::sync::{Arc, OnceLock};

pub(super) use build::PagesBuilder;
pub(super) use edit::MovedKeys;

/// The maximum number of levels of nodes, including the pages.
pub(super) const LEVELS_MAX: usize = 12;

/// On average, one in 2^4 rows begins a page.
const FAN_OUT_BITS: u32 = 4;

/// Returns the level of a key under a seed.
pub(super) fn level(seed: Seed, key: &Key) -> usize {
    let hash = SipHasher13::new_with_key(&seed.0.to_le_bytes()).hash(key.as_bytes());
    usize::try_from(hash.trailing_zeros() / FAN_OUT_BITS)
        .map_or(0, |level| level.min(LEVELS_MAX - 1))
}

pub(super) type Row<V> = (Key, V);

/// A child of an inner node, with the key of its first row.
pub(super) type KeyedNode<V> = (Key, Arc<BtreeNode<V>>);

/// The path from the root to a row: the position in each node, and finally the position in the
/// page.
pub(super) type RowPath = Vec<usize>;

/// Rows in an order that the caller maintains.
#[derive(Debug, Clone)]
pub(super) struct Pages<V> {
    pub(super) root: Option<Arc<BtreeNode<V>>>,
}

/// A page or an inner node.
#[derive(Debug, Clone)]
pub(super) struct BtreeNode<V> {
    pub(super) body: BtreeBody<V>,
    /// Invariant: the digest of `body`, or not set.
    digest: OnceLock<Digest>,
}

#[derive(Debug, Clone)]
pub(super) enum BtreeBody<V> {
    Page(Vec<Row<V>>),
    Inner(InnerNode<V>),
}

#[derive(Debug, Clone)]
pub(super) struct InnerNode<V> {
    /// The level of the node, which is 1 directly above the pages.
    level: usize,
    /// The number of rows below the node.
    len: usize,
    pub(super) children: Vec<KeyedNode<V>>,
}

impl<V> Default for Pages<V> {
    fn default() -> Self {
        Self { root: None }
    }
}

impl<V> BtreeNode<V> {
    fn page(rows: Vec<Row<V>>) -> Self {
        Self { body: BtreeBody::Page(rows), digest: OnceLock::new() }
    }

    fn inner(level: usize, children: Vec<KeyedNode<V>>) -> Self {
        let len = children.iter().map(|(_, child)| child.len()).sum();
        Self { body: BtreeBody::Inner(InnerNode { level, len, children }), digest: OnceLock::new() }
    }

    /// Returns the number of rows in the node and below it.
    pub(super) fn len(&self) -> usize {
        match &self.body {
            BtreeBody::Page(rows) => rows.len(),
            BtreeBody::Inner(inner) => inner.len,
        }
    }

    /// Returns the rows of a page. An inner node has none.
    pub(super) fn rows(&self) -> &[Row<V>] {
        if let BtreeBody::Page(rows) = &self.body { rows } else { &[] }
    }

    /// Returns the children of an inner node. A page has none.
    pub(super) fn children(&self) -> &[KeyedNode<V>] {
        if let BtreeBody::Inner(inner) = &self.body { &inner.children } else { &[] }
    }

    /// Returns the level of the node, which is 0 for a page.
    pub(super) fn level(&self) -> usize {
        match &self.body {
            BtreeBody::Page(_) => 0,
            BtreeBody::Inner(inner) => inner.level,
        }
    }

    /// Returns the key of the first row.
    pub(super) fn first_key(&self) -> Option<&Key> {
        match &self.body {
            BtreeBody::Page(rows) => rows.first().map(|(key, _)| key),
            BtreeBody::Inner(inner) => inner.children.first().map(|(key, _)| key),
        }
    }

    /// Returns the digest. If it has not been computed yet, computes it: `page` returns the digest
    /// of rows, and `inner` that of a level and the digests of the children.
    pub(super) fn digest(
        &self,
        page: &mut dyn FnMut(&[Row<V>]) -> Digest,
        inner: fn(usize, &[Digest]) -> Digest,
    ) -> Digest {
        if let Some(digest) = self.digest.get() {
            return *digest;
        }
        let digest = match &self.body {
            BtreeBody::Page(rows) => page(rows),
            BtreeBody::Inner(InnerNode { level, children, .. }) => {
                let below: Vec<Digest> =
                    children.iter().map(|(_, child)| child.digest(page, inner)).collect();
                inner(*level, &below)
            }
        };
        *self.digest.get_or_init(|| digest)
    }

    /// Returns whether a quick check shows that both have the same rows. `false` does not mean that
    /// they differ.
    pub(super) fn known_equal(self: &Arc<Self>, other: &Arc<Self>) -> bool {
        Arc::ptr_eq(self, other)
            || matches!((self.digest.get(), other.digest.get()), (Some(a), Some(b)) if a == b)
    }

    /// Calls `open` with the rows of each page whose digest has not been computed yet.
    pub(super) fn for_each_unknown<'a>(&'a self, open: &mut dyn FnMut(&'a [Row<V>])) {
        match &self.body {
            _ if self.digest.get().is_some() => {}
            BtreeBody::Page(rows) => open(rows),
            BtreeBody::Inner(inner) => {
                inner.children.iter().for_each(|(_, child)| child.for_each_unknown(open));
            }
        }
    }

    /// Passes to `take` each value that is not shared with another tree.
    fn take_apart(self: Arc<Self>, take: &mut dyn FnMut(V)) {
        match Arc::into_inner(self).map(|node| node.body) {
            Some(BtreeBody::Page(rows)) => rows.into_iter().for_each(|(_, value)| take(value)),
            Some(BtreeBody::Inner(inner)) => {
                inner.children.into_iter().for_each(|(_, child)| child.take_apart(take));
            }
            None => {}
        }
    }

    /// Returns whether two nodes have the same keys in the same places, and the values that they
    /// do not share pass `is_equal`. The recursion has at most `LEVELS_MAX` levels.
    pub(super) fn equals<'a>(
        self: &'a Arc<Self>,
        other: &'a Arc<Self>,
        is_equal: &mut dyn FnMut(&'a V, &'a V) -> bool,
    ) -> bool {
        let mut rows = self.rows().iter().zip(other.rows());
        let mut children = self.children().iter().zip(other.children());
        self.known_equal(other)
            || (self.level(), self.len()) == (other.level(), other.len())
                && rows.all(|(own, other)| own.0 == other.0 && is_equal(&own.1, &other.1))
                && children.all(|((_, own), (_, other))| own.equals(other, is_equal))
    }
}

impl<V> Pages<V> {
    /// Returns the number of rows.
    pub(super) fn len(&self) -> usize {
        self.root.as_ref().map_or(0, |root| root.len())
    }

    /// Returns the level of the root.
    pub(super) fn height(&self) -> usize {
        self.root.as_ref().map_or(0, |root| root.level())
    }

    /// Returns the key of the first row.
    pub(super) fn first_key(&self) -> Option<&Key> {
        self.root.as_ref()?.first_key()
    }

    /// Returns all rows in order.
    pub(super) fn iter(&self) -> RowIter<'_, V> {
        let mut iter = RowIter { rows: [].iter(), above: Vec::new() };
        if let Some(root) = &self.root {
            iter.open(root);
        }
        iter
    }

    /// Returns the rows from `steps` on. The last step may be after the end of the page.
    pub(super) fn iter_from(&self, steps: &[usize]) -> RowIter<'_, V> {
        let mut iter = RowIter { rows: [].iter(), above: Vec::new() };
        let mut next = self.root.as_deref();
        for step in steps {
            match next.take().map(|node| &node.body) {
                Some(BtreeBody::Page(rows)) => {
                    iter.rows = rows.get(*step..).unwrap_or_default().iter();
                }
                Some(BtreeBody::Inner(inner)) => {
                    next = inner.children.get(*step).map(|(_, child)| &**child);
                    iter.above.push(inner.children.get(*step + 1..).unwrap_or_default().iter());
                }
                None => {}
            }
        }
        iter
    }

    /// Returns the row at `steps`.
    pub(super) fn row(&self, steps: &[usize]) -> Option<&Row<V>> {
        let mut node = self.root.as_deref()?;
        for step in steps {
            match &node.body {
                BtreeBody::Page(rows) => return rows.get(*step),
                BtreeBody::Inner(inner) => node = &inner.children.get(*step)?.1,
            }
        }
        None
    }

    /// Returns the row that has so many rows before it.
    pub(super) fn row_at(&self, mut position: usize) -> Option<&Row<V>> {
        let mut node = self.root.as_deref()?;
        while let BtreeBody::Inner(inner) = &node.body {
            let mut children = inner.children.iter().map(|(_, child)| &**child);
            node = children.next()?;
            while position >= node.len() {
                position -= node.len();
                node = children.next()?;
            }
        }
        node.rows().get(position)
    }

    /// Returns the number of rows before the one at `steps`.
    pub(super) fn rows_before(&self, steps: &[usize]) -> usize {
        let (mut next, mut count) = (self.root.as_deref(), 0);
        for step in steps {
            match next.take().map(|node| &node.body) {
                Some(BtreeBody::Page(_)) | None => count += step,
                Some(BtreeBody::Inner(inner)) => {
                    count += inner
                        .children
                        .iter()
                        .take(*step)
                        .map(|(_, child)| child.len())
                        .sum::<usize>();
                    next = inner.children.get(*step).map(|(_, child)| &**child);
                }
            }
        }
        count
    }

    /// Returns the first key of the node at `level` on the path. Returns `None` if that is the
    /// first of all keys.
    pub(super) fn first_at(&self, steps: &[usize], level: usize) -> Option<&Key> {
        let way = steps.get(..self.height().checked_sub(level)?)?;
        if way.iter().all(|step| *step == 0) {
            return None;
        }
        let mut node = self.root.as_deref()?;
        for step in way {
            match &node.body {
                BtreeBody::Page(_) => return None,
                BtreeBody::Inner(inner) => node = &inner.children.get(*step)?.1,
            }
        }
        node.first_key()
    }

    /// Returns the keys in the first node of each level below `level`, except for the first of all
    /// keys.
    pub(super) fn keys_after_first(&self, level: usize) -> Vec<Key> {
        let mut keys = Vec::new();
        let mut next = self.root.as_deref();
        while let Some(node) = next {
            match &node.body {
                BtreeBody::Page(rows) => {
                    keys.extend(rows.iter().skip(1).map(|(key, _)| key.clone()));
                    next = None;
                }
                BtreeBody::Inner(inner) => {
                    if inner.level < level {
                        keys.extend(inner.children.iter().skip(1).map(|(key, _)| key.clone()));
                    }
                    next = inner.children.first().map(|(_, child)| &**child);
                }
            }
        }
        if level == 0 { Vec::new() } else { keys }
    }

    /// Returns the position after the last row.
    pub(super) fn end(&self) -> RowPath {
        self.end_below(Vec::new(), self.root.as_deref())
    }

    /// Returns the position after the row that precedes the one at `steps`, in the page of the
    /// preceding row. Returns `None` if no row precedes it.
    pub(super) fn end_before(&self, steps: &[usize]) -> Option<RowPath> {
        let (row, _) = steps.split_last()?;
        if *row > 0 {
            return Some(steps.to_vec());
        }
        let turn = steps.iter().rposition(|step| *step > 0)?;
        let mut before: RowPath = steps.get(..=turn)?.to_vec();
        *before.last_mut()? -= 1;
        let mut node = self.root.as_deref()?;
        for step in &before {
            match &node.body {
                BtreeBody::Page(_) => return None,
                BtreeBody::Inner(inner) => node = &inner.children.get(*step)?.1,
            }
        }
        Some(self.end_below(before, Some(node)))
    }

    fn end_below(&self, mut steps: RowPath, mut next: Option<&BtreeNode<V>>) -> RowPath {
        while let Some(node) = next {
            match &node.body {
                BtreeBody::Page(rows) => {
                    steps.push(rows.len());
                    next = None;
                }
                BtreeBody::Inner(inner) => {
                    steps.push(inner.children.len().saturating_sub(1));
                    next = inner.children.last().map(|(_, child)| &**child);
                }
            }
        }
        steps
    }

    /// Searches rows in ascending order for `key`. Returns its path, or as an error the path where
    /// it would be inserted.
    pub(super) fn search(&self, key: &Key) -> Result<RowPath, RowPath> {
        let mut steps = Vec::with_capacity(self.height() + 1);
        let mut next = self.root.as_deref();
        let mut found = false;
        while let Some(node) = next {
            match &node.body {
                BtreeBody::Page(rows) => {
                    let at = rows.binary_search_by(|(other, _)| other.cmp(key));
                    found = at.is_ok();
                    steps.push(at.unwrap_or_else(|at| at));
                    next = None;
                }
                BtreeBody::Inner(inner) => {
                    let at = position_above(&inner.children, key);
                    steps.push(at);
                    next = inner.children.get(at).map(|(_, child)| &**child);
                }
            }
        }
        if found { Ok(steps) } else { Err(steps) }
    }

    /// Returns the value of `key` from rows in ascending order.
    pub(super) fn find(&self, key: &Key) -> Option<&V> {
        let mut node = self.root.as_deref()?;
        loop {
            match &node.body {
                BtreeBody::Page(rows) => {
                    let at = rows.binary_search_by(|(other, _)| other.cmp(key)).ok()?;
                    return rows.get(at).map(|(_, value)| value);
                }
                BtreeBody::Inner(inner) => {
                    node = &inner.children.get(position_above(&inner.children, key))?.1;
                }
            }
        }
    }

    /// Passes to `take` each value that is not shared with another tree.
    pub(super) fn take_apart(self, take: &mut dyn FnMut(V)) {
        if let Some(root) = self.root {
            root.take_apart(take);
        }
    }

    /// Returns whether a quick check shows that both have the same rows. `false` does not mean that
    /// they differ.
    pub(super) fn known_equal(&self, other: &Self) -> bool {
        match (&self.root, &other.root) {
            (Some(root), Some(other)) => root.known_equal(other),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }
}

/// Returns two versions of some items without those that both have at their beginning and at their end.
pub(super) fn without_shared_ends<T>(
    sides: [&[T]; 2],
    is_same: impl Fn(&T, &T) -> bool,
) -> [&[T]; 2] {
    let [old, new] = sides;
    let start = old.iter().zip(new).take_while(|(a, b)| is_same(a, b)).count();
    let [old, new] = sides.map(|it| it.split_at(start).1);
    let end = old.iter().rev().zip(new.iter().rev()).take_while(|(a, b)| is_same(a, b)).count();
    [old, new].map(|it| it.split_at(it.len() - end).0)
}

/// Returns the children of two versions of a node, except most of those that they share.
pub(super) fn unshared_children<V>(sides: [&BtreeNode<V>; 2]) -> [&[KeyedNode<V>]; 2] {
    without_shared_ends(sides.map(BtreeNode::children), |a, b| Arc::ptr_eq(&a.1, &b.1))
}

/// Returns the position of the child below which `key` belongs.
fn position_above<V>(children: &[KeyedNode<V>], key: &Key) -> usize {
    children.partition_point(|(first, _)| first <= key).saturating_sub(1)
}

/// Returns the node with the key of its first row, if it has rows.
fn keyed<V>(node: Arc<BtreeNode<V>>) -> Option<KeyedNode<V>> {
    Some((node.first_key()?.clone(), node))
}

/// An iterator over rows in order.
#[derive(Debug)]
pub(super) struct RowIter<'a, V> {
    rows: std::slice::Iter<'a, Row<V>>,
    above: Vec<std::slice::Iter<'a, KeyedNode<V>>>,
}

impl<V> Clone for RowIter<'_, V> {
    fn clone(&self) -> Self {
        Self { rows: self.rows.clone(), above: self.above.clone() }
    }
}

impl<'a, V> RowIter<'a, V> {
    fn open(&mut self, node: &'a BtreeNode<V>) {
        match &node.body {
            BtreeBody::Page(rows) => self.rows = rows.iter(),
            BtreeBody::Inner(inner) => self.above.push(inner.children.iter()),
        }
    }

    /// Opens the next page. It is not inlined, so that `next` stays fast for rows of the same page.
    #[inline(never)]
    fn next_page(&mut self) -> Option<&'a Row<V>> {
        loop {
            match self.above.last_mut()?.next() {
                Some((_, child)) => self.open(child),
                None => {
                    self.above.pop();
                }
            }
            if let Some(row) = self.rows.next() {
                return Some(row);
            }
        }
    }
}

impl<'a, V> Iterator for RowIter<'a, V> {
    type Item = (&'a Key, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        let (key, value) = match self.rows.next() {
            Some(row) => row,
            None => self.next_page()?,
        };
        Some((key, value))
    }
}
