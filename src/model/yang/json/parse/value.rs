//! Parses the value of one member, by the kind of its node.

use super::{JsonParser, Object, OddValues};
use crate::yang::build::{ParsedNode, add_value};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::json::any::xml_of;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, NodeKind};
use crate::yang::tree::Child;
use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::fmt;

/// The value of a member.
pub(super) struct Value<'p, 's> {
    pub(super) parser: &'p JsonParser<'s>,
    pub(super) node: NodeId,
    pub(super) data: &'p mut ParsedNode,
}

impl<'de> DeserializeSeed<'de> for Value<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        let (parser, node) = (self.parser, self.node);
        json.deserialize_option(self).map_err(|error| {
            let error = parser.take_error(&error);
            // An object has already added its own step.
            let first = error.path.as_ref().and_then(|path| path.0.first());
            let has_step = first.is_some_and(|step| step.node == node);
            let step = InstancePath::default().child(node, Selector::None);
            parser.fail(if has_step { error } else { error.below(&step) })
        })
    }
}

impl<'de> Visitor<'de> for Value<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        let (parser, node) = (self.parser, self.node);
        if !parser.allows_null && matches!(parser.schema.node(node).kind, NodeKind::Anyxml { .. }) {
            let xml = xml_of(parser.schema, node, "null").map_err(|error| parser.fail(error))?;
            self.data.child = Some(Child::Any(xml.into()));
            return Ok(());
        }

        if parser.allows_null {
            self.data.child = parser.null_member(node).map_err(|error| parser.fail(error))?;
            return Ok(());
        }

        let message = "null is not a value: remove the node, or write [null] for the type empty";
        Err(parser.fail(DataError::new(DataErrorKind::InvalidValue, message)))
    }

    fn visit_some<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        let (parser, node) = (self.parser, self.node);
        self.data.child = match parser.schema.node(node).kind {
            NodeKind::Leaf(_) => {
                let value = parser.leaf_value(node, Deserialize::deserialize(json)?);
                value.map_err(|error| parser.fail(error))?.map(Child::Leaf)
            }
            NodeKind::List(_) if parser.allows_short_values => return json.deserialize_any(self),
            NodeKind::LeafList(_) if parser.allows_short_values => {
                let mut text = Cow::from(<&RawValue>::deserialize(json)?.get());
                if !text.starts_with('[') {
                    text = format!("[{text}]").into();
                }
                let mut array = serde_json::Deserializer::from_str(&text);
                return array.deserialize_seq(self).map_err(de::Error::custom);
            }
            NodeKind::List(_) | NodeKind::LeafList(_) => return json.deserialize_seq(self),
            NodeKind::Anydata { .. } | NodeKind::Anyxml { .. } => {
                let xml = parser.any_value(node, <&RawValue>::deserialize(json)?.get());
                xml.map_err(|error| parser.fail(error))?.map(|xml| Child::Any(xml.into()))
            }
            NodeKind::Container { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => {
                let content = Object { parser, node: Some(node), keys: &[] }.deserialize(json)?;
                let is_implied = parser.schema.node(node).is_non_presence_container();
                (!content.is_empty() || !is_implied).then_some(Child::Container(content))
            }
        };
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, only_entry: A) -> Result<(), A::Error> {
        let Self { parser, node, data } = self;
        let entry = Object { parser, node: Some(node), keys: &[] }.visit_map(only_entry)?;
        data.push(parser.schema, parser.seed, node, entry).map_err(|error| parser.fail(error))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<(), A::Error> {
        let Self { parser, node, data } = self;
        let JsonParser { schema, seed, .. } = *parser;
        let is_list = schema.node(node).list().is_some();
        if is_list && parser.skips_errors.get() {
            while let Some(json) = array.next_element::<&RawValue>()? {
                let start = parser.extras_position();
                parser.attempt(|| {
                    parser.push_entry(node, data, parser.entry(node, &[], json.get())?, start)
                });
            }
        } else if is_list {
            let mut start = parser.extras_position();
            while let Some(entry) =
                array.next_element_seed(Object { parser, node: Some(node), keys: &[] })?
            {
                parser.push_entry(node, data, entry, start).map_err(|error| parser.fail(error))?;
                start = parser.extras_position();
            }
        } else {
            while let Some(json) = array.next_element::<&RawValue>()? {
                parser.last_address.set(json.get().as_ptr().addr());
                let value = parser.leaf_value(node, json).map_err(|error| parser.fail(error))?;
                let Some(value) = value else { continue };
                match add_value(schema, seed, node, &mut data.child, value) {
                    // Rounding can make values equal, and configuration has each only once.
                    Err(DataError { kind: DataErrorKind::NotUnique { .. }, .. })
                        if parser.odd_values != OddValues::Refused => {}
                    added => added.map_err(|error| parser.fail(error))?,
                }
            }
            if parser.records_emptied && data.child.is_none() {
                let path = InstancePath::default().child(node, Selector::None);
                parser.extras.borrow_mut().emptied.push(path);
            }
        }
        Ok(())
    }
}
