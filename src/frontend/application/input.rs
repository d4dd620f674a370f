//! Reads the messages of an application.

use crate::app_host::traces::Tap;
use crate::app_protocol::message::{self, ConnectionError, ReceivedMessage};
use crate::limits::{APPLICATION_LINE_BYTES_MAX, APPLICATION_PART_BYTES};
use crate::runtime::computations::Computations;
use crate::runtime::network::admission::MemoryAccount;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

/// Bytes that are read at once.
const BUFFER_BYTES: usize = 16 << 10;
/// The length up to which a line is parsed at once. The parts of the libraries are shorter.
const SHORT_LINE_BYTES: usize = 2 * APPLICATION_PART_BYTES;

/// The messages that an application sends.
pub(super) struct MessageReader {
    reader: BufReader<Box<dyn AsyncRead + Unpin + Send>>,
    /// The beginning of the next line.
    line: Vec<u8>,
    memory: MemoryAccount,
    computations: Computations,
    /// The account of the application, which takes turns with other users at long lines.
    user: Arc<str>,
    pub(super) tap: Arc<Tap>,
}

impl MessageReader {
    pub(super) fn new(
        reader: Box<dyn AsyncRead + Unpin + Send>,
        memory: MemoryAccount,
        computations: Computations,
        user: Arc<str>,
        tap: Arc<Tap>,
    ) -> Self {
        let reader = BufReader::with_capacity(BUFFER_BYTES, reader);
        Self { reader, line: Vec::new(), memory, computations, user, tap }
    }

    /// Returns the next message, or `None` at the end of the input. Empty lines are skipped, and so
    /// is an unfinished last line.
    ///
    /// # Errors
    /// The line is too long or no message. The text says why the connection must be closed.
    pub(super) async fn next(&mut self) -> Result<Option<ReceivedMessage>, ConnectionError> {
        loop {
            let bytes = tokio::select! {
                biased;
                () = self.memory.wait_until_refused() => {
                    return Err("there is too little memory for unfinished messages".to_owned().into());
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
                return Err(
                    format!("a line is longer than {APPLICATION_LINE_BYTES_MAX} bytes").into()
                );
            }
            let line = end.map(|_| std::mem::take(&mut self.line));
            self.memory.set_usage(self.line.len(), false);
            if let Some(line) = line.filter(|line| !line.trim_ascii().is_empty()) {
                self.tap.received(&line);
                return self.parse(line).await.map(Some);
            }
        }
    }

    /// Parses a line. A long one would delay the sessions on this thread.
    async fn parse(&mut self, line: Vec<u8>) -> Result<ReceivedMessage, ConnectionError> {
        if line.len() <= SHORT_LINE_BYTES {
            return message::parse(&line);
        }
        self.memory.set_usage(line.len(), true);
        let parsed = self.computations.work(&self.user, move || message::parse(&line)).await;
        self.memory.set_usage(0, false);
        parsed
    }
}
