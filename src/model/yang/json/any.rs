//! Converts the content of anydata and anyxml nodes from JSON to XML, in which trees store it.

use super::any_object::original;
use super::any_verbatim::{self, is_anyxml};
use super::parse::canonical;
use super::without_position;
use crate::base::limits::COPY_GROWTH_MAX;
use crate::xml::{Reader, Writer, XmlError, is_ncname};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::schema::{ModuleId, NodeId, Schema};
use crate::yang::types::prefixes::Declarations;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The elements of a request around a top-level node: `rpc`, `edit-config` and `config`.
const REQUEST_LEVELS: usize = 3;
/// The objects inside each other. serde_json has this limit too, but not for raw values.
const LEVELS_MAX: usize = 128;

/// The element whose content is written.
#[derive(Clone, Copy)]
struct ContentParent {
    module: ModuleId,
    /// The schema node, if the content is top-level data of a module of the agent.
    node: Option<NodeId>,
    /// 0 for the anydata or anyxml node itself.
    level: usize,
    /// True if nothing may be left out, because `any_verbatim` can keep it.
    is_anyxml: bool,
}

/// Returns the content of `node` as XML. A string is XML already, as the printer writes it. In an
/// object, a member becomes an element, and an array repeats it. Anyxml takes any other value too.
///
/// # Errors
/// A name is not valid, its module is unknown, or XML cannot express the content.
pub(super) fn xml_of(schema: &Schema, node: NodeId, json: &str) -> Result<String, DataError> {
    match converted(schema, node, json) {
        Err(_) if is_anyxml(schema, node) => {
            let document = any_verbatim::document_of(json).map_err(invalid)?;
            copy_of(&document).map_err(|error| invalid(error.to_string()))
        }
        result => result,
    }
}

fn converted(schema: &Schema, node: NodeId, json: &str) -> Result<String, DataError> {
    let mut document = Vec::new();
    let mut writer = Writer::new(&mut document);
    writer.start("any");
    match serde_json::from_str(json).ok().or_else(|| original(schema, node, json)) {
        Some(xml) => writer.content().extend_from_slice(xml.as_bytes()),
        None => {
            let len_max = json.len().saturating_mul(COPY_GROWTH_MAX);
            let (module, is_anyxml) = (schema.node(node).module, is_anyxml(schema, node));
            let top = ContentParent { module, node: None, level: 0, is_anyxml };
            content(schema, top, json, len_max, &mut writer)?;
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

/// It reads the text itself, so that numbers keep their spelling. An array repeats its name, so a
/// short value could take all memory without `len_max`.
fn content(
    schema: &Schema,
    place: ContentParent,
    json: &str,
    len_max: usize,
    writer: &mut Writer<'_>,
) -> Result<(), DataError> {
    match json.chars().next() {
        Some('n') if place.level == 0 => return Err(invalid("null has no XML form".into())),
        None | Some('n') => {}
        Some('"') => {
            let text: &str = &decoded::<String>(json)?;
            if text.contains(is_forbidden) {
                return Err(invalid("XML cannot express a character of this content".into()));
            }
            let mut prefixes = Declarations::default();
            let may_declare = |id| schema.needs_prefixes(id) || schema.has_numbers_and_strings(id);
            let node = place.node.filter(|node| schema.type_of(*node).is_some_and(may_declare));
            let value = node.and_then(|node| canonical(schema, node, text).ok());
            let named =
                node.zip(value.as_ref()).map(|(node, it)| schema.lexical(node, it, &mut prefixes));
            prefixes.declare(writer);
            writer.text(named.as_deref().unwrap_or(text));
        }
        Some('[') => return Err(invalid("an array must be the value of a member".into())),
        Some('{') if place.level >= LEVELS_MAX => {
            return Err(invalid(format!("the content has more than {LEVELS_MAX} levels")));
        }
        Some('{') => {
            let members: BTreeMap<String, &RawValue> = decoded(json)?;
            let mut children = Vec::new();
            for (member, value) in members.iter().filter(|(name, _)| !name.starts_with('@')) {
                let (module, name) = match member.split_once(':') {
                    Some((module, name)) => (schema.module_by_name(module), name),
                    None => (Some(place.module), member.as_str()),
                };
                let module = module.filter(|_| is_ncname(name)).ok_or_else(|| {
                    invalid(format!("{member} is not a name in a module of this agent"))
                })?;
                let node = schema.child_in_module(place.node, &schema.module(module).name, name);
                let node = node.found().filter(|_| place.level == 0 || place.node.is_some());
                children.push((
                    ContentParent { module, node, level: place.level + 1, ..place },
                    name,
                    value,
                ));
            }
            // The order of the schema puts keys first.
            children.sort_by_key(|(inner, ..)| (inner.node.is_none(), inner.node));
            for (inner, name, value) in children {
                let values =
                    if value.get().starts_with('[') { decoded(value.get())? } else { vec![*value] };
                if values.is_empty() && place.is_anyxml {
                    return Err(invalid("an empty array has no XML form".into()));
                }
                for value in values {
                    if writer.content().len() > len_max {
                        let message =
                            format!("its XML is more than {COPY_GROWTH_MAX} times as long");
                        return Err(invalid(format!("the content is too big: {message}")));
                    }
                    writer.start(name);
                    if place.level == 0 || inner.module != place.module {
                        writer.default_namespace(&schema.module(inner.module).namespace);
                    }
                    content(schema, inner, value.get(), len_max, writer)?;
                    writer.end(name);
                }
            }
        }
        Some(_) => _ = writer.text(json),
    }
    Ok(())
}

fn decoded<'a, T: Deserialize<'a>>(json: &'a str) -> Result<T, DataError> {
    serde_json::from_str(json).map_err(|error| invalid(without_position(error)))
}

/// Returns whether XML lacks the character (XML 1.0, 2.2). The writer would replace it.
fn is_forbidden(character: char) -> bool {
    matches!(character, '\0'..='\x08' | '\x0b' | '\x0c' | '\x0e'..='\x1f' | '\u{fffe}' | '\u{ffff}')
}

fn invalid(message: String) -> DataError {
    DataError::new(DataErrorKind::InvalidValue, message)
}
