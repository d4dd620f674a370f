//! Gives each change of running and of pushed state to the groups that it concerns.

use super::inbox::{Inbox, SourceChange, Sources};
use crate::limits::{PUSH_QUEUE_MAX, PUSH_ROOTS_MAX, SHORT_FILTER_STEPS};
use crate::runtime::lock;
use crate::service::SessionService;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::nacm::configuration::nacm_node;
use quorate_model::state::operational::device::DeviceReport;
use quorate_model::state::operational::invalid_values::changed_by_marks;
use quorate_model::state::view::View;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{ContainerRef, KeyPath, Tree, diff_within};
use quorate_protocols::push::index::{ScopeIndex, ScopeKey, overlapping};
use quorate_protocols::push::touched::DefaultConditions;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::broadcast::error::TryRecvError;
use tokio::sync::{Notify, broadcast, oneshot};

/// The user for whom the computations of the dispatcher count. They serve all users.
const NO_USER: &str = "";

/// The groups that follow changes.
#[derive(Default)]
pub(super) struct Dispatch {
    for_running: InboxIndex,
    for_operational: InboxIndex,
    /// Each belongs to a subscription with a slot, which limits their number.
    catch_ups: Mutex<Vec<CatchUp>>,
    /// Wakes the dispatcher for a new item in `catch_ups`.
    arrival: Notify,
}

type InboxIndex = Mutex<ScopeIndex<Arc<Inbox>>>;

/// A request to give a group the present sources, even if no change concerns it.
struct CatchUp {
    inbox: Arc<Inbox>,
    done: oneshot::Sender<()>,
}

/// Compares each version of the sources with the one before.
struct Dispatcher<'a> {
    service: &'a SessionService,
    sources: Arc<Sources>,
}

/// The subtrees that may have changed for the readers of each datastore.
#[derive(Default)]
struct ChangedRoots {
    running: Vec<KeyPath>,
    operational: Vec<KeyPath>,
}

/// The part of a change that concerns one group.
struct Delivery {
    inbox: Arc<Inbox>,
    roots: Vec<KeyPath>,
}

impl Dispatch {
    /// Begins to put the changes that overlap `scope` into `inbox`.
    pub(super) fn register(&self, scope: ScopeKey, inbox: &Arc<Inbox>) {
        lock(self.index_for(inbox)).insert(scope, Arc::clone(inbox));
    }

    /// Undoes `register`, if that was called.
    pub(super) fn unregister(&self, scope: &ScopeKey, inbox: &Inbox) {
        lock(self.index_for(inbox)).remove(scope);
    }

    /// Returns a signal that comes when a group has processed all changes so far.
    pub(super) fn caught_up(&self, inbox: Arc<Inbox>) -> oneshot::Receiver<()> {
        let (done, signal) = oneshot::channel();
        lock(&self.catch_ups).push(CatchUp { inbox, done });
        self.arrival.notify_one();
        signal
    }

    fn index_for(&self, inbox: &Inbox) -> &InboxIndex {
        if inbox.selection.read.has_state() { &self.for_operational } else { &self.for_running }
    }

    fn has_groups(&self) -> bool {
        [&self.for_running, &self.for_operational].into_iter().any(|index| !lock(index).is_empty())
    }
}

/// Dispatches changes whenever there are groups. It never completes.
pub(super) async fn run(service: &SessionService) {
    // The analysis of large models takes time, so it waits for the first subscription.
    let dispatch = &service.publisher.dispatch;
    dispatch.arrival.notified().await;

    let schema = Arc::clone(&service.server.schema);
    let analyse = move || Arc::new(DefaultConditions::new(&schema));
    let conditions = service.computations.prepare_access(&Arc::from(NO_USER), analyse).await;

    loop {
        run_until_idle(service, Arc::clone(&conditions)).await;
        dispatch.arrival.notified().await;
    }
}

async fn run_until_idle(service: &SessionService, conditions: Arc<DefaultConditions>) {
    let dispatch = &service.publisher.dispatch;
    let mut views = service.agent.changes().subscribe();
    let (pushed, mut pushes) = service.device.pushes();

    // The receiver may hold views that are older than this one. They must not follow it.
    let view = service.agent.view();
    let view = queued(&mut views).pop().unwrap_or(view);
    let replicated = service.device.replicated(&view, |_| true).await.reports;
    let sources = Arc::new(Sources { view, pushed, replicated, conditions, bytes: 0 });
    let mut dispatcher = Dispatcher { service, sources };

    while dispatch.has_groups() {
        // The requests are taken first and answered last, so that they see all earlier changes.
        let catch_ups = std::mem::take(&mut *lock(&dispatch.catch_ups));
        for view in queued(&mut views) {
            dispatcher.on_view(view).await;
        }
        for pushed in queued(&mut pushes) {
            dispatcher.on_push(pushed).await;
        }
        for request in catch_ups {
            dispatcher.on_catch_up(request);
        }

        // After an overflow, the next item contains the lost changes.
        tokio::select! {
            view = views.recv() => {
                if let Ok(view) = view {
                    dispatcher.on_view(view).await;
                }
            }
            pushed = pushes.recv() => {
                if let Ok(pushed) = pushed {
                    dispatcher.on_push(pushed).await;
                }
            }
            () = dispatch.arrival.notified() => {}
        }
    }

    // Stop receiving before the last sources are freed, which may take a while.
    drop(views);
    drop(pushes);
}

/// Takes the items that wait in a channel.
fn queued<T: Clone>(receiver: &mut broadcast::Receiver<T>) -> Vec<T> {
    // The limit ends the loop even if the sender is faster.
    let mut items = Vec::new();
    for _ in 0..=PUSH_QUEUE_MAX {
        match receiver.try_recv() {
            Ok(item) => items.push(item),
            Err(TryRecvError::Lagged(_)) => {}
            Err(TryRecvError::Empty | TryRecvError::Closed) => break,
        }
    }
    items
}

impl Dispatcher<'_> {
    async fn on_view(&mut self, view: Arc<View>) {
        let mut new = Sources { bytes: view.changed_bytes, view, ..Sources::clone(&self.sources) };
        if !Arc::ptr_eq(&new.view.copies, &self.sources.view.copies) {
            new.replicated = self.service.device.replicated(&new.view, |_| true).await.reports;
        }

        self.advance(new).await;
    }

    async fn on_push(&mut self, pushed: Vec<DeviceReport>) {
        self.advance(Sources { pushed, bytes: 0, ..Sources::clone(&self.sources) }).await;
    }

    fn on_catch_up(&self, request: CatchUp) {
        let mut change = SourceChange::new(&self.sources, Vec::new());
        change.waiting.push(request.done);
        request.inbox.put(change);
    }

    async fn advance(&mut self, new: Sources) {
        let new = Arc::new(new);
        let old = std::mem::replace(&mut self.sources, Arc::clone(&new));
        let schema = Arc::clone(&self.service.server.schema);
        let compare = move |steps| ChangedRoots::between(&schema, &old, &new, &Steps::only(steps));

        // Most changes are small. Only a large one is worth the move to another thread.
        let changed = match compare(SHORT_FILTER_STEPS) {
            Ok(changed) => changed,
            Err(Stopped) => {
                let compare_all = move || compare(u64::MAX).unwrap_or_default();
                self.service.computations.prepare_access(&Arc::from(NO_USER), compare_all).await
            }
        };

        // Each group gets all of its subtrees at once, so that one commit makes one update.
        let dispatch = &self.service.publisher.dispatch;
        let mut deliveries = BTreeMap::new();
        self.route(&dispatch.for_running, changed.running, &mut deliveries).await;
        self.route(&dispatch.for_operational, changed.operational, &mut deliveries).await;

        for Delivery { inbox, roots } in deliveries.into_values() {
            inbox.put(SourceChange::new(&self.sources, roots));
        }
    }

    /// Adds each subtree to the deliveries of the groups that read it, by their numbers.
    async fn route(
        &self,
        index: &InboxIndex,
        roots: Vec<KeyPath>,
        deliveries: &mut BTreeMap<u64, Delivery>,
    ) {
        let schema = &self.service.server.schema;
        for root in roots {
            for (key, inbox) in overlapping(&lock(index), &root) {
                // A scope can contain nodes that the selection does not read.
                if let Some((node, _)) = root.0.last()
                    && !inbox.selection.demand.needs(schema, *node)
                {
                    continue;
                }

                let empty = || Delivery { inbox: Arc::clone(inbox), roots: Vec::new() };
                deliveries.entry(key.number).or_insert_with(empty).roots.push(root.clone());
            }
            tokio::task::consume_budget().await;
        }
    }
}

impl ChangedRoots {
    fn between(
        schema: &Schema,
        old: &Sources,
        new: &Sources,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        let mut running =
            changed_in(old.view.running.root.as_ref(), new.view.running.root.as_ref(), steps)?;

        // Other access rules can show or hide any data.
        let rules = nacm_node(schema);
        let is_in_rules = |root: &KeyPath| root.0.first().map(|(node, _)| *node) == rules;
        if running.iter().any(is_in_rules) {
            running = vec![KeyPath::default()];
        }

        let mut roots = running.clone();
        roots.extend(changed_in_reports(&old.pushed, &new.pushed, steps)?);
        roots.extend(changed_in_reports(&old.replicated, &new.replicated, steps)?);

        // Operational also has the defaults in use, which a change can alter elsewhere.
        let mut operational: Vec<_> =
            roots.into_iter().map(|root| new.conditions.widened(root)).collect();
        operational.dedup();
        Ok(Self { running, operational })
    }
}

/// Returns the subtrees in which two roots differ.
fn changed_in(
    old: ContainerRef<'_>,
    new: ContainerRef<'_>,
    steps: &Steps<'_>,
) -> Result<Vec<KeyPath>, Stopped> {
    let old = Tree { root: old.to_owned(), ..Tree::default() };
    let new = Tree { root: new.to_owned(), ..Tree::default() };
    Ok(diff_within(&old, &new, steps)?.roots_by_entry(PUSH_ROOTS_MAX))
}

/// Returns at least the subtrees in which old and new state differ.
pub(super) fn changed_in_reports(
    old_reports: &[DeviceReport],
    new_reports: &[DeviceReport],
    steps: &Steps<'_>,
) -> Result<Vec<KeyPath>, Stopped> {
    let empty = DeviceReport::default();
    let mut roots = Vec::new();
    for index in 0..old_reports.len().max(new_reports.len()) {
        let old = old_reports.get(index).unwrap_or(&empty);
        let new = new_reports.get(index).unwrap_or(&empty);
        roots.extend(changed_in(old.root.as_ref(), new.root.as_ref(), steps)?);

        let marked = changed_by_marks(&old.marks, &new.marks);
        let marked = Vec::from_iter(marked.take(PUSH_ROOTS_MAX));
        steps.take_count(marked.len())?;

        // The trees do not show where other nodes have an effect, so all data count.
        if old.nodes != new.nodes || marked.len() == PUSH_ROOTS_MAX {
            roots.push(KeyPath::default());
        } else {
            roots.extend(marked);
        }
    }
    Ok(roots)
}
