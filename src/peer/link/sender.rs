//! The sending half of a connection.
//!
//! If no other message waits, the agent's thread writes a message itself. This avoids waking
//! another thread for each message of a commit, twice in a round trip.

use super::send_queue::{EncodedMessage, PushResult, SendQueue};
use crate::peer::frame;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use tokio::io::AsyncWrite;
use tokio::sync::{Mutex, MutexGuard};

/// The length up to which messages are copied into the write buffer. A longer one is written
/// without a copy.
pub(in crate::peer) const COPY_BYTES_MAX: usize = 16 << 10;

/// The sending side of one connection.
#[derive(Debug)]
pub(in crate::peer) struct LaneSender {
    pub(in crate::peer) queue: SendQueue,
    pub(in crate::peer) writer_slot: WriterSlot,
}

/// The sending half of any connection.
pub(in crate::peer) type BoxedWriter = Box<dyn AsyncWrite + Send + Unpin>;

/// Holds the writer of a connection while the connection is open.
#[derive(Default)]
pub(in crate::peer) struct WriterSlot(Mutex<Option<OpenWriter>>);

/// An open connection.
pub(in crate::peer) struct OpenWriter {
    pub(in crate::peer) writer: BoxedWriter,
    /// Bytes that must be written before all others.
    pub(in crate::peer) pending: Vec<u8>,
}

impl LaneSender {
    pub(in crate::peer) fn new(limit: usize) -> Self {
        Self { queue: SendQueue::new(limit), writer_slot: WriterSlot::default() }
    }

    /// Sends messages immediately if possible, short ones in one write. Otherwise, adds them to the
    /// queue.
    pub(in crate::peer) fn send(&self, batch: Vec<EncodedMessage>) {
        let bytes: usize = batch.iter().map(|encoded| encoded.message.len()).sum();
        let is_short = bytes <= COPY_BYTES_MAX && batch.iter().all(|it| it.attachments.is_empty());
        let messages = batch.iter().map(|encoded| &*encoded.message);
        if batch.is_empty() || is_short && self.writer_slot.try_write(&self.queue, messages) {
            return;
        }
        for encoded in batch {
            if self.queue.push(encoded) == PushResult::Dropped {
                tracing::debug!("dropped a message, the queue is full or has the same log entry");
            }
        }
    }
}

impl WriterSlot {
    /// Sets the writer of a connection that was opened.
    pub(in crate::peer) async fn open(&self, writer: BoxedWriter) {
        *self.0.lock().await = Some(OpenWriter { writer, pending: Vec::new() });
    }

    /// Ends the use of the connection, and returns its writer.
    pub(in crate::peer) async fn close(&self) -> Option<BoxedWriter> {
        self.0.lock().await.take().map(|open| open.writer)
    }

    /// Locks the connection for the task that writes the queued messages.
    pub(in crate::peer) async fn lock(&self) -> MutexGuard<'_, Option<OpenWriter>> {
        self.0.lock().await
    }

    /// Writes messages immediately if no other one waits before them. Never waits. Returns whether
    /// they were accepted. If the connection accepts only a part of them, the task that empties
    /// `queue` writes the rest. That task also handles all errors.
    pub(in crate::peer) fn try_write<'a>(
        &self,
        queue: &SendQueue,
        messages: impl IntoIterator<Item = &'a [u8]>,
    ) -> bool {
        let Ok(mut open) = self.0.try_lock() else { return false };
        let Some(OpenWriter { writer, pending }) = open.as_mut() else { return false };
        if !pending.is_empty() || !queue.is_empty() {
            return false;
        }
        for message in messages {
            pending.extend_from_slice(&frame::header(message));
            pending.extend_from_slice(message);
        }
        if !write_pending(writer, pending) {
            queue.mark_partial_write();
        }
        true
    }
}

/// Writes as much of `pending` as the connection accepts now. Returns whether everything was written
/// and flushed.
fn write_pending(writer: &mut BoxedWriter, pending: &mut Vec<u8>) -> bool {
    // No waker is needed, because the task that waits for the connection polls again with its own.
    let mut context = Context::from_waker(Waker::noop());
    let mut written = 0;
    while let Some(bytes) = pending.get(written..).filter(|bytes| !bytes.is_empty()) {
        match Pin::new(&mut *writer).poll_write(&mut context, bytes) {
            Poll::Ready(Ok(count)) if count > 0 => written += count,
            Poll::Ready(Ok(_) | Err(_)) | Poll::Pending => break,
        }
    }
    pending.drain(..written);
    pending.is_empty() && matches!(Pin::new(writer).poll_flush(&mut context), Poll::Ready(Ok(())))
}

impl fmt::Debug for WriterSlot {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Outlet").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::{OpenWriter, SendQueue, WriterSlot};
    use crate::peer::frame;
    use crate::peer::link::send_queue::PushResult;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn the_task_writes_what_the_connection_does_not_accept_immediately() {
        let (writer_slot, queue) = (WriterSlot::default(), SendQueue::new(1 << 20));
        let message = vec![7; 100];
        assert!(!writer_slot.try_write(&queue, [&*message]), "there is no connection");
        let (near, mut far) = tokio::io::duplex(64);
        writer_slot.open(Box::new(near)).await;
        assert!(writer_slot.try_write(&queue, [&*message]));
        assert!(
            !writer_slot.try_write(&queue, [&*message]),
            "the first message is not complete yet"
        );
        queue.ready().await;
        let pending = {
            let mut open = writer_slot.lock().await;
            let OpenWriter { writer, pending } = open.as_mut().unwrap();
            let (count, pending) = (pending.len(), std::mem::take(pending));
            let writes = async { writer.write_all(&pending).await.unwrap() };
            let mut bytes = vec![0; frame::header(&message).len() + message.len()];
            let reads = async { far.read_exact(&mut bytes).await.unwrap() };
            tokio::join!(writes, reads);
            assert!(bytes.ends_with(&message));
            count
        };
        assert!(pending > 0);
        assert_eq!(queue.push(vec![1].into()), PushResult::Queued);
        assert!(!writer_slot.try_write(&queue, [&*message]), "another message waits before it");
        assert_eq!(queue.take(10).len(), 1);
        assert!(writer_slot.try_write(&queue, [&[1, 2, 3][..]]));
        assert!(writer_slot.close().await.is_some());
        assert!(!writer_slot.try_write(&queue, [&*message]));
    }
}
