//! The body of the reply to a call. tonic could only send messages that are in memory whole.

use crate::limits::GNMI_WAITING_MAX;
use crate::runtime::memory::unless_stalled;
use bytes::Bytes;
use hyper::body::{Body, Frame};
use hyper::header::HeaderMap;
use quorate_protocols::limits::UPDATE_CHUNK_BYTES;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

/// The sending half of a [`ResponseBody`].
pub(super) struct ResponseSender {
    chunks: mpsc::Sender<GrpcChunk>,
    /// The status needs no slot in the queue, so that a client which has stalled gets it too.
    status: oneshot::Sender<Status>,
    stall_timeout: Duration,
}

/// The messages of a call, and then its status.
pub(super) struct ResponseBody {
    chunks: mpsc::Receiver<GrpcChunk>,
    status: Option<oneshot::Receiver<Status>>,
}

struct GrpcChunk {
    /// The length of the message that begins with this chunk, if one does.
    message_len: Option<u32>,
    bytes: Bytes,
}

impl ResponseSender {
    /// Returns both ends of a body.
    pub(super) fn channel(stall_timeout: Duration) -> (Self, ResponseBody) {
        let (chunk_sender, chunk_receiver) = mpsc::channel(GNMI_WAITING_MAX);
        let (status_sender, status_receiver) = oneshot::channel();

        let sender = Self { chunks: chunk_sender, status: status_sender, stall_timeout };
        let body = ResponseBody { chunks: chunk_receiver, status: Some(status_receiver) };
        (sender, body)
    }

    /// Sends a chunk. The first one of a message comes with the length of the whole message.
    pub(super) async fn send(
        &self,
        message_len: Option<usize>,
        bytes: Bytes,
    ) -> Result<(), Status> {
        let message_len = message_len
            .map(u32::try_from)
            .transpose()
            .map_err(|_overflow| Status::resource_exhausted("the response is too long"))?;

        // The longer a chunk is, the emptier the queue must be.
        let free = (bytes.len() * GNMI_WAITING_MAX / UPDATE_CHUNK_BYTES).clamp(1, GNMI_WAITING_MAX);
        let permit = match unless_stalled(self.stall_timeout, self.chunks.reserve_many(free)).await
        {
            // The chunk takes only one of the slots.
            Some(Ok(mut permits)) => permits.next(),
            Some(Err(_)) | None => None,
        };
        let Some(permit) = permit else {
            return Err(Status::resource_exhausted("the client has read nothing for too long"));
        };

        permit.send(GrpcChunk { message_len, bytes });
        Ok(())
    }

    /// Waits until the client has left.
    pub(super) async fn closed(&self) {
        self.chunks.closed().await;
    }

    /// Ends the call.
    pub(super) fn finish(self, status: Status) {
        // The client may have left.
        drop(self.status.send(status));
    }
}

impl GrpcChunk {
    fn append_to(self, out: &mut Vec<u8>) {
        if let Some(len) = self.message_len {
            // The flag for compression.
            out.push(0);
            out.extend(len.to_be_bytes());
        }
        out.extend_from_slice(&self.bytes);
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut out = Vec::new();
        while out.is_empty()
            && let Some(chunk) = ready!(self.chunks.poll_recv(context))
        {
            chunk.append_to(&mut out);
        }

        // Short messages share a write.
        while out.len() < UPDATE_CHUNK_BYTES
            && let Ok(chunk) = self.chunks.try_recv()
        {
            chunk.append_to(&mut out);
        }
        if !out.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(out.into()))));
        }

        // `finish` sends the status before it closes the queue, so there is no need to wait.
        let Some(mut status) = self.status.take() else { return Poll::Ready(None) };
        let status = status
            .try_recv()
            .unwrap_or_else(|_| Status::unknown("the call has ended without a result"));

        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers)?;
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }
}
