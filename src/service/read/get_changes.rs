//! The input and output of the operation `get-changes`, which shows what `show history REVISION`
//! shows.

use crate::service::read::history::OwnedChanges;
use quorate_model::base::limits::LISTED_CHANGES_MAX;
use quorate_model::document::patch::{PatchEdit, patch_edits};
use quorate_model::request::access::operation_node;
use quorate_model::request::call::Call;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::state::operational::cluster;
use quorate_model::yang::build::{ParsedNode, rooted};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, Container, Seed};
use smol_str::SmolStr;
use std::sync::Arc;

/// The name of the operation in the module `quorate-cluster`.
pub(crate) const NAME: &str = "get-changes";

/// Returns whether a call is this operation.
pub(crate) fn is_called(schema: &Schema, call: &Call) -> bool {
    operation_node(schema, cluster::MODULE, NAME) == Some(call.operation)
}

/// Returns the only parameter, or the error in the input.
pub(super) fn revision(call: &Call) -> Result<u64, RequestError> {
    let input = call.input.as_ref().map_err(|error| RequestError::clone(error))?;
    if let Some(mut leafs) = input.as_ref().leafs_alone()
        && let Some((_, text)) = leafs.next()
        && let Ok(revision) = text.parse()
    {
        return Ok(revision);
    }

    Err(RequestError::new(ErrorType::Protocol, ErrorTag::MissingElement, "revision is missing")
        .with(ErrorInfo::BadElement("revision".to_owned())))
}

/// Returns the output with these changes, or an error if they are too many.
pub(super) fn output(
    schema: &Arc<Schema>,
    operation: NodeId,
    parts: Vec<OwnedChanges>,
) -> Result<Container, RequestError> {
    let &[list] = schema.output(operation) else {
        return Err(RequestError::not_supported("the output of get-changes is not as expected"));
    };

    let mut edits = Vec::new();
    for OwnedChanges { member, changes } in parts {
        let own = patch_edits(schema, changes).ok_or_else(too_many_changes)?;
        edits.extend(own.into_iter().map(|edit| (member.clone(), edit)));
        if edits.len() > LISTED_CHANGES_MAX {
            return Err(too_many_changes());
        }
    }

    let mut entries = ParsedNode::default();
    for (member, edit) in edits {
        entries.push(schema, Seed::default(), list, list_entry(schema, list, member, edit))?;
    }

    let seed = Seed::default();
    match entries.finish(schema, seed, list)? {
        Some(entries) => Ok(rooted(schema, seed, &[], list, entries)),
        None => Ok(Container::default()),
    }
}

/// Returns the entry of `list` for one change.
fn list_entry(
    schema: &Schema,
    list: NodeId,
    member: Option<SmolStr>,
    edit: PatchEdit,
) -> Container {
    let PatchEdit { operation, target, point, values: [before, after] } = edit;
    let path_leaf = |path: InstancePath| Child::Leaf(path_text::print(schema, &path).into());
    let children = [
        ("operation", Some(Child::Leaf(operation.into()))),
        ("target", Some(path_leaf(target))),
        ("point", point.map(path_leaf)),
        ("before", before.map(|xml| Child::Any(xml.into()))),
        ("after", after.map(|xml| Child::Any(xml.into()))),
        ("member", member.map(|name| Child::Leaf(name.as_str().into()))),
    ];

    let mut entry = Container::default();
    for (name, child) in children {
        if let Some(node) = schema.child(Some(list), None, name).found()
            && let Some(child) = child
        {
            entry.set(node, child);
        }
    }
    entry
}

fn too_many_changes() -> RequestError {
    let message = format!(
        "there are more than {LISTED_CHANGES_MAX} changes: use `show history REVISION` on the \
         command line"
    );
    RequestError::new(ErrorType::Application, ErrorTag::TooBig, message)
}
