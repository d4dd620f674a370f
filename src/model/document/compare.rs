//! The output of `compare` in XML (RFC 9144).

use super::patch::{PatchEdit, compared_edits, element, resource_path};
use crate::request::error::RequestError;
use crate::state::compare::{Compare, ComparedSide};
use crate::xml::Writer;
use crate::yang::print::AFTER_ANY;
use crate::yang::schema::Schema;
use std::sync::Arc;

/// The namespace of the operation.
pub const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-nmda-compare";

/// Appends the nodes of the output.
///
/// # Errors
/// There are too many differences.
pub fn write_differences(
    schema: &Arc<Schema>,
    compare: &Compare,
    sides: &[ComparedSide; 2],
    out: &mut Vec<u8>,
) -> Result<(), RequestError> {
    let mut writer = Writer::new(out);
    let Some(edits) = compared_edits(schema, compare, sides, element)? else {
        writer.start("no-matches").default_namespace(NAMESPACE).end("no-matches");
        return Ok(());
    };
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
        for (name, xml) in ["source-value", "value"].into_iter().zip(values).rev() {
            let Some(xml) = xml else { continue };
            writer.start(name).content().extend_from_slice(xml.as_bytes());
            writer.end(name).content().extend_from_slice(AFTER_ANY.as_bytes());
        }
        writer.end("edit");
    }
    writer.end("yang-patch").end("differences");
    Ok(())
}
