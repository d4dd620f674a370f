//! Writes long values in parts, so that a reply needs little memory.

use super::annotations::is_annotated;
use super::{AT_ONCE_BYTES_MAX, NodeWriter, ValueForm};
use crate::xml::writer::push_text;
use crate::yang::schema::NodeId;
use crate::yang::tree::{Container, Text};
use crate::yang::types::is_unusual_integer;
use std::sync::Arc;

/// The rest of a value that is written in parts, from byte `at` on.
#[derive(Debug)]
pub(super) struct OpenValue {
    pub(super) node: NodeId,
    pub(super) value: LongValue,
    pub(super) at: usize,
}

/// The source of a value that is written in parts.
#[derive(Debug)]
pub(super) enum LongValue {
    Leaf(Container),
    Item(Text),
    Any(Arc<str>),
}

impl LongValue {
    fn text(&self, node: NodeId) -> &str {
        match self {
            Self::Leaf(parent) => parent.leaf(node).unwrap_or_default(),
            Self::Item(value) => value,
            Self::Any(xml) => xml,
        }
    }
}

impl NodeWriter<'_> {
    /// Returns whether the value is written in parts, because it exceeds `AT_ONCE_BYTES_MAX`. A value
    /// with prefixes is always written in one piece, because its start tag depends on the whole
    /// value. So is a value with attributes.
    pub(super) fn is_long(&self, node: NodeId, value: &str) -> bool {
        value.len() > AT_ONCE_BYTES_MAX
            && self.tag(node).value != ValueForm::Prefixed
            && !is_annotated(value)
            && !(self.tag(node).value == ValueForm::NumberOrString && is_unusual_integer(value))
    }

    /// Writes the next part of a value that is written in parts, from byte `at` on. Returns the
    /// position of the part after it, or `None` after the end tag.
    pub(super) fn part(
        &self,
        &OpenValue { node, ref value, at }: &OpenValue,
        out: &mut Vec<u8>,
        until: usize,
    ) -> Option<usize> {
        let text = value.text(node);
        let length = until.saturating_sub(out.len()).max(1);
        let mut end = at.saturating_add(length).min(text.len());
        while !text.is_char_boundary(end) {
            end = end.saturating_add(1);
        }
        let part = text.get(at..end).unwrap_or_default();
        match (value, &self.tag(node).value) {
            (LongValue::Any(_), _) | (_, ValueForm::Plain) => {
                out.extend_from_slice(part.as_bytes())
            }
            (
                _,
                ValueForm::Escaped
                | ValueForm::NumberOrString
                | ValueForm::Prefixed
                | ValueForm::SchemaFormat,
            ) => push_text(out, part),
        }
        if end < text.len() {
            return Some(end);
        }
        self.tag(node).end.push(out);
        if let LongValue::Any(_) = value {
            out.extend_from_slice(self.after_any.as_bytes());
        }
        None
    }
}
