//! Edits pages in place. The path to a row states the position of an edit.

use super::{BtreeBody, BtreeNode, InnerNode, KeyedNode, Pages, Row, keyed};
use crate::yang::tree::Key;
use std::sync::{Arc, OnceLock};

/// The keys that are now in another node, or no longer begin their node. Each key comes with the
/// first key of the node that it is in now.
pub(in crate::yang::tree) type MovedKeys = Vec<(Key, Key)>;

impl<V: Clone> Pages<V> {
    /// Replaces the value of the row at `steps`.
    pub(in crate::yang::tree) fn replace(&mut self, steps: &[usize], value: V) {
        let Some(mut node) = self.root.as_mut() else { return };
        for step in steps {
            match node.edit() {
                BtreeBody::Page(rows) => {
                    if let Some((_, slot)) = rows.get_mut(*step) {
                        *slot = value;
                    }
                    return;
                }
                BtreeBody::Inner(inner) => node = &mut child_at(&mut inner.children, *step).1,
            }
        }
    }

    /// Inserts a row before all others. `second` is the level of the previous first row.
    pub(in crate::yang::tree) fn insert_first(&mut self, row: Row<V>, second: usize) {
        let Some(mut root) = self.root.take() else {
            self.root = Some(Arc::new(BtreeNode::page(vec![row])));
            return;
        };
        if second > root.level() {
            // From now on, the previous first row begins a node at each level below its own.
            while root.level() + 1 < second {
                root = wrap(root);
            }
            let level = root.level() + 1;
            let children = [chain(row, level - 1), keyed(root)];
            root = Arc::new(BtreeNode::inner(level, children.into_iter().flatten().collect()));
        } else {
            insert_first_below(&mut root, row, second);
        }
        self.root = Some(root);
    }

    /// Inserts a row at `steps`, which must not be the beginning of all rows. `level` is the level
    /// of its key. If the new row begins a node of the tree, returns the
    /// keys that have moved into this node.
    pub(in crate::yang::tree) fn insert(
        &mut self,
        steps: &[usize],
        row: Row<V>,
        level: usize,
    ) -> MovedKeys {
        let mut moved = Vec::new();
        let Some(mut root) = self.root.take() else {
            self.root = Some(Arc::new(BtreeNode::page(vec![row])));
            return moved;
        };
        if let Some((_, mut right)) = insert_below(&mut root, steps, row, level, &mut moved) {
            while root.level() + 1 < level {
                root = wrap(root);
                right = wrap(right);
            }
            let above = root.level() + 1;
            let children = [keyed(root), keyed(right)];
            root = Arc::new(BtreeNode::inner(above, children.into_iter().flatten().collect()));
        }
        self.root = Some(root);
        moved
    }

    /// Removes the row at `steps`, which must not be the first of all rows. `level` is the level of
    /// its key. Returns the row, and the keys that are now in another node.
    pub(in crate::yang::tree) fn remove(
        &mut self,
        steps: &[usize],
        level: usize,
    ) -> (Option<Row<V>>, MovedKeys) {
        let mut moved = Vec::new();
        let row = self.root.as_mut().map(|root| remove_below(root, steps, level, &mut moved));
        self.collapse();
        (row, moved)
    }

    /// Removes the first of all rows and returns it.
    pub(in crate::yang::tree) fn remove_first(&mut self) -> Option<Row<V>> {
        let row = remove_first_below(self.root.as_mut()?);
        self.collapse();
        row
    }

    /// Removes superfluous roots. A root has at least two children or is a page with at least one
    /// row.
    fn collapse(&mut self) {
        while let Some(root) = &self.root {
            match &root.body {
                BtreeBody::Inner(inner) if inner.children.len() < 2 => {
                    self.root = inner.children.first().map(|(_, child)| Arc::clone(child));
                }
                BtreeBody::Page(rows) if rows.is_empty() => self.root = None,
                BtreeBody::Inner(_) | BtreeBody::Page(_) => return,
            }
        }
    }
}

impl<V: Clone> BtreeNode<V> {
    /// Returns the body so that it can be changed. Copies the node if it is shared, and clears its
    /// digest.
    fn edit(self: &mut Arc<Self>) -> &mut BtreeBody<V> {
        if Arc::get_mut(self).is_none() {
            // Leave room for the row or child that most edits insert next.
            let body = match &self.body {
                BtreeBody::Page(rows) => BtreeBody::Page(copy_with_spare_capacity(rows)),
                BtreeBody::Inner(InnerNode { level, len, children }) => {
                    BtreeBody::Inner(InnerNode {
                        level: *level,
                        len: *len,
                        children: copy_with_spare_capacity(children),
                    })
                }
            };
            *self = Arc::new(Self { body, digest: OnceLock::new() });
        }
        let node = Arc::make_mut(self);
        node.digest.take();
        &mut node.body
    }
}

fn copy_with_spare_capacity<T: Clone>(items: &[T]) -> Vec<T> {
    let mut copy = Vec::with_capacity(items.len() + 1);
    copy.extend_from_slice(items);
    copy
}

/// Inserts without doubling the capacity, because there are many small pages.
fn insert_tight<T>(items: &mut Vec<T>, at: usize, item: T) {
    if items.len() == items.capacity() {
        items.reserve_exact(4 + items.len() / 8);
    }
    items.insert(at, item);
}

fn child_at<V>(children: &mut [KeyedNode<V>], at: usize) -> &mut KeyedNode<V> {
    #[expect(clippy::indexing_slicing, reason = "steps come from a search of these very nodes")]
    &mut children[at]
}

/// Returns a node whose only child is `node`.
fn wrap<V>(node: Arc<BtreeNode<V>>) -> Arc<BtreeNode<V>> {
    let level = node.level() + 1;
    Arc::new(BtreeNode::inner(level, keyed(node).into_iter().collect()))
}

/// Returns a node at `level` that contains only this row.
fn chain<V>(row: Row<V>, level: usize) -> Option<KeyedNode<V>> {
    let page = Arc::new(BtreeNode::page(vec![row]));
    keyed((0..level).fold(page, |node, _| wrap(node)))
}

/// Inserts a row before all others in `node`. `second` is at most the level of `node`.
fn insert_first_below<V: Clone>(node: &mut Arc<BtreeNode<V>>, row: Row<V>, second: usize) {
    match node.edit() {
        BtreeBody::Page(rows) => insert_tight(rows, 0, row),
        BtreeBody::Inner(InnerNode { level, len, children }) => {
            *len += 1;
            if *level == second {
                if let Some(first) = chain(row, *level - 1) {
                    insert_tight(children, 0, first);
                }
            } else {
                let first = child_at(children, 0);
                first.0 = row.0.clone();
                insert_first_below(&mut first.1, row, second);
            }
        }
    }
}

/// Inserts a row below `node`. If the row must begin a new node at this level, splits `node` and
/// returns the part that begins with the row.
fn insert_below<V: Clone>(
    node: &mut Arc<BtreeNode<V>>,
    steps: &[usize],
    row: Row<V>,
    level: usize,
    moved: &mut MovedKeys,
) -> Option<KeyedNode<V>> {
    let (step, steps) = steps.split_first()?;
    match node.edit() {
        BtreeBody::Page(rows) if level == 0 => {
            insert_tight(rows, *step, row);
            None
        }
        BtreeBody::Page(rows) => {
            let key = row.0.clone();
            let tail = rows.split_off(*step);
            moved.extend(tail.iter().map(|(other, _)| (other.clone(), key.clone())));
            let mut right = Vec::with_capacity(tail.len() + 1);
            right.push(row);
            right.extend(tail);
            Some((key, Arc::new(BtreeNode::page(right))))
        }
        BtreeBody::Inner(InnerNode { level: here, len, children }) => {
            *len += 1;
            let below = &mut child_at(children, *step).1;
            let split = insert_below(below, steps, row, level, moved)?;
            if level == *here {
                insert_tight(children, *step + 1, split);
                return None;
            }
            let key = split.0.clone();
            let tail = children.split_off(*step + 1);
            moved.extend(tail.iter().map(|(other, _)| (other.clone(), key.clone())));
            let mut right = Vec::with_capacity(tail.len() + 1);
            right.push(split);
            right.extend(tail);
            let right = BtreeNode::inner(*here, right);
            *len -= right.len();
            Some((key, Arc::new(right)))
        }
    }
}

fn remove_below<V: Clone>(
    node: &mut Arc<BtreeNode<V>>,
    steps: &[usize],
    level: usize,
    moved: &mut MovedKeys,
) -> Row<V> {
    let at = steps.first().copied().unwrap_or(0);
    match node.edit() {
        BtreeBody::Page(rows) => rows.remove(at),
        BtreeBody::Inner(InnerNode { level: here, len, children }) => {
            *len -= 1;
            if *here == level {
                // The row begins the child, so the other rows of this child go to the child before
                // it.
                let (_, right) = children.remove(at);
                join(&mut child_at(children, at - 1).1, right, moved)
            } else {
                let below = &mut child_at(children, at).1;
                remove_below(below, steps.get(1..).unwrap_or_default(), level, moved)
            }
        }
    }
}

/// Appends `right` to `left`, except for its first row, which is returned.
fn join<V: Clone>(
    left: &mut Arc<BtreeNode<V>>,
    right: Arc<BtreeNode<V>>,
    moved: &mut MovedKeys,
) -> Row<V> {
    let anchor = left.first_key().cloned();
    let mut remember = |key: &Key| moved.extend(anchor.iter().map(|to| (key.clone(), to.clone())));
    match (left.edit(), Arc::unwrap_or_clone(right).body) {
        (BtreeBody::Page(rows), BtreeBody::Page(mut right)) => {
            let row = right.remove(0);
            right.iter().for_each(|(key, _)| remember(key));
            rows.append(&mut right);
            row
        }
        (BtreeBody::Inner(inner), BtreeBody::Inner(mut right)) => {
            inner.len += right.len - 1;
            let (_, first) = right.children.remove(0);
            right.children.iter().for_each(|(key, _)| remember(key));
            let last = inner.children.len() - 1;
            let row = join(&mut child_at(&mut inner.children, last).1, first, moved);
            inner.children.append(&mut right.children);
            row
        }
        (BtreeBody::Page(_) | BtreeBody::Inner(_), _) => unreachable!("siblings have equal levels"),
    }
}

fn remove_first_below<V: Clone>(node: &mut Arc<BtreeNode<V>>) -> Option<Row<V>> {
    match node.edit() {
        BtreeBody::Page(rows) => (!rows.is_empty()).then(|| rows.remove(0)),
        BtreeBody::Inner(InnerNode { len, children, .. }) => {
            *len -= 1;
            let (first, below) = child_at(children, 0);
            let row = remove_first_below(below);
            match below.first_key() {
                Some(key) => *first = key.clone(),
                None => drop(children.remove(0)),
            }
            row
        }
    }
}
