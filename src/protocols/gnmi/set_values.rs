//! The values in a Set. Each becomes JSON first, so that one parser checks them all.

use super::proto::TypedValue;
use super::proto::typed_value::Value;
use super::without_module;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_model::base::text::decode_request;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::yang::build::{ParsedContent, add_entry};
use quorate_model::yang::error::{DataError, DataErrorKind};
use quorate_model::yang::json::parse::{JsonParser, canonical};
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, Schema, Type};
use quorate_model::yang::tree::{Child, Container, Seed};
use serde::de::IgnoredAny;
use serde_json::json;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;
use tonic::Status;

/// The most digits after the point of a decimal64.
const PRECISION_MAX: u32 = 18;

/// The value of an update or a replace.
pub(super) struct SetValue<'a> {
    schema: &'a Schema,
    parser: JsonParser<'a>,
    json: String,
    form: ValueForm,
}

/// The form in which the client has sent a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueForm {
    /// The client has written the JSON itself, so it may be invalid.
    Json,
    /// A `bytes_val`. The JSON is its base64.
    Bytes,
    /// Any other scalar, or a leaf-list.
    Typed,
}

impl<'a> SetValue<'a> {
    pub(super) fn new(schema: &'a Schema, value: TypedValue) -> Result<Self, Status> {
        let form = match value.value {
            Some(Value::JsonVal(_) | Value::JsonIetfVal(_)) => ValueForm::Json,
            Some(Value::BytesVal(_)) => ValueForm::Bytes,
            _ => ValueForm::Typed,
        };

        let parser = JsonParser::with_short_values(schema, ParsedContent::Configuration);
        Ok(Self { schema, parser, json: json_of(value)?, form })
    }

    /// Returns the paths of the empty leaf-lists in the parsed value, whose node is in `parent`.
    pub(super) fn emptied(&self, parent: &InstancePath) -> Vec<InstancePath> {
        let paths = self.parser.extras.take().emptied.into_iter();
        paths.map(|path| InstancePath(parent.0.iter().cloned().chain(path.0).collect())).collect()
    }

    /// Returns the value as top-level nodes. `tops` are the nodes of the origin, if that has only
    /// some. As in a path, these come before their namesakes, and otherwise those of OpenConfig.
    pub(super) fn root(&mut self, tops: Option<&[NodeId]>) -> Result<Container, DataError> {
        let schema = self.schema;
        self.parser.preferred_tops = match tops {
            Some(tops) => tops.to_vec(),
            None => schema.top.iter().copied().filter(|top| schema.is_preferred(*top)).collect(),
        };

        self.check_syntax()?;
        self.parser.object(None, &self.json)
    }

    /// Returns the marks of the value, which may be an export.
    pub(super) fn marks(&self) -> ExportMarks {
        ExportMarks::from_request(self.json.as_bytes())
    }

    /// Returns the value as the data of a node, or of one entry.
    pub(super) fn data(&self, target: &InstanceStep) -> Result<Option<Child>, DataError> {
        let node = target.node;
        let inner = self.unwrapped(node);
        let text = inner.unwrap_or(&self.json).trim();

        if self.schema.type_of(node).is_some() {
            return match inner {
                None if self.form == ValueForm::Json => self.bare_value(node, text),
                _ => self.json_value(node, text),
            };
        }

        self.check_syntax()?;
        let Selector::Keys(keys) = &target.selector else { return self.parser.value(node, text) };

        // An entry may come as an array of one, as in RFC 7951.
        let text = match serde_json::from_str::<[&RawValue; 1]>(text) {
            Ok([only]) => only.get(),
            Err(_) => text,
        };
        let entry = self.parser.entry(node, keys, text)?;

        let mut list = None;
        add_entry(self.schema, Seed::default(), node, &mut list, entry)?;
        Ok(list)
    }

    /// Checks the whole text, so that the position of an error counts from the start of the value.
    fn check_syntax(&self) -> Result<IgnoredAny, DataError> {
        serde_json::from_str(&self.json)
            .map_err(|error| DataError::new(DataErrorKind::InvalidValue, error.to_string()))
    }

    fn json_value(&self, node: NodeId, json: &str) -> Result<Option<Child>, DataError> {
        let properties = self.schema.type_of(node).map(|id| self.schema.type_info(id));
        if self.form == ValueForm::Bytes && matches!(properties, Some(Type::String { .. })) {
            let message = "bytes_val is for the type binary: send a text as string_val";
            return Err(DataError::new(DataErrorKind::InvalidValue, message.to_owned()));
        }

        // Typed values have no type `empty`, so `true` sets such a leaf.
        let is_set = json == "true" && matches!(properties, Some(Type::Empty));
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

        // A union may have both the type empty and a string.
        if trimmed == "[null]"
            && let Ok(empty) = self.json_value(node, trimmed)
        {
            return Ok(empty);
        }

        let canonical = canonical(schema, node, trimmed);
        let member = schema.value_type(node, canonical.as_deref().unwrap_or(trimmed));
        match member.map(|id| schema.type_info(id)) {
            // Clients send `null` for a missing value. The parser refuses it with advice.
            Some(Type::String { .. }) if trimmed != "null" => as_string(&self.json),
            Some(Type::Enumeration(_)) => as_string(trimmed),
            _ if is_json => self.json_value(node, trimmed),
            _ => as_string(trimmed),
        }
    }

    /// Returns the content of an object that repeats the name of the node, as the bodies of
    /// RESTCONF do.
    fn unwrapped(&self, id: NodeId) -> Option<&str> {
        // Such a member could also be a child with the same name, or the content of anydata.
        let node = self.schema.node(id);
        let has_namesake = !self.schema.children_named(Some(id), &node.name).is_empty();
        let may_be_anydata = node.type_id().is_none() && node.children.is_empty();
        if has_namesake || may_be_anydata {
            return None;
        }

        let mut members: BTreeMap<&str, &RawValue> = serde_json::from_str(&self.json).ok()?;
        let (name, content) = members.pop_first()?;
        let is_wrapper = members.is_empty() && *without_module(name) == *node.name;
        is_wrapper.then_some(content.get())
    }
}

/// Decodes the bytes of a JSON value.
fn text_of(bytes: Vec<u8>) -> Result<String, Status> {
    match decode_request(&bytes).map_err(|error| Status::invalid_argument(error.to_string()))? {
        // Plain UTF-8 is not copied, because a value can be a whole configuration.
        Cow::Borrowed(text) if text.len() == bytes.len() => {}
        converted => return Ok(converted.into_owned()),
    }

    String::from_utf8(bytes).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Converts a value to JSON. The decoder limits the depth of the recursion.
#[expect(deprecated, reason = "older clients send these types")]
fn json_of(value: TypedValue) -> Result<String, Status> {
    let Some(value) = value.value else {
        return Err(Status::invalid_argument("the field val is missing"));
    };

    Ok(match value {
        Value::JsonVal(bytes) | Value::JsonIetfVal(bytes) => text_of(bytes)?,
        Value::StringVal(text) | Value::AsciiVal(text) => json!(text).to_string(),
        Value::BytesVal(bytes) => json!(STANDARD.encode(bytes)).to_string(),
        Value::BoolVal(boolean) => boolean.to_string(),
        Value::IntVal(number) => number.to_string(),
        Value::UintVal(number) => number.to_string(),
        Value::FloatVal(number) => number.to_string(),
        Value::DoubleVal(number) => number.to_string(),
        Value::DecimalVal(decimal) if decimal.precision <= PRECISION_MAX => {
            decimal_text(decimal.digits, decimal.precision)
        }
        Value::LeaflistVal(array) => {
            let items = array.element.into_iter().map(json_of).collect::<Result<Vec<_>, _>>()?;
            format!("[{}]", items.join(","))
        }
        Value::DecimalVal(_) | Value::AnyVal(_) | Value::ProtoBytes(_) => {
            let message = "a value must be JSON, a scalar of YANG or a leaf-list";
            return Err(Status::unimplemented(message));
        }
    })
}

/// Returns `digits` with a point before the last `precision` of them.
fn decimal_text(digits: i64, precision: u32) -> String {
    if precision == 0 {
        return digits.to_string();
    }

    let unit = 10_u64.pow(precision);
    let whole = digits.unsigned_abs() / unit;
    let fraction = digits.unsigned_abs() % unit;

    // The sign is separate, because the whole part of a negative number may be 0.
    let sign = if digits < 0 { "-" } else { "" };
    let width = usize::try_from(precision).unwrap_or_default();
    format!("{sign}{whole}.{fraction:0width$}")
}
