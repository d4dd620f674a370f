//! Message framing (RFC 6242). The decoder converts bytes of a transport into messages, and the
//! encoder does the reverse. Both are pure and do no I/O.

mod block_buffer;

pub(crate) use self::block_buffer::BlockBuffer;
use memchr::{memchr, memchr_iter};

/// The framing of messages. Each direction changes its framing after its `<hello>`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    /// `]]>]]>` ends a message (RFC 6242, 4.3). Every `<hello>` is sent in this framing.
    EndOfMessage,
    /// A message consists of chunks with their sizes (RFC 6242, 4.2). It is used after both sides
    /// have announced base:1.1.
    Chunked,
}

/// An error in the framing of received bytes. No more messages can be decoded, so the session must
/// be closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FramingError {
    /// RFC 6242, 4.2: "the peer MUST terminate the NETCONF session".
    #[error("invalid chunk framing: {0}")]
    Invalid(&'static str),
    /// A message is longer than the limit of the decoder.
    #[error("a message is longer than {limit} bytes")]
    TooBig { limit: usize },
}

pub(super) const DELIMITER: &[u8] = b"]]>]]>";

/// RFC 6242, 4.2: "chunk-size ... the maximum allowed chunk-size value is 4294967295".
const CHUNK_SIZE_MAX: u64 = 4_294_967_295;

/// The maximum size of a sent chunk in bytes. Some clients read at most nine digits of a chunk
/// size.
const CHUNK_BYTES_MAX: usize = 999_999_999;

/// A placeholder for the header of a chunk of 10 000 to 99 999 bytes.
const USUAL_HEADER: &[u8] = b"\n#00000\n";

/// The number of bytes of `]]>]]>` that the input ends with so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct DelimiterMatch(u8);

impl DelimiterMatch {
    /// Returns how many characters of `]]>]]>` are found after one more byte.
    fn step(self, byte: u8) -> Self {
        Self(match (self.0, byte) {
            (0, b']') => 1,
            (1 | 2 | 5, b']') => 2,
            (2, b'>') => 3,
            (3, b']') => 4,
            (4, b']') => 5,
            (5, b'>') => 6,
            _ => 0,
        })
    }

    fn is_complete(self) -> bool {
        self.0 == 6
    }

    /// Returns how many bytes of `bytes` belong to the message and its delimiter. Returns `None` if
    /// the message does not end in `bytes`.
    fn find_end(&mut self, bytes: &[u8]) -> Option<usize> {
        // The bytes before the first bracket cannot begin a delimiter.
        let start = if *self == Self::default() { memchr(b']', bytes)? } else { 0 };
        for (at, byte) in bytes.iter().enumerate().skip(start) {
            *self = self.step(*byte);
            if self.is_complete() {
                *self = Self::default();
                return Some(at + 1);
            }
        }
        None
    }
}

/// Decodes received bytes into messages. The input can be split at any byte.
///
/// Invariant: the memory is bounded by the message limit and the largest push. Each byte is
/// processed once.
#[derive(Debug)]
pub struct Decoder {
    framing: Framing,
    limit: usize,
    /// The received bytes. Those before `at` have been processed.
    input: Vec<u8>,
    at: usize,
    /// The payload of the message that is being received.
    message: BlockBuffer,
    /// True if the rest of this message must be dropped.
    is_refused: bool,
    delimiter: DelimiterMatch,
    chunk: ChunkState,
    failed: Option<FramingError>,
}

/// The state of the decoder in the grammar of RFC 6242, 4.2. It says what the next byte can be.
#[derive(Debug, Clone, Copy)]
enum ChunkState {
    /// Between messages. White space is skipped. `line_start` is true if the last byte was a line
    /// feed.
    Gap { line_start: bool },
    /// After a chunk. A line feed must follow.
    ChunkEnd,
    /// After this line feed. `#` must follow.
    Hash,
    /// After `#`. A size must follow or, if the message is not empty, the second `#` of its end.
    SizeStart { first: bool },
    /// Inside a chunk size. The value consists of the digits so far.
    Size(u64),
    /// Inside a chunk. The value is the number of bytes that remain.
    Data(u64),
    /// After `##`. A line feed must follow.
    End,
}

impl Decoder {
    /// Returns a decoder for a new session. It expects `]]>]]>` after the `<hello>`. A message has
    /// at most `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self {
            framing: Framing::EndOfMessage,
            limit,
            input: Vec::new(),
            at: 0,
            message: BlockBuffer::default(),
            is_refused: false,
            delimiter: DelimiterMatch::default(),
            chunk: ChunkState::Gap { line_start: false },
            failed: None,
        }
    }

    /// Sets the maximum size of the following messages in bytes.
    pub(crate) fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// Sets the framing of the following messages. Call this only between messages, after the
    /// `<hello>` of the peer.
    pub fn set_framing(&mut self, framing: Framing) {
        self.framing = framing;
    }

    /// Adds received bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.failed.is_some() {
            return;
        }
        if self.at > 0 {
            self.input.drain(..self.at);
            self.at = 0;
        }
        self.input.extend_from_slice(bytes);
    }

    /// Returns the next complete message without its framing, or `None` if more bytes are needed.
    /// After an error, every call returns this error.
    pub fn next_message(&mut self) -> Result<Option<Vec<u8>>, FramingError> {
        self.next_buffer().map(|message| message.map(BlockBuffer::into_bytes))
    }

    /// Returns the next message like `next_message`, but does not copy a long one into one block.
    pub(crate) fn next_buffer(&mut self) -> Result<Option<BlockBuffer>, FramingError> {
        if let Some(error) = self.failed {
            return Err(error);
        }
        let mut result = self.decode_message();
        while result == Ok(true) && std::mem::take(&mut self.is_refused) {
            self.message.take_beginning();
            result = self.decode_message();
        }
        if self.at >= self.input.len() {
            self.input.clear();
            self.at = 0;
        }
        if let Err(error) = result {
            self.failed = Some(error);
            self.input = Vec::new();
            self.at = 0;
            self.message = BlockBuffer::default();
        }
        result.map(|is_complete| {
            is_complete.then(|| {
                if self.framing == Framing::EndOfMessage {
                    self.message.remove_end(DELIMITER.len());
                }
                std::mem::take(&mut self.message)
            })
        })
    }

    /// Returns the size of the unfinished message in bytes.
    pub(crate) fn unfinished_bytes(&self) -> usize {
        self.message.len()
    }

    /// Frees the unfinished message, and drops the rest of it when it arrives. Returns its
    /// beginning.
    pub(crate) fn refuse_message(&mut self) -> Vec<u8> {
        self.is_refused = true;
        self.message.take_beginning()
    }

    /// Processes bytes until a message is complete. Returns false if more bytes are needed.
    fn decode_message(&mut self) -> Result<bool, FramingError> {
        match self.framing {
            Framing::EndOfMessage => self.until_delimiter(),
            Framing::Chunked => self.chunks(),
        }
    }

    /// Moves `taken` bytes from the input to the message.
    fn take(&mut self, taken: usize) {
        let rest = self.input.get(self.at..).unwrap_or_default();
        if !self.is_refused {
            self.message.extend(rest.get(..taken).unwrap_or_default());
        }
        self.at = self.at.saturating_add(taken);
    }

    fn until_delimiter(&mut self) -> Result<bool, FramingError> {
        let rest = self.input.get(self.at..).unwrap_or_default();
        let end = self.delimiter.find_end(rest);
        self.take(end.unwrap_or(rest.len()));
        if self.message.len().saturating_sub(DELIMITER.len()) > self.limit {
            return Err(FramingError::TooBig { limit: self.limit });
        }
        Ok(end.is_some())
    }

    fn chunks(&mut self) -> Result<bool, FramingError> {
        while let Some(rest) = self.input.get(self.at..) {
            if let ChunkState::Data(missing) = self.chunk {
                let taken = usize::try_from(missing).unwrap_or(usize::MAX).min(rest.len());
                self.take(taken);
                let missing = missing.saturating_sub(u64::try_from(taken).unwrap_or(u64::MAX));
                if missing > 0 {
                    self.chunk = ChunkState::Data(missing);
                    return Ok(false);
                }
                self.chunk = ChunkState::ChunkEnd;
                continue;
            }
            let Some(byte) = rest.first() else { return Ok(false) };
            self.at += 1;
            match self.header_byte(*byte)? {
                Some(next) => self.chunk = next,
                None => {
                    self.chunk = ChunkState::Gap { line_start: false };
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Returns the state after a byte that is not payload, or `None` at the end of a message.
    fn header_byte(&self, byte: u8) -> Result<Option<ChunkState>, FramingError> {
        let next = match (self.chunk, byte) {
            (ChunkState::Gap { .. }, b'\n') => ChunkState::Gap { line_start: true },
            (ChunkState::Gap { .. }, b'\r' | b' ' | b'\t') => ChunkState::Gap { line_start: false },
            (ChunkState::Gap { line_start: true }, b'#') => ChunkState::SizeStart { first: true },
            (ChunkState::ChunkEnd, b'\n') => ChunkState::Hash,
            (ChunkState::Hash, b'#') => ChunkState::SizeStart { first: false },
            (ChunkState::SizeStart { first: false }, b'#') => ChunkState::End,
            (ChunkState::SizeStart { .. }, b'1'..=b'9') => ChunkState::Size(u64::from(byte - b'0')),
            (ChunkState::Size(size), b'0'..=b'9') => {
                let size = size.saturating_mul(10).saturating_add(u64::from(byte - b'0'));
                if size > CHUNK_SIZE_MAX {
                    return Err(FramingError::Invalid("the chunk size is above 4294967295"));
                }
                ChunkState::Size(size)
            }
            (ChunkState::Size(size), b'\n') => self.data(size)?,
            (ChunkState::End, b'\n') => return Ok(None),
            (ChunkState::Gap { .. }, _) => {
                return Err(FramingError::Invalid(
                    "a line feed and # are missing before a message",
                ));
            }
            (ChunkState::ChunkEnd | ChunkState::Hash, _) => {
                return Err(FramingError::Invalid("a line feed and # are missing after a chunk"));
            }
            (ChunkState::SizeStart { .. }, b'0') => {
                return Err(FramingError::Invalid("the chunk size begins with 0"));
            }
            (ChunkState::SizeStart { .. }, _) => {
                return Err(FramingError::Invalid("the chunk size is missing after #"));
            }
            (ChunkState::Size(_), _) => {
                return Err(FramingError::Invalid("the chunk size is not a number"));
            }
            (ChunkState::End | ChunkState::Data(_), _) => {
                return Err(FramingError::Invalid("the line feed is missing after ##"));
            }
        };
        Ok(Some(next))
    }

    /// Returns the state after the header of a chunk of `size` bytes. Fails if the message would
    /// exceed its limit.
    fn data(&self, size: u64) -> Result<ChunkState, FramingError> {
        let free = self.limit.saturating_sub(self.message.len());
        if usize::try_from(size).is_ok_and(|size| size <= free) {
            Ok(ChunkState::Data(size))
        } else {
            Err(FramingError::TooBig { limit: self.limit })
        }
    }
}

/// Adds the framing to messages. A message can be passed in several parts.
#[derive(Debug, Clone)]
pub struct Encoder {
    framing: Framing,
    delimiter: DelimiterMatch,
    chunk_bytes_max: usize,
}

impl Encoder {
    /// Returns an encoder for one direction of a session.
    pub fn new(framing: Framing) -> Self {
        Self { framing, delimiter: DelimiterMatch::default(), chunk_bytes_max: CHUNK_BYTES_MAX }
    }

    /// Returns a complete message with its framing.
    pub fn message(&mut self, payload: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(payload.len() + 32);
        self.append(payload, &mut out);
        self.end(&mut out);
        out
    }

    /// Appends the next part of the message. It must be UTF-8 text that ends with a complete
    /// character. Each chunk ends with a complete character too, because some clients decode chunks
    /// separately.
    pub(crate) fn append(&mut self, payload: &[u8], out: &mut Vec<u8>) {
        match self.framing {
            Framing::EndOfMessage => self.escaped(payload, out),
            Framing::Chunked => {
                let mut rest = payload;
                while !rest.is_empty() {
                    let end = self.chunk_end(rest);
                    let (chunk, behind) = rest.split_at_checked(end).unwrap_or((rest, &[]));
                    out.extend_from_slice(format!("\n#{}\n", chunk.len()).as_bytes());
                    out.extend_from_slice(chunk);
                    rest = behind;
                }
            }
        }
    }

    /// Appends the text that `write` produces as the next part. The rules for `append` apply to
    /// this text. A part of the usual size is framed in place, without a copy.
    pub(crate) fn write<T>(
        &mut self,
        out: &mut Vec<u8>,
        write: impl FnOnce(&mut Vec<u8>) -> T,
    ) -> T {
        let header = out.len();
        if self.framing == Framing::Chunked {
            out.extend_from_slice(USUAL_HEADER);
        }
        let begin = out.len();
        let written = write(out);
        if !self.frame_in_place(out, header, begin) {
            let part = out.split_off(begin);
            out.truncate(header);
            self.append(&part, out);
        }
        written
    }

    /// Adds the framing to the part that begins at `begin`, by filling the placeholder at
    /// `header`. Returns false if the framing needs more or less space.
    fn frame_in_place(&mut self, out: &mut [u8], header: usize, begin: usize) -> bool {
        let Some((before, part)) = out.split_at_mut_checked(begin) else { return false };
        if self.framing == Framing::EndOfMessage {
            let mut delimiter = self.delimiter;
            let free = delimiter.find_end(part).is_none();
            if free {
                self.delimiter = delimiter;
            }
            return free;
        }
        let size = format!("\n#{}\n", part.len());
        match before.get_mut(header..) {
            Some(placeholder)
                if placeholder.len() == size.len() && self.chunk_end(part) == part.len() =>
            {
                placeholder.copy_from_slice(size.as_bytes());
                true
            }
            Some(_) | None => false,
        }
    }

    /// Ends the message.
    pub(crate) fn end(&mut self, out: &mut Vec<u8>) {
        self.delimiter = DelimiterMatch::default();
        out.extend_from_slice(match self.framing {
            Framing::EndOfMessage => DELIMITER,
            Framing::Chunked => b"\n##\n",
        });
    }

    /// Returns the end of the first chunk of `text`, which must not be empty. The chunk ends before
    /// a character. It also ends inside of a line `##`, because some clients take such a line for
    /// the end of the message. The result is never 0.
    fn chunk_end(&self, text: &[u8]) -> usize {
        let mut end = text.len().min(self.chunk_bytes_max);
        // No character is longer than four bytes.
        let shortest = end.saturating_sub(3).max(1);
        while end > shortest && text.get(end).is_some_and(|byte| is_continuation(*byte)) {
            end -= 1;
        }
        let chunk = text.get(..end).unwrap_or(text);
        line_of_two_hashes(chunk).map_or(end, |at| at + 1)
    }

    /// Appends `text`, and escapes each `>` that would complete the delimiter.
    fn escaped(&mut self, mut text: &[u8], out: &mut Vec<u8>) {
        loop {
            let Some(end) = self.delimiter.find_end(text) else {
                break out.extend_from_slice(text);
            };
            let (before, behind) = text.split_at_checked(end).unwrap_or((text, &[]));
            out.extend_from_slice(before.split_last().map_or(before, |(_, rest)| rest));
            out.extend_from_slice(b"&gt;");
            text = behind;
        }
    }
}

/// Returns whether the byte continues a character (RFC 3629, 3).
fn is_continuation(byte: u8) -> bool {
    byte & 0b1100_0000 == 0b1000_0000
}

/// Returns the start of the first line that consists of `##`.
fn line_of_two_hashes(chunk: &[u8]) -> Option<usize> {
    let starts = |at: usize| at == 0 || chunk.get(at.saturating_sub(1)) == Some(&b'\n');
    let ends = |at: usize| matches!(chunk.get(at..), Some([b'#', b'#'] | [b'#', b'#', b'\n', ..]));
    memchr_iter(b'#', chunk).find(|at| starts(*at) && ends(*at))
}

#[cfg(test)]
mod tests;
