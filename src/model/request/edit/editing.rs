//! Changes the candidate of one session.

use super::changes::changes;
use crate::base::ids::Revision;
use crate::base::memory::growth;
use crate::base::steps::{Steps, Stopped};
use crate::datastore::candidate::Candidate;
use crate::datastore::edit::{Edit, EditOperation};
use crate::nacm::configuration::{has_rules, with_rules_of};
use crate::nacm::rights::Rights;
use crate::request::edit::path_edit::removes;
use crate::request::edit::path_edit::{PathEdit, combined};
use crate::request::error::RequestError;
use crate::request::instances::instance_steps;
use crate::request::instances::{content_at, part_of};
use crate::yang::error::DataError;
use crate::yang::path::InstancePath;
use crate::yang::path::Selector;
use crate::yang::schema::Schema;
use crate::yang::tree::Child;
use crate::yang::tree::{DiffBase, Tree};
use crate::yang::validate::check_values;
use std::collections::BTreeSet;

/// Returns whether an edit deletes a list without naming an entry.
pub fn clears_list(schema: &Schema, edit: &PathEdit) -> bool {
    let is_whole_list =
        schema.node(edit.target.node).list().is_some() && edit.target.selector == Selector::None;
    is_whole_list && edit.operation == EditOperation::Delete
}

/// Returns one edit with the effect of all `edits`. To delete a list means to delete its entries in
/// `visible`, so that hidden entries remain. A new entry gets the leafs that must equal its keys.
///
/// # Errors
/// An edit contradicts an earlier one.
pub fn edit_of(
    schema: &Schema,
    visible: &Tree,
    edits: Vec<PathEdit>,
) -> Result<Edit, RequestError> {
    let (mut single, mut only_merges) = (Vec::with_capacity(edits.len()), true);
    let mut filled = BTreeSet::new();
    for edit in edits {
        growth::take(edit.bytes())?;
        if edit.operation != EditOperation::Merge {
            (only_merges, filled) = (false, BTreeSet::new());
        }
        if !clears_list(schema, &edit) {
            let is_missing = |it: &PathEdit| {
                !only_merges
                    || content_at(schema, visible.root.as_ref(), &it.parent.0)
                        .is_none_or(|content| content.leaf(it.target.node).is_none())
            };
            let copies: Vec<_> = key_copies(schema, &edit)
                .into_iter()
                .filter(|it| is_missing(it) && filled.insert((it.parent.clone(), it.target.node)))
                .collect();
            // A value that the user has written replaces the copy, so that the commit reports a wrong one.
            let (before, after) = if edit.operation == EditOperation::Merge && edit.insert.is_none()
            {
                (copies, Vec::new())
            } else {
                (Vec::new(), copies)
            };
            single.extend(before.into_iter().chain([edit]).chain(after));
            continue;
        }
        let (parent, node) = (&edit.parent, edit.target.node);
        let list = content_at(schema, visible.root.as_ref(), &parent.0)
            .and_then(|it| part_of(schema, it, node, None));
        let paths =
            instance_steps(schema, node, list).map(|step| parent.child(node, step.selector));
        for removal in paths.filter_map(|path| PathEdit::at(path, EditOperation::Remove, None)) {
            growth::take(removal.bytes())?;
            single.push(removal);
        }
    }
    combined(schema, single)
}

/// Returns edits for the leafs to which the keys on the path of `edit` refer in their own entries, such as
/// `config/name` in OpenConfig.
fn key_copies(schema: &Schema, edit: &PathEdit) -> Vec<PathEdit> {
    let (way, mut copies) = (edit.parent.0.iter().chain([&edit.target]), Vec::new());
    for (depth, step) in (1..).zip(way.clone()).filter(|_| !removes(edit.operation)) {
        let Selector::Keys(values) = &step.selector else { continue };
        for (key, value) in schema.keys(step.node).iter().zip(values) {
            let Some(below) = schema.copy_of_key(*key) else { continue };
            let entry = InstancePath(way.clone().take(depth).cloned().collect());
            let path = below.into_iter().fold(entry, |path, id| path.child(id, Selector::None));
            copies.extend(PathEdit::at(
                path,
                EditOperation::Merge,
                Some(Child::Leaf(value.clone())),
            ));
        }
    }
    copies
}

/// Returns the candidate after `apply` has made an edit, if `rights` permit it. Constraints
/// wait for the commit.
///
/// # Errors
/// `steps` are used up.
pub fn edited(
    apply: impl FnOnce(&mut Candidate) -> Result<(), DataError>,
    candidate: &Candidate,
    edit: &Edit,
    rights: Option<&Rights>,
    steps: &Steps<'_>,
) -> Result<Result<Candidate, RequestError>, Stopped> {
    edit.charge_steps(steps)?;
    let (before, mut after) = (DiffBase::new(candidate.tree()), candidate.clone());
    if let Some(Err(denied)) = rights.map(|it| it.check_edit(&before, edit, steps)).transpose()? {
        return Ok(Err(denied.into()));
    }
    if let Err(error) = apply(&mut after) {
        return Ok(Err(error.into()));
    }
    let checked = rights.map(|it| it.check_change(&before, after.tree(), Some(edit), steps));
    Ok(checked.transpose()?.unwrap_or(Ok(())).map(|()| after).map_err(RequestError::from))
}

/// Returns a candidate with the same changes on a newer revision. Where both have set a value, that
/// of the candidate counts.
///
/// # Errors
/// A change cannot be made there.
pub fn updated(
    schema: &Schema,
    candidate: &Candidate,
    revision: Revision,
    running: &Tree,
) -> Result<Candidate, RequestError> {
    let mut updated = Candidate::new(revision, running);
    updated.restore(
        schema,
        &edit_between(schema, running, &candidate.with_needed_parents(schema, running))?,
    )?;
    let own = changes(schema, candidate.base(), candidate.tree())?;
    for edit in own.into_iter().flat_map(|change| change.edits(schema)) {
        // Others may have deleted the parent of a removed node, or the neighbour of a moved one.
        let may_fail = edit.operation == EditOperation::Remove || edit.insert.is_some();
        if let Err(error) = updated.edit(schema, &combined(schema, vec![edit])?)
            && !may_fail
        {
            return Err(error.into());
        }
    }

    // The changes lack the values that the candidate has set although its base had them.
    let wanted = candidate.with_written_values(schema, updated.tree());
    updated.restore(schema, &edit_between(schema, updated.tree(), &wanted)?)?;
    for path in candidate.written_values(schema) {
        updated.touch(path);
    }
    Ok(updated)
}

/// Returns the edit that gives `running` its earlier content again. Content from before access control
/// keeps the rules of `running`, so that it does not lock the administrators out.
///
/// # Errors
/// The earlier content does not fit the models any more.
pub fn edit_back(schema: &Schema, running: &Tree, earlier: Tree) -> Result<Edit, RequestError> {
    let valid = Some(running.root.as_ref());
    check_values(schema, earlier.root.as_ref(), valid, &Steps::only(u64::MAX)).unwrap_or(Ok(()))?;
    let earlier = if has_rules(schema, &earlier) {
        earlier
    } else {
        with_rules_of(schema, &earlier, running)
    };
    edit_between(schema, running, &earlier)
}

/// Returns the edit that turns `old` into `new`, and touches nothing else.
pub fn edit_between(schema: &Schema, old: &Tree, new: &Tree) -> Result<Edit, RequestError> {
    let edits = changes(schema, old, new)?.into_iter().flat_map(|change| change.edits(schema));
    combined(schema, edits)
}
