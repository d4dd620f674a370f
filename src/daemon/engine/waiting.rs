//! Waiting for events.

use super::SnapshotOutcome;
use crate::runtime::clock;
use quorate_model::base::time::Timestamp;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{mpsc, oneshot};

/// Moves pending events from `receiver` to `into`, until `into` contains `count` events.
pub(super) fn take_more<T>(receiver: &mut mpsc::Receiver<T>, into: &mut Vec<T>, count: usize) {
    while into.len() < count
        && let Ok(one) = receiver.try_recv()
    {
        into.push(one);
    }
}

/// Blocks this thread for events. The timers of tokio would wake it twice for most deadlines.
pub(super) struct Sleeper(Waker);

struct ThreadWaker(Thread);

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

impl Sleeper {
    /// Creates the sleeper for the calling thread.
    pub(super) fn new() -> Self {
        Self(Waker::from(Arc::new(ThreadWaker(thread::current()))))
    }

    /// Waits until the future is ready, but not beyond `wake_at`.
    pub(super) fn wait(&self, wake_at: Option<Timestamp>, future: impl Future<Output = ()>) {
        let mut future = std::pin::pin!(future);
        while future.as_mut().poll(&mut Context::from_waker(&self.0)).is_pending() {
            match wake_at.map(|at| at.ms_since(clock::now())) {
                None => thread::park(),
                Some(0) => return,
                Some(left_ms) => thread::park_timeout(Duration::from_millis(left_ms)),
            }
        }
    }
}

/// Returns the result of the snapshot if it is available now.
pub(super) fn finished_snapshot(
    snapshot: &mut oneshot::Receiver<SnapshotOutcome>,
) -> Option<SnapshotOutcome> {
    match snapshot.try_recv() {
        Ok(ended) => Some(ended),
        Err(TryRecvError::Closed) => Some(SnapshotOutcome::Failed),
        Err(TryRecvError::Empty) => None,
    }
}

/// Waits for the result of the snapshot. Never returns if no snapshot is being written.
pub(super) async fn snapshot_result(
    snapshot: &mut Option<oneshot::Receiver<SnapshotOutcome>>,
) -> SnapshotOutcome {
    match snapshot {
        Some(receiver) => receiver.await.unwrap_or(SnapshotOutcome::Failed),
        None => std::future::pending().await,
    }
}
