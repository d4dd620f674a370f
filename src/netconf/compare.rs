//! The input and output of `<compare>` (RFC 9144).

use super::rpc::{RpcFault, RpcInput};
use crate::document::patch::{PatchEdit, compared_edits, element, resource_path};
use crate::management::compare::{Compare, ComparedSide};
use crate::management::error::RequestError;
use crate::management::input::{OperationInput, required, unknown_element};
use crate::xml::Writer;
use crate::yang::schema::Schema;
use std::sync::Arc;

pub(crate) const NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-nmda-compare";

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
    sides: &[ComparedSide; 2],
) -> Result<Vec<u8>, RequestError> {
    let mut out = Vec::new();
    let mut writer = Writer::new(&mut out);
    let Some(edits) = compared_edits(schema, compare, sides, element)? else {
        writer.start("no-matches").default_namespace(NAMESPACE).end("no-matches");
        return Ok(out);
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
            writer.end(name);
        }
        writer.end("edit");
    }
    writer.end("yang-patch").end("differences");
    Ok(out)
}
