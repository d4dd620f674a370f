//! The data of `quorate mock`: configuration, state and replies from the files of a folder.
//!
//! The files can come from another device, so whatever does not fit the models is named and left out.

#[cfg(test)]
mod fuzz;
mod items;
pub(crate) mod merging;
mod reader;
mod replies;
#[cfg(test)]
mod tests;

use self::items::Items;
use self::reader::FileReader;
use crate::app_protocol::offers::is_of_device;
use crate::limits::MOCK_ERRORS_LISTED_MAX;
use quorate_client::Failure;
use quorate_model::datastore::apply::tree_of;
use quorate_model::document::read_document;
use quorate_model::yang::json::parse::parse_path;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, NodeKind, OrderedBy, Schema};
use quorate_model::yang::tree::{Seed, Tree};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

/// The content of one file, or of all.
#[derive(Default, Clone)]
pub(crate) struct MockData {
    configuration: Items,
    state: Items,
    /// The outputs and errors by the paths of their operations.
    pub(crate) replies: BTreeMap<String, Result<Value, Failure>>,
}

/// A part of the configuration that one edit can replace.
#[derive(PartialEq, Eq)]
pub(crate) struct TopNode {
    pub(crate) path: String,
    pub(crate) value: Value,
    /// True for an entry of a list that the user orders.
    pub(crate) is_ordered: bool,
}

impl MockData {
    /// Parses a file, and returns its data with the errors in it. A file with the name of an rpc or
    /// action has its output.
    ///
    /// # Errors
    /// The file is neither XML nor JSON.
    pub(crate) fn parse(
        schema: &Schema,
        name: &str,
        text: &str,
    ) -> Result<(Self, Vec<String>), String> {
        let body = replies::without_headers(text);
        let documents = replies::documents(body.as_deref().unwrap_or(text))
            .map_err(|error| error.to_string())?;

        let mut data = Self::default();
        let stem = Path::new(name).file_stem().unwrap_or_default().to_string_lossy();
        let operations = operations_named(schema, &stem);
        if operations.is_empty() {
            let mut items = Items::default();
            let mut errors = Vec::new();
            for document in &documents {
                let (more_items, more_errors) = FileReader::read(schema, name, document, None)?;
                items.merge(more_items);
                errors.extend(more_errors);
            }
            (data.configuration, data.state) = items.inside_their_containers(schema).split(schema);
            return Ok((data, shortened(name, errors)));
        }

        let text = documents.first().map_or("", String::as_str);
        if let Some(failure) = replies::failure(text) {
            let paths = operations.into_iter().map(|operation| schema.path_names(operation));
            data.replies.extend(paths.map(|path| (path, Err(failure.clone()))));
            return Ok((data, Vec::new()));
        }

        // Actions in several places can have one name. The file is for those that it fits best.
        let mut readings = Vec::new();
        for operation in operations {
            readings.push((operation, FileReader::read(schema, name, text, Some(operation))?));
        }
        let all_errors = readings.iter().map(|(_, (_, errors))| errors);
        let fewest = all_errors.min_by_key(|errors| errors.len()).cloned().unwrap_or_default();
        for (operation, (items, errors)) in readings {
            if errors.len() == fewest.len() {
                data.replies.insert(schema.path_names(operation), Ok(items.to_json(schema)));
            }
        }
        Ok((data, shortened(name, fewest)))
    }

    /// Returns whether it has no configuration, no state and no reply.
    pub(crate) fn is_empty(&self) -> bool {
        self.configuration.is_empty() && self.state.is_empty() && self.replies.is_empty()
    }

    /// Returns the top-level nodes of the configuration, and each entry of a list at the top alone.
    pub(crate) fn configuration(&self, schema: &Schema) -> Vec<TopNode> {
        let mut found = Vec::new();
        for node in self.configuration.nodes() {
            let is_ordered =
                schema.node(node).elements().is_some_and(|it| it.order == OrderedBy::User);
            for (step, item) in self.configuration.instances(node) {
                let path = path_text::print(schema, &InstancePath(vec![step.clone()]));
                found.push(TopNode { path, value: item.to_json(schema), is_ordered });
            }
        }
        found
    }

    /// Returns the configuration, unless it contradicts itself.
    pub(crate) fn tree(&self, schema: &Schema) -> Option<Tree> {
        let text = self.configuration.to_json(schema).to_string();
        tree_of(schema, Seed::default(), &read_document(text.as_bytes(), schema).ok()?).ok()
    }

    /// Returns the paths of the top-level nodes that have state.
    pub(crate) fn state_paths(&self, schema: &Schema) -> Vec<String> {
        self.state.nodes().map(|node| schema.path_names(node)).collect()
    }

    /// Returns the state as paths with values, each of which fits into a message.
    pub(crate) fn state_chunks(&self, schema: &Schema) -> Vec<(String, Value)> {
        let mut chunks = Vec::new();
        self.state.add_chunks(schema, &InstancePath::default(), &mut chunks);
        chunks
    }

    /// Removes the configuration at the path of an error, or else the nearest node above it. Returns
    /// its file and line.
    pub(crate) fn leave_out(&mut self, schema: &Schema, path: &str) -> Option<String> {
        self.configuration.remove(schema, &parse_path(schema, path).ok()?.0)
    }
}

/// Returns the operations with this name, unless it is also that of top-level data.
fn operations_named(schema: &Schema, name: &str) -> Vec<NodeId> {
    if !schema.children_named(None, name).is_empty() {
        return Vec::new();
    }
    let ids = (0..).map(NodeId).take(schema.nodes.len());
    ids.filter(|id| matches!(schema.node(*id).kind, NodeKind::Rpc { .. } | NodeKind::Action { .. }))
        .filter(|id| *schema.node(*id).name == *name && is_of_device(schema, *id))
        .collect()
}

fn shortened(name: &str, mut errors: Vec<String>) -> Vec<String> {
    if let Some(more @ 1..) = errors.len().checked_sub(MOCK_ERRORS_LISTED_MAX) {
        errors.truncate(MOCK_ERRORS_LISTED_MAX);
        errors.push(format!("{name}: {more} more parts are left out"));
    }
    errors
}
