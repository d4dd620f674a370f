//! `quorate applications`: lists the applications of this node.

use super::state::{self, ClusterStatus};
use crate::cli::client::{NetconfClient, XmlElement};
use crate::cli::inspector::{Form, Inspector};
use crate::daemon::configuration::{DEFAULT_SOCKET, socket_beside};
use clap::Args;
use quorate_model::base::table::Table;
use serde::Serialize;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Each member has its own applications. STATE is one of:
  starting  connected; it has not processed the whole configuration yet, or does not vote yet
  present   connected and working
  late      it has missed the deadline of a vote, and is not asked until it answers
  absent    not connected; PROCESS and ACCOUNT are those of its last connection
  linked    Rust code in the process of the agent

BEHIND counts the revisions that concern the application and that it has not answered.
LAST ERROR can contain data, so the access rules hide it unless they permit it explicitly.";

/// List the applications of this node.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(in crate::cli) struct ApplicationsArguments {
    /// Print the list as JSON.
    #[arg(long)]
    json: bool,
    /// List the configuration that nobody follows, and the state and operations that nobody serves.
    #[arg(long)]
    coverage: bool,
    /// Show the messages of an application until Ctrl-C, without secrets.
    #[arg(long, value_name = "NAME", conflicts_with = "coverage")]
    trace: Option<String>,
    /// The application socket, for these two flags. By default, it is next to the NETCONF socket.
    #[arg(long, value_name = "PATH")]
    applications: Option<PathBuf>,
    /// The agent's local socket for NETCONF.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
}

/// An entry of the list `application`.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct ApplicationStatus {
    name: String,
    required: bool,
    presence: String,
    since: String,
    process: Option<u32>,
    account: Option<String>,
    revisions_behind: u64,
    refusals: u64,
    missed_deadlines: u64,
    alarm: Option<String>,
    last_error: Option<String>,
    last_error_time: Option<String>,
}

impl ApplicationsArguments {
    pub(in crate::cli) fn run(self) -> anyhow::Result<ExitCode> {
        if self.coverage || self.trace.is_some() {
            let beside = socket_beside(&self.socket, "applications");
            let form = if self.json { Form::Json } else { Form::Text };
            let mut inspector = Inspector::connect(&self.applications.unwrap_or(beside), form)?;
            match self.trace {
                Some(name) => inspector.trace(&name)?,
                None => inspector.coverage()?,
            }
            return Ok(ExitCode::SUCCESS);
        }

        let mut client = NetconfClient::connect(&self.socket)?;
        let state = state::read(&mut client, "application")?;
        let all = state.map(|state| ClusterStatus::of(&state).applications).unwrap_or_default();
        let text = if self.json { serde_json::to_string_pretty(&all)? + "\n" } else { table(&all) };
        client.close()?;
        io::stdout().write_all(text.as_bytes())?;
        Ok(ExitCode::SUCCESS)
    }
}

impl ApplicationStatus {
    pub(super) fn of(entry: &XmlElement) -> Self {
        let text = |name| entry.value(name).map(str::to_owned);
        Self {
            name: text("name").unwrap_or_default(),
            required: entry.get("required").unwrap_or(false),
            presence: text("presence").unwrap_or_default(),
            since: text("since").unwrap_or_default(),
            process: entry.get("process"),
            account: text("account"),
            revisions_behind: entry.get("revisions-behind").unwrap_or(0),
            refusals: entry.get("refusals").unwrap_or(0),
            missed_deadlines: entry.get("missed-deadlines").unwrap_or(0),
            alarm: text("alarm"),
            last_error: text("last-error"),
            last_error_time: text("last-error-time"),
        }
    }
}

fn table(applications: &[ApplicationStatus]) -> String {
    if applications.is_empty() {
        return "No application has attached since this node started.\n".to_owned();
    }
    let mut table = Table::new(&[
        "NAME",
        "STATE",
        "SINCE",
        "PROCESS",
        "ACCOUNT",
        "BEHIND",
        "REFUSALS",
        "MISSED",
        "LAST ERROR",
    ]);
    for it in applications {
        let error = it.last_error_time.as_ref().zip(it.last_error.as_ref());
        table.line([
            format!("{}{}", it.name, if it.required { " (required)" } else { "" }),
            it.presence.clone(),
            it.since.clone(),
            it.process.map(|process| process.to_string()).unwrap_or_default(),
            it.account.clone().unwrap_or_default(),
            it.revisions_behind.to_string(),
            it.refusals.to_string(),
            it.missed_deadlines.to_string(),
            error.map(|(time, text)| format!("{time} {text}")).unwrap_or_default(),
        ]);
    }
    table.to_string()
}
