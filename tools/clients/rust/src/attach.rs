//! The first request of a connection.

use crate::losses::LossReport;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The parameters of `attach`. Set those that you need, and take the rest from [`Attach::new`].
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Attach {
    /// The name of the application.
    pub application: String,
    /// The parts of the configuration that it follows.
    pub subscriptions: Vec<Subscription>,
    /// The requests that it gets about them. Without any, it gets `commit`.
    pub phases: BTreeSet<Phase>,
    /// The applications of a node are asked in ascending order.
    pub priority: i32,
    /// The applications that get each commit before this one.
    pub after: Vec<String>,
    /// The time for each vote and login, and for `wait`.
    pub deadline_ms: Option<u64>,
    /// True asks that the ok of a client waits for the answer to `commit`, which is the default
    /// without `merge_ms`. To opt out, see [`AttachOptions::wait`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wait: bool,
    /// True if several requests with changes may come at once.
    pub pipeline: bool,
    /// True if no change may be prepared before the last one has ended.
    pub serial: bool,
    /// The time for which revisions are merged into one commit.
    pub merge_ms: u64,
    /// The state that it is asked for.
    pub providers: Vec<Offer>,
    /// The rpcs and actions that it answers.
    pub operations: Vec<Offer>,
    /// The paths of the state that it pushes.
    pub states: Vec<String>,
    /// The paths of the state that it pushes to all members.
    pub replicated_states: Vec<String>,
    /// The time for which the state in `states` outlasts the connection.
    pub linger_ms: u64,
    /// The paths, streams or modules whose events it gets.
    pub notifications: Vec<String>,
    /// True if it checks logins.
    pub logins: bool,
}

/// The parameters of `attach` with which a program leaves the defaults. Begin with `default()`.
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct AttachOptions {
    /// Whether the ok of a client waits for the answer to `commit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<bool>,
    /// Whether the whole content comes periodically after a failed commit, without a limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<bool>,
    /// The policy for the nodes that were deleted while the program did not run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leftovers: Option<Leftovers>,
    /// True if changes go on without its vote while it is away.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub advisory: bool,
}

/// Further parameters of `attach`. A new field in [`Attach`] would break the programs that name all.
#[derive(Debug, Default, Serialize)]
pub(crate) struct FurtherLists {
    /// The types of generated code.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) types: Vec<Value>,
    /// The paths, streams or modules about whose subscribers the application is told.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) subscribers: Vec<String>,
    #[serde(flatten)]
    pub(crate) options: AttachOptions,
    /// The name of the memory of applied entries. Only an [`Application`](crate::Application) has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) instance: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lost: Option<LossReport>,
    /// This is sent as a phase.
    #[serde(skip)]
    pub(crate) is_active_only: bool,
}

/// The way in which a device loses the nodes that were deleted while its program did not run.
///
/// By default, the program gets each of these deletions once, and an alarm names those that fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Leftovers {
    /// It does not, so an alarm names them.
    Report,
    /// The whole content begins with their deletions, until they succeed. One of them can be for a
    /// node that the device never had.
    Send,
    /// With each whole content that is not stale, the program removes all that is not configured.
    Sweep,
    /// The device is empty whenever the program starts.
    None,
}

impl Attach {
    /// Returns the parameters of an application that only sends requests.
    #[must_use]
    pub fn new(application: impl Into<String>) -> Self {
        Self { application: application.into(), ..Self::default() }
    }

    /// Returns whether the application offers state, operations or logins.
    pub(crate) fn has_offers(&self) -> bool {
        self.logins
            || !self.providers.is_empty()
            || !self.operations.is_empty()
            || !self.states.is_empty()
            || !self.replicated_states.is_empty()
    }
}

/// The kind of a request with a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Add edits to the change.
    Amend,
    /// Check the change, and reserve nothing.
    Validate,
    /// Check the change, and reserve what the commit needs.
    Prepare,
    /// Apply the change, which is durable.
    Commit,
}

/// A part of the configuration that an application follows.
///
/// A path converts to it. A list then comes as entries, and any other node as items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Subscription {
    path: String,
    form: Option<Form>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Form {
    Entries,
    Items,
}

impl Subscription {
    /// Asks for each list entry or container at `path` that differs, as a whole.
    #[must_use]
    pub fn entries(path: impl Into<String>) -> Self {
        Self { path: path.into(), form: Some(Form::Entries) }
    }

    /// Asks for each single node at or below `path` that differs.
    #[must_use]
    pub fn items(path: impl Into<String>) -> Self {
        Self { path: path.into(), form: Some(Form::Items) }
    }
}

impl<P: Into<String>> From<P> for Subscription {
    fn from(path: P) -> Self {
        Self { path: path.into(), form: None }
    }
}

/// A provider of state, or an operation.
#[derive(Debug, Clone, Serialize)]
pub struct Offer(Value);

impl Offer {
    /// Offers the node at `path`.
    #[must_use]
    pub fn new(path: &str) -> Self {
        Self::with_options(path, json!({}))
    }

    /// Does the same with an object that has `deadline-ms`, `parallel`, `cache-ms` or `ordered`. The
    /// agent checks it.
    #[must_use]
    pub fn with_options(path: &str, mut options: Value) -> Self {
        if let Value::Object(members) = &mut options {
            members.insert("path".to_owned(), path.into());
        }
        Self(options)
    }
}
