//! Reads the messages of an application.

use crate::application::message::{self, ReceivedMessage};
use crate::base::limits::APPLICATION_LINE_BYTES_MAX;
use crate::io::doors::MemoryAccount;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

/// Bytes that are read at once.
const BUFFER_BYTES: usize = 16 << 10;

/// The messages that an application sends.
pub(super) struct MessageReader {
    reader: BufReader<Box<dyn AsyncRead + Unpin + Send>>,
    /// The beginning of the next line.
    line: Vec<u8>,
    memory: MemoryAccount,
}

impl MessageReader {
    pub(super) fn new(reader: Box<dyn AsyncRead + Unpin + Send>, memory: MemoryAccount) -> Self {
        Self { reader: BufReader::with_capacity(BUFFER_BYTES, reader), line: Vec::new(), memory }
    }

    /// Returns the next message, or `None` at the end of the input. Empty lines are skipped, and so
    /// is an unfinished last line. Nothing is lost if the wait is cancelled.
    ///
    /// # Errors
    /// The line is too long or no message. The text says why the connection must be closed.
    pub(super) async fn next(&mut self) -> Result<Option<ReceivedMessage>, String> {
        loop {
            let bytes = tokio::select! {
                biased;
                () = self.memory.refused() => {
                    return Err("there is too little memory for unfinished messages".to_owned());
                }
                bytes = self.reader.fill_buf() => bytes.unwrap_or_default(),
            };
            if bytes.is_empty() {
                return Ok(None);
            }
            let end = memchr::memchr(b'\n', bytes);
            let taken = end.map_or(bytes.len(), |end| end + 1);
            self.line.extend_from_slice(bytes.get(..taken).unwrap_or_default());
            self.reader.consume(taken);
            if self.line.len() > APPLICATION_LINE_BYTES_MAX {
                return Err(format!("a line is longer than {APPLICATION_LINE_BYTES_MAX} bytes"));
            }
            let line = end.map(|_| std::mem::take(&mut self.line));
            self.memory.hold(self.line.len(), false);
            if let Some(line) = line.filter(|line| !line.trim_ascii().is_empty()) {
                return message::parse(&line).map(Some);
            }
        }
    }
}
