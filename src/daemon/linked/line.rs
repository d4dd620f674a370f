//! One connection of a linked application. Its thread reads, and connects again until the agent stops.

use super::client::Failure;
use crate::application::message::printable;
use crate::base::limits::{APPLICATION_LINE_BYTES_MAX, APPLICATION_PART_BYTES};
use crate::runtime::lock;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

const START_WAIT: Duration = Duration::from_secs(60);
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// Hands the agent its end of a socket pair. It is closed when the agent has stopped.
pub(in crate::daemon) type Connector = tokio::sync::mpsc::Sender<UnixStream>;

/// The connection.
#[derive(Default)]
pub(super) struct AgentLine {
    state: Mutex<LineState>,
    changed: Condvar,
}

#[derive(Default)]
struct LineState {
    /// `None` unless the application is attached.
    writer: Option<Arc<Mutex<UnixStream>>>,
    has_stopped: bool,
    last_id: u64,
    waiting: BTreeMap<u64, SyncSender<AgentMessage>>,
}

/// A message of the agent.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AgentMessage {
    pub(super) id: Option<u64>,
    pub(super) method: Option<String>,
    pub(super) params: Value,
    result: Value,
    error: Option<Value>,
}

/// The way to answer one request, on the connection on which it came.
pub(super) struct LineReply {
    id: u64,
    writer: Arc<Mutex<UnixStream>>,
}

impl AgentLine {
    /// Attaches, and starts the thread that gives the agent's requests and notifications to `handle`.
    pub(super) fn start(
        self: &Arc<Self>,
        connector: Connector,
        attach: Value,
        mut handle: Box<dyn FnMut(AgentMessage) + Send>,
    ) -> anyhow::Result<()> {
        let (line, mut reader) = (Arc::clone(self), Some(self.attach(&connector, &attach)?));
        // The thread needs no owner: it ends soon after the agent.
        std::thread::Builder::new().name("application".to_owned()).spawn(move || {
            while !connector.is_closed() {
                while let Some(message) = reader.as_mut().and_then(read) {
                    if message.method.is_some() {
                        handle(message);
                    } else if let Some(waiting) =
                        message.id.and_then(|id| lock(&line.state).waiting.remove(&id))
                    {
                        waiting.send(message).unwrap_or_default();
                    }
                }
                line.detach();
                std::thread::park_timeout(RECONNECT_PAUSE);
                reader = line.attach(&connector, &attach).ok();
            }
            *lock(&line.state) = LineState { has_stopped: true, ..LineState::default() };
            line.changed.notify_all();
        })?;
        Ok(())
    }

    fn attach(
        &self,
        connector: &Connector,
        attach: &Value,
    ) -> anyhow::Result<BufReader<UnixStream>> {
        let (ours, theirs) = UnixStream::pair()?;
        connector.try_send(theirs)?;
        let (writer, mut reader) = (Arc::new(Mutex::new(ours.try_clone()?)), BufReader::new(ours));
        write(&writer, &format!("\"id\":0,\"method\":\"attach\",\"params\":{attach}"))?;
        read(&mut reader).ok_or_else(not_running)?.into_result()?;
        lock(&self.state).writer = Some(writer);
        self.changed.notify_all();
        Ok(reader)
    }

    fn detach(&self) {
        let mut state = lock(&self.state);
        state.writer = None;
        state.waiting.clear();
    }

    pub(super) fn request(&self, method: &str, params: &Value) -> Result<Value, Failure> {
        let state = self.changed.wait_timeout_while(lock(&self.state), START_WAIT, |it| {
            it.writer.is_none() && !it.has_stopped
        });
        let (mut state, _) = state.unwrap_or_else(PoisonError::into_inner);
        let writer = state.writer.clone().ok_or_else(not_running)?;
        state.last_id += 1;
        let (id, (sender, response)) = (state.last_id, sync_channel(1));
        state.waiting.insert(id, sender);
        drop(state);
        write(&writer, &format!("\"id\":{id},\"method\":{},\"params\":{params}", json!(method)))
            .inspect_err(|_| drop(lock(&self.state).waiting.remove(&id)))?;
        let unknown = |_closed| Failure {
            app_tag: Some("quorate:outcome-unknown".to_owned()),
            ..Failure::new("the session has ended: the request may have taken effect")
        };
        response.recv().map_err(unknown)?.into_result()
    }

    pub(super) fn reply_to(&self, id: u64) -> Option<LineReply> {
        Some(LineReply { id, writer: lock(&self.state).writer.clone()? })
    }
}

impl LineReply {
    /// Sends the result of the function for a request with this method.
    pub(super) fn send(&self, method: &str, result: Result<Value, Failure>) {
        let Err(Failure { message, tag, app_tag, path }) =
            result.and_then(|value| self.send_result(method, value))
        else {
            return;
        };
        let error = json!({ "code": 1, "message": printable(&message), "data": { "tag": tag, "app-tag": app_tag, "path": path } });
        // Without a connection, nobody waits for the answer.
        write(&self.writer, &format!("\"id\":{},\"error\":{error}", self.id)).unwrap_or_default();
    }

    fn send_result(&self, method: &str, value: Value) -> Result<(), Failure> {
        let id = self.id;
        let member = match (method, value) {
            ("read", Value::Array(rows)) => {
                let mut part = String::new();
                for row in rows {
                    if part.len() >= APPLICATION_PART_BYTES {
                        write(
                            &self.writer,
                            &format!(
                                "\"method\":\"part\",\"params\":{{\"response\":{id},\"data\":[{part}]}}"
                            ),
                        )?;
                        part.clear();
                    }
                    part.extend([if part.is_empty() { "" } else { "," }, &row.to_string()]);
                }
                format!("\"data\":[{part}]")
            }
            ("read", value) => format!("\"data\":{value}"),
            ("call", value) => format!("\"output\":{value}"),
            (_, value) => format!("\"groups\":{value}"),
        };
        write(&self.writer, &format!("\"id\":{id},\"result\":{{{member}}}"))
    }
}

impl AgentMessage {
    fn into_result(self) -> Result<Value, Failure> {
        let Some(error) = self.error else { return Ok(self.result) };
        let text = |pointer| Some(error.pointer(pointer)?.as_str()?.to_owned());
        Err(Failure {
            message: text("/message").unwrap_or_default(),
            tag: text("/data/tag"),
            app_tag: text("/data/app-tag"),
            path: text("/data/path"),
        })
    }
}

fn read(reader: &mut BufReader<UnixStream>) -> Option<AgentMessage> {
    serde_json::from_str(&reader.lines().next()?.ok()?).ok()
}

fn write(writer: &Mutex<UnixStream>, members: &str) -> Result<(), Failure> {
    let line = format!("{{\"jsonrpc\":\"2.0\",{members}}}\n");
    if line.len() > APPLICATION_LINE_BYTES_MAX {
        return Err(Failure::new(format!(
            "the message has more than {APPLICATION_LINE_BYTES_MAX} bytes"
        )));
    }
    lock(writer).write_all(line.as_bytes()).map_err(|_closed| not_running())
}

fn not_running() -> Failure {
    Failure::new("the agent does not run")
}
