//! The messages of a Set, with paths and values that stay encoded until their turn. Decoded, they
//! take many times their bytes.

use super::gnmi_ext::Extension;
use super::proto::Path;
use super::proto::update_result::Operation;
use super::status::decoded;
use crate::base::limits::{DEPTH_MAX, PATCH_EDITS_MAX};
use bytes::Bytes;
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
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
    #[prost(int64, tag = "4")]
    timestamp: i64,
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

    /// Returns each operation with its path and its value, in the order of 3.4.3.
    pub(super) fn operations(&self) -> impl Iterator<Item = (Operation, &Bytes, &[u8])> {
        let deletes = self.delete.iter().map(|path| (Operation::Delete, path, &[][..]));
        let replaces = self.replace.iter().map(|one| (Operation::Replace, &one.path, &*one.val));
        let updates = self.update.iter().map(|one| (Operation::Update, &one.path, &*one.val));
        deletes.chain(replaces).chain(updates)
    }

    /// Returns the response after the commit.
    pub(super) fn response(&self, timestamp: i64) -> Vec<u8> {
        let results = self.operations().map(|(operation, path, _)| EncodedResult {
            path: Some(path.clone()),
            op: operation.into(),
        });
        EncodedResponse { prefix: self.prefix.clone(), response: results.collect(), timestamp }
            .encode_to_vec()
    }
}

/// Decodes a path, unless it is far too long. Old clients send each element in two forms.
pub(super) fn decoded_path(bytes: &[u8]) -> Result<Path, Status> {
    if count_fields(bytes) > 2 * DEPTH_MAX {
        return Err(Status::invalid_argument(format!("a path has at most {DEPTH_MAX} elements")));
    }
    decoded(bytes)
}

fn count_fields(mut bytes: &[u8]) -> usize {
    let skip = || {
        let (number, kind) = decode_key(&mut bytes).ok()?;
        skip_field(kind, number, &mut bytes, DecodeContext::default()).ok()
    };
    std::iter::from_fn(skip).count()
}
