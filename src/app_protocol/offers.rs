//! The state and the operations that an application offers in `attach`.

use super::message::{invalid, parameters, printable};
use crate::limits::{
    APPLICATION_DEADLINE_MS_MAX, OPERATION_DEADLINE_MS, OPERATION_DEADLINE_MS_MAX,
    PROVIDER_DEADLINE_MS, PROVIDER_PARALLEL_MAX, STATE_AGE_MS_MAX,
};
use quorate_model::base::limits::PARTICIPANT_DEADLINE_MS;
use quorate_model::request::access::{BASE_MODULE, NMDA_MODULE};
use quorate_model::request::error::RequestError;
use quorate_model::request::filter::demand::is_inside;
use quorate_model::request::keyed_path::{KeyedPath, is_data};
use quorate_model::state::operational::{cluster, monitoring};
use quorate_model::yang::schema::{ACCESS_CONTROL, NodeId, NodeKind, Schema};
use serde::Deserialize;
use std::ops::RangeInclusive;

/// The modules whose state and operations belong to the agent.
const OWN_MODULES: [&str; 10] = [
    BASE_MODULE,
    NMDA_MODULE,
    ACCESS_CONTROL,
    monitoring::MODULE,
    cluster::MODULE,
    "ietf-yang-library",
    "ietf-netconf-notifications",
    "nc-notifications",
    "notifications",
    "quorate-notifications",
];

/// Further modules that the agent serves by itself.
pub(crate) const PROTOCOL_MODULES: [&str; 13] = [
    "ietf-netconf-partial-lock",
    "ietf-netconf-private-candidate",
    "ietf-netconf-txid",
    "ietf-nmda-compare",
    "ietf-restconf-monitoring",
    "ietf-subscribed-notifications",
    "ietf-system-capabilities",
    "ietf-yang-push",
    "ietf-yang-schema-mount",
    "quorate-configured-subscriptions",
    "quorate-layout",
    "quorate-netconf",
    "quorate-subscriptions",
];

/// The offers of one application.
#[derive(Debug, Default)]
pub(crate) struct Offers {
    pub(crate) providers: Vec<ProviderOffer>,
    /// The operations with their deadlines in milliseconds.
    pub(crate) operations: Vec<(KeyedPath, u64)>,
    /// The nodes at and below which the application pushes state.
    pub(crate) states: Vec<KeyedPath>,
    /// The nodes at and below which it pushes state for all members. None of them overlaps one of `states`.
    pub(crate) replicated_states: Vec<KeyedPath>,
    pub(crate) linger_ms: u64,
    /// The deadline for `login` in milliseconds, if the application checks logins.
    pub(crate) logins: Option<u64>,
}

/// A node whose state the application returns on request.
#[derive(Debug, Clone)]
pub(crate) struct ProviderOffer {
    pub(crate) path: KeyedPath,
    pub(crate) deadline_ms: u64,
    pub(crate) parallel: u64,
    pub(crate) cache_ms: u64,
    /// True if it returns the entries of its list in a fixed order, and takes `after` and `limit`.
    pub(crate) is_ordered: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct OfferParameters {
    providers: Vec<PathParameters>,
    operations: Vec<PathParameters>,
    states: Vec<String>,
    replicated_states: Vec<String>,
    linger_ms: Option<u64>,
    logins: bool,
    deadline_ms: Option<u64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct PathParameters {
    path: String,
    deadline_ms: Option<u64>,
    parallel: Option<u64>,
    cache_ms: Option<u64>,
    ordered: Option<bool>,
}

impl Offers {
    /// Parses the parameters of `attach`.
    ///
    /// # Errors
    /// A path does not name state or an operation of the device, or a number is out of range.
    pub(crate) fn parse(schema: &Schema, params: &str) -> Result<Self, RequestError> {
        let given: OfferParameters = parameters(params)?;
        let linger_ms = within("linger-ms", given.linger_ms, 0, 0..=STATE_AGE_MS_MAX)?;
        let logins = given.logins.then_some(given.deadline_ms.unwrap_or(PARTICIPANT_DEADLINE_MS));
        let mut offers = Self { linger_ms, logins, ..Self::default() };
        for PathParameters { path, deadline_ms, parallel, cache_ms, ordered } in given.providers {
            let path = state_path(schema, &path)?;
            let is_ordered = ordered == Some(true);
            if is_ordered && schema.node(path.node).list().is_none() {
                let path = printable(&path.text);
                return Err(invalid(format!("{path} is not a list, so it cannot be ordered")));
            }

            let deadlines = 1..=APPLICATION_DEADLINE_MS_MAX;
            offers.providers.push(ProviderOffer {
                path,
                is_ordered,
                deadline_ms: within("deadline-ms", deadline_ms, PROVIDER_DEADLINE_MS, deadlines)?,
                parallel: within("parallel", parallel, 1, 1..=PROVIDER_PARALLEL_MAX)?,
                cache_ms: within("cache-ms", cache_ms, 0, 0..=STATE_AGE_MS_MAX)?,
            });
        }
        for PathParameters { path, deadline_ms, .. } in given.operations {
            let is_operation = |it: &KeyedPath| {
                matches!(schema.node(it.node).kind, NodeKind::Rpc { .. } | NodeKind::Action { .. })
                    && !is_own(schema, it.node)
            };
            let path = keyed(schema, &path)?.filter(is_operation).ok_or_else(|| {
                invalid(format!("{} is not an rpc or action of the device", printable(&path)))
            })?;
            let deadlines = 1..=OPERATION_DEADLINE_MS_MAX;
            let deadline_ms = within("deadline-ms", deadline_ms, OPERATION_DEADLINE_MS, deadlines)?;
            offers.operations.push((path, deadline_ms));
        }
        for path in given.states {
            offers.states.push(state_path(schema, &path)?);
        }
        for path in given.replicated_states {
            offers.replicated_states.push(offers.replicated_path(schema, &path)?);
        }
        Ok(offers)
    }

    fn replicated_path(&self, schema: &Schema, text: &str) -> Result<KeyedPath, RequestError> {
        let path = state_path(schema, text)?;
        let is_above = |one: &KeyedPath, other: &KeyedPath| is_inside(schema, other.node, one.node);
        // Each device has its own configuration in use.
        let error = if schema.node(path.node).config {
            "is configuration: only nodes with `config false` can be replicated"
        } else if self.states.iter().any(|it| is_above(it, &path) || is_above(&path, it)) {
            "overlaps a path in `states`"
        } else {
            return Ok(path);
        };
        Err(invalid(format!("{} {error}", printable(text))))
    }
}

/// Returns the rpc or action of the device with this path. `parent` resolves the path above an action.
pub(super) fn operation_at(
    schema: &Schema,
    path: &str,
    parent: impl FnOnce(&str) -> Option<NodeId>,
) -> Option<NodeId> {
    let (above, last) = path.rsplit_once('/')?;
    let parent = if above.is_empty() { None } else { Some(parent(above)?) };
    let (module, name) = match last.split_once(':') {
        Some((module, name)) => (schema.module(schema.module_by_name(module)?), name),
        None => (schema.module_of(parent?), last),
    };
    let found = match parent {
        Some(parent) => schema.action(parent, Some(&module.namespace), name),
        None => schema.rpc(Some(&module.namespace), name),
    };
    found.found().filter(|node| !is_own(schema, *node))
}

fn keyed(schema: &Schema, path: &str) -> Result<Option<KeyedPath>, RequestError> {
    KeyedPath::parse(schema, path).map_err(|why| invalid(printable(&why)))
}

fn state_path(schema: &Schema, path: &str) -> Result<KeyedPath, RequestError> {
    let is_keyless = |id: NodeId| schema.node(id).list().is_some_and(|list| list.keys.is_empty());
    let error = match keyed(schema, path)?.filter(|it| is_data(schema, it.node)) {
        None => "is not the path of a data node",
        Some(it) if is_own(schema, it.node) => "is state of the agent",
        Some(it) if schema.node(it.node).is_key() => "is a key",
        Some(it) if schema.ancestors(it.node).any(is_keyless) => "is inside a list without keys",
        Some(it) => return Ok(it),
    };
    Err(invalid(format!("{} {error}", printable(path))))
}

/// Returns whether a node belongs to the agent itself.
pub(super) fn is_own(schema: &Schema, node: NodeId) -> bool {
    OWN_MODULES.contains(&&*schema.module_of(node).name)
}

/// Returns whether a node is part of the device, and not of the protocols that the agent serves.
pub(crate) fn is_of_device(schema: &Schema, node: NodeId) -> bool {
    !is_own(schema, node) && !PROTOCOL_MODULES.contains(&&*schema.module_of(node).name)
}

fn within(
    name: &str,
    given: Option<u64>,
    default: u64,
    range: RangeInclusive<u64>,
) -> Result<u64, RequestError> {
    Some(given.unwrap_or(default))
        .filter(|value| range.contains(value))
        .ok_or_else(|| invalid(format!("{name} must be from {} to {}", range.start(), range.end())))
}
