//! Events as the event log stores them, and the events about sessions and capabilities (RFC 6470).

use quorate_model::base::ids::SessionId;
use quorate_model::base::time::EventTime;
use quorate_model::state::view::{ClusterState, ClusterView};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The path of the notification about a change of running.
pub(super) const CONFIG_CHANGE: &str = "/ietf-netconf-notifications:netconf-config-change";

/// An event. It contains names, so it can be read after a change of the YANG modules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamEvent {
    /// An event of this member gets its time when it is stored.
    pub time: EventTime,
    /// The path of the notification, with the keys of its ancestors.
    pub path: String,
    /// A JSON object with the children of the notification (RFC 7951).
    pub content: String,
}

/// The session that an event is about.
#[derive(Debug, Clone, Copy)]
pub struct EventSession<'a> {
    pub id: SessionId,
    pub user: &'a str,
    pub source_host: Option<&'a str>,
}

impl StreamEvent {
    /// Returns an event of this member that happens now.
    pub fn new(path: impl Into<String>, content: String) -> Self {
        Self { time: EventTime(0), path: path.into(), content }
    }

    /// Returns the module and the name of the top-level node in the path.
    pub fn top(&self) -> &str {
        self.path.split(['/', '[']).nth(1).unwrap_or_default()
    }

    /// Returns the event for an alarm that was raised or cleared.
    pub fn alarm(content: String) -> Self {
        Self::new("/quorate-cluster:alarm", content)
    }

    /// Returns the event for a start, which ends all earlier alarms of this member.
    pub fn alarms_reset() -> Self {
        Self::new("/quorate-cluster:alarms-reset", "{}".to_owned())
    }

    /// Returns the event for a leader that this member has found or lost.
    pub fn leader_change(cluster: &ClusterState) -> Self {
        let ClusterState { node_name, leader, term, .. } = cluster;
        Self::new(
            "/quorate-cluster:leader-change",
            json!({ "member": node_name, "leader": leader, "term": term.to_string() }).to_string(),
        )
    }

    /// Returns the event for a change of the container `pair`, if there is one.
    pub fn pair_change(before: &ClusterView, after: &ClusterView) -> Option<Self> {
        let pair = after.pair.as_ref()?;
        if before.pair.as_ref().is_some_and(|earlier| earlier.has_same_status(pair)) {
            return None;
        }

        let content = json!({
            "role": pair.role.name(),
            "partner": pair.partner,
            "active": pair.active,
            "failover-possible": pair.obstacle.is_none(),
            "obstacle": pair.obstacle.as_ref().map(ToString::to_string),
        });
        Some(Self::new("/quorate-cluster:pair-change", content.to_string()))
    }

    /// Returns the events for a start with other capabilities than the start before.
    pub fn capability_changes(before: &[&str], after: &[&str]) -> Vec<Self> {
        let new = after.iter().filter(|uri| !before.contains(uri));
        let (modified, added): (Vec<&str>, Vec<&str>) = new.partition(|uri| has_base(before, uri));
        let deleted: Vec<&&str> = before.iter().filter(|uri| !has_base(after, uri)).collect();
        if modified.is_empty() && added.is_empty() && deleted.is_empty() {
            return Vec::new();
        }
        let change = json!({
            "changed-by": { "server": [null] },
            "added-capability": added,
            "deleted-capability": deleted,
            "modified-capability": modified,
        });
        let path = "/ietf-netconf-notifications:netconf-capability-change";
        let content_id = modified.iter().find_map(|uri| uri.split_once("&content-id="));
        let library = content_id.map(|(_, id)| {
            let content = json!({ "content-id": id }).to_string();
            Self::new("/ietf-yang-library:yang-library-update", content)
        });
        [Self::new(path, change.to_string())].into_iter().chain(library).collect()
    }
}

/// Returns whether a capability differs from `uri` at most in its parameters.
fn has_base(capabilities: &[&str], uri: &str) -> bool {
    capabilities.iter().any(|other| other.split('?').next() == uri.split('?').next())
}

impl EventSession<'_> {
    /// Returns the event for the start of the session.
    pub fn start(self) -> StreamEvent {
        let content = Value::Object(self.parameters()).to_string();
        StreamEvent::new("/ietf-netconf-notifications:netconf-session-start", content)
    }

    /// Returns the event for the end of the session, with a value of `termination-reason`.
    pub fn end(self, reason: &str, killed_by: Option<SessionId>) -> StreamEvent {
        let mut content = self.parameters();
        content.insert("termination-reason".to_owned(), json!(reason));
        content.extend(killed_by.map(|by| ("killed-by".to_owned(), json!(by.0))));
        let content = Value::Object(content).to_string();
        StreamEvent::new("/ietf-netconf-notifications:netconf-session-end", content)
    }

    fn parameters(self) -> Map<String, Value> {
        let leafs = [("username", json!(self.user)), ("session-id", json!(self.id.0))];
        let leafs =
            leafs.into_iter().chain(self.source_host.map(|host| ("source-host", json!(host))));
        leafs.map(|(name, value)| (name.to_owned(), value)).collect()
    }
}
