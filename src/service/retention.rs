//! Limits the memory of old revisions that private candidates and subscriptions keep alive.
//!
//! Such data cost nothing while running still has them. But a member cannot refuse the commits of others,
//! which can turn them into a further copy of running for each holder. So a task counts them after large
//! changes, and releases those that exceed the share.

use crate::runtime::{lock, memory};
use crate::service::SessionService;
use quorate_model::request::operations::ViewScope;
use quorate_model::state::view::View;
use quorate_model::yang::tree::Tree;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// The task counts again when running has changed by this part of the share.
const RECOUNT_DIVISOR: usize = 8;

/// A value with data of an old revision. The agent may drop it at any time.
pub(crate) struct Retained<T> {
    slot: Arc<Slot<T>>,
    number: u64,
    retention: Arc<Retention>,
}

/// The properties of a retained value.
#[derive(Clone)]
pub(crate) struct Holding {
    pub(crate) holder: Holder,
    /// The trees that share their memory with running at that time.
    pub(crate) trees: Vec<Tree>,
    /// `View::replaced_bytes` at that time.
    pub(crate) since: u64,
    /// The view of running that the trees are from.
    pub(crate) scope: ViewScope,
}

/// The kind of a holder. Those that lose more come first, and are released last.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Holder {
    /// A private candidate, with the size of its edits.
    Candidate {
        edit_bytes: usize,
    },
    Subscription,
}

/// All retained values of a node.
#[derive(Default)]
pub(crate) struct Retention {
    slots: Mutex<Slots>,
    /// Wakes the task for the first value, and for one that is old already.
    arrival: Notify,
}

#[derive(Default)]
struct Slots {
    by_number: BTreeMap<u64, Arc<dyn AnySlot>>,
    last_number: u64,
    /// `View::replaced_bytes` at the last count.
    counted_at: u64,
}

struct Slot<T> {
    /// `None` after the release.
    content: watch::Sender<Option<(T, Holding)>>,
}

trait AnySlot: Send + Sync {
    fn holding(&self) -> Option<Holding>;
    fn release(&self);
}

impl<T: Send + Sync> AnySlot for Slot<T> {
    fn holding(&self) -> Option<Holding> {
        self.content.borrow().as_ref().map(|(_, holding)| holding.clone())
    }

    fn release(&self) {
        drop(self.content.send_replace(None));
    }
}

impl<T> Retained<T> {
    /// Returns the result of `read` for the value, unless that was released.
    pub(crate) fn with<R>(&self, read: impl FnOnce(&T) -> R) -> Option<R> {
        self.slot.content.borrow().as_ref().map(|(value, _)| read(value))
    }

    /// Returns the value, unless it was released.
    pub(crate) fn into_inner(self) -> Option<T> {
        self.slot.content.send_replace(None).map(|(value, _)| value)
    }

    /// Changes the trees that count for the value.
    pub(crate) fn set_trees(&self, trees: Vec<Tree>) {
        self.slot.content.send_if_modified(|content| {
            if let Some((_, holding)) = content {
                holding.trees = trees;
            }
            // Only the release wakes anybody.
            false
        });
    }

    pub(crate) fn is_released(&self) -> bool {
        self.slot.content.borrow().is_none()
    }

    /// Waits for the release.
    pub(crate) async fn released(&self) {
        // The sender lives as long as this value.
        drop(self.slot.content.subscribe().wait_for(Option::is_none).await);
    }
}

impl<T> Drop for Retained<T> {
    fn drop(&mut self) {
        lock(&self.retention.slots).by_number.remove(&self.number);
    }
}

impl Retention {
    /// Keeps a value for as long as its old data fit into the share.
    pub(crate) fn retain<T: Send + Sync + 'static>(
        self: &Arc<Self>,
        value: T,
        holding: Holding,
    ) -> Retained<T> {
        let mut slots = lock(&self.slots);

        // A dampening period begins to hold data with the change that has replaced them.
        let is_old = holding.holder == Holder::Subscription && holding.since < slots.counted_at;
        if is_old {
            slots.counted_at = holding.since;
        }
        if is_old || slots.by_number.is_empty() {
            self.arrival.notify_one();
        }

        let slot = Arc::new(Slot { content: watch::Sender::new(Some((value, holding))) });
        slots.last_number += 1;
        let number = slots.last_number;
        slots.by_number.insert(number, Arc::<Slot<T>>::clone(&slot));
        Retained { slot, number, retention: Arc::clone(self) }
    }

    /// Returns the size of the edits in all private candidates that wait for a request.
    pub(crate) fn edit_bytes(&self) -> usize {
        let bytes_of = |(holding, _): (Holding, _)| match holding.holder {
            Holder::Candidate { edit_bytes } => edit_bytes,
            Holder::Subscription => 0,
        };
        self.holdings().into_iter().map(bytes_of).sum()
    }

    fn holdings(&self) -> Vec<(Holding, Arc<dyn AnySlot>)> {
        let slots = Vec::from_iter(lock(&self.slots).by_number.values().cloned());
        slots.into_iter().filter_map(|slot| Some((slot.holding()?, slot))).collect()
    }

    /// Releases the values whose old data do not fit into `bytes_max` with those of newer ones.
    fn release_beyond(&self, view: &View, bytes_max: usize) {
        let mut all = self.holdings();
        all.sort_by_key(|(holding, _)| {
            (holding.holder == Holder::Subscription, std::cmp::Reverse(holding.since))
        });

        let mut count = OldDataCount { view, bytes_max, bytes: 0, oldest: u64::MAX, last: None };
        // A subscription loses nothing for good, so it must not take the memory for the next request.
        let is_tight = memory::is_tight();
        for (holding, slot) in all {
            if is_tight && holding.holder == Holder::Subscription || !count.add(&holding) {
                slot.release();
            }
        }
    }
}

/// An upper bound for the bytes that several holders have, and running no longer has.
struct OldDataCount<'a> {
    view: &'a View,
    bytes_max: usize,
    bytes: usize,
    /// The lowest `Holding::since` that is counted.
    oldest: u64,
    /// The tree that was counted last. Holders of about the same age share most of their data.
    last: Option<Tree>,
}

impl OldDataCount<'_> {
    /// Counts the data of a holder, if they fit.
    fn add(&mut self, holding: &Holding) -> bool {
        // Together they cannot have more old data than running has lost. A selection has further
        // copies, which count in the share of the subscriptions.
        let replaced_since = |since: u64| {
            usize::try_from(self.view.replaced_bytes.saturating_sub(since)).unwrap_or(usize::MAX)
        };
        let oldest = self.oldest.min(holding.since);
        let own_max = replaced_since(holding.since);

        let running = self.view.running_in(&holding.scope);
        let running = running.unwrap_or_else(|_previous| self.view.running.clone());
        let mut last = self.last.clone();
        let mut own = 0;
        for tree in &holding.trees {
            let beside =
                |other: &Tree| tree.bytes_not_shared_with(other, own_max.min(self.bytes_max));
            own += beside(&running).min(last.as_ref().map_or(usize::MAX, beside));
            last = Some(tree.clone());
        }

        let bytes = (self.bytes + own.min(own_max)).min(replaced_since(oldest));
        let fits = bytes <= self.bytes_max;
        if fits {
            (self.bytes, self.oldest, self.last) = (bytes, oldest, last);
        }
        fits
    }
}

/// Counts the old data after each large change, until the shutdown signal.
pub(super) async fn run(service: SessionService) {
    let mut shutdown = service.shutdown();
    loop {
        tokio::select! {
            () = shutdown.requested() => return,
            () = service.retention.arrival.notified() => {}
            () = count_when_due(&service) => {}
        }
    }
}

async fn count_when_due(service: &SessionService) {
    let retention = Arc::clone(&service.retention);
    let counted_at = {
        let slots = lock(&retention.slots);
        (!slots.by_number.is_empty()).then_some(slots.counted_at)
    };
    // Without holders, a commit must not wake this task.
    let Some(counted_at) = counted_at else { return std::future::pending().await };

    let bytes_max = memory::shares().old_revisions();
    let step = u64::try_from(bytes_max / RECOUNT_DIVISOR).unwrap_or(u64::MAX);
    let is_due =
        |view: &View| (view.replaced_bytes.saturating_sub(counted_at) > step).then_some(());
    if service.agent.wait_for_view(Duration::MAX, is_due).await.is_none() {
        return std::future::pending().await;
    }

    // A large request must not delay this, so it bypasses the queue for computations.
    let view = service.agent.view();
    lock(&retention.slots).counted_at = view.replaced_bytes;
    let count = tokio::task::spawn_blocking(move || retention.release_beyond(&view, bytes_max));
    if let Err(error) = count.await {
        tracing::error!(%error, "could not count the memory of old revisions");
    }
}
