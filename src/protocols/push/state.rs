//! The state in `/streams` and `/subscriptions` (RFC 8639, 3), and in `/system-capabilities`
//! (RFC 9196).

use super::MS_PER_CENTISECOND;
use super::parameters::Parameters;
use super::selection::StateSources;
use crate::limits::{PROVIDER_PERIOD_MS_MIN, PUSH_PERIOD_MS_MIN};
use quorate_model::request::filter::demand::is_inside;
use quorate_model::state::operational::streams::ReplayLog;
use quorate_model::state::server::Server;
use quorate_model::yang::build::{ParsedContent, add_entry};
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{CONFIGURED_SUBSCRIPTIONS, NodeId, SUBSCRIPTIONS, Schema};
use quorate_model::yang::tree::{Child, Container, Seed};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

const CAPABILITIES: &str = "ietf-notification-capabilities:subscription-capabilities";

// Values of the type `notification-support`, which is a set of bits.
const NO_DATA: &str = "";
const CONFIG: &str = "config-changes";
const CONFIG_AND_STATE: &str = "config-changes state-changes";

/// A dynamic subscription, as `/subscriptions` shows it.
#[derive(Clone)]
pub struct ListedSubscription {
    id: u32,
    pub options: Parameters,
    receiver: String,
    pub sent: u64,
    pub excluded: u64,
    pub is_suspended: bool,
}

/// The state of a configured subscription on this member.
#[derive(Clone, Default)]
pub struct ConfiguredState {
    pub id: u32,
    /// The reason why it is invalid.
    pub error: Option<String>,
    pub is_concluded: bool,
    /// The member that sends the shared data, if there are several members.
    pub sent_by: Option<String>,
    /// The receivers to which this member sends.
    pub receivers: Vec<(String, ReceiverState)>,
}

/// The state of a receiver, with its counters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReceiverState {
    pub phase: ReceiverPhase,
    pub error: Option<String>,
    pub sent: u64,
    pub excluded: u64,
    /// The size of the last message under the current options that some collectors would truncate.
    pub long_message_bytes: Option<usize>,
}

/// The values of the leaf `state` (RFC 8639, 2.5.1).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReceiverPhase {
    #[default]
    Connecting,
    Active,
    Suspended,
    Disconnected,
}

/// Writes the state into a tree. Each method gets its data only if its top-level node is wanted.
pub struct StateWriter<'a> {
    pub server: &'a Server,
    pub is_requested: &'a dyn Fn(NodeId) -> bool,
    pub root: &'a mut Container,
}

impl ListedSubscription {
    /// Returns an active subscription that has sent nothing yet.
    pub fn new(id: u32, options: Parameters, receiver: String) -> Self {
        Self { id, options, receiver, sent: 0, excluded: 0, is_suspended: false }
    }

    /// Returns a subscription to the operational datastore without further options, or `None` if
    /// the models lack RFC 8639.
    #[cfg(feature = "gnmi")]
    pub fn for_operational(schema: &Arc<Schema>, id: u32, receiver: String) -> Option<Self> {
        let container = schema.child_in_module(None, SUBSCRIPTIONS, "subscriptions").found()?;
        let list = schema.child(Some(container), None, "subscription").found()?;

        let options =
            Parameters::empty(schema, list).with("datastore", "ietf-datastores:operational");
        Some(Self::new(id, options, receiver))
    }

    /// Returns the entry for the list `subscription`.
    fn entry(&self, schema: &Arc<Schema>, list: NodeId) -> Option<Container> {
        let receiver = json!({
            "name": without_keys(&self.receiver),
            "sent-event-records": self.sent,
            "excluded-event-records": self.excluded,
            "state": if self.is_suspended { "suspended" } else { "active" },
        });

        let mut entry = Parameters::empty(schema, list).merged(&self.options).with("id", self.id);
        let receivers = entry.child("receivers")?;
        let content = from_json(schema, receivers, &json!({ "receiver": [receiver] }))?;
        entry.content.set(receivers, content);
        Some(entry.content)
    }
}

impl ConfiguredState {
    /// Returns the state in its entry of the list `subscription`.
    fn entry(&self, schema: &Arc<Schema>, list: NodeId) -> Option<Container> {
        let state = match self.error {
            Some(_) => "invalid",
            None if self.is_concluded => "concluded",
            None => "valid",
        };
        let mut entry = Parameters::empty(schema, list)
            .with("id", self.id)
            .with("configured-subscription-state", state);
        for (name, value) in [("error", &self.error), ("sent-by", &self.sent_by)] {
            if let Some(value) = value {
                entry = entry.with(name, value);
            }
        }

        let receiver = |(name, state): &(String, ReceiverState)| {
            json!({
                "name": name,
                "sent-event-records": state.sent,
                "excluded-event-records": state.excluded,
                "state": state.phase,
                format!("{CONFIGURED_SUBSCRIPTIONS}:error"): state.error,
            })
        };
        let receivers = entry.child("receivers")?;
        let shown = json!({ "receiver": Vec::from_iter(self.receivers.iter().map(receiver)) });
        if let Some(content) = from_json(schema, receivers, &shown) {
            entry.content.set(receivers, content);
        }
        Some(entry.content)
    }
}

impl StateWriter<'_> {
    /// Adds `/streams`.
    pub fn add_streams(&mut self, log: impl FnOnce() -> ReplayLog) {
        let Some(node) = self.requested_node(SUBSCRIPTIONS, "streams") else { return };
        self.set_json(node, &streams(self.server, &log()));
    }

    /// Adds `/subscriptions`, unless there are none.
    pub fn add_subscriptions(
        &mut self,
        listed: impl FnOnce() -> Vec<ListedSubscription>,
        configured: impl FnOnce() -> Vec<ConfiguredState>,
    ) {
        if let Some(node) = self.requested_node(SUBSCRIPTIONS, "subscriptions")
            && let Some(content) =
                subscriptions(&self.server.schema, node, &listed(), &configured())
        {
            self.root.set(node, content);
        }
    }

    /// Adds `/system-capabilities`.
    pub fn add_capabilities(&mut self, sources: impl FnOnce() -> StateSources) {
        if let Some(node) = self.requested_node("ietf-system-capabilities", "system-capabilities") {
            self.set_json(node, &capabilities(self.server, &sources()));
        }
    }

    fn requested_node(&self, module: &str, name: &str) -> Option<NodeId> {
        let node = self.server.schema.child_in_module(None, module, name).found()?;
        (self.is_requested)(node).then_some(node)
    }

    fn set_json(&mut self, node: NodeId, value: &Value) {
        if let Some(content) = from_json(&self.server.schema, node, value) {
            self.root.set(node, content);
        }
    }
}

/// Converts JSON to the data of `node`. Returns `None` if deviations have removed one of its nodes.
pub(super) fn from_json(schema: &Schema, node: NodeId, value: &Value) -> Option<Child> {
    let parser = JsonParser::new(schema, Seed::default(), ParsedContent::State);
    parser.value(node, &value.to_string()).ok()?
}

fn streams(server: &Server, log: &ReplayLog) -> Value {
    let mut entries = Vec::new();
    for stream in &server.streams().0 {
        let mut members = vec![
            ("name", json!(stream.name)),
            ("description", json!(stream.description)),
            ("replay-support", json!([null])),
            ("replay-log-creation-time", json!(log.created.date_and_time())),
        ];
        if let Some(aged) = log.aged {
            members.push(("replay-log-aged-time", json!(aged.date_and_time())));
        }
        entries.push(Value::from_iter(members));
    }

    json!({ "stream": entries })
}

fn subscriptions(
    schema: &Arc<Schema>,
    node: NodeId,
    listed: &[ListedSubscription],
    configured: &[ConfiguredState],
) -> Option<Child> {
    let list = schema.child(Some(node), None, "subscription").found()?;
    let mut entries = None;
    let dynamic = listed.iter().map(|subscription| subscription.entry(schema, list));
    for entry in configured.iter().map(|state| state.entry(schema, list)).chain(dynamic) {
        add_entry(schema, Seed::default(), list, &mut entries, entry?).ok()?;
    }

    let mut content = Container::default();
    content.set(list, entries?);
    Some(Child::Container(content))
}

/// Cuts the path in the name of a receiver before its first key, because every reader sees this
/// name.
fn without_keys(receiver: &str) -> String {
    if let Some((client, path)) = receiver.split_once(": ")
        && let Some((list, _)) = path.split_once('[')
    {
        return format!("{client}: {list}[...]");
    }
    receiver.to_owned()
}

fn capabilities(server: &Server, sources: &StateSources) -> Value {
    let schema = &*server.schema;
    let mut nodes = BTreeSet::from_iter(sources.polled(schema));
    nodes.extend(sources.pushed.iter().copied());

    // The first entry that matches counts, so inner nodes come first.
    let per_node = nodes.into_iter().rev().map(|node| source_capabilities(schema, sources, node));
    let mut datastores = vec![datastore_capabilities("operational", per_node.collect())];
    if server.features.candidate {
        datastores.push(datastore_capabilities("candidate", vec![only_periodic(CONFIG)]));
    }
    if server.features.startup {
        datastores.push(datastore_capabilities("startup", vec![only_periodic(NO_DATA)]));
    }

    let mut general = json!({
        "periodic-notifications-supported": CONFIG_AND_STATE,
        "minimum-update-period": PUSH_PERIOD_MS_MIN / MS_PER_CENTISECOND,
        "on-change-supported": CONFIG_AND_STATE,
        "minimum-dampening-period": 0,
        "supported-excluded-change-type": ["all"],
    });
    if let Some(members) = general.as_object_mut().filter(|_| schema.has_envelope()) {
        let metadata = json!({ "notification-envelope": true, "metadata": { "hostname-sequence-number": true } });
        members.insert("ietf-yp-notification:notification-metadata".into(), metadata);
        members.insert(
            "ietf-yang-push-revision:yang-push-module-revision-supported".into(),
            true.into(),
        );
    }

    json!({ "datastore-capabilities": datastores, CAPABILITIES: general })
}

fn datastore_capabilities(name: &str, per_node: Vec<Value>) -> Value {
    json!({
        "datastore": format!("ietf-datastores:{name}"),
        "per-node-capabilities": per_node,
    })
}

/// Returns the entry of `per-node-capabilities` for a source of state at `node`.
fn source_capabilities(schema: &Schema, sources: &StateSources, node: NodeId) -> Value {
    let is_below = |nodes: &[NodeId]| nodes.iter().any(|outer| is_inside(schema, node, *outer));
    let on_change = if is_below(&sources.pushed) { CONFIG_AND_STATE } else { CONFIG };
    let period_ms =
        if is_below(&sources.provided) { PROVIDER_PERIOD_MS_MIN } else { PUSH_PERIOD_MS_MIN };

    let mut path = InstancePath::default();
    for step in schema.path_to(Some(node)) {
        path = path.child(step, Selector::None);
    }

    json!({
        "node-selector": path_text::print(schema, &path),
        CAPABILITIES: {
            "on-change-supported": on_change,
            "minimum-update-period": period_ms / MS_PER_CENTISECOND,
            "supported-excluded-change-type": ["all"],
        },
    })
}

/// Returns the entry of `per-node-capabilities` for a datastore without on-change subscriptions.
fn only_periodic(supported: &str) -> Value {
    json!({
        "node-selector": "/",
        CAPABILITIES: {
            "on-change-supported": NO_DATA,
            "periodic-notifications-supported": supported,
        },
    })
}
