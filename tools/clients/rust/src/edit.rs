//! The edits of the configuration and of pushed state.

use serde::Serialize;
use serde_json::{Value, json};

/// An edit of one node. Its value is JSON, or any type that serializes to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Edit<V = Value> {
    path: String,
    op: Operation,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<V>,
    #[serde(flatten)]
    position: Option<Position>,
}

/// The effect of an edit (RFC 6241, 7.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operation {
    /// Adds the value to the node.
    Merge,
    /// Makes the value the whole content of the node.
    Replace,
    /// Creates the node, and fails if it exists.
    Create,
    /// Deletes the node, and fails if it does not exist.
    Delete,
    /// Deletes the node if it exists.
    Remove,
}

/// The place of an entry in a list that the user orders (RFC 8072, 2.5).
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "insert", content = "point")]
pub enum Position {
    /// Before all other entries.
    First,
    /// After all other entries.
    Last,
    /// Before the entry with this path.
    Before(String),
    /// After the entry with this path.
    After(String),
}

impl<V> Edit<V> {
    /// Returns any edit. `Delete` and `Remove` have no value.
    #[must_use]
    pub fn new(operation: Operation, path: impl Into<String>, value: Option<V>) -> Self {
        Self { path: path.into(), op: operation, value, position: None }
    }

    /// Adds `value` to the node at `path`.
    #[must_use]
    pub fn merge(path: impl Into<String>, value: V) -> Self {
        Self::new(Operation::Merge, path, Some(value))
    }

    /// Makes `value` the whole content of the node at `path`.
    #[must_use]
    pub fn replace(path: impl Into<String>, value: V) -> Self {
        Self::new(Operation::Replace, path, Some(value))
    }

    /// Also places the entry in its list.
    #[must_use]
    pub fn at(self, position: Position) -> Self {
        Self { position: Some(position), ..self }
    }
}

impl Edit {
    /// Deletes the node at `path` if it exists.
    #[must_use]
    pub fn remove(path: impl Into<String>) -> Self {
        Self::new(Operation::Remove, path, None)
    }
}

impl From<Edit> for Value {
    fn from(edit: Edit) -> Self {
        json!(edit)
    }
}
