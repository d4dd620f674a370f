//! Decides what an odd value of a device costs. A device cannot choose what its hardware gives it.

use super::JsonParser;
use crate::base::limits::MEMORY_OF_MARK;
use crate::base::memory::growth;
use crate::yang::build::{ParsedContent, ParsedNode, UNSET};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::json::any::xml_of;
use crate::yang::json::bytes::string_of_bytes;
use crate::yang::json::repair::{
    has_decimals, is_not_finite, repaired_scalar, with_allowed_characters,
};
use crate::yang::origin::DeviceMark;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::{Child, Container, Seed, Text};
use serde_json::value::RawValue;
use std::borrow::Cow;

/// The treatment of values that their type refuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OddValues {
    /// They are errors.
    Refused,
    /// They are repaired, except in keys. A leaf with NaN or an infinity gets the value `UNSET`,
    /// so that the constraints on its presence hold. All others are errors.
    Repaired,
    /// They are repaired, except in keys. All others are left out, and marked in the extras. A key
    /// takes its entry with it.
    Omitted,
}

/// The lengths of the extras before a part of the text.
#[derive(Clone, Copy)]
pub(super) struct ExtrasPosition {
    marks: usize,
    emptied: usize,
}

impl<'s> JsonParser<'s> {
    /// Creates a parser for the data of an application. Only its state, its notifications and
    /// its output may have odd values.
    pub fn for_device(schema: &'s Schema, seed: Seed, content: ParsedContent) -> Self {
        let odd_values = match content {
            ParsedContent::State => OddValues::Omitted,
            ParsedContent::Output => OddValues::Repaired,
            ParsedContent::Configuration | ParsedContent::Input => OddValues::Refused,
        };
        Self { odd_values, takes_bytes: true, ..Self::new(schema, seed, content) }
    }

    /// Returns the value as a JSON string if it is an object with bytes, and else as it is.
    pub(super) fn without_bytes<'j>(&self, node: NodeId, json: &'j str) -> Cow<'j, str> {
        let may_have_bytes = self.takes_bytes && json.starts_with('{');
        let string = may_have_bytes.then(|| string_of_bytes(self.schema, node, json)).flatten();
        string.map_or(json.into(), Cow::Owned)
    }

    /// Returns the data of `node`, if there are any. Of entries with the same keys, the later
    /// ones may be left out.
    pub fn finish(&self, node: NodeId, data: ParsedNode) -> Result<Option<Child>, DataError> {
        let (child, repetition) = data.finish_distinct(self.schema, self.seed, node);
        match repetition {
            None => {}
            Some(error) if self.odd_values == OddValues::Omitted => {
                self.extras.borrow_mut().count_marked(error);
                self.mark_invalid(node)?;
            }
            Some(error) => return Err(error),
        }
        Ok(child)
    }

    /// Returns one value of a leaf or leaf-list, or `None` if it is left out.
    pub(super) fn leaf_value(
        &self,
        node: NodeId,
        json: &RawValue,
    ) -> Result<Option<Text>, DataError> {
        self.scalar(node, json).map(Some).or_else(|error| self.odd_value(node, json.get(), error))
    }

    fn odd_value(
        &self,
        node: NodeId,
        json: &str,
        error: DataError,
    ) -> Result<Option<Text>, DataError> {
        let info = self.schema.node(node);
        if self.odd_values == OddValues::Refused || info.is_key() {
            return self.omit(node, error).map(|()| None);
        }

        let json = &*self.without_bytes(node, json);
        // serde_json writes NaN as null.
        let lacks_number = is_not_finite(json) || json == "null";
        match repaired_scalar(self.schema, node, json, error) {
            Ok(value) => Ok(Some(value)),
            Err(error) if self.odd_values == OddValues::Repaired && lacks_number => {
                self.extras.borrow_mut().count_dropped(error);
                Ok(info.elements().is_none().then(|| UNSET.into()))
            }
            Err(error) => self.omit(node, error).map(|()| None),
        }
    }

    /// Returns the data of a member with the value `null`, which is mostly absent.
    pub(super) fn null_member(&self, node: NodeId) -> Result<Option<Child>, DataError> {
        let is_required =
            matches!(&self.schema.node(node).kind, NodeKind::Leaf(leaf) if leaf.mandatory);
        if self.odd_values == OddValues::Repaired && is_required && has_decimals(self.schema, node)
        {
            let error = DataError::new(DataErrorKind::InvalidValue, "null is not a number");
            return Ok(self.odd_value(node, "null", error)?.map(Child::Leaf));
        }

        if self.records_nulls {
            self.extras.borrow_mut().emptied.push(path_of(node));
        }
        Ok(None)
    }

    /// Returns the content of anydata or anyxml as XML, or `None` if it is left out.
    pub(super) fn any_value(&self, node: NodeId, json: &str) -> Result<Option<String>, DataError> {
        let json = &*self.without_bytes(node, json);
        let json = match self.odd_values {
            OddValues::Refused => json.into(),
            OddValues::Repaired | OddValues::Omitted => {
                with_allowed_characters(json, char::REPLACEMENT_CHARACTER)
            }
        };
        let xml = xml_of(self.schema, node, &json);
        xml.map(Some).or_else(|error| self.omit(node, error).map(|()| None))
    }

    /// Leaves out a node, or returns its error if this parser leaves out nothing.
    fn omit(&self, node: NodeId, error: DataError) -> Result<(), DataError> {
        if self.odd_values != OddValues::Omitted {
            return Err(error);
        }
        self.extras.borrow_mut().count_marked(error.below(&path_of(node)));
        self.mark_invalid(node)
    }

    /// Records that the device has given invalid data for a child of the open object.
    pub(super) fn mark_invalid(&self, node: NodeId) -> Result<(), DataError> {
        growth::take(MEMORY_OF_MARK)?;
        let mark = (path_of(node), DeviceMark::Invalid);
        let marks = &mut self.extras.borrow_mut().marks;
        if marks.last() != Some(&mark) {
            marks.push(mark);
        }
        Ok(())
    }

    /// Returns the present end of the extras.
    pub(super) fn extras_position(&self) -> ExtrasPosition {
        let extras = self.extras.borrow();
        ExtrasPosition { marks: extras.marks.len(), emptied: extras.emptied.len() }
    }

    /// Forgets the paths in the extras of a part that is left out.
    pub(super) fn truncate_extras(&self, start: ExtrasPosition) {
        let mut extras = self.extras.borrow_mut();
        extras.marks.truncate(start.marks);
        extras.emptied.truncate(start.emptied);
    }

    /// Adds an entry whose extras begin at `start`. Without a valid key, it may be left out.
    pub(super) fn push_entry(
        &self,
        list: NodeId,
        data: &mut ParsedNode,
        entry: Container,
        start: ExtrasPosition,
    ) -> Result<(), DataError> {
        let pushed = data.push(self.schema, self.seed, list, entry);
        if self.odd_values != OddValues::Omitted {
            return pushed;
        }

        match pushed {
            Ok(()) if self.schema.keys(list).is_empty() => {
                self.set_position(start, data.entries());
                Ok(())
            }
            Err(error) if matches!(error.kind, DataErrorKind::MissingKey { .. }) => {
                if !self.has_invalid_key(start) {
                    self.extras.borrow_mut().count_marked(error);
                }
                self.truncate_extras(start);
                self.mark_invalid(list)
            }
            other => other,
        }
    }

    /// Fails if an entry has an invalid key, although its path has a valid one.
    pub(super) fn check_keys(&self, start: ExtrasPosition) -> Result<(), DataError> {
        if self.has_invalid_key(start) {
            return Err(DataError::new(DataErrorKind::InvalidValue, "a key differs from the path"));
        }
        Ok(())
    }

    fn has_invalid_key(&self, start: ExtrasPosition) -> bool {
        let extras = self.extras.borrow();
        let mut marked =
            extras.marks.iter().skip(start.marks).filter_map(|(path, _)| path.0.last());
        marked.any(|step| self.schema.node(step.node).is_key())
    }

    /// Lets the marks of an entry without keys name it by its position.
    fn set_position(&self, start: ExtrasPosition, position: usize) {
        let position = u32::try_from(position).unwrap_or(u32::MAX);
        for (path, _) in self.extras.borrow_mut().marks.iter_mut().skip(start.marks) {
            if let Some(entry) = path.0.first_mut() {
                entry.selector = Selector::Position(position);
            }
        }
    }
}

fn path_of(node: NodeId) -> InstancePath {
    InstancePath::default().child(node, Selector::None)
}
