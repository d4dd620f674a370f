//! The task that makes the updates of a group.

use super::dispatch::changed_in_reports;
use super::inbox::{Inbox, SourceChange, Sources};
use super::sample::{PermittedSelection, PolledState};
use super::watch::SharedUpdate;
use crate::limits::{PUSH_GRAFTS_MAX, PUSH_QUEUE_MAX, PUSH_QUEUE_MS};
use crate::runtime::clock;
use crate::runtime::memory;
use crate::service::ClientSession;
use quorate_model::base::time::{EventTime, Timestamp};
use quorate_model::request::error::RequestError;
use quorate_model::yang::tree::{KeyPath, diff_within};
use quorate_protocols::push::selection::{DataUpdate, EarlierResult};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Keeps the selection of a group current. It runs until the group aborts it.
pub(super) struct GroupTask {
    pub(super) session: ClientSession,
    pub(super) permitted: PermittedSelection,
    pub(super) published: watch::Sender<Published>,
    /// The time from which the periods count.
    pub(super) anchor: EventTime,
}

/// The results of a group.
#[derive(Default)]
pub(super) struct Published {
    /// Counts the updates and the failures.
    pub(super) number: u64,
    /// The last few updates, the oldest first.
    recent: VecDeque<RecentUpdate>,
    /// The last selected data, as an update from nothing.
    pub(super) newest: DataUpdate,
    /// The error of the last selection, if that has failed.
    pub(super) failure: Option<RequestError>,
}

struct RecentUpdate {
    number: u64,
    published_at: Timestamp,
    /// The approximate bytes that it does not share with the next one.
    bytes: u64,
    update: Arc<SharedUpdate>,
}

/// The state of an on-change group between two events.
struct OnChangeState {
    polled: PolledState,
    /// The subtrees in which `polled` has changed since the last selection.
    polled_roots: Vec<KeyPath>,
    /// True before the first selection, and after a failed one.
    is_stale: bool,
    /// Counts the changed subtrees up to `PUSH_GRAFTS_MAX`.
    grafts: usize,
}

/// The subtrees in which a selection must be repeated.
struct Changes {
    roots: Vec<KeyPath>,
    has_drifted: bool,
}

impl GroupTask {
    /// Publishes a sample in each period, and when `resample` asks for one.
    pub(super) async fn run_periodic(
        self,
        requested_ms: u64,
        mut polled: PolledState,
        resample: Arc<Notify>,
    ) {
        let mut is_due = false;
        loop {
            // A provider that attaches later can make the requested period too short.
            let shortest_ms = self.session.shortest_period_ms(&self.permitted.selection);
            let period_ms = shortest_ms.next_multiple_of(requested_ms);
            if !is_due {
                tokio::select! {
                    () = self.next_period(period_ms) => {}
                    () = resample.notified() => {}
                    never = self.free_updates_later() => match never {},
                }
            }

            // A provider that hangs must not stop the samples of the other data.
            let began = Instant::now();
            let period = Duration::from_millis(period_ms);
            polled.timeout = Some(period);
            let result = Box::pin(self.session.next_sample(&self.permitted, &mut polled)).await;
            is_due = polled.is_incomplete && began.elapsed() >= period;

            self.free_old_updates();
            let bytes = self.session.service.agent.view().changed_bytes;
            self.published.send_modify(|published| published.add(result, bytes));
        }
    }

    /// Publishes each change. Without `poll_period_ms`, polled state is left out.
    pub(super) async fn run_on_change(self, inbox: Arc<Inbox>, poll_period_ms: Option<u64>) {
        let mut polled = PolledState::default();
        if poll_period_ms.is_some() {
            polled = Box::pin(self.session.poll_state(&self.permitted.selection, &polled)).await;
        }

        // This future outlives the rounds of the loop, so that a change does not cancel a poll.
        let mut next_poll = Box::pin(self.poll_later(poll_period_ms, polled.clone()));
        let mut state =
            OnChangeState { polled, polled_roots: Vec::new(), is_stale: true, grafts: 0 };

        loop {
            // The timer repeats a failed selection, and frees old updates.
            let needs_timer = state.is_stale || !self.published.borrow().recent.is_empty();
            tokio::select! {
                change = inbox.next() => self.on_change(&mut state, change).await,
                polled = &mut next_poll => {
                    self.on_poll(&mut state, polled).await;
                    next_poll = Box::pin(self.poll_later(poll_period_ms, state.polled.clone()));
                    if !state.polled_roots.is_empty() {
                        self.request_sources(&inbox);
                    }
                }
                () = sleep(Duration::from_millis(PUSH_QUEUE_MS)), if needs_timer => {
                    if state.is_stale {
                        self.request_sources(&inbox);
                    }
                }
            }

            self.free_old_updates();
            tokio::task::consume_budget().await;
        }
    }

    async fn on_change(&self, state: &mut OnChangeState, mut change: SourceChange) {
        for root in state.polled_roots.drain(..) {
            change.roots.push(change.sources.conditions.widened(root));
        }

        if state.is_stale || !change.roots.is_empty() {
            state.grafts += change.roots.len();
            let has_drifted = state.grafts >= PUSH_GRAFTS_MAX;
            if has_drifted {
                state.grafts = 0;
            }

            let changes = (!state.is_stale).then_some(Changes { roots: change.roots, has_drifted });
            let result = Box::pin(self.refresh(&change.sources, &state.polled, changes)).await;
            state.is_stale = result.is_err();
            if let Err(error) = result {
                self.published.send_modify(|published| published.add(Err(error), 0));
            }
        }

        for subscriber in change.waiting {
            // The subscriber may have left.
            subscriber.send(()).ok();
        }
    }

    async fn on_poll(&self, state: &mut OnChangeState, polled: PolledState) {
        let old = state.polled.reports();
        let new = polled.reports();
        let roots =
            self.session.compute(move |_, steps| changed_in_reports(&old, &new, steps)).await;

        state.polled_roots.extend(roots);
        state.polled = polled;
    }

    /// Asks the dispatcher to put the present sources into the inbox. The group keeps no sources,
    /// because they would become old while no change concerns it.
    fn request_sources(&self, inbox: &Arc<Inbox>) {
        // The inbox wakes this task, so it does not need the signal.
        drop(self.session.service.publisher.dispatch.caught_up(Arc::clone(inbox)));
    }

    /// Waits for the beginning of the next period.
    async fn next_period(&self, period_ms: u64) {
        let period_us = period_ms.saturating_mul(1000);

        // The anchor may be in the future.
        let since_anchor_us = i128::from(clock::event_time().0) - i128::from(self.anchor.0);
        let passed_us = since_anchor_us.rem_euclid(period_us.into());
        let left_us = period_us - u64::try_from(passed_us).unwrap_or_default();
        sleep(Duration::from_micros(left_us)).await;
    }

    /// Polls in the next period in which the selection has polled state. Without a period, it
    /// never completes.
    async fn poll_later(&self, period_ms: Option<u64>, last: PolledState) -> PolledState {
        let Some(period_ms) = period_ms else { return std::future::pending().await };
        let selection = &self.permitted.selection;
        let device = &self.session.service.device;
        let schema = self.session.schema();

        let mut attachments = device.attachments();
        while !selection.needs_any(schema, &device.sources().polled(schema)) {
            if attachments.changed().await.is_err() {
                break;
            }
        }

        self.next_period(period_ms).await;
        Box::pin(self.session.poll_state(selection, &last)).await
    }

    /// Selects again at `changes`, or without them everywhere. Publishes the data if they differ.
    async fn refresh(
        &self,
        sources: &Sources,
        polled: &PolledState,
        changes: Option<Changes>,
    ) -> Result<(), RequestError> {
        let selection = &self.permitted.selection;
        let last = self.published.borrow().newest.after.clone();

        // Only a selection of operational has state, and the defaults that are in use.
        let has_state = selection.read.has_state();
        let conditions = if has_state { Arc::clone(&sources.conditions) } else { Arc::default() };
        let replicated = if selection.is_own_part { &[] } else { &*sources.replicated };
        let reports = if has_state {
            [&*sources.pushed, &polled.reports(), replicated].concat()
        } else {
            Vec::new()
        };

        let earlier = changes.map(|Changes { roots, has_drifted }| EarlierResult {
            has_drifted,
            tree: last.clone(),
            touched: roots.into_iter().collect(),
            conditions,
        });
        let lacks_values = self.session.lacks_values(selection, &reports).await;
        let after = self.session.select(selection, &sources.view, reports, earlier).await?;

        // After a failure, even equal data are published, so that the subscriptions resume.
        let new = after.clone();
        let is_equal = self
            .session
            .compute(move |_, steps| Ok(diff_within(&last, &new, steps)?.is_empty()))
            .await;
        if is_equal && self.published.borrow().failure.is_none() {
            return Ok(());
        }

        self.published.send_modify(|published| {
            // The clock is read under the lock, so that the times of each subscriber ascend.
            let time = clock::event_time();
            let is_incomplete = polled.is_incomplete;
            let update =
                DataUpdate { time, after, is_incomplete, lacks_values, ..DataUpdate::default() };
            published.add(Ok(update), sources.bytes);
        });
        Ok(())
    }

    /// Frees the last update during a long period, because it also has the sample before it.
    async fn free_updates_later(&self) -> Infallible {
        sleep(Duration::from_millis(PUSH_QUEUE_MS)).await;
        self.free_old_updates();
        std::future::pending().await
    }

    /// Frees the updates that the subscribers have had enough time to take.
    fn free_old_updates(&self) {
        let now = clock::now();
        self.published.send_if_modified(|published| {
            let old = published.remove_old(now);
            if !old.is_empty() {
                // Freeing large trees takes too long for this thread.
                drop(self.session.service.computations.with_deferred_drop(old));
            }

            // There is nothing new, so no subscriber is woken.
            false
        });
    }
}

impl Published {
    /// Returns the update with this number, unless it was freed or the number is that of a failure.
    pub(super) fn update(&self, number: u64) -> Option<Arc<SharedUpdate>> {
        let recent = self.recent.iter().rfind(|recent| recent.number == number)?;
        Some(Arc::clone(&recent.update))
    }

    fn add(&mut self, result: Result<DataUpdate, RequestError>, bytes: u64) {
        self.number += 1;

        match result {
            Ok(new) => {
                self.failure = None;
                let before = std::mem::replace(&mut self.newest, new.clone()).after;
                self.recent.push_back(RecentUpdate {
                    bytes,
                    number: self.number,
                    published_at: clock::now(),
                    update: SharedUpdate::for_group(DataUpdate { before, ..new }),
                });
            }
            Err(error) => self.failure = Some(error),
        }
    }

    fn remove_old(&mut self, now: Timestamp) -> Vec<RecentUpdate> {
        let is_old = |recent: &RecentUpdate| now.ms_since(recent.published_at) >= PUSH_QUEUE_MS;
        let mut count = self.recent.partition_point(is_old);

        // A full queue loses many updates at once, so that this does not happen for each new one.
        if self.recent.len() > PUSH_QUEUE_MAX {
            count = count.max(PUSH_QUEUE_MAX / 4);
        }

        // The newest update stays, however large it is.
        let mut bytes = 0;
        let fitting = self.recent.iter().rev().take_while(|recent| {
            let fits = bytes <= memory::shares().backlog();
            bytes += recent.bytes;
            fits
        });
        count = count.max(self.recent.len() - fitting.count());
        self.recent.drain(..count).collect()
    }
}
