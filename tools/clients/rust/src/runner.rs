//! The thread that reads one connection, and connects again when it ends.

use crate::attach::{Attach, FurtherLists};
use crate::connection::{Connection, RequestError};
use crate::failure::Failure;
use crate::functions::Functions;
use crate::lock;
use crate::losses::LossReport;
use crate::message::Message;
use crate::role::Permit;
use crate::session::Session;
use crate::sessions::{Purpose, Sessions};
use std::convert::Infallible;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How often a new process tries again if its name is in use. The agent may not have noticed yet
/// that the process before it has ended.
const NAME_RETRIES_MAX: u32 = 12;

/// Keeps one of the connections of an application alive.
pub(crate) struct Runner {
    pub(crate) endpoint: Endpoint,
    pub(crate) attach: Attach,
    pub(crate) lists: FurtherLists,
    pub(crate) purposes: &'static [Purpose],
    pub(crate) functions: Functions,
    pub(crate) sessions: Arc<Sessions>,
}

/// The way to the agent.
#[derive(Clone)]
pub(crate) enum Endpoint {
    Socket(PathBuf),
    Linked(Arc<dyn LinkedAgent>),
}

/// An agent in this process. Only the crate `quorate` implements it.
pub trait LinkedAgent: Send + Sync {
    /// Returns a new connection.
    ///
    /// # Errors
    /// The agent takes none at present.
    fn connect(&self) -> io::Result<UnixStream>;

    /// Returns whether the agent has stopped for good.
    fn has_stopped(&self) -> bool;
}

impl Runner {
    /// Attaches at the first attempt, and starts the thread.
    pub(crate) fn start(mut self) -> Result<(), Failure> {
        match self.attach_once() {
            Ok(connection) => self.spawn(connection),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// Waits for the agent, attaches, and starts the thread.
    pub(crate) fn start_when_possible(mut self) -> Result<(), Failure> {
        let connection = self.attach_when_possible(NAME_RETRIES_MAX)?;
        self.spawn(connection)
    }

    fn spawn(mut self, connection: Connection) -> Result<(), Failure> {
        crate::spawn(move || {
            let Err(failure) = self.run(connection);
            self.sessions.stop(Err(failure));
        })?;
        Ok(())
    }

    fn run(&mut self, mut connection: Connection) -> Result<Infallible, Failure> {
        loop {
            let session = Arc::new(Session::new(connection.writer().clone()));
            if self.lists.is_active_only {
                session.set_permit(Permit::Standby);
            }
            self.sessions.publish(self.purposes, &session);
            self.report_new_losses(&session);
            self.functions.on_connect();

            let Err(error) = self.read(connection, &session);
            session.close();
            self.functions.subscribers.end_all();
            if self.sessions.outcome().is_none() {
                self.warn("lost the connection to the agent", &error.to_string());
            }

            pause();
            // The name was ours, so it is probably our last connection that still holds it.
            connection = self.attach_when_possible(u32::MAX)?;
        }
    }

    fn read(
        &mut self,
        mut connection: Connection,
        session: &Arc<Session>,
    ) -> io::Result<Infallible> {
        loop {
            match connection.receive()? {
                message @ (Message::Change(_)
                | Message::Abort(_)
                | Message::Committed(_)
                | Message::Sync(_)) => session.queue_change(message)?,
                Message::Role(news) => {
                    session.set_permit(news.role);
                    session.queue_change(Message::Role(news))?;
                }
                Message::Response { id, result } => session.end_request(id, result),
                Message::Cancel(id) => session.cancel(id),
                Message::Read(request) => self.functions.on_read(session, request),
                Message::Call(request) => self.functions.on_call(session, request),
                Message::Login(request) => self.functions.on_login(session, request),
                Message::Notification(event) => self.functions.on_notification(&event),
                Message::Subscriber(who, presence) => {
                    self.functions.subscribers.tell(&who, presence)?
                }
                Message::Invalid { path, reason } => {
                    self.warn("the agent has left out some state", &format!("{path}: {reason}"));
                }
                Message::Closing(reason) => return Err(io::Error::other(reason)),
                Message::Voting | Message::Unknown { .. } => {}
            }
        }
    }

    /// Reports the losses that have come between `attach` and the publication of its session.
    fn report_new_losses(&self, session: &Arc<Session>) {
        let Some(report) = self.open_losses().filter(|it| Some(it) != self.lists.lost.as_ref())
        else {
            return;
        };

        // This thread must read the response. If the connection ends, the next one has the report.
        let session = Arc::clone(session);
        drop(crate::spawn(move || drop(session.request::<serde_json::Value>("lost", &report))));
    }

    fn open_losses(&self) -> Option<LossReport> {
        let follows = self.purposes.contains(&Purpose::Offers);
        lock(&self.sessions.losses).report().filter(|_| follows)
    }

    fn attach_once(&mut self) -> Result<Connection, RequestError> {
        self.lists.lost = self.open_losses();
        match &self.endpoint {
            Endpoint::Socket(path) => Connection::attach_with(path, &self.attach, &self.lists),
            Endpoint::Linked(agent) => {
                let stream = agent.connect().map_err(RequestError::NotSent)?;
                Connection::attach_stream(stream, &self.attach, &self.lists)
            }
        }
    }

    /// Tries until it is attached, the agent refuses it for good, or the application stops.
    fn attach_when_possible(&mut self, mut name_retries: u32) -> Result<Connection, Failure> {
        let mut reported = None;
        while !self.has_stopped() {
            let failure = match self.attach_once() {
                Ok(connection) => return Ok(connection),
                Err(error) => self.failure(error),
            };

            match failure.tag.as_deref() {
                None | Some("resource-denied") => {}
                Some("in-use") if name_retries > 0 => name_retries -= 1,
                // No supervisor would start a linked application again, and the models can change.
                Some(_) if matches!(self.endpoint, Endpoint::Linked(_)) => {}
                Some(_) => {
                    self.warn("the agent has refused the application", &failure.message);
                    return Err(failure);
                }
            }

            if reported.as_ref() != Some(&failure) {
                self.warn("waiting for the agent", &failure.message);
                reported = Some(failure);
            }
            pause();
        }
        Err(Failure::not_running())
    }

    fn has_stopped(&self) -> bool {
        self.sessions.outcome().is_some()
            || matches!(&self.endpoint, Endpoint::Linked(agent) if agent.has_stopped())
    }

    fn failure(&self, error: RequestError) -> Failure {
        match (error, &self.endpoint) {
            (RequestError::Rejected(failure), _) => failure,
            (error, Endpoint::Socket(path)) => {
                Failure::new(format!("cannot reach the agent at {}: {error}", path.display()))
            }
            (error, Endpoint::Linked(_)) => Failure::new(error.to_string()),
        }
    }

    fn warn(&self, message: &str, reason: &str) {
        // An agent in this process writes its own lines about these events.
        if matches!(self.endpoint, Endpoint::Socket(_)) {
            tracing::warn!(application = self.attach.application, reason, "{message}");
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "nothing announces that the agent is back")]
fn pause() {
    std::thread::sleep(RETRY_PAUSE);
}
