//! Computes the differences of a change only once, although access control, the validation and the log
//! entry all need them.

use crate::base::steps::{Steps, Stopped};
use crate::yang::tree::{Diff, Tree, diff_within};
use std::cell::Cell;
use std::ops::Deref;
use std::rc::Rc;

/// The tree before a change. It remembers its differences from the tree that was last compared with it.
pub struct DiffBase<'a> {
    tree: &'a Tree,
    last: Cell<Option<KnownDiff>>,
}

struct KnownDiff {
    after: Tree,
    diff: Rc<Diff>,
}

impl<'a> DiffBase<'a> {
    pub fn new(tree: &'a Tree) -> Self {
        Self { tree, last: Cell::new(None) }
    }

    /// Returns the changes that turn this tree into `after`.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn diff_to(&self, after: &Tree, steps: &Steps<'_>) -> Result<Rc<Diff>, Stopped> {
        let diff = match self.last.take().filter(|known| known.after.root.same(&after.root)) {
            Some(known) => known.diff,
            None => Rc::new(diff_within(self.tree, after, steps)?),
        };
        self.last.set(Some(KnownDiff { after: after.clone(), diff: Rc::clone(&diff) }));
        Ok(diff)
    }
}

impl Deref for DiffBase<'_> {
    type Target = Tree;

    fn deref(&self) -> &Tree {
        self.tree
    }
}

#[cfg(test)]
mod tests {
    use super::{DiffBase, Steps, Tree};
    use crate::yang::schema::NodeId;
    use crate::yang::tree::{Child, Seed};

    #[test]
    fn only_the_same_tree_gets_the_last_diff_again() {
        let (empty, no_steps, any_steps) =
            (Tree::empty(Seed(1)), Steps::only(0), Steps::only(u64::MAX));
        let (before, mut after) = (DiffBase::new(&empty), empty.clone());
        for (node, changes) in [(1, 1), (2, 2)] {
            after.root.set(NodeId(node), Child::Leaf("x".into()));
            assert!(before.diff_to(&after, &no_steps).is_err());
            assert_eq!(before.diff_to(&after, &any_steps).unwrap().changes.len(), changes);
            assert_eq!(before.diff_to(&after, &no_steps).unwrap().changes.len(), changes);
        }
    }
}
