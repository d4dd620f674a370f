//! The requests of an application.

use crate::edit::Edit;
use crate::failure::Failure;
use crate::lock;
use crate::sessions::{Purpose, Sessions};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;

/// Sends requests to the agent, from any thread, also from the functions of its application.
///
/// Each method waits up to a minute for a connection, and then until the agent has answered. No
/// request is sent twice: if the connection ends before the response, the failure has the app-tag
/// `quorate:outcome-unknown`.
///
/// The access rules for the account of the process apply. Inside the process of the agent, no rule
/// applies. There, a `Participant` must not edit in its own hooks: the edit can wait for them.
#[derive(Clone)]
pub struct Client {
    pub(crate) sessions: Arc<Sessions>,
}

/// A datastore (RFC 8342).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Datastore {
    /// The current configuration.
    #[default]
    Running,
    /// The configuration that the next commit makes current.
    Candidate,
    /// The configuration in use, and the state.
    Operational,
}

/// The parameters of [`Client::get_with`]. The default is all of running.
#[derive(Debug, Clone, Default, Serialize)]
pub struct GetOptions<'a> {
    /// The datastore to read.
    pub datastore: Datastore,
    /// The path of the node to read.
    pub path: Option<&'a str>,
    /// An XPath expression instead of `path`.
    pub xpath: Option<&'a str>,
    /// True adds the default values in use.
    pub defaults: bool,
}

/// The result of [`Client::get_with`].
#[derive(Debug, Clone, Deserialize)]
#[non_exhaustive]
pub struct GetOutcome<T = Value> {
    /// The selected data, as an object from the root.
    pub data: T,
    /// The revision of running on this node.
    pub revision: Option<u64>,
    /// The paths of the providers that have failed.
    #[serde(default)]
    pub incomplete: Vec<String>,
    /// True if the data may lack acknowledged changes, as on a card that waits for its partner.
    #[serde(default)]
    pub stale: bool,
}

/// The parameters of [`Client::edit_with`].
#[derive(Debug, Clone, Default, Serialize)]
pub struct EditOptions<'a> {
    /// The datastore to edit.
    pub datastore: Datastore,
    /// An idempotency key. A change with the same key takes place only once, so you can repeat it
    /// after an unknown outcome.
    pub transaction: Option<&'a str>,
    /// The seconds since the first attempt with this key.
    #[serde(rename = "transaction-age")]
    pub transaction_age_s: Option<u32>,
}

/// The result of [`Client::edit_with`].
#[derive(Debug, Clone, Deserialize)]
#[non_exhaustive]
pub struct EditOutcome {
    /// The names of the awaited applications that have not applied the committed change.
    #[serde(rename = "application")]
    pub not_applied_by: Option<String>,
    /// The names of their members, in a cluster.
    #[serde(rename = "member")]
    pub not_applied_on: Option<String>,
    /// The names of the validators that no member could ask about the change.
    #[serde(rename = "unchecked-by")]
    pub unchecked_by: Option<String>,
}

#[derive(Serialize)]
struct EditParameters<'a, V> {
    edits: &'a [Edit<V>],
    #[serde(flatten)]
    options: &'a EditOptions<'a>,
}

impl Client {
    /// Returns the data at `path` of `running`, `candidate` or `operational`, as an object from
    /// the root. It omits the data of providers that have failed: [`Client::get_with`] lists them.
    ///
    /// # Errors
    /// The path is wrong, or the node may be behind its cluster.
    pub fn get(&self, datastore: &str, path: &str) -> Result<Value, Failure> {
        let result = self.request("get", &json!({ "datastore": datastore, "path": path }))?;
        Ok(member(result, "data"))
    }

    /// Does the same with options, and converts the data to your type.
    ///
    /// # Errors
    /// As [`Client::get`], or the data do not fit the type.
    pub fn get_with<T: DeserializeOwned>(
        &self,
        options: &GetOptions<'_>,
    ) -> Result<GetOutcome<T>, Failure> {
        let result: Box<serde_json::value::RawValue> = self.send("get", options)?;
        serde_json::from_str(result.get())
            .map_err(|error| Failure::new(format!("the data do not fit the type: {error}")))
    }

    /// Applies edits `{"path": …, "op": …, "value": …}` to running, as one durable transaction.
    /// An [`Edit`] converts to such a value.
    ///
    /// To add to a change during its vote, use `amend` instead. An edit in `commit` runs on every
    /// member. If the application also votes on these data, the edits can refuse each other.
    ///
    /// # Errors
    /// The result is not valid, running is locked, a participant refuses the change, or this
    /// application owes the agent a vote.
    pub fn edit(&self, edits: &[Value]) -> Result<(), Failure> {
        self.request("edit", &json!({ "edits": edits }))?;
        Ok(())
    }

    /// Does the same, but startup stays as it is.
    ///
    /// # Errors
    /// As [`Client::edit`].
    pub fn edit_unsaved(&self, edits: &[Value]) -> Result<(), Failure> {
        self.request("edit", &json!({ "edits": edits, "save": false }))?;
        Ok(())
    }

    /// Edits with options, and tells whether the device has applied the change.
    ///
    /// # Errors
    /// As [`Client::edit`].
    pub fn edit_with(
        &self,
        edits: &[Edit<impl Serialize>],
        options: &EditOptions<'_>,
    ) -> Result<EditOutcome, Failure> {
        self.send("edit", &EditParameters { edits, options })
    }

    /// Offers the first configuration of the cluster, before NETCONF opens. Returns false if the
    /// cluster has a configuration already. Then the edits are ignored.
    ///
    /// # Errors
    /// The result is not valid, or the agent lacks the setting `first-configuration`.
    pub fn initialize(&self, edits: &[Edit]) -> Result<bool, Failure> {
        let result = self.request("initialize", &json!({ "edits": edits }))?;
        Ok(member(result, "written") == true)
    }

    /// Calls an rpc or action, and returns its output.
    ///
    /// # Errors
    /// The input is not valid, or the operation has failed.
    pub fn call(&self, path: &str, input: &Value) -> Result<Value, Failure> {
        let result = self.request("call", &json!({ "path": path, "input": input }))?;
        Ok(member(result, "output"))
    }

    /// Sends a notification such as `{"example:overheated": {…}}`. `path` is the node that
    /// contains it, or `/`. A string can have its XML element. Returns false if it was sent, but may be missing in a replay.
    ///
    /// # Errors
    /// The notification is not valid.
    pub fn notify(&self, path: &str, event: &Value) -> Result<bool, Failure> {
        let result = self.request("notify", &json!({ "path": path, "event": event }))?;
        Ok(member(result, "stored") != false)
    }

    /// Sends a notification only to one session, and does not store it.
    ///
    /// # Errors
    /// The notification is not valid, or the session has no subscription.
    pub fn notify_session(&self, session: u32, path: &str, event: &Value) -> Result<(), Failure> {
        self.request("notify", &json!({ "session": session, "path": path, "event": event }))?;
        Ok(())
    }

    /// Replaces this application's targets by an array such as `[{"address": "192.0.2.1"}]`, unless
    /// that is `Value::Null`. Returns an array with their status.
    ///
    /// # Errors
    /// A target is not valid. Then the earlier ones stay.
    pub fn call_home(&self, targets: &Value) -> Result<Value, Failure> {
        Ok(member(self.request("call-home", &json!({ "targets": targets }))?, "targets"))
    }

    /// Lets changes pass a validator of this member until it attaches again, as for the process of a
    /// pulled card. Without a name, it is this application, which should then stop.
    ///
    /// # Errors
    /// The account of this program is not trusted.
    pub fn withdraw(&self, application: Option<&str>) -> Result<(), Failure> {
        self.request("withdraw", &json!({ "application": application }))?;
        Ok(())
    }

    /// Replaces the state at `path`, or removes it for `Value::Null`. A string with XML can stand for
    /// a container or list.
    ///
    /// # Errors
    /// The value is not valid, or [`Application::state`](crate::Application::state) has not
    /// announced the path. Or no majority has confirmed replicated state in time; the app-tag is
    /// then `quorate:outcome-unknown`.
    pub fn push(&self, path: &str, value: &Value) -> Result<(), Failure> {
        let edit = match value {
            Value::Null => json!(Edit::remove(path)),
            _ => json!(Edit::replace(path, value)),
        };
        self.request("state", &Value::from_iter([("edits", vec![edit])]))?;
        Ok(())
    }

    /// Takes over the replicated state that this application has pushed on a dead member.
    ///
    /// # Errors
    /// The member is alive, or has no such state.
    pub fn adopt(&self, member: &str) -> Result<(), Failure> {
        self.request("state", &json!({ "adopt": member }))?;
        Ok(())
    }

    /// Returns whether the application is connected, and may program the hardware now. See
    /// [`Application::active_only`](crate::Application::active_only).
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.sessions.current(Purpose::Offers).is_some_and(|session| session.is_active())
    }

    /// Says that the hardware has lost what is below `path`, which can lack keys. Soon, the `commit`
    /// functions get those entries again, without `before`. While the agent is away, that happens after
    /// the next connect.
    ///
    /// # Errors
    /// The path is wrong, or the application applies nothing there.
    pub fn lost(&self, path: &str) -> Result<(), Failure> {
        let report = lock(&self.sessions.losses).add(path);
        let Some(session) = self.sessions.current(Purpose::Offers) else { return Ok(()) };

        match session.request::<Value>("lost", &report) {
            Err(failure) if session.is_open() => {
                lock(&self.sessions.losses).discard(path);
                Err(failure)
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Sends any request of the application protocol, and returns its result.
    ///
    /// # Errors
    /// The agent rejects the request, or does not run.
    pub fn request(&self, method: &str, params: &Value) -> Result<Value, Failure> {
        if !params.is_object() {
            return Err(Failure::new("params must be an object"));
        }
        self.send(method, params)
    }

    /// Disconnects the application for good. [`Application::run`](crate::Application::run) handles
    /// the changes that have arrived, aborts the prepared ones, and returns. The agent gets no
    /// more answers, not even that of the function which calls this.
    pub fn stop(&self) {
        self.sessions.stop(Ok(()));
    }

    fn send<T: DeserializeOwned>(
        &self,
        method: &str,
        params: &impl Serialize,
    ) -> Result<T, Failure> {
        // Only the connection that has announced state may push it.
        let purpose = if method == "state" { Purpose::Offers } else { Purpose::Requests };
        self.sessions.open(purpose)?.request(method, params)
    }
}

/// Returns a member of a result, or `Value::Null`.
pub(crate) fn member(mut result: Value, name: &str) -> Value {
    result.get_mut(name).map(Value::take).unwrap_or_default()
}
