//! The messages that the agent sends.

use crate::attach::Phase;
use crate::failure::Failure;
use crate::role::RoleNews;
use crate::subscribers::{Presence, Subscriber};
use serde::Deserialize;
use serde::de::Error as _;
use serde_json::value::RawValue;
use serde_json::{Value, from_str};

/// A message of the agent.
#[derive(Debug)]
#[non_exhaustive]
pub enum Message {
    /// A change of the configuration, or a part of a long one.
    Change(ChangePart),
    /// The `prepare` with this id is aborted.
    Abort(u64),
    /// The `prepare` with this id is committed, but no `commit` says so.
    Committed(u64),
    /// The application is asked about changes from now on.
    Voting,
    /// The role of an active-only application.
    Role(RoleNews),
    /// Such an application answers this request when it has handled all earlier changes.
    Sync(u64),
    /// A request for state.
    Read(Request),
    /// An rpc or action.
    Call(Request),
    /// A request to check a password or key.
    Login(Request),
    /// Nobody waits any more for the request with this id. It still needs an answer.
    Cancel(u64),
    /// The answer to a read had invalid data, which are left out.
    Invalid {
        /// The path of the provider.
        path: String,
        /// The fault in the data.
        reason: String,
    },
    /// An object with `event`, `path`, `time` and `matches`.
    Notification(Value),
    /// A client has subscribed, or has left.
    Subscriber(Subscriber, Presence),
    /// The response to a request of the application.
    Response {
        /// The id of that request.
        id: u64,
        /// The result as JSON, or the error.
        result: Result<Box<RawValue>, Failure>,
    },
    /// The agent closes the connection for this reason.
    Closing(Failure),
    /// A message of a later version of the agent.
    Unknown {
        /// Set if it is a request.
        id: Option<u64>,
    },
}

/// A `read`, `call` or `login`. It does not print its parameters, which can contain a password.
#[non_exhaustive]
pub struct Request {
    /// The id for the answer.
    pub id: u64,
    /// The parameters, as `application-protocol.md` in the manual lists them.
    pub params: Value,
}

/// A request with a change, or one of the parts before it.
#[derive(Debug)]
#[non_exhaustive]
pub struct ChangePart {
    /// The id for the answer.
    pub id: u64,
    /// The kind of the request.
    pub phase: Phase,
    /// True if the request is complete with this part, and needs its answer.
    pub is_last: bool,
    /// The parameters. All but `changes` are the same in each part.
    pub params: ChangeParameters,
}

/// The parameters of a request with a change.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ChangeParameters {
    /// The differences in this part.
    pub changes: Vec<Changes>,
    /// True if this commit has the whole content.
    pub first: bool,
    /// True if the whole content comes again because a commit has failed, or entries are lost.
    pub repair: bool,
    /// True if the whole content may be outdated, because the node has found no leader.
    pub stale: bool,
    /// True if the application has made this change itself.
    pub own: bool,
    /// True if this commit stands for several revisions.
    pub merged: bool,
    /// True if a member without a leader has made this change, which may be taken back.
    pub provisional: bool,
    /// The revision of a commit.
    pub revision: Option<u64>,
    /// The id of the `prepare` that this commit ends.
    pub question: Option<u64>,
    /// The user who has requested the change.
    pub user: Option<String>,
    /// The session-id of that user.
    pub session: Option<u64>,
    /// The member to which that user is connected.
    pub node: Option<String>,
    /// For an active-only application: the history of its cluster, which a takeover begins anew.
    pub lineage: Option<String>,
    /// The term of its member. Hardware can refuse a lower one of the same lineage.
    pub term: Option<u64>,
    /// The highest number of the reports of losses that this whole content covers.
    pub(crate) lost: Option<u64>,
    // Only a `part` has these two. They are here so that its long text is parsed only once.
    request: Option<u64>,
    method: Option<Phase>,
}

/// The differences of one subscription.
#[derive(Debug, Deserialize)]
pub struct Changes {
    /// The index of the subscription in `attach`.
    pub subscription: usize,
    /// The path of the subscription.
    #[serde(default)]
    pub path: String,
    #[serde(alias = "items")]
    entries: Box<RawValue>,
}

#[derive(Deserialize)]
struct Envelope<'a> {
    id: Option<u64>,
    method: Option<String>,
    #[serde(borrow)]
    params: Option<&'a RawValue>,
    result: Option<Box<RawValue>>,
    error: Option<ErrorObject>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorObject {
    message: String,
    data: ErrorData,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct ErrorData {
    tag: Option<String>,
    app_tag: Option<String>,
    path: Option<String>,
}

#[derive(Deserialize)]
struct QuestionParameters {
    question: u64,
}

#[derive(Deserialize)]
struct InvalidParameters {
    path: String,
    message: String,
}

impl Message {
    /// Parses a line.
    ///
    /// # Errors
    /// The line is not a message.
    pub fn parse(line: &str) -> serde_json::Result<Self> {
        let Envelope { id, method, params, result, error } = from_str(line)?;
        if let Some(method) = method {
            return Self::with_method(&method, id, params.map_or("{}", RawValue::get));
        }

        match (id, result, error) {
            (Some(id), Some(result), None) => Ok(Self::Response { id, result: Ok(result) }),
            (Some(id), _, Some(error)) => Ok(Self::Response { id, result: Err(error.failure()) }),
            (None, _, Some(error)) => Ok(Self::Closing(error.failure())),
            (_, _, None) => Err(serde_json::Error::custom("a response needs an id and a result")),
        }
    }

    fn with_method(method: &str, id: Option<u64>, params: &str) -> serde_json::Result<Self> {
        let question = || from_str(params).map(|QuestionParameters { question }| question);
        let request = |id| from_str(params).map(|params| Request { id, params });
        let change = |id, phase| {
            Ok(Self::Change(ChangePart { id, phase, is_last: true, params: from_str(params)? }))
        };

        match (method, id) {
            ("amend", Some(id)) => change(id, Phase::Amend),
            ("validate", Some(id)) => change(id, Phase::Validate),
            ("prepare", Some(id)) => change(id, Phase::Prepare),
            ("commit", Some(id)) => change(id, Phase::Commit),
            ("read", Some(id)) => request(id).map(Self::Read),
            ("call", Some(id)) => request(id).map(Self::Call),
            ("login", Some(id)) => request(id).map(Self::Login),
            ("abort", None) => question().map(Self::Abort),
            ("committed", None) => question().map(Self::Committed),
            ("cancel", None) => question().map(Self::Cancel),
            ("role", None) => from_str(params).map(Self::Role),
            ("sync", Some(id)) => Ok(Self::Sync(id)),
            ("voting", None) => Ok(Self::Voting),
            ("subscribed", None) => Ok(Self::Subscriber(from_str(params)?, Presence::Subscribed)),
            ("unsubscribed", None) => {
                Ok(Self::Subscriber(from_str(params)?, Presence::Unsubscribed))
            }
            ("notification", None) => from_str(params).map(Self::Notification),
            ("invalid", None) => {
                let InvalidParameters { path, message } = from_str(params)?;
                Ok(Self::Invalid { path, reason: message })
            }
            ("part", None) => {
                let params: ChangeParameters = from_str(params)?;
                let Some((id, phase)) = params.request.zip(params.method) else {
                    return Err(serde_json::Error::custom("a part needs request and method"));
                };
                Ok(Self::Change(ChangePart { id, phase, is_last: false, params }))
            }
            _ => Ok(Self::Unknown { id }),
        }
    }

    /// Returns the memory that a message about a change takes, roughly.
    pub(crate) fn bytes(&self) -> usize {
        let mut bytes = size_of::<Self>();
        if let Self::Change(part) = self {
            for changes in &part.params.changes {
                bytes += changes.entries.get().len();
            }
        }
        bytes
    }
}

impl Request {
    /// Returns a parameter that is a string, such as `path`.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<&str> {
        self.params.get(name)?.as_str()
    }

    /// Returns a key of the list entries that a read asks for, or that contain an action.
    #[must_use]
    pub fn key(&self, name: &str) -> Option<&Value> {
        self.params.get("keys")?.get(name)
    }
}

impl std::fmt::Debug for Request {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Request").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Changes {
    /// Parses the entries or items as [`Entry`](crate::Entry), or as a smaller type of yours.
    ///
    /// # Errors
    /// They do not fit the type.
    pub fn entries<'a, E: Deserialize<'a>>(&'a self) -> serde_json::Result<Vec<E>> {
        from_str(self.entries.get())
    }
}

impl ErrorObject {
    fn failure(self) -> Failure {
        let ErrorData { tag, app_tag, path } = self.data;
        Failure { message: self.message, tag, app_tag, path }
    }
}
