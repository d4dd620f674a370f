//! The sending half of a connection.
//!
//! If no other message waits, the agent's thread writes a message itself. This avoids waking
//! another thread for each message of a commit, twice in a round trip.

use super::frame;
use super::queue::{Parcel, Pushed, SendQueue};
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use tokio::io::AsyncWrite;
use tokio::sync::{Mutex, MutexGuard};

/// The length up to which messages are copied into the write buffer. A longer one is written
/// without a copy.
pub(super) const COPY_BYTES_MAX: usize = 16 << 10;

/// The sending side of one connection.
#[derive(Debug)]
pub(super) struct LaneSender {
    pub(super) queue: SendQueue,
    pub(super) outlet: Outlet,
}

/// The sending half of any connection.
pub(super) type BoxedWriter = Box<dyn AsyncWrite + Send + Unpin>;

/// The place to which messages are written while the connection is open.
#[derive(Default)]
pub(super) struct Outlet(Mutex<Option<OpenOutlet>>);

/// An open connection.
pub(super) struct OpenOutlet {
    pub(super) writer: BoxedWriter,
    /// Bytes that must be written before all others.
    pub(super) rest: Vec<u8>,
}

impl LaneSender {
    pub(super) fn new(limit: usize) -> Self {
        Self { queue: SendQueue::new(limit), outlet: Outlet::default() }
    }

    /// Sends messages immediately if possible, short ones in one write. Otherwise, adds them to the
    /// queue.
    pub(super) fn send(&self, parcels: Vec<Parcel>) {
        let bytes: usize = parcels.iter().map(|parcel| parcel.message.len()).sum();
        let is_short =
            bytes <= COPY_BYTES_MAX && parcels.iter().all(|it| it.attachments.is_empty());
        let messages = parcels.iter().map(|parcel| &*parcel.message);
        if parcels.is_empty() || is_short && self.outlet.write_now(&self.queue, messages) {
            return;
        }
        for parcel in parcels {
            if self.queue.push(parcel) == Pushed::Dropped {
                tracing::debug!("dropped a message, the queue is full or has the same log entry");
            }
        }
    }
}

impl Outlet {
    /// Sets the writer of a connection that was opened.
    pub(super) async fn open(&self, writer: BoxedWriter) {
        *self.0.lock().await = Some(OpenOutlet { writer, rest: Vec::new() });
    }

    /// Ends the use of the connection, and returns its writer.
    pub(super) async fn close(&self) -> Option<BoxedWriter> {
        self.0.lock().await.take().map(|open| open.writer)
    }

    /// Locks the connection for the task that writes the queued messages.
    pub(super) async fn lock(&self) -> MutexGuard<'_, Option<OpenOutlet>> {
        self.0.lock().await
    }

    /// Writes messages immediately if no other one waits before them. Never waits. Returns whether
    /// they were accepted. If the connection accepts only a part of them, the task that empties
    /// `queue` writes the rest. That task also handles all errors.
    pub(super) fn write_now<'a>(
        &self,
        queue: &SendQueue,
        messages: impl IntoIterator<Item = &'a [u8]>,
    ) -> bool {
        let Ok(mut open) = self.0.try_lock() else { return false };
        let Some(OpenOutlet { writer, rest }) = open.as_mut() else { return false };
        if !rest.is_empty() || !queue.is_empty() {
            return false;
        }
        for message in messages {
            rest.extend_from_slice(&frame::header(message));
            rest.extend_from_slice(message);
        }
        if !write(writer, rest) {
            queue.begun();
        }
        true
    }
}

/// Writes as much of `rest` as the connection accepts now. Returns whether everything was written
/// and flushed.
fn write(writer: &mut BoxedWriter, rest: &mut Vec<u8>) -> bool {
    // No waker is needed, because the task that waits for the connection polls again with its own.
    let mut context = Context::from_waker(Waker::noop());
    let mut written = 0;
    while let Some(bytes) = rest.get(written..).filter(|bytes| !bytes.is_empty()) {
        match Pin::new(&mut *writer).poll_write(&mut context, bytes) {
            Poll::Ready(Ok(count)) if count > 0 => written += count,
            Poll::Ready(Ok(_) | Err(_)) | Poll::Pending => break,
        }
    }
    rest.drain(..written);
    rest.is_empty() && matches!(Pin::new(writer).poll_flush(&mut context), Poll::Ready(Ok(())))
}

impl fmt::Debug for Outlet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Outlet").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::{OpenOutlet, Outlet, SendQueue};
    use crate::peer::frame;
    use crate::peer::queue::Pushed;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn the_task_writes_what_the_connection_does_not_accept_immediately() {
        let (outlet, queue) = (Outlet::default(), SendQueue::new(1 << 20));
        let message = vec![7; 100];
        assert!(!outlet.write_now(&queue, [&*message]), "there is no connection");
        let (near, mut far) = tokio::io::duplex(64);
        outlet.open(Box::new(near)).await;
        assert!(outlet.write_now(&queue, [&*message]));
        assert!(!outlet.write_now(&queue, [&*message]), "the first message is not complete yet");
        queue.ready().await;
        let rest = {
            let mut open = outlet.lock().await;
            let OpenOutlet { writer, rest } = open.as_mut().unwrap();
            let (count, rest) = (rest.len(), std::mem::take(rest));
            let writes = async { writer.write_all(&rest).await.unwrap() };
            let mut bytes = vec![0; frame::header(&message).len() + message.len()];
            let reads = async { far.read_exact(&mut bytes).await.unwrap() };
            tokio::join!(writes, reads);
            assert!(bytes.ends_with(&message));
            count
        };
        assert!(rest > 0);
        assert_eq!(queue.push(vec![1].into()), Pushed::Taken);
        assert!(!outlet.write_now(&queue, [&*message]), "another message waits before it");
        assert_eq!(queue.take(10).len(), 1);
        assert!(outlet.write_now(&queue, [&[1, 2, 3][..]]));
        assert!(outlet.close().await.is_some());
        assert!(!outlet.write_now(&queue, [&*message]));
    }
}
