//! `quorate applications`: lists the applications of this node, and the advice about them.

use super::advice::{Line, Severity};
use super::state::{self, ClusterStatus, MemberStatus};
use crate::cli::client::{NetconfClient, XmlElement};
use crate::cli::table::Table;
use crate::daemon::configuration::DEFAULT_SOCKET;
use clap::Args;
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

/// Returns the advice about applications that are away, or that could not apply a change.
pub(super) fn advice(state: &ClusterStatus) -> Vec<Line> {
    let is_own = |member: &&MemberStatus| state.member_name.as_ref() == Some(&member.name);
    // Changes pass a member that is cut off, or whose disk is full.
    let is_asked =
        state.leader.is_some() && !state.members.iter().filter(is_own).any(|it| it.disk_full);
    let mut lines = Vec::new();
    for ApplicationStatus { name, required, presence, since, alarm, .. } in &state.applications {
        let away = match &**presence {
            "absent" if *required => Some("has not been connected"),
            "starting" if *required => Some("has been starting"),
            "late" => Some("has not answered"),
            _ => None,
        };
        lines.extend(away.map(|away| match required {
            true if !is_asked => format!("The required application {name} {away} since {since}."),
            true => format!(
                "The required application {name} {away} since {since}. Changes of its paths are \
                 refused until it works."
            ),
            false => format!(
                "The application {name} {away} since {since}. Changes are committed without its \
                 vote until it answers."
            ),
        }));
        lines.extend(alarm.as_ref().map(|alarm| {
            format!(
                "The application {name} {alarm}. The change is committed, but the device may not use it."
            )
        }));
    }
    let line = |text| Line::new(Severity::Degraded, text).remedy("See: quorate applications");
    lines
        .into_iter()
        .map(line)
        .chain(state.applications.iter().filter_map(missed_changes))
        .collect()
}

/// Returns a hint if an optional application is gone, and changes have passed it by.
fn missed_changes(application: &ApplicationStatus) -> Option<Line> {
    let ApplicationStatus { name, required, presence, since, revisions_behind, .. } = application;
    let text = format!(
        "The application {name} has not been connected since {since}, and has not got the newest \
         changes."
    );
    (presence == "absent" && !required && *revisions_behind > 0)
        .then(|| Line::new(Severity::Hint, text))
}

#[cfg(test)]
mod tests {
    use super::{ApplicationStatus, ClusterStatus, MemberStatus, advice};

    #[track_caller]
    fn check(leader: Option<&str>, disk_full: bool, says_refused: bool) {
        let (name, presence) = ("n1".to_owned(), "absent".to_owned());
        let state = ClusterStatus {
            member_name: Some(name.clone()),
            leader: leader.map(str::to_owned),
            members: vec![MemberStatus { name, disk_full, ..MemberStatus::default() }],
            applications: vec![ApplicationStatus {
                required: true,
                presence,
                ..Default::default()
            }],
            ..ClusterStatus::default()
        };
        assert_eq!(advice(&state)[0].to_string().contains("are refused"), says_refused);
    }

    #[test]
    fn only_a_member_that_is_asked_says_that_a_required_application_blocks_changes() {
        check(Some("n2"), false, true);
        check(Some("n2"), true, false);
        check(None, false, false);
    }
}
