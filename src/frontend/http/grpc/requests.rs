//! The messages that the client of a call sends.

use super::{GnmiCall, Method};
use crate::frontend::http::READ_TIMEOUT;
use crate::frontend::http::body::{counted, receive, receive_if};
use crate::frontend::http::exchange::header;
use crate::limits::{GNMI_REQUEST_BYTES_MAX, GNMI_SET_BYTES_MAX, GNMI_UNPACKED_STEP_BYTES};
use bytes::{Buf, Bytes};
use flate2::bufread::MultiGzDecoder;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use quorate_model::base::limits::RECEIVED_FREE_BYTES;
use quorate_model::yang::path::InstancePath;
use quorate_protocols::gnmi::status::status_of;
use std::io::Read;
use tokio::time::timeout;
use tonic::codec::{CompressionEncoding, DecodeBuf, Decoder};
use tonic::{Status, Streaming};

/// Returns the compression that the messages of a call may have.
pub(super) fn compression(head: &Parts) -> Result<Option<CompressionEncoding>, Status> {
    match header(head, "grpc-encoding").as_deref() {
        None | Some("identity") => Ok(None),
        Some("gzip") => Ok(Some(CompressionEncoding::Gzip)),
        Some(_) => Err(Status::unimplemented("the only supported compression is gzip")),
    }
}

/// Returns the messages in the body of a Subscribe.
pub(super) fn stream(body: Incoming, compression: Option<CompressionEncoding>) -> Streaming<Bytes> {
    Streaming::new_request(AsBytes, body, compression, Some(GNMI_REQUEST_BYTES_MAX))
}

/// Waits for the first message of a stream.
pub(super) async fn first(requests: &mut Streaming<Bytes>) -> Result<Bytes, Status> {
    match timeout(READ_TIMEOUT, requests.message()).await {
        Ok(received) => received?.ok_or_else(missing),
        Err(_) => Err(missing()),
    }
}

fn missing() -> Status {
    Status::invalid_argument("the request is missing")
}

impl GnmiCall {
    /// Returns the message in the body of a unary call. tonic would copy it.
    pub(super) async fn only_message(
        &mut self,
        method: Method,
        mut body: Incoming,
        compression: Option<CompressionEncoding>,
    ) -> Result<Bytes, Status> {
        let root = InstancePath::default();
        let received = if method == Method::Set {
            let permission = self.session.may_send_edit(&root);
            receive_if(&mut body, &mut self.memory, method.bytes_max(), permission).await
        } else {
            receive(&mut body, &mut self.memory, method.bytes_max()).await
        };
        let mut body = match received {
            Ok(bytes) => Bytes::from(bytes),
            Err(error) => return Err(status_of(self.session.schema(), &error.errors)),
        };

        // A message of gRPC begins with a flag for compression, and with its length.
        let flag = body.try_get_u8().map_err(|_empty| missing())?;
        let len = body.try_get_u32().ok().and_then(|len| usize::try_from(len).ok());
        if len != Some(body.len()) {
            return Err(Status::internal("the body must be one whole message"));
        }

        match flag {
            0 => Ok(body),
            1 if compression.is_some() => self.unpacked(method, body).await,
            _ => Err(Status::internal("the flag of the message does not fit grpc-encoding")),
        }
    }

    /// Unpacks a message in steps, with the limits and the rights that it would need without gzip.
    async fn unpacked(&mut self, method: Method, packed: Bytes) -> Result<Bytes, Status> {
        let packed_len = packed.len();
        let mut unpacker = Unpacker::new(packed);
        let mut needs_right = method == Method::Set;

        loop {
            let step = move || unpacker.step();
            unpacker = tokio::select! {
                biased;
                () = self.memory.wait_until_refused() => {
                    let message = "the unpacked request does not fit into the memory for messages";
                    return Err(Status::resource_exhausted(message));
                }
                stepped = self.session.parse(step, self.memory.reservation()) => stepped?,
            };

            let len = unpacker.message.len();
            if unpacker.is_done {
                self.memory.set_usage(counted(len), true);
                return Ok(unpacker.message.into());
            }

            if len > method.bytes_max() {
                let mib = method.bytes_max() >> 20;
                let message = format!("an unpacked request can have {mib} MiB");
                return Err(Status::resource_exhausted(message));
            }
            if needs_right && len > RECEIVED_FREE_BYTES {
                let root = InstancePath::default();
                self.session.may_send_edit(&root).await.map_err(|error| self.status(error))?;
                needs_right = false;
            }
            self.memory.set_usage(packed_len + counted(len), false);
        }
    }
}

/// A message that is partly unpacked. It moves to another thread and back for each step.
struct Unpacker {
    message: Vec<u8>,
    decoder: Box<MultiGzDecoder<bytes::buf::Reader<Bytes>>>,
    is_done: bool,
}

impl Unpacker {
    fn new(packed: Bytes) -> Self {
        let decoder = Box::new(MultiGzDecoder::new(packed.reader()));
        Self { message: Vec::new(), decoder, is_done: false }
    }

    fn step(mut self) -> Result<Self, Status> {
        let count = self
            .decoder
            .by_ref()
            .take(GNMI_UNPACKED_STEP_BYTES)
            .read_to_end(&mut self.message)
            .map_err(|error| Status::internal(format!("cannot unpack the request: {error}")))?;
        self.is_done = count == 0;
        Ok(self)
    }
}

impl Method {
    fn bytes_max(self) -> usize {
        if self == Self::Set { GNMI_SET_BYTES_MAX } else { GNMI_REQUEST_BYTES_MAX }
    }
}

/// A decoder that leaves each message as bytes.
struct AsBytes;

impl Decoder for AsBytes {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}
