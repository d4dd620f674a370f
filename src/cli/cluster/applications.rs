//! `quorate applications`: lists the applications of this node, and what those of all members lack.

use super::call;
use super::state;
use crate::cli::client::NetconfClient;
use crate::cli::inspector::{Inspector, OutputFormat};
use crate::daemon::configuration::{DEFAULT_SOCKET, sibling_socket_path};
use crate::status::parts::{ApplicationStatus, UnappliedStatus};
use crate::status::state::ClusterStatus;
use clap::Args;
use quorate_model::base::text::table::Table;
use quorate_protocols::shell::output::applications::{UNAPPLIED_LEAFS, unapplied_table};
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

The word released is added while changes go on without the application, because of --release.

BEHIND counts the revisions that concern the application and that it has not answered.
MISSED counts its missed deadlines.

A second table lists the paths at which a device may differ from running, for all connected members.
CAUSE is one of:
  failed    the application has reported a failure
  pending   it is absent, or has not answered
  missed    the node was deleted while it was away

These paths and LAST ERROR can contain data, so the access rules hide them unless they permit them explicitly.";

/// List the applications of this node, and what they have not applied.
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
    /// Give an application that has failed the whole configuration again, now and on all members.
    #[arg(long, value_name = "NAME", group = "action", conflicts_with_all = ["coverage", "trace", "json"])]
    retry: Option<String>,
    /// End the alarms of an application that no retry can end. If it is absent, remove it from the list.
    #[arg(long, value_name = "NAME", group = "action", conflicts_with_all = ["coverage", "trace", "json"])]
    forget: Option<String>,
    /// Let changes go on without a validator or a required application that does not work, on all members.
    #[arg(long, value_name = "NAME", group = "action", conflicts_with_all = ["coverage", "trace", "json", "member"])]
    release: Option<String>,
    /// The member for --retry or --forget.
    #[arg(long, value_name = "NAME", requires = "action", allow_hyphen_values = true)]
    member: Option<String>,
    /// The application socket, for --coverage and --trace. By default, it is next to the NETCONF socket.
    #[arg(long, value_name = "PATH")]
    applications: Option<PathBuf>,
    /// The agent's local socket for NETCONF.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
}

impl ApplicationsArguments {
    pub(in crate::cli) fn run(self) -> anyhow::Result<ExitCode> {
        if self.coverage || self.trace.is_some() {
            let sibling = sibling_socket_path(&self.socket, "applications");
            let form = if self.json { OutputFormat::Json } else { OutputFormat::Text };
            let mut inspector = Inspector::connect(&self.applications.unwrap_or(sibling), form)?;
            match self.trace {
                Some(name) => inspector.trace(&name)?,
                None => inspector.coverage()?,
            }
            return Ok(ExitCode::SUCCESS);
        }

        let mut client = NetconfClient::connect(&self.socket)?;
        let text = match (&self.retry, &self.forget, &self.release) {
            (Some(name), ..) => {
                self.act(&mut client, "retry-application", name)?;
                let members = self.member.as_deref().unwrap_or("the connected members");
                format!("No failure of {name} is left on {members}.\n")
            }
            (_, Some(name), _) => {
                self.act(&mut client, "forget-application", name)?;
                let member = self.member.as_deref().unwrap_or("this member");
                format!(
                    "On {member}, {name} has no alarm left that only an operator can end.\n\
                     If it is absent there and not required, changes no longer need it.\n"
                )
            }
            (.., Some(name)) => {
                self.act(&mut client, "release-application", name)?;
                format!(
                    "Released each copy of {name} that does not work now, until it works again.\n\
                     A copy that works is not released, so changes still need it if it fails later.\n"
                )
            }
            (None, None, None) => self.list(&mut client)?,
        };
        client.close()?;
        io::stdout().write_all(text.as_bytes())?;
        Ok(ExitCode::SUCCESS)
    }

    fn act(&self, client: &mut NetconfClient, operation: &str, name: &str) -> anyhow::Result<()> {
        let member = self.member.as_deref().map(|member| ("member", member));
        call(client, operation, [("name", name)].into_iter().chain(member).collect()).map(drop)
    }

    fn list(&self, client: &mut NetconfClient) -> anyhow::Result<String> {
        let state = state::read(client, "")?.map(|state| state::parsed(&state));
        let ClusterStatus { mut applications, unapplied, .. } = state.unwrap_or_default();
        if !self.json {
            let row = |it: &UnappliedStatus| {
                UNAPPLIED_LEAFS.map(|leaf| it.get(leaf).cloned().unwrap_or_default())
            };
            return Ok(table(&applications) + &unapplied_table(unapplied.iter().map(row).collect()));
        }

        for application in &mut applications {
            let is_own = |it: &&UnappliedStatus| it.get("application") == Some(&application.name);
            application.unapplied = unapplied.iter().filter(is_own).cloned().collect();
        }
        Ok(serde_json::to_string_pretty(&applications)? + "\n")
    }
}

fn table(applications: &[ApplicationStatus]) -> String {
    if applications.is_empty() {
        return "No application has attached to this node.\n".to_owned();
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
            format!("{}{}", it.presence, if it.released { ", released" } else { "" }),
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
