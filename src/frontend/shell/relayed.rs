//! The command `on`: another member shows its state, or carries out an operation (PROTOCOL E2).

use super::console::Console;
use super::{ShellResult, ShellSession};
use crate::service::ClientSession;
use crate::service::applications::outcome::Unapplied;
use crate::service::relay::{RelayKind, RelayedMessage};
use quorate_model::base::ids::Revision;
use quorate_model::base::text::screen::ScreenSize;
use quorate_model::state::input::decoded::Invocation;
use quorate_protocols::limits::RELAYED_REPLY_BYTES_MAX;
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::grammar::command::{self, MemberCommand, OutputSource, ShellCommand};
use quorate_protocols::shell::grammar::own_commands::OwnCommands;
use quorate_protocols::shell::grammar::request::call_of;
use quorate_protocols::shell::grammar::words::split;
use quorate_protocols::shell::output::pipes::Pipes;
use quorate_protocols::shell::output::show::Lines;
use serde::{Deserialize, Serialize};

/// The beginning of our messages, which continue in JSON. No message of NETCONF has it.
const MARK: &[u8] = b"\0shell";

/// The bytes of lines that fit a reply, also if JSON doubles them.
const OUTPUT_BYTES_MAX: usize = RELAYED_REPLY_BYTES_MAX / 3;

#[derive(Serialize, Deserialize)]
struct RelayedCommand {
    line: String,
    /// The width of the screen.
    columns: u16,
    /// In place of a command: the revision whose outcome in the applications is asked for.
    #[serde(default)]
    revision: Option<u64>,
}

#[derive(Default, Serialize, Deserialize)]
struct RelayedOutput {
    lines: Vec<String>,
    warnings: Vec<String>,
    errors: Vec<String>,
}

fn encode(message: &impl Serialize) -> Vec<u8> {
    [MARK, &serde_json::to_vec(message).unwrap_or_default()].concat()
}

fn decode<T: for<'de> Deserialize<'de>>(bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes.strip_prefix(MARK)?).ok()
}

/// Answers the request of another member, if it is one of the command line.
pub(in crate::frontend) async fn reply_to(
    session: &ClientSession,
    message: &[u8],
) -> Option<RelayedMessage> {
    let RelayedCommand { line, columns, revision } = decode(message)?;
    if let Some(revision) = revision {
        let warnings = outcome_of(session, Revision(revision)).await;
        let output = RelayedOutput { warnings, ..RelayedOutput::default() };
        return Some(RelayedMessage { bytes: encode(&output), is_error: false });
    }

    let reader = Box::new(tokio::io::empty());
    let console =
        Console::new(session, reader, Box::new(tokio::io::sink()), session.memory(), None);
    let mut shell = ShellSession::new(session, console);
    shell.console.screen_elsewhere = Some(ScreenSize { columns, rows: 0 });

    let mut output = RelayedOutput::default();
    match Box::pin(shell.relayed_lines(&line)).await {
        Ok(lines) => output.lines = lines,
        Err(stop) => {
            let ended = ShellError::new("the session has ended on that member");
            output.errors = shell.error_from(stop).unwrap_or(ended).messages;
        }
    }
    output.warnings = shell.complaints;
    Some(RelayedMessage { bytes: encode(&output), is_error: !output.errors.is_empty() })
}

/// Returns the warnings about the applications of this member that have not applied a revision.
async fn outcome_of(session: &ClientSession, revision: Revision) -> Vec<String> {
    let laggards = session.service().await_revision(revision).await;
    if laggards.is_empty() {
        return Vec::new();
    }
    let names = Vec::from_iter(laggards.iter().map(|it| &*it.application)).join(" ");

    // The reason of an application can contain any data that it has seen.
    let reason = laggards.into_iter().filter_map(|it| it.reason).filter(|_| session.client().admin);
    let fact = format!("these applications have not applied the change: {names}");
    [fact].into_iter().chain(reason).collect()
}

impl ShellSession<'_> {
    /// Warns unless the applications of another member have applied a revision, if it was made for one.
    /// The reply to the commit has named those in `unapplied` already.
    pub(super) async fn await_other_member(
        &mut self,
        revision: Revision,
        unapplied: Option<&Unapplied>,
    ) {
        let is_named = |member: &str| unapplied.is_some_and(|it| it.includes(member));
        let other =
            self.candidate.member().filter(|it| !self.session.is_on_member(it) && !is_named(it));
        let Some(member) = other.map(str::to_owned) else { return };

        let command =
            RelayedCommand { line: String::new(), columns: 0, revision: Some(revision.0) };
        let reply = self.session.relay(&member, encode(&command), RelayKind::Read).await;
        match reply.ok().and_then(|reply| decode::<RelayedOutput>(&reply.bytes)) {
            Some(output) => {
                for warning in output.warnings {
                    self.complain(format!("warning: {member}: {warning}"));
                }
            }
            None => self.complain(format!(
                "warning: {member} does not answer, so it may not have checked or applied the change"
            )),
        }
    }

    /// Returns the filtered lines of a command for any member.
    pub(super) async fn lines_of_member(&mut self, command: MemberCommand) -> ShellResult<Lines> {
        let MemberCommand { member, line, printed, mut pipes } = command;
        let lines = match printed {
            // Each member has the configuration of all, also of one that is away.
            OutputSource::Running(path) => self.running_lines(Some(&member), path, &pipes).await?,
            printed if self.session.is_on_member(&member) => self.lines(printed, &pipes).await?,
            _ => return self.relay(&member, line).await,
        };

        if !pipes.has_filters() {
            return Ok(lines);
        }
        let filter = move || pipes.take(&mut { lines }, usize::MAX).0;
        Ok(Box::new(self.session.work(filter).await.into_iter()))
    }

    async fn relay(&mut self, member: &str, line: String) -> ShellResult<Lines> {
        let (lines, warnings) = self.relay_with_warnings(member, line).await?;
        warnings.into_iter().for_each(|warning| self.complain(warning));
        Ok(lines)
    }

    /// Runs a command on any member, and leaves the warnings of a successful one to the caller.
    pub(super) async fn relay_with_warnings(
        &mut self,
        member: &str,
        line: String,
    ) -> ShellResult<(Lines, Vec<String>)> {
        self.console.flush().await?;
        let reply = self.session.relay(member, self.relayed_command(line), RelayKind::Read).await?;
        self.output_of(member, &reply)
    }

    /// Returns the message that lets another member carry out a command.
    pub(super) fn relayed_command(&self, line: String) -> Vec<u8> {
        let columns = u16::try_from(self.console.columns()).unwrap_or(u16::MAX);
        encode(&RelayedCommand { line, columns, revision: None })
    }

    /// Returns the lines and the warnings in the reply to such a message.
    pub(super) fn output_of(
        &mut self,
        member: &str,
        reply: &RelayedMessage,
    ) -> ShellResult<(Lines, Vec<String>)> {
        let Some(RelayedOutput { lines, warnings, errors }) = decode(&reply.bytes) else {
            let message = format!("the answer of {member} cannot be read: log in there");
            return Err(ShellError::new(message).into());
        };
        if !errors.is_empty() {
            warnings.into_iter().for_each(|warning| self.complain(warning));
            return Err(ShellError { at: None, messages: errors }.into());
        }
        Ok((Box::new(lines.into_iter()), warnings))
    }

    /// Carries out the command of another member's client, and returns its filtered lines.
    async fn relayed_lines(&mut self, line: &str) -> ShellResult<Vec<String>> {
        let (printed, mut pipes) = self.relayed_output(line)?;
        let mut lines = self.lines(printed, &pipes).await?;

        let filter = move || {
            let mut passed = Vec::new();
            let mut bytes = 0;
            while bytes <= OUTPUT_BYTES_MAX {
                let (next, has_ended) = pipes.take(&mut lines, OUTPUT_BYTES_MAX / 16);
                bytes += next.iter().map(|line| line.len() + 1).sum::<usize>();
                passed.extend(next);
                if has_ended {
                    return (passed, true);
                }
            }
            (passed, false)
        };
        let (lines, is_complete) = self.session.work(filter).await;

        if !is_complete {
            let warning = "warning: the output is cut, because members pass on no more: show a \
                           part, or log in there";
            self.complain(warning.to_owned());
        }
        Ok(lines)
    }

    /// Parses a command. The agent of this member does not know the session, so it can change nothing.
    fn relayed_output(&self, line: &str) -> ShellResult<(OutputSource, Pipes)> {
        let refusal =
            || ShellError::new("members pass on only reads, and the operations of the device");
        // The other member has replaced the commands of the product.
        let parsed = command::parse(self.schema, &OwnCommands::default(), None, &split(line)?)?;
        let ShellCommand::Print(printed, pipes) = parsed else {
            return Err(refusal().into());
        };

        match &printed {
            OutputSource::OnMember(_) => return Err(refusal().into()),
            OutputSource::Request(path, input) => {
                let call = call_of(self.schema, path, input.clone())?;
                if !matches!(
                    Invocation::from_call(self.session.service().server(), call)?,
                    Invocation::Call(_)
                ) {
                    return Err(refusal().into());
                }
            }
            _ => {}
        }
        Ok((printed, pipes))
    }
}
