//! Builds pages from rows that come in their order.

use super::{BtreeNode, KeyedNode, Pages, Row, keyed, level};
use crate::yang::tree::{Key, Seed};
use std::sync::Arc;

/// A builder that creates pages from rows in their order, in linear time.
#[derive(Debug)]
pub(in crate::yang::tree) struct PagesBuilder<V> {
    seed: Seed,
    /// The rows of the open page.
    rows: Vec<Row<V>>,
    /// The children of the open nodes above the page, from level 1 up.
    above: Vec<Vec<KeyedNode<V>>>,
}

impl<V> PagesBuilder<V> {
    pub(in crate::yang::tree) fn new(seed: Seed) -> Self {
        Self { seed, rows: Vec::new(), above: Vec::new() }
    }

    /// Returns the last row.
    pub(in crate::yang::tree) fn last(&self) -> Option<&Row<V>> {
        self.rows.last()
    }

    /// Adds a row after all others. Returns the number of nodes that end directly before this row,
    /// which is the level of its key. Before the first row no node ends, so the result is 0.
    pub(in crate::yang::tree) fn push(&mut self, key: Key, value: V) -> usize {
        let level = if self.rows.is_empty() { 0 } else { level(self.seed, &key) };
        if level > 0 {
            let mut closed = self.close_page();
            self.above.resize_with(self.above.len().max(level), Vec::new);
            for (at, open) in self.above.iter_mut().enumerate().take(level) {
                open.extend(closed.take());
                if at + 1 < level {
                    closed = close(at + 1, open);
                }
            }
        }
        self.rows.push((key, value));
        level
    }

    fn close_page(&mut self) -> Option<KeyedNode<V>> {
        // The page gets a vector of the exact size. The buffer is kept for the next page.
        let mut rows = Vec::with_capacity(self.rows.len());
        rows.append(&mut self.rows);
        keyed(Arc::new(BtreeNode::page(rows)))
    }

    pub(in crate::yang::tree) fn finish(mut self) -> Pages<V> {
        let mut closed = self.close_page();
        for (at, open) in self.above.iter_mut().enumerate() {
            open.extend(closed.take());
            closed = close(at + 1, open);
        }
        Pages { root: closed.map(|(_, root)| root) }
    }
}

fn close<V>(level: usize, open: &mut Vec<KeyedNode<V>>) -> Option<KeyedNode<V>> {
    let mut children = Vec::with_capacity(open.len());
    children.append(open);
    keyed(Arc::new(BtreeNode::inner(level, children)))
}
