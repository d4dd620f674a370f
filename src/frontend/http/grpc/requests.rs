//! The messages that the client of a call sends.

use super::GnmiCall;
use crate::base::limits::HTTP_PATIENCE_S;
use crate::frontend::http::exchange::header;
use bytes::{Buf, Bytes};
use hyper::body::Incoming;
use hyper::http::request::Parts;
use std::time::Duration;
use tokio::time::timeout;
use tonic::codec::{CompressionEncoding, DecodeBuf, Decoder};
use tonic::{Status, Streaming};

/// Returns the compression that the messages of a call may have.
pub(super) fn compression(head: &Parts) -> Result<Option<CompressionEncoding>, Status> {
    match header(head, "grpc-encoding").as_deref() {
        None | Some("identity") => Ok(None),
        Some(_) => Err(Status::unimplemented("this compression is not supported")),
    }
}

/// Returns the messages in the body of a Subscribe.
pub(super) fn stream(
    body: Incoming,
    compression: Option<CompressionEncoding>,
    bytes_max: usize,
) -> Streaming<Bytes> {
    Streaming::new_request(AsBytes, body, compression, Some(bytes_max))
}

/// Waits for the first message of a stream.
pub(super) async fn first(requests: &mut Streaming<Bytes>) -> Result<Bytes, Status> {
    let first = timeout(Duration::from_secs(HTTP_PATIENCE_S), requests.message()).await;
    first.unwrap_or(Ok(None))?.ok_or_else(missing)
}

fn missing() -> Status {
    Status::invalid_argument("the request is missing")
}

impl GnmiCall {
    /// Returns the message in the body of a unary call. tonic would copy it.
    pub(super) fn only_message(&self, mut body: Bytes) -> Result<Bytes, Status> {
        let flag = body.try_get_u8().map_err(|_empty| missing())?;
        let len = body.try_get_u32().ok().and_then(|len| usize::try_from(len).ok());
        if len != Some(body.len()) {
            return Err(Status::internal("the body must be one whole message"));
        }

        match flag {
            0 => Ok(body),
            _ => Err(Status::internal("the flag of the message does not fit grpc-encoding")),
        }
    }
}

struct AsBytes;

impl Decoder for AsBytes {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}
