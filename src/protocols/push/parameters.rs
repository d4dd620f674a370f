//! Reads and writes the parameters of subscriptions by their names.

use super::MS_PER_CENTISECOND;
use super::refusal::{NO_NAMED_FILTERS, Reason, TargetKind, bad_filter, refusal};
use quorate_model::base::time::EventTime;
use quorate_model::datastore::apply::choices::exclude_each_other;
use quorate_model::request::call::Call;
use quorate_model::request::error::ErrorInfo;
use quorate_model::request::error::RequestError;
use quorate_model::request::events::subscriptions::Part;
use quorate_model::state::input::required;
use quorate_model::yang::error::Cause;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, ChildRef, Container, Text};
use quorate_model::yang::types::date_time::microseconds;
use std::sync::Arc;

/// The content of an operation, of a notification, or of an entry in `/subscriptions`.
///
/// These use the same groupings, so their children have equal names but are different schema nodes.
#[derive(Clone)]
pub struct Parameters {
    pub(super) schema: Arc<Schema>,
    node: NodeId,
    pub content: Container,
}

impl Parameters {
    /// Returns the input of an operation, or its error as the RFCs name it.
    pub fn from_call(schema: &Arc<Schema>, call: &Call) -> Result<Self, RequestError> {
        let content = call.input.clone().map_err(|error| input_refusal(schema, *error))?;
        Ok(Self { content, ..Self::empty(schema, call.operation) })
    }

    /// Returns a node without content.
    pub fn empty(schema: &Arc<Schema>, node: NodeId) -> Self {
        Self { schema: Arc::clone(schema), node, content: Container::default() }
    }

    /// Returns a part of the configuration of subscriptions.
    pub(super) fn from_part(schema: &Arc<Schema>, part: &Part) -> Self {
        Self { content: part.content.clone(), ..Self::empty(schema, part.node) }
    }

    pub(super) fn to_part(&self) -> Part {
        Part { node: self.node, content: self.content.clone() }
    }

    /// Removes a child, if it exists.
    pub(super) fn without(mut self, name: &str) -> Self {
        if let Some(node) = self.child(name) {
            self.content.remove(node);
        }
        self
    }

    /// Returns the schema node of a child, whichever module defines it.
    pub(super) fn child(&self, name: &str) -> Option<NodeId> {
        self.schema.child(Some(self.node), None, name).found()
    }

    /// Returns the value of a leaf, or the XML of an anydata node.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        match self.content.get(self.child(name)?)? {
            ChildRef::Leaf(text) => Some(text),
            ChildRef::Any(xml) => Some(xml),
            _ => None,
        }
    }

    /// Returns the values of a leaf-list.
    pub(super) fn leaf_list(&self, name: &str) -> Vec<Text> {
        match self.child(name).and_then(|node| self.content.leaf_list(node)) {
            Some(values) => values.iter().map(|(_, value)| value.into()).collect(),
            None => Vec::new(),
        }
    }

    /// Returns the content of a container.
    pub(super) fn container(&self, name: &str) -> Option<Self> {
        let node = self.child(name)?;
        let content = self.content.container(node)?.to_owned();
        Some(Self { content, ..Self::empty(&self.schema, node) })
    }

    /// Returns the value of a leaf of the type `date-and-time`.
    pub(super) fn time(&self, name: &str) -> Option<EventTime> {
        let text = self.text(name)?;
        Some(EventTime(microseconds(text).unwrap_or_default()))
    }

    /// Returns the value of a leaf of the type `centiseconds`, in milliseconds.
    pub(super) fn milliseconds(&self, name: &str) -> Option<u64> {
        let centiseconds: u64 = self.text(name)?.parse().ok()?;
        Some(centiseconds * MS_PER_CENTISECOND)
    }

    /// Returns the id of the subscription.
    pub fn id(&self) -> Result<u32, RequestError> {
        required(self.text("id").and_then(|id| id.parse().ok()), "id")
    }

    /// Sets a leaf of the output or the input, if the models have it.
    pub fn with(mut self, name: &str, value: impl ToString) -> Self {
        let output = self.schema.output(self.node);
        let in_output = output.iter().copied().find(|leaf| *self.schema.node(*leaf).name == *name);

        if let Some(leaf) = in_output.or(self.child(name)) {
            self.content.set(leaf, Child::Leaf(value.to_string().into()));
        }
        self
    }

    /// Copies the children of `other` for which this node has a child with the same name.
    pub fn merged(mut self, other: &Self) -> Self {
        let schema = &other.schema;
        for (source, child) in other.content.iter() {
            let name = &schema.node(source).name;
            let Some(node) = self.child(name) else { continue };

            let child = match other.container(name) {
                Some(added) => {
                    let own = self.container(name).unwrap_or_else(|| Self::empty(schema, node));
                    Child::Container(own.merged(&added).content)
                }
                None => child.to_owned(),
            };

            // A node replaces the other cases of its choices (RFC 7950, 7.9).
            for sibling in schema.children(Some(self.node)) {
                if exclude_each_other(&schema.node(node).cases, &schema.node(*sibling).cases) {
                    self.content.remove(*sibling);
                }
            }
            self.content.set(node, child);
        }
        self
    }
}

/// Converts an error of the parser to the one that the RFCs define for the invalid parameter.
fn input_refusal(schema: &Schema, error: RequestError) -> RequestError {
    let last_step = error.path.as_ref().and_then(|path| path.0.last());
    let parameter = last_step.map(|step| &*schema.node(step.node).name);

    match parameter {
        Some("datastore-xpath-filter" | "datastore-subtree-filter") => {
            bad_filter(TargetKind::Datastore, error.message)
        }
        Some("stream-xpath-filter" | "stream-subtree-filter") => {
            bad_filter(TargetKind::Stream, error.message)
        }
        Some("datastore") => refusal(Reason::DatastoreNotSubscribable, error.message),
        Some("encoding") => refusal(Reason::EncodingUnsupported, error.message),
        _ => replace_advice(error),
    }
}

/// Replaces the advice of the parser for parameters that no setting can enable.
fn replace_advice(mut error: RequestError) -> RequestError {
    match (error.cause, error.info.first()) {
        (Some(Cause::Disabled), Some(ErrorInfo::BadElement(name))) => {
            error.message = format!("{name} is not supported: leave it out");
        }
        (Some(Cause::Deviated), _) => NO_NAMED_FILTERS.clone_into(&mut error.message),
        _ => {}
    }
    error
}
