//! Finds rows in the user's order by their key.
//!
//! Pages can only be found by position. Therefore each key has an anchor. Of all nodes that contain
//! the key, take the lowest one that does not begin with it: the first key of this node is the
//! anchor. Anchors lead from a row to its page, from the first key of this page to the node above,
//! and so on to the root. This takes at most one look-up for each level. Like the pages, the
//! anchors depend only on the content.

use super::InsertPosition;
use crate::yang::tree::pages::{BtreeBody, MovedKeys, Pages, PagesBuilder, Row, RowPath, level};
use crate::yang::tree::{Key, Seed};

/// The anchors of a sequence of rows, by key.
#[derive(Debug, Clone)]
pub(in crate::yang::tree) struct Anchors {
    /// The seed as bytes, because these need no alignment.
    seed: [u8; 16],
    /// The anchor of every key of the sequence. `None` stands for the first key of the sequence.
    pub(in crate::yang::tree) by_key: Pages<Option<Key>>,
}

impl Anchors {
    pub(in crate::yang::tree) fn new(seed: Seed) -> Self {
        Self { seed: seed.0.to_le_bytes(), by_key: Pages::default() }
    }

    /// Returns the seed of the sequence.
    pub(in crate::yang::tree) fn seed(&self) -> Seed {
        Seed(u128::from_le_bytes(self.seed))
    }

    #[cfg(test)]
    pub(in crate::yang::tree) fn iter(&self) -> crate::yang::tree::pages::RowIter<'_, Option<Key>> {
        self.by_key.iter()
    }

    /// Returns whether `key` is in the sequence.
    pub(in crate::yang::tree) fn contains(&self, key: &Key) -> bool {
        self.by_key.find(key).is_some()
    }

    /// Returns the path to `key` in `rows`.
    pub(in crate::yang::tree) fn find<V>(&self, rows: &Pages<V>, key: &Key) -> Option<RowPath> {
        let firsts = self.firsts(key, rows.height())?;
        let mut steps = Vec::with_capacity(firsts.len() + 1);
        let mut node = rows.root.as_deref()?;
        for first in firsts.iter().rev() {
            let BtreeBody::Inner(inner) = &node.body else { return None };
            let at = match first {
                Some(first) => inner.children.iter().position(|(other, _)| other == *first)?,
                None => 0,
            };
            steps.push(at);
            node = &inner.children.get(at)?.1;
        }
        let BtreeBody::Page(page) = &node.body else { return None };
        steps.push(page.iter().position(|(other, _)| other == key)?);
        Some(steps)
    }

    /// Returns the first keys of the nodes that contain `key`, for each level below the root.
    /// `None` stands for the first key of the sequence.
    fn firsts<'a>(&'a self, key: &'a Key, height: usize) -> Option<Vec<Option<&'a Key>>> {
        let mut current = Some(key);
        let mut anchor = self.by_key.find(key)?.as_ref();
        let mut current_level = level(self.seed(), key);
        let mut firsts = Vec::with_capacity(height);
        for at in 0..height {
            // The first key of the sequence (`None`) begins a node at every level.
            while current.is_some() && current_level <= at {
                current = anchor;
                if let Some(key) = current {
                    current_level = level(self.seed(), key);
                    anchor = self.by_key.find(key)?.as_ref();
                }
            }
            firsts.push(current);
        }
        Some(firsts)
    }

    fn set(&mut self, key: &Key, anchor: Option<Key>) {
        match self.by_key.search(key) {
            Ok(steps) => self.by_key.replace(&steps, anchor),
            Err(steps) if steps.iter().all(|step| *step == 0) => {
                let second = self.by_key.first_key().map_or(0, |key| level(self.seed(), key));
                self.by_key.insert_first((key.clone(), anchor), second);
            }
            Err(steps) => {
                self.by_key.insert(&steps, (key.clone(), anchor), level(self.seed(), key));
            }
        }
    }

    fn unset(&mut self, key: &Key) {
        if let Ok(steps) = self.by_key.search(key) {
            if steps.iter().all(|step| *step == 0) {
                self.by_key.remove_first();
            } else {
                self.by_key.remove(&steps, level(self.seed(), key));
            }
        }
    }

    fn set_moved<V>(&mut self, rows: &Pages<V>, moved: MovedKeys) {
        let very_first = rows.first_key();
        for (key, anchor) in moved {
            let anchor = (Some(&anchor) != very_first).then_some(anchor);
            self.set(&key, anchor);
        }
    }

    /// Inserts a new row. Does nothing if the row that `place` names does not exist.
    pub(in crate::yang::tree) fn insert<V: Clone>(
        &mut self,
        rows: &mut Pages<V>,
        place: &InsertPosition<'_>,
        row: Row<V>,
    ) {
        let steps = match place {
            InsertPosition::First => None,
            InsertPosition::Last => rows.root.is_some().then(|| rows.end()),
            InsertPosition::Before(anchor) => match self.find(rows, anchor) {
                Some(steps) => rows.end_before(&steps),
                None => return,
            },
            InsertPosition::After(anchor) => match self.find(rows, anchor) {
                Some(mut steps) => {
                    if let Some(row) = steps.last_mut() {
                        *row += 1;
                    }
                    Some(steps)
                }
                None => return,
            },
        };
        let key = row.0.clone();
        match steps {
            Some(steps) => {
                let level = level(self.seed(), &key);
                let anchor = rows.first_at(&steps, level).cloned();
                let moved = rows.insert(&steps, row, level);
                self.set_moved(rows, moved);
                self.set(&key, anchor);
            }
            None => {
                // From now on, the previous first key begins nodes only below its own level.
                let second = rows.first_key().cloned();
                let second_level = second.as_ref().map_or(0, |second| level(self.seed(), second));
                for beside in rows.keys_after_first(second_level) {
                    self.set(&beside, second.clone());
                }
                rows.insert_first(row, second_level);
                self.set(&key, None);
            }
        }
    }

    /// Removes a row and returns its value.
    pub(in crate::yang::tree) fn remove<V: Clone>(
        &mut self,
        rows: &mut Pages<V>,
        key: &Key,
    ) -> Option<V> {
        let steps = self.find(rows, key)?;
        let row = if steps.iter().all(|step| *step == 0) {
            let row = rows.remove_first();
            if let Some(first) = rows.first_key().cloned() {
                self.set(&first, None);
                for beside in rows.keys_after_first(level(self.seed(), &first)) {
                    self.set(&beside, None);
                }
            }
            row
        } else {
            let (row, moved) = rows.remove(&steps, level(self.seed(), key));
            self.set_moved(rows, moved);
            row
        };
        self.unset(key);
        row.map(|(_, value)| value)
    }
}

/// A builder for the anchors of rows that come in their order.
#[derive(Debug, Default)]
pub(in crate::yang::tree) struct AnchorsBuilder {
    anchors: Vec<(Key, Option<Key>)>,
    /// The first key of each node that is not complete yet, from the lowest level up. `None` is the
    /// first key of the whole sequence.
    firsts: Vec<Option<Key>>,
}

impl AnchorsBuilder {
    /// Adds a new key after all others. `level` is the number of tree nodes (see
    /// `Pages`, not YANG nodes) that end directly before the row
    /// with this key, as `PagesBuilder::push` returns it.
    pub(in crate::yang::tree) fn push(&mut self, key: Key, level: usize) {
        let anchor = self.firsts.get(level).cloned().flatten();
        if self.firsts.len() < level {
            self.firsts.resize(level, None);
        }
        for first in self.firsts.iter_mut().take(level) {
            *first = Some(key.clone());
        }
        self.anchors.push((key, anchor));
    }

    pub(in crate::yang::tree) fn finish(mut self, seed: Seed) -> Anchors {
        self.anchors.sort_by(|(a, _), (b, _)| a.cmp(b));
        let mut pages = PagesBuilder::new(seed);
        for (key, anchor) in self.anchors {
            pages.push(key, anchor);
        }
        Anchors { seed: seed.0.to_le_bytes(), by_key: pages.finish() }
    }
}
