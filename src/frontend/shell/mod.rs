//! A session of the command line: reads commands, and carries them out as the user of the session.

mod alarms;
mod configure;
mod console;
mod load;
pub(crate) mod local;
mod long_values;
mod operations;
mod paged_table;
mod print;
mod prompts;
pub(super) mod relayed;
mod script_decoder;
mod watch;

use self::configure::Configuring;
use self::console::{Console, HiddenInput, Typed};
use super::end_reason::SessionEndReason;
use crate::limits::SHELL_EDITS_BYTES_MAX;
use crate::policy::incoming::Incoming;
use crate::policy::startup::Save;
use crate::runtime::network::connection::{Connection, SessionRefusal, ShellEnd, ShellRequest};
use crate::service::write::candidate::{LoadError, PrivateCandidate};
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use crate::service::{ClientSession, SessionService};
use quorate_cluster::agent::event::EndCause;
use quorate_model::request::edit::path_edit::combined;
use quorate_model::request::error::RequestError;
use quorate_model::request::export_mark::{ExportMarks, marked_member};
use quorate_model::request::operations::Request;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::editor::line::width;
use quorate_protocols::shell::grammar::command::{self, ShellCommand};
use quorate_protocols::shell::grammar::complete::{Completing, Completions};
use quorate_protocols::shell::grammar::names::{path_text, shell_error};
use quorate_protocols::shell::grammar::own_commands::OwnCommands;
use quorate_protocols::shell::grammar::words::{joined_lines, printable, split};
use quorate_protocols::shell::junos;
use quorate_protocols::shell::output::pipes::Pipes;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The reason why a command is not carried out to its end.
enum ShellStop {
    Error(ShellError),
    /// A request has failed. There is at least one error.
    Refused(Vec<RequestError>),
    /// The user ends the session.
    Exit,
    Ending(SessionEndReason),
}

impl From<ShellError> for ShellStop {
    fn from(error: ShellError) -> Self {
        Self::Error(error)
    }
}

impl From<RequestError> for ShellStop {
    fn from(error: RequestError) -> Self {
        Self::Refused(vec![error])
    }
}

impl From<LoadError> for ShellStop {
    fn from(error: LoadError) -> Self {
        match error {
            LoadError::Text(failure) => failure.into(),
            LoadError::Refused(error) => error.into(),
        }
    }
}

impl From<SessionEndReason> for ShellStop {
    fn from(ending: SessionEndReason) -> Self {
        Self::Ending(ending)
    }
}

type ShellResult<T = ()> = Result<T, ShellStop>;

/// Serves one client until it leaves, or until its script ends or fails.
pub(super) async fn serve(
    service: &SessionService,
    connection: Connection,
    request: ShellRequest,
) -> Result<EndCause, SessionRefusal> {
    let Connection { peer, reader, writer, gone, mut stopped_reading, .. } = connection;
    let (session, stopped_reading) = (&ClientSession::new(service, peer), &mut stopped_reading);
    let conversation = move |_| async move {
        let console = Console::new(session, reader, writer, session.memory(), request.screen);
        tokio::select! {
            cause = Box::pin(ShellSession::run(session, console, request)) => cause,
            () = stopped_reading => EndCause::Dropped,
        }
    };
    session.run(gone, conversation).await
}

/// An open session of the command line.
struct ShellSession<'a> {
    session: &'a ClientSession,
    schema: &'a Arc<Schema>,
    own: &'a OwnCommands,
    console: Console<'a>,
    /// It outlasts the configuration mode.
    candidate: PrivateCandidate<'a>,
    /// `None` outside the configuration mode.
    configuring: Option<Configuring>,
    /// True if the client expects the phrases of Junos.
    speaks_junos: bool,
    /// True if a driver has sent edits since its last commit. That commit succeeds even if they change nothing.
    has_edits_of_driver: bool,
    /// True if the commands come from the input, and not as the arguments of the session.
    converses: bool,
    /// The persist-id of a commit that this session has made, and has not confirmed or cancelled.
    awaited: Option<String>,
    /// The lines for standard error, at the end of a script.
    complaints: Vec<String>,
}

impl<'a> ShellSession<'a> {
    fn new(session: &'a ClientSession, console: Console<'a>) -> Self {
        Self {
            session,
            schema: session.schema(),
            own: &session.service().product().commands,
            console,
            candidate: session.candidate(SHELL_EDITS_BYTES_MAX).for_session(),
            configuring: None,
            speaks_junos: false,
            has_edits_of_driver: false,
            converses: false,
            awaited: None,
            complaints: Vec::new(),
        }
    }

    async fn run(
        session: &'a ClientSession,
        console: Console<'a>,
        ShellRequest { command, end, .. }: ShellRequest,
    ) -> EndCause {
        let mut session = Self::new(session, console);
        let stop = match command {
            Some(command) => session.run_lines(&command).await.err(),
            None => session.converse().await.err(),
        };
        let (status, cause) = session.conclude(stop.unwrap_or(ShellStop::Exit));
        let ended = ShellEnd {
            status,
            complaints: session
                .complaints
                .iter()
                .map(|it| format!("{}\n", printable(it)))
                .collect(),
        };
        let trailer = if end.is_none() { ended.trailer() } else { String::new() };
        let closed = session.console.close(&trailer).await;
        // The transport has gone if it does not wait for this any more.
        drop(end.filter(|_| closed.is_ok()).map(|end| end.send(ended)));
        cause
    }

    /// Says why the session ends. Returns its exit status and the cause.
    fn conclude(&mut self, stop: ShellStop) -> (u8, EndCause) {
        let (status, cause) = match stop {
            ShellStop::Exit => (0, EndCause::Closed),
            ShellStop::Error(_) | ShellStop::Refused(_) => {
                self.report(stop);
                (1, EndCause::Closed)
            }
            ShellStop::Ending(ending) => {
                if self.console.screen.is_some() {
                    self.console.print("");
                }
                self.complain(format!("error: {ending}"));
                (1, ending.cause())
            }
        };
        if self.candidate.has_changes() {
            self.complain("The candidate of this session is discarded.".to_owned());
        }
        (status, cause)
    }

    /// Shows a line on the terminal at once, or on standard error at the end of a script.
    fn complain(&mut self, line: String) {
        if self.console.screen.is_some() {
            self.console.print(&line);
        } else if !self.complaints.contains(&line) {
            self.complaints.push(line);
        }
    }

    fn error_from(&self, stop: ShellStop) -> ShellResult<ShellError> {
        match stop {
            ShellStop::Error(error) => Ok(error),
            ShellStop::Refused(errors) => Ok(shell_error(self.schema, &errors)),
            ShellStop::Exit | ShellStop::Ending(_) => Err(stop),
        }
    }

    fn report(&mut self, stop: ShellStop) {
        self.session.record("command").end("failed");
        for message in self.error_from(stop).map(|error| error.messages).unwrap_or_default() {
            self.complain(format!("error: {message}"));
        }
    }

    /// Carries out the lines of the input. On a terminal, the session goes on after an error.
    async fn converse(&mut self) -> ShellResult {
        self.converses = true;
        if self.console.screen.is_some() {
            self.greet();
        }
        loop {
            let number = self.console.lines_read + 1;
            let (prompt, mut line) = (self.prompt(), String::new());
            let Err(stop) = self.read_and_run_line(&prompt, &mut line).await else { continue };
            let mut error = self.error_from(stop)?;
            if self.console.screen.is_none() {
                error
                    .messages
                    .iter_mut()
                    .for_each(|message| message.insert_str(0, &format!("line {number}: ")));
                return Err(error.into());
            }
            self.session.record("command").end("failed");
            self.show_error(&prompt, &line, error);
            if self.console.skip_paste().await? {
                self.console.print("The rest of the pasted text was not carried out.");
            }
        }
    }

    /// Reads one line into `line`, and carries it out.
    async fn read_and_run_line(&mut self, prompt: &str, line: &mut String) -> ShellResult {
        if let Some(level) =
            self.level().filter(|it| !it.0.is_empty() && self.console.screen.is_some())
        {
            self.console.print(&format!("[edit {}]", path_text(self.schema, level)));
        } else if self.speaks_junos && self.configuring.is_some() {
            self.console.print("[edit]");
        }

        let level = self.level().cloned();
        self.console.unseen =
            if self.has_person() { HiddenInput::Secrets(level) } else { HiddenInput::Nothing };
        loop {
            // Completion reads, too.
            drop(self.session.take_copies());
            match self.console.read_line(prompt, true).await? {
                Typed::Line(text) => {
                    let Some(text) = Box::pin(self.with_further_lines(text)).await? else {
                        return Ok(());
                    };
                    self.console.editor.remember(&text);
                    *line = text;
                    return self.run_lines(line).await;
                }
                Typed::Unusable(reason) => return Err(ShellError::new(reason).into()),
                Typed::Tab => self.complete_typed(prompt, true).await?,
                Typed::Help => self.complete_typed(prompt, false).await?,
                Typed::Cancel => return Ok(()),
                Typed::End if self.console.has_ended => return Err(ShellStop::Exit),
                Typed::End => return self.exit().await,
            }
        }
    }

    /// Returns whether a person seems to type the commands.
    fn has_person(&self) -> bool {
        self.converses && self.console.screen.is_some() && !self.speaks_junos
    }

    /// Returns whether a driver for Junos types them.
    fn has_driver(&self) -> bool {
        self.speaks_junos && self.console.screen.is_some()
    }

    fn greet(&mut self) {
        let product = self.session.service().product().title();
        let cluster = self.session.service().cluster();
        let place = match &*cluster.cluster_name {
            "" => String::new(),
            name if cluster.role == "leader" => format!(", the leader of cluster {name}"),
            name => format!(", a member of cluster {name}"),
        };
        let (node, revision) = (&cluster.node_name, cluster.revision);
        self.console.print(&format!(
            "{product} on {node}{place}, at revision {revision}. Type ? for help."
        ));
        if cluster.leader.is_none() {
            self.console.print("This node has no contact with a leader: see `show cluster`.");
        }
        self.report_pending_commit();
    }

    fn prompt(&self) -> String {
        if self.console.screen.is_none() {
            return String::new();
        }
        let (user, host) =
            (&self.session.client().identity.user, self.session.service().display_name());
        let mode = if self.configuring.is_some() { '#' } else { '>' };
        let member = self.candidate.member().filter(|_| self.configuring.is_some());
        let member = member.map(|name| format!(":{name}")).unwrap_or_default();
        printable(&format!("{user}@{host}{member}{mode} ")).into_owned()
    }

    fn level(&self) -> Option<&InstancePath> {
        self.configuring.as_ref().map(|configuring| &configuring.level)
    }

    /// Shows an error below its line, with a mark if the line takes only one row.
    fn show_error(&mut self, prompt: &str, line: &str, error: ShellError) {
        let column = |text: &str| width(prompt) + width(&printable(text));
        let before = error.at.and_then(|at| line.get(..at));
        if let Some(before) = before.filter(|_| column(line) < self.console.columns()) {
            self.console.print(&format!("{}^", " ".repeat(column(before))));
        }
        self.report(error.into());
    }

    /// Carries out commands, up to the first one that fails.
    async fn run_lines(&mut self, text: &str) -> ShellResult {
        for (_, line) in Vec::from_iter(joined_lines(text.lines())) {
            let line = &*line;
            // An export can be pasted as commands, without `load`.
            self.candidate.announce(ExportMarks { member: marked_member(line), partial: None })?;
            let words = split(line).inspect_err(|_| self.record_syntax_error())?;
            for words in words.split(|word| word.is(";")).filter(|words| !words.is_empty()) {
                let command = command::parse(self.schema, self.own, self.level(), words);
                let command = command.inspect_err(|_| self.record_syntax_error())?;
                let held = self.candidate.bytes();
                // A script that cancels its commit can leave without a `discard`.
                if self.console.screen.is_some() || !matches!(command, ShellCommand::Exit) {
                    Box::pin(self.take_back_undone()).await;
                }
                let is_edit = matches!(
                    command,
                    ShellCommand::Change(_)
                        | ShellCommand::Load(..)
                        | ShellCommand::Rollback(_)
                        | ShellCommand::Discard
                );
                let done = Box::pin(self.carry_out(command)).await;
                self.candidate.park();
                self.has_edits_of_driver |= is_edit && done.is_ok() && self.has_driver();
                drop(self.session.take_copies());
                if self.candidate.bytes() != held {
                    self.console.memory.set_usage(self.candidate.bytes(), false);
                }
                done?;
                self.console.flush_if_full().await?;
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    fn record_syntax_error(&mut self) {
        if self.speaks_junos {
            self.console.print(junos::SYNTAX_ERROR);
        }
    }

    async fn carry_out(&mut self, command: ShellCommand) -> ShellResult {
        match command {
            ShellCommand::Print(mut printed, pipes) => {
                Box::pin(self.prompt_before(&mut printed)).await?;
                self.print(printed, pipes).await
            }
            ShellCommand::Help => self.complete("", "", false).await,
            ShellCommand::Configure { is_exclusive, member } => {
                self.configure(is_exclusive, member).await
            }
            ShellCommand::Exit => self.exit().await,
            ShellCommand::Change(edits) => Box::pin(self.change(edits)).await,
            ShellCommand::Copy(copy) => Box::pin(self.copy(copy)).await,
            ShellCommand::Level(level) => self.configuring().map(|it| it.level = level),
            ShellCommand::Update => self.update().await,
            ShellCommand::Discard => self.discard(),
            ShellCommand::Rollback(revision) => self.rollback(revision).await,
            ShellCommand::Load(mode, part, length) => self.load(mode, part, length).await,
            ShellCommand::Commit(kind, comment) => {
                self.commit(kind, comment).await?;
                if self.speaks_junos {
                    junos::success(kind).iter().for_each(|line| self.console.print(line));
                }
                Ok(())
            }
            ShellCommand::AndQuit(commit) => {
                Box::pin(self.carry_out(*commit)).await?;
                self.suspend().await
            }
            ShellCommand::Suspend => self.suspend().await,
            ShellCommand::Terminal(setting) => {
                let answer = setting.apply(&mut self.console.screen);
                self.console.print(&answer);
                self.console.editor.echo_plainly();
                self.speaks_junos = true;
                Ok(())
            }
        }
    }

    /// Answers a tab or a `?`.
    async fn complete_typed(&mut self, prompt: &str, inserts: bool) -> ShellResult {
        let line = self.console.editor.before_cursor().to_owned();
        self.complete(prompt, &line, inserts).await
    }

    /// Lists the possible words below the line with `prompt`, unless it `inserts` the only one.
    async fn complete(&mut self, prompt: &str, line: &str, inserts: bool) -> ShellResult {
        let forbidden = Box::pin(self.session.forbidden_operations()).await;
        let own = self.own.without(self.schema, &forbidden);
        let completing = match Completing::new(self.schema, &own, self.level(), line) {
            Ok(completing) => completing,
            Err(error) => {
                self.console.leave_row(prompt);
                self.show_error(prompt, line, error);
                return Ok(());
            }
        };

        let found = Box::pin(self.completions(&completing, &forbidden)).await;
        if let Some(word) = completing.insertion(&found).filter(|_| inserts) {
            self.console.editor.replace(completing.start, &word);
            return Ok(());
        }
        if !prompt.is_empty() {
            self.console.leave_row(prompt);
        }
        let lines = Box::new(found.lines(self.console.columns()).into_iter());
        self.console.page(lines, Pipes::default()).await?;
        Ok(())
    }

    async fn completions(
        &mut self,
        completing: &Completing,
        forbidden: &BTreeSet<NodeId>,
    ) -> Completions {
        let place = completing.conditional_position(self.schema);
        // Without a leader, there are still the words of the models.
        let needs_data = completing.needs_data(self.schema) || place.is_some();
        let shown = if needs_data { self.readable_configuration().await.ok() } else { None };

        let mut excluded = Vec::new();
        if let Some(((parent, edits), tree)) = place.zip(shown.clone()) {
            let edit = combined(self.schema, edits.to_vec()).ok();
            excluded = self.session.excluded_children(tree, Vec::from_iter(edit), parent).await;
        }
        completing.completions(
            self.schema,
            shown.unwrap_or_default().root.as_ref(),
            &excluded,
            forbidden,
        )
    }

    async fn request(&mut self, request: Request) -> ShellResult<Accepted> {
        self.console.flush().await?;
        let result =
            self.session.request(Incoming::unmarked(request), RequestOptions::new(Save::Yes)).await;
        self.accepted(result)
    }

    fn accepted(&mut self, result: Result<Accepted, NotAccepted>) -> ShellResult<Accepted> {
        let accepted = result.map_err(|refusal| ShellStop::Refused(refusal.into_errors()))?;
        if let Some(validators) = &accepted.unchecked_by {
            self.complain(format!(
                "warning: these applications could not check the change: {validators}"
            ));
        }
        if let Some(unapplied) = &accepted.unapplied {
            let places = unapplied.locations();
            self.complain(format!(
                "warning: these applications have not applied the change: {places}"
            ));
            if let Some(reason) = unapplied.reason() {
                self.complain(format!("warning: {reason}"));
            }
        }
        Ok(accepted)
    }
}
