//! Merges two changes that were made at the same time.

use super::STEPS_PER_ROOT;
use super::graft::graft;
use crate::base::steps::{Steps, Stopped};
use crate::datastore::footprint::Footprint;
use crate::yang::schema::Schema;
use crate::yang::tree::{Tree, diff_within};

/// A tree, and the data that were touched to make it.
#[derive(Clone, Copy)]
pub struct ChangedTree<'a> {
    pub tree: &'a Tree,
    pub footprint: &'a Footprint,
}

/// Adds to `ours` the changes between `base` and `theirs`. `ours` was made from `base` too.
/// Returns `None` if both changes touched the same data.
///
/// The time depends on the size of the changes in `theirs`, not on that of the changes in `ours`.
///
/// # Errors
/// `steps` are used up.
pub fn merge(
    schema: &Schema,
    base: &Tree,
    ChangedTree { tree: ours, footprint }: ChangedTree<'_>,
    theirs: &Tree,
    steps: &Steps<'_>,
) -> Result<Option<Tree>, Stopped> {
    let changed = Footprint::from_diff(schema, base, &diff_within(base, theirs, steps)?);
    if !footprint.conflicts(&changed, 1).is_empty() {
        return Ok(None);
    }
    let mut merged = ours.clone();
    for root in changed.roots() {
        steps.take(STEPS_PER_ROOT)?;
        if graft(schema, &mut merged, theirs, &root).is_err() {
            return Ok(None);
        }
    }
    Ok(Some(merged))
}
