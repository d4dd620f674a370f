//! Keeps a job connected to the agent.
//!
//! Some jobs wait for the agent and for the kernel at once, so the jobs use the `Connection` of the
//! client library instead of its `Application`.

use anyhow::{Result, anyhow};
use quorate_client::protocol::{Answer, Attach, Connection, RequestError};
use quorate_client::{Failure, Leftovers};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::json;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The number of errors that a message names.
pub(crate) const LISTED_ERRORS_MAX: usize = 5;

/// The work on one connection.
pub(crate) trait Job: Send {
    /// Returns the parameters of `attach`.
    fn attach(&self) -> Attach;

    /// Serves until the connection or the kernel fails.
    fn serve(&mut self, agent: &mut Connection) -> Result<()>;
}

/// Carries out a job on one connection after the other, until the agent refuses it for good.
pub(crate) fn run(socket: &Path, job: &mut dyn Job) -> anyhow::Error {
    let attach = job.attach();
    let application = attach.application.as_str();
    let mut reported = String::new();

    loop {
        // Each job makes the machine equal to the whole content.
        let served = match Connection::attach_with_leftovers(socket, &attach, Leftovers::Sweep) {
            Ok(mut agent) => {
                tracing::info!(application, "attached");
                reported.clear();
                job.serve(&mut agent)
            }
            Err(error) => Err(error.into()),
        };
        let Err(error) = served else { continue };

        match error.downcast_ref().and_then(RequestError::tag) {
            Some("invalid-value") => {
                return anyhow!(
                    "{error}: the agent needs the modules quorate-linux and iana-if-type, \
                     and the features ietf-interfaces:*"
                );
            }
            Some("access-denied") => return error,
            _ => {}
        }
        if reported != error.to_string() {
            reported = error.to_string();
            let socket = socket.display();
            tracing::warn!(application, %socket, %error, "waiting for the agent");
        }

        #[expect(clippy::disallowed_methods, reason = "nothing announces that the agent is back")]
        std::thread::sleep(RETRY_PAUSE);
    }
}

/// Waits until the agent or one of `others` has sent something, or until the time is over. Returns
/// true for the agent.
pub(crate) fn wait(
    agent: &Connection,
    others: &[BorrowedFd<'_>],
    time: Option<Duration>,
) -> Result<bool> {
    if agent.has_input() {
        return Ok(true);
    }

    let time = time.map(Timespec::try_from).transpose()?;
    let mut all = vec![PollFd::new(agent, PollFlags::IN)];
    all.extend(others.iter().map(|other| PollFd::new(other, PollFlags::IN)));
    rustix::io::retry_on_intr(|| poll(&mut all, time.as_ref()))?;

    Ok(all.first().is_some_and(|agent| !agent.revents().is_empty()))
}

/// The last that a job has told the agent about its commits. While that is a failure, the agent has
/// an alarm.
#[derive(Default)]
pub(crate) struct Outcome {
    revision: Option<u64>,
    failure: Option<String>,
}

impl Outcome {
    /// Answers the commit with this id. `errors` are the parts that are not applied.
    pub(crate) fn answer(
        &mut self,
        agent: &Connection,
        id: u64,
        revision: Option<u64>,
        errors: &[String],
    ) -> Result<()> {
        *self = Self { revision, failure: summary(errors) };
        let answer = match &self.failure {
            Some(failure) => Answer::Failed(Failure::new(failure)),
            None => Answer::Done,
        };
        Ok(agent.writer().answer(id, &answer)?)
    }

    /// Tells the agent if the errors have changed without a commit.
    pub(crate) fn restate(&mut self, agent: &mut Connection, errors: &[String]) -> Result<()> {
        let failure = summary(errors);
        let Some(revision) = self.revision.filter(|_| failure != self.failure) else {
            return Ok(());
        };

        match &failure {
            Some(reason) => tracing::warn!(reason, "a part of the configuration is not applied"),
            None => tracing::info!("the configuration is applied now"),
        }
        self.failure = failure;

        agent.request("applied", &json!({ "revision": revision, "error": self.failure }))?;
        Ok(())
    }
}

fn summary(errors: &[String]) -> Option<String> {
    match errors.split_at_checked(LISTED_ERRORS_MAX) {
        _ if errors.is_empty() => None,
        Some((named, [_, ..])) => Some(format!("{}; and more", named.join("; "))),
        _ => Some(errors.join("; ")),
    }
}
