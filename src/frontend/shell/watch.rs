//! The output that goes on until Ctrl-C: repeated commands, and events.

use super::{ShellResult, ShellSession};
use crate::frontend::end_reason::SessionEndReason;
use crate::runtime::clock;
use crate::service::events::subscription::{Notice, Subscription};
use quorate_model::base::time::EventTime;
use quorate_model::request::events::notification::Subscribe;
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::grammar::command::OutputSource;
use quorate_protocols::shell::output::events::event_line;
use quorate_protocols::shell::output::pipes::Pipes;
use quorate_protocols::shell::output::show::Lines;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The time that `show events` goes back.
const PAST_EVENTS_US: u64 = 3600 * 1_000_000;

/// The number of events that it shows.
const PAST_EVENTS_MAX: usize = 1000;

impl ShellSession<'_> {
    /// Prints an output through its pipes.
    pub(super) async fn print(&mut self, printed: OutputSource, pipes: Pipes) -> ShellResult {
        // Otherwise, a terminal that somebody has left would stay logged in.
        let limit = self.session.service().limits().idle_timeout.unwrap_or(Duration::MAX);
        let watched = match (printed, pipes.repeat_s) {
            (OutputSource::LiveEvents(stream), _) => {
                timeout(limit, Box::pin(self.monitor(stream, pipes))).await
            }
            (printed, Some(seconds)) => {
                timeout(limit, Box::pin(self.repeat(printed, pipes, seconds))).await
            }
            (printed, None) => {
                self.page_output(printed, pipes).await?;
                return Ok(());
            }
        };
        watched.map_err(|_elapsed| SessionEndReason::IdleTimeout)?
    }

    async fn repeat(
        &mut self,
        printed: OutputSource,
        mut pipes: Pipes,
        seconds: u16,
    ) -> ShellResult {
        pipes.is_unpaged = true;
        loop {
            if self.console.screen.is_some() {
                self.console.clear_screen();
            }
            let time = clock::wall().date_and_time();
            self.console.print(&format!("# {time}, every {seconds} s until Ctrl-C"));

            if !self.page_output(printed.clone(), pipes.clone()).await? {
                return Ok(());
            }

            let pause = sleep(Duration::from_secs(seconds.into()));
            if self.console.unless_cancelled(pause).await?.is_none() {
                return Ok(());
            }
        }
    }

    async fn monitor(&mut self, stream: Option<String>, mut pipes: Pipes) -> ShellResult {
        let session = self.session;
        let mut subscription =
            session.subscribe(Subscribe { stream, filter: None, start: None, stop: None }).await?;
        pipes.is_unpaged = true;
        self.console.print("# Events until Ctrl-C");

        while self.console.unless_cancelled(subscription.ready()).await?.is_some() {
            let (lines, has_ended) = self.event_lines(&mut subscription).await?;
            if !self.console.page(Box::new(lines.into_iter()), pipes.clone()).await? {
                break;
            }
            if has_ended {
                return Err(ShellError::new("this user may no longer get events").into());
            }
        }
        Ok(())
    }

    /// Returns the lines of the newest events.
    pub(super) async fn past_events(&mut self, stream: Option<String>) -> ShellResult<Lines> {
        let session = self.session;
        let start = EventTime(clock::event_time().0.saturating_sub(PAST_EVENTS_US));
        let request = Subscribe { stream, filter: None, start: Some(start), stop: None };
        let mut subscription = session.subscribe(request).await?;

        let mut newest = VecDeque::new();
        while self.console.unless_cancelled(subscription.ready()).await?.is_some() {
            let (lines, has_ended) = self.event_lines(&mut subscription).await?;
            newest.extend(lines);
            newest.drain(..newest.len().saturating_sub(PAST_EVENTS_MAX));
            if has_ended {
                break;
            }
        }
        Ok(Box::new(newest.into_iter()))
    }

    /// Returns the next lines, and whether the replay or the subscription has ended with them.
    async fn event_lines(
        &mut self,
        subscription: &mut Subscription<'_>,
    ) -> ShellResult<(Vec<String>, bool)> {
        let notices =
            subscription.take().await.map_err(|error| ShellError::new(error.to_string()))?;

        let schema = Arc::clone(self.schema);
        let print = move || {
            let mut lines = Vec::new();
            for notice in notices {
                match notice {
                    Notice::Event(event) => {
                        lines.push(event_line(&schema, event.time, &event.tree))
                    }
                    Notice::Missing(_) => lines.push("# Some events are missing here.".to_owned()),
                    Notice::ReplayComplete(_) | Notice::Complete(_) => return (lines, true),
                }
            }
            (lines, false)
        };
        Ok(self.session.work(print).await)
    }
}
