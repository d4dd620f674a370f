//! The messages that wait to be sent on one connection, with a limit in bytes.

use quorate_cluster::raft::EntryPayload;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// The result of adding a message to the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::peer) enum PushResult {
    Queued,
    /// The message was dropped, because the queue is full or the same log entry is already being
    /// sent. The protocol sends the message again.
    Dropped,
}

/// An encoded message with its attachments, which are long log entries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(in crate::peer) struct EncodedMessage {
    pub(in crate::peer) message: Vec<u8>,
    pub(in crate::peer) attachments: Vec<EntryPayload>,
}

/// The queue. Adding a message never waits. Only one task takes messages.
#[derive(Debug)]
pub(in crate::peer) struct SendQueue {
    limit: usize,
    waiting: Mutex<QueuedMessages>,
    notify: Notify,
}

/// Invariant: `bytes` is the sum of the lengths of `messages`.
#[derive(Debug, Default)]
struct QueuedMessages {
    messages: VecDeque<EncodedMessage>,
    bytes: usize,
    /// The attachments of the parcels that were taken last. They are being sent.
    in_flight: Vec<EntryPayload>,
    /// True if the connection has accepted only a part of a message.
    has_partial_write: bool,
}

impl From<Vec<u8>> for EncodedMessage {
    fn from(message: Vec<u8>) -> Self {
        Self { message, attachments: Vec::new() }
    }
}

impl EncodedMessage {
    fn len(&self) -> usize {
        let attachments = self.attachments.iter().map(|payload| payload.len());
        attachments.fold(self.message.len(), usize::saturating_add)
    }
}

impl SendQueue {
    /// Creates an empty queue for `limit` bytes.
    pub(in crate::peer) fn new(limit: usize) -> Self {
        Self { limit, waiting: Mutex::default(), notify: Notify::new() }
    }

    /// Adds a message, unless there are too many bytes. An empty queue accepts every message. The
    /// protocol repeats unanswered messages, so a log entry that already waits or is being sent is
    /// not added again.
    pub(in crate::peer) fn push(&self, encoded: EncodedMessage) -> PushResult {
        let mut waiting = self.waiting();
        let bytes = waiting.bytes.saturating_add(encoded.len());
        let is_full = bytes > self.limit && !waiting.messages.is_empty();
        if is_full || encoded.attachments.iter().any(|payload| waiting.has(payload)) {
            return PushResult::Dropped;
        }
        waiting.bytes = bytes;
        waiting.messages.push_back(encoded);
        drop(waiting);
        self.notify.notify_one();
        PushResult::Queued
    }

    /// Returns whether no message waits.
    pub(in crate::peer) fn is_empty(&self) -> bool {
        self.waiting().messages.is_empty()
    }

    /// Records that a message was written directly, but only in part. The task that takes messages
    /// must write the rest first.
    pub(in crate::peer) fn mark_partial_write(&self) {
        self.waiting().has_partial_write = true;
        self.notify.notify_one();
    }

    /// Waits until there are messages to send, or the rest of one.
    pub(in crate::peer) async fn ready(&self) {
        loop {
            if self.waiting().is_ready() {
                return;
            }
            self.notify.notified().await;
        }
    }

    /// Takes the next messages, up to about `bytes` bytes. The messages that were taken before must
    /// have been sent.
    pub(in crate::peer) fn take(&self, bytes: usize) -> Vec<EncodedMessage> {
        self.waiting().take(bytes)
    }

    fn waiting(&self) -> MutexGuard<'_, QueuedMessages> {
        // No code panics while it holds the lock.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl QueuedMessages {
    fn has(&self, payload: &EntryPayload) -> bool {
        let waiting = self.messages.iter().flat_map(|encoded| &encoded.attachments);
        waiting.chain(&self.in_flight).any(|known| known.ptr_eq(payload))
    }

    fn is_ready(&self) -> bool {
        self.has_partial_write || !self.messages.is_empty()
    }

    fn take(&mut self, bytes: usize) -> Vec<EncodedMessage> {
        self.has_partial_write = false;
        self.in_flight.clear();
        let mut taken: Vec<EncodedMessage> = Vec::new();
        let mut sum: usize = 0;
        while sum < bytes
            && let Some(encoded) = self.messages.pop_front()
        {
            self.bytes = self.bytes.saturating_sub(encoded.len());
            sum = sum.saturating_add(encoded.len().max(1));
            self.in_flight.extend(encoded.attachments.iter().cloned());
            taken.push(encoded);
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::{EncodedMessage, PushResult, SendQueue};
    use quorate_cluster::raft::EntryPayload;

    async fn take(queue: &SendQueue, bytes: usize) -> Vec<Vec<u8>> {
        queue.ready().await;
        queue.take(bytes).into_iter().map(|encoded| encoded.message).collect()
    }

    #[tokio::test]
    async fn messages_are_bounded_by_bytes_and_come_in_order() {
        let queue = SendQueue::new(10);
        for (message, taken) in [
            (vec![1; 4], PushResult::Queued),
            (vec![2; 6], PushResult::Queued),
            (vec![3; 1], PushResult::Dropped),
        ] {
            assert_eq!(queue.push(message.into()), taken);
        }
        assert_eq!(take(&queue, 1).await, [vec![1; 4]]);
        assert_eq!(queue.push(vec![4; 4].into()), PushResult::Queued);
        assert_eq!(take(&queue, 100).await, [vec![2; 6], vec![4; 4]]);
    }

    #[tokio::test]
    async fn an_empty_queue_accepts_a_message_of_any_length() {
        let queue = SendQueue::new(10);
        assert_eq!(queue.push(vec![1; 100].into()), PushResult::Queued);
        assert_eq!(queue.push(vec![2; 1].into()), PushResult::Dropped);
        assert_eq!(take(&queue, 1).await.len(), 1);
        assert_eq!(queue.push(vec![2; 1].into()), PushResult::Queued);
    }

    #[tokio::test]
    async fn attachments_count_and_are_not_added_again_while_they_are_being_sent() {
        let queue = SendQueue::new(10);
        let entry = EntryPayload::from(vec![9; 8]);
        let encoded = || EncodedMessage { message: vec![1], attachments: vec![entry.clone()] };
        assert_eq!(queue.push(encoded()), PushResult::Queued);
        assert_eq!(queue.push(encoded()), PushResult::Dropped, "it waits");
        assert_eq!(queue.push(vec![2; 2].into()), PushResult::Dropped, "no room");
        assert_eq!(take(&queue, 1).await, [vec![1]]);
        assert_eq!(queue.push(encoded()), PushResult::Dropped, "it is being sent");
        assert_eq!(queue.push(vec![3].into()), PushResult::Queued);
        assert_eq!(take(&queue, 1).await, [vec![3]]);
        assert_eq!(queue.push(encoded()), PushResult::Queued, "it was sent");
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
