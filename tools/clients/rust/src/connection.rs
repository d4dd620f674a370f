//! One connection to the agent, without threads.

use crate::attach::{Attach, AttachOptions, FurtherLists, Leftovers};
use crate::edit::Edit;
use crate::failure::Failure;
use crate::limits::{CONNECT_TIMEOUT, KEPT_MESSAGES_MAX};
use crate::message::Message;
use crate::writer::Writer;
use serde::Serialize;
use serde_json::value::RawValue;
use std::collections::VecDeque;
use std::fmt;
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;

const PROTOCOL_VERSION: u32 = 3;
const READ_BYTES: usize = 64 << 10;

/// An attached connection. It does not connect again, and remembers no entries.
///
/// The deletions of all subscriptions come first, so a subscription can appear twice in a change.
///
/// In an event loop, call [`Connection::receive`] if [`Connection::has_input`] is true or the file
/// descriptor is readable. Answer with [`Connection::writer`].
pub struct Connection {
    reader: BufReader<UnixStream>,
    writer: Writer,
    last_id: u64,
    /// The messages that have arrived while a request waited.
    kept: VecDeque<Message>,
}

/// The reason why a request on a [`Connection`] has no result.
#[derive(Debug)]
pub enum RequestError {
    /// The request was not sent, and has no effect.
    NotSent(io::Error),
    /// The connection has failed after the request was sent. It may have taken effect.
    OutcomeUnknown(io::Error),
    /// The agent has answered with an error.
    Rejected(Failure),
}

#[derive(Serialize)]
struct AttachParameters<'a> {
    protocol: u32,
    #[serde(flatten)]
    attach: &'a Attach,
    #[serde(flatten)]
    lists: &'a FurtherLists,
}

#[derive(Serialize)]
struct StateParameters<'a, V> {
    edits: &'a [Edit<V>],
}

#[derive(Serialize)]
struct NotifyParameters<'a, E> {
    path: &'a str,
    event: &'a E,
}

impl Connection {
    /// Connects to the agent's socket for applications, and attaches.
    ///
    /// # Errors
    /// The agent does not run, or refuses the application.
    pub fn attach(socket: &Path, attach: &Attach) -> Result<Self, RequestError> {
        Self::attach_with(socket, attach, &FurtherLists::default())
    }

    /// Does the same for a program that says what becomes of its leftovers.
    ///
    /// # Errors
    /// The agent does not run, or refuses the application.
    pub fn attach_with_leftovers(
        socket: &Path,
        attach: &Attach,
        leftovers: Leftovers,
    ) -> Result<Self, RequestError> {
        let options = AttachOptions { leftovers: Some(leftovers), ..AttachOptions::default() };
        Self::attach_with_options(socket, attach, options)
    }

    /// Does the same for a program that leaves some defaults.
    ///
    /// # Errors
    /// The agent does not run, or refuses the application.
    pub fn attach_with_options(
        socket: &Path,
        attach: &Attach,
        options: AttachOptions,
    ) -> Result<Self, RequestError> {
        Self::attach_with(socket, attach, &FurtherLists { options, ..FurtherLists::default() })
    }

    pub(crate) fn attach_with(
        socket: &Path,
        attach: &Attach,
        lists: &FurtherLists,
    ) -> Result<Self, RequestError> {
        let stream = UnixStream::connect(socket).map_err(RequestError::NotSent)?;

        // The kernel accepts connections for an agent that hangs, too.
        stream.set_read_timeout(Some(CONNECT_TIMEOUT)).map_err(RequestError::NotSent)?;
        let connection = match Self::attach_stream(stream, attach, lists) {
            Err(RequestError::OutcomeUnknown(error)) if error.kind() == ErrorKind::WouldBlock => {
                return Err(RequestError::NotSent(ErrorKind::TimedOut.into()));
            }
            other => other?,
        };

        connection.reader.get_ref().set_read_timeout(None).map_err(RequestError::NotSent)?;
        Ok(connection)
    }

    pub(crate) fn attach_stream(
        stream: UnixStream,
        attach: &Attach,
        lists: &FurtherLists,
    ) -> Result<Self, RequestError> {
        let writer = Writer::new(stream.try_clone().map_err(RequestError::NotSent)?);
        let reader = BufReader::with_capacity(READ_BYTES, stream);
        let mut connection = Self { reader, writer, last_id: 0, kept: VecDeque::new() };

        let protocol = PROTOCOL_VERSION;
        let mut params = serde_json::json!(AttachParameters { protocol, attach, lists });
        if let Some(phases) = params.get_mut("phases").and_then(serde_json::Value::as_array_mut) {
            phases.extend(lists.is_active_only.then(|| "active-only".into()));
        }

        let welcome = connection.request("attach", &params)?;
        let welcome: serde_json::Value = serde_json::from_str(welcome.get()).unwrap_or_default();
        if welcome.get("protocol") != Some(&PROTOCOL_VERSION.into()) {
            let message = "the agent is too old for this library, which needs 0.1.8 or later";
            return Err(RequestError::Rejected(
                Failure::new(message).with_tag("operation-not-supported"),
            ));
        }
        Ok(connection)
    }

    /// Returns the half that sends answers.
    #[must_use]
    pub fn writer(&self) -> &Writer {
        &self.writer
    }

    /// Returns whether there is input that the file descriptor does not show any more.
    #[must_use]
    pub fn has_input(&self) -> bool {
        !self.kept.is_empty() || !self.reader.buffer().is_empty()
    }

    /// Waits for the next message. A request with an unknown method is answered already.
    ///
    /// # Errors
    /// The connection has ended, or a line is not a message.
    pub fn receive(&mut self) -> io::Result<Message> {
        match self.kept.pop_front() {
            Some(message) => Ok(message),
            None => self.read(),
        }
    }

    /// Edits the state at the paths that `attach` has announced.
    ///
    /// # Errors
    /// An edit is not valid, or the connection has failed.
    pub fn push(&mut self, edits: &[Edit<impl Serialize>]) -> Result<(), RequestError> {
        self.request("state", &StateParameters { edits })?;
        Ok(())
    }

    /// Sends a notification. `path` is the node that contains it, or `/`.
    ///
    /// # Errors
    /// The notification is not valid, or the connection has failed.
    pub fn notify(&mut self, path: &str, event: &impl Serialize) -> Result<(), RequestError> {
        self.request("notify", &NotifyParameters { path, event })?;
        Ok(())
    }

    /// Sends any request, and waits for its result. Other messages are kept for
    /// [`Connection::receive`], so the request must not depend on an answer to one of them.
    ///
    /// # Errors
    /// The agent rejects the request, or the connection has failed.
    pub fn request(
        &mut self,
        method: &str,
        params: &impl Serialize,
    ) -> Result<Box<RawValue>, RequestError> {
        self.last_id += 1;
        self.writer.request(self.last_id, method, params).map_err(RequestError::NotSent)?;

        while self.kept.len() < KEPT_MESSAGES_MAX {
            match self.read().map_err(RequestError::OutcomeUnknown)? {
                Message::Response { id, result } if id == self.last_id => {
                    return result.map_err(RequestError::Rejected);
                }
                Message::Closing(reason) => {
                    return Err(RequestError::OutcomeUnknown(io::Error::other(reason)));
                }
                message => self.kept.push_back(message),
            }
        }

        let reason = format!("{KEPT_MESSAGES_MAX} other messages came before the response");
        Err(RequestError::OutcomeUnknown(io::Error::other(reason)))
    }

    fn read(&mut self) -> io::Result<Message> {
        // The protocol has no limit for this line: it can hold a whole datastore.
        let mut line = String::new();
        if self.reader.read_line(&mut line)? == 0 {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed"));
        }

        let message = Message::parse(&line)?;
        if let Message::Unknown { id: Some(id) } = message {
            self.writer.reject_method(id)?;
        }
        Ok(message)
    }
}

impl AsFd for Connection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.reader.get_ref().as_fd()
    }
}

impl RequestError {
    /// Returns the `error-tag`, if the agent has rejected the request.
    #[must_use]
    pub fn tag(&self) -> Option<&str> {
        match self {
            Self::Rejected(failure) => failure.tag.as_deref(),
            Self::NotSent(_) | Self::OutcomeUnknown(_) => None,
        }
    }
}

impl fmt::Display for RequestError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotSent(error) | Self::OutcomeUnknown(error) => error.fmt(formatter),
            Self::Rejected(failure) => failure.fmt(formatter),
        }
    }
}

impl std::error::Error for RequestError {}
