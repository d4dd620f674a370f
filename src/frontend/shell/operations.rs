//! The command `request`: carries out an operation, and shows its text while it runs.

use super::console::Console;
use super::{ShellResult, ShellSession, ShellStop};
use crate::device::progress::Progress;
use crate::policy::startup::Save;
use crate::service::write::requests::{Accepted, RequestOptions};
use quorate_model::management::call::Call;
use quorate_model::management::error::RequestError;
use quorate_model::management::input::decoded::Invocation;
use quorate_protocols::shell::ShellFault;
use quorate_protocols::shell::pipes::Pipes;
use quorate_protocols::shell::plain_text::{LongValues, PlainText, lines_of, with_long_values};
use quorate_protocols::shell::request::output_lines;
use quorate_protocols::shell::show::Lines;
use std::sync::Arc;
use tokio::sync::Notify;

impl ShellSession<'_> {
    /// Carries out an operation, and returns the lines that the user has not seen yet.
    pub(super) async fn operate(
        &mut self,
        operation: Invocation,
        pipes: &Pipes,
    ) -> ShellResult<Lines> {
        let Accepted { output, .. } = match operation {
            Invocation::Call(call) => return Box::pin(self.call(call, pipes)).await,
            Invocation::Cluster(request) => {
                self.console.flush().await?;
                let result = self.session.cluster(request, RequestOptions::new(Save::Yes)).await;
                self.accepted(result)?
            }
            Invocation::Request(request) => self.request(request).await?,
        };
        Ok(Box::new(output.into_iter().flatten().map(|(name, value)| format!("{name} {value};"))))
    }

    async fn call(&mut self, call: Call, pipes: &Pipes) -> ShellResult<Lines> {
        let session = self.session;
        // Filters need all lines at one place, so with them the text comes at the end.
        let passed_on = session.progress().filter(|_| !pipes.has_filters());
        let is_shown_here = self.console.screen_elsewhere.is_none() && !pipes.has_filters();
        let progress = passed_on.clone().unwrap_or_default();
        session.report_to(&progress);

        let shown = is_shown_here.then_some(&*progress);
        let output = self.watch(Box::pin(session.call(call)), shown).await?;
        let held_back = if passed_on.is_none() { lines_of(&progress.take()) } else { Vec::new() };

        let style = match output.as_ref().iter().count() {
            _ if !self.console.has_screen() => LongValues::Quoted,
            1 => LongValues::Bare,
            _ => LongValues::Named,
        };
        let lines = output_lines(self.schema, output.as_ref());
        let lines = with_long_values(lines, style, move |value| progress.is_repeated_by(value));
        Ok(Box::new(held_back.into_iter().chain(lines)))
    }

    /// Waits for an operation that another member carries out, and shows its text meanwhile.
    pub(super) async fn watch_member<T>(
        &mut self,
        operation: impl Future<Output = Result<T, RequestError>>,
    ) -> ShellResult<T> {
        let progress = Arc::default();
        self.session.report_to(&progress);
        self.watch(operation, Some(&progress)).await
    }

    /// Waits for an operation, unless the user presses Ctrl-C. The operation goes on while a slow
    /// client takes its text.
    async fn watch<T>(
        &mut self,
        operation: impl Future<Output = Result<T, RequestError>>,
        progress: Option<&Progress>,
    ) -> ShellResult<T> {
        let ended = Notify::new();
        let running = async {
            let result = operation.await;
            ended.notify_one();
            Ok(result)
        };

        let silent = Progress::default();
        let showing = show(&mut self.console, progress.unwrap_or(&silent), &ended);
        let (result, ()) = tokio::try_join!(running, showing)?;
        Ok(result?)
    }
}

/// Shows the text as it comes, until the operation has `ended`.
async fn show(console: &mut Console<'_>, progress: &Progress, ended: &Notify) -> ShellResult {
    let mut text = PlainText::default();
    let result = loop {
        console.flush().await?;
        tokio::select! {
            biased;
            () = ended.notified() => break Ok(()),
            cancelled = console.cancelled() => {
                cancelled?;
                let fault = ShellFault::new("cancelled: the operation may have taken effect");
                break Err(ShellStop::from(fault));
            }
            () = progress.arrived() => {}
        }
        console.print_piece(&text.convert(&progress.take()));
    };

    if result.is_ok() {
        console.print_piece(&text.convert(&progress.take()));
    }
    if text.is_in_line() {
        console.print("");
    }
    result
}
