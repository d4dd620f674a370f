//! Receives and sends bodies, within limits on memory and time.

use super::READ_TIMEOUT;
use super::sessions::SessionLease;
use crate::limits::HTTP_BODY_RATE_MIN;
use crate::runtime::clock;
use crate::runtime::memory::unless_stalled;
use crate::runtime::memory::{SHORTAGE, has_small_budget};
use crate::runtime::network::admission::MemoryAccount;
use crate::runtime::tasks::spawn;
use crate::service::ClientSession;
use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use quorate_model::base::limits::RECEIVED_FREE_BYTES;
use quorate_model::request::error::{ErrorTag, RequestError};
use quorate_protocols::limits::MESSAGE_BYTES_MAX;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::reading::print::BodyChunks;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// A long body counts so many times, because JSON has the same data in about half the bytes of XML.
const BODY_WEIGHT: usize = 2;

/// The body of a reply.
pub(super) enum ReplyBody {
    Full(Bytes),
    /// An empty chunk is the end. Without it, the client learns that the body is incomplete.
    Streamed(mpsc::Receiver<Bytes>),
    #[cfg(feature = "gnmi")]
    Grpc(tonic::body::Body),
}

/// The other end of a streamed body.
pub(super) struct BodySender {
    chunks: mpsc::Sender<Bytes>,
    stall_timeout: Duration,
}

/// The reason why the rest of a body cannot be sent.
#[derive(Debug, thiserror::Error)]
#[error("the client has left, or has read nothing for too long")]
pub(super) struct ClientGone;

impl ReplyBody {
    /// Returns a body that a task fills.
    pub(super) fn channel(session: &ClientSession) -> (BodySender, Self) {
        Self::channel_within(session.service().limits().write_stall_timeout)
    }

    /// Returns a body that a task fills. The client may stop reading for `stall_timeout`.
    pub(super) fn channel_within(stall_timeout: Duration) -> (BodySender, Self) {
        let (chunks, receiver) = mpsc::channel(1);
        (BodySender { chunks, stall_timeout }, Self::Streamed(receiver))
    }

    /// Returns the body with these chunks. A long one keeps the session until the client has taken
    /// it.
    pub(super) fn from_chunks(mut chunks: BodyChunks, session: Option<SessionLease>) -> Self {
        if let Some(session) = session {
            if !chunks.is_short() {
                let (sender, body) = Self::channel(&session);
                drop(spawn(sender.send_all(chunks, session)));
                return body;
            }
            session.give_back();
        }

        Self::Full(chunks.next().unwrap_or_default().into())
    }
}

impl BodySender {
    /// Sends a chunk. An empty one ends the body.
    pub(super) async fn send(&self, chunk: Bytes) -> Result<(), ClientGone> {
        let sent = unless_stalled(self.stall_timeout, self.chunks.send(chunk)).await;
        sent.and_then(Result::ok).ok_or(ClientGone)
    }

    /// Sends a whole body, and then gives the session back.
    async fn send_all(self, chunks: BodyChunks, session: SessionLease) -> Result<(), ClientGone> {
        let end_of_body = Vec::new();
        for chunk in chunks.chain([end_of_body]) {
            tokio::select! {
                biased;
                () = session.closed() => return Err(ClientGone),
                sent = self.send(chunk.into()) => sent?,
            }
        }

        session.give_back();
        Ok(())
    }

    /// Waits until the client has left.
    pub(super) async fn closed(&self) {
        self.chunks.closed().await;
    }
}

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let chunk = match self.get_mut() {
            #[cfg(feature = "gnmi")]
            Self::Grpc(body) => {
                return Pin::new(body).poll_frame(context).map_err(io::Error::other);
            }
            Self::Full(bytes) => std::mem::take(bytes),
            Self::Streamed(chunks) => {
                ready!(chunks.poll_recv(context)).ok_or(io::ErrorKind::ConnectionAborted)?
            }
        };

        if chunk.is_empty() {
            return Poll::Ready(None);
        }
        Poll::Ready(Some(Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Full(bytes) => bytes.is_empty(),
            Self::Streamed(_) => false,
            #[cfg(feature = "gnmi")]
            Self::Grpc(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Full(bytes) => {
                bytes.len().try_into().map(SizeHint::with_exact).unwrap_or_default()
            }
            _ => SizeHint::default(),
        }
    }
}

/// Drops the rest of a refused body. Many clients miss a reply that comes while they are sending.
pub(super) async fn discard(body: &mut Incoming) {
    if announced_bytes(body) > MESSAGE_BYTES_MAX {
        return;
    }

    let drain = async { while let Some(Ok(_)) = next_frame(body).await {} };
    // A client that takes longer gets the reply early after all.
    timeout(READ_TIMEOUT / 2, drain).await.unwrap_or_default();
}

/// Returns the bytes that a body counts as in the memory for received messages.
pub(super) fn counted(len: usize) -> usize {
    if len <= RECEIVED_FREE_BYTES { len } else { len.saturating_mul(BODY_WEIGHT) }
}

/// Receives a body that needs no rights.
#[cfg(feature = "gnmi")]
pub(super) async fn receive(
    body: &mut Incoming,
    memory: &mut MemoryAccount,
    bytes_max: usize,
) -> Result<Vec<u8>, HttpError> {
    receive_if(body, memory, bytes_max, async { Ok(()) }).await
}

/// Receives the body of a request, and counts it in `memory`. A long body needs the `permission`
/// first. A short one does not, so that its error can name the node that is denied.
pub(super) async fn receive_if(
    body: &mut Incoming,
    memory: &mut MemoryAccount,
    bytes_max: usize,
    permission: impl Future<Output = Result<(), RequestError>>,
) -> Result<Vec<u8>, HttpError> {
    let mut permission = Some(permission);
    let mut bytes = Vec::new();
    let elapsed = clock::stopwatch();

    while !body.is_end_stream() {
        if bytes.len().saturating_add(announced_bytes(body)) > bytes_max {
            return Err(too_big(bytes_max));
        }

        let next = timeout(frame_timeout(bytes.len(), elapsed()), next_frame(body));
        let received = tokio::select! {
            biased;
            () = memory.wait_until_refused() => return Err(memory_refusal(memory)),
            received = next => received,
        };
        let frame = match received {
            Ok(Some(frame)) => frame.map_err(HttpError::malformed)?,
            Ok(None) => break,
            Err(_) => return Err(HttpError::malformed("it arrives too slowly").with_status(408)),
        };
        bytes.extend_from_slice(&frame.into_data().unwrap_or_default());

        if bytes.len() > RECEIVED_FREE_BYTES
            && let Some(permission) = permission.take()
            && let Err(denial) = Box::pin(permission).await
        {
            // Free the memory first, because the rest of the body can take seconds.
            drop(bytes);
            discard(body).await;
            return Err(denial.into());
        }
        memory.set_usage(counted(bytes.len()), false);
    }

    memory.set_usage(counted(bytes.len()), true);
    Ok(bytes)
}

async fn next_frame(body: &mut Incoming) -> Option<hyper::Result<Frame<Bytes>>> {
    poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await
}

/// Returns the bytes that are still to come by `Content-Length`, or 0 without that field.
fn announced_bytes(body: &Incoming) -> usize {
    body.size_hint().lower().try_into().unwrap_or(usize::MAX)
}

/// Returns how long the next frame may take. The time for the whole body grows with the bytes that
/// have arrived, so a client cannot hold memory by sending a few bytes now and then.
fn frame_timeout(received_bytes: usize, elapsed: Duration) -> Duration {
    let earned_s = u64::try_from(received_bytes / HTTP_BODY_RATE_MIN).unwrap_or_default();
    let allowed = READ_TIMEOUT + Duration::from_secs(earned_s);
    allowed.saturating_sub(elapsed).min(READ_TIMEOUT)
}

fn memory_refusal(memory: &MemoryAccount) -> HttpError {
    match memory.exceeded_limit() {
        Some(limit) => too_big(limit / BODY_WEIGHT),
        None => HttpError::new(ErrorTag::ResourceDenied, SHORTAGE).with_status(503),
    }
}

fn too_big(bytes_max: usize) -> HttpError {
    let size = if bytes_max.is_multiple_of(1 << 20) {
        format!("{} MiB", bytes_max >> 20)
    } else {
        format!("{} KiB", bytes_max >> 10)
    };
    let remedy = if has_small_budget() { ": divide the change, or raise memory-mib" } else { "" };
    HttpError::new(ErrorTag::TooBig, format!("a body can have {size}{remedy}"))
}
