//! The requests of a linked application.

use super::line::AgentLine;
use serde_json::{Value, json};
use std::sync::Arc;

/// Sends requests to the agent of this program, from any thread. No access rule applies to them.
///
/// Each method blocks until the agent has answered, and waits up to a minute for its start. A participant
/// must not edit inside its own hooks, because the edit can wait for them.
#[derive(Clone)]
pub struct Client {
    pub(super) user: Arc<AgentLine>,
    pub(super) offers: Arc<AgentLine>,
}

/// The reason why the agent, or a function of an [`Application`](super::Application), has not carried out a
/// request. With the app-tag `quorate:outcome-unknown`, the request may have taken effect.
#[derive(Debug, Clone, Default, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// The `error-message`.
    pub message: String,
    /// The `error-tag`. The default is `operation-failed`.
    pub tag: Option<String>,
    /// The `error-app-tag`.
    pub app_tag: Option<String>,
    /// The `error-path`.
    pub path: Option<String>,
}

impl Failure {
    /// Returns a failure that has only a message.
    #[must_use]
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), ..Self::default() }
    }
}

impl Client {
    pub(super) fn new() -> Self {
        Self { user: Arc::default(), offers: Arc::default() }
    }

    /// Returns the data at `path` of `running`, `candidate` or `operational`, as an object from the root.
    ///
    /// # Errors
    /// The path is wrong, or the node may be behind its cluster.
    pub fn get(&self, datastore: &str, path: &str) -> Result<Value, Failure> {
        Ok(member(self.request("get", &json!({ "datastore": datastore, "path": path }))?, "data"))
    }

    /// Applies edits `{"path": …, "op": …, "value": …}` to running, as one durable transaction.
    ///
    /// # Errors
    /// The result is not valid, running is locked, or a participant refuses the change.
    pub fn edit(&self, edits: &[Value]) -> Result<(), Failure> {
        self.request("edit", &json!({ "edits": edits })).map(drop)
    }

    /// Calls an rpc or action, and returns its output.
    ///
    /// # Errors
    /// The input is not valid, or the operation has failed.
    pub fn call(&self, path: &str, input: &Value) -> Result<Value, Failure> {
        Ok(member(self.request("call", &json!({ "path": path, "input": input }))?, "output"))
    }

    /// Sends a notification such as `{"example:overheated": {…}}`. `path` is the node that contains it, or `/`.
    /// Returns false if it was sent, but may be missing in a replay.
    ///
    /// # Errors
    /// The notification is not valid.
    pub fn notify(&self, path: &str, event: &Value) -> Result<bool, Failure> {
        Ok(member(self.request("notify", &json!({ "path": path, "event": event }))?, "stored")
            != false)
    }

    /// Replaces the state at `path`. `Value::Null` removes it.
    ///
    /// # Errors
    /// The value is not valid, or [`Application::state`](super::Application::state) has not announced the path.
    /// Or no majority has confirmed replicated state in time; the app-tag is then `quorate:outcome-unknown`.
    pub fn push(&self, path: &str, value: &Value) -> Result<(), Failure> {
        let op = if value.is_null() { "remove" } else { "replace" };
        self.request("state", &json!({ "edits": [{ "path": path, "op": op, "value": value }] }))
            .map(drop)
    }

    /// Sends any request of the application protocol, and returns its result.
    ///
    /// # Errors
    /// The agent rejects the request, or does not run.
    pub fn request(&self, method: &str, params: &Value) -> Result<Value, Failure> {
        if !params.is_object() {
            return Err(Failure::new("params must be an object"));
        }
        if method == "state" { &self.offers } else { &self.user }.request(method, params)
    }
}

fn member(mut result: Value, name: &str) -> Value {
    result.get_mut(name).map(Value::take).unwrap_or_default()
}
