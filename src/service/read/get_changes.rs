//! The input and output of the operation `get-changes`, which shows what `show history REVISION` shows.

use crate::base::limits::LISTED_CHANGES_MAX;
use crate::document::patch::{PatchEdit, patch_edits};
use crate::management::access::operation_node;
use crate::management::call::Call;
use crate::management::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::management::operational::cluster;
use crate::service::read::history::OwnedChanges;
use crate::yang::build::{ParsedNode, rooted};
use crate::yang::path_text;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, Container, Seed};
use std::sync::Arc;

/// The name of the operation in the module `quorate-cluster`.
pub(crate) const NAME: &str = "get-changes";

/// Returns whether a call is this operation.
pub(crate) fn is_called(schema: &Schema, call: &Call) -> bool {
    operation_node(schema, cluster::MODULE, NAME) == Some(call.operation)
}

/// Returns the only parameter, or the error in the input.
pub(crate) fn revision(call: &Call) -> Result<u64, RequestError> {
    let input = call.input.as_ref().map_err(|error| RequestError::clone(error))?;
    input.leafs_alone().and_then(|mut leafs| leafs.next()?.1.parse().ok()).ok_or_else(|| {
        RequestError::new(ErrorType::Protocol, ErrorTag::MissingElement, "revision is missing")
            .with(ErrorInfo::BadElement("revision".to_owned()))
    })
}

/// Returns the output with these changes, or an error if they are too many.
pub(crate) fn output(
    schema: &Arc<Schema>,
    operation: NodeId,
    parts: Vec<OwnedChanges>,
) -> Result<Container, RequestError> {
    let (&[list], seed) = (schema.output(operation), Seed::default()) else {
        return Err(RequestError::not_supported("the output of get-changes is not as expected"));
    };
    let too_many = || {
        let message = format!(
            "there are more than {LISTED_CHANGES_MAX} changes: use `show history REVISION` on the command line"
        );
        RequestError::new(ErrorType::Application, ErrorTag::TooBig, message)
    };
    let mut edits = Vec::new();
    for OwnedChanges { member, changes } in parts {
        let own = patch_edits(schema, changes).ok_or_else(too_many)?;
        edits.extend(own.into_iter().map(|edit| (member.clone(), edit)));
        if edits.len() > LISTED_CHANGES_MAX {
            return Err(too_many());
        }
    }

    let mut rows = ParsedNode::default();
    for (member, PatchEdit { operation, target, point, values }) in edits {
        let path = |path| Child::Leaf(path_text::print(schema, &path).into());
        let [before, after] = values.map(|xml| xml.map(|xml| Child::Any(xml.into())));
        let children = [
            ("operation", Some(Child::Leaf(operation.into()))),
            ("target", Some(path(target))),
            ("point", point.map(path)),
            ("before", before),
            ("after", after),
            ("member", member.map(|name| Child::Leaf(name.as_str().into()))),
        ];
        let mut row = Container::default();
        for (name, child) in children {
            if let Some((node, child)) = schema.child(Some(list), None, name).found().zip(child) {
                row.set(node, child);
            }
        }
        rows.push(schema, list, row)?;
    }
    let rows = rows.finish(schema, seed, list)?;
    Ok(rows.map(|rows| rooted(schema, seed, &[], list, rows)).unwrap_or_default())
}
