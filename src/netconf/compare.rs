//! The input and output of `<compare>` (RFC 9144).

use super::rpc::{RpcFault, RpcInput};
use crate::base::limits::LISTED_CHANGES_MAX;
use crate::document::patch::{PatchEdit, edits_with_origins, resource_path};
use crate::management::compare::{Compare, ComparedSide, changes_between};
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::input::{OperationInput, required, unknown_element};
use crate::xml::Writer;
use crate::yang::schema::Schema;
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
    sides: &[ComparedSide; 2],
) -> Result<Vec<u8>, RequestError> {
    let mut out = Vec::new();
    let mut writer = Writer::new(&mut out);
    if compare.filter.is_some() && sides.iter().all(|it| it.selected.root.is_empty()) {
        writer.start("no-matches").default_namespace(NAMESPACE).end("no-matches");
        return Ok(out);
    }
    let origins =
        sides.each_ref().map(|it| it.provenance.as_ref().filter(|_| compare.reports_origin));
    let edits = edits_with_origins(schema, changes_between(schema, sides), origins).ok_or_else(|| {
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
