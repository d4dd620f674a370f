//! The messages that the application sends.

use crate::commit::NamedFailures;
use crate::edit::Edit;
use crate::failure::Failure;
use crate::limits::{ERROR_CHARS_MAX, LINE_BYTES_MAX, PROGRESS_BYTES_MAX};
use crate::lock;
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::io::{self, ErrorKind, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const REFUSED: i32 = 1;
const FAILED: i32 = 2;
/// JSON-RPC 2.0, 5.1.
const UNKNOWN_METHOD: i32 = -32601;

/// The length at which the answer to a read is divided, unless the application sets another one.
const PART_BYTES: usize = 128 << 10;

/// The sending half of a connection. Its clones can answer from other threads.
///
/// An error of the kind `InvalidInput` means that the message is too long or not JSON. Then nothing
/// is sent, and the connection still works.
#[derive(Clone)]
pub struct Writer(Arc<SharedStream>);

struct SharedStream {
    /// It is outside the lock, so that `shut_down` can interrupt a write.
    stream: UnixStream,
    turn: Mutex<()>,
}

/// The answer to a request of the agent.
#[derive(Debug)]
#[non_exhaustive]
pub enum Answer {
    /// The change is accepted or applied.
    Done,
    /// The change needs these further edits.
    Edits(Vec<Edit>),
    /// The state that a read asks for, or `Value::Null`. For a long list, use [`Rows`].
    Data(Value),
    /// The output of an rpc or action, or `Value::Null`.
    Output(Value),
    /// The user may log in, and has these groups.
    Groups(Vec<String>),
    /// The application rejects the request.
    Refused(Failure),
    /// The application itself has failed.
    Failed(Failure),
}

#[derive(Serialize)]
struct Envelope<'a, T> {
    jsonrpc: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<u64>,
    #[serde(flatten)]
    body: Body<'a, T>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Body<'a, T> {
    Request { method: &'a str, params: T },
    Success { result: T },
    Error { error: T },
}

/// A result: an object with one member.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
enum Member<T> {
    Edits(T),
    Data(T),
    Output(T),
    Groups(T),
}

#[derive(Serialize)]
struct PartParameters {
    response: u64,
    data: Box<RawValue>,
}

impl Writer {
    pub(crate) fn new(stream: UnixStream) -> Self {
        Self(Arc::new(SharedStream { stream, turn: Mutex::new(()) }))
    }

    /// Lets the connection end if the agent reads nothing of a message for this time.
    ///
    /// # Errors
    /// The time is zero.
    pub fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.0.stream.set_write_timeout(Some(timeout))
    }

    /// Answers the request with this id.
    ///
    /// # Errors
    /// The answer is too long, or the connection has ended.
    pub fn answer(&self, id: u64, answer: &Answer) -> io::Result<()> {
        match answer {
            Answer::Done => self.send_result(id, json!({})),
            Answer::Edits(edits) => self.send_result(id, Member::Edits(edits)),
            Answer::Data(data) => self.send_result(id, Member::Data(data)),
            Answer::Output(output) => self.send_result(id, Member::Output(output)),
            Answer::Groups(groups) => self.send_result(id, Member::Groups(groups)),
            Answer::Refused(failure) => self.send_error(id, REFUSED, failure),
            Answer::Failed(failure) => self.send_error(id, FAILED, failure),
        }
    }

    /// Sends text of the call with this id, which the CLI and the web page show at once.
    ///
    /// # Errors
    /// The connection has ended.
    pub fn progress(&self, id: u64, mut text: &str) -> io::Result<()> {
        while !text.is_empty() {
            let split = (1..=PROGRESS_BYTES_MAX.min(text.len()))
                .rev()
                .find_map(|end| text.split_at_checked(end));
            let (piece, rest) = split.unwrap_or((text, ""));

            let params = json!({ "question": id, "text": piece });
            self.send(None, Body::Request { method: "progress", params })?;
            text = rest;
        }
        Ok(())
    }

    /// Begins the answer to the read with this id. End it with [`Rows::finish`], or answer with a
    /// failure.
    #[must_use]
    pub fn rows(&self, id: u64) -> Rows<'_> {
        Rows {
            writer: self,
            id,
            text: vec![b'['],
            part_bytes: PART_BYTES,
            is_wanted: &|| true,
            room: None,
            has_overflowed: false,
        }
    }

    /// Answers a commit with an error that names all paths at which it has failed.
    pub(crate) fn name_failures(
        &self,
        id: u64,
        answer: &Answer,
        named: &NamedFailures,
    ) -> io::Result<()> {
        let (code, failure) = match answer {
            Answer::Refused(failure) => (REFUSED, failure),
            Answer::Failed(failure) => (FAILED, failure),
            other => return self.answer(id, other),
        };

        let message: String = failure.message.chars().take(ERROR_CHARS_MAX).collect();
        let error = json!({ "code": code, "message": message, "data": named });
        self.send(Some(id), Body::Error { error })
    }

    pub(crate) fn request(&self, id: u64, method: &str, params: impl Serialize) -> io::Result<()> {
        self.send(Some(id), Body::Request { method, params })
    }

    pub(crate) fn reject_method(&self, id: u64) -> io::Result<()> {
        self.send_error(id, UNKNOWN_METHOD, &Failure::new("unknown method"))
    }

    /// Ends the connection. The reader still gets the messages that have arrived.
    pub(crate) fn shut_down(&self) {
        // This fails only if the connection has ended already.
        drop(self.0.stream.shutdown(Shutdown::Both));
    }

    fn send_result(&self, id: u64, result: impl Serialize) -> io::Result<()> {
        self.send(Some(id), Body::Success { result })
    }

    fn send_error(&self, id: u64, code: i32, failure: &Failure) -> io::Result<()> {
        let shorten = |text: &String| text.chars().take(ERROR_CHARS_MAX).collect::<String>();
        let error = json!({
            "code": code,
            "message": shorten(&failure.message),
            "data": {
                "tag": failure.tag.as_ref().map(shorten),
                "app-tag": failure.app_tag.as_ref().map(shorten),
                "path": failure.path.as_ref().map(shorten),
            },
        });
        self.send(Some(id), Body::Error { error })
    }

    fn send(&self, id: Option<u64>, body: Body<'_, impl Serialize>) -> io::Result<()> {
        let line = serde_json::to_vec(&Envelope { jsonrpc: "2.0", id, body }).map_err(invalid)?;
        self.write_line(line)
    }

    fn write_line(&self, mut line: Vec<u8>) -> io::Result<()> {
        // A `RawValue` of the application can have line breaks between its tokens.
        if line.contains(&b'\n') {
            line.retain(|byte| *byte != b'\n');
        }
        line.push(b'\n');
        if line.len() > LINE_BYTES_MAX {
            return Err(invalid(format!("the message has more than {LINE_BYTES_MAX} bytes")));
        }

        let _turn = lock(&self.0.turn);
        let written = (&self.0.stream).write_all(&line);
        // Nothing may follow half a line. But an agent that has stopped reading may still send
        // its last commits.
        if written.as_ref().is_err_and(|error| error.kind() != ErrorKind::BrokenPipe) {
            self.shut_down();
        }
        written
    }
}

/// The answer to a read of a list. It is sent while it grows, and so needs little memory.
pub struct Rows<'a> {
    writer: &'a Writer,
    id: u64,
    /// The array of the rows that are not sent yet, without its closing bracket.
    text: Vec<u8>,
    part_bytes: usize,
    pub(crate) is_wanted: &'a (dyn Fn() -> bool + Sync),
    /// The number of rows that the `limit` of the read still allows.
    pub(crate) room: Option<u64>,
    /// True if a row was rejected because of that limit.
    pub(crate) has_overflowed: bool,
}

impl Rows<'_> {
    /// Sets the length at which the answer is divided. The default is 128 KiB.
    pub fn set_part_bytes(&mut self, bytes: usize) {
        self.part_bytes = bytes;
    }

    /// Adds an entry of the list.
    ///
    /// # Errors
    /// An entry is too long or not JSON, or nobody waits for the answer any more. Or an ordered
    /// provider has reached the `limit` of its read: if it returns this error, the read succeeds.
    pub fn add(&mut self, row: &impl Serialize) -> io::Result<()> {
        if self.room == Some(0) {
            self.has_overflowed = true;
            return Err(io::Error::other("the read has all entries that it asks for"));
        }

        if self.text.len() > self.part_bytes {
            if !(self.is_wanted)() {
                return Err(io::Error::other("the request was cancelled"));
            }
            let params = PartParameters { response: self.id, data: self.take_array()? };
            self.writer.send(None, Body::Request { method: "part", params })?;
        }

        let start = self.text.len();
        if self.text != b"[" {
            self.text.push(b',');
        }
        if let Err(error) = serde_json::to_writer(&mut self.text, row) {
            self.text.truncate(start);
            return Err(invalid(error));
        }
        self.room = self.room.map(|room| room.saturating_sub(1));
        Ok(())
    }

    /// Sends the rest of the answer.
    ///
    /// # Errors
    /// An entry is too long, or the connection has ended.
    pub fn finish(mut self) -> io::Result<()> {
        let rest = self.take_array()?;
        self.writer.send_result(self.id, Member::Data(rest))
    }

    fn take_array(&mut self) -> io::Result<Box<RawValue>> {
        self.text.push(b']');
        let array = serde_json::from_slice(&self.text).map_err(invalid);
        self.text.truncate(1);
        array
    }
}

fn invalid(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, reason)
}
