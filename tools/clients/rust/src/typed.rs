//! The base of the code that `quorate models generate` writes.
//!
//! That code has a type for each container and list entry, and a constant for each place where an
//! [`Application`] can register a function. `K` has the keys of the lists around such a place.

use crate::{Application, Client, Entry, Failure, Subscription, Transaction};
use serde_json::json;
use std::marker::PhantomData;

pub use crate::typed_data::{Data, Decimal, Empty};
#[doc(hidden)]
pub use crate::typed_data::{member, names, object};
pub use serde_json::Value;

macro_rules! places {
    ($($(#[$doc:meta])* $name:ident<$($type:ident),*>;)*) => {$(
        $(#[$doc])*
        pub struct $name<$($type,)* K = ()> {
            /// The path, without keys.
            pub path: &'static str,
            types: PhantomData<fn($($type,)* K)>,
        }

        impl<$($type,)* K> $name<$($type,)* K> {
            /// Returns the place at a path.
            #[must_use]
            pub const fn at(path: &'static str) -> Self {
                Self { path, types: PhantomData }
            }
        }
    )*};
}

places! {
    /// A container or list of the configuration.
    Configuration<T>;
    /// The state of a container, where `T` is an `Option`, or of a list, where it is a `Vec`.
    State<T>;
    /// An rpc or action, with its input and output.
    Operation<I, O>;
    /// A notification.
    Notification<T>;
}

/// A container or list entry that differs.
#[derive(Debug)]
#[non_exhaustive]
pub struct Change<T, K = ()> {
    /// Its path, with all keys.
    pub path: String,
    /// The keys of the lists around it.
    pub keys: K,
    /// The content before the change, unless the node is new.
    pub before: Option<T>,
    /// The content after the change, unless the node is deleted.
    pub after: Option<T>,
    /// See [`Entry::previous`].
    pub previous: Option<Option<String>>,
}

/// A call of an rpc or action.
#[derive(Debug)]
#[non_exhaustive]
pub struct Call<I, K = ()> {
    /// The keys of the lists around an action.
    pub keys: K,
    /// The valid input, with its defaults.
    pub input: I,
    /// The user who calls.
    pub user: String,
    /// The session-id of that user, or 0.
    pub session: u32,
}

impl<T: Data, K: Data> Change<T, K> {
    fn of(entry: Entry) -> Result<Self, Failure> {
        Ok(Self {
            path: entry.path,
            keys: K::from_json(&entry.keys.into())?,
            before: Data::from_json(&entry.before.into())?,
            after: Data::from_json(&entry.after.into())?,
            previous: entry.previous,
        })
    }
}

/// # Generated code
///
/// These methods are like those without `on_`. The agent refuses the application if its models do
/// not fit the types.
impl Application {
    /// See [`Application::validate`].
    #[must_use]
    pub fn on_validate<T: Data, K: Data>(
        mut self,
        place: Configuration<T, K>,
        mut check: impl FnMut(Change<T, K>, &Transaction<'_>) -> Result<(), Failure> + Send + 'static,
    ) -> Self {
        let entries = self.entries(&place);
        self.validate(entries, move |entry, transaction| check(Change::of(entry)?, transaction))
    }

    /// See [`Application::prepare`].
    #[must_use]
    pub fn on_prepare<T: Data, K: Data>(
        mut self,
        place: Configuration<T, K>,
        mut reserve: impl FnMut(Change<T, K>, &Transaction<'_>) -> Result<(), Failure> + Send + 'static,
    ) -> Self {
        let entries = self.entries(&place);
        self.prepare(entries, move |entry, transaction| reserve(Change::of(entry)?, transaction))
    }

    /// See [`Application::commit`].
    #[must_use]
    pub fn on_commit<T: Data, K: Data>(
        mut self,
        place: Configuration<T, K>,
        mut apply: impl FnMut(Change<T, K>, &Transaction<'_>) -> Result<(), Failure> + Send + 'static,
    ) -> Self {
        let entries = self.entries(&place);
        self.commit(entries, move |entry, transaction| apply(Change::of(entry)?, transaction))
    }

    /// See [`Application::abort`].
    #[must_use]
    pub fn on_abort<T: Data, K: Data>(
        mut self,
        place: Configuration<T, K>,
        mut release: impl FnMut(Change<T, K>) + Send + 'static,
    ) -> Self {
        let entries = self.entries(&place);
        self.abort(entries, move |entry| {
            // An entry that cannot be converted was not prepared.
            if let Ok(change) = Change::of(entry) {
                release(change);
            }
        })
    }

    /// Provides state outside of lists.
    #[must_use]
    pub fn on_read<T: Data>(
        mut self,
        place: State<T>,
        read: impl Fn() -> Result<T, Failure> + Send + Sync + 'static,
    ) -> Self {
        self.expect::<T, ()>(place.path, "content");
        self.provide(place.path, move |_| Ok(read()?.to_json()))
    }

    /// Provides a list outside of lists, which the agent can read in pieces. `read` gets an entry
    /// with only its keys, and a limit. It returns the entries behind these keys, in their order.
    #[must_use]
    pub fn on_read_ordered<T: Data, Entries: IntoIterator<Item = T>>(
        mut self,
        place: State<Vec<T>>,
        read: impl Fn(Option<T>, Option<u64>) -> Result<Entries, Failure> + Send + Sync + 'static,
    ) -> Self {
        self.expect::<Vec<T>, ()>(place.path, "content");
        self.provide_ordered(place.path, json!({}), move |request, rows| {
            let limit = request.get("limit").and_then(Value::as_u64);
            for entry in read(member(request, "after", &[])?, limit)? {
                rows.add(&entry.to_json())?;
            }
            Ok(())
        })
    }

    /// Provides state inside of lists. `read` returns each instance with the keys of these lists.
    #[must_use]
    pub fn on_read_each<T: Data, K: Data>(
        mut self,
        place: State<T, K>,
        read: impl Fn() -> Result<Vec<(K, T)>, Failure> + Send + Sync + 'static,
    ) -> Self {
        self.expect::<T, K>(place.path, "content");
        self.provide_rows(place.path, json!({}), move |_, rows| {
            for (keys, state) in read()? {
                rows.add(&json!({ "keys": keys.to_json(), "value": state.to_json() }))?;
            }
            Ok(())
        })
    }

    /// Answers an rpc or action.
    #[must_use]
    pub fn on_call<I: Data, O: Data, K: Data>(
        mut self,
        place: Operation<I, O, K>,
        run: impl Fn(Call<I, K>) -> Result<O, Failure> + Send + Sync + 'static,
    ) -> Self {
        self.expect::<I, K>(place.path, "content");
        self.expect::<O, K>(place.path, "output");
        self.operation(place.path, move |request| {
            let call = Call {
                keys: member(request, "keys", &[])?,
                input: member(request, "input", &[])?,
                user: member(request, "user", &[])?,
                session: member(request, "session", &[])?,
            };
            Ok(run(call)?.to_json())
        })
    }

    /// Receives notifications. `receive` also gets the keys of the lists around each one.
    #[must_use]
    pub fn on_event<T: Data, K: Data>(
        mut self,
        place: Notification<T, K>,
        mut receive: impl FnMut(K, T) + Send + 'static,
    ) -> Self {
        self.expect::<T, K>(place.path, "content");
        self.notification(place.path, move |message| {
            let event = message.get("event").and_then(|it| it.as_object()?.values().next());
            match (member(message, "keys", &[]), T::from_json(event.unwrap_or(&Value::Null))) {
                (Ok(keys), Ok(event)) => receive(keys, event),
                (Err(error), _) | (_, Err(error)) => {
                    tracing::warn!(%error, "a notification does not fit its type")
                }
            }
        })
    }

    /// Announces that [`Client::push_state`] will be used for this state.
    #[must_use]
    pub fn pushes<T: Data, K: Data>(mut self, place: State<T, K>) -> Self {
        self.expect::<T, K>(place.path, "content");
        self.state(place.path)
    }

    /// Lets the agent check the type of a notification that [`Client::send_event`] will send.
    #[must_use]
    pub fn sends<T: Data, K: Data>(mut self, place: Notification<T, K>) -> Self {
        self.expect::<T, K>(place.path, "content");
        self
    }

    fn entries<T: Data, K: Data>(&mut self, place: &Configuration<T, K>) -> Subscription {
        self.expect::<T, K>(place.path, "configuration");
        Subscription::entries(place.path)
    }

    fn expect<T: Data, K: Data>(&mut self, path: &str, part: &str) {
        let types = json!({ "path": path, "keys": K::json_shape(), part: T::json_shape() });
        if !self.lists.types.contains(&types) {
            self.lists.types.push(types);
        }
    }
}

/// # Generated code
impl Client {
    /// Replaces state. Outside of lists, `keys` is `&()`.
    ///
    /// # Errors
    /// As [`Client::push`].
    pub fn push_state<T: Data, K: Data>(
        &self,
        place: State<T, K>,
        keys: &K,
        state: &T,
    ) -> Result<(), Failure> {
        let value = state.to_json();
        let op = if value.is_null() { "remove" } else { "replace" };
        let edit = json!({ "path": place.path, "keys": keys.to_json(), "op": op, "value": value });
        self.request("state", &json!({ "edits": [edit] }))?;
        Ok(())
    }

    /// Sends a notification. Outside of lists, `keys` is `&()`.
    ///
    /// # Errors
    /// As [`Client::notify`], whose result it has, too.
    pub fn send_event<T: Data, K: Data>(
        &self,
        place: Notification<T, K>,
        keys: &K,
        event: &T,
    ) -> Result<bool, Failure> {
        member(&self.request("notify", &place.parameters(keys, event, None))?, "stored", &["true"])
    }

    /// Does the same for only one session.
    ///
    /// # Errors
    /// As [`Client::notify_session`].
    pub fn send_event_to<T: Data, K: Data>(
        &self,
        session: u32,
        place: Notification<T, K>,
        keys: &K,
        event: &T,
    ) -> Result<(), Failure> {
        self.request("notify", &place.parameters(keys, event, Some(session)))?;
        Ok(())
    }
}

impl<T: Data, K: Data> Notification<T, K> {
    fn parameters(&self, keys: &K, event: &T, session: Option<u32>) -> Value {
        let (parent, name) = self.path.rsplit_once('/').unwrap_or_default();
        let event = json!({ name: event.to_json() });
        json!({ "path": parent, "keys": keys.to_json(), "event": event, "session": session })
    }
}
