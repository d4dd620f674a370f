//! The applications of the device: their connections, their part in transactions, and the state
//! and the operations that they offer.

mod adoption;
mod awaited_providers;
pub(crate) mod delivery;
mod gather_state;
pub(crate) mod handler;
pub(crate) mod link;
pub(crate) mod logins;
mod offers;
pub(crate) mod output;
mod page_builder;
pub(crate) mod pages;
pub(crate) mod progress;
mod provider;
mod publisher_sources;
mod replicated_state;
pub(crate) mod traces;

pub(crate) use self::gather_state::GatheredState;
pub(crate) use self::offers::Offered;
pub(crate) use self::replicated_state::UnconfirmedPush;

use self::awaited_providers::AwaitedProvider;
use self::handler::Handler;
use self::link::ApplicationLink;
use self::logins::LoginChecker;
use self::provider::Provider;
use self::replicated_state::ReplicatedState;
use crate::app_protocol::offers::Offers;
use crate::app_protocol::state::tree::StateTree;
use crate::limits::{OPERATION_CALLS_MAX, PUSH_QUEUE_MAX};
use crate::runtime::computations::Computations;
use crate::runtime::handle::AgentHandle;
use crate::runtime::random;
use quorate_model::base::limits::SHORT_MESSAGE_BYTES;
use quorate_model::request::call::Call;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::Seed;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast, watch};
use tokio::time::Instant;

/// The state and the operations of the device. Clones share them.
#[derive(Clone)]
pub(crate) struct Device {
    worker: StateWorker,
    table: Arc<Mutex<DeviceTable>>,
    copies: ReplicatedState,
    /// All pushed state after each change of it.
    pushes: broadcast::Sender<Vec<DeviceReport>>,
    /// Tells that an application has attached.
    attachments: watch::Sender<()>,
}

/// Parses the data of applications.
#[derive(Clone)]
struct StateWorker {
    schema: Arc<Schema>,
    /// The seed of the lists of state. They are never compared with those of another node.
    seed: Seed,
    computations: Computations,
}

#[derive(Default)]
struct DeviceTable {
    /// A provider stays when its application goes, so that its state is reported as missing.
    providers: Vec<Arc<Provider>>,
    awaited: Vec<AwaitedProvider>,
    handlers: Vec<Handler>,
    logins: Option<LoginChecker>,
    /// The pushed state by the name of its application.
    pushed: BTreeMap<String, PushedState>,
    /// The nodes at which each connected application may push state.
    announced: BTreeMap<String, Vec<NodeId>>,
    /// The permits for the open calls of each user.
    calls: BTreeMap<String, Arc<Semaphore>>,
}

struct PushedState {
    tree: StateTree,
    nodes: Vec<NodeId>,
    /// Set if the state is that of an earlier connection.
    expires: Option<Instant>,
}

impl StateWorker {
    /// Runs a task for an application, on another thread if it has many bytes to process.
    async fn run<T: Send + 'static>(
        &self,
        application: &str,
        bytes: usize,
        task: impl FnOnce(&Schema) -> T + Send + 'static,
    ) -> T {
        if bytes <= SHORT_MESSAGE_BYTES {
            return task(&self.schema);
        }

        let schema = Arc::clone(&self.schema);
        self.computations.work(&Arc::from(application), move || task(&schema)).await
    }
}

impl Device {
    /// Returns a device without state and operations.
    pub(crate) fn new(schema: Arc<Schema>, computations: Computations, agent: AgentHandle) -> Self {
        // The seed only keeps others from choosing keys that make a list slow.
        let seed = Seed(random::bytes().map(u128::from_le_bytes).unwrap_or_default());
        let worker = StateWorker { schema, seed, computations };

        Self {
            copies: ReplicatedState::new(agent, worker.clone()),
            worker,
            table: Arc::default(),
            pushes: broadcast::Sender::new(PUSH_QUEUE_MAX),
            attachments: watch::Sender::default(),
        }
    }

    /// Adds the offers of an application. No other connected application may have its name.
    ///
    /// # Errors
    /// Another application has one of the providers or operations. Nothing is added.
    pub(crate) fn attach(
        &self,
        link: &ApplicationLink,
        offers: Offers,
    ) -> Result<Offered, RequestError> {
        let name = link.name();
        let mut table = lock(&self.table);
        table.check_free(&offers)?;

        // The offers replace the providers that applications have left behind.
        table.providers.retain(|provider| {
            provider.link.name() != name && !overlaps(&offers, &provider.offer.path)
        });
        table.awaited.retain(|it| it.application != name && !overlaps(&offers, &it.path));
        for offer in &offers.providers {
            table.providers.retain(|provider| provider.offer.path != offer.path);
            let provider = Provider::new(offer.clone(), link.clone(), self.worker.clone());
            table.providers.push(Arc::new(provider));
        }
        // The state of an inner node is merged last.
        table.providers.sort_by_key(|provider| provider.offer.path.node);

        for (path, deadline_ms) in offers.operations.iter().cloned() {
            table.handlers.push(Handler { link: link.clone(), path, deadline_ms });
        }
        if let Some(deadline_ms) = offers.logins {
            table.logins = Some(LoginChecker::new(link.clone(), deadline_ms));
        }
        let states = offers.states.iter().chain(&offers.replicated_states);
        table.announced.insert(name.to_owned(), states.map(|path| path.node).collect());

        self.attachments.send_replace(());
        Ok(Offered {
            device: self.clone(),
            name: name.into(),
            link: link.clone(),
            offers: Arc::new(offers),
            replicated: Mutex::default(),
        })
    }

    /// Returns whether any application has offered state.
    pub(crate) fn has_state(&self) -> bool {
        let table = lock(&self.table);
        table.provided().next().is_some() || !table.pushed.is_empty() || !self.copies.is_empty()
    }

    /// Returns whether data are provided or pushed at a node that `is_wanted`.
    pub(crate) fn has_source(&self, is_wanted: impl Fn(NodeId) -> bool) -> bool {
        let table = lock(&self.table);
        let provided = table.provided().map(|(_, path)| &path.node);
        let pushed = table.pushed.values().flat_map(|state| &state.nodes);
        provided.chain(pushed).copied().any(is_wanted)
    }

    /// Returns the state and the operations that connected applications offer.
    pub(crate) fn served_nodes(&self) -> BTreeSet<NodeId> {
        let table = lock(&self.table);
        let providers = table.providers.iter().filter(|provider| provider.is_connected());

        let mut nodes = BTreeSet::from_iter(providers.map(|provider| provider.offer.path.node));
        nodes.extend(table.announced.values().flatten());
        nodes.extend(table.handlers.iter().map(|handler| handler.path.node));
        nodes
    }

    /// Returns the handler of a call.
    pub(crate) fn handler(&self, call: &Call) -> Option<Handler> {
        let is_responsible = |handler: &&Handler| {
            handler.path.node == call.operation
                && handler.path.keys.are_in(&self.worker.schema, &call.instance)
        };
        lock(&self.table).handlers.iter().rfind(is_responsible).cloned()
    }

    /// Returns the application that checks logins, if it is connected.
    pub(crate) fn login_checker(&self) -> Option<LoginChecker> {
        lock(&self.table).logins.clone()
    }

    /// Returns a permit for a call, so that one user cannot keep a handler from the others.
    ///
    /// # Errors
    /// The user has too many open calls.
    pub(crate) fn admit_call(&self, user: &str) -> Result<OwnedSemaphorePermit, RequestError> {
        let calls = &mut lock(&self.table).calls;
        // Each permit holds its semaphore, so this forgets the users without an open call.
        calls.retain(|_, permits| Arc::strong_count(permits) > 1);
        let permits = calls
            .entry(user.to_owned())
            .or_insert_with(|| Semaphore::new(OPERATION_CALLS_MAX).into());

        Arc::clone(permits).try_acquire_owned().map_err(|_full| {
            let message =
                format!("this user has {OPERATION_CALLS_MAX} open operations: try again later");
            RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
                .tagged("quorate:queue-full")
        })
    }

    /// Frees the pushed state whose `linger-ms` are over.
    pub(crate) fn remove_expired(&self) {
        let now = Instant::now();
        let mut table = lock(&self.table);
        let before = table.pushed.len();

        table.pushed.retain(|_, state| {
            let is_over = state.expires.is_some_and(|end| end <= now);
            if is_over {
                drop(self.worker.computations.with_deferred_drop(std::mem::take(&mut state.tree)));
            }
            !is_over
        });

        if table.pushed.len() < before {
            self.publish_pushed_state(&table);
        }
    }
}

impl DeviceTable {
    /// Checks that no connected application has a provider or operation that overlaps the offers.
    fn check_free(&self, offers: &Offers) -> Result<(), RequestError> {
        let connected = self.providers.iter().filter(|provider| provider.is_connected());
        let providers = connected.map(|provider| (&provider.offer.path, &provider.link));
        let handlers = self.handlers.iter().map(|handler| (&handler.path, &handler.link));

        for (path, owner) in providers.chain(handlers) {
            if overlaps(offers, path) {
                let message = format!("{} belongs to the application {}", path.text, owner.name());
                return Err(RequestError::new(ErrorType::Protocol, ErrorTag::InUse, message));
            }
        }
        Ok(())
    }

    /// Returns the state that each application has pushed.
    fn pushed_reports(&self) -> Vec<DeviceReport> {
        self.pushed.values().map(PushedState::report).collect()
    }
}

impl PushedState {
    fn report(&self) -> DeviceReport {
        let StateTree { root, marks, .. } = &self.tree;
        DeviceReport { root: root.clone(), marks: marks.clone(), nodes: self.nodes.clone() }
    }
}

/// Returns whether an offered provider or operation overlaps a path.
fn overlaps(offers: &Offers, path: &KeyedPath) -> bool {
    offers.providers.iter().any(|provider| provider.path.overlaps(path))
        || offers.operations.iter().any(|(operation, _)| operation.overlaps(path))
}

/// Locks a value. No code that holds such a lock leaves the value half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
