//! The task that makes the updates for equal subscriptions.

use super::dispatch::{Inbox, Sources, between_reports};
use super::sample::{AskedState, PermittedSelection};
use super::watch::{Pace, SharedUpdate};
use crate::base::limits::{PUSH_QUEUE_MAX, PUSH_QUEUE_MS};
use crate::base::steps::Steps;
use crate::base::time::{EventTime, Timestamp};
use crate::management::error::RequestError;
use crate::push::index::scope_of;
use crate::push::selection::{DataUpdate, EarlierResult};
use crate::runtime::tasks::boxed;
use crate::runtime::{clock, lock};
use crate::service::{ClientSession, SessionService};
use crate::yang::tree::{KeyPath, diff_within};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OnceCell, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

/// The name of the selection, the pace, and the identity of the user.
type GroupKey = (String, Pace, String);

/// All groups, each with the time from which its periods count.
#[derive(Default)]
pub(super) struct Groups {
    all: BTreeMap<GroupKey, (Weak<Group>, EventTime)>,
    last_number: u64,
}

/// A group. It ends with its last subscription.
pub(super) struct Group {
    pub(super) inbox: Arc<Inbox>,
    pub(super) published: watch::Receiver<Published>,
    /// The part of `Publisher::bytes` that it has.
    pub(super) bytes: OnceCell<usize>,
    key: GroupKey,
    scope: (KeyPath, u64),
    task: AbortHandle,
    service: SessionService,
}

/// The results of a group.
#[derive(Default)]
pub(super) struct Published {
    /// Counts the updates and the failures.
    pub(super) number: u64,
    /// The last few updates, with their numbers and times.
    pub(super) recent: VecDeque<(u64, Timestamp, Arc<SharedUpdate>)>,
    /// The last result, as an update from nothing.
    pub(super) newest: DataUpdate,
    pub(super) failure: Option<RequestError>,
}

impl Group {
    /// Returns the group for a subscription that began at `start`, and got `asked` with its first sample.
    pub(super) fn join(
        session: &ClientSession,
        selection: &PermittedSelection,
        pace: Pace,
        start: EventTime,
        asked: AskedState,
    ) -> Arc<Self> {
        let (service, PermittedSelection(selected)) = (&session.service, selection);
        let key = (selected.name.clone(), pace, format!("{:?}", session.client.identity));
        let mut groups = lock(&service.publisher.groups);
        if let Some(known) = groups.all.get(&key).and_then(|it| it.0.upgrade()) {
            return known;
        }
        // The groups of all users ask at the same time, so a provider gets one question.
        let similar = groups
            .all
            .range((key.0.clone(), pace, String::new())..)
            .next()
            .filter(|(it, _)| (&it.0, it.1) == (&key.0, pace));
        let anchor = similar.map_or(start, |(_, it)| it.1);
        groups.last_number += 1;
        let scope = (scope_of(session.schema(), &selected.demand), groups.last_number);
        let (inbox, (sender, published)) =
            (Arc::new(Inbox::new(Arc::clone(selected))), watch::channel(Published::default()));
        let worker = GroupTask {
            session: ClientSession::new(service, session.client.clone()),
            selection: selection.clone(),
            published: sender,
            anchor,
        };
        let task = match pace {
            Pace::Periodic { period_ms, anchor: own } => tokio::spawn(boxed(
                GroupTask { anchor: own.unwrap_or(anchor), ..worker }.sample(period_ms, asked),
            )),
            Pace::OnChange { asks_every_ms } => {
                lock(service.publisher.dispatch.index(selected))
                    .insert(scope.clone(), Arc::clone(&inbox));
                tokio::spawn(boxed(worker.follow(Arc::clone(&inbox), asks_every_ms)))
            }
        };
        let group = Arc::new(Self {
            inbox,
            published,
            bytes: OnceCell::new(),
            key: key.clone(),
            scope,
            task: task.abort_handle(),
            service: service.clone(),
        });
        groups.all.insert(key, (Arc::downgrade(&group), anchor));
        group
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let publisher = &self.service.publisher;
        self.task.abort();
        publisher.bytes.fetch_sub(self.bytes.get().copied().unwrap_or_default(), Ordering::Relaxed);
        lock(publisher.dispatch.index(&self.inbox.selection)).remove(&self.scope);
        let all = &mut lock(&publisher.groups).all;
        // A new group may have the key already.
        if all.get(&self.key).is_some_and(|it| it.0.strong_count() == 0) {
            all.remove(&self.key);
        }
    }
}

struct GroupTask {
    session: ClientSession,
    selection: PermittedSelection,
    published: watch::Sender<Published>,
    anchor: EventTime,
}

impl GroupTask {
    async fn next_period(&self, period_ms: u64) {
        let period = period_ms.saturating_mul(1000);
        let passed = (i128::from(clock::event_time().0) - i128::from(self.anchor.0))
            .rem_euclid(period.into());
        sleep(Duration::from_micros(period - u64::try_from(passed).unwrap_or_default())).await;
    }

    async fn sample(self, period_ms: u64, mut asked: AskedState) {
        let mut is_due = false;
        loop {
            let least = self.session.shortest_period_ms(&self.selection.0);
            let period_ms = least.next_multiple_of(period_ms);
            if !is_due {
                self.next_period(period_ms).await;
            }
            // A provider that hangs must not stop the samples of the other data.
            let (began, period) = (Instant::now(), Duration::from_millis(period_ms));
            asked.patience = Some(period);
            let result = Box::pin(self.session.sample_after(&self.selection, &mut asked)).await;
            is_due = asked.is_incomplete && began.elapsed() >= period;
            self.forget();
            self.published.send_modify(|it| it.add(result));
        }
    }

    /// Returns the state that nobody announces, at the next period in which the selection has some.
    async fn asked_later(&self, period_ms: Option<u64>, last: AskedState) -> AskedState {
        let Some(period_ms) = period_ms else { return std::future::pending().await };
        let (device, schema) = (&self.session.service.device, self.session.schema());
        let mut attachments = device.attachments();
        while !self.selection.0.needs_any(schema, &device.sources().sampled(schema))
            && attachments.changed().await.is_ok()
        {}
        self.next_period(period_ms).await;
        Box::pin(self.session.ask_state(&self.selection.0, &last)).await
    }

    async fn follow(self, inbox: Arc<Inbox>, asks_every_ms: Option<u64>) {
        let mut asked = AskedState::default();
        if asks_every_ms.is_some() {
            asked = Box::pin(self.session.ask_state(&self.selection.0, &asked)).await;
        }
        let (mut is_stale, mut asking) =
            (true, Box::pin(self.asked_later(asks_every_ms, asked.clone())));
        // The subtrees in which the last answers differ from those in the selection.
        let mut answered: Vec<KeyPath> = Vec::new();
        // The group keeps no sources, because they would become old while no change concerns it.
        let repeat = || drop(self.session.service.publisher.dispatch.caught_up(Arc::clone(&inbox)));
        loop {
            let has_chores = is_stale || !self.published.borrow().recent.is_empty();
            tokio::select! {
                mut change = inbox.next() => {
                    change.roots.extend(answered.drain(..).map(|it| change.sources.conditions.widened(it)));
                    if is_stale || !change.roots.is_empty() {
                        is_stale = Box::pin(self.refresh(&change.sources, &asked, (!is_stale).then_some(change.roots))).await.is_err();
                    }
                    change.waiting.into_iter().for_each(|it| it.send(()).unwrap_or_default());
                }
                state = &mut asking => {
                    let (old, new) = (asked.reports(), state.reports());
                    answered.extend(self.session.compute(move |_, steps| between_reports([&old, &new], steps)).await);
                    (asked, asking) = (state.clone(), Box::pin(self.asked_later(asks_every_ms, state)));
                    if !answered.is_empty() {
                        repeat();
                    }
                }
                () = sleep(Duration::from_millis(PUSH_QUEUE_MS)), if has_chores => if is_stale { repeat() },
            }
            self.forget();
            tokio::task::consume_budget().await;
        }
    }

    /// Selects again at `roots`, or everywhere, and publishes the result if it is another.
    async fn refresh(
        &self,
        sources: &Sources,
        asked: &AskedState,
        roots: Option<Vec<KeyPath>>,
    ) -> Result<(), RequestError> {
        let (selection, last) = (&self.selection.0, self.published.borrow().newest.after.clone());
        let (reports, conditions) = match selection.read.has_state() {
            true => (
                [&*sources.pushed, &asked.reports(), &sources.replicated].concat(),
                Arc::clone(&sources.conditions),
            ),
            false => Default::default(),
        };
        let earlier = roots.map(|roots| EarlierResult {
            tree: last.clone(),
            touched: roots.into_iter().collect(),
            conditions,
        });
        let after = self.session.select(selection, &sources.view, reports, earlier).await;
        let after = after
            .inspect_err(|error| self.published.send_modify(|it| it.add(Err(error.clone()))))?;
        let new = after.clone();
        let is_equal = self
            .session
            .compute(move |_, steps: &Steps<'_>| Ok(diff_within(&last, &new, steps)?.is_empty()))
            .await;
        if !is_equal || self.published.borrow().failure.is_some() {
            // Under the lock, so that the times of each subscriber ascend.
            let update = || DataUpdate {
                time: clock::event_time(),
                after,
                is_incomplete: asked.is_incomplete,
                ..DataUpdate::default()
            };
            self.published.send_modify(|it| it.add(Ok(update())));
        }
        Ok(())
    }

    /// Frees the updates that a subscriber has had enough time to take.
    fn forget(&self) {
        let now = clock::now();
        self.published.send_if_modified(|Published { recent, .. }| {
            let old = recent.partition_point(|it| now.ms_since(it.1) >= PUSH_QUEUE_MS);
            let count = old.max(if recent.len() > PUSH_QUEUE_MAX { PUSH_QUEUE_MAX / 4 } else { 0 });
            if count > 0 {
                drop(
                    self.session
                        .service
                        .computations
                        .with_deferred_drop(Vec::from_iter(recent.drain(..count))),
                );
            }
            false
        });
    }
}

impl Published {
    fn add(&mut self, result: Result<DataUpdate, RequestError>) {
        self.number += 1;
        self.failure = result.as_ref().err().cloned();
        if let Ok(new) = result {
            let before = std::mem::replace(&mut self.newest, new.clone()).after;
            self.recent.push_back((
                self.number,
                clock::now(),
                SharedUpdate::of_group(DataUpdate { before, ..new }),
            ));
        }
    }
}
