//! Waiting for events.

use super::SnapshotOutcome;
use crate::base::time::Timestamp;
use crate::runtime::clock;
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

/// Sleeps until `wake_at`, or forever if there is no such time.
pub(super) async fn sleep_until(wake_at: Option<Timestamp>) {
    match wake_at {
        Some(at) => tokio::time::sleep(Duration::from_millis(at.ms_since(clock::now()))).await,
        None => std::future::pending().await,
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
