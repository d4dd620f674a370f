//! Converts state and notifications that an application gives as XML, in a JSON string, to JSON.
//!
//! Wrong names and values pass unchanged, so that the parser of JSON treats them like all others.

use quorate_model::xml::{ElementContent, Event, Reader, XmlError, is_white_space};
use quorate_model::yang::error::{DataError, DataErrorKind};
use quorate_model::yang::json::repair::with_allowed_characters;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::{NodeId, NodeKind, Schema, Type};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use std::borrow::Cow;

/// Stands for each character that XML forbids. XML allows this one, but YANG does not, so the parser
/// of JSON still replaces it in a leaf, and refuses it in a key.
const FORBIDDEN: char = '\u{FDD0}';

type JsonMembers = Map<String, Value>;

/// Returns the JSON value of the state at `node`. A string for a container or list has its elements,
/// and so has each string in an array for a list.
///
/// # Errors
/// The XML is not well-formed, or has other elements.
pub(super) fn state_json<'v>(
    schema: &Schema,
    node: NodeId,
    value: &'v str,
) -> Result<Cow<'v, str>, DataError> {
    let info = schema.node(node);
    let is_inner = matches!(info.kind, NodeKind::Container { .. } | NodeKind::List(_));
    let Some(xml) = is_inner.then(|| xml_in(value)).flatten() else { return Ok(value.into()) };

    let mut members = converted(schema, info.parent, &xml)?;
    let own = members.remove(&schema.member_name(node));
    if let Some(other) = members.keys().next() {
        return Err(wrong(format!("the XML has {other}, but the path ends with {}", info.name)));
    }
    let nothing = if info.list().is_some() { "[]" } else { "{}" };
    Ok(own.map_or(nothing.to_owned(), |value| value.to_string()).into())
}

/// Converts the XML value of an edit to JSON. Its path can name one entry of a list.
///
/// # Errors
/// As `state_json`.
pub(super) fn edited_json<'v>(
    schema: &Schema,
    path: &InstancePath,
    value: &'v str,
) -> Result<Cow<'v, str>, DataError> {
    let Some(target) = path.0.last() else { return Ok(value.into()) };
    let json = state_json(schema, target.node, value)?;
    let (Cow::Owned(array), Selector::Keys(_)) = (&json, &target.selector) else { return Ok(json) };

    match *super::state::from_json::<Vec<&RawValue>>(array)? {
        [entry] => Ok(entry.get().to_owned().into()),
        _ => Err(wrong("the path names one entry, so the XML must have one".to_owned())),
    }
}

/// Returns the member `event` of `notify` as a JSON object. A string has the element of the
/// notification, which lies in the node `parent`.
///
/// # Errors
/// The XML is not well-formed.
pub(super) fn event_json<'v>(
    schema: &Schema,
    parent: Option<NodeId>,
    value: &'v str,
) -> Result<Cow<'v, str>, DataError> {
    let Some(xml) = xml_in(value) else { return Ok(value.into()) };
    Ok(Value::Object(converted(schema, parent, &xml)?).to_string().into())
}

/// Returns the text of a JSON string, or of an array of strings, inside a root element.
fn xml_in(json: &str) -> Option<String> {
    let allowed = || with_allowed_characters(json, FORBIDDEN);
    let texts: Vec<String> = match json.strip_prefix('[') {
        Some(rest) if rest.trim_start().starts_with('"') => {
            serde_json::from_str(&allowed()).ok()?
        }
        None if json.starts_with('"') => vec![serde_json::from_str(&allowed()).ok()?],
        Some(_) | None => return None,
    };

    let mut xml = "<data>".to_owned();
    for text in &texts {
        let declared = text.trim_start().strip_prefix("<?xml").and_then(|it| it.split_once("?>"));
        xml.push_str(declared.map_or(text, |(_, rest)| rest));
    }
    Some(xml + "</data>")
}

/// Returns the elements in the root of `xml`, which are children of `parent`.
fn converted(schema: &Schema, parent: Option<NodeId>, xml: &str) -> Result<JsonMembers, DataError> {
    document_members(schema, parent, xml)
        .or_else(|_| document_members(schema, parent, &without_control_references(xml)))
}

/// Replaces references such as `&#27;`, which XML forbids like their characters.
fn without_control_references(xml: &str) -> String {
    let mut pieces = xml.split("&#");
    let mut replaced = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (number, rest) = piece.split_once(';').unwrap_or_default();
        let code =
            number.strip_prefix('x').map_or(number.parse(), |hex| u16::from_str_radix(hex, 16));
        if matches!(code, Ok(0..=8 | 0xB | 0xC | 0xE..=0x1F | 0xFFFE..)) {
            replaced.push(FORBIDDEN);
            replaced.push_str(rest);
        } else {
            replaced.push_str("&#");
            replaced.push_str(piece);
        }
    }
    replaced
}

fn document_members(
    schema: &Schema,
    parent: Option<NodeId>,
    xml: &str,
) -> Result<JsonMembers, DataError> {
    let mut reader = Reader::new(xml.as_bytes()).map_err(malformed)?;
    reader.next().map_err(malformed)?;
    let members = members_of(schema, parent, &mut reader)?;
    reader.next().map_err(malformed)?;
    Ok(members)
}

/// Reads the children of an element, up to its end. The recursion is as deep as the schema.
fn members_of(
    schema: &Schema,
    parent: Option<NodeId>,
    reader: &mut Reader<'_>,
) -> Result<JsonMembers, DataError> {
    let mut members = JsonMembers::new();
    loop {
        match reader.next().map_err(malformed)? {
            Event::End | Event::Eof => return Ok(members),
            Event::Text if is_white_space(reader.text()) => continue,
            Event::Text => return Err(wrong("the XML has text between its elements".to_owned())),
            Event::Start => {}
        }

        let Some(node) = node_at(schema, parent, reader) else {
            let namespace = reader.namespace().map(|it| format!(" in {it}")).unwrap_or_default();
            members.insert(format!("{}{}", reader.name(), namespace.replace(':', " ")), json!({}));
            reader.skip().map_err(malformed)?;
            continue;
        };
        let (name, value) = (schema.member_name(node), value_of(schema, node, reader)?);
        if schema.node(node).elements().is_none() {
            if members.insert(name, value).is_some() {
                return Err(wrong(format!("the XML has <{}> twice", schema.node(node).name)));
            }
        } else if let Value::Array(instances) = members.entry(name).or_insert_with(|| json!([])) {
            instances.push(value);
        }
    }
}

fn node_at(schema: &Schema, parent: Option<NodeId>, reader: &Reader<'_>) -> Option<NodeId> {
    let (namespace, name) = (reader.namespace(), reader.name());
    let notification = || match parent {
        None => schema.notification(namespace, name).found(),
        Some(parent) => schema.nested_notification(parent, namespace, name).found(),
    };
    schema.child(parent, namespace, name).found().or_else(notification)
}

/// Reads one instance of a node, up to its end.
fn value_of(schema: &Schema, node: NodeId, reader: &mut Reader<'_>) -> Result<Value, DataError> {
    if matches!(schema.node(node).kind, NodeKind::Anydata { .. } | NodeKind::Anyxml { .. }) {
        return Ok(reader.copy_content().map_err(malformed)?.into());
    }
    if schema.type_of(node).is_none() {
        return members_of(schema, Some(node), reader).map(Value::Object);
    }
    if reader.content().map_err(malformed)? == ElementContent::Element {
        return Err(wrong(format!("the leaf {} has child elements", schema.node(node).name)));
    }

    let Ok(value) = schema.canonical_in_xml(node, reader.text(), reader.scope()) else {
        return Ok(reader.text().into());
    };
    let info = schema.value_type(node, &value).map(|id| schema.type_info(id));
    Ok(if matches!(info, Some(Type::Empty)) { json!([null]) } else { (*value).into() })
}

fn malformed(error: XmlError) -> DataError {
    wrong(format!("a string in place of an object must be XML: {error}"))
}

fn wrong(message: String) -> DataError {
    DataError::new(DataErrorKind::InvalidValue, message)
}
