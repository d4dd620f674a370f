//! Applications inside the process of the agent. They speak the application protocol over socket pairs, so
//! that they have the same checks, deadlines and limits as all others.

pub(crate) mod client;
pub(super) mod line;
pub(super) mod server;

use self::client::{Client, Failure};
use self::line::{AgentLine, Connector};
use crate::base::limits::LINKED_THREADS_MAX;
use anyhow::Context;
use serde_json::{Map, Value, json};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Code in this program that provides state, answers operations, checks logins or receives notifications.
/// Its [`Client`] reads, edits, pushes state and sends notifications. Data follow RFC 7951.
///
/// Each function gets the parameters of the agent's request in the application protocol, and runs on a
/// thread of its own. A panic counts as a [`Failure`]. Paths can have keys.
pub struct Application {
    name: String,
    settings: Map<String, Value>,
    functions: Vec<LinkedFunction>,
    listeners: Vec<(String, Listener)>,
    client: Client,
}

type Answer = Arc<dyn Fn(&Value) -> Result<Value, Failure> + Send + Sync>;
type Listener = Box<dyn FnMut(&Value) + Send>;

/// The function for the requests with this method, and this path or proof.
struct LinkedFunction {
    method: &'static str,
    path: String,
    answer: Answer,
}

impl Application {
    /// Creates an application. No participant or other application of the node may have its name.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        let (settings, functions, listeners) = Default::default();
        Self { name: name.into(), settings, functions, listeners, client: Client::new() }
    }

    /// Returns a client, which works as soon as the agent runs.
    #[must_use]
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Provides the state at `path`. `read` returns its value, or `Value::Null`. If the path is inside lists
    /// and lacks their keys, it returns an array of `{"keys": {…}, "value": …}`.
    #[must_use]
    pub fn provide(
        self,
        path: impl Into<String>,
        read: impl Fn(&Value) -> Result<Value, Failure> + Send + Sync + 'static,
    ) -> Self {
        self.provide_with(path, json!({}), read)
    }

    /// Does the same with options: an object with `deadline-ms`, `parallel` or `cache-ms`.
    #[must_use]
    pub fn provide_with(
        self,
        path: impl Into<String>,
        options: Value,
        read: impl Fn(&Value) -> Result<Value, Failure> + Send + Sync + 'static,
    ) -> Self {
        self.offer(
            "providers",
            options,
            LinkedFunction { method: "read", path: path.into(), answer: Arc::new(read) },
        )
    }

    /// Answers the rpc or action at `path`. `run` gets `input`, `keys` and `user`, and returns the output or
    /// `Value::Null`.
    #[must_use]
    pub fn operation(
        self,
        path: impl Into<String>,
        run: impl Fn(&Value) -> Result<Value, Failure> + Send + Sync + 'static,
    ) -> Self {
        self.operation_with(path, json!({}), run)
    }

    /// Does the same with options: an object with `deadline-ms`.
    #[must_use]
    pub fn operation_with(
        self,
        path: impl Into<String>,
        options: Value,
        run: impl Fn(&Value) -> Result<Value, Failure> + Send + Sync + 'static,
    ) -> Self {
        self.offer(
            "operations",
            options,
            LinkedFunction { method: "call", path: path.into(), answer: Arc::new(run) },
        )
    }

    /// Announces that [`Client::push`] will be used at and below `path`.
    #[must_use]
    pub fn state(self, path: impl Into<String>) -> Self {
        self.listing("states", path.into().into())
    }

    /// Announces that [`Client::push`] will be used at and below `path`, for state that all members of the
    /// cluster hold. Such a push returns when a majority has it.
    #[must_use]
    pub fn replicated_state(self, path: impl Into<String>) -> Self {
        self.listing("replicated-states", path.into().into())
    }

    /// Checks the passwords of logins, if `logins` in `[applications]` names this application. `check` gets the
    /// user and the password. It returns the groups of the user, or `None` to refuse.
    #[must_use]
    pub fn password(
        self,
        check: impl Fn(&str, &str) -> Option<Vec<String>> + Send + Sync + 'static,
    ) -> Self {
        self.login("password", check)
    }

    /// Does the same for public keys, such as `ssh-ed25519 AAAA…`. The agent checks the signature.
    #[must_use]
    pub fn key(
        self,
        check: impl Fn(&str, &str) -> Option<Vec<String>> + Send + Sync + 'static,
    ) -> Self {
        self.login("key", check)
    }

    fn login(
        mut self,
        proof: &'static str,
        check: impl Fn(&str, &str) -> Option<Vec<String>> + Send + Sync + 'static,
    ) -> Self {
        let groups = move |request: &Value| {
            check(request.get("user")?.as_str()?, request.get(proof)?.as_str()?)
        };
        let answer = Arc::new(move |request: &Value| {
            groups(request).map(Value::from).ok_or_else(|| Failure::new("refused"))
        });
        self.functions.push(LinkedFunction { method: "login", path: proof.to_owned(), answer });
        self.settings.insert("logins".to_owned(), true.into());
        self
    }

    /// Receives the notifications at or below a path, of a stream, or of a module. `receive` gets `event`,
    /// `path` and `time`. All these functions share one thread, and get the events in their order.
    #[must_use]
    pub fn notification(
        mut self,
        wanted: impl Into<String>,
        receive: impl FnMut(&Value) + Send + 'static,
    ) -> Self {
        self.listeners.push((wanted.into(), Box::new(receive)));
        self
    }

    fn offer(mut self, list: &str, mut options: Value, function: LinkedFunction) -> Self {
        if let Value::Object(members) = &mut options {
            members.insert("path".to_owned(), function.path.clone().into());
        }
        self.functions.push(function);
        self.listing(list, options)
    }

    fn listing(mut self, list: &str, element: Value) -> Self {
        if let Value::Array(elements) = self.settings.entry(list).or_insert(json!([])) {
            elements.push(element);
        }
        self
    }

    /// Attaches. Offers, requests and notifications have a connection each, so that none waits for another,
    /// and `<kill-session>` ends no offer.
    pub(super) fn start(self, connector: &Connector) -> anyhow::Result<()> {
        let Self { name, settings, functions, mut listeners, client } = self;
        let attach = |line: &Arc<AgentLine>, mut settings: Map<String, Value>, handle| {
            settings.extend([
                ("protocol".to_owned(), json!(1)),
                ("application".to_owned(), json!(name)),
            ]);
            line.start(connector.clone(), settings.into(), handle)
                .with_context(|| format!("cannot attach the application {name}"))
        };
        let (line, threads) =
            (Arc::clone(&client.offers), Arc::new(Semaphore::new(LINKED_THREADS_MAX)));
        attach(
            &client.offers,
            settings,
            Box::new(move |message| answer(&line, &functions, &threads, message)),
        )?;
        if !listeners.is_empty() {
            let wanted = listeners.iter().map(|(wanted, _)| wanted.clone()).collect();
            let settings = Map::from_iter([("notifications".to_owned(), wanted)]);
            attach(
                &Arc::default(),
                settings,
                Box::new(move |message| tell(&mut listeners, &message.params)),
            )?;
        }
        attach(&client.user, Map::new(), Box::new(drop))
    }
}

/// Begins to answer a request of the agent.
fn answer(
    line: &AgentLine,
    functions: &[LinkedFunction],
    threads: &Arc<Semaphore>,
    request: line::AgentMessage,
) {
    let Some(reply) = request.id.and_then(|id| line.reply_to(id)) else { return };
    let path = ["operation", "path", "proof"]
        .iter()
        .find_map(|name| request.params.get(name)?.as_str())
        .unwrap_or_default();
    let function = functions
        .iter()
        .rfind(|it| Some(it.method) == request.method.as_deref() && it.path == path);
    let Some((function, place)) = function.zip(Arc::clone(threads).try_acquire_owned().ok()) else {
        return reply.send(
            "",
            Err(Failure::new(
                "the application has no function for this path, or too many of them are running",
            )),
        );
    };
    let (method, function) = (function.method, Arc::clone(&function.answer));
    // The thread has no owner, because a function that hangs must not keep the agent from stopping.
    let thread = std::thread::Builder::new().name("application".to_owned()).spawn(move || {
        let result = catch_unwind(AssertUnwindSafe(|| function(&request.params)));
        reply.send(
            method,
            result.unwrap_or_else(|_| {
                Err(Failure::new("a function of the application has panicked"))
            }),
        );
        drop(place);
    });
    if let Err(error) = thread {
        tracing::warn!(%error, "could not start a thread for an application");
    }
}

fn tell(listeners: &mut [(String, Listener)], notification: &Value) {
    let Some(Value::Array(matches)) = notification.get("matches") else { return };
    for (_, (wanted, receive)) in
        listeners.iter_mut().enumerate().filter(|(at, _)| matches.contains(&json!(at)))
    {
        if catch_unwind(AssertUnwindSafe(|| receive(notification))).is_err() {
            tracing::error!(wanted, "a function for notifications has panicked");
        }
    }
}
