//! Receives and sends bodies, within limits on memory and time.

use super::sessions::SessionLease;
use crate::base::limits::{
    HTTP_BODY_RATE_MIN, HTTP_PATIENCE_S, MESSAGE_BYTES_MAX, RECEIVED_FREE_BYTES,
};
use crate::management::error::{ErrorTag, RequestError};
use crate::restconf::fault::HttpFault;
use crate::restconf::print::BodyPieces;
use crate::runtime::admission::MemoryAccount;
use crate::runtime::clock;
use crate::service::ClientSession;
use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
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
    Whole(Bytes),
    /// An empty piece is the end. Without it, the client learns that the body is incomplete.
    Streamed(mpsc::Receiver<Bytes>),
    #[cfg(feature = "gnmi")]
    Grpc(tonic::body::Body),
}

/// The other end of a streamed body.
pub(super) struct BodySender {
    pieces: mpsc::Sender<Bytes>,
    patience: Duration,
}

impl ReplyBody {
    /// Returns a body that a task fills.
    pub(super) fn channel(session: &ClientSession) -> (BodySender, Self) {
        let (pieces, receiver) = mpsc::channel(1);
        (
            BodySender { pieces, patience: session.service().limits().write_stall_timeout },
            Self::Streamed(receiver),
        )
    }

    /// Returns the body with these pieces. A long one keeps the session until the client has taken it.
    pub(super) fn of(mut pieces: BodyPieces, session: Option<SessionLease>) -> Self {
        match session {
            Some(session) if !pieces.is_short() => {
                let (sender, body) = Self::channel(&session);
                tokio::spawn(async move {
                    for piece in pieces.chain([Vec::new()]) {
                        tokio::select! {
                            biased;
                            () = session.closed() => return None,
                            sent = sender.send(piece.into()) => sent?,
                        }
                    }
                    session.give_back();
                    Some(())
                });
                body
            }
            _ => {
                session.into_iter().for_each(SessionLease::give_back);
                Self::Whole(pieces.next().unwrap_or_default().into())
            }
        }
    }
}

impl BodySender {
    /// Returns `None` if the client has left, or reads nothing for too long.
    pub(super) async fn send(&self, piece: Bytes) -> Option<()> {
        self.pieces.send_timeout(piece, self.patience).await.ok()
    }

    /// Waits until the client has left.
    pub(super) async fn closed(&self) {
        self.pieces.closed().await;
    }
}

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let piece = match self.get_mut() {
            #[cfg(feature = "gnmi")]
            Self::Grpc(body) => {
                return Pin::new(body).poll_frame(context).map_err(io::Error::other);
            }
            Self::Whole(bytes) => std::mem::take(bytes),
            Self::Streamed(pieces) => {
                ready!(pieces.poll_recv(context)).ok_or(io::ErrorKind::ConnectionAborted)?
            }
        };
        Poll::Ready((!piece.is_empty()).then(|| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(bytes) => bytes.is_empty(),
            Self::Streamed(_) => false,
            #[cfg(feature = "gnmi")]
            Self::Grpc(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => {
                bytes.len().try_into().map(SizeHint::with_exact).unwrap_or_default()
            }
            _ => SizeHint::default(),
        }
    }
}

/// Drops the rest of a refused body. Many clients miss a reply that comes while they are sending.
pub(super) async fn discard(body: &mut Incoming) {
    if usize::try_from(body.size_hint().lower()).is_ok_and(|it| it <= MESSAGE_BYTES_MAX) {
        let rest = async {
            while let Some(Ok(_)) = poll_fn(|it| Pin::new(&mut *body).poll_frame(it)).await {}
        };
        timeout(Duration::from_secs(HTTP_PATIENCE_S) / 2, rest).await.unwrap_or_default();
    }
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
) -> Result<Vec<u8>, HttpFault> {
    receive_if(body, memory, bytes_max, async { Ok(()) }).await
}

/// Receives the body of a request, and counts it in `memory`. A long body needs the `permission`
/// first. A short one does not, so that its error can name the node that is denied.
pub(super) async fn receive_if(
    body: &mut Incoming,
    memory: &mut MemoryAccount,
    bytes_max: usize,
    permission: impl Future<Output = Result<(), RequestError>>,
) -> Result<Vec<u8>, HttpFault> {
    let mut permission = Some(permission);
    let (mut bytes, took, patience) =
        (Vec::new(), clock::stopwatch(), Duration::from_secs(HTTP_PATIENCE_S));
    let too_big = |limit: usize| {
        let size = if limit.is_multiple_of(1 << 20) {
            format!("{} MiB", limit >> 20)
        } else {
            format!("{} KiB", limit >> 10)
        };
        HttpFault::new(ErrorTag::TooBig, format!("a body can have {size}"))
    };
    while !body.is_end_stream() {
        if bytes.len().saturating_add(body.size_hint().lower().try_into().unwrap_or(usize::MAX))
            > bytes_max
        {
            return Err(too_big(bytes_max));
        }
        let earned =
            Duration::from_secs((bytes.len() / HTTP_BODY_RATE_MIN).try_into().unwrap_or_default());
        let next = timeout(
            patience.min((patience + earned).saturating_sub(took())),
            poll_fn(|it| Pin::new(&mut *body).poll_frame(it)),
        );
        let frame = tokio::select! {
            biased;
            () = memory.refused() => {
                let busy = || HttpFault::new(ErrorTag::ResourceDenied, "too many long requests are arriving").with_status(503);
                return Err(memory.exceeded_limit().map_or_else(busy, |limit| too_big(limit / BODY_WEIGHT)));
            }
            frame = next => frame.map_err(|_elapsed| HttpFault::malformed("it arrives too slowly").with_status(408))?,
        };
        let Some(frame) = frame.transpose().map_err(HttpFault::malformed)? else { break };
        bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
        if let Some(permission) = permission.take_if(|_| bytes.len() > RECEIVED_FREE_BYTES)
            && let Err(denial) = Box::pin(permission).await
        {
            drop(bytes);
            discard(body).await;
            return Err(denial.into());
        }
        memory.hold(counted(bytes.len()), false);
    }
    memory.hold(counted(bytes.len()), true);
    Ok(bytes)
}
