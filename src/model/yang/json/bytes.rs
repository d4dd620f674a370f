//! The value `{"@bytes": BASE64}`, with which a library passes on bytes. It does not know whether
//! they are the value of a binary leaf, or text.

use crate::yang::schema::{NodeId, Schema, Type};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

/// Stands for bytes that are not UTF-8. YANG forbids it, so it is replaced in state, and refused
/// in keys and configuration.
const NOT_UTF8: char = '\u{FFFF}';

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Bytes {
    #[serde(rename = "@bytes")]
    base64: String,
}

/// Returns the JSON string that the object stands for as a value of `node`, unless it is another one.
pub(super) fn string_of_bytes(schema: &Schema, node: NodeId, json: &str) -> Option<String> {
    let Bytes { base64 } = serde_json::from_str(json).ok()?;
    let members = schema.member_types(node);
    if members.iter().any(|member| matches!(member, Type::Binary { .. })) {
        return serde_json::to_string(&base64).ok();
    }

    let mut text = String::new();
    for chunk in STANDARD.decode(base64).ok()?.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend((!chunk.invalid().is_empty()).then_some(NOT_UTF8));
    }
    serde_json::to_string(&text).ok()
}
