//! The connection to the agent.

use crate::arguments::PamArguments;
use crate::worker::{self, PamLogin};
use anyhow::{Context, Result, anyhow, bail};
use serde::Deserialize;
use serde_json::{Value, json};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(200);
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// Error codes of the application protocol.
const REJECTED: i32 = 1;
const UNKNOWN_METHOD: i32 = -32601;

/// The sending half of the connection, which the threads of all logins share.
#[derive(Clone)]
struct AgentWriter(Arc<Mutex<UnixStream>>);

/// A message of the agent.
#[derive(Default, Deserialize)]
#[serde(default)]
struct AgentMessage {
    id: Option<u64>,
    method: String,
    params: Value,
    error: Option<AttachRefusal>,
}

#[derive(Debug, Deserialize, thiserror::Error)]
#[error("{message}")]
struct AttachRefusal {
    message: String,
    #[serde(default)]
    data: Value,
}

/// Serves one connection after the other. Returns only if the agent refuses this application for good.
pub(crate) fn run(arguments: &PamArguments, deadline_ms: u64) -> anyhow::Error {
    let mut reported = String::new();
    loop {
        let served = attach(&arguments.socket, deadline_ms).and_then(|(reader, writer)| {
            tracing::info!("attached");
            reported.clear();
            serve(reader, &writer, &arguments.config)
        });
        let Err(error) = served else { continue };

        let refusal = error.downcast_ref::<AttachRefusal>();
        if refusal.and_then(|refusal| refusal.data.get("tag")?.as_str()) == Some("access-denied") {
            return anyhow!(
                "{error}: [applications] of the agent needs logins = \"pam\", \
                 and this account in accounts unless it is root"
            );
        }
        if reported != error.to_string() {
            reported = error.to_string();
            tracing::warn!(socket = %arguments.socket.display(), %error, "waiting for the agent");
        }

        #[expect(clippy::disallowed_methods, reason = "nothing announces that the agent is back")]
        std::thread::sleep(RETRY_PAUSE);
    }
}

fn attach(socket: &Path, deadline_ms: u64) -> Result<(BufReader<UnixStream>, AgentWriter)> {
    let stream = UnixStream::connect(socket)?;
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
    let mut reader = BufReader::new(stream.try_clone()?);
    let writer = AgentWriter(Arc::new(Mutex::new(stream)));

    let params =
        json!({ "protocol": 1, "application": "pam", "logins": true, "deadline-ms": deadline_ms });
    writer.send(&json!({ "jsonrpc": "2.0", "id": 1, "method": "attach", "params": params }))?;
    if let Some(refusal) = receive(&mut reader)?.error {
        bail!(refusal);
    }
    Ok((reader, writer))
}

/// Answers requests until the connection fails. The agent limits the logins without an answer, and thereby our threads.
fn serve(mut reader: BufReader<UnixStream>, writer: &AgentWriter, config: &Path) -> Result<()> {
    loop {
        let message = receive(&mut reader)?;
        // A cancelled login ends at its deadline, like any other.
        let Some(id) = message.id else { continue };

        if message.method != "login" {
            writer.fail(id, UNKNOWN_METHOD, "unknown method")?;
        } else if let Ok(login) = serde_json::from_value::<PamLogin>(message.params) {
            let writer = writer.clone();
            let config = config.to_owned();
            // If the answer cannot be sent, the reader finds the connection closed.
            std::thread::Builder::new().spawn(move || answer(&writer, id, &login, &config))?;
        } else {
            writer.fail(id, REJECTED, "PAM checks only passwords")?;
        }
    }
}

fn answer(writer: &AgentWriter, id: u64, login: &PamLogin, config: &Path) -> io::Result<()> {
    let PamLogin { user, source, .. } = login;
    match worker::ask(login, config) {
        Ok(groups) => {
            tracing::info!(user, source, ?groups, "admitted a user");
            writer.send(&json!({ "jsonrpc": "2.0", "id": id, "result": { "groups": groups } }))
        }
        Err(error) => {
            let reason = format!("{error:#}");
            tracing::warn!(user, source, reason, "refused a login");
            writer.fail(id, REJECTED, "the login is refused")
        }
    }
}

fn receive(reader: &mut BufReader<UnixStream>) -> Result<AgentMessage> {
    let line = reader.lines().next().context("the connection was closed")??;
    Ok(serde_json::from_str(&line)?)
}

impl AgentWriter {
    fn send(&self, message: &Value) -> io::Result<()> {
        let mut stream = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let sent = stream.write_all(format!("{message}\n").as_bytes());
        if sent.is_err() {
            stream.shutdown(std::net::Shutdown::Both)?;
        }
        sent
    }

    fn fail(&self, id: u64, code: i32, message: &str) -> io::Result<()> {
        let error = json!({ "code": code, "message": message });
        self.send(&json!({ "jsonrpc": "2.0", "id": id, "error": error }))
    }
}
