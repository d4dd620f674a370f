//! Updates that are printed while they are sent, so that a stalled reader holds only a few chunks.

use crate::limits::UPDATE_CHUNK_BYTES;
use bytes::Bytes;
use quorate_model::base::steps::{Steps, Stopped};
use std::collections::VecDeque;

/// The rest of an update or of a notification. Chunks of text end between characters.
#[derive(Clone, Default)]
pub struct Chunks {
    parts: VecDeque<ChunkSource>,
    /// The bytes of all chunks, including those that were taken.
    total_bytes: usize,
}

/// One chunk, or the source of many.
pub enum ChunkSource {
    Printed(Bytes),
    Unprinted(Box<dyn UpdatePrinter>),
}

/// Prints an update in chunks of about `UPDATE_CHUNK_BYTES`. Each byte is a step.
pub trait UpdatePrinter: Send + Sync {
    /// Returns the next chunk, which is not empty.
    fn next(&mut self, steps: &Steps<'_>) -> Result<Option<Vec<u8>>, Stopped>;

    /// Passes over at least one chunk, and returns the number of bytes.
    fn skip(&mut self, steps: &Steps<'_>) -> Result<Option<usize>, Stopped> {
        Ok(self.next(steps)?.map(|chunk| chunk.len()))
    }

    /// Returns a printer for the same bytes, from their beginning.
    fn restarted(&self) -> Box<dyn UpdatePrinter>;
}

impl Chunks {
    /// Runs a printer to its end, because the size of an update must be known before it is sent.
    ///
    /// `keep` gets each chunk with the size so far. If it refuses one, no chunk is kept, and each
    /// reader prints the update again.
    pub fn measure(
        printer: &mut dyn UpdatePrinter,
        steps: &Steps<'_>,
        keep: &dyn Fn(Vec<u8>, usize) -> Option<Bytes>,
    ) -> Result<Self, Stopped> {
        let mut all = Self::default();
        while let Some(chunk) = printer.next(steps)? {
            all.total_bytes += chunk.len();
            if let Some(kept) = keep(chunk, all.total_bytes) {
                all.parts.push_back(ChunkSource::Printed(kept));
                continue;
            }

            all.parts.clear();
            while let Some(len) = printer.skip(steps)? {
                all.total_bytes += len;
            }
            all.parts.push_back(ChunkSource::Unprinted(printer.restarted()));
            break;
        }
        Ok(all)
    }

    /// Returns the bytes of all chunks, including those that were taken.
    pub fn total_bytes(&self) -> usize {
        self.total_bytes
    }

    /// Returns whether nothing is left. After `between`, the last chunk makes this true.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Returns the chunks with bytes before and after them.
    pub(crate) fn between(mut self, head: Vec<u8>, tail: Vec<u8>) -> Self {
        // A short update is copied, so that it is sent in one chunk.
        if let [ChunkSource::Printed(only)] = &*self.parts.make_contiguous()
            && only.len() <= UPDATE_CHUNK_BYTES
        {
            return Bytes::from([head.as_slice(), only, &tail].concat()).into();
        }

        self.total_bytes += head.len() + tail.len();
        self.parts.push_front(ChunkSource::Printed(head.into()));
        self.parts.push_back(ChunkSource::Printed(tail.into()));
        self
    }

    /// Replaces the first chunk, which must be printed already.
    pub(super) fn change_first(&mut self, change: impl FnOnce(&[u8]) -> Vec<u8>) {
        if let Some(ChunkSource::Printed(first)) = self.parts.front_mut() {
            let changed = change(first);
            self.total_bytes = self.total_bytes - first.len() + changed.len();
            *first = changed.into();
        }
    }

    /// Replaces the last `len` bytes, which must be in one printed chunk.
    pub(super) fn replace_end(&mut self, len: usize, end: &str) {
        if let Some(ChunkSource::Printed(last)) = self.parts.back_mut() {
            last.truncate(last.len() - len);
            self.parts.push_back(ChunkSource::Printed(end.to_owned().into()));
            self.total_bytes = self.total_bytes - len + end.len();
        }
    }

    /// Removes the first part.
    pub fn take(&mut self) -> Option<ChunkSource> {
        self.parts.pop_front()
    }

    /// Puts back a printer from `take` that may have more chunks.
    pub fn put_back(&mut self, printer: Box<dyn UpdatePrinter>) {
        self.parts.push_front(ChunkSource::Unprinted(printer));
    }
}

impl From<Bytes> for Chunks {
    fn from(only: Bytes) -> Self {
        Self { total_bytes: only.len(), parts: [ChunkSource::Printed(only)].into() }
    }
}

/// The clone of a printer starts from the beginning, so clone chunks only before taking one.
impl Clone for ChunkSource {
    fn clone(&self) -> Self {
        match self {
            Self::Printed(chunk) => Self::Printed(chunk.clone()),
            Self::Unprinted(printer) => Self::Unprinted(printer.restarted()),
        }
    }
}
