//! The messages that wait to be sent on one connection, with a limit in bytes.

use quorate_cluster::raft::EntryPayload;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// The result of adding a message to the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pushed {
    Taken,
    /// The message was dropped, because the queue is full or the same log entry is already being
    /// sent. The protocol sends the message again.
    Dropped,
}

/// An encoded message with its attachments, which are long log entries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Parcel {
    pub(super) message: Vec<u8>,
    pub(super) attachments: Vec<EntryPayload>,
}

/// The queue. Adding a message never waits. Only one task takes messages.
#[derive(Debug)]
pub(super) struct SendQueue {
    limit: usize,
    waiting: Mutex<QueuedMessages>,
    more: Notify,
}

/// Invariant: `bytes` is the sum of the lengths of `parcels`.
#[derive(Debug, Default)]
struct QueuedMessages {
    parcels: VecDeque<Parcel>,
    bytes: usize,
    /// The attachments of the parcels that were taken last. They are being sent.
    under_way: Vec<EntryPayload>,
    /// True if the connection has accepted only a part of a message.
    is_begun: bool,
}

impl From<Vec<u8>> for Parcel {
    fn from(message: Vec<u8>) -> Self {
        Self { message, attachments: Vec::new() }
    }
}

impl Parcel {
    fn len(&self) -> usize {
        let attachments = self.attachments.iter().map(|payload| payload.len());
        attachments.fold(self.message.len(), usize::saturating_add)
    }
}

impl SendQueue {
    /// Creates an empty queue for `limit` bytes.
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, waiting: Mutex::default(), more: Notify::new() }
    }

    /// Adds a message, unless there are too many bytes. An empty queue accepts every message. The
    /// protocol repeats unanswered messages, so a log entry that already waits or is being sent is
    /// not added again.
    pub(super) fn push(&self, parcel: Parcel) -> Pushed {
        let mut waiting = self.waiting();
        let bytes = waiting.bytes.saturating_add(parcel.len());
        let is_full = bytes > self.limit && !waiting.parcels.is_empty();
        if is_full || parcel.attachments.iter().any(|payload| waiting.has(payload)) {
            return Pushed::Dropped;
        }
        waiting.bytes = bytes;
        waiting.parcels.push_back(parcel);
        drop(waiting);
        self.more.notify_one();
        Pushed::Taken
    }

    /// Returns whether no message waits.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting().parcels.is_empty()
    }

    /// Records that a message was written directly, but only in part. The task that takes messages
    /// must write the rest first.
    pub(super) fn begun(&self) {
        self.waiting().is_begun = true;
        self.more.notify_one();
    }

    /// Waits until there are messages to send, or the rest of one.
    pub(super) async fn ready(&self) {
        loop {
            if self.waiting().is_ready() {
                return;
            }
            self.more.notified().await;
        }
    }

    /// Takes the next messages, up to about `bytes` bytes. The messages that were taken before must
    /// have been sent.
    pub(super) fn take(&self, bytes: usize) -> Vec<Parcel> {
        self.waiting().take(bytes)
    }

    fn waiting(&self) -> MutexGuard<'_, QueuedMessages> {
        // No code panics while it holds the lock.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl QueuedMessages {
    fn has(&self, payload: &EntryPayload) -> bool {
        let waiting = self.parcels.iter().flat_map(|parcel| &parcel.attachments);
        waiting.chain(&self.under_way).any(|known| known.ptr_eq(payload))
    }

    fn is_ready(&self) -> bool {
        self.is_begun || !self.parcels.is_empty()
    }

    fn take(&mut self, bytes: usize) -> Vec<Parcel> {
        self.is_begun = false;
        self.under_way.clear();
        let mut taken: Vec<Parcel> = Vec::new();
        let mut sum: usize = 0;
        while sum < bytes
            && let Some(parcel) = self.parcels.pop_front()
        {
            self.bytes = self.bytes.saturating_sub(parcel.len());
            sum = sum.saturating_add(parcel.len().max(1));
            self.under_way.extend(parcel.attachments.iter().cloned());
            taken.push(parcel);
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::{Parcel, Pushed, SendQueue};
    use quorate_cluster::raft::EntryPayload;

    async fn take(queue: &SendQueue, bytes: usize) -> Vec<Vec<u8>> {
        queue.ready().await;
        queue.take(bytes).into_iter().map(|parcel| parcel.message).collect()
    }

    #[tokio::test]
    async fn messages_are_bounded_by_bytes_and_come_in_order() {
        let queue = SendQueue::new(10);
        for (message, taken) in [
            (vec![1; 4], Pushed::Taken),
            (vec![2; 6], Pushed::Taken),
            (vec![3; 1], Pushed::Dropped),
        ] {
            assert_eq!(queue.push(message.into()), taken);
        }
        assert_eq!(take(&queue, 1).await, [vec![1; 4]]);
        assert_eq!(queue.push(vec![4; 4].into()), Pushed::Taken);
        assert_eq!(take(&queue, 100).await, [vec![2; 6], vec![4; 4]]);
    }

    #[tokio::test]
    async fn an_empty_queue_accepts_a_message_of_any_length() {
        let queue = SendQueue::new(10);
        assert_eq!(queue.push(vec![1; 100].into()), Pushed::Taken);
        assert_eq!(queue.push(vec![2; 1].into()), Pushed::Dropped);
        assert_eq!(take(&queue, 1).await.len(), 1);
        assert_eq!(queue.push(vec![2; 1].into()), Pushed::Taken);
    }

    #[tokio::test]
    async fn attachments_count_and_are_not_added_again_while_they_are_being_sent() {
        let queue = SendQueue::new(10);
        let entry = EntryPayload::from(vec![9; 8]);
        let parcel = || Parcel { message: vec![1], attachments: vec![entry.clone()] };
        assert_eq!(queue.push(parcel()), Pushed::Taken);
        assert_eq!(queue.push(parcel()), Pushed::Dropped, "it waits");
        assert_eq!(queue.push(vec![2; 2].into()), Pushed::Dropped, "no room");
        assert_eq!(take(&queue, 1).await, [vec![1]]);
        assert_eq!(queue.push(parcel()), Pushed::Dropped, "it is being sent");
        assert_eq!(queue.push(vec![3].into()), Pushed::Taken);
        assert_eq!(take(&queue, 1).await, [vec![3]]);
        assert_eq!(queue.push(parcel()), Pushed::Taken, "it was sent");
    }

    #[tokio::test]
    async fn a_new_message_wakes_the_waiting_task() {
        let queue = std::sync::Arc::new(SendQueue::new(10));
        let taker = std::sync::Arc::clone(&queue);
        let taken = tokio::spawn(async move { take(&taker, 10).await });
        tokio::task::yield_now().await;
        queue.push(vec![7].into());
        assert_eq!(taken.await.unwrap(), [vec![7]]);
    }
}
