//! The values in a Set. Each becomes JSON first, so that one parser checks them all.

use super::proto::TypedValue;
use super::proto::typed_value::Value;
use crate::base::text::decode;
use crate::yang::build::{ParsedContent, add_entry};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::json::parse::{JsonParser, canonical};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, Schema, Type};
use crate::yang::tree::{Child, Container, Seed};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::IgnoredAny;
use serde_json::json;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;
use tonic::Status;

/// The most digits after the point of a decimal64.
const PRECISION_MAX: u32 = 18;

pub(super) struct SetValue<'a> {
    schema: &'a Schema,
    parser: JsonParser<'a>,
    json: String,
    /// True if the client has written `json` itself, and not sent a typed value.
    is_written: bool,
    /// True if `json` is the base64 of a `bytes_val`.
    is_bytes: bool,
}

impl<'a> SetValue<'a> {
    pub(super) fn new(schema: &'a Schema, value: TypedValue) -> Result<Self, Status> {
        let is_written = matches!(value.value, Some(Value::JsonVal(_) | Value::JsonIetfVal(_)));
        let parser = JsonParser::with_short_values(schema, ParsedContent::Configuration);
        let is_bytes = matches!(value.value, Some(Value::BytesVal(_)));
        Ok(Self { schema, parser, is_written, is_bytes, json: json_of(value)? })
    }

    /// Returns the paths of the empty leaf-lists in the parsed value, whose node is in `parent`.
    pub(super) fn emptied(&self, parent: &InstancePath) -> Vec<InstancePath> {
        let paths = self.parser.notes.take().emptied.into_iter();
        paths.map(|path| InstancePath(parent.0.iter().cloned().chain(path.0).collect())).collect()
    }

    /// Returns the value as top-level nodes.
    pub(super) fn root(&self) -> Result<Container, DataError> {
        self.check_syntax()?;
        self.parser.object(None, &self.json)
    }

    /// Returns the value as the data of a node, or of one entry.
    pub(super) fn data(
        &self,
        InstanceStep { node, selector }: &InstanceStep,
    ) -> Result<Option<Child>, DataError> {
        let node = *node;
        let inner = self.unwrapped(node);
        let text = inner.unwrap_or(&self.json).trim();
        if self.schema.type_of(node).is_some() {
            return match inner {
                None if self.is_written => self.bare_value(node, text),
                _ => self.json_value(node, text),
            };
        }

        self.check_syntax()?;
        let Selector::Keys(keys) = selector else { return self.parser.value(node, text) };
        let text = serde_json::from_str(text).map_or(text, |[only]: [&RawValue; 1]| only.get());
        let entry = self.parser.entry(node, keys, text)?;
        let mut list = None;
        add_entry(self.schema, Seed::default(), node, &mut list, entry)?;
        Ok(list)
    }

    /// Only here, the position of an error counts from the start of the value.
    fn check_syntax(&self) -> Result<IgnoredAny, DataError> {
        serde_json::from_str(&self.json)
            .map_err(|error| DataError::new(DataErrorKind::InvalidValue, error.to_string()))
    }

    fn json_value(&self, node: NodeId, json: &str) -> Result<Option<Child>, DataError> {
        let facts = self.schema.type_of(node).map(|id| self.schema.type_facts(id));
        if self.is_bytes && matches!(facts, Some(Type::String { .. })) {
            let message = "bytes_val is for the type binary: send a text as string_val";
            return Err(DataError::new(DataErrorKind::InvalidValue, message.to_owned()));
        }

        let is_set = json == "true" && matches!(facts, Some(Type::Empty));
        self.parser.value(node, if is_set { "[null]" } else { json })
    }

    /// Parses the value of a leaf or leaf-list. Some clients send strings without quotes, so a text
    /// that looks like other JSON may still be a string.
    fn bare_value(&self, node: NodeId, trimmed: &str) -> Result<Option<Child>, DataError> {
        let schema = self.schema;
        let as_string = |text: &str| self.parser.value(node, &json!(text).to_string());
        let is_json = self.check_syntax().is_ok();
        let is_array = trimmed.starts_with('[') && schema.node(node).elements().is_some();
        if is_json && (is_array || trimmed.starts_with('"')) {
            return self.json_value(node, trimmed);
        }

        // A union may have the type empty beside a string.
        if trimmed == "[null]"
            && let Ok(empty) = self.json_value(node, trimmed)
        {
            return Ok(empty);
        }

        let canonical = canonical(schema, node, trimmed);
        let member = schema.value_type(node, canonical.as_deref().unwrap_or(trimmed));
        match member.map(|id| schema.type_facts(id)) {
            Some(Type::String { .. }) => as_string(&self.json),
            Some(Type::Enumeration(_)) => as_string(trimmed),
            _ if is_json => self.json_value(node, trimmed),
            _ => as_string(trimmed),
        }
    }

    /// Returns the content of an object that repeats the name of the node, as the bodies of RESTCONF do.
    fn unwrapped(&self, id: NodeId) -> Option<&str> {
        let node = self.schema.node(id);
        let is_certain = self.schema.children_named(Some(id), &node.name).is_empty()
            && (node.type_id().is_some() || !node.children.is_empty());
        let mut members: BTreeMap<&str, &RawValue> =
            serde_json::from_str(is_certain.then_some(&self.json)?).ok()?;
        members
            .pop_first()
            .filter(|(name, _)| members.is_empty() && name.rsplit(':').next() == Some(&node.name))
            .map(|it| it.1.get())
    }
}

/// Plain UTF-8 is not copied, because a value can be a whole configuration.
fn text_of(bytes: Vec<u8>) -> Result<String, Status> {
    match decode(&bytes).map_err(|error| Status::invalid_argument(error.to_string()))? {
        Cow::Borrowed(text) if text.len() == bytes.len() => {}
        converted => return Ok(converted.into_owned()),
    }
    String::from_utf8(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// The decoder limits the depth of the recursion.
#[expect(deprecated, reason = "older clients send these types")]
fn json_of(value: TypedValue) -> Result<String, Status> {
    Ok(match value.value.ok_or_else(|| Status::invalid_argument("the field val is missing"))? {
        Value::JsonVal(bytes) | Value::JsonIetfVal(bytes) => text_of(bytes)?,
        Value::StringVal(text) | Value::AsciiVal(text) => json!(text).to_string(),
        Value::BytesVal(bytes) => json!(STANDARD.encode(bytes)).to_string(),
        Value::BoolVal(it) => it.to_string(),
        Value::IntVal(it) => it.to_string(),
        Value::UintVal(it) => it.to_string(),
        Value::FloatVal(it) => it.to_string(),
        Value::DoubleVal(it) => it.to_string(),
        Value::DecimalVal(it) if it.precision == 0 => it.digits.to_string(),
        Value::DecimalVal(it) if it.precision <= PRECISION_MAX => {
            let (digits, unit, width) = (
                it.digits.unsigned_abs(),
                10_u64.pow(it.precision),
                usize::try_from(it.precision).unwrap_or_default(),
            );
            format!(
                "{}{}.{:0width$}",
                if it.digits < 0 { "-" } else { "" },
                digits / unit,
                digits % unit
            )
        }
        Value::LeaflistVal(all) => format!(
            "[{}]",
            all.element.into_iter().map(json_of).collect::<Result<Vec<_>, _>>()?.join(",")
        ),
        Value::DecimalVal(_) | Value::AnyVal(_) | Value::ProtoBytes(_) => {
            return Err(Status::unimplemented(
                "a value must be JSON, a scalar of YANG or a leaf-list",
            ));
        }
    })
}
