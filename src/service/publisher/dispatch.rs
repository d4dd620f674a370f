//! Gives each change of running and of pushed state to the groups that it concerns.

use crate::base::limits::{PUSH_QUEUE_MAX, PUSH_QUEUE_MS, PUSH_ROOTS_MAX, SHORT_FILTER_STEPS};
use crate::base::steps::{Steps, Stopped};
use crate::base::time::Timestamp;
use crate::management::operational::device::DeviceReport;
use crate::management::view::View;
use crate::nacm::configuration::nacm_node;
use crate::push::index::{ScopeIndex, overlapping};
use crate::push::selection::Selection;
use crate::push::touched::DefaultConditions;
use crate::runtime::{clock, lock};
use crate::service::SessionService;
use crate::yang::schema::Schema;
use crate::yang::tree::{Container, KeyPath, Tree, diff_within};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use tokio::sync::broadcast::error::TryRecvError;
use tokio::sync::{Notify, broadcast, oneshot};

/// The groups that follow changes.
#[derive(Default)]
pub(super) struct Dispatch {
    of_running: Mutex<ScopeIndex<Arc<Inbox>>>,
    of_operational: Mutex<ScopeIndex<Arc<Inbox>>>,
    /// Each has a place, which limits their number.
    newcomers: Mutex<Vec<(Arc<Inbox>, oneshot::Sender<()>)>>,
    arrival: Notify,
}

/// The data that announce their changes, at one time.
#[derive(Clone)]
pub(super) struct Sources {
    pub(super) view: Arc<View>,
    pub(super) pushed: Vec<DeviceReport>,
    pub(super) replicated: Vec<DeviceReport>,
    pub(super) conditions: Arc<DefaultConditions>,
}

/// The changes that a group has not processed.
pub(super) struct Inbox {
    pub(super) selection: Arc<Selection>,
    queue: Mutex<VecDeque<SourceChange>>,
    arrival: Notify,
}

pub(super) struct SourceChange {
    pub(super) sources: Arc<Sources>,
    pub(super) roots: Vec<KeyPath>,
    /// New subscribers that wait for a selection from these sources.
    pub(super) waiting: Vec<oneshot::Sender<()>>,
    at: Timestamp,
}

impl Inbox {
    pub(super) fn new(selection: Arc<Selection>) -> Self {
        Self { selection, queue: Mutex::default(), arrival: Notify::new() }
    }

    fn put(
        &self,
        sources: &Arc<Sources>,
        roots: Vec<KeyPath>,
        waiting: Option<oneshot::Sender<()>>,
    ) {
        let mut new = SourceChange {
            sources: Arc::clone(sources),
            roots,
            waiting: Vec::from_iter(waiting),
            at: clock::now(),
        };
        let mut queue = lock(&self.queue);
        if queue.len() >= PUSH_QUEUE_MAX {
            queue.drain(..).for_each(|it| new.absorb(it));
        }
        queue.push_back(new);
        self.arrival.notify_one();
    }

    /// Returns the next change, or all of them as one if the group is late. Nothing is lost if this is cancelled.
    pub(super) async fn next(&self) -> SourceChange {
        loop {
            if let Some(change) = self.pop() {
                return change;
            }
            self.arrival.notified().await;
        }
    }

    fn pop(&self) -> Option<SourceChange> {
        let mut queue = lock(&self.queue);
        if clock::now().ms_since(queue.front()?.at) < PUSH_QUEUE_MS {
            return queue.pop_front();
        }
        let mut last = queue.pop_back()?;
        queue.drain(..).for_each(|it| last.absorb(it));
        Some(last)
    }
}

impl SourceChange {
    fn absorb(&mut self, earlier: Self) {
        self.roots.extend(earlier.roots);
        self.waiting.extend(earlier.waiting);
        if self.roots.len() > PUSH_ROOTS_MAX {
            self.roots = vec![KeyPath::default()];
        }
    }
}

impl Dispatch {
    pub(super) fn index(&self, selection: &Selection) -> &Mutex<ScopeIndex<Arc<Inbox>>> {
        if selection.read.has_state() { &self.of_operational } else { &self.of_running }
    }

    /// Returns a signal for the time at which a group has processed all changes so far.
    pub(super) fn caught_up(&self, inbox: Arc<Inbox>) -> oneshot::Receiver<()> {
        let (sender, signal) = oneshot::channel();
        lock(&self.newcomers).push((inbox, sender));
        self.arrival.notify_one();
        signal
    }
}

/// Dispatches changes while there are groups. It never completes.
pub(super) async fn run(service: &SessionService) {
    let (dispatch, schema) = (&service.publisher.dispatch, Arc::clone(&service.server.schema));
    dispatch.arrival.notified().await;
    let conditions = Arc::new(
        service
            .computations
            .prepare_access(&Arc::from(""), move || DefaultConditions::of(&schema))
            .await,
    );
    loop {
        let (mut views, (pushed, mut pushes)) =
            (service.agent.changes().subscribe(), service.device.pushes());
        let view = service.agent.view();
        let view = queued(&mut views).pop().unwrap_or(view);
        let replicated = service.device.replicated(&view, |_| true).await.reports;
        let mut last = Dispatcher {
            service,
            sources: Arc::new(Sources {
                view,
                pushed,
                replicated,
                conditions: Arc::clone(&conditions),
            }),
        };
        while [&dispatch.of_running, &dispatch.of_operational].iter().any(|it| !lock(it).is_empty())
        {
            let newcomers = std::mem::take(&mut *lock(&dispatch.newcomers));
            for view in queued(&mut views) {
                last.on_view(view).await;
            }
            for pushed in queued(&mut pushes) {
                last.on_push(pushed).await;
            }
            newcomers
                .into_iter()
                .for_each(|(inbox, signal)| inbox.put(&last.sources, Vec::new(), Some(signal)));
            // After an overflow, the next item contains the lost changes.
            tokio::select! {
                view = views.recv() => if let Ok(view) = view { last.on_view(view).await },
                pushed = pushes.recv() => if let Ok(pushed) = pushed { last.on_push(pushed).await },
                () = dispatch.arrival.notified() => {}
            }
        }
        drop((views, pushes, last));
        dispatch.arrival.notified().await;
    }
}

fn queued<T: Clone>(receiver: &mut broadcast::Receiver<T>) -> Vec<T> {
    let results = std::iter::repeat_with(|| receiver.try_recv()).take(PUSH_QUEUE_MAX + 1);
    results.take_while(|it| matches!(it, Ok(_) | Err(TryRecvError::Lagged(_)))).flatten().collect()
}

struct Dispatcher<'a> {
    service: &'a SessionService,
    sources: Arc<Sources>,
}

impl Dispatcher<'_> {
    async fn on_view(&mut self, view: Arc<View>) {
        let mut new = Sources { view, ..Sources::clone(&self.sources) };
        if !Arc::ptr_eq(&new.view.copies, &self.sources.view.copies) {
            new.replicated = self.service.device.replicated(&new.view, |_| true).await.reports;
        }
        self.advance(new).await;
    }

    async fn on_push(&mut self, pushed: Vec<DeviceReport>) {
        self.advance(Sources { pushed, ..Sources::clone(&self.sources) }).await;
    }

    async fn advance(&mut self, new: Sources) {
        let (SessionService { server, computations, publisher, .. }, new) =
            (self.service, Arc::new(new));
        let (old, schema) =
            (std::mem::replace(&mut self.sources, Arc::clone(&new)), Arc::clone(&server.schema));
        let compare = move |steps| changed_roots(&schema, &old, &new, &Steps::only(steps));
        let changed = match compare(SHORT_FILTER_STEPS) {
            Ok(roots) => roots,
            Err(Stopped) => {
                computations
                    .prepare_access(&Arc::from(""), move || compare(u64::MAX).unwrap_or_default())
                    .await
            }
        };
        let mut concerned = BTreeMap::new();
        for (index, roots) in [&publisher.dispatch.of_running, &publisher.dispatch.of_operational]
            .into_iter()
            .zip(changed)
        {
            for root in roots {
                for (number, inbox) in overlapping(&lock(index), &root) {
                    if root
                        .0
                        .last()
                        .is_none_or(|(node, _)| inbox.selection.demand.needs(&server.schema, *node))
                    {
                        concerned
                            .entry(number)
                            .or_insert_with(|| (Arc::clone(inbox), Vec::new()))
                            .1
                            .push(root.clone());
                    }
                }
                tokio::task::consume_budget().await;
            }
        }
        concerned.into_values().for_each(|(inbox, roots)| inbox.put(&self.sources, roots, None));
    }
}

/// Returns the subtrees that may have changed for a reader of running, and for one of operational.
fn changed_roots(
    schema: &Schema,
    old: &Sources,
    new: &Sources,
    steps: &Steps<'_>,
) -> Result<[Vec<KeyPath>; 2], Stopped> {
    let mut of_running = between([&old.view.running.root, &new.view.running.root], steps)?;
    let rules = nacm_node(schema);
    if old.view.has_access_control != new.view.has_access_control
        || of_running.iter().any(|it| it.0.first().map(|it| it.0) == rules)
    {
        of_running = vec![KeyPath::default()];
    }
    let all = [
        of_running.clone(),
        between_reports([&old.pushed, &new.pushed], steps)?,
        between_reports([&old.replicated, &new.replicated], steps)?,
    ];
    let mut all = Vec::from_iter(all.into_iter().flatten().map(|it| new.conditions.widened(it)));
    all.dedup();
    Ok([of_running, all])
}

fn between(sides: [&Container; 2], steps: &Steps<'_>) -> Result<Vec<KeyPath>, Stopped> {
    let [old, new] = sides.map(|root| Tree { root: root.clone(), ..Tree::default() });
    diff_within(&old, &new, steps).map(|it| it.roots(PUSH_ROOTS_MAX))
}

/// Returns at least the subtrees in which old and new state differ.
pub(super) fn between_reports(
    sides @ [old, new]: [&[DeviceReport]; 2],
    steps: &Steps<'_>,
) -> Result<Vec<KeyPath>, Stopped> {
    let (mut roots, nothing) = (Vec::new(), DeviceReport::default());
    for at in 0..old.len().max(new.len()) {
        let [old, new] = sides.map(|it| it.get(at).unwrap_or(&nothing));
        roots.extend(between([&old.root, &new.root], steps)?);
        roots.extend((old.nodes != new.nodes).then(KeyPath::default));
        if !old.marks.ptr_eq(&new.marks) {
            steps.take_count(new.marks.len())?;
            roots.extend((old.marks != new.marks).then(KeyPath::default));
        }
    }
    Ok(roots)
}
