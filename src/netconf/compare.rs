//! The input and output of `<compare>` (RFC 9144).

use super::rpc::{RpcFault, RpcInput};
use crate::base::limits::LISTED_CHANGES_MAX;
use crate::document::patch::{PatchEdit, patch_edits, resource_path};
use crate::management::changes::changes;
use crate::management::compare::Compare;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::input::{OperationInput, required, unknown_element};
use crate::management::path_edit::key_of;
use crate::management::read::DataSource;
use crate::xml::Writer;
use crate::yang::origin::Provenance;
use crate::yang::path::InstancePath;
use crate::yang::schema::Schema;
use crate::yang::tree::Tree;
use std::sync::Arc;

pub(super) const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-nmda-compare";

impl RpcInput<'_, '_> {
    pub(super) fn compare(&mut self) -> Result<Compare, RpcFault> {
        let (mut source, mut target, mut filter, mut is_for_all, mut reports_origin) =
            (None, None, None, false, false);
        self.parameters("compare", NAMESPACE, &mut |input, name| {
            match name {
                "source" => source = Some(input.data_source(&["compare", name])?),
                "target" => target = Some(input.data_source(&["compare", name])?),
                "all" => is_for_all = input.empty(name).map(|()| true)?,
                "report-origin" => reports_origin = input.empty(name).map(|()| true)?,
                "subtree-filter" | "xpath-filter" => input.nmda_filter(name, &mut filter)?,
                _ => return Err(unknown_element(name).into()),
            }
            Ok(())
        })?;
        let sides = [required(source, "source")?, required(target, "target")?];
        Ok(Compare { sides, is_for_all, reports_origin, filter })
    }
}

/// Returns the content of the reply. `sides` are the data of the source and of the target.
///
/// # Errors
/// There are too many differences.
pub(crate) fn differences(
    schema: &Arc<Schema>,
    compare: &Compare,
    sides: &[(Tree, Provenance); 2],
) -> Result<Vec<u8>, RequestError> {
    let (mut out, [(source, _), (target, _)]) = (Vec::new(), sides);
    let mut writer = Writer::new(&mut out);
    if compare.filter.is_some() && source.root.is_empty() && target.root.is_empty() {
        writer.start("no-matches").default_namespace(NAMESPACE).end("no-matches");
        return Ok(out);
    }
    let edits = patch_edits(schema, changes(schema, source, target)).ok_or_else(|| {
        let message = format!(
            "there are more than {LISTED_CHANGES_MAX} differences: compare a part, with a filter"
        );
        RequestError::new(ErrorType::Application, ErrorTag::TooBig, message)
    })?;
    writer
        .start("differences")
        .default_namespace(NAMESPACE)
        .start("yang-patch")
        .leaf("patch-id", "compare");
    for (number, PatchEdit { operation, target, point, values }) in (1_usize..).zip(edits) {
        writer.start("edit").leaf("edit-id", &number.to_string()).leaf("operation", operation);
        writer.leaf("target", &resource_path(schema, &target));
        if let Some(point) = &point {
            writer.leaf("point", &resource_path(schema, point));
        }
        if operation == "move" {
            writer.leaf("where", if point.is_some() { "after" } else { "first" });
        }
        let named =
            ["source-value", "value"].into_iter().zip(values).zip(compare.sides.iter().zip(sides));
        for ((name, xml), (side, (_, provenance))) in named.rev() {
            let Some(mut xml) = xml else { continue };
            if compare.reports_origin && matches!(side, DataSource::Operational(_)) {
                add_origin(schema, &mut xml, &target, provenance);
            }
            writer.start(name).content().extend_from_slice(xml.as_bytes());
            writer.end(name);
        }
        writer.end("edit");
    }
    writer.end("yang-patch").end("differences");
    Ok(out)
}

/// Gives the attribute `origin` to the element of the instance at `path`, if it is configuration.
fn add_origin(schema: &Schema, xml: &mut String, path: &InstancePath, mut provenance: &Provenance) {
    let Some(node) = path.0.last().map(|step| schema.node(step.node)).filter(|node| node.config)
    else {
        return;
    };
    for step in &path.0 {
        let key = key_of(schema, step).filter(|_| schema.node(step.node).list().is_some());
        let Some(inner) = provenance.children.get(&(step.node, key)) else { break };
        provenance = inner;
    }
    // The element may declare the usual prefix `or` for its value.
    let attribute = format!(
        " xmlns:ietf-origin=\"urn:ietf:params:xml:ns:yang:ietf-origin\" ietf-origin:origin=\"ietf-origin:{}\"",
        provenance.origin.name()
    );
    xml.insert_str(1 + node.name.len(), &attribute);
}
