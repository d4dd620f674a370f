//! The notification that a subscriber gets for an event, under its access rules and its filter.

use super::event::{CONFIG_CHANGE, StreamEvent};
use quorate_model::base::limits::SHORT_MESSAGE_BYTES;
use quorate_model::base::steps::Steps;
use quorate_model::base::time::EventTime;
use quorate_model::nacm::rights::Rights;
use quorate_model::request::events::notification::notification_at;
use quorate_model::request::filter::event::EventFilter;
use quorate_model::yang::build::{ParsedContent, add_entry, rooted};
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, ChildRef, Container, ContainerRef, Seed, Tree};
use quorate_model::yang::xpath::EvaluationError;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// An event with the forms that all subscribers share. Each is computed when it is first needed.
#[derive(Debug)]
pub struct SharedEvent {
    pub event: StreamEvent,
    /// `None` inside if the event does not fit the YANG modules, because they have changed.
    parsed: OnceLock<Option<ParsedEvent>>,
    unrestricted: OnceLock<Arc<VisibleEvent>>,
}

/// An event as a subscriber may see it. Subscribers that may see all of it share one value.
#[derive(Debug)]
pub struct VisibleEvent {
    pub time: EventTime,
    /// The notification below its ancestors.
    pub tree: Tree,
    /// The instance that contains the notification `node`.
    pub instance: InstancePath,
    pub node: NodeId,
    pub content: Container,
    /// True if encoding it takes no noticeable time.
    pub is_short: bool,
    messages: Mutex<BTreeMap<&'static str, Arc<[u8]>>>,
}

impl VisibleEvent {
    /// Returns the message in the format with this name. `encode` is called only if there is none yet.
    pub fn encoded(&self, format: &'static str, encode: impl FnOnce() -> Vec<u8>) -> Arc<[u8]> {
        let mut messages = self.messages.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(messages.entry(format).or_insert_with(|| encode().into()))
    }
}

#[derive(Debug)]
struct ParsedEvent {
    instance: InstancePath,
    node: NodeId,
    content: Container,
}

/// The decision about an event for one subscriber.
#[derive(Debug)]
pub enum EventDelivery {
    Send(Arc<VisibleEvent>),
    Denied,
    /// The filter or the YANG modules exclude the event.
    Skip,
}

impl SharedEvent {
    pub fn new(event: StreamEvent) -> Self {
        Self { event, parsed: OnceLock::new(), unrestricted: OnceLock::new() }
    }

    /// Decides what a subscriber gets. The filter sees only what `rights` permit to read.
    ///
    /// # Errors
    /// The filter takes more steps than `steps` grants, or reaches another limit.
    pub fn deliver(
        &self,
        schema: &Arc<Schema>,
        rights: Option<&Rights>,
        filter: Option<&EventFilter>,
        steps: &Steps<'_>,
    ) -> Result<EventDelivery, EvaluationError> {
        let Some(ParsedEvent { instance, node, content }) =
            self.parsed.get_or_init(|| ParsedEvent::parse(schema, &self.event))
        else {
            return Ok(EventDelivery::Skip);
        };
        let mut visible = None;
        if let Some(rights) = rights {
            let Some(hides) = rights.receiving(instance, *node) else {
                return Ok(EventDelivery::Denied);
            };
            let has_edits = self.event.path == CONFIG_CHANGE;
            let is_hidden_edit =
                |entry: ContainerRef<'_>| has_edits && hides_target(schema, rights, entry);
            visible = Some(pruned(schema, content.as_ref(), &hides, &is_hidden_edit))
                .filter(|it| it != content);
        }
        let tree = || {
            let child = Child::Container(visible.as_ref().unwrap_or(content).clone());
            Tree {
                root: rooted(schema, Seed::default(), &instance.0, *node, child),
                ..Tree::default()
            }
        };
        if let Some(filter) = filter
            && !filter.passes(schema, &tree(), *node, steps)?
        {
            return Ok(EventDelivery::Skip);
        }
        let (time, is_short) = (self.event.time, self.event.content.len() <= SHORT_MESSAGE_BYTES);
        let show = || {
            Arc::new(VisibleEvent {
                time,
                tree: tree(),
                instance: instance.clone(),
                node: *node,
                content: visible.as_ref().unwrap_or(content).clone(),
                is_short,
                messages: Mutex::default(),
            })
        };
        Ok(EventDelivery::Send(if visible.is_some() {
            show()
        } else {
            Arc::clone(self.unrestricted.get_or_init(show))
        }))
    }
}

impl ParsedEvent {
    fn parse(schema: &Schema, event: &StreamEvent) -> Option<Self> {
        let (instance, node) = notification_at(schema, &event.path)?;
        let parser = JsonParser::new(schema, Seed::default(), ParsedContent::Output);
        let content = parser.object(Some(node), &event.content).ok().or_else(|| {
            // The change is still reported if its targets have left the YANG modules.
            let mut content: Map<String, Value> = serde_json::from_str(&event.content).ok()?;
            content.remove("edit").filter(|_| event.path == CONFIG_CHANGE)?;
            parser.object(Some(node), &Value::Object(content).to_string()).ok()
        })?;
        Some(Self { instance, node, content })
    }
}

/// Returns whether the user may not read the target of an entry of the list `edit`.
fn hides_target(schema: &Schema, rights: &Rights, edit: ContainerRef<'_>) -> bool {
    let target = edit.iter().find(|(node, _)| *schema.node(*node).name == *"target");
    let path = target.and_then(|(node, _)| path_text::parse(schema, edit.leaf(node)?));
    target.is_some() && path.is_none_or(|path| rights.readable_steps(&path) < path.0.len())
}

/// Returns `data` without some nodes and entries. The recursion is as deep as the schema.
fn pruned(
    schema: &Schema,
    data: ContainerRef<'_>,
    hides: &dyn Fn(NodeId) -> bool,
    hides_entry: &dyn Fn(ContainerRef<'_>) -> bool,
) -> Container {
    let mut visible = Container::default();
    let is_hidden = |node| hides(node) || schema.keys(node).iter().any(|key| hides(*key));
    for (node, child) in data.iter().filter(|(node, _)| !is_hidden(*node)) {
        let mut kept = None;
        match child {
            ChildRef::Container(inner) => {
                kept = Some(Child::Container(pruned(schema, inner, hides, hides_entry)));
            }
            ChildRef::List(entries) => {
                for (_, entry) in entries.iter().filter(|(_, entry)| !hides_entry(*entry)) {
                    let entry = pruned(schema, entry, hides, hides_entry);
                    // The entries had different keys, and still have them.
                    add_entry(schema, Seed::default(), node, &mut kept, entry).unwrap_or_default();
                }
            }
            ChildRef::Leaf(_) | ChildRef::LeafList(_) | ChildRef::Any(_) => {
                kept = Some(child.to_owned())
            }
        }
        kept.into_iter().for_each(|child| visible.set(node, child));
    }
    visible
}
