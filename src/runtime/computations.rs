//! Runs the long computations of sessions: filters, and the parsing of long messages.
//!
//! The computations run on separate threads, so that the threads of sessions, of members and of the
//! agent stay free. A filter first gets some steps on the thread of its
//! session, which are enough for most filters. If it needs more, it gets a few milliseconds on a
//! thread for medium filters. If that is not enough either, it starts again on a thread for long
//! filters. So a filter only waits for filters that take about as long as itself, and the number of
//! threads limits how many filters use memory at the same time.

pub(crate) mod fair_queue;
pub(crate) mod priority;

use self::fair_queue::{FairQueue, QueueFull, QueuePermit};
use crate::limits::{
    COMPUTATION_STACK_BYTES, COSTLY_FILTERS_MAX, FILTER_CLOCK_BUDGETS, FILTER_CLOCK_MS_MIN,
    FILTERS_WAITING_MAX, MEDIUM_FILTER_MS, MESSAGES_PARSED_MAX, SHORT_FILTER_STEPS,
};
use crate::runtime::clock;
use crate::runtime::memory;
use crate::runtime::network::admission::MemoryReservation;
use quorate_model::base::memory::growth::{self, NoMemory};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use std::io;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::timeout;

/// Additional threads for short tasks, such as freeing the memory of large values.
const SPARE_THREADS: usize = 4;
/// Steps between two checks of the clock: some tenths of a millisecond.
const STEPS_PER_CHECK: u64 = 4 << 10;

/// The threads and queues for long computations.
#[derive(Clone)]
pub(crate) struct Computations {
    threads: ThreadHandles,
    messages: FairQueue,
    /// Rights and readable trees. Few threads build them, because each can take much memory.
    access: FairQueue,
    /// Requests with earlier revisions. Each can take several times the memory of running.
    history: FairQueue,
    /// Large copies for replies. They are counted only when they exist.
    copies: FairQueue,
    medium_filters: FairQueue,
    long_filters: FairQueue,
    filter_budget: Duration,
    /// The real time that a filter may take on a thread. The time in a queue does not count.
    filter_clock_limit: Duration,
}

/// The reason why a filter has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FilterError {
    /// The filter needs more processor time than it may use.
    Budget(Duration),
    /// The machine was too busy to finish the filter within this real time.
    Clock(Duration),
    /// Too many filters of the same user are waiting.
    QueueFull,
    /// Its result does not fit into the memory.
    NoMemory,
}

impl From<QueueFull> for FilterError {
    fn from(QueueFull: QueueFull) -> Self {
        Self::QueueFull
    }
}

/// Returns the error that the client gets.
pub(crate) fn filter_failed(why: FilterError) -> RequestError {
    let (app_tag, message) = match why {
        FilterError::Budget(budget) => (
            "quorate:filter-too-costly",
            format!(
                "the filter takes more than {} ms of processor time: select list entries by their \
                 keys, select whole subtrees, or use smaller patterns",
                budget.as_millis()
            ),
        ),
        FilterError::Clock(limit) => (
            "quorate:filter-too-costly",
            format!(
                "the machine is busy, and the filter did not finish within {} s: select list \
                 entries by their keys, or select whole subtrees",
                limit.as_secs()
            ),
        ),
        FilterError::NoMemory => return NoMemory.into(),
        FilterError::QueueFull => (
            "quorate:queue-full",
            "too many costly filters of this user are waiting: try again later".to_owned(),
        ),
    };
    RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message).tagged(app_tag)
}

/// Returns the error for a request that would need more memory than is left.
pub(crate) fn memory_shortage() -> RequestError {
    let error =
        RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, memory::SHORTAGE);
    error.tagged("quorate:memory-full")
}

/// The threads for computations, at the normal priority and at the low one. Each thread starts when
/// it is needed.
pub(crate) struct ComputationThreads {
    normal: Runtime,
    low: Runtime,
}

/// The handles that run tasks on the threads for computations.
#[derive(Clone)]
pub(crate) struct ThreadHandles {
    normal: Handle,
    low: Handle,
}

impl ComputationThreads {
    /// Creates the pools.
    ///
    /// # Errors
    /// If the system has no resources for them.
    pub(crate) fn new() -> io::Result<Self> {
        let mut builder = Builder::new_current_thread();
        builder.thread_name("computation").thread_stack_size(COMPUTATION_STACK_BYTES);
        builder.max_blocking_threads(MESSAGES_PARSED_MAX + 4 * filter_threads() + SPARE_THREADS);

        let normal = builder.build()?;
        let low = builder.on_thread_start(priority::lower).build()?;
        Ok(Self { normal, low })
    }

    /// Returns the handles for `Computations`.
    pub(crate) fn handles(&self) -> ThreadHandles {
        ThreadHandles { normal: self.normal.handle().clone(), low: self.low.handle().clone() }
    }

    /// Ends the threads, without waiting for computations that nobody needs any more.
    pub(crate) fn shutdown_background(self) {
        self.normal.shutdown_background();
        self.low.shutdown_background();
    }
}

#[cfg(test)]
impl From<Handle> for ThreadHandles {
    fn from(handle: Handle) -> Self {
        Self { normal: handle.clone(), low: handle }
    }
}

fn filter_threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from).min(COSTLY_FILTERS_MAX)
}

impl Computations {
    /// Creates the queues for computations on these threads. A filter may use `filter_budget` of
    /// processor time.
    pub(crate) fn new(threads: ThreadHandles, filter_budget: Duration) -> Self {
        // A session has one request at a time, so the limit of sessions also limits the waiting
        // requests.
        let unlimited = usize::MAX;
        let history_permits = if memory::has_small_budget() { 1 } else { MESSAGES_PARSED_MAX };
        Self {
            threads,
            messages: FairQueue::new(MESSAGES_PARSED_MAX, unlimited),
            access: FairQueue::new(filter_threads(), unlimited),
            history: FairQueue::new(history_permits, unlimited),
            copies: FairQueue::new(filter_threads(), unlimited),
            medium_filters: FairQueue::new(filter_threads(), unlimited),
            long_filters: FairQueue::new(filter_threads(), FILTERS_WAITING_MAX),
            filter_budget,
            filter_clock_limit: filter_budget
                .saturating_mul(FILTER_CLOCK_BUDGETS)
                .max(Duration::from_millis(FILTER_CLOCK_MS_MIN)),
        }
    }

    /// Parses a message of a user. The memory of the message stays reserved until it is parsed,
    /// even if the session ends earlier.
    pub(crate) async fn parse<T: Send + 'static>(
        &self,
        user: &Arc<str>,
        parse: impl FnOnce() -> T + Send + 'static,
        reservation: Arc<MemoryReservation>,
    ) -> T {
        let message = self.with_deferred_drop((parse, reservation));
        let parse = || {
            let (parse, _counted) = message.into_inner();
            parse()
        };
        self.work(user, parse).await
    }

    /// Runs a task for a user, after waiting in the fair queue for messages.
    pub(crate) async fn work<T: Send + 'static>(
        &self,
        user: &Arc<str>,
        task: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.run_queued(&self.messages, user, task).await
    }

    /// Runs a task that computes the rights of a user, or the data that the user may read.
    pub(crate) async fn prepare_access<T: Send + 'static>(
        &self,
        user: &Arc<str>,
        task: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.run_queued(&self.access, user, task).await
    }

    /// Runs a task that makes a large copy for a reply.
    pub(crate) async fn copy<T: Send + 'static>(
        &self,
        user: &Arc<str>,
        task: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.run_queued(&self.copies, user, task).await
    }

    /// Waits until a request of this user may work with earlier revisions.
    ///
    /// # Errors
    /// If memory is tight then.
    pub(crate) async fn history_permit(
        &self,
        user: &Arc<str>,
    ) -> Result<QueuePermit, RequestError> {
        match self.history.acquire(user).await {
            Ok(permit) if !memory::is_tight() => Ok(permit),
            Ok(_) | Err(QueueFull) => Err(memory_shortage()),
        }
    }

    async fn run_queued<T: Send + 'static>(
        &self,
        queue: &FairQueue,
        user: &Arc<str>,
        task: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        match queue.acquire(user).await {
            Ok(permit) => self.run(permit, Duration::MAX, |_| task()).await,
            Err(QueueFull) => unreachable!("the queue has no limit"),
        }
    }

    /// Evaluates a filter of a user, with more steps and on slower queues until they suffice. Only
    /// a short filter begins on the thread of the session.
    ///
    /// # Errors
    /// If the filter takes too long, or if too many filters of this user are waiting.
    pub(crate) async fn filter<T: Send + 'static>(
        &self,
        user: &Arc<str>,
        is_short: bool,
        evaluate: impl Fn(&Steps<'_>) -> Result<T, Stopped> + Send + 'static,
    ) -> Result<T, FilterError> {
        if is_short && let Ok(answer) = evaluate(&Steps::only(SHORT_FILTER_STEPS)) {
            return Ok(answer);
        }
        let mut evaluate = self.with_deferred_drop(Box::new(evaluate));
        let medium = Duration::from_millis(MEDIUM_FILTER_MS).min(self.filter_budget);
        for (queue, time) in
            [(&self.medium_filters, medium), (&self.long_filters, self.filter_budget)]
        {
            let permit = queue.acquire(user).await?;
            let attempt = move |steps: &Steps<'_>| match evaluate.get()(steps) {
                Ok(answer) => {
                    drop(evaluate.into_inner());
                    Ok(answer)
                }
                Err(_stopped) => Err((!growth::is_refused()).then_some(evaluate)),
            };
            // After a timeout, the thread keeps its permit until it gets processor time again and
            // can stop.
            match timeout(self.filter_clock_limit, self.run(permit, time, attempt)).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(Some(unanswered))) => evaluate = unanswered,
                Ok(Err(None)) => return Err(FilterError::NoMemory),
                Err(_elapsed) => return Err(FilterError::Clock(self.filter_clock_limit)),
            }
        }
        Err(FilterError::Budget(self.filter_budget))
    }

    /// Runs `compute` on a separate thread. `compute` is told to stop when it has used `time` of
    /// processor time, or when the session no longer waits for the result.
    async fn run<T: Send + 'static>(
        &self,
        permit: QueuePermit,
        time: Duration,
        compute: impl FnOnce(&Steps<'_>) -> T + Send + 'static,
    ) -> T {
        let awaited = CancelOnDrop(Arc::new(AtomicBool::new(true)));
        let is_awaited = Arc::clone(&awaited.0);
        let priority_permit = priority::try_normal_permit();
        let threads =
            if priority_permit.is_some() { &self.threads.normal } else { &self.threads.low };
        let computed = threads.spawn_blocking(move || {
            let _until_done = (permit, priority_permit);
            let began = clock::thread_cpu_time();
            let grant = || {
                let is_over = clock::thread_cpu_time().saturating_sub(began) >= time
                    || !growth::may_continue();
                if is_over || !is_awaited.load(Ordering::Relaxed) { 0 } else { STEPS_PER_CHECK }
            };
            memory::with_growth_limit(|| compute(&Steps::granted_by(&grant)))
        });
        match computed.await {
            Ok(computed) => computed,
            Err(error) => match error.try_into_panic() {
                // A panic in the computation ends the session, like a panic in the session itself.
                Ok(panic) => resume_unwind(panic),
                // The threads end after all sessions, so no session waits for this result.
                Err(_cancelled) => std::future::pending().await,
            },
        }
    }

    /// Wraps a value that can be large, so that its memory is freed on another thread.
    pub(crate) fn with_deferred_drop<T: Send + 'static>(&self, large: T) -> DeferredDrop<T> {
        DeferredDrop { value: Some(large), threads: self.threads.normal.clone() }
    }
}

/// Cancels a computation when it is dropped.
struct CancelOnDrop(Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

/// A value that is dropped on another thread.
pub(crate) struct DeferredDrop<T: Send + 'static> {
    /// `None` only while the wrapper is dropped.
    value: Option<T>,
    threads: Handle,
}

impl<T: Send + 'static> DeferredDrop<T> {
    pub(crate) fn get(&self) -> &T {
        match &self.value {
            Some(value) => value,
            None => unreachable!("the value is only removed at the end"),
        }
    }

    pub(crate) fn get_mut(&mut self) -> &mut T {
        match &mut self.value {
            Some(value) => value,
            None => unreachable!("the value is only removed at the end"),
        }
    }

    /// Returns the value. The caller drops it.
    pub(crate) fn into_inner(mut self) -> T {
        match self.value.take() {
            Some(value) => value,
            None => unreachable!("the value is only removed at the end"),
        }
    }
}

impl<T: Send + 'static> Drop for DeferredDrop<T> {
    fn drop(&mut self) {
        if let Some(value) = self.value.take() {
            // The task needs no owner, because nothing depends on its end.
            drop(self.threads.spawn_blocking(move || drop(value)));
        }
    }
}

#[cfg(test)]
mod tests;
