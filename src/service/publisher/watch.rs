//! The position of one subscriber in the updates of its group.

use super::group::{Group, Published};
use super::memory::kept;
use super::sample::{AskedState, PermittedSelection};
use crate::base::limits::{PUSH_UPDATE_BYTES_MAX, SELECTED_BYTES_MAX};
use crate::base::steps::{Steps, Stopped};
use crate::base::time::EventTime;
use crate::management::error::RequestError;
use crate::push::patch::Churn;
use crate::push::pieces::{Pieces, UpdatePrinter};
use crate::push::refusal::refusal;
use crate::push::selection::DataUpdate;
use crate::runtime::{clock, lock};
use crate::service::{ClientSession, not_ready};
use crate::yang::schema::Schema;
use crate::yang::tree::Tree;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock};
use tokio::sync::{OnceCell, watch};

/// The updates for one subscriber. If it is slow, it holds only the data that it got last.
pub(crate) struct DataWatch {
    /// Keeps the group alive.
    _group: Arc<Group>,
    published: watch::Receiver<Published>,
    number: u64,
    sent: Tree,
    is_periodic: bool,
}

/// The occasions on which a selection is repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pace {
    /// Without an anchor, the periods count from the start of the first equal subscription.
    Periodic { period_ms: u64, anchor: Option<EventTime> },
    /// The state of providers and of the agent is left out, unless there is a period for it.
    OnChange { asks_every_ms: Option<u64> },
}

/// The pieces of an update, unless it is too big.
type Encoded = Result<Pieces, Stopped>;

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
        selection: &PermittedSelection,
        pace: Pace,
    ) -> Result<(DataWatch, Arc<SharedUpdate>), RequestError> {
        if let Pace::Periodic { period_ms, .. }
        | Pace::OnChange { asks_every_ms: Some(period_ms) } = pace
        {
            self.check_period(&selection.0, period_ms)?;
        }
        let (start, mut asked) = (clock::event_time(), AskedState::default());
        let sample = if let Pace::Periodic { .. } = pace {
            let sample = Box::pin(self.sample_after(selection, &mut asked)).await?;
            Some(self.deduplicated(&selection.0, sample).await)
        } else {
            None
        };
        let group = Group::join(self, selection, pace, start, asked);
        let number = group.published.borrow().number;
        let mut watch = DataWatch {
            _group: Arc::clone(&group),
            published: group.published.clone(),
            number,
            sent: Tree::default(),
            is_periodic: sample.is_some(),
        };
        let first = if let Some(sample) = sample {
            watch.sent = sample.data.after.clone();
            sample
        } else {
            let caught_up = self.service.publisher.dispatch.caught_up(Arc::clone(&group.inbox));
            caught_up.await.map_err(|_gone| not_ready("the node stops".to_owned()))?;
            watch.renew()?
        };
        group.bytes.get_or_try_init(|| self.reserve(watch.sent.clone())).await?;
        Ok((watch, first))
    }

    /// Counts the memory that selected data do not share with running, and returns it.
    async fn reserve(&self, selected: Tree) -> Result<usize, RequestError> {
        let running = self.service.agent.view().running.clone();
        let count = move |steps: &Steps<'_>| {
            let bytes = selected.bytes_beside(
                &running,
                usize::try_from(steps.left()).unwrap_or(usize::MAX).saturating_add(1),
            );
            steps.take_count(bytes).map(|()| bytes)
        };
        let bytes = self.within(u64::MAX, count).await.unwrap_or_default();
        let add = |all: usize| Some(all + bytes).filter(|it| *it <= SELECTED_BYTES_MAX);
        self.service
            .publisher
            .bytes
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .map(|_| bytes)
            .map_err(|_all| {
                refusal(
                    "insufficient-resources",
                    format!(
                        "the data of all subscriptions would take more than {} MiB: select less",
                        SELECTED_BYTES_MAX >> 20
                    ),
                )
            })
    }
}

impl DataWatch {
    /// Waits until there is something to take. Nothing is lost if this is cancelled.
    pub(crate) async fn ready(&mut self) {
        if self.published.wait_for(|it| it.number > self.number).await.is_err() {
            // The task of the group has ended with the runtime.
            std::future::pending::<()>().await;
        }
    }

    /// Returns whether there is something to take.
    pub(crate) fn is_ready(&self) -> bool {
        self.published.borrow().number > self.number
    }

    /// Returns the next update, and the number of further ones that are combined in it because the subscriber is slow.
    ///
    /// # Errors
    /// The selection fails for now. Later updates contain all changes.
    pub(crate) fn take(&mut self) -> Result<(Arc<SharedUpdate>, u64), RequestError> {
        let next = self.number + 1;
        let found = self
            .published
            .borrow()
            .recent
            .iter()
            .rfind(|it| it.0 == next)
            .map(|it| Arc::clone(&it.2));
        let Some(update) = found else {
            return Ok((self.renew()?, self.number.saturating_sub(next)));
        };
        let before = std::mem::replace(&mut self.sent, update.data.after.clone());
        self.number = next;
        let is_shared = before.root.same(&update.data.before.root);
        Ok((
            if is_shared {
                update
            } else {
                SharedUpdate::new(DataUpdate { before, ..DataUpdate::clone(&update.data) })
            },
            0,
        ))
    }

    /// Returns one update to the newest data of the group, even if nothing has changed.
    pub(crate) fn renew(&mut self) -> Result<Arc<SharedUpdate>, RequestError> {
        let Published { number, newest, failure, .. } = &*self.published.borrow();
        self.number = *number;
        failure.clone().map_or(Ok(()), Err)?;
        let before = std::mem::replace(&mut self.sent, newest.after.clone());
        let time = if self.is_periodic { newest.time } else { clock::event_time() };
        Ok(SharedUpdate::new(DataUpdate { before, time, ..newest.clone() }))
    }
}

impl SharedUpdate {
    /// Returns an update for one reader.
    pub(super) fn new(data: DataUpdate) -> Arc<Self> {
        Arc::new(Self::without_encodings(data))
    }

    /// Returns an update for all subscribers of a group.
    pub(super) fn of_group(data: DataUpdate) -> Arc<Self> {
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
        let own = || {
            Self::of_group(DataUpdate {
                before: before.clone(),
                churn: churn.clone(),
                time: clock::event_time(),
                ..DataUpdate::clone(&self.data)
            })
        };
        Some(self.sum.get_or_init(own))
            .filter(|it| it.data.before.root.same(&before.root))
            .map_or_else(own, Arc::clone)
    }

    /// Returns the pieces of the update. All subscribers with the same `format` share this work.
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
        let budget =
            self.is_of_group.then(|| Arc::clone(&session.service.publisher.readers.budget));

        let measure = move |steps: &Steps<'_>| {
            let keep = |piece, total_bytes| kept(piece, total_bytes, budget.as_ref());
            Pieces::measure(&mut printer(&schema, &data, steps)?, steps, &keep)
        };
        known.get_or_init(|| session.within(PUSH_UPDATE_BYTES_MAX, measure)).await.clone()
    }
}
