//! The values in a Set. Each becomes JSON first, so that one parser checks them all.

use super::proto::TypedValue;
use super::proto::typed_value::Value;
use crate::yang::build::{ParsedContent, add_entry};
use crate::yang::error::DataError;
use crate::yang::json::parse::JsonParser;
use crate::yang::path::{InstanceStep, Selector};
use crate::yang::schema::{NodeId, Schema, Type};
use crate::yang::tree::{Child, Container, Seed};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use tonic::Status;

/// The most digits after the point of a decimal64.
const PRECISION_MAX: u32 = 18;

pub(super) struct SetValue<'a> {
    schema: &'a Schema,
    json: String,
}

impl<'a> SetValue<'a> {
    pub(super) fn new(schema: &'a Schema, value: TypedValue) -> Result<Self, Status> {
        Ok(Self { schema, json: json_of(value)? })
    }

    fn parser(&self) -> JsonParser<'a> {
        JsonParser::with_short_values(self.schema, ParsedContent::Configuration)
    }

    /// Returns the value as top-level nodes.
    pub(super) fn root(&self) -> Result<Container, DataError> {
        self.parser().object(None, &self.json)
    }

    /// Returns the value as the data of a node, or of one entry.
    pub(super) fn data(
        &self,
        InstanceStep { node, selector }: &InstanceStep,
    ) -> Result<Option<Child>, DataError> {
        let (schema, node, parser) = (self.schema, *node, self.parser());
        let text = self.unwrapped(node).unwrap_or(&self.json).trim();
        match (selector, schema.type_of(node).map(|it| schema.type_facts(it))) {
            (Selector::Keys(keys), _) => {
                let (text, mut list) = (
                    serde_json::from_str(text).map_or(text, |[only]: [&RawValue; 1]| only.get()),
                    None,
                );
                add_entry(schema, Seed::default(), node, &mut list, parser.entry(node, keys, text)?)
                    .map(|()| list)
            }
            _ if schema.node(node).elements().is_some() && !text.starts_with('[') => {
                parser.value(node, &format!("[{text}]"))
            }
            (_, Some(Type::Empty)) if text == "true" => parser.value(node, "[null]"),
            // Some clients do not quote a string.
            (_, Some(_))
                if !text.starts_with(['"', '[', '{'])
                    && serde_json::from_str::<&RawValue>(text).is_err() =>
            {
                parser.value(node, &json!(text).to_string())
            }
            _ => parser.value(node, text),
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

/// The decoder limits the depth of the recursion.
#[expect(deprecated, reason = "older clients send these types")]
fn json_of(value: TypedValue) -> Result<String, Status> {
    Ok(match value.value.ok_or_else(|| Status::invalid_argument("the field val is missing"))? {
        Value::JsonVal(bytes) | Value::JsonIetfVal(bytes) => crate::base::text::decode(&bytes)
            .map_err(|it| Status::invalid_argument(it.to_string()))?
            .into_owned(),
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
