//! Finds the configuration in a JSON file (RFC 7951).

use super::{CONTENT_DATA, DocumentError, INSTANCE_DATA_SET, WRAPPERS, WRAPPERS_MAX};
use crate::yang::json::parse::JsonParser;
use crate::yang::json::parse::SkippedMembers;
use crate::yang::schema::Schema;
use crate::yang::tree::Container;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// Returns the top-level nodes in `text`.
pub(super) fn read(
    text: &str,
    schema: &Schema,
    skipped: Option<&SkippedMembers>,
) -> Result<Container, DocumentError> {
    with_data(text, schema, |text, data| {
        let start = data.as_ptr().addr() - text.as_ptr().addr();
        JsonParser::file(schema, data, skipped).map_err(|(offset, error)| {
            DocumentError::from_data_error(text, start + offset, schema, &error)
        })
    })?
}

/// Calls `content` with the text of a file, and with the part of it that has the top-level nodes.
pub fn with_data<T>(
    text: &str,
    schema: &Schema,
    content: impl FnOnce(&str, &str) -> T,
) -> Result<T, DocumentError> {
    let text = &*super::malformed_xml::without_last_commas(text);
    let whole: &RawValue = serde_json::from_str(text).map_err(|error| {
        let (line, reason) =
            (error.line(), error.to_string().replace(&format!("line {} ", error.line()), ""));
        DocumentError(format!("line {line}: not valid JSON: {reason}"))
    })?;
    let levels = std::iter::successors(Some(whole.get()), |object| inside_wrapper(object, schema));
    let data = levels.take(WRAPPERS_MAX + 1).last().unwrap_or(text);
    Ok(content(text, data))
}

/// Returns the content of the only member of `object`, if that is a wrapper.
fn inside_wrapper<'t>(object: &'t str, schema: &Schema) -> Option<&'t str> {
    let members = |object| serde_json::from_str::<BTreeMap<String, &'t RawValue>>(object).ok();
    let (member, content) = members(object).filter(|all| all.len() == 1)?.pop_first()?;
    let (module, name) = member.split_once(':').unwrap_or(("", &member));
    if name == INSTANCE_DATA_SET {
        return Some(members(content.get())?.remove(CONTENT_DATA)?.get());
    }
    let is_data = schema.child_in_module(None, module, name).found().is_some();
    (WRAPPERS.contains(&name) && !is_data).then(|| content.get())
}
