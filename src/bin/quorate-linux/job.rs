//! Keeps a job connected to the agent.
//!
//! Two jobs wait for the agent and for the kernel at once, so the jobs use the `Connection` of the
//! client library instead of its `Application`.

use anyhow::{Result, anyhow};
use quorate_client::protocol::{Attach, Connection, RequestError};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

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
        let served = match Connection::attach(socket, &attach) {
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

/// Waits until the agent or `other` has sent something, or until the time is over. Returns true
/// for the agent.
pub(crate) fn wait(agent: &Connection, other: &impl AsFd, time: Option<Duration>) -> Result<bool> {
    if agent.has_input() {
        return Ok(true);
    }

    let time = time.map(Timespec::try_from).transpose()?;
    let mut both = [PollFd::new(agent, PollFlags::IN), PollFd::new(other, PollFlags::IN)];
    rustix::io::retry_on_intr(|| poll(&mut both, time.as_ref()))?;

    let [agent, _] = both;
    Ok(!agent.revents().is_empty())
}
