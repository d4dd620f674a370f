//! The connection of sessions to the thread of the agent. It carries requests to the agent, and
//! answers and views back.

mod catch_up;

use self::catch_up::Freshness;
pub(crate) use self::catch_up::NotCaughtUp;
use super::clock;
use super::network::admission::MemoryReservation;
use super::shutdown::Shutdown;
use super::thread_progress::ThreadProgress;
use crate::limits::{HANG_MS, PUSH_QUEUE_MAX};
use portable_atomic::{AtomicBool, AtomicU64, Ordering};
use quorate_cluster::agent::effects::Lease;
use quorate_cluster::agent::event::{Answer, EndCause, SessionClose, SessionEvent};
use quorate_cluster::limits::{LEASE_MS, READ_WAIT_MS};
use quorate_model::base::ids::SessionId;
use quorate_model::base::time::Timestamp;
use quorate_model::state::metrics::Durations;
use quorate_model::state::view::View;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, broadcast, mpsc, oneshot, watch};
use tokio::time::timeout;

/// The time between two checks whether the agent hangs.
const HANG_CHECK_MS: u64 = 1_000;

/// A request to the agent, with the sender for its answer.
pub(crate) type AgentRequest = (SessionEvent, ReplySender);

/// Sends the answer to a request. The agent keeps this sender until it has answered, even if the
/// session no longer waits.
#[derive(Debug)]
pub(crate) struct ReplySender {
    answer: oneshot::Sender<Answer>,
    /// Keeps the memory of the request reserved.
    memory: Option<Arc<MemoryReservation>>,
}

/// The interface of the agent for sessions. Every connection has a copy.
#[derive(Debug, Clone)]
pub(crate) struct AgentHandle {
    requests: mpsc::Sender<AgentRequest>,
    views: watch::Receiver<Arc<View>>,
    /// Broadcasts each published view whose data differ from those of the previous view.
    changes: broadcast::Sender<Arc<View>>,
    session_ends: broadcast::Sender<SessionClose>,
    lease: Arc<ReadLease>,
    /// The times that durable writes to the log took.
    flush_times: Arc<Durations>,
    step_timer: Arc<StepTimer>,
    /// True while this member prepares to give up its data (PROTOCOL T11).
    is_rejoining: Arc<AtomicBool>,
}

/// Measures for how long the thread of the agent has been busy with one step, so that a supervisor
/// can restart a node that hangs.
#[derive(Debug, Default)]
pub(crate) struct StepTimer {
    /// Milliseconds of the clock. 0 means that the thread waits for events.
    busy_since_ms: AtomicU64,
    /// The end of the last step that took longer than a read lease lasts.
    stall_ended_ms: AtomicU64,
    pub(crate) progress: ThreadProgress,
}

/// The read lease of this node: the time until which reads can trust the view (PROTOCOL M2).
#[derive(Debug, Default)]
pub(crate) struct ReadLease {
    /// Milliseconds of the clock of this node. `u64::MAX` means that the lease does not expire.
    until_ms: AtomicU64,
    /// The two indexes of `Lease::Behind`. `received` is 0 for every other lease.
    applied: AtomicU64,
    received: AtomicU64,
    /// True if a client without an open session has read since the agent has last asked.
    has_sessionless_read: AtomicBool,
    renewed: Notify,
    freshness: Freshness,
}

/// The data of this node may be old, because there was neither a read lease nor a confirmed read
/// index in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MaybeStale;

/// Reports which sessions the agent ends. A session that has missed a report must end too, because
/// that report may have been about this session.
pub(crate) struct SessionEndEvents(broadcast::Receiver<SessionClose>);

/// The mark of a member that prepares to give up its data. Dropping it removes the mark.
pub(crate) struct RejoinMark<'a>(Option<&'a AtomicBool>);

impl RejoinMark<'_> {
    /// Leaves the mark in place until the node starts again.
    pub(crate) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for RejoinMark<'_> {
    fn drop(&mut self) {
        if let Some(is_rejoining) = self.0 {
            is_rejoining.store(false, Ordering::SeqCst);
        }
    }
}

impl AgentHandle {
    /// Creates a handle. The thread of the agent has the other ends of the channels. There is no
    /// read lease until one is published.
    pub(crate) fn new(
        requests: mpsc::Sender<AgentRequest>,
        views: watch::Receiver<Arc<View>>,
        ends: broadcast::Sender<SessionClose>,
    ) -> Self {
        let (lease, flushes, step_timer) = (Arc::default(), Arc::default(), Arc::default());
        Self {
            requests,
            views,
            changes: broadcast::Sender::new(PUSH_QUEUE_MAX),
            session_ends: ends,
            lease,
            flush_times: flushes,
            step_timer,
            is_rejoining: Arc::default(),
        }
    }

    /// Returns whether this member prepares to give up its data.
    pub(crate) fn is_rejoining(&self) -> bool {
        self.is_rejoining.load(Ordering::SeqCst)
    }

    /// Marks this member as one that gives up its data. Returns `None` if it is marked already.
    pub(crate) fn mark_rejoining(&self) -> Option<RejoinMark<'_>> {
        let was_marked = self.is_rejoining.swap(true, Ordering::SeqCst);
        (!was_marked).then(|| RejoinMark(Some(&self.is_rejoining)))
    }

    /// Returns the read lease, so that the agent can publish new ones.
    pub(crate) fn lease(&self) -> Arc<ReadLease> {
        Arc::clone(&self.lease)
    }

    /// Returns the times that durable writes took, so that the engine can add to them.
    pub(crate) fn flush_times(&self) -> Arc<Durations> {
        Arc::clone(&self.flush_times)
    }

    /// Returns the channel for the views that have new data.
    pub(crate) fn changes(&self) -> broadcast::Sender<Arc<View>> {
        self.changes.clone()
    }

    /// Returns the step timer, so that the engine can update it.
    pub(crate) fn step_timer(&self) -> Arc<StepTimer> {
        Arc::clone(&self.step_timer)
    }

    /// Returns for how many milliseconds the agent has been busy with one step, or `None` if it has
    /// ended.
    pub(crate) fn busy_ms(&self) -> Option<u64> {
        (!self.requests.is_closed()).then(|| {
            match self.step_timer.busy_since_ms.load(Ordering::Relaxed) {
                0 => 0,
                since => clock::now().ms_since(Timestamp(since)),
            }
        })
    }

    /// Returns the milliseconds without progress in this step. A restart would not shorten a computation.
    pub(crate) fn stalled_ms(&self) -> Option<u64> {
        let now = clock::now();
        let began = Timestamp(now.0.saturating_sub(self.busy_ms()?));
        Some(self.step_timer.progress.stalled_ms(began, now))
    }

    /// Sends a request and waits for the answer. Returns `None` if the agent has ended. In this
    /// case, the request may or may not have been carried out.
    pub(crate) async fn request(&self, event: SessionEvent) -> Option<Answer> {
        self.request_with_reservation(event, None).await
    }

    /// Sends a request and waits for the answer. Keeps the memory of the request reserved until the
    /// agent has answered, even if the session ends earlier.
    pub(crate) async fn request_with_reservation(
        &self,
        event: SessionEvent,
        memory: Option<Arc<MemoryReservation>>,
    ) -> Option<Answer> {
        let (sender, answer) = oneshot::channel();
        self.requests.send((event, ReplySender { answer: sender, memory })).await.ok()?;
        answer.await.ok()
    }

    /// Returns the newest published state.
    pub(crate) fn view(&self) -> Arc<View> {
        Arc::clone(&self.views.borrow())
    }

    /// Waits until there is a view that this handle has not waited for yet.
    pub(crate) async fn next_view(&mut self) {
        if self.views.changed().await.is_err() {
            std::future::pending().await
        }
    }

    /// Makes the agent publish a new view. Gives up after `within`, so the view may stay the old one.
    pub(crate) async fn renew_view(&self, within: Duration) {
        drop(timeout(within, self.request(SessionEvent::Read { wait_ms: 0 })).await);
    }

    /// Returns the first result that `find` has for a published state, or `None` if there is none
    /// in time.
    pub(crate) async fn wait_for_view<T>(
        &self,
        within: Duration,
        find: impl Fn(&View) -> Option<T>,
    ) -> Option<T> {
        let mut views = self.views.clone();
        let search = async {
            loop {
                let view = Arc::clone(&views.borrow_and_update());
                if let Some(found) = find(&view) {
                    return Some(found);
                }
                views.changed().await.ok()?;
            }
        };
        timeout(within, search).await.ok().flatten()
    }

    /// Returns the newest published state. It contains all changes that any member had acknowledged
    /// before the call. With a read lease, the state is available immediately. Without one, for
    /// example on a slow network or during large changes, a read index confirms the state. Waits
    /// for `read_wait` at most.
    pub(crate) async fn view_with_lease(
        &self,
        read_wait: Duration,
    ) -> Result<Arc<View>, MaybeStale> {
        if let Some(view) = self.leased_view() {
            return Ok(view);
        }
        let leased = async {
            loop {
                let mut renewed = pin!(self.lease.renewed.notified());
                // From here on, no new lease is missed.
                renewed.as_mut().enable();
                if let Some(view) = self.leased_view() {
                    return view;
                }
                renewed.await;
            }
        };
        let proven = async {
            match self.linearizable_view(read_wait).await {
                Ok(view) => view,
                // Keep waiting, because a lease may still come.
                Err(MaybeStale) => std::future::pending().await,
            }
        };
        let either = async {
            tokio::select! {
                biased;
                view = leased => view,
                view = proven => view,
            }
        };
        timeout(read_wait, either).await.map_err(|_elapsed| MaybeStale)
    }

    /// Returns a published state that contains all changes that any member had acknowledged before
    /// the call. Waits for the confirmation for `read_wait` at most.
    pub(crate) async fn linearizable_view(
        &self,
        read_wait: Duration,
    ) -> Result<Arc<View>, MaybeStale> {
        if !self.lease.is_unlimited() {
            let wait_ms = u64::try_from(read_wait.as_millis()).unwrap_or(u64::MAX);
            let requested_at = clock::now();
            match self.request(SessionEvent::Read { wait_ms }).await {
                Some(Answer::Ok) => self.lease.freshness.mark_fresh(requested_at),
                Some(_) | None => return Err(MaybeStale),
            }
        }
        Ok(self.view())
    }

    /// Waits for the entries for which this member has given a receipt (PROTOCOL ACK). Call this before
    /// a request without a session, and when a session has opened. It gives up after some time.
    pub(crate) async fn await_receipts(&self) {
        let wait = Duration::from_millis(READ_WAIT_MS);
        let received = self.lease.received.load(Ordering::Acquire);
        if received != 0 {
            timeout(wait, Box::pin(self.lease.wait_until_applied(received)))
                .await
                .unwrap_or_default();
        }
    }

    /// Returns the published state if the read lease is valid. Checks the lease before and after it
    /// takes the state. With only the second check, it could return an old state after one lease
    /// has expired and the next one has begun.
    fn leased_view(&self) -> Option<Arc<View>> {
        if !self.lease.is_valid() {
            return None;
        }
        let view = self.view();
        self.lease.is_valid().then_some(view)
    }

    /// Subscribes to the sessions that the agent ends from now on.
    pub(crate) fn session_ends(&self) -> SessionEndEvents {
        SessionEndEvents(self.session_ends.subscribe())
    }
}

/// Writes a line to the log when the agent hangs, for example because its disk does not respond.
pub(crate) async fn report_hangs(agent: AgentHandle, mut shutdown: Shutdown) {
    let mut is_reported = false;
    loop {
        tokio::select! {
            () = shutdown.requested() => return,
            () = clock::sleep_until_multiple(HANG_CHECK_MS) => {}
        }
        let busy_ms = agent.stalled_ms().unwrap_or_default();
        if busy_ms >= HANG_MS && !is_reported {
            tracing::warn!(
                busy_ms,
                "the agent has not finished a step for some time: its disk may not respond"
            );
        }
        is_reported = busy_ms >= HANG_MS;
    }
}

impl StepTimer {
    /// Records that the thread begins a step.
    pub(crate) fn begin_step(&self) {
        self.busy_since_ms.store(clock::now().0.max(1), Ordering::Relaxed);
    }

    /// Records that the thread waits for events, or for another thread.
    pub(crate) fn end_step(&self) {
        let since_ms = self.busy_since_ms.load(Ordering::Relaxed);
        let now = clock::now();
        if since_ms != 0 && now.ms_since(Timestamp(since_ms)) >= LEASE_MS {
            self.stall_ended_ms.store(now.0, Ordering::Relaxed);
        }

        self.busy_since_ms.store(0, Ordering::Relaxed);
    }
}

impl ReplySender {
    /// Sends the answer. Returns it if the session no longer waits for it.
    pub(crate) fn send(self, answer: Answer) -> Result<(), Answer> {
        drop(self.memory);
        self.answer.send(answer)
    }
}

impl ReadLease {
    /// Publishes a new lease. The view that it covers must already have been published.
    pub(crate) fn publish(&self, lease: Lease) {
        let (until_ms, received) = match lease {
            Lease::Unlimited => (u64::MAX, 0),
            Lease::Until(until) => (until.0, 0),
            Lease::Behind { applied, received } => {
                self.applied.store(applied.0, Ordering::Release);
                (0, received.0)
            }
        };
        self.received.store(received, Ordering::Release);
        let earlier_ms = self.until_ms.swap(until_ms, Ordering::AcqRel);
        if earlier_ms != until_ms {
            self.freshness.mark_fresh(Timestamp(earlier_ms).min(clock::now()));
        }
        self.renewed.notify_waiters();
    }

    /// Records a read of a client without a session, which the agent would not notice otherwise.
    pub(crate) fn record_sessionless_read(&self) {
        self.has_sessionless_read.store(true, Ordering::Relaxed);
    }

    /// Returns whether there was such a read since the last call.
    pub(crate) fn take_sessionless_read(&self) -> bool {
        self.has_sessionless_read.swap(false, Ordering::Relaxed)
    }

    /// Waits until the entry at `index` is applied, or this member has no outstanding receipt.
    async fn wait_until_applied(&self, index: u64) {
        loop {
            let mut renewed = pin!(self.renewed.notified());
            renewed.as_mut().enable();

            let is_bound = self.received.load(Ordering::Acquire) != 0;
            if !is_bound || self.applied.load(Ordering::Acquire) >= index {
                return;
            }
            renewed.await;
        }
    }

    /// Returns whether the lease never expires, because there is no other member.
    fn is_unlimited(&self) -> bool {
        self.until_ms.load(Ordering::Acquire) == u64::MAX
    }

    fn is_valid(&self) -> bool {
        match self.until_ms.load(Ordering::Acquire) {
            u64::MAX => true,
            until_ms => clock::now().0 < until_ms,
        }
    }
}

impl SessionEndEvents {
    /// Waits until the agent ends `session`, and returns the cause.
    pub(crate) async fn wait_for(&mut self, session: SessionId) -> EndCause {
        loop {
            match self.0.recv().await {
                Ok(end) if end.session == session => return end.cause,
                Ok(_) => {}
                Err(_) => return EndCause::Dropped,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{AgentHandle, HANG_MS, MaybeStale, Ordering, Timestamp};
    use crate::runtime::clock;
    use quorate_cluster::agent::effects::Lease;
    use quorate_cluster::agent::event::{Answer, SessionEvent};
    use quorate_model::base::ids::LogIndex;
    use quorate_model::state::test_server::view;
    use quorate_model::state::view::View;
    use std::sync::Arc;
    use std::time::Duration;
    use tokio::sync::{broadcast, mpsc, watch};

    pub(super) fn handle() -> (AgentHandle, watch::Sender<Arc<View>>) {
        let (views, receiver) = watch::channel(Arc::new(view()));
        let (requests, _) = mpsc::channel(1);
        (AgentHandle::new(requests, receiver, broadcast::channel(1).0), views)
    }

    #[test]
    fn a_supervisor_sees_how_long_a_step_takes() {
        let (_views, receiver) = watch::channel(Arc::new(view()));
        let (requests, incoming) = mpsc::channel(1);
        let handle = AgentHandle::new(requests, receiver, broadcast::channel(1).0);
        assert_eq!(handle.busy_ms(), Some(0));
        handle.step_timer().begin_step();
        assert!(handle.busy_ms().unwrap() < HANG_MS);
        handle.step_timer.busy_since_ms.fetch_sub(HANG_MS, Ordering::Relaxed);
        assert!(handle.busy_ms().unwrap() >= HANG_MS);
        handle.step_timer().end_step();
        assert_eq!(handle.busy_ms(), Some(0));
        drop(incoming);
        assert_eq!(handle.busy_ms(), None, "the agent has ended");
    }

    const SHORT: Duration = Duration::from_millis(20);
    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_view_is_only_returned_under_a_lease() {
        let (handle, _views) = handle();
        let past = Lease::Until(clock::now());
        let future = Lease::Until(clock::now().plus_ms(1_000_000));
        for (lease, is_returned) in [(None, false), (Some(past), false), (Some(future), true)] {
            if let Some(lease) = lease {
                handle.lease().publish(lease);
            }
            let view = handle.view_with_lease(SHORT).await;
            assert_eq!(view.is_ok(), is_returned, "{lease:?}");
        }
        handle.lease().publish(Lease::Unlimited);
        assert!(handle.view_with_lease(SHORT).await.is_ok());
        handle.lease().publish(Lease::Until(Timestamp(0)));
        assert_eq!(
            handle.view_with_lease(SHORT).await.err(),
            Some(MaybeStale),
            "a lease can be revoked"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_only_for_the_receipts_before_it() {
        let behind = |applied, received| Lease::Behind {
            applied: LogIndex(applied),
            received: LogIndex(received),
        };
        for (next, waits) in
            [(behind(4, 7), true), (behind(5, 7), false), (Lease::Until(Timestamp(0)), false)]
        {
            let (handle, _views) = handle();
            handle.lease().publish(behind(3, 5));
            let waiting = handle.clone();
            let login = tokio::spawn(async move { waiting.await_receipts().await });
            tokio::time::sleep(SHORT).await;
            assert!(!login.is_finished() && handle.leased_view().is_none());

            handle.lease().publish(next);
            tokio::time::sleep(SHORT).await;
            assert_eq!(!login.is_finished(), waits, "{next:?}");
            login.await.expect("the wait has a limit");
        }
    }

    #[tokio::test]
    async fn without_a_lease_the_agent_must_confirm_the_view() {
        let (_views, receiver) = watch::channel(Arc::new(view()));
        let (requests, mut incoming) = mpsc::channel(1);
        let handle = AgentHandle::new(requests, receiver, broadcast::channel(1).0);
        for (answer, is_returned) in [(Answer::Ok, true), (Answer::Refused(String::new()), false)] {
            let reader = handle.clone();
            let wait = if is_returned { LONG } else { SHORT };
            let reading = tokio::spawn(async move { reader.view_with_lease(wait).await });
            let (event, reply) = incoming.recv().await.unwrap();
            assert!(matches!(event, SessionEvent::Read { .. }), "{event:?}");
            // The read may have timed out by now.
            drop(reply.send(answer));
            assert_eq!(reading.await.unwrap().is_ok(), is_returned);
        }
    }

    #[tokio::test]
    async fn a_waiting_read_gets_the_view_that_the_new_lease_covers() {
        let (handle, views) = handle();
        let waiting = handle.clone();
        let waiting = tokio::spawn(async move { waiting.view_with_lease(LONG).await });
        tokio::task::yield_now().await;
        handle.lease().publish(Lease::Until(Timestamp(0)));
        tokio::task::yield_now().await;
        let newest = Arc::new(view());
        views.send_replace(Arc::clone(&newest));
        handle.lease().publish(Lease::Until(clock::now().plus_ms(1_000_000)));
        let view = waiting.await.unwrap().unwrap();
        assert!(Arc::ptr_eq(&view, &newest));
    }
}
