//! The connection to the agent.

use crate::arguments::PamArguments;
use crate::worker::{self, PamLogin};
use anyhow::{Result, anyhow};
use quorate_client::Failure;
use quorate_client::protocol::{Answer, Attach, Connection, Message, Request, RequestError};
use std::path::Path;
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(200);
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// Serves one connection after the other, until the agent refuses this application for good.
pub(crate) fn run(arguments: &PamArguments, deadline_ms: u64) -> anyhow::Error {
    let mut reported = String::new();
    loop {
        let served = attach(&arguments.socket, deadline_ms).and_then(|agent| {
            tracing::info!("attached");
            reported.clear();
            serve(agent, &arguments.config)
        });
        let Err(error) = served else { continue };

        if error.downcast_ref().and_then(RequestError::tag) == Some("access-denied") {
            return anyhow!(
                "{error}: [applications] of the agent needs logins = \"pam\", \
                 and this account in accounts unless it is root"
            );
        }
        if reported != error.to_string() {
            reported = error.to_string();
            tracing::warn!(socket = %arguments.socket.display(), %error, "waiting for the agent");
        }

        #[expect(clippy::disallowed_methods, reason = "nothing announces that the agent is back")]
        std::thread::sleep(RETRY_PAUSE);
    }
}

fn attach(socket: &Path, deadline_ms: u64) -> Result<Connection> {
    let attach = Attach { logins: true, deadline_ms: Some(deadline_ms), ..Attach::new("pam") };
    let agent = Connection::attach(socket, &attach)?;
    agent.writer().set_timeout(WRITE_TIMEOUT)?;
    Ok(agent)
}

/// Answers requests until the connection fails. The agent limits the logins without an answer, and
/// thereby our threads.
fn serve(mut agent: Connection, config: &Path) -> Result<()> {
    loop {
        // A cancelled login ends at its deadline, like any other.
        let Message::Login(Request { id, params, .. }) = agent.receive()? else { continue };

        let writer = agent.writer().clone();
        if let Ok(login) = serde_json::from_value::<PamLogin>(params) {
            let config = config.to_owned();
            // If the answer cannot be sent, the reader finds the connection closed.
            std::thread::Builder::new()
                .spawn(move || writer.answer(id, &check(&login, &config)))?;
        } else {
            writer.answer(id, &Answer::Refused(Failure::new("PAM checks only passwords")))?;
        }
    }
}

fn check(login: &PamLogin, config: &Path) -> Answer {
    let PamLogin { user, source, .. } = login;
    match worker::check_in_child(login, config) {
        Ok(groups) => {
            tracing::info!(user, source, ?groups, "admitted a user");
            Answer::Groups(groups)
        }
        Err(error) => {
            let reason = format!("{error:#}");
            tracing::warn!(user, source, reason, "refused a login");
            Answer::Refused(Failure::new("the login is refused"))
        }
    }
}
