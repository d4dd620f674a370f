//! The candidate configuration (RFC 6241, 8.3): a revision of running and the edits on top of it.

pub(super) mod graft;
pub mod merge;
pub mod overlay;
#[cfg(test)]
pub(super) mod tests;

use self::graft::graft;
use super::apply::{Edited, apply_as_written, apply_edit};
use super::edit::Edit;
use super::edit::explicit_data::ExplicitData;
use super::footprint::{Footprint, instance_path};
use crate::base::ids::Revision;
use crate::base::limits::VALIDATION_ERRORS_MAX;
use crate::base::memory::growth::NoMemory;
use crate::base::steps::{Steps, Stopped};
use crate::yang::error::DataError;
use crate::yang::path::InstancePath;
use crate::yang::schema::Schema;
use crate::yang::tree::{KeyPath, Tree, diff, diff_within};
use crate::yang::validate::Index;

/// The number of computing steps to copy one root of a change into another tree, including new
/// versions of all nodes on the path.
pub(super) const STEPS_PER_ROOT: u64 = 64;

/// The bytes by which one byte of an edit can let a candidate grow.
const MEMORY_PER_EDITED_BYTE: usize = 32;

/// A candidate. Until it is edited, it shares the tree of running.
///
/// Invariant: outside the roots of `footprint`, `tree` equals `base`. `base` is the content of
/// running at `base_revision`.
#[derive(Debug, Clone)]
pub struct Candidate {
    pub(super) base_revision: Revision,
    base: Tree,
    tree: Tree,
    pub(super) footprint: Footprint,
    explicit: ExplicitData,
    /// The validation index after the last edit, so that the next one need not start from that of running.
    pub index: Option<Index>,
    /// At least the bytes that `tree` does not share with `base`. It saves measuring them for each edit.
    memory_bound: usize,
}

impl Default for Candidate {
    /// Returns a candidate without data and without edits.
    fn default() -> Self {
        Self::new(Revision(0), &Tree::default())
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Self) -> bool {
        (self.base_revision, &self.tree) == (other.base_revision, &other.tree)
    }
}

impl Candidate {
    /// Returns a candidate that equals `running`.
    pub fn new(revision: Revision, running: &Tree) -> Self {
        Self {
            base_revision: revision,
            base: running.clone(),
            tree: running.clone(),
            footprint: Footprint::default(),
            explicit: ExplicitData::empty(running.seed),
            index: None,
            memory_bound: 0,
        }
    }

    /// Returns the candidate of another member, from its base, its content, its footprint and its
    /// explicit data.
    pub fn from_parts(
        base_revision: Revision,
        base: Tree,
        tree: Tree,
        footprint: Footprint,
        explicit: ExplicitData,
    ) -> Self {
        Self {
            base_revision,
            base,
            tree,
            footprint,
            explicit,
            index: None,
            memory_bound: usize::MAX,
        }
    }

    /// Returns the revision of running that the candidate is based on.
    pub fn base_revision(&self) -> Revision {
        self.base_revision
    }

    /// Returns the content of running at `base_revision`.
    pub fn base(&self) -> &Tree {
        &self.base
    }

    /// Returns the footprint of the edits since `base_revision`.
    pub fn footprint(&self) -> &Footprint {
        &self.footprint
    }

    /// Returns the content of the candidate: its base with its edits.
    pub fn tree(&self) -> &Tree {
        &self.tree
    }

    /// Returns the data that its edits contained.
    pub fn explicit(&self) -> &ExplicitData {
        &self.explicit
    }

    /// Returns whether the candidate differs from its base. In this case, it cannot be locked (RFC
    /// 6241, 7.5).
    pub fn is_modified(&self) -> bool {
        !self.footprint.is_empty() && self.tree != self.base
    }

    /// Applies an edit. After an error, the candidate is unchanged.
    pub fn edit(&mut self, schema: &Schema, edit: &Edit) -> Result<(), DataError> {
        let edited = apply_edit(schema, &self.tree, edit)?;
        Ok(self.take(schema, edit, edited)?)
    }

    /// Applies an edit with values that were stored before, so that they keep their spelling.
    pub fn restore(&mut self, schema: &Schema, edit: &Edit) -> Result<(), DataError> {
        let edited = apply_as_written(schema, &self.tree, edit)?;
        Ok(self.take(schema, edit, edited)?)
    }

    fn take(&mut self, schema: &Schema, edit: &Edit, edited: Edited) -> Result<(), NoMemory> {
        let mut explicit = self.explicit.clone();
        explicit.add(schema, edit)?;

        // Even a small node can copy the pages on its path.
        let growth = edit.bytes().saturating_mul(MEMORY_PER_EDITED_BYTE);
        self.memory_bound = self.memory_bound.saturating_add(growth);
        self.tree = edited.tree;
        self.footprint.union(&edited.footprint);
        self.explicit = explicit;
        Ok(())
    }

    /// Reverts the edited nodes that `pruned_tree` lacks because their `when` has become false (RFC
    /// 7950, 8.3.2). The data of the base stay, so that a later edit can make their `when` true again.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn revert_false_whens(
        &mut self,
        schema: &Schema,
        pruned_tree: &Tree,
        steps: &Steps<'_>,
    ) -> Result<(), Stopped> {
        let difference = diff_within(&self.tree, pruned_tree, steps)?;
        let nothing = Tree::empty(self.tree.seed);

        for root in Footprint::from_diff(schema, &self.tree, &difference).roots() {
            steps.take(STEPS_PER_ROOT)?;
            if !self.explicit.has(&root) {
                continue;
            }

            // Edits that have replaced everything have left nothing of the base.
            let source =
                if let ExplicitData::Everything = self.explicit { &nothing } else { &self.base };
            for part in self.footprint.parts_of(&root) {
                steps.take(STEPS_PER_ROOT)?;
                // Without its parent, the part stays deleted.
                graft(schema, &mut self.tree, source, &part).ok();
            }
            if let ExplicitData::Nodes(explicit) = &mut self.explicit {
                graft(schema, explicit, &nothing, &root).ok();
            }
        }
        Ok(())
    }

    /// Records that a change of so many bytes has made this candidate from `earlier`.
    pub fn record_growth(&mut self, earlier: &Self, bytes: usize) {
        self.memory_bound =
            earlier.memory_bound.saturating_add(bytes.saturating_mul(MEMORY_PER_EDITED_BYTE));
    }

    /// Returns whether the changes take more than so many bytes of memory.
    pub fn changes_exceed(&self, bytes_max: usize) -> bool {
        self.memory_bound > bytes_max
            && self.tree.bytes_not_shared_with(&self.base, bytes_max) > bytes_max
    }

    /// Returns whether the explicit data take more than so many bytes of memory.
    pub fn explicit_exceeds(&self, bytes_max: usize) -> bool {
        let ExplicitData::Nodes(explicit) = &self.explicit else { return false };
        self.memory_bound > bytes_max
            && explicit.bytes_not_shared_with(&Tree::default(), bytes_max) > bytes_max
    }

    /// Checks that the changes take no more memory than running may take, or takes already.
    ///
    /// # Errors
    /// They take more, and have grown since `earlier`.
    pub fn check_memory(
        &mut self,
        earlier: &Self,
        running_bytes_max: usize,
    ) -> Result<(), DataError> {
        if self.memory_bound > running_bytes_max {
            self.memory_bound = self.tree.bytes_not_shared_with(&self.base, usize::MAX);
        }

        let fits = self.memory_bound <= running_bytes_max
            || self.memory_bound <= earlier.tree.bytes_not_shared_with(&earlier.base, usize::MAX)
            || self.memory_bound <= self.base.bytes_not_shared_with(&Tree::default(), usize::MAX);
        if fits {
            return Ok(());
        }

        let mib = running_bytes_max >> 20;
        let message = format!(
            "the candidate would exceed the {mib} MiB of memory for running: raise memory-mib"
        );
        Err(DataError { message, ..NoMemory.into() })
    }

    /// Resets the candidate to `running`: for discard-changes, after a commit, and for a
    /// copy-config from running.
    pub fn discard(&mut self, revision: Revision, running: &Tree) {
        *self = Self::new(revision, running);
    }

    /// Resets the tree to the base if the edits have no net effect. The commit needs the same
    /// digests, so they cost nothing extra.
    pub fn drop_noop_edits(&mut self, schema: &Schema) {
        if !self.footprint.is_empty() && self.tree.digest(schema) == self.base.digest(schema) {
            let footprint = std::mem::take(&mut self.footprint);
            *self = Self { footprint, ..Self::new(self.base_revision, &self.base) };
        }
    }

    /// Returns whether it is known to equal its base. The data in its footprint still count as
    /// written.
    pub fn equals_base(&self) -> bool {
        self.tree.root.same(&self.base.root)
    }

    /// Returns the same edits between other trees. `convert` must change only data outside the footprint.
    pub fn converted(&self, convert: impl Fn(&Tree) -> Tree) -> Self {
        let base = convert(&self.base);
        let tree = if self.equals_base() { base.clone() } else { convert(&self.tree) };
        Self { base, tree, ..self.clone() }
    }

    /// Counts a subtree as written, so that the commit conflicts with changes of others in it.
    pub fn touch(&mut self, path: KeyPath) {
        self.footprint.add(path.0);
    }

    /// Returns the tree to validate and commit: `head` with the changes of the candidate.
    ///
    /// Constraints between different paths are checked later, when the result is validated.
    ///
    /// # Errors
    /// Running has changed since `base_revision`, and has other values where the candidate touches
    /// the same data. The error has the paths of the conflicts, at most `VALIDATION_ERRORS_MAX`.
    pub fn rebase(
        &self,
        schema: &Schema,
        head_revision: Revision,
        head: &Tree,
    ) -> Result<Tree, Vec<InstancePath>> {
        // This number of steps is never used up.
        let rebased = self.rebase_within(schema, head_revision, head, &Steps::only(u64::MAX));
        rebased.unwrap_or_else(|Stopped| Err(Vec::new()))
    }

    /// Rebases the candidate like `rebase`, with a limited number of steps.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn rebase_within(
        &self,
        schema: &Schema,
        head_revision: Revision,
        head: &Tree,
        steps: &Steps<'_>,
    ) -> Result<Result<Tree, Vec<InstancePath>>, Stopped> {
        if head_revision == self.base_revision {
            return Ok(Ok(self.tree.clone()));
        }
        let difference = diff_within(&self.base, head, steps)?;
        let theirs = Footprint::from_diff(schema, &self.base, &difference);
        let differs = |path: &KeyPath| {
            steps.take(STEPS_PER_ROOT)?;
            let mut with_ours = head.clone();
            Ok(graft(schema, &mut with_ours, &self.tree, path).is_err()
                || !diff_within(head, &with_ours, steps)?.is_empty())
        };
        let conflicts = self.footprint.conflicts_where(&theirs, VALIDATION_ERRORS_MAX, differs)?;
        if !conflicts.is_empty() {
            return Ok(Err(self.instance_paths(schema, &conflicts, head)));
        }
        let mut rebased = head.clone();
        let mut blocked = Vec::new();
        for root in self.footprint.roots() {
            steps.take(STEPS_PER_ROOT)?;
            if graft(schema, &mut rebased, &self.tree, &root).is_err() {
                blocked.push(root);
            }
        }
        Ok(if blocked.is_empty() {
            Ok(rebased)
        } else {
            Err(self.instance_paths(schema, &blocked, head))
        })
    }

    /// Returns the candidate with the same changes on a newer revision.
    ///
    /// # Errors
    /// As `rebase`.
    pub fn moved_to(
        &self,
        schema: &Schema,
        revision: Revision,
        head: &Tree,
    ) -> Result<Self, Vec<InstancePath>> {
        let tree = self.rebase(schema, revision, head)?;
        Ok(Self::from_parts(
            revision,
            head.clone(),
            tree,
            self.footprint.clone(),
            self.explicit.clone(),
        ))
    }

    /// Returns the candidate on a newer revision, without the changes that conflict with those of others.
    pub fn yielding_to(&self, schema: &Schema, revision: Revision, head: &Tree) -> Self {
        let [ours, theirs] = self.own_and_other_changes(schema, head);
        let mut result = Self { explicit: self.explicit.clone(), ..Self::new(revision, head) };
        for root in ours.roots().filter(|root| !theirs.overlaps(root)) {
            let mut tree = result.tree.clone();
            if graft(schema, &mut tree, &self.tree, &root).is_ok() {
                result.tree = tree;
                result.footprint.add(root.0);
            }
        }
        result
    }

    /// Returns `head` with the entries and containers that others have deleted, and in which the candidate has changes.
    pub(crate) fn with_needed_parents(&self, schema: &Schema, head: &Tree) -> Tree {
        let ([ours, theirs], mut restored) =
            (self.own_and_other_changes(schema, head), head.clone());
        let is_needed = |root: &KeyPath| {
            !head.has(root) && self.tree.content_at(&root.0).is_some() && ours.overlaps(root)
        };
        for root in theirs.roots().filter(is_needed) {
            // Without the parent, the edits of the candidate create what they can.
            graft(schema, &mut restored, &self.base, &root).ok();
        }
        restored
    }

    /// Returns `tree` with the values that the edits have set one by one, as far as their parents
    /// exist in it.
    pub(crate) fn with_written_values(&self, schema: &Schema, tree: &Tree) -> Tree {
        let mut result = tree.clone();
        for path in self.written_values(schema) {
            // A failed graft changes nothing.
            graft(schema, &mut result, &self.tree, &path).ok();
        }
        result
    }

    /// Returns the leafs and leaf-list entries that the edits have set, with or without a change.
    pub(crate) fn written_values(&self, schema: &Schema) -> impl Iterator<Item = KeyPath> {
        let is_value = move |path: &KeyPath| {
            let Some((id, key)) = path.0.last() else { return false };
            let node = schema.node(*id);
            node.type_id().is_some() && node.elements().is_some() == key.is_some()
        };
        self.footprint.roots().filter(move |path| is_value(path) && self.tree.has(path))
    }

    /// Returns the nodes that the edits have deleted, whether they existed or not.
    pub(crate) fn deletions(&self) -> impl Iterator<Item = KeyPath> {
        self.footprint.roots().filter(|path| !self.tree.has(path))
    }

    /// Deletes these nodes, as an edit would.
    pub(crate) fn delete(&mut self, schema: &Schema, paths: impl Iterator<Item = KeyPath>) {
        let nothing = Tree::empty(self.tree.seed);
        for path in paths {
            // A graft that only deletes needs no parent, so it cannot fail.
            graft(schema, &mut self.tree, &nothing, &path).ok();
            self.footprint.add(path.0);
        }
    }

    /// Returns what the candidate has changed or set, and what others have changed in `head`.
    fn own_and_other_changes(&self, schema: &Schema, head: &Tree) -> [Footprint; 2] {
        let [mut ours, theirs] = [&self.tree, head]
            .map(|tree| Footprint::from_diff(schema, &self.base, &diff(&self.base, tree)));

        for path in self.written_values(schema) {
            ours.add(path.0);
        }
        [ours, theirs]
    }

    fn instance_paths(&self, schema: &Schema, paths: &[KeyPath], head: &Tree) -> Vec<InstancePath> {
        let trees = [&self.tree, head, &self.base];
        paths.iter().map(|path| instance_path(schema, path, &trees)).collect()
    }
}
