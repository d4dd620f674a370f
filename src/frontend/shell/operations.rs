//! The command `request`: carries out an operation, and shows its text while it runs.

use super::console::Console;
use super::{ShellResult, ShellSession, ShellStop};
use crate::app_host::progress::Progress;
use crate::policy::startup::Save;
use crate::service::ClientSession;
use crate::service::relay::RelayKind;
use crate::service::write::requests::{Accepted, RequestOptions};
use quorate_model::request::call::Call;
use quorate_model::request::edit::path_edit::PathEdit;
use quorate_model::request::error::RequestError;
use quorate_model::state::input::decoded::Invocation;
use quorate_model::yang::path::InstancePath;
use quorate_protocols::limits::SHELL_LINE_BYTES_MAX;
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::grammar::command::{MemberCommand, OutputSource};
use quorate_protocols::shell::grammar::request::{call_of, output_lines};
use quorate_protocols::shell::output::pipes::Pipes;
use quorate_protocols::shell::output::plain_text::{
    LongValues, PlainText, lines_of, with_long_values,
};
use quorate_protocols::shell::output::show::Lines;
use std::sync::Arc;
use tokio::sync::Notify;

/// The text of a running operation, on its way through the filters to the client.
struct OperationText<'s, 'a> {
    session: &'a ClientSession,
    console: &'s mut Console<'a>,
    pipes: &'s mut Pipes,
    text: PlainText,
    /// The beginning of a line that the filters have not seen yet.
    unfinished: String,
}

impl ShellSession<'_> {
    /// Carries out an operation on any member. Its text passes the pipes at once. Returns the lines
    /// that must follow it through them.
    pub(super) async fn operation_lines(
        &mut self,
        printed: OutputSource,
        pipes: &mut Pipes,
    ) -> ShellResult<Lines> {
        let printed = match printed {
            OutputSource::OnMember(command) if self.session.is_on_member(&command.member) => {
                command.printed
            }
            printed => printed,
        };

        match printed {
            OutputSource::Request(path, input) => self.operate(&path, input, pipes).await,
            OutputSource::OnMember(command) => self.operate_on(*command, pipes).await,
            printed => self.lines(printed, pipes).await,
        }
    }

    /// Carries out an operation on this member. Its text passes the pipes at once.
    pub(super) async fn operate(
        &mut self,
        path: &InstancePath,
        input: Vec<PathEdit>,
        pipes: &mut Pipes,
    ) -> ShellResult<Lines> {
        let call = call_of(self.schema, path, input)?;
        let Accepted { output, .. } =
            match Invocation::from_call(self.session.service().server(), call)? {
                Invocation::Call(call) => return Box::pin(self.call(call, pipes)).await,
                Invocation::Cluster(request) => {
                    self.console.flush().await?;
                    let result =
                        self.session.cluster(request, RequestOptions::new(Save::Yes)).await;
                    self.accepted(result)?
                }
                Invocation::Request(request) => self.request(request).await?,
            };
        Ok(Box::new(output.into_iter().flatten().map(|(name, value)| format!("{name} {value};"))))
    }

    async fn operate_on(
        &mut self,
        command: MemberCommand,
        pipes: &mut Pipes,
    ) -> ShellResult<Lines> {
        let progress = Arc::default();
        self.session.report_to(&progress);

        let message = self.relayed_command(command.line);
        let relayed = self.session.relay(&command.member, message, RelayKind::Operation);
        let reply = self.watch(Box::pin(relayed), &progress, pipes).await?;

        let (lines, warnings) = self.output_of(&command.member, &reply)?;
        warnings.into_iter().for_each(|warning| self.complain(warning));
        Ok(lines)
    }

    async fn call(&mut self, call: Call, pipes: &mut Pipes) -> ShellResult<Lines> {
        let session = self.session;
        let passed_on = session.progress();
        let progress = passed_on.clone().unwrap_or_default();
        session.report_to(&progress);

        let called = Box::pin(session.call(call));
        let output = match self.console.screen_elsewhere {
            Some(_) => called.await?,
            None => self.watch(called, &progress, pipes).await?,
        };

        // A member of an earlier version does not ask for the text, so it comes with the reply.
        let unseen = if passed_on.is_none() { lines_of(&progress.take()) } else { Vec::new() };
        let style = match output.as_ref().iter().count() {
            _ if !self.console.has_screen() => LongValues::Quoted,
            1 => LongValues::Bare,
            _ => LongValues::Named,
        };
        let lines = output_lines(self.schema, output.as_ref());
        let lines = with_long_values(lines, style, move |value| progress.is_repeated_by(value));
        Ok(Box::new(unseen.into_iter().chain(lines)))
    }

    /// Waits for an operation, unless the user presses Ctrl-C. The operation goes on while a slow
    /// client takes its text.
    async fn watch<T>(
        &mut self,
        operation: impl Future<Output = Result<T, RequestError>>,
        progress: &Progress,
        pipes: &mut Pipes,
    ) -> ShellResult<T> {
        let ended = Notify::new();
        let running = async {
            let result = operation.await;
            ended.notify_one();
            Ok(result)
        };

        let shown = OperationText {
            session: self.session,
            console: &mut self.console,
            pipes,
            text: PlainText::default(),
            unfinished: String::new(),
        };
        let (result, ()) = tokio::try_join!(running, shown.follow(progress, &ended))?;
        Ok(result?)
    }
}

impl OperationText<'_, '_> {
    /// Shows the text as it comes, until the operation has `ended`.
    async fn follow(mut self, progress: &Progress, ended: &Notify) -> ShellResult {
        let result = loop {
            self.console.flush().await?;
            tokio::select! {
                biased;
                () = ended.notified() => break Ok(()),
                cancelled = self.console.cancelled() => {
                    cancelled?;
                    let error = ShellError::new("cancelled: the operation may have taken effect");
                    break Err(ShellStop::from(error));
                }
                () = progress.arrived() => {}
            }
            self.show(&progress.take()).await;
        };

        if result.is_ok() {
            self.show(&progress.take()).await;
        }
        if self.text.is_in_line() {
            self.show("\n").await;
        }
        result
    }

    async fn show(&mut self, chunk: &str) {
        let text = self.text.convert(chunk);
        if !self.pipes.has_filters() {
            return self.console.print_chunk(&text);
        }

        self.unfinished += &text;
        let whole_bytes = match self.unfinished.rfind('\n') {
            Some(last) => last + 1,
            None if self.unfinished.len() > SHELL_LINE_BYTES_MAX => self.unfinished.len(),
            None => return,
        };
        let whole = String::from_iter(self.unfinished.drain(..whole_bytes));

        let mut pipes = std::mem::take(self.pipes);
        let filter = move || (pipes.pass(whole.lines().map(str::to_owned).collect()), pipes);
        let passed;
        (passed, *self.pipes) = self.session.work(filter).await;
        passed.iter().for_each(|line| self.console.print(line));
    }
}
