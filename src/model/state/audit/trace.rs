//! The requests and replies in a trace. They are printed from their parsed form, because only the
//! schema says which values are secrets.

use super::{beginning, masked_path};
use crate::base::limits::{SHORT_FILTER_ELEMENTS, TRACE_BYTES_MAX};
use crate::datastore::edit::{Edit, EditNode, EditOperation, EditValue};
use crate::request::error::{ErrorTag, RequestError};
use crate::request::filter::Filter;
use crate::request::passwords::CLEAR;
use crate::state::read::Read;
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::secrets::MASK;
use crate::yang::secrets::degrees::Secrecy;
use crate::yang::tree::{ChildRef, ContainerRef};

/// Text of the form `shop { name='a' item(delete) { id='b' } }`.
///
/// The recursion of its methods is as deep as the schema. They return `None` if the text is full.
pub struct TraceText<'a> {
    schema: &'a Schema,
    text: String,
}

impl<'a> TraceText<'a> {
    /// Returns the text that `write` produces.
    pub fn build(schema: &'a Schema, write: impl FnOnce(&mut Self) -> Option<()>) -> String {
        let mut trace = Self { schema, text: String::new() };
        if write(&mut trace).is_none() {
            trace.text.push_str("...");
        }
        trace.text.trim_start().to_owned()
    }

    /// Adds texts that contain no secret.
    pub fn plain(&mut self, chunks: &[&str]) -> Option<()> {
        for chunk in chunks {
            let fitting = beginning(chunk, TRACE_BYTES_MAX - self.text.len());
            self.text.push_str(fitting);
            if fitting.len() < chunk.len() {
                return None;
            }
        }
        Some(())
    }

    /// Adds data.
    pub fn data(&mut self, content: ContainerRef<'_>) -> Option<()> {
        for (node, child) in content.iter() {
            match child {
                ChildRef::Leaf(value) => self.leaf(node, value)?,
                ChildRef::Any(_) => self.name(node).and_then(|()| self.plain(&["=", MASK]))?,
                ChildRef::Container(inner) => self.inner(node, inner)?,
                ChildRef::List(list) => {
                    list.iter().try_for_each(|(_, entry)| self.inner(node, entry))?;
                }
                ChildRef::LeafList(list) => {
                    list.iter().try_for_each(|(_, value)| self.leaf(node, value))?;
                }
            }
        }
        Some(())
    }

    /// Adds an edit. A node shows its operation if that is not the one of its parent.
    pub fn edit(&mut self, edit: &Edit) -> Option<()> {
        edit.nodes.iter().try_for_each(|node| self.edit_node(node, EditOperation::Merge))
    }

    /// Adds the nodes that a read selects. The rest of its filter may compare secrets.
    pub fn selection(&mut self, read: &Read) -> Option<()> {
        let schema = self.schema;
        let demand = match (read, read.filter()) {
            (Read::GetSchema { identifier, .. }, _) => return self.plain(&[identifier.as_str()]),
            (_, None) => return self.plain(&["/"]),
            (_, Some(Filter::Subtree(long))) if long.count() > SHORT_FILTER_ELEMENTS => {
                return None;
            }
            (_, Some(filter)) => filter.demand(schema),
        };

        for selected in &demand.selected {
            let Some(last) = *selected else { return self.plain(&["/"]) };
            let known = demand.keys_at(schema, last);
            let step = |node| {
                let keys: Option<Vec<_>> =
                    schema.keys(node).iter().map(|key| known.get(key).cloned()).collect();
                InstanceStep { node, selector: keys.map_or(Selector::None, Selector::Keys) }
            };
            let path = InstancePath(schema.path_to(Some(last)).into_iter().map(step).collect());
            self.plain(&[" ", &masked_path(schema, &path)])?;
        }
        Some(())
    }

    /// Adds an error. Its message can quote the data at its path, so it is often left out.
    pub fn error(&mut self, error: &RequestError) -> Option<()> {
        let schema = self.schema;
        self.plain(&[" ", error.tag.as_str()])?;
        if let Some(app_tag) = &error.app_tag {
            self.plain(&[" ", app_tag])?;
        }

        let mut is_harmless = error.tag == ErrorTag::LockDenied;
        if let Some(path) = &error.path {
            let text = masked_path(schema, path);
            self.plain(&[" at ", &text])?;

            let is_open_leaf =
                |node| schema.type_of(node).is_some() && !schema.is_secret(node, Secrecy::Log);
            is_harmless =
                !text.contains(MASK) && path.0.last().is_some_and(|step| is_open_leaf(step.node));
        }
        if is_harmless { self.plain(&[": ", &error.message]) } else { Some(()) }
    }

    fn edit_node(&mut self, edit: &EditNode, inherited: EditOperation) -> Option<()> {
        self.name(edit.node)?;
        if edit.operation != inherited {
            self.plain(&["(", &format!("{:?}", edit.operation).to_lowercase(), ")"])?;
        }
        match &edit.value {
            EditValue::Absent => return Some(()),
            EditValue::Leaf(value) => return self.value(edit.node, value),
            EditValue::Item(item) => return self.value(edit.node, &item.value),
            EditValue::Any(_) => return self.plain(&["=", MASK]),
            EditValue::Container(_) | EditValue::Entry(_) => self.plain(&[" {"])?,
        }

        let keys = self.schema.keys(edit.node);
        if let Selector::Keys(values) = edit.selector() {
            keys.iter().zip(&values).try_for_each(|(key, value)| self.leaf(*key, value))?;
        }
        for child in edit.opened().children().iter().filter(|child| !keys.contains(&child.node)) {
            self.edit_node(child, edit.operation)?;
        }
        self.plain(&[" }"])
    }

    fn inner(&mut self, node: NodeId, content: ContainerRef<'_>) -> Option<()> {
        self.name(node)?;
        self.plain(&[" {"])?;
        self.data(content)?;
        self.plain(&[" }"])
    }

    fn leaf(&mut self, node: NodeId, value: &str) -> Option<()> {
        self.name(node)?;
        self.value(node, value)
    }

    fn name(&mut self, node: NodeId) -> Option<()> {
        let name: &str = &self.schema.node(node).name;
        self.plain(&[" ", name])
    }

    fn value(&mut self, node: NodeId, value: &str) -> Option<()> {
        if self.schema.is_secret(node, Secrecy::Log) || value.starts_with(CLEAR) {
            return self.plain(&["=", MASK]);
        }
        self.plain(&["='", value, "'"])
    }
}
