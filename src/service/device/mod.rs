//! The table of the state and the operations that applications offer (APPLICATIONS P13 to P17).

mod adoption;
mod copies;
pub(crate) mod handler;
pub(crate) mod logins;
mod provider;
mod watching;

pub(crate) use self::copies::UnconfirmedPush;

use self::copies::ReplicatedState;
use self::handler::Handler;
use self::provider::Provider;
use super::applications::link::ApplicationLink;
use super::computations::Computations;
use crate::application::copy::encode_copy;
use crate::application::offers::Offers;
use crate::application::state::{
    FailedProvider, ProvidedState, PushedTrees, member_to_adopt, pushed,
};
use crate::application::state_tree::StateTree;
use crate::base::limits::PUSH_QUEUE_MAX;
use crate::base::limits::{OPERATION_CALLS_MAX, PUSHED_STATE_BYTES_MAX, SHORT_MESSAGE_BYTES};
use crate::management::call::Call;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::management::filter::demand::Demand;
use crate::management::keyed_path::KeyedPath;
use crate::management::operational::device::DeviceReport;
use crate::runtime::handle::AgentHandle;
use crate::runtime::random;
use crate::service::device::logins::LoginChecker;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Seed, Tree};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::sync::{broadcast, watch};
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
    handlers: Vec<Handler>,
    logins: Option<LoginChecker>,
    /// The pushed state by the name of its application.
    pushed: BTreeMap<String, PushedState>,
    /// The nodes at which each connected application may push state.
    announced: BTreeMap<String, Vec<NodeId>>,
    /// The places for the open calls of each user.
    calls: BTreeMap<String, Arc<Semaphore>>,
}

struct PushedState {
    tree: StateTree,
    nodes: Vec<NodeId>,
    /// Set if the state is that of an earlier connection.
    expires: Option<Instant>,
}

/// The offers of a connected application. Dropping the value withdraws them.
pub(crate) struct Offered {
    device: Device,
    name: Arc<str>,
    offers: Arc<Offers>,
    /// The replicated state that the application has pushed on this connection. Readers get it from the agent.
    replicated: Mutex<StateTree>,
}

/// The state that a request needs.
#[derive(Default)]
pub(crate) struct GatheredState {
    /// One for each source.
    pub(crate) reports: Vec<DeviceReport>,
    /// The providers of whose answer a part is left out.
    pub(crate) partial: Vec<KeyedPath>,
    /// The nodes of the providers that have answered.
    pub(crate) answered: Vec<NodeId>,
    pub(crate) failed: Vec<FailedProvider>,
    /// The nodes for which sources were consulted.
    pub(crate) sources: Vec<NodeId>,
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
        let (mut table, name) = (lock(&self.table), link.name());
        let providers = table
            .providers
            .iter()
            .filter(|it| it.is_connected())
            .map(|it| (&it.offer.path, &it.link));
        let wanted = offers
            .providers
            .iter()
            .map(|it| &it.path)
            .chain(offers.operations.iter().map(|(path, _)| path));
        let is_wanted = |path: &KeyedPath| wanted.clone().any(|it| it.overlaps(path));
        if let Some((path, owner)) = providers
            .chain(table.handlers.iter().map(|it| (&it.path, &it.link)))
            .find(|(path, _)| is_wanted(path))
        {
            let message = format!("{} belongs to the application {}", path.text, owner.name());
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::InUse, message));
        }
        table.providers.retain(|it| it.link.name() != name && !is_wanted(&it.offer.path));
        for offer in &offers.providers {
            table.providers.retain(|it| it.offer.path != offer.path);
            table.providers.push(Arc::new(Provider::new(
                offer.clone(),
                link.clone(),
                self.worker.clone(),
            )));
        }
        // The state of an inner node is merged last.
        table.providers.sort_by_key(|it| it.offer.path.node);
        table.handlers.extend(
            offers.operations.iter().cloned().map(|(path, deadline_ms)| Handler {
                link: link.clone(),
                path,
                deadline_ms,
            }),
        );
        if let Some(deadline_ms) = offers.logins {
            table.logins = Some(LoginChecker::new(link.clone(), deadline_ms));
        }
        table.announced.insert(
            name.to_owned(),
            offers.states.iter().chain(&offers.replicated_states).map(|it| it.node).collect(),
        );
        self.attachments.send_replace(());
        Ok(Offered {
            device: self.clone(),
            name: name.into(),
            offers: Arc::new(offers),
            replicated: Mutex::default(),
        })
    }

    /// Returns whether any application has offered state.
    pub(crate) fn has_state(&self) -> bool {
        let table = lock(&self.table);
        !table.providers.is_empty() || !table.pushed.is_empty() || !self.copies.is_empty()
    }

    /// Returns whether data are provided or pushed at a node that `is_wanted`.
    pub(super) fn has_source(&self, is_wanted: impl Fn(NodeId) -> bool) -> bool {
        let table = lock(&self.table);
        table
            .providers
            .iter()
            .map(|it| &it.offer.path.node)
            .chain(table.pushed.values().flat_map(|it| &it.nodes))
            .copied()
            .any(is_wanted)
    }

    /// Returns the handler of a call.
    pub(super) fn handler(&self, call: &Call) -> Option<Handler> {
        let is_it = |it: &&Handler| {
            it.path.node == call.operation
                && it.path.keys.are_in(&self.worker.schema, &call.instance)
        };
        lock(&self.table).handlers.iter().rfind(is_it).cloned()
    }

    /// Returns the application that checks logins, if it is connected.
    pub(super) fn login_checker(&self) -> Option<LoginChecker> {
        lock(&self.table).logins.clone()
    }

    /// Returns a place for a call of a user, so that one user cannot keep a handler from the others.
    ///
    /// # Errors
    /// The user has too many open calls.
    pub(crate) fn admit_call(&self, user: &str) -> Result<OwnedSemaphorePermit, RequestError> {
        let calls = &mut lock(&self.table).calls;
        calls.retain(|_, places| Arc::strong_count(places) > 1);
        let places = calls
            .entry(user.to_owned())
            .or_insert_with(|| Semaphore::new(OPERATION_CALLS_MAX).into());
        Arc::clone(places).try_acquire_owned().map_err(|_full| {
            let message =
                format!("this user has {OPERATION_CALLS_MAX} open operations: try again later");
            RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
                .tagged("quorate:queue-full")
        })
    }

    /// Frees the pushed state whose `linger-ms` are over.
    pub(crate) fn remove_expired(&self) {
        let (now, mut table) = (Instant::now(), lock(&self.table));
        let before = table.pushed.len();
        table.pushed.retain(|_, state| {
            let is_over = state.expires.is_some_and(|end| end <= now);
            if is_over {
                drop(self.worker.computations.with_deferred_drop(std::mem::take(&mut state.tree)));
            }
            !is_over
        });
        if table.pushed.len() < before {
            self.tell_push(&table);
        }
    }

    /// Returns the state that `demand` needs, without that of the other applications with keys. Returns `None`
    /// unless this application has keys itself.
    pub(super) async fn gather_near(
        &self,
        application: &str,
        user: &str,
        demand: &Demand,
    ) -> Option<GatheredState> {
        let has_keys = |it: &Provider| !it.offer.path.keys.0.is_empty();
        lock(&self.table)
            .providers
            .iter()
            .find(|it| it.link.name() == application && has_keys(it))?;
        Some(
            self.gather_from(
                user,
                demand,
                |_| true,
                |it| it.link.name() == application || !has_keys(it),
            )
            .await,
        )
    }

    /// Returns the state that `demand` needs, from the sources whose node `is_wanted`. All providers
    /// are asked at once.
    pub(super) async fn gather(
        &self,
        user: &str,
        demand: &Demand,
        is_wanted: impl Fn(NodeId) -> bool,
    ) -> GatheredState {
        self.gather_from(user, demand, is_wanted, |_| true).await
    }

    async fn gather_from(
        &self,
        user: &str,
        demand: &Demand,
        is_wanted: impl Fn(NodeId) -> bool,
        is_asked: impl Fn(&Provider) -> bool,
    ) -> GatheredState {
        let StateWorker { schema, seed, .. } = &self.worker;
        let needs = |node: &NodeId| demand.needs(schema, *node) && is_wanted(*node);
        let mut state = GatheredState::default();
        self.remove_expired();
        for pushed in lock(&self.table).pushed.values().filter(|it| it.nodes.iter().any(needs)) {
            state.reports.push(pushed.report());
            state.sources.extend(&pushed.nodes);
        }
        let is_asked = |it: &Provider| needs(&it.offer.path.node) && is_asked(it);
        let (paths, reads): (Vec<_>, _) =
            self.provider_reads(user, demand, &is_asked).into_iter().unzip();
        for (path, answer) in paths.into_iter().zip(all_of(reads).await) {
            state.sources.push(path.node);
            match answer {
                Ok(provided) => {
                    state.answered.push(path.node);
                    state.partial.extend(provided.loss.map(|_| path));
                    state.reports.push(provided.report);
                }
                Err(failed) => state.failed.push(failed),
            }
        }
        self.copies.gather(&mut state, needs).await;
        state.reports.iter_mut().for_each(|it| it.root = demand.narrow(schema, *seed, &it.root));
        state
    }

    /// Returns the reads of the providers. Each begins when it is polled.
    fn provider_reads(
        &self,
        user: &str,
        demand: &Demand,
        is_asked: &dyn Fn(&Provider) -> bool,
    ) -> Vec<(KeyedPath, impl Future<Output = Result<ProvidedState, FailedProvider>> + use<>)> {
        let mut reads = Vec::new();
        for provider in lock(&self.table).providers.iter().filter(|it| is_asked(it)) {
            let path = provider.offer.path.clone();
            let mut keys = demand.keys_at(&self.worker.schema, path.node);
            if path.keys.agree_with(&keys) {
                keys.extend(path.keys.0.clone());
                let (user, provider) = (Arc::from(user), Arc::clone(provider));
                reads.push((path, async move { provider.read(user, keys).await }));
            }
        }
        reads
    }
}

impl PushedState {
    fn report(&self) -> DeviceReport {
        let StateTree { root, marks, .. } = &self.tree;
        DeviceReport { root: root.clone(), marks: marks.clone(), nodes: self.nodes.clone() }
    }
}

impl Offered {
    /// Carries out the request `state`. The next one must wait for the end of this one. If it has changed
    /// replicated state, its response must also wait for the result.
    ///
    /// # Errors
    /// An edit is wrong, or the state would be too large. Nothing is changed.
    pub(crate) async fn push(
        &self,
        params: String,
    ) -> Result<Option<UnconfirmedPush>, RequestError> {
        if let Some(member) = member_to_adopt(&params) {
            return self.adopt(&member).await.map(Some);
        }

        let Device { worker, table, copies, .. } = &self.device;
        self.device.remove_expired();
        let own = |table: &DeviceTable| {
            let current = table.pushed.get(&*self.name).filter(|it| it.expires.is_none());
            current.map(|it| it.tree.clone()).unwrap_or_default()
        };
        let (local, replicated) = (own(&lock(table)), lock(&self.replicated).clone());
        let (offers, seed) = (Arc::clone(&self.offers), worker.seed);
        // A short request can remove much, and lets all replicated state be encoded.
        let bytes =
            params.len().max(local.bytes() / BYTES_FREED_PER_BYTE_PARSED).max(replicated.bytes());
        let apply = move |schema: &Schema| {
            let old = PushedTrees { local, replicated, ..PushedTrees::default() };
            let new = pushed(schema, seed, &offers, old, &params)?;
            let tree = || Tree { root: new.replicated.root.clone(), seed };
            let copy =
                new.replicates.then(|| encode_copy(schema, &offers.replicated_states, &tree()));
            copy.transpose().map(|copy| (new, copy))
        };
        let (new, copy) = worker.run(&self.name, bytes, apply).await?;
        copies.check_removals(&self.name, &new.missed).await?;
        let mut unconfirmed = None;
        if let Some(copy) = copy {
            self.check_room(&lock(table), &new.local)?;
            unconfirmed = Some(copies.push(&self.name, copy).await?);
            let old = std::mem::replace(&mut *lock(&self.replicated), new.replicated);
            drop(worker.computations.with_deferred_drop(old));
        }
        let mut table = lock(table);
        if unconfirmed.is_none() {
            self.check_room(&table, &new.local)?;
        }
        let state = PushedState {
            tree: new.local,
            nodes: self.offers.states.iter().map(|it| it.node).collect(),
            expires: None,
        };
        let old = table.pushed.insert(self.name.to_string(), state);
        self.device.tell_push(&table);
        drop(table);
        if old.as_ref().is_some_and(|old| old.expires.is_some() || bytes > SHORT_MESSAGE_BYTES) {
            drop(worker.computations.with_deferred_drop(old));
        }
        Ok(unconfirmed)
    }

    fn check_room(&self, table: &DeviceTable, own: &StateTree) -> Result<(), RequestError> {
        let others = table.pushed.iter().filter(|(name, _)| **name != *self.name);
        if others.map(|(_, it)| it.tree.bytes()).sum::<usize>() + own.bytes()
            <= PUSHED_STATE_BYTES_MAX
        {
            return Ok(());
        }
        let limit = PUSHED_STATE_BYTES_MAX >> 20;
        let message = format!("all pushed state together would take more than {limit} MiB");
        Err(RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message))
    }
}

/// The bytes of state that are freed in the time in which one byte of JSON is parsed, roughly.
const BYTES_FREED_PER_BYTE_PARSED: usize = 32;

impl Drop for Offered {
    fn drop(&mut self) {
        let mut table = lock(&self.device.table);
        table.announced.remove(&*self.name);
        table.logins.take_if(|_| self.offers.logins.is_some());
        table.handlers.retain(|handler| *handler.link.name() != *self.name);
        let own = table.providers.iter().filter(|it| *it.link.name() == *self.name);
        own.for_each(|provider| provider.disconnect());
        if let Some(state) = table.pushed.get_mut(&*self.name) {
            state
                .expires
                .get_or_insert(Instant::now() + Duration::from_millis(self.offers.linger_ms));
        }
        drop(table);
        self.device.remove_expired();
    }
}

/// Runs the futures at the same time in this task, and returns their outputs in their order.
async fn all_of<F: Future>(futures: Vec<F>) -> Vec<F::Output> {
    let mut all: Vec<_> = futures.into_iter().map(|future| (Box::pin(future), None)).collect();
    poll_fn(|context| {
        for (future, output) in all.iter_mut().filter(|(_, output)| output.is_none()) {
            if let Poll::Ready(ready) = future.as_mut().poll(context) {
                *output = Some(ready);
            }
        }
        if all.iter().all(|(_, output)| output.is_some()) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    all.into_iter().filter_map(|(_, output)| output).collect()
}

/// Locks a value. No code that holds such a lock leaves the value half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
