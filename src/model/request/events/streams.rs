//! Event streams (RFC 5277, 3.2). Each is a selection from the one event log.

use super::notification::{MODULE, OPERATION, STREAM};
use crate::request::access::operation_node;
use crate::request::error::{ErrorTag, ErrorType, RequestError};
use crate::request::filter::demand::is_inside;
use crate::request::keyed_path::KeyedPath;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{ModuleId, NodeId, NodeKind, Schema};

/// The streams of a node. The first one is `NETCONF`, which has all events.
#[derive(Debug, Clone)]
pub struct Streams(pub Vec<NamedStream>);

/// A stream.
#[derive(Debug, Clone)]
pub struct NamedStream {
    pub name: String,
    pub description: String,
    pub events: EventSelection,
}

/// The events that match one of the patterns.
#[derive(Debug, Clone, Default)]
pub struct EventSelection(pub Vec<EventPattern>);

/// A kind of events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EventPattern {
    Everything,
    /// The notifications that a module defines.
    Module(ModuleId),
    /// The notifications at or below a path.
    Path(KeyedPath),
}

impl Default for Streams {
    fn default() -> Self {
        let events = EventSelection(vec![EventPattern::Everything]);
        Self(vec![NamedStream {
            name: STREAM.to_owned(),
            description: "All events of this server".to_owned(),
            events,
        }])
    }
}

impl Streams {
    /// Returns the events of a stream. The name of a module with notifications is one, too.
    ///
    /// # Errors
    /// There is none with this name.
    pub fn events(&self, schema: &Schema, name: &str) -> Result<EventSelection, RequestError> {
        if let Some(stream) = self.0.iter().find(|it| it.name == name) {
            return Ok(stream.events.clone());
        }
        if let Some(module) = schema.module_by_name(name)
            && schema
                .nodes
                .iter()
                .any(|it| it.module == module && matches!(it.kind, NodeKind::Notification))
        {
            return Ok(EventSelection(vec![EventPattern::Module(module)]));
        }

        let rpc = operation_node(schema, MODULE, OPERATION);
        let nodes = rpc.into_iter().chain(schema.child(rpc, None, "stream").found());
        let path = nodes.fold(InstancePath::default(), |path, it| path.child(it, Selector::None));
        let names: Vec<&str> = self.0.iter().map(|it| &*it.name).collect();
        let message = format!(
            "there is no such stream, only {}, and the modules with notifications",
            names.join(", ")
        );
        Err(RequestError::new(ErrorType::Application, ErrorTag::InvalidValue, message).at(path))
    }
}

impl EventSelection {
    /// Returns whether it leaves out no event.
    pub fn is_everything(&self) -> bool {
        self.0.contains(&EventPattern::Everything)
    }

    /// Returns whether it has the notification `node` of this instance.
    pub fn has(&self, schema: &Schema, instance: &InstancePath, node: NodeId) -> bool {
        self.0.iter().any(|pattern| match pattern {
            EventPattern::Everything => true,
            EventPattern::Module(module) => schema.node(node).module == *module,
            EventPattern::Path(path) => {
                is_inside(schema, node, path.node) && path.keys.are_in(schema, instance)
            }
        })
    }

    /// Returns whether it has the notification `node` of any instance.
    pub fn can_have(&self, schema: &Schema, node: NodeId) -> bool {
        self.0.iter().any(|pattern| match pattern {
            EventPattern::Everything => true,
            EventPattern::Module(module) => schema.node(node).module == *module,
            EventPattern::Path(path) => is_inside(schema, node, path.node),
        })
    }

    /// Returns the top-level nodes of its events as `module:name`, or `None` if they can be any.
    pub fn tops(&self, schema: &Schema) -> Option<Vec<String>> {
        let top = |pattern: &EventPattern| {
            let EventPattern::Path(path) = pattern else { return None };
            let top = schema.ancestors(path.node).last().unwrap_or(path.node);
            Some(format!("{}:{}", schema.module_of(top).name, schema.node(top).name))
        };
        self.0.iter().map(top).collect()
    }
}

impl EventPattern {
    /// Parses a path, or the name of a module.
    ///
    /// # Errors
    /// The models have no such notifications.
    pub fn parse(schema: &Schema, text: &str) -> Result<Self, String> {
        if text == "/" {
            Ok(Self::Everything)
        } else if text.starts_with('/') {
            let path =
                KeyedPath::parse(schema, text)?.filter(|it| has_notification(schema, it.node));
            path.map(Self::Path)
                .ok_or_else(|| format!("the models have no notification at or below {text}"))
        } else {
            let module = schema.module_by_name(text).filter(|it| schema.module(*it).implemented);
            module.map(Self::Module).ok_or_else(|| {
                format!("{text} is neither a path nor a module that the agent serves")
            })
        }
    }
}

/// The recursion is as deep as the schema.
fn has_notification(schema: &Schema, node: NodeId) -> bool {
    matches!(schema.node(node).kind, NodeKind::Notification)
        || !schema.notifications(Some(node)).is_empty()
        || schema.children(Some(node)).iter().any(|child| has_notification(schema, *child))
}
