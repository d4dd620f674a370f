//! The operations of RFC 5717.

use super::error::write_path;
use super::rpc::{RpcInput, RpcParseError};
use crate::limits::PARTIAL_LOCK_NODES_MAX;
use quorate_model::datastore::partial_locks::PartialStep;
use quorate_model::document::filter;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::Request;
use quorate_model::state::input::{
    OperationInput, invalid_value, missing_element, required, unknown_element,
};
use quorate_model::xml::{Writer, trim};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::xpath::{CompiledExpression, ValueType};

pub(super) const NAMESPACE: &str = "urn:ietf:params:xml:ns:netconf:partial-lock:1.0";

impl RpcInput<'_, '_> {
    /// Parses `<partial-lock>`, and returns its expressions.
    pub(super) fn partial_lock(&mut self) -> Result<Vec<CompiledExpression>, RpcParseError> {
        let mut all = Vec::new();
        self.parameters("partial-lock", NAMESPACE, &mut |input, name| {
            if name != "select" {
                return Err(unknown_element(name).into());
            }
            if all.len() == PARTIAL_LOCK_NODES_MAX {
                let message =
                    format!("a partial lock can have {PARTIAL_LOCK_NODES_MAX} expressions");
                return Err(
                    RequestError::new(ErrorType::Protocol, ErrorTag::TooBig, message).into()
                );
            }
            let text = input.text(name)?;
            let expression = filter::xpath(trim(&text), input.reader.scope(), input.schema)
                .map_err(|error| invalid_value(error.to_string()))?;
            if expression.value_type() != ValueType::Nodes {
                return Err(invalid_value("the result of the expression is not a node-set")
                    .tagged("not-a-node-set")
                    .into());
            }
            all.push(expression);
            Ok(())
        })?;
        if all.is_empty() { Err(missing_element("select").into()) } else { Ok(all) }
    }

    pub(super) fn partial_unlock(&mut self) -> Result<Request, RpcParseError> {
        let mut id = None;
        self.parameters("partial-unlock", NAMESPACE, &mut |input, name| {
            if name != "lock-id" {
                return Err(unknown_element(name).into());
            }
            id = Some(
                trim(&input.text(name)?)
                    .parse()
                    .ok()
                    .ok_or_else(|| invalid_value("lock-id must be a number"))?,
            );
            Ok(())
        })?;
        Ok(Request::Partial(PartialStep::Unlock(required(id, "lock-id")?)))
    }
}

/// Returns the content of the reply to `<partial-lock>`.
pub fn granted(schema: &Schema, id: u32, nodes: &[InstancePath]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = Writer::new(&mut out);
    writer.start("lock-id").default_namespace(NAMESPACE).text(&id.to_string()).end("lock-id");
    nodes
        .iter()
        .for_each(|node| write_path(&mut writer, "locked-node", Some(NAMESPACE), node, schema));
    out
}
