//! The messages of a Set, with paths and values that stay encoded until they are used. Decoded, they
//! take many times their bytes.

use super::gnmi_ext::Extension;
use super::proto::Path;
use super::proto::update_result::Operation;
use super::status::decoded;
use crate::limits::PATCH_EDITS_MAX;
use bytes::Bytes;
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use quorate_model::base::limits::DEPTH_MAX;
use tonic::Status;

/// A `SetRequest`.
#[derive(Message)]
pub(super) struct EncodedSet {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub(super) prefix: Option<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    delete: Vec<Bytes>,
    #[prost(message, repeated, tag = "3")]
    replace: Vec<EncodedUpdate>,
    #[prost(message, repeated, tag = "4")]
    update: Vec<EncodedUpdate>,
    #[prost(message, repeated, tag = "5")]
    pub(super) extension: Vec<Extension>,
    #[prost(bytes = "bytes", repeated, tag = "6")]
    union_replace: Vec<Bytes>,
}

/// One operation of a `SetRequest`.
pub(super) struct EncodedOperation<'a> {
    pub(super) kind: Operation,
    /// A `Path`.
    pub(super) path: &'a Bytes,
    /// A `TypedValue`. It is empty for a delete.
    pub(super) value: Bytes,
}

/// An `Update`.
#[derive(Message)]
struct EncodedUpdate {
    #[prost(bytes = "bytes", tag = "1")]
    path: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    val: Bytes,
}

/// A `SetResponse`.
#[derive(Message)]
struct EncodedResponse {
    #[prost(bytes = "bytes", optional, tag = "1")]
    prefix: Option<Bytes>,
    #[prost(message, repeated, tag = "2")]
    response: Vec<EncodedResult>,
    #[prost(message, optional, tag = "3")]
    message: Option<EncodedWarning>,
    #[prost(int64, tag = "4")]
    timestamp: i64,
}

/// An `Error` with the code OK. The field is deprecated, but it is the only text that clients print.
#[derive(Message)]
struct EncodedWarning {
    #[prost(string, tag = "2")]
    message: String,
}

/// An `UpdateResult`.
#[derive(Message)]
struct EncodedResult {
    #[prost(bytes = "bytes", optional, tag = "2")]
    path: Option<Bytes>,
    #[prost(int32, tag = "4")]
    op: i32,
}

impl EncodedSet {
    /// Finds the parts of a request. They share its bytes.
    pub(super) fn parse(bytes: Bytes) -> Result<Self, Status> {
        // The count comes first, because each decoded field takes memory, even an empty one.
        if count_fields(&bytes) > PATCH_EDITS_MAX {
            return Err(Status::resource_exhausted(format!(
                "a Set has at most {PATCH_EDITS_MAX} operations: put more into each value"
            )));
        }

        let request =
            Self::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))?;
        if !request.union_replace.is_empty() {
            return Err(Status::unimplemented("there is no union_replace: use replace"));
        }
        Ok(request)
    }

    /// Returns the number of operations.
    pub(super) fn len(&self) -> usize {
        self.delete.len() + self.replace.len() + self.update.len()
    }

    /// Returns the operations in the order in which they take effect (3.4.3).
    pub(super) fn operations(&self) -> impl Iterator<Item = EncodedOperation<'_>> {
        let deletes = self.delete.iter().map(|path| EncodedOperation {
            kind: Operation::Delete,
            path,
            value: Bytes::new(),
        });
        let replaces = self.replace.iter().map(|update| update.as_operation(Operation::Replace));
        let updates = self.update.iter().map(|update| update.as_operation(Operation::Update));

        deletes.chain(replaces).chain(updates)
    }

    /// Returns the response after the commit.
    pub(super) fn response(&self, timestamp: i64, warning: Option<String>) -> Vec<u8> {
        let results = self.operations().map(|operation| EncodedResult {
            path: Some(operation.path.clone()),
            op: operation.kind.into(),
        });

        let prefix = self.prefix.clone();
        let message = warning.map(|message| EncodedWarning { message });
        EncodedResponse { prefix, response: results.collect(), message, timestamp }.encode_to_vec()
    }
}

impl EncodedUpdate {
    fn as_operation(&self, kind: Operation) -> EncodedOperation<'_> {
        EncodedOperation { kind, path: &self.path, value: self.val.clone() }
    }
}

/// Decodes a path, unless it is far too long. Old clients send each element in two forms.
pub(super) fn decoded_path(bytes: &[u8]) -> Result<Path, Status> {
    if count_fields(bytes) > 2 * DEPTH_MAX {
        return Err(Status::invalid_argument(format!("a path has at most {DEPTH_MAX} elements")));
    }
    decoded(bytes)
}

/// Counts the fields of a message up to the first invalid one, which the decoder reports.
fn count_fields(mut bytes: &[u8]) -> usize {
    let mut count = 0;
    while let Ok((number, wire_type)) = decode_key(&mut bytes)
        && skip_field(wire_type, number, &mut bytes, DecodeContext::default()).is_ok()
    {
        count += 1;
    }
    count
}
