//! A connection to the agent.

use anyhow::{Result, anyhow};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(100);
const READ_BYTES: usize = 64 << 10;
/// The length at which an answer is divided.
const PART_BYTES: usize = 24 << 10;

/// The work on one connection.
pub(crate) trait Job: Send {
    /// Returns the parameters of `attach`.
    fn attach(&self) -> Value;
    /// Serves until the connection or the kernel fails.
    fn serve(&mut self, agent: &mut Agent) -> Result<()>;
}

/// An attached connection.
pub(crate) struct Agent(BufReader<UnixStream>);

/// A message of the agent.
#[derive(Deserialize)]
pub(crate) struct Message {
    pub(crate) id: Option<u64>,
    #[serde(default)]
    pub(crate) method: String,
    params: Option<Box<RawValue>>,
    error: Option<Rejection>,
}

/// An error that the agent has sent.
#[derive(Debug, Deserialize, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Rejection {
    message: String,
    #[serde(default)]
    data: Value,
}

/// The answer to a `read` of a list, which is sent while it grows.
pub(crate) struct Rows<'a> {
    agent: &'a mut Agent,
    id: u64,
    text: Vec<u8>,
}

/// Carries out a job on one connection after the other. Returns only if the agent refuses it for good.
pub(crate) fn run(socket: &Path, job: &mut dyn Job) -> anyhow::Error {
    let (attach, mut reported) = (job.attach(), String::new());
    let application = attach.get("application").and_then(Value::as_str).unwrap_or_default();
    loop {
        let served = Agent::attach(socket, &attach).and_then(|mut agent| {
            tracing::info!(application, "attached");
            reported.clear();
            job.serve(&mut agent)
        });
        let Err(error) = served else { continue };
        match error.downcast_ref::<Rejection>().and_then(|it| it.data.get("tag")?.as_str()) {
            Some("invalid-value") => {
                return anyhow!(
                    "{error}: the agent needs the modules quorate-linux and iana-if-type, and the features ietf-interfaces:*"
                );
            }
            Some("access-denied") => return error,
            _ if reported == error.to_string() => {}
            _ => {
                reported = error.to_string();
                tracing::warn!(application, socket = %socket.display(), %error, "waiting for the agent");
            }
        }
        std::thread::park_timeout(RETRY_PAUSE);
    }
}

impl Agent {
    fn attach(socket: &Path, params: &Value) -> Result<Self> {
        let mut agent = Self(BufReader::with_capacity(READ_BYTES, UnixStream::connect(socket)?));
        agent.request("attach", params)??;
        Ok(agent)
    }

    /// Waits for the next message.
    pub(crate) fn next(&mut self) -> Result<Message> {
        let line =
            (&mut self.0).lines().next().ok_or_else(|| anyhow!("the connection was closed"))??;
        Ok(serde_json::from_str(&line)?)
    }

    /// Waits until the agent or `other` has sent something, or until the time is over. Returns true for the agent.
    pub(crate) fn wait(&self, other: &impl AsFd, time: Option<Duration>) -> Result<bool> {
        if !self.0.buffer().is_empty() {
            return Ok(true);
        }
        let (mut both, time) = (
            [PollFd::new(self.0.get_ref(), PollFlags::IN), PollFd::new(other, PollFlags::IN)],
            time.map(Timespec::try_from).transpose()?,
        );
        rustix::io::retry_on_intr(|| poll(&mut both, time.as_ref()))?;
        Ok(!both[0].revents().is_empty())
    }

    /// Sends a request, and waits for its response. The agent must have nothing else to say meanwhile.
    pub(crate) fn request(
        &mut self,
        method: &str,
        params: &impl std::fmt::Display,
    ) -> Result<Result<(), Rejection>> {
        self.send(&format!("\"id\":1,\"method\":\"{method}\",\"params\":{params}"))?;
        Ok(self.next()?.error.map_or(Ok(()), Err))
    }

    /// Answers a request with a result or an error object.
    pub(crate) fn answer(&mut self, id: u64, answer: Result<Value, Value>) -> io::Result<()> {
        self.send(&match answer {
            Ok(result) => format!("\"id\":{id},\"result\":{result}"),
            Err(error) => format!("\"id\":{id},\"error\":{error}"),
        })
    }

    /// Answers a `read` with the rows that `write` adds.
    pub(crate) fn answer_rows(
        &mut self,
        id: u64,
        write: impl FnOnce(&mut Rows<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut rows = Rows { agent: self, id, text: Vec::new() };
        let written = write(&mut rows).and_then(|()| rows.flush());
        self.answer(id, written.map(|()| json!({})).map_err(|error| failure(&error.to_string())))
    }

    fn send(&mut self, members: &str) -> io::Result<()> {
        self.0.get_mut().write_all(format!("{{\"jsonrpc\":\"2.0\",{members}}}\n").as_bytes())
    }
}

impl Message {
    /// Parses the parameters.
    pub(crate) fn params<T: DeserializeOwned>(&self) -> Result<T> {
        Ok(serde_json::from_str(self.params.as_deref().map_or("{}", RawValue::get))?)
    }
}

impl Rows<'_> {
    /// Adds an entry.
    pub(crate) fn add(&mut self, row: &impl serde::Serialize) -> io::Result<()> {
        self.text.extend((!self.text.is_empty()).then_some(b','));
        serde_json::to_writer(&mut self.text, row)?;
        if self.text.len() < PART_BYTES { Ok(()) } else { self.flush() }
    }

    fn flush(&mut self) -> io::Result<()> {
        let (id, rows) =
            (self.id, String::from_utf8(std::mem::take(&mut self.text)).map_err(io::Error::other)?);
        self.agent.send(&format!(
            "\"method\":\"part\",\"params\":{{\"response\":{id},\"data\":[{rows}]}}"
        ))
    }
}

/// Returns the error object for a failure of the application.
pub(crate) fn failure(message: &str) -> Value {
    json!({ "code": 2, "message": message })
}
