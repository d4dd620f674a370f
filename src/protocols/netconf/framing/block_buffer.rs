//! The payload of a message that is being received.

/// The size of a block in bytes.
const BLOCK_BYTES: usize = 1 << 20;

/// A byte buffer that grows without copying its content. A growing vector needs up to three times
/// its length while it copies itself. This buffer needs its length and at most one more block.
#[derive(Debug, Default)]
pub(crate) struct BlockBuffer {
    /// The complete blocks. Each has `BLOCK_BYTES` bytes.
    full: Vec<Vec<u8>>,
    last: Vec<u8>,
}

impl BlockBuffer {
    pub(crate) fn len(&self) -> usize {
        self.full.len().saturating_mul(BLOCK_BYTES).saturating_add(self.last.len())
    }

    pub(super) fn extend(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            if self.last.len() >= BLOCK_BYTES {
                let next = Vec::with_capacity(BLOCK_BYTES);
                self.full.push(std::mem::replace(&mut self.last, next));
            }
            let free = BLOCK_BYTES.saturating_sub(self.last.len());
            let (now, rest) = bytes.split_at_checked(free).unwrap_or((bytes, &[]));
            self.last.extend_from_slice(now);
            bytes = rest;
        }
    }

    /// Returns the bytes as one vector. If there are several blocks, they are copied, and each is
    /// freed as soon as it has been copied.
    pub(crate) fn into_bytes(self) -> Vec<u8> {
        let length = self.len();
        let Self { full, last } = self;
        if full.is_empty() {
            return last;
        }
        let mut whole = Vec::with_capacity(length);
        for block in full {
            whole.extend_from_slice(&block);
        }
        whole.extend_from_slice(&last);
        whole
    }

    /// Removes the last `count` bytes.
    pub(super) fn remove_end(&mut self, mut count: usize) {
        while count > self.last.len()
            && let Some(previous) = self.full.pop()
        {
            count = count.saturating_sub(self.last.len());
            self.last = previous;
        }
        self.last.truncate(self.last.len().saturating_sub(count));
    }

    /// Removes all bytes, and returns the first block.
    pub(super) fn take_beginning(&mut self) -> Vec<u8> {
        let Self { full, last } = std::mem::take(self);
        full.into_iter().next().unwrap_or(last)
    }
}

#[cfg(test)]
mod tests {
    use super::{BLOCK_BYTES, BlockBuffer};

    #[test]
    fn into_bytes_returns_all_bytes_in_order() {
        for (length, step) in [
            (0, 1),
            (10, 3),
            (BLOCK_BYTES, BLOCK_BYTES),
            (BLOCK_BYTES + 1, 4096),
            (3 * BLOCK_BYTES, 999_999),
            (3 * BLOCK_BYTES + 7, 5 * BLOCK_BYTES),
        ] {
            let bytes: Vec<u8> = (0..=u8::MAX).cycle().take(length).collect();
            let mut buffer = BlockBuffer::default();
            bytes.chunks(step).for_each(|chunk| buffer.extend(chunk));
            assert_eq!(buffer.len(), length);
            assert!(buffer.into_bytes() == bytes, "{length} in steps of {step}");
            let mut buffer = BlockBuffer::default();
            buffer.extend(&bytes);
            assert!(bytes.starts_with(&buffer.take_beginning()));
            assert_eq!(buffer.len(), 0);
        }
    }

    #[test]
    fn the_end_is_removed_across_blocks() {
        for length in [10, BLOCK_BYTES, BLOCK_BYTES + 3, 2 * BLOCK_BYTES + 6] {
            let bytes: Vec<u8> = (0..=u8::MAX).cycle().take(length).collect();
            let mut buffer = BlockBuffer::default();
            buffer.extend(&bytes);
            buffer.remove_end(6);
            assert!(buffer.into_bytes() == bytes[..length - 6], "{length}");
        }
    }
}
