//! Compares two versions of the rows of a list without opening the pages that they share.

use super::order;
use super::{EntriesDifference, Placed};
use crate::base::steps::{Steps, Stopped};
use crate::yang::tree::Key;
use crate::yang::tree::pages::{
    BtreeBody, BtreeNode, KeyedNode, Pages, Row, unshared_children, without_shared_ends,
};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A row, or a node that contains rows.
enum Piece<'a, V> {
    Node(&'a Key, &'a Arc<BtreeNode<V>>),
    Row(&'a Row<V>),
}

impl<V> Clone for Piece<'_, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for Piece<'_, V> {}

impl<'a, V> Piece<'a, V> {
    fn root(pages: &'a Pages<V>) -> Option<Self> {
        let root = pages.root.as_ref()?;
        Some(Piece::Node(root.first_key()?, root))
    }

    fn first_key(&self) -> &'a Key {
        match self {
            Piece::Node(key, _) => key,
            Piece::Row((key, _)) => key,
        }
    }

    fn last_key(&self) -> Option<&'a Key> {
        let mut node = match self {
            Piece::Row((key, _)) => return Some(key),
            Piece::Node(_, node) => &***node,
        };
        loop {
            match &node.body {
                BtreeBody::Page(rows) => return rows.last().map(|(key, _)| key),
                BtreeBody::Inner(inner) => node = &inner.children.last()?.1,
            }
        }
    }
}

/// Returns the pieces below `node`, in order.
fn open<V>(node: &BtreeNode<V>) -> impl DoubleEndedIterator<Item = Piece<'_, V>> {
    pieces_of(node.rows(), node.children())
}

fn pieces_of<'a, V>(
    rows: &'a [Row<V>],
    children: &'a [KeyedNode<V>],
) -> impl DoubleEndedIterator<Item = Piece<'a, V>> {
    let nodes = children.iter().map(|(key, child)| Piece::Node(key, child));
    rows.iter().map(Piece::Row).chain(nodes)
}

/// Rows in ascending order. Nodes are opened only when their content is needed.
struct Ascending<'a, V> {
    /// The remaining pieces in reverse order, so that the next piece is the last element.
    pieces: Vec<Piece<'a, V>>,
    opened: usize,
}

impl<'a, V> Ascending<'a, V> {
    fn new(pages: &'a Pages<V>) -> Self {
        Self { pieces: Vec::from_iter(Piece::root(pages)), opened: 0 }
    }

    fn peek(&self) -> Option<Piece<'a, V>> {
        self.pieces.last().copied()
    }

    /// Takes the next piece. If this is a row, returns it. If it is a node, replaces it by its
    /// content, and returns `None`.
    fn advance(&mut self) -> Option<&'a Row<V>> {
        match self.pieces.pop()? {
            Piece::Row(row) => Some(row),
            Piece::Node(_, node) => {
                self.opened += 1;
                self.pieces.extend(open(node).rev());
                None
            }
        }
    }

    /// Replaces the next piece, which is a node, by this part of its content.
    fn open_only(&mut self, rows: &'a [Row<V>], children: &'a [KeyedNode<V>]) {
        self.skip();
        self.opened += 1;
        self.pieces.extend(pieces_of(rows, children).rev());
    }

    fn skip(&mut self) {
        self.pieces.pop();
    }
}

/// Returns the differences between rows in ascending order.
pub(in crate::yang::tree) fn difference_in_key_order<'a, V>(
    old: &'a Pages<V>,
    new: &'a Pages<V>,
    is_same: impl Fn(&V, &V) -> bool,
    steps: &Steps<'_>,
) -> Result<EntriesDifference<'a, V>, Stopped> {
    let (mut old, mut new) = (Ascending::new(old), Ascending::new(new));
    let mut entries = Vec::new();
    loop {
        steps.take(1)?;
        let order = match (old.peek(), new.peek()) {
            (Some(a), Some(b)) => a.first_key().cmp(b.first_key()),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => break,
        };
        match (order, old.peek(), new.peek()) {
            (Ordering::Less, _, _) => {
                entries.extend(old.advance().map(|(key, value)| RowOfBoth {
                    key,
                    before: Some(value),
                    after: None,
                }));
            }
            (Ordering::Greater, _, _) => {
                entries.extend(new.advance().map(|(key, value)| RowOfBoth {
                    key,
                    before: None,
                    after: Some(value),
                }));
            }
            (Ordering::Equal, Some(Piece::Node(_, a)), Some(Piece::Node(_, b))) => {
                if a.known_equal(b) {
                    old.skip();
                    new.skip();
                } else if a.level() == b.level() {
                    let rows = without_shared_ends([a.rows(), b.rows()], |a, b| {
                        is_same(&a.1, &b.1) && a.0 == b.0
                    });
                    let children = unshared_children([&**a, &**b]);
                    steps.take_count(
                        a.rows().len() - rows[0].len() + a.children().len() - children[0].len(),
                    )?;
                    old.open_only(rows[0], children[0]);
                    new.open_only(rows[1], children[1]);
                } else if a.level() > b.level() {
                    old.advance();
                } else {
                    new.advance();
                }
            }
            (Ordering::Equal, Some(Piece::Node(..)), _) => drop(old.advance()),
            (Ordering::Equal, _, Some(Piece::Node(..))) => drop(new.advance()),
            (Ordering::Equal, _, _) => {
                if let (Some((key, before)), Some((_, after))) = (old.advance(), new.advance()) {
                    entries.push(RowOfBoth { key, before: Some(before), after: Some(after) });
                }
            }
        }
    }
    Ok(EntriesDifference { entries, placed: Vec::new(), opened: old.opened + new.opened })
}

/// Returns the differences between rows in the user's order.
pub(in crate::yang::tree) fn difference_in_user_order<'a, V>(
    old: &'a Pages<V>,
    new: &'a Pages<V>,
    steps: &Steps<'_>,
) -> Result<EntriesDifference<'a, V>, Stopped> {
    let mut pieces = UserOrderComparison {
        old: Piece::root(old).into_iter().collect(),
        new: Piece::root(new).into_iter().collect(),
        before: None,
        rows: Vec::new(),
        opened: 0,
    };
    for level in (0..=old.height().max(new.height())).rev() {
        pieces.trim();
        steps.take_count(pieces.old.len().saturating_add(pieces.new.len()))?;
        pieces.open_level(level);
    }
    pieces.trim();
    steps.take_count(pieces.old.len().saturating_add(pieces.new.len()))?;
    Ok(pieces.difference())
}

/// Two versions of rows in the user's order, as far as they have been opened. Equal pieces at the
/// beginning and at the end are removed. After a call of `open_level`, both versions contain the
/// same nodes of that level.
struct UserOrderComparison<'a, V> {
    old: Vec<Piece<'a, V>>,
    new: Vec<Piece<'a, V>>,
    /// The piece before the remaining ones, which is the same in both versions.
    before: Option<Piece<'a, V>>,
    /// The rows that have the same place in both versions.
    rows: Vec<RowOfBoth<'a, V>>,
    opened: usize,
}

#[derive(Debug)]
pub(in crate::yang::tree) struct RowOfBoth<'a, V> {
    pub(in crate::yang::tree) key: &'a Key,
    pub(in crate::yang::tree) before: Option<&'a V>,
    pub(in crate::yang::tree) after: Option<&'a V>,
}
type NodesByKey<'a, V> = BTreeMap<&'a Key, &'a Arc<BtreeNode<V>>>;

impl<'a, V> UserOrderComparison<'a, V> {
    /// Removes the equal pieces at the beginning and at the end of both versions.
    fn trim(&mut self) {
        let same = |(old, new): &(&Piece<'a, V>, &Piece<'a, V>)| match (old, new) {
            (Piece::Node(_, old), Piece::Node(_, new)) => old.known_equal(new),
            (Piece::Row((old, _)), Piece::Row((new, _))) => old == new,
            (Piece::Node(..) | Piece::Row(_), _) => false,
        };
        let first = self.old.iter().zip(&self.new).take_while(same).count();
        let ends = self.old.iter().skip(first).rev().zip(self.new.iter().skip(first).rev());
        let last = ends.take_while(same).count();
        let rest = |pieces: &mut Vec<Piece<'a, V>>| {
            let tail = pieces.split_off(pieces.len() - last);
            let middle = pieces.split_off(first);
            let head = std::mem::replace(pieces, middle);
            (head, tail)
        };
        let (old_head, old_tail) = rest(&mut self.old);
        let (new_head, new_tail) = rest(&mut self.new);
        self.before = new_head.last().copied().or(self.before);
        let old = old_head.iter().chain(&old_tail);
        for pair in old.zip(new_head.iter().chain(&new_tail)) {
            if let (Piece::Row((key, old)), Piece::Row((_, new))) = pair {
                self.rows.push(RowOfBoth { key, before: Some(old), after: Some(new) });
            }
        }
    }

    /// Opens the nodes at `level` that are not in both versions.
    fn open_level(&mut self, level: usize) {
        let nodes = |pieces: &[Piece<'a, V>]| -> NodesByKey<'a, V> {
            let at_level = pieces.iter().filter_map(|piece| match piece {
                Piece::Node(key, node) if node.level() == level => Some((*key, *node)),
                Piece::Node(..) | Piece::Row(_) => None,
            });
            at_level.collect()
        };
        let (in_old, in_new) = (nodes(&self.old), nodes(&self.new));
        let mut open_others = |pieces: &mut Vec<Piece<'a, V>>, others: &NodesByKey<'a, V>| {
            let mut opened = Vec::with_capacity(pieces.len());
            for piece in pieces.drain(..) {
                match piece {
                    Piece::Node(key, node)
                        if node.level() == level
                            && !others.get(key).is_some_and(|other| node.known_equal(other)) =>
                    {
                        self.opened += 1;
                        opened.extend(open(node));
                    }
                    Piece::Node(..) | Piece::Row(_) => opened.push(piece),
                }
            }
            *pieces = opened;
        };
        open_others(&mut self.old, &in_new);
        open_others(&mut self.new, &in_old);
    }

    fn difference(self) -> EntriesDifference<'a, V> {
        let mut rows: BTreeMap<&'a Key, (Option<&'a V>, Option<&'a V>)> = BTreeMap::new();
        let mut positions: BTreeMap<&'a Key, usize> = BTreeMap::new();
        for (at, piece) in self.old.iter().enumerate() {
            positions.insert(piece.first_key(), at);
            if let Piece::Row((key, value)) = piece {
                rows.entry(key).or_default().0 = Some(value);
            }
        }
        for piece in &self.new {
            if let Piece::Row((key, value)) = piece {
                rows.entry(key).or_default().1 = Some(value);
            }
        }
        let placed = self.placed(&positions);
        let mut entries = self.rows;
        entries.extend(rows.into_iter().map(|(key, (before, after))| RowOfBoth {
            key,
            before,
            after,
        }));
        entries.sort_unstable_by_key(|row| row.key);
        EntriesDifference { entries, placed, opened: self.opened }
    }

    /// Returns the created and moved rows. `positions` has the positions of the old pieces.
    fn placed(&self, positions: &BTreeMap<&'a Key, usize>) -> Vec<Placed> {
        let weights: Vec<(usize, usize)> = self
            .new
            .iter()
            .filter_map(|piece| {
                let weight = match piece {
                    Piece::Node(_, node) => node.len(),
                    Piece::Row(_) => 1,
                };
                Some((*positions.get(piece.first_key())?, weight))
            })
            .collect();
        let mut kept = order::kept(&weights).into_iter();
        let mut placed = Vec::new();
        let mut after = self.before.and_then(|piece| piece.last_key());
        for piece in &self.new {
            let known = positions.contains_key(piece.first_key());
            if known && kept.next().unwrap_or(false) {
                after = piece.last_key();
                continue;
            }
            let mut below = vec![*piece];
            while let Some(piece) = below.pop() {
                match piece {
                    Piece::Row((key, _)) => {
                        placed.push(Placed { key: key.clone(), after: after.cloned() });
                        after = Some(key);
                    }
                    Piece::Node(_, node) => below.extend(open(node).rev()),
                }
            }
        }
        placed
    }
}
