//! The input and output of `<compare>` (RFC 9144).

use super::rpc::{RpcInput, RpcParseError};
use quorate_model::document::compare::{NAMESPACE, write_differences};
use quorate_model::request::error::RequestError;
use quorate_model::state::compare::{Compare, ComparedSide};
use quorate_model::state::input::{OperationInput, required, unknown_element};
use quorate_model::yang::schema::Schema;
use std::sync::Arc;

impl RpcInput<'_, '_> {
    pub(super) fn compare(&mut self) -> Result<Compare, RpcParseError> {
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
        Ok(Compare { datastores: sides, is_for_all, reports_origin, filter })
    }
}

/// Returns the content of the reply. `sides` are the data of the source and of the target.
///
/// # Errors
/// There are too many differences.
pub fn differences(
    schema: &Arc<Schema>,
    compare: &Compare,
    sides: &[ComparedSide; 2],
) -> Result<Vec<u8>, RequestError> {
    let mut out = Vec::new();
    write_differences(schema, compare, sides, &mut out)?;
    Ok(out)
}
