//! The operations of NETCONF for clients that send JSON. They are converted to XML, so that the
//! same code checks their parameters.

use super::rpc::{self, Operation};
use crate::base::BASE_NAMESPACE;
use crate::base::limits::SHORT_MESSAGE_BYTES;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::request::Request;
use crate::management::server::Server;
use crate::xml::Writer;
use serde_json::Value;

/// The operations of the module `ietf-netconf` that need no data in XML.
const OPERATIONS: [&str; 7] =
    ["lock", "unlock", "commit", "cancel-commit", "discard-changes", "validate", "kill-session"];

/// Returns the request for an operation of the module `ietf-netconf`. `input` is a JSON object.
///
/// # Errors
/// The operation carries data, or its input is wrong.
pub(crate) fn request(server: &Server, name: &str, input: &str) -> Result<Request, RequestError> {
    let unsupported = || {
        let names = OPERATIONS.join(", ");
        RequestError::not_supported(format!("use get or edit, or call one of {names}"))
    };
    let wrong = |why: String| RequestError::new(ErrorType::Protocol, ErrorTag::InvalidValue, why);
    if !OPERATIONS.contains(&name) {
        return Err(unsupported());
    }
    if input.len() > SHORT_MESSAGE_BYTES {
        return Err(wrong(format!("the input is longer than {SHORT_MESSAGE_BYTES} bytes")));
    }
    let input: Value = serde_json::from_str(input).map_err(|error| wrong(error.to_string()))?;
    let mut xml = Vec::new();
    let mut writer = Writer::new(&mut xml);
    writer.start("rpc").default_namespace(BASE_NAMESPACE).attribute("message-id", "1");
    element(&mut writer, name, &input).ok_or_else(|| wrong("a name is not allowed".to_owned()))?;
    writer.end("rpc");
    let rpc = rpc::parse(&xml, &server.schema, server.features).map_err(|it| wrong(it.reason))?;
    if let Operation::Request(request) = rpc.operation? { Ok(request) } else { Err(unsupported()) }
}

/// Writes an element, unless a name in it is none of NETCONF. The parser of JSON limits the depth.
fn element(writer: &mut Writer<'_>, name: &str, value: &Value) -> Option<()> {
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-') {
        return None;
    }
    writer.start(name);
    match value {
        Value::Object(members) => {
            members.iter().try_for_each(|(name, value)| element(writer, name, value))?;
        }
        Value::String(text) => drop(writer.text(text)),
        Value::Bool(_) | Value::Number(_) => drop(writer.text(&value.to_string())),
        // The value of the type `empty` is `[null]`.
        Value::Array(_) | Value::Null => {}
    }
    writer.end(name);
    Some(())
}
