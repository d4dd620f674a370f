//! `quorate applications --coverage` and `--trace`, which use the socket for applications.

use crate::app_protocol::coverage::Gaps;
use crate::app_protocol::message;
use crate::app_protocol::trace_masking::Sender;
use anyhow::{Context, bail, ensure};
use quorate_client::limits::CONNECT_TIMEOUT;
use quorate_protocols::shell::grammar::words::printable;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

/// A connection that asks about the other applications.
pub(super) struct Inspector {
    socket: BufReader<UnixStream>,
    form: OutputFormat,
}

/// The form of the output.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OutputFormat {
    Text,
    Json,
}

/// The parameters of `traced`.
#[derive(Deserialize)]
struct Traced {
    time: String,
    from: Sender,
    missed: u64,
    message: Option<Map<String, Value>>,
}

impl Inspector {
    pub(super) fn connect(path: &Path, form: OutputFormat) -> anyhow::Result<Self> {
        let socket = UnixStream::connect(path)
            .with_context(|| format!("cannot connect to {}", path.display()))?;
        socket.set_read_timeout(Some(CONNECT_TIMEOUT))?;

        let mut inspector = Self { socket: BufReader::new(socket), form };
        inspector.request("attach", &json!({ "protocol": 3, "application": "quorate" }))?;
        Ok(inspector)
    }

    pub(super) fn coverage(&mut self) -> anyhow::Result<()> {
        let gaps: Gaps = serde_json::from_value(self.request("coverage", &json!({}))?)?;
        let mut out = io::stdout();
        if self.form == OutputFormat::Json {
            return Ok(writeln!(out, "{}", serde_json::to_string_pretty(&gaps)?)?);
        }
        if gaps == Gaps::default() {
            return Ok(writeln!(out, "The applications cover all of the device's models.")?);
        }

        for (heading, paths) in [
            ("Configuration that no application follows:", gaps.configuration),
            ("State that no application serves:", gaps.state),
            ("Operations that no application serves:", gaps.operations),
        ] {
            if !paths.is_empty() {
                writeln!(out, "{heading}\n  {}", paths.join("\n  "))?;
            }
        }
        Ok(())
    }

    /// Prints the messages until the agent or the reader of the output ends.
    pub(super) fn trace(&mut self, name: &str) -> anyhow::Result<()> {
        self.request("trace", &json!({ "application": name }))?;
        self.socket.get_ref().set_read_timeout(None)?;
        writeln!(io::stderr(), "Tracing {name} until Ctrl-C. > marks the messages that it sends.")?;

        loop {
            let params = self.receive("params")?;
            let line = match self.form {
                OutputFormat::Json => params.to_string(),
                OutputFormat::Text => serde_json::from_value::<Traced>(params)?.into_text(),
            };
            if writeln!(io::stdout(), "{line}").is_err() {
                return Ok(());
            }
        }
    }

    fn request(&mut self, method: &str, params: &Value) -> anyhow::Result<Value> {
        self.socket.get_mut().write_all(&message::request(1, method, &params.to_string()))?;
        self.receive("result")
    }

    /// Returns a member of the next message.
    fn receive(&mut self, member: &str) -> anyhow::Result<Value> {
        let mut line = String::new();
        let length = self.socket.read_line(&mut line).context("the agent does not answer")?;
        ensure!(length > 0, "the agent has closed the connection");

        let mut message: Value = serde_json::from_str(&line)?;
        if let Some(reason) = message.pointer("/error/message").and_then(Value::as_str) {
            bail!("{reason}");
        }
        message.get_mut(member).map(Value::take).context("the agent has sent an unknown message")
    }
}

impl Traced {
    fn into_text(self) -> String {
        let arrow = if self.from == Sender::Application { '>' } else { '<' };
        let message = match self.message {
            Some(mut members) => {
                members.remove("jsonrpc");
                Value::Object(members).to_string()
            }
            None => "(a line that is too long, or no message)".to_owned(),
        };

        let line = format!("{} {arrow} {}", self.time, printable(&message));
        match self.missed {
            0 => line,
            missed => format!("({missed} messages are left out)\n{line}"),
        }
    }
}
