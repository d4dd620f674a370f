//! A message between members as bytes.

use super::PeerMessage;
use crate::raft::EntryPayload;
use postcard::BufferFull;
use std::convert::Infallible;

/// The reason why bytes are not a valid message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a message from a member cannot be read: {0}")]
pub struct MessageError(String);

/// Bytes that are allocated for a message, in addition to a Raft frame. Most messages are not
/// longer.
const OTHER_BYTES_USUAL: usize = 128;

impl PeerMessage {
    /// Encodes the message without its long entries, which are sent separately.
    pub fn encode(&self) -> Result<Vec<u8>, MessageError> {
        let frame_bytes = if let Self::Consensus { frame, .. } = self { frame.len() } else { 0 };
        let bytes = Vec::with_capacity(OTHER_BYTES_USUAL.saturating_add(frame_bytes));
        postcard::serialize_with_flavor(self, bytes)
            .map_err(|error| MessageError(error.to_string()))
    }

    /// Returns whether this is a request whose encoded form is longer than `bytes`.
    pub fn is_long_request(&self, bytes: usize) -> bool {
        self.is_request() && postcard::serialize_with_flavor(self, BytesLeft(bytes)).is_err()
    }

    /// Decodes a message. `large_entries` contains its long entries, which are sent separately from
    /// `bytes`.
    pub fn decode(bytes: &[u8], large_entries: Vec<EntryPayload>) -> Result<Self, MessageError> {
        let mut message =
            postcard::from_bytes(bytes).map_err(|error| MessageError(error.to_string()))?;
        if let Self::Consensus { large, .. } = &mut message {
            *large = large_entries;
        } else if !large_entries.is_empty() {
            return Err(MessageError("this kind of message has no long entries".to_owned()));
        }
        Ok(message)
    }

    /// Returns the long entries of the message, which are sent separately.
    pub fn large_entries(&self) -> &[EntryPayload] {
        if let Self::Consensus { large, .. } = self { large } else { &[] }
    }
}

/// The bytes that a message may still have. Nothing is written.
struct BytesLeft(usize);

impl postcard::ser_flavors::Flavor for BytesLeft {
    type Output = ();
    type PushError = BufferFull;
    type FinalizeError = Infallible;

    fn try_extend(&mut self, data: &[u8]) -> Result<(), BufferFull> {
        let left = self.0.checked_sub(data.len());
        self.0 = left.ok_or(BufferFull)?;
        Ok(())
    }

    fn try_push(&mut self, byte: u8) -> Result<(), BufferFull> {
        self.try_extend(&[byte])
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}
