//! The input and output of the operation `get-changes`, which shows what `show history REVISION` shows.

use crate::base::limits::LISTED_CHANGES_MAX;
use crate::management::access::operation_node;
use crate::management::call::Call;
use crate::management::changes::{ChangeKind, TreeChange};
use crate::management::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use crate::management::instances::instance_steps;
use crate::management::instances::{begins_module, part_of};
use crate::management::operational::cluster;
use crate::management::path_edit::key_of;
use crate::xml::writer::push_text;
use crate::yang::build::{ParsedNode, rooted};
use crate::yang::path_text;
use crate::yang::print::print_all;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, Container, Seed, Tree};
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
    changes: Vec<TreeChange>,
) -> Result<Container, RequestError> {
    let (&[list], seed) = (schema.output(operation), Seed::default()) else {
        return Err(RequestError::not_supported("the output of get-changes is not as expected"));
    };
    let mut rows = ParsedNode::default();
    let mut add = |operation: &str, children: &[(&str, Option<Child>)]| {
        if rows.entries() == LISTED_CHANGES_MAX {
            let message = format!(
                "there are more than {LISTED_CHANGES_MAX} changes: use `show history REVISION` on the command line"
            );
            return Err(RequestError::new(ErrorType::Application, ErrorTag::TooBig, message));
        }
        let mut row = Container::default();
        for (name, child) in
            children.iter().chain(&[("operation", Some(Child::Leaf(operation.into())))])
        {
            if let Some((node, child)) =
                schema.child(Some(list), None, name).found().zip(child.clone())
            {
                row.set(node, child);
            }
        }
        Ok(rows.push(schema, list, row)?)
    };
    for TreeChange { parent, node, kind } in changes {
        let path = |selector| {
            Some(Child::Leaf(path_text::print(schema, &parent.child(node, selector)).into()))
        };
        let (old, new) = match kind {
            ChangeKind::Data { old, new } => (old, new),
            ChangeKind::Moved { entry, after } => {
                add("move", &[("target", path(entry)), ("point", after.and_then(path))])?;
                continue;
            }
        };
        let operation =
            new.as_ref().map_or("delete", |_| old.as_ref().map_or("create", |_| "replace"));
        let alone = |data| rooted(schema, seed, &[], node, data);
        let both = [old.clone().map(alone), new.clone().map(alone)];
        for step in instance_steps(schema, node, new.or(old)) {
            let [before, after] = both.each_ref().map(|data| {
                let root =
                    alone(part_of(schema, data.as_ref()?, node, key_of(schema, &step).as_ref())?);
                Some(Child::Any(element(schema, node, &Tree { root, seed }).into()))
            });
            add(
                operation,
                &[("target", path(step.selector)), ("before", before), ("after", after)],
            )?;
        }
    }
    let rows = rows.finish(schema, seed, list)?;
    Ok(rows.map(|rows| rooted(schema, seed, &[], list, rows)).unwrap_or_default())
}

/// Returns the only instance in `tree` as XML. The printer omits a namespace that the parent has.
fn element(schema: &Arc<Schema>, node: NodeId, tree: &Tree) -> String {
    let mut xml = print_all(schema, tree);
    if !begins_module(schema, node) {
        let (mut declaration, at) = (b" xmlns=\"".to_vec(), 1 + schema.node(node).name.len());
        push_text(&mut declaration, &schema.module_of(node).namespace);
        declaration.push(b'"');
        xml.splice(at..at, declaration);
    }
    String::from_utf8_lossy(&xml).into_owned()
}
