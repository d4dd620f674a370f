//! The state in `/streams` and `/subscriptions` (RFC 8639, 3), and in `/system-capabilities` (RFC 9196).

use super::selection::StateSources;
use super::terms::Parameters;
use crate::base::limits::PUSH_PERIOD_MS_MIN;
use crate::management::filter::demand::is_inside;
use crate::management::server::Server;
use crate::yang::build::{ParsedContent, add_entry};
use crate::yang::json::parse::JsonParser;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::path_text;
use crate::yang::schema::{NodeId, SUBSCRIPTIONS, Schema};
use crate::yang::tree::{Child, Container, Seed};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

const CAPABILITIES: &str = "ietf-notification-capabilities:subscription-capabilities";
const BOTH: &str = "config-changes state-changes";

/// A dynamic subscription, as operators see it.
#[derive(Clone)]
pub(crate) struct ListedSubscription {
    pub(crate) terms: Parameters,
    pub(crate) receiver: String,
    pub(crate) sent: u64,
    pub(crate) excluded: u64,
    pub(crate) is_suspended: bool,
}

impl ListedSubscription {
    /// Returns a subscription to the operational datastore without further terms, if the models have RFC 8639.
    #[cfg(feature = "gnmi")]
    pub(crate) fn of_operational(schema: &Arc<Schema>, receiver: String) -> Option<Self> {
        let all = schema.child_in_module(None, SUBSCRIPTIONS, "subscriptions").found()?;
        let list = schema.child(Some(all), None, "subscription").found()?;
        let terms =
            Parameters::empty(schema, list).with("datastore", "ietf-datastores:operational");
        Some(Self { terms, receiver, sent: 0, excluded: 0, is_suspended: false })
    }
}

/// Adds the top-level nodes that `wanted` accepts.
pub(crate) fn add_current(
    server: &Server,
    wanted: &dyn Fn(NodeId) -> bool,
    listed: impl Fn() -> Vec<(u32, ListedSubscription)>,
    sources: impl Fn() -> StateSources,
    root: &mut Container,
) {
    let schema = &server.schema;
    let mut add = |module, name, content: &dyn Fn(NodeId) -> Option<Child>| {
        let node = schema.child_in_module(None, module, name).found().filter(|it| wanted(*it));
        node.zip(node.and_then(content))
            .into_iter()
            .for_each(|(node, child)| root.set(node, child));
    };
    add(SUBSCRIPTIONS, "streams", &|node| parsed(schema, node, &streams(server)?));
    add(SUBSCRIPTIONS, "subscriptions", &|node| subscriptions(schema, node, listed()));
    add("ietf-system-capabilities", "system-capabilities", &|node| {
        parsed(schema, node, &capabilities(server, &sources()))
    });
}

/// Returns `None` if deviations have removed one of the nodes.
fn parsed(schema: &Schema, node: NodeId, value: &Value) -> Option<Child> {
    JsonParser::new(schema, Seed::default(), ParsedContent::State)
        .value(node, &value.to_string())
        .ok()?
}

fn streams(server: &Server) -> Option<Value> {
    let log = server.replay_log.get()?();
    let entries = server.streams().0.iter().map(|it| {
        let times =
            [("replay-log-creation-time", Some(log.created)), ("replay-log-aged-time", log.aged)];
        let times =
            times.into_iter().filter_map(|(name, time)| Some((name, json!(time?.date_and_time()))));
        Value::from_iter(times.chain([
            ("name", json!(it.name)),
            ("description", json!(it.description)),
            ("replay-support", json!([null])),
        ]))
    });
    Some(json!({ "stream": Vec::from_iter(entries) }))
}

fn subscriptions(
    schema: &Arc<Schema>,
    node: NodeId,
    all: Vec<(u32, ListedSubscription)>,
) -> Option<Child> {
    let (list, mut entries) = (schema.child(Some(node), None, "subscription").found()?, None);
    for (id, it) in all {
        let mut entry = Parameters::empty(schema, list).merged(&it.terms).with("id", id);
        let state = if it.is_suspended { "suspended" } else { "active" };
        let receiver = json!({ "name": without_keys(&it.receiver), "sent-event-records": it.sent, "excluded-event-records": it.excluded, "state": state });
        let receivers = entry.child("receivers")?;
        entry
            .content
            .set(receivers, parsed(schema, receivers, &json!({ "receiver": [receiver] }))?);
        add_entry(schema, Seed::default(), list, &mut entries, entry.content).ok()?;
    }
    let mut content = Container::default();
    content.set(list, entries?);
    Some(Child::Container(content))
}

/// Cuts the path in the name of a receiver before its first key, because every reader sees this name.
fn without_keys(receiver: &str) -> String {
    match receiver.split_once(": ").map(|(client, path)| (client, path.split_once('['))) {
        Some((client, Some((list, _)))) => format!("{client}: {list}[...]"),
        Some(_) | None => receiver.to_owned(),
    }
}

fn capabilities(server: &Server, sources: &StateSources) -> Value {
    let schema = &*server.schema;
    let [period, period_of_providers] = PUSH_PERIOD_MS_MIN.map(|ms| ms / 10);
    let of_source = |node: NodeId| {
        let is_in = |nodes: &[NodeId]| nodes.iter().any(|it| is_inside(schema, node, *it));
        let path = schema
            .path_to(Some(node))
            .into_iter()
            .fold(InstancePath::default(), |path, it| path.child(it, Selector::None));
        json!({ "node-selector": path_text::print(schema, &path), CAPABILITIES: {
            "on-change-supported": if is_in(&sources.pushed) { BOTH } else { "config-changes" },
            "minimum-update-period": if is_in(&sources.provided) { period_of_providers } else { period },
            "supported-excluded-change-type": ["all"],
        }})
    };
    let store = |name: &str, nodes: Vec<Value>| json!({ "datastore": format!("ietf-datastores:{name}"), "per-node-capabilities": nodes });
    let without_changes = |name, periodic| {
        store(
            name,
            vec![
                json!({ "node-selector": "/", CAPABILITIES: { "on-change-supported": "", "periodic-notifications-supported": periodic } }),
            ],
        )
    };
    // The first entry that matches counts, so inner nodes come first.
    let nodes = BTreeSet::from_iter(
        sources.sampled(schema).into_iter().chain(sources.pushed.iter().copied()),
    );
    let mut stores = vec![store("operational", nodes.into_iter().rev().map(of_source).collect())];
    stores
        .extend(server.features.candidate.then(|| without_changes("candidate", "config-changes")));
    stores.extend(server.features.startup.then(|| without_changes("startup", "")));
    json!({ "datastore-capabilities": stores, CAPABILITIES: {
        "periodic-notifications-supported": BOTH,
        "minimum-update-period": period,
        "on-change-supported": BOTH,
        "minimum-dampening-period": 0,
        "supported-excluded-change-type": ["all"],
    }})
}
