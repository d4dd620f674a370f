//! The registration of functions, and the start.

mod options;

use crate::attach::{Attach, FurtherLists, Leftovers, Offer, Phase, Subscription};
use crate::client::Client;
use crate::edit::Edit;
use crate::entry::Entry;
use crate::failure::Failure;
use crate::follower::{Follower, Subscriber, Transaction};
use crate::functions::{Functions, Listener, Responder};
use crate::role::{Role, RoleFunction};
use crate::runner::{Endpoint, LinkedAgent, Runner};
use crate::sessions::{Purpose, Sessions};
use crate::subscribers::Presence;
use crate::whole::{WholeChanges, WholeFollower};
use crate::writer::{Answer, Rows};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::hash::{BuildHasher, RandomState};
use std::mem::take;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const DEFAULT_SOCKET: &str = "/run/quorate/applications.sock";

/// Code that follows the configuration, provides state, answers operations, checks logins or
/// receives notifications. Its [`Client`] reads, edits, pushes state and sends notifications.
///
/// The functions for changes share one thread, and those for notifications another one. Each read,
/// operation and login has a thread of its own, so it never delays a vote. A panic counts as a
/// [`Failure`]. Data follow RFC 7951, and paths can have keys.
pub struct Application {
    socket: Option<PathBuf>,
    attach: Attach,
    pub(crate) lists: FurtherLists,
    follower: Follower,
    functions: Functions,
    sessions: Arc<Sessions>,
}

/// # Starting
impl Application {
    /// Creates an application. No participant or other application of the node may have its name.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            socket: None,
            attach: Attach::new(name),
            lists: FurtherLists { instance: Some(new_instance()), ..FurtherLists::default() },
            follower: Follower::default(),
            functions: Functions::default(),
            sessions: Arc::default(),
        }
    }

    /// Returns its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.attach.application
    }

    /// Returns a client, which works as soon as the application and the agent run.
    #[must_use]
    pub fn client(&self) -> Client {
        Client { sessions: Arc::clone(&self.sessions) }
    }

    /// Sets the agent's socket. The default is the variable `QUORATE_SOCKET`, or else
    /// `/run/quorate/applications.sock`.
    #[must_use]
    pub fn socket(mut self, path: impl Into<PathBuf>) -> Self {
        self.socket = Some(path.into());
        self
    }

    /// Serves until [`Client::stop`]. It waits for the agent, and connects again whenever that is
    /// necessary. The functions for changes run on the calling thread.
    ///
    /// # Errors
    /// The agent refuses the application, for example because of a wrong path.
    pub fn run(mut self) -> Result<(), Failure> {
        let runners = self.take_runners(&self.endpoint());
        if let Err(failure) = runners.into_iter().try_for_each(Runner::start_when_possible) {
            self.sessions.stop(Err(failure));
        }

        self.follower.run(&self.sessions);
        self.sessions.outcome().unwrap_or(Ok(()))
    }

    /// Attaches at once, and then serves on other threads until [`Client::stop`]. If the agent
    /// refuses a later connection, the application stops, and all requests fail with the reason.
    ///
    /// # Errors
    /// The agent does not run, does not answer within a minute, or refuses the application.
    pub fn start(self) -> Result<Client, Failure> {
        let endpoint = self.endpoint();
        self.start_at(&endpoint)
    }

    /// Does the same for `quorate::Agent`.
    #[doc(hidden)]
    pub fn start_linked(self, agent: Arc<dyn LinkedAgent>) -> Result<Client, Failure> {
        self.start_at(&Endpoint::Linked(agent))
    }

    fn start_at(self, endpoint: &Endpoint) -> Result<Client, Failure> {
        let client = self.client();
        if let Err(failure) = self.start_threads(endpoint) {
            client.sessions.stop(Err(failure.clone()));
            return Err(failure);
        }
        Ok(client)
    }

    fn start_threads(mut self, endpoint: &Endpoint) -> Result<(), Failure> {
        let runners = self.take_runners(endpoint);
        if !self.follower.subscribers.is_empty() {
            crate::spawn(move || self.follower.run(&self.sessions))?;
        }
        runners.into_iter().try_for_each(Runner::start)
    }

    fn endpoint(&self) -> Endpoint {
        let variable = std::env::var_os("QUORATE_SOCKET").filter(|path| !path.is_empty());
        let default = variable.unwrap_or_else(|| DEFAULT_SOCKET.into());
        Endpoint::Socket(self.socket.clone().unwrap_or_else(|| default.into()))
    }

    /// Divides the work among up to three connections.
    fn take_runners(&mut self, endpoint: &Endpoint) -> Vec<Runner> {
        let attach = take(&mut self.attach);
        let mut functions = take(&mut self.functions);
        let user = Attach::new(&attach.application);

        let mut runners = Vec::new();
        let mut add = |purposes: &'static [Purpose], attach, functions| {
            let endpoint = endpoint.clone();
            let sessions = Arc::clone(&self.sessions);
            let has_offers = purposes.contains(&Purpose::Offers);
            let lists = if has_offers { take(&mut self.lists) } else { FurtherLists::default() };
            runners.push(Runner { endpoint, attach, lists, purposes, functions, sessions });
        };

        // On a connection of their own, events need no queue, and delay nothing else.
        if !functions.listeners.is_empty() {
            let mut listening = Functions::default();
            listening.listeners = take(&mut functions.listeners);
            let wanted = listening.listeners.iter().map(|listener| listener.wanted.clone());
            let attach = Attach { notifications: wanted.collect(), ..user.clone() };
            add(&[Purpose::Notifications], attach, listening);
        }

        // Requests are apart from offers, so that `<kill-session>` ends no offer. But the agent
        // recognizes the edits of a subscriber only on its own connection. On another one, an
        // edit from a function for changes would wait for that function.
        if attach.has_offers() && attach.subscriptions.is_empty() {
            add(&[Purpose::Offers], attach, functions);
            add(&[Purpose::Requests], user, Functions::default());
        } else {
            add(&[Purpose::Offers, Purpose::Requests], attach, functions);
        }
        runners
    }
}

/// # Changes of the configuration
///
/// Each function is called once for each [`Entry`] of its subscription that differs. A subscription
/// has one function of each kind: a second one replaces the first. If an entry does not fit the
/// type `T`, the function has failed, and the log has the details at the level `debug`.
impl Application {
    /// Adds edits to a change. They become part of its transaction, before it is validated.
    #[must_use]
    pub fn amend<T: DeserializeOwned>(
        mut self,
        subscription: impl Into<Subscription>,
        add: impl FnMut(Entry<T>, &Transaction<'_>) -> Result<Vec<Edit>, Failure> + Send + 'static,
    ) -> Self {
        self.attach.phases.insert(Phase::Amend);
        self.subscriber(subscription.into()).set_function(Phase::Amend, add);
        self
    }

    /// Checks a change, and reserves nothing. The client receives the failure.
    #[must_use]
    pub fn validate<T: DeserializeOwned>(
        self,
        subscription: impl Into<Subscription>,
        check: impl FnMut(Entry<T>, &Transaction<'_>) -> Result<(), Failure> + Send + 'static,
    ) -> Self {
        self.subscribe(Phase::Validate, subscription.into(), check)
    }

    /// Checks a change, and reserves what its commit needs. Unless the application is
    /// [serial](Application::serial), several changes can be prepared at once. Each of them is committed or aborted.
    #[must_use]
    pub fn prepare<T: DeserializeOwned>(
        self,
        subscription: impl Into<Subscription>,
        reserve: impl FnMut(Entry<T>, &Transaction<'_>) -> Result<(), Failure> + Send + 'static,
    ) -> Self {
        self.subscribe(Phase::Prepare, subscription.into(), reserve)
    }

    /// Undoes one successful call of the function for [`Application::prepare`].
    #[must_use]
    pub fn abort<T: DeserializeOwned>(
        mut self,
        subscription: impl Into<Subscription>,
        release: impl FnMut(Entry<T>) + Send + 'static,
    ) -> Self {
        self.subscriber(subscription.into()).set_abort(release);
        self
    }

    /// Applies a durable change. A failure undoes nothing, and raises an alarm.
    ///
    /// At first, `apply` gets the whole content. After a reconnect, it gets the entries that differ
    /// from those that it has applied, and those that may have moved. An entry that has failed
    /// comes again with each repair and with its next change, and its `before` is the last applied version. Items are
    /// not remembered: after a reconnect, all of them come again. Deletions come first, in the reverse
    /// order of the subscriptions.
    #[must_use]
    pub fn commit<T: DeserializeOwned>(
        self,
        subscription: impl Into<Subscription>,
        apply: impl FnMut(Entry<T>, &Transaction<'_>) -> Result<(), Failure> + Send + 'static,
    ) -> Self {
        self.subscribe(Phase::Commit, subscription.into(), apply)
    }

    /// Runs after the functions for [`Application::commit`], once for each commit. The parameter
    /// `first` tells whether the agent has sent the whole content.
    #[must_use]
    pub fn applied(
        mut self,
        finish: impl FnMut(&Transaction<'_>) -> Result<(), Failure> + Send + 'static,
    ) -> Self {
        self.follower.after_commit = Some(Box::new(finish));
        self
    }

    /// Removes all that this program has created, and that is not configured. `remove` runs with each
    /// whole content that is not stale, before anything is created. [`Transaction::get`] reads that content.
    #[must_use]
    pub fn sweep(
        mut self,
        remove: impl FnMut(&Transaction<'_>) -> Result<(), Failure> + Send + 'static,
    ) -> Self {
        self.follower.sweep = Some(Box::new(remove));
        self.leftovers(Leftovers::Sweep)
    }

    /// Lets the functions for changes run only on the active member, for hardware that the members share.
    /// It needs [`Application::sweep`]. `learn` gets the first role and each change, on the thread for changes.
    /// Without the agent, the role is standby. After [`Role::Active`], the sweep and all entries follow.
    #[must_use]
    pub fn active_only(mut self, learn: impl FnMut(Role) + Send + 'static) -> Self {
        self.lists.is_active_only = true;
        self.follower.role = Some(RoleFunction { learn: Box::new(learn), told: None });
        self
    }

    /// Says what becomes of the nodes that were deleted while the program did not run.
    #[must_use]
    pub fn leftovers(mut self, leftovers: Leftovers) -> Self {
        self.lists.options.leftovers = Some(leftovers);
        self.follower.leftovers = Some(leftovers);
        self
    }

    /// Follows the nodes at and below `paths` with one call for a whole change, to prepare and to commit it.
    /// These calls come after those for entries. An application has one such follower.
    #[must_use]
    pub fn whole_changes(
        mut self,
        paths: impl IntoIterator<Item = impl Into<String>>,
        follower: impl WholeChanges,
    ) -> Self {
        for path in paths {
            self.subscriber(Subscription::items(path)).is_part_of_whole = true;
        }
        self.attach.phases.extend([Phase::Prepare, Phase::Commit]);
        self.follower.whole = Some(WholeFollower::new(follower));
        self
    }

    fn subscribe<T: DeserializeOwned>(
        mut self,
        phase: Phase,
        subscription: Subscription,
        mut handle: impl FnMut(Entry<T>, &Transaction<'_>) -> Result<(), Failure> + Send + 'static,
    ) -> Self {
        self.attach.phases.insert(phase);
        self.subscriber(subscription).set_function(phase, move |entry, transaction| {
            handle(entry, transaction)?;
            Ok(Vec::new())
        });
        self
    }

    fn subscriber(&mut self, subscription: Subscription) -> &mut Subscriber {
        self.attach.pipeline = true;

        let subscriptions = &mut self.attach.subscriptions;
        let index = match subscriptions.iter().position(|known| *known == subscription) {
            Some(index) => index,
            None => {
                subscriptions.push(subscription);
                subscriptions.len() - 1
            }
        };
        self.follower.subscribers.entry(index).or_default()
    }
}

/// # State, operations, logins and notifications
///
/// A function that takes a `Value` gets the parameters of the agent's message, as
/// `application-protocol.md` in the manual lists them.
impl Application {
    /// Provides the state at `path`. `read` returns its value, or `Value::Null`. If the path is
    /// inside lists and lacks their keys, it returns an array of `{"keys": {…}, "value": …}`. A string
    /// with its XML elements can stand for a container or list.
    #[must_use]
    pub fn provide(
        self,
        path: impl Into<String>,
        read: impl Fn(&Value) -> Result<Value, Failure> + Send + Sync + 'static,
    ) -> Self {
        self.provide_with(path, json!({}), read)
    }

    /// Does the same with options: an object with `deadline-ms`, `parallel` or `cache-ms`.
    /// The agent ignores other names.
    #[must_use]
    pub fn provide_with(
        self,
        path: impl Into<String>,
        options: Value,
        read: impl Fn(&Value) -> Result<Value, Failure> + Send + Sync + 'static,
    ) -> Self {
        let responder: Responder = Arc::new(move |request, reply| reply.send_data(read(request)?));
        self.provider(path.into(), options, responder)
    }

    /// Does the same for a long array. `read` adds its elements, which are sent as they come.
    #[must_use]
    pub fn provide_rows(
        self,
        path: impl Into<String>,
        options: Value,
        read: impl Fn(&Value, &mut Rows<'_>) -> Result<(), Failure> + Send + Sync + 'static,
    ) -> Self {
        let responder: Responder =
            Arc::new(move |request, reply| reply.send_rows(|rows| read(request, rows)));
        self.provider(path.into(), options, responder)
    }

    /// Does the same for a list that the agent can read in pieces. `read` adds the entries in the
    /// order of their keys. If the request has the object `after`, it begins behind these keys. If
    /// it has a `limit`, [`Rows::add`] fails beyond it, so that `?` ends the loop.
    #[must_use]
    pub fn provide_ordered(
        self,
        path: impl Into<String>,
        mut options: Value,
        read: impl Fn(&Value, &mut Rows<'_>) -> Result<(), Failure> + Send + Sync + 'static,
    ) -> Self {
        if let Value::Object(members) = &mut options {
            members.insert("ordered".to_owned(), true.into());
        }
        self.provide_rows(path, options, read)
    }

    /// Answers the rpc or action at `path`. `run` gets `input`, `keys` and `user`, and returns the
    /// output or `Value::Null`. If it takes time, it uses [`current_call`](crate::current_call).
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
        mut self,
        path: impl Into<String>,
        options: Value,
        run: impl Fn(&Value) -> Result<Value, Failure> + Send + Sync + 'static,
    ) -> Self {
        let path = path.into();
        let responder: Responder =
            Arc::new(move |request, reply| reply.send_output(|| run(request)));

        self.attach.operations.push(Offer::with_options(&path, options));
        self.functions.operations.insert(path, responder);
        self
    }

    /// Announces that [`Client::push`] will be used at and below `path`.
    #[must_use]
    pub fn state(mut self, path: impl Into<String>) -> Self {
        self.attach.states.push(path.into());
        self
    }

    /// Announces that [`Client::push`] will be used at and below `path`, for state that all members
    /// of the cluster hold. Such a push returns when a majority has it.
    #[must_use]
    pub fn replicated_state(mut self, path: impl Into<String>) -> Self {
        self.attach.replicated_states.push(path.into());
        self
    }

    /// Lets the state of [`Application::state`] outlast the connection by this time.
    #[must_use]
    pub fn linger(mut self, time: Duration) -> Self {
        self.attach.linger_ms = milliseconds(time);
        self
    }

    /// Runs `push` on a new thread after each connect. Push the whole state here, because the
    /// agent loses it with the connection. A failure is logged.
    #[must_use]
    pub fn connected(
        mut self,
        push: impl Fn(&Client) -> Result<(), Failure> + Send + Sync + 'static,
    ) -> Self {
        let client = self.client();
        self.functions.connected = Some(Arc::new(move || {
            if let Err(error) = push(&client) {
                tracing::warn!(%error, "the function for a new connection has failed");
            }
        }));
        self
    }

    /// Checks the passwords of logins, if `logins` in `[applications]` names this application.
    /// `check` gets the user and the password. It returns the groups of the user, or `None` to
    /// refuse.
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

    /// Receives the notifications at or below a path, of a stream, or of a module. `receive` gets
    /// `event`, `path` and `time`, in the order of the events.
    #[must_use]
    pub fn notification(
        mut self,
        wanted: impl Into<String>,
        receive: impl FnMut(&Value) + Send + 'static,
    ) -> Self {
        let listener = Listener { wanted: wanted.into(), receive: Box::new(receive) };
        self.functions.listeners.push(listener);
        self
    }

    /// Learns who can get the notifications at or below a path, of a stream, or of a module. When the
    /// connection ends, all subscribers leave. Those that are still there come again with the next one.
    #[must_use]
    pub fn subscribers(
        mut self,
        wanted: impl Into<String>,
        learn: impl FnMut(&crate::Subscriber, Presence) + Send + 'static,
    ) -> Self {
        self.lists.subscribers.push(wanted.into());
        self.functions.subscribers.functions.push(Box::new(learn));
        self
    }

    fn provider(mut self, path: String, options: Value, responder: Responder) -> Self {
        self.attach.providers.push(Offer::with_options(&path, options));
        self.functions.providers.insert(path, responder);
        self
    }

    fn login(
        mut self,
        proof: &'static str,
        check: impl Fn(&str, &str) -> Option<Vec<String>> + Send + Sync + 'static,
    ) -> Self {
        let groups_of = move |request: &Value| {
            check(request.get("user")?.as_str()?, request.get(proof)?.as_str()?)
        };
        let responder: Responder = Arc::new(move |request, reply| match groups_of(request) {
            Some(groups) => reply.send(&Answer::Groups(groups)),
            None => Err(Failure::new("refused")),
        });

        self.attach.logins = true;
        self.functions.logins.insert(proof.to_owned(), responder);
        self
    }
}

/// The agent refuses a time that is too long, and names its limit.
fn milliseconds(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}

/// Returns a name that no other application has, also in another process.
fn new_instance() -> String {
    format!("{:x}", RandomState::new().hash_one(std::process::id()))
}
