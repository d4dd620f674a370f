//! A change that is laid over running, whatever else changes there (PROTOCOL D8).

use super::Candidate;
use super::graft::{Blocked, graft};
use crate::base::ids::Revision;
use crate::datastore::edit::explicit_data::ExplicitData;
use crate::datastore::footprint::Footprint;
use crate::yang::schema::Schema;
use crate::yang::tree::{Tree, diff};

/// The difference between two trees. The data that are equal in both mean nothing.
#[derive(Debug, Clone)]
pub struct Overlay {
    before_after: [Tree; 2],
    footprint: Footprint,
}

impl Overlay {
    /// Returns the change from the first tree to the second.
    pub fn new(schema: &Schema, before_after: [Tree; 2]) -> Self {
        let footprint = Footprint::from_diff(
            schema,
            &before_after[0],
            &diff(&before_after[0], &before_after[1]),
        );
        Self { before_after, footprint }
    }

    pub fn before_after(&self) -> &[Tree; 2] {
        &self.before_after
    }

    /// Returns `view` with the changed data as they are after the change. Those inside of list entries
    /// that are gone are left out.
    pub fn applied(&self, schema: &Schema, view: Tree) -> Tree {
        self.copied(schema, &self.before_after[1], view).0
    }

    /// Returns `view` with the changed data as they were before the change.
    pub fn undone(&self, schema: &Schema, view: Tree) -> Tree {
        self.copied(schema, &self.before_after[0], view).0
    }

    /// Returns the change as a candidate, which conflicts with other changes of the same data. Returns
    /// `None` if a list entry around these data is gone.
    pub fn candidate(&self, schema: &Schema, view: &Tree) -> Option<Candidate> {
        let [(base, fits), (tree, _)] =
            self.before_after.each_ref().map(|side| self.copied(schema, side, view.clone()));
        // No revision has this number, so the candidate is always compared with running.
        let (revision, explicit) = (Revision(u64::MAX), ExplicitData::empty(view.seed));
        fits.then(|| Candidate::from_parts(revision, base, tree, self.footprint.clone(), explicit))
    }

    /// Also returns whether all data were copied.
    fn copied(&self, schema: &Schema, side: &Tree, mut view: Tree) -> (Tree, bool) {
        let mut is_whole = true;
        for root in self.footprint.roots() {
            let before = view.clone();
            if graft(schema, &mut view, side, &root) == Err(Blocked) {
                (view, is_whole) = (before, false);
            }
        }
        (view, is_whole)
    }
}
