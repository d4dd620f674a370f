//! Keeps a value of anyxml that XML cannot express, such as an array (RFC 7951, 5.6).
//!
//! Trees store XML, so the JSON text becomes the content of an element of ours.

use crate::xml::Writer;
use crate::yang::any_content::AnyElement;
use crate::yang::schema::{NodeId, NodeKind, Schema};
use serde::de::IgnoredAny;

const NAMESPACE: &str = "urn:quorate:netconf";
const ELEMENT: &str = "json";
/// The arrays and objects inside each other. With the nodes above the value, they must fit into
/// the 128 levels that common parsers read.
const LEVELS_MAX: usize = 56;

/// Returns an XML document whose content stands for `json`.
///
/// # Errors
/// The value has too many levels.
pub(super) fn document_of(json: &str) -> Result<Vec<u8>, String> {
    let text = compact(json).ok_or(format!("the value has more than {LEVELS_MAX} levels"))?;

    let mut document = Vec::new();
    let mut writer = Writer::new(&mut document);
    writer.start("any").start(ELEMENT).default_namespace(NAMESPACE);
    writer.text(&text).end(ELEMENT).end("any");
    Ok(document)
}

/// Returns the JSON value that stored content seems to stand for. An XML client may have written it.
pub(super) fn value_of(schema: &Schema, node: NodeId, xml: &str) -> Option<String> {
    if !is_anyxml(schema, node) || !xml.contains(NAMESPACE) {
        return None;
    }

    let (mut content, _) = AnyElement::from_stored(schema, xml)?;
    let element = content.children.pop()?;
    let is_ours = *element.namespace == *NAMESPACE && *element.name == *ELEMENT;
    let is_json = serde_json::from_str::<IgnoredAny>(&element.text).is_ok();
    (is_ours && is_json).then_some(element.text)
}

pub(super) fn is_anyxml(schema: &Schema, node: NodeId) -> bool {
    matches!(schema.node(node).kind, NodeKind::Anyxml { .. })
}

/// Returns valid JSON without its white space, and only with characters that XML has. Returns `None`
/// if it has more than `LEVELS_MAX` levels.
fn compact(json: &str) -> Option<String> {
    let mut text = String::with_capacity(json.len());
    let mut is_in_string = false;
    let mut levels = 0_usize;

    let mut characters = json.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => text.extend([character, characters.next()?]),
            '\u{fffe}' => text.push_str("\\ufffe"),
            '\u{ffff}' => text.push_str("\\uffff"),
            ' ' | '\t' | '\n' | '\r' if !is_in_string => {}
            _ => text.push(character),
        }

        match character {
            '"' => is_in_string = !is_in_string,
            '[' | '{' if !is_in_string => levels += 1,
            ']' | '}' if !is_in_string => levels = levels.saturating_sub(1),
            _ => {}
        }
        if levels > LEVELS_MAX {
            return None;
        }
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::super::any::xml_of;
    use super::super::any_object::push_any;
    use crate::yang::libyang::compile_for_test;

    const MODEL: &str = "module m { yang-version 1.1; namespace urn:m; prefix m; \
                         anyxml free; anydata modelled; }";

    /// Stores a JSON value, and checks how it is printed. `None` means that it is refused.
    #[track_caller]
    fn check(name: &str, json: &str, expected: Option<&str>) {
        let schema = compile_for_test(&[("m", MODEL)]);
        let node = schema.child(None, Some("urn:m"), name).found().unwrap();

        let printed = xml_of(&schema, node, json).ok().map(|xml| {
            let mut out = Vec::new();
            push_any(&mut out, &schema, node, &xml);
            String::from_utf8(out).unwrap()
        });
        assert_eq!(printed.as_deref(), expected);
    }

    #[test]
    fn anyxml_returns_values_that_xml_cannot_express() {
        for json in [
            "[true,null,true]",
            "[]",
            "null",
            r#"{"a":[]}"#,
            r#"{"a":[[1.50,2],[]]}"#,
            r#"{"no name":1,"unknown:module":2}"#,
            r#""a < b & c""#,
            r#"["\u0001","\"] [","\\","<a>&amp;]]>"]"#,
        ] {
            check("free", json, Some(json));
        }

        check("free", "[ 1,\n \"a b\" ]", Some(r#"[1,"a b"]"#));
        check("free", "[\"\u{ffff}\"]", Some(r#"["\uffff"]"#));
    }

    #[test]
    fn anydata_and_deep_values_are_refused() {
        let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);

        check("modelled", "[1]", None);
        check("free", &nested(56), Some(&nested(56)));
        check("free", &nested(57), None);
    }
}
