//! Decides what a replacement may delete if it, or its user, does not see all data.
//!
//! Data that the user cannot read stay. Data that a partial export lacks are deleted only if its
//! exporter would have seen them.

#[cfg(test)]
mod tests;

use crate::limits::EXPORTER_CLASSES_MAX;
use quorate_model::base::identity::Identity;
use quorate_model::base::memory::growth::{self, NoMemory};
use quorate_model::base::steps::Stopped;
use quorate_model::datastore::apply::{apply_as_written, tree_of};
use quorate_model::datastore::edit::hidden_removals::{SplitEdit, split_hidden_removals};
use quorate_model::datastore::edit::{DefaultOperation, Edit, EditOperation};
use quorate_model::nacm::configuration::{Nacm, has_rules};
use quorate_model::nacm::readable::Readable;
use quorate_model::nacm::rights::{Rights, UserClass};
use quorate_model::request::edit::changes::{ChangeKind, TreeChange, changes};
use quorate_model::request::edit::editing::edit_between;
use quorate_model::request::edit::path_edit::in_sequence;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::export_mark::PartialMark;
use quorate_model::request::instances::instance_steps;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{KeyPath, Tree};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The inputs for the decision about one replacement.
pub(crate) struct Restore {
    pub(crate) schema: Arc<Schema>,
    pub(crate) user: Arc<str>,
    /// True if no rule hides data from the user.
    pub(crate) reads_everything: bool,
    /// Running, for its access rules.
    pub(crate) running: Tree,
    /// The part of the target that the user may read.
    pub(crate) readable: Tree,
    /// The top-level nodes that are emptied before the edit.
    pub(crate) cleared: Vec<NodeId>,
    pub(crate) partial: Option<PartialMark>,
}

/// Returns whether an edit deletes what it lacks, in the datastore or in a top-level node.
pub(crate) fn replaces(edit: &Edit) -> bool {
    edit.default_operation == DefaultOperation::Replace
        || edit.nodes.iter().any(|top| top.operation == EditOperation::Replace)
}

/// Returns the subtrees that an edit can change.
pub(crate) fn affected_tops(edit: &Edit) -> Vec<KeyPath> {
    if edit.default_operation == DefaultOperation::Replace {
        return vec![KeyPath::default()];
    }

    let tops: BTreeSet<_> = edit.nodes.iter().map(|top| top.node).collect();
    tops.into_iter().map(|top| KeyPath(vec![(top, None)])).collect()
}

impl Restore {
    /// Returns an edit that has the effect of `edit` on the readable data, and touches only those others
    /// that it names.
    ///
    /// # Errors
    /// The edit is a partial export, and would delete data that its exporter may not have seen.
    pub(crate) fn narrowed(&self, edit: &Edit) -> Result<Edit, RequestError> {
        let mut start = self.readable.clone();
        for top in &self.cleared {
            start.root.remove(*top);
        }
        let SplitEdit { rest, removals } =
            split_hidden_removals(&self.schema, edit, &self.readable);
        let seen = Edit { nodes: rest, default_operation: edit.default_operation };
        let wanted = apply_as_written(&self.schema, &start, &seen)?.tree;

        self.check_deletions(&seen, &wanted)?;
        let mut narrowed = edit_between(&self.schema, &self.readable, &wanted)?;
        if !removals.is_empty() {
            let all = narrowed.nodes.into_iter().chain(removals);
            narrowed.nodes = in_sequence(&self.schema, all, EditOperation::Merge)?;
        }
        Ok(narrowed)
    }

    /// Checks that `wanted` lacks no readable data that may have been hidden from this export.
    pub(crate) fn check_deletions(&self, export: &Edit, wanted: &Tree) -> Result<(), RequestError> {
        if let Some(mark) = &self.partial
            && let Some(path) = self.doubtful_deletion(mark, export, wanted)?
        {
            let message = "this export is partial, so it would delete data that its user may not \
                           have seen: merge it instead, or use the export of a user who may read all";
            let error =
                RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message);
            return Err(error.tagged("quorate:partial-export").at(path));
        }
        Ok(())
    }

    /// Returns a deleted node that the export may lack only because it was hidden.
    fn doubtful_deletion(
        &self,
        mark: &PartialMark,
        edit: &Edit,
        wanted: &Tree,
    ) -> Result<Option<InstancePath>, NoMemory> {
        let deleted = deleted_paths(&self.schema, &self.readable, wanted)?;
        if deleted.is_empty() || self.reads_everything {
            return Ok(deleted.into_iter().next());
        }

        // An own export that lacks the rules is from a time when its user had fewer rights.
        let deletes_rules =
            has_rules(&self.schema, &self.readable) && !has_rules(&self.schema, wanted);
        if mark.user.as_deref() == Some(&self.user) && !deletes_rules {
            return Ok(None);
        }

        let export = tree_of(&self.schema, wanted.seed, edit).unwrap_or_default();
        let hidden =
            self.hidden_from_exporter(mark, &export, &deleted).map_err(|Stopped| NoMemory)?;
        Ok(hidden.or(deleted.first().filter(|_| deletes_rules)).cloned())
    }

    /// Returns one of `paths` that is hidden from some user who may read all that is in `export`.
    fn hidden_from_exporter<'a>(
        &self,
        mark: &PartialMark,
        export: &Tree,
        paths: &'a [InstancePath],
    ) -> Result<Option<&'a InstancePath>, Stopped> {
        let steps = growth::steps();

        // The export may be from another device, so the defaults of RFC 8341 count as well.
        for rules in [&self.running, &Tree::default()] {
            let Some(nacm) = Nacm::from_tree(&self.schema, rules) else { continue };

            for identity in possible_exporters(nacm, mark)? {
                let rights = Rights::new(&self.schema, nacm, &identity, &steps)?;
                let is_hidden = |path: &&InstancePath| rights.readable_steps(path) != path.0.len();
                let Some(hidden) = paths.iter().find(is_hidden) else { continue };

                if Readable::new(&rights, export, None, &steps)?.tree == *export {
                    return Ok(Some(hidden));
                }
            }
        }
        Ok(None)
    }
}

/// Returns one user of each class that the rules distinguish. Transports can add any groups to a
/// user, so it tries each group and each pair.
fn possible_exporters(nacm: Nacm<'_>, mark: &PartialMark) -> Result<Vec<Identity>, Stopped> {
    let named = Identity::for_user(mark.user.as_deref().unwrap_or_default());
    let in_groups = |groups: &[&str]| Identity {
        groups: groups.iter().copied().map(Into::into).collect(),
        ..named.clone()
    };

    let groups = nacm.groups_with_rules();
    let singles = groups.iter().map(|group| in_groups(&[group]));
    let listed = nacm.listed_users().into_iter().map(Identity::for_user);
    let pairs = groups.iter().flat_map(|one| groups.iter().map(move |other| [*one, *other]));
    let pairs = pairs.take(EXPORTER_CLASSES_MAX).map(|pair| in_groups(&pair));

    let mut classes = Vec::new();
    let mut exporters = Vec::new();
    for identity in [named.clone()].into_iter().chain(singles).chain(listed).chain(pairs) {
        let class = UserClass::for_user(nacm, &identity, &growth::steps())?;
        if !classes.contains(&class) {
            classes.push(class);
            exporters.push(identity);
        }
        if exporters.len() == EXPORTER_CLASSES_MAX {
            break;
        }
    }
    Ok(exporters)
}

/// Returns the outermost nodes that only `old` has.
fn deleted_paths(schema: &Schema, old: &Tree, new: &Tree) -> Result<Vec<InstancePath>, NoMemory> {
    let mut paths = Vec::new();
    for TreeChange { parent, node, kind } in changes(schema, old, new)? {
        let ChangeKind::Data { old, new: None } = kind else { continue };

        for step in instance_steps(schema, node, old) {
            let path = parent.child(node, step.selector);
            growth::take(2 * size_of_val(path.0.as_slice()))?;
            paths.push(path);
        }
    }
    Ok(paths)
}
