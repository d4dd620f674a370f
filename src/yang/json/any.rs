//! Converts the content of anydata and anyxml nodes from JSON to XML, in which trees store it.

use crate::base::limits::COPY_GROWTH_MAX;
use crate::xml::{Reader, Writer, XmlError, is_ncname};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::schema::{ModuleId, NodeId, Schema};
use serde_json::Value;

/// The elements of a request around a top-level node: `rpc`, `edit-config` and `config`.
const REQUEST_LEVELS: usize = 3;

/// Returns the content of `node` as XML. A string is XML already, as the printer writes it. In an
/// object, a member becomes an element, and an array repeats it.
///
/// # Errors
/// A name is not valid, its module is unknown, or XML cannot express the content.
pub(super) fn xml_of(schema: &Schema, node: NodeId, value: &Value) -> Result<String, DataError> {
    let mut document = Vec::new();
    let mut writer = Writer::new(&mut document);
    writer.start("any");
    match value.as_str() {
        Some(xml) => writer.content().extend_from_slice(xml.as_bytes()),
        None => {
            let len_max = value.to_string().len().saturating_mul(COPY_GROWTH_MAX);
            content(schema, schema.node(node).module, value, len_max, &mut writer)?;
        }
    }
    writer.end("any");
    // The reader checks the characters and the limits, as it does for the content from a client.
    let copy = copy_of(&document).and_then(|copy| {
        // A client must be able to send the content back, at the depth of its node.
        let levels = REQUEST_LEVELS + schema.ancestors(node).count() + 1;
        let nested = ["<a>".repeat(levels), "</a>".repeat(levels)].join(&copy);
        copy_of(nested.as_bytes()).map(|_| copy)
    });
    copy.map_err(|error| invalid(format!("XML cannot express this content: {error}")))
}

fn copy_of(document: &[u8]) -> Result<String, XmlError> {
    let mut reader = Reader::new(document)?;
    reader.next()?;
    let copy = reader.copy_content()?;
    reader.next().map(|_end_of_document| copy)
}

/// The recursion is as deep as the value, which serde_json limits. An array repeats its name, so a
/// short value could take all memory without `len_max`.
fn content(
    schema: &Schema,
    module: ModuleId,
    value: &Value,
    len_max: usize,
    writer: &mut Writer<'_>,
) -> Result<(), DataError> {
    match value {
        Value::Null => {}
        Value::String(text) if text.contains(is_forbidden) => {
            return Err(invalid("XML cannot express a character of this content".into()));
        }
        Value::String(text) => _ = writer.text(text),
        Value::Bool(_) | Value::Number(_) => _ = writer.text(&value.to_string()),
        Value::Array(_) => return Err(invalid("an array must be the value of a member".into())),
        Value::Object(members) => {
            for (member, value) in members {
                let (module, name) = match member.split_once(':') {
                    Some((module, name)) => (schema.module_by_name(module), name),
                    None => (Some(module), member.as_str()),
                };
                let module = module.filter(|_| is_ncname(name)).ok_or_else(|| {
                    invalid(format!("{member} is not a name in a module of this agent"))
                })?;
                for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
                    if writer.content().len() > len_max {
                        let message =
                            format!("its XML is more than {COPY_GROWTH_MAX} times as long");
                        return Err(invalid(format!("the content is too big: {message}")));
                    }
                    writer.start(name).default_namespace(&schema.module(module).namespace);
                    content(schema, module, value, len_max, writer)?;
                    writer.end(name);
                }
            }
        }
    }
    Ok(())
}

/// Returns whether XML lacks the character (XML 1.0, 2.2). The writer would replace it.
fn is_forbidden(character: char) -> bool {
    matches!(character, '\0'..='\x08' | '\x0b' | '\x0c' | '\x0e'..='\x1f' | '\u{fffe}' | '\u{ffff}')
}

fn invalid(message: String) -> DataError {
    DataError::new(DataErrorKind::InvalidValue, message)
}
