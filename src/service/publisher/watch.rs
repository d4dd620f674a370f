//! The position of one subscriber in the updates of its group.

use super::group::Group;
use super::group_task::Published;
use super::memory::try_keep;
use super::sample::{PermittedSelection, PolledState};
use crate::limits::PUSH_QUEUE_MS;
use crate::runtime::memory;
use crate::runtime::{clock, lock};
use crate::service::ClientSession;
use crate::service::retention::{Holder, Holding, Retained};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::EventTime;
use quorate_model::request::error::{RequestError, not_ready};
use quorate_model::request::operations::ViewScope;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use quorate_protocols::limits::PUSH_UPDATE_BYTES_MAX;
use quorate_protocols::push::chunks::{Chunks, UpdatePrinter};
use quorate_protocols::push::patch::Churn;
use quorate_protocols::push::refusal::{Reason, refusal};
use quorate_protocols::push::selection::DataUpdate;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock};
use tokio::sync::{OnceCell, watch};

/// The updates for one subscriber. If it is slow, it holds only the data that it got last.
pub(crate) struct DataWatch {
    group: Arc<Group>,
    published: watch::Receiver<Published>,
    /// The number of the last result that the subscriber has taken.
    number: u64,
    /// The data after its last update.
    sent: Tree,
    /// `View::replaced_bytes` when it took them.
    pub(super) sent_since: u64,
    /// `None` for an on-change subscriber.
    period_ms: Option<u64>,
    /// Counts `sent` as old data during a long period.
    retained: Option<Retained<()>>,
}

/// Says when a selection is repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pace {
    /// Without an anchor, the periods count from the start of the first equal subscription.
    Periodic { period_ms: u64, anchor: Option<EventTime> },
    /// Polled state is left out, unless there is a period for it.
    OnChange { poll_every_ms: Option<u64> },
}

/// The chunks of an update, unless it is too big.
type Encoded = Result<Chunks, Stopped>;

/// An update with its encodings.
pub(crate) struct SharedUpdate {
    pub(crate) data: Arc<DataUpdate>,
    /// True if further subscribers may need its encodings.
    is_of_group: bool,
    encodings: Mutex<BTreeMap<String, Arc<OnceCell<Encoded>>>>,
    /// The sum of a dampening period that has ended with this update.
    sum: OnceLock<Arc<SharedUpdate>>,
}

impl ClientSession {
    /// Begins to watch a selection. Also returns its present data.
    pub(crate) async fn watch(
        &self,
        permitted: &PermittedSelection,
        pace: Pace,
    ) -> Result<(DataWatch, Arc<SharedUpdate>), RequestError> {
        if let Some(period_ms) = pace.period_ms() {
            self.check_period(&permitted.selection, period_ms)?;
        }

        // The last sample of the group may be a whole period old, so a subscriber makes its own.
        let start = clock::event_time();
        let mut polled = PolledState::default();
        let sample = match pace {
            Pace::Periodic { .. } => {
                let sample = Box::pin(self.next_sample(permitted, &mut polled)).await?;
                Some(self.deduplicated(&permitted.selection, sample).await.0)
            }
            Pace::OnChange { .. } => None,
        };

        let group = Group::join(self, permitted, pace, start, polled);
        let number = group.published.borrow().number;
        let mut watch = DataWatch {
            group: Arc::clone(&group),
            published: group.published.clone(),
            number,
            sent: Tree::default(),
            sent_since: 0,
            period_ms: sample.as_ref().and(pace.period_ms()),
            retained: None,
        };

        let first = if let Some(sample) = sample {
            watch.set_sent(&sample.data.after);
            sample
        } else {
            // The first update must contain every change before the request.
            let caught_up = self.service.publisher.dispatch.caught_up(Arc::clone(&group.inbox));
            caught_up.await.map_err(|_gone| not_ready("the node stops".to_owned()))?;
            watch.renew()?
        };

        // The subscribers of a group share its data, so only the first one counts them.
        group.selected_bytes.get_or_try_init(|| self.reserve(watch.sent.clone())).await?;
        Ok((watch, first))
    }

    /// Reserves the memory that selected data do not share with running, and returns its bytes.
    async fn reserve(&self, selected: Tree) -> Result<usize, RequestError> {
        let running = self.service.agent.view().running.clone();
        let count = move |steps: &Steps<'_>| {
            // A count that ends at this limit exceeds the steps, so it is never taken as a result.
            let limit = usize::try_from(steps.left()).unwrap_or(usize::MAX).saturating_add(1);
            let bytes = selected.bytes_not_shared_with(&running, limit);
            steps.take_count(bytes).map(|()| bytes)
        };
        let bytes = self.within(u64::MAX, count).await.unwrap_or_default();

        let total = &self.service.publisher.selected_bytes;
        let bytes_max = memory::shares().selections();

        // A selection grows with running, and with defaults it can outgrow the share. It must be able
        // to begin again after a restart, if it is configured or the only large one.
        let has_room = !memory::is_tight();
        let may_exceed = |used| has_room && (self.is_configured || used <= bytes_max / 16);
        let add =
            |used: usize| (used + bytes <= bytes_max || may_exceed(used)).then_some(used + bytes);
        if total.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_err() {
            let message = format!(
                "the data of all subscriptions would take more than {} MiB: select less",
                bytes_max >> 20
            );
            return Err(refusal(Reason::InsufficientResources, message));
        }
        Ok(bytes)
    }
}

impl Pace {
    pub(super) fn period_ms(self) -> Option<u64> {
        match self {
            Self::Periodic { period_ms, .. } => Some(period_ms),
            Self::OnChange { poll_every_ms } => poll_every_ms,
        }
    }
}

impl DataWatch {
    /// Waits until there is something to take. Nothing is lost if this is cancelled.
    pub(crate) async fn ready(&mut self) {
        let next = self.published.wait_for(|published| published.number > self.number);
        let resample = async {
            if let Some(retained) = &self.retained {
                retained.released().await;
                self.group.resample.notify_waiters();
            }
            std::future::pending::<Infallible>().await
        };

        let has_ended = tokio::select! {
            biased;
            next = next => next.is_err(),
            never = resample => match never {},
        };
        if has_ended {
            // The task of the group has ended with the runtime.
            std::future::pending::<()>().await;
        }
    }

    /// Counts selected data as those of an old revision. `since` is an earlier `sent_since`.
    pub(super) fn retain(&self, trees: Vec<Tree>, since: u64) -> Retained<()> {
        let scope = ViewScope::default();
        let holding = Holding { holder: Holder::Subscription, trees, since, scope };
        self.group.service.retention.retain((), holding)
    }

    /// Records the data that the subscriber has after its next update, and returns the previous ones.
    fn set_sent(&mut self, data: &Tree) -> Tree {
        self.sent_since = self.group.service.agent.view().replaced_bytes;
        if self.period_ms.is_some_and(|period_ms| period_ms > PUSH_QUEUE_MS) {
            self.retained = Some(self.retain(vec![data.clone()], self.sent_since));
        }
        std::mem::replace(&mut self.sent, data.clone())
    }

    /// Returns whether the last update has left the subscriber with any data.
    pub(super) fn has_data(&self) -> bool {
        !self.sent.root.is_empty()
    }

    /// Returns whether there is something to take.
    pub(crate) fn is_ready(&self) -> bool {
        self.published.borrow().number > self.number
    }

    /// Returns the next update, and the number of further ones that are combined in it because
    /// the subscriber is slow.
    ///
    /// # Errors
    /// The selection fails for now. Later updates contain all changes.
    pub(crate) fn take(&mut self) -> Result<(Arc<SharedUpdate>, u64), RequestError> {
        let next = self.number + 1;
        let found = self.published.borrow().update(next);
        let Some(mut update) = found else {
            let combined = self.renew()?;
            return Ok((combined, self.number.saturating_sub(next)));
        };

        let before = self.set_sent(&update.data.after);
        self.number = next;

        // A subscriber that began with its own sample cannot share the update that follows it.
        if !before.root.same(&update.data.before.root) {
            update = SharedUpdate::new(DataUpdate { before, ..DataUpdate::clone(&update.data) });
        }
        Ok((update, 0))
    }

    /// Returns one update to the newest data of the group, even if nothing has changed.
    pub(crate) fn renew(&mut self) -> Result<Arc<SharedUpdate>, RequestError> {
        let newest = {
            let Published { number, newest, failure, .. } = &*self.published.borrow();
            self.number = *number;
            failure.clone().map_or_else(|| Ok(newest.clone()), Err)?
        };

        // A sample is true for its own time. Data that follow all changes are still true now.
        let before = self.set_sent(&newest.after);
        let time = if self.period_ms.is_some() { newest.time } else { clock::event_time() };
        Ok(SharedUpdate::new(DataUpdate { before, time, ..newest }))
    }
}

impl SharedUpdate {
    /// Returns an update for one reader.
    pub(super) fn new(data: DataUpdate) -> Arc<Self> {
        Arc::new(Self::without_encodings(data))
    }

    /// Returns the same sample for one reader, with only a part of its data.
    #[cfg(feature = "gnmi")]
    pub(crate) fn with_data(&self, after: Tree) -> Arc<Self> {
        Self::new(DataUpdate { after, ..DataUpdate::clone(&self.data) })
    }

    /// Returns an update for all subscribers of a group.
    pub(super) fn for_group(data: DataUpdate) -> Arc<Self> {
        Arc::new(Self { is_of_group: true, ..Self::without_encodings(data) })
    }

    fn without_encodings(data: DataUpdate) -> Self {
        Self {
            data: data.into(),
            is_of_group: false,
            encodings: Mutex::default(),
            sum: OnceLock::new(),
        }
    }

    /// Returns the sum of the updates from `before` up to this one.
    pub(super) fn since(&self, before: &Tree, churn: &Churn) -> Arc<Self> {
        let make_sum = || {
            Self::for_group(DataUpdate {
                before: before.clone(),
                churn: churn.clone(),
                time: clock::event_time(),
                ..DataUpdate::clone(&self.data)
            })
        };

        // Subscribers share the sum only if their dampening periods began with the same data.
        let shared = self.sum.get_or_init(make_sum);
        if shared.data.before.root.same(&before.root) { Arc::clone(shared) } else { make_sum() }
    }

    /// Returns the chunks of the update. All subscribers with the same `format` share this work.
    pub(crate) async fn encoded<P: UpdatePrinter>(
        &self,
        session: &ClientSession,
        format: String,
        printer: impl Fn(&Arc<Schema>, &Arc<DataUpdate>, &Steps<'_>) -> Result<P, Stopped>
        + Send
        + 'static,
    ) -> Encoded {
        let known = Arc::clone(lock(&self.encodings).entry(format).or_default());
        let data = Arc::clone(&self.data);
        let schema = Arc::clone(session.schema());

        // Keeping the chunks of a long update pays only if other subscribers can use them.
        let budget =
            self.is_of_group.then(|| Arc::clone(&session.service.publisher.readers.budget));

        let measure = move |steps: &Steps<'_>| {
            let keep = |chunk, total_bytes| try_keep(chunk, total_bytes, budget.as_ref());
            Chunks::measure(&mut printer(&schema, &data, steps)?, steps, &keep)
        };
        known.get_or_init(|| session.within(PUSH_UPDATE_BYTES_MAX, measure)).await.clone()
    }
}
