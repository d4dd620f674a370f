//! The request `state`, with which an application pushes its state.

use super::key_path;
use super::loss::{StateLoss, device_marks};
use super::tree::StateTree;
use crate::app_protocol::edits::parse_edits;
use crate::app_protocol::message::{invalid, parameters};
use crate::app_protocol::offers::Offers;
use quorate_model::datastore::edit::EditOperation;
use quorate_model::request::edit::path_edit::{PathEdit, removes};
use quorate_model::request::error::RequestError;
use quorate_model::request::filter::demand::is_inside;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::build::{ParsedContent, rooted};
use quorate_model::yang::error::{DataError, DataErrorKind};
use quorate_model::yang::json::state_extras::StateExtras;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Child, Container, KeyPath, Seed, Tree};
use serde::Deserialize;
use serde_json::value::RawValue;

/// The state that an application has pushed on its present connection.
#[derive(Debug, Default)]
pub(crate) struct PushedTrees {
    pub(crate) local: StateTree,
    pub(crate) replicated: StateTree,
    /// True if a request has had an edit of `replicated`.
    pub(crate) replicates: bool,
    /// The paths with keys that a request has removed from `replicated`, which did not have them.
    pub(crate) missed: Vec<(InstancePath, KeyPath)>,
    /// The reason why a part of a request is left out.
    pub(crate) loss: Option<StateLoss>,
}

/// Returns the name of the member if a request `state` has only the parameter `adopt`.
pub(crate) fn member_to_adopt(params: &str) -> Option<String> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct AdoptParameters {
        adopt: String,
    }
    serde_json::from_str(params).ok().map(|AdoptParameters { adopt }| adopt)
}

/// Returns `trees` after the request `state` of an application with these offers. Invalid values
/// are left out.
///
/// # Errors
/// An edit has a wrong name or form, or is not possible. Then none of them has an effect.
pub(crate) fn pushed(
    schema: &Schema,
    seed: Seed,
    offers: &Offers,
    mut trees: PushedTrees,
    params: &str,
) -> Result<PushedTrees, RequestError> {
    #[derive(Deserialize)]
    struct StateParameters<'a> {
        #[serde(borrow)]
        edits: &'a RawValue,
        adopt: Option<String>,
    }
    let StateParameters { edits, adopt } = parameters(params)?;
    if adopt.is_some() {
        return Err(invalid("adopt and edits need separate requests"));
    }

    let mut dropped = StateExtras::default();
    for (edit, mut extras) in parse_edits(schema, seed, ParsedContent::State, edits.get())? {
        if let Some(own) = extras.dropped.take() {
            dropped.add_dropped(*own);
        }

        let path = edit.parent.child(edit.target.node, edit.target.selector.clone());
        let covers = |state: &KeyedPath| {
            is_inside(schema, edit.target.node, state.node) && state.keys.are_in(schema, &path)
        };
        if offers.states.iter().any(covers) {
            apply(schema, seed, &mut trees.local, edit, &extras)?;
        } else if offers.replicated_states.iter().any(covers) {
            let has_keys = path.0.iter().any(|step| step.selector != Selector::None);
            let keys = key_path(schema, &path);
            if has_keys && removes(edit.operation) && !has(&trees.replicated, &keys) {
                trees.missed.push((path, keys));
            }
            trees.replicates = true;
            apply(schema, seed, &mut trees.replicated, edit, &extras)?;
        } else if !is_lost_entry(schema, offers, &edit) {
            return Err(invalid("the path is not below the states of this application").at(path));
        }
    }

    trees.loss = StateLoss::from_extras(schema, &dropped);
    Ok(trees)
}

/// Returns whether this is what remains of an edit with an invalid key above the offered state: a
/// merge of nothing into that list.
fn is_lost_entry(schema: &Schema, offers: &Offers, edit: &PathEdit) -> bool {
    let mut offered = offers.states.iter().chain(&offers.replicated_states);
    edit.operation == EditOperation::Merge
        && edit.value.is_none()
        && schema.node(edit.target.node).list().is_some()
        && offered.any(|state| is_inside(schema, state.node, edit.target.node))
}

fn apply(
    schema: &Schema,
    seed: Seed,
    tree: &mut StateTree,
    PathEdit { parent, target, operation, value, .. }: PathEdit,
    extras: &StateExtras,
) -> Result<(), DataError> {
    let node = target.node;
    let path = parent.child(node, target.selector);
    let keys = key_path(schema, &path);
    if operation == EditOperation::Create && has(tree, &keys) {
        return Err(DataError::new(DataErrorKind::DataExists, "the node exists").at(path));
    }
    // The application does not know which of its values were left out.
    if operation == EditOperation::Delete && !has(tree, &keys) && !tree.has_invalid(&keys) {
        return Err(DataError::new(DataErrorKind::DataMissing, "the node does not exist").at(path));
    }

    if removes(operation) || operation == EditOperation::Replace {
        tree.remove(schema, &keys);
    }
    if extras.removes_lost_entry {
        tree.marks.remove(&keys);
    }
    for null in &extras.emptied {
        tree.remove(schema, &key_path(schema, null));
    }

    let data = match value {
        Some(value) => rooted(schema, seed, &parent.0, node, value),
        None if extras.has_invalid() => empty_instance(schema, seed, &parent.0),
        None => Container::default(),
    };
    tree.update(schema, &keys, data.as_ref(), &device_marks(schema, extras));
    Ok(())
}

fn has(tree: &StateTree, path: &KeyPath) -> bool {
    Tree { root: tree.root.clone(), ..Tree::default() }.has(path)
}

/// Returns a tree with the entries and the containers with `presence` on a path, and nothing in them.
fn empty_instance(schema: &Schema, seed: Seed, mut path: &[InstanceStep]) -> Container {
    while let Some((step, above)) = path.split_last() {
        if let Selector::Keys(values) = &step.selector
            && let Some((key, value)) = schema.keys(step.node).first().zip(values.first())
        {
            return rooted(schema, seed, path, *key, Child::Leaf(value.clone()));
        }
        if !schema.node(step.node).is_non_presence_container() {
            return rooted(schema, seed, above, step.node, Child::Container(Container::default()));
        }
        path = above;
    }
    Container::default()
}
