//! Writes the content of anydata and anyxml as a JSON object (RFC 7951, 5.5), without any loss.
//!
//! JSON has no place for the prefixes, attributes, white space and order of XML. If the object alone
//! would load as another text, it also contains the text, as metadata (RFC 7952, 5.2.2).

use super::any::xml_of;
use super::any_verbatim;
use super::print::{push_string, push_value};
use crate::yang::any_content::AnyElement;
use crate::yang::schema::{ModuleId, NodeId, Schema};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The name of the metadata with the text.
const ORIGINAL: &str = "quorate-netconf:xml";
/// The levels of nodes and elements. Each can take two of the 128 levels that serde_json reads.
const LEVELS_MAX: usize = 56;

/// Appends the content of `node`. It is a string with XML if JSON cannot express it: with text beside
/// elements, or with a namespace that no module has.
pub fn push_any(out: &mut Vec<u8>, schema: &Schema, node: NodeId, xml: &str) {
    let loads_again = |json: &String| xml_of(schema, node, json).is_ok_and(|loaded| loaded == xml);
    if let Some(json) = any_verbatim::value_of(schema, node, xml).filter(loads_again) {
        return out.extend(json.bytes());
    }

    let Some(mut members) = object_of(schema, node, xml) else { return push_string(out, xml) };
    if !loads_again(&json!(members).to_string()) {
        members.insert("@".to_owned(), json!({ ORIGINAL: xml }));
    }
    out.extend(Value::Object(members).to_string().bytes());
}

/// Returns the text in the metadata of an object, unless somebody has changed the other members.
pub(super) fn original(schema: &Schema, node: NodeId, json: &str) -> Option<String> {
    // A `Value` takes many times the memory of its text.
    if !json.contains(ORIGINAL) {
        return None;
    }

    let value: Value = serde_json::from_str(json).ok()?;
    let xml = value.get("@")?.get(ORIGINAL)?.as_str()?;
    let members = value.as_object()?.iter().filter(|(name, _)| *name != "@");
    members.eq(&object_of(schema, node, xml)?).then(|| xml.to_owned())
}

fn object_of(schema: &Schema, node: NodeId, xml: &str) -> Option<Map<String, Value>> {
    let (content, _) = AnyElement::from_stored(schema, xml)?;
    members_of(schema, schema.node(node).module, &content, schema.ancestors(node).count())
}

fn members_of(
    schema: &Schema,
    outer: ModuleId,
    element: &AnyElement,
    level: usize,
) -> Option<Map<String, Value>> {
    if element.has_text() || level > LEVELS_MAX {
        return None;
    }
    let mut members: BTreeMap<(String, bool), Vec<Value>> = BTreeMap::new();
    for child in &element.children {
        let module = schema.module_by_namespace(&child.namespace)?;
        let name = match module == outer {
            true => child.name.to_string(),
            false => format!("{}:{}", schema.module(module).name, child.name),
        };
        let is_inner = child.node.is_some_and(|it| schema.type_of(it).is_none());
        let value = match is_inner || !child.children.is_empty() {
            true => members_of(schema, module, child, level + 1)?.into(),
            false => typed(schema, child).unwrap_or_else(|| child.text.as_str().into()),
        };
        let is_list = child.node.is_some_and(|it| schema.node(it).elements().is_some());
        members.entry((name, is_list)).or_default().push(value);
    }
    let member = |((name, is_list), mut values): ((String, bool), Vec<Value>)| {
        Some((name, if is_list || values.len() > 1 { values.into() } else { values.pop()? }))
    };
    members.into_iter().map(member).collect()
}

/// Returns the value of an element in the form of its type, if the modules define it.
fn typed(schema: &Schema, element: &AnyElement) -> Option<Value> {
    let value = element.value.as_deref().or(element.text.is_empty().then_some(""))?;
    let mut json = Vec::new();
    push_value(&mut json, schema, element.node?, value);
    serde_json::from_slice(&json).ok()
}
