//! The sessions of one connection. Each open request has one of its own, so requests count against
//! the limits on sessions.

use crate::limits::HTTP_STREAMS_MAX;
use crate::runtime::lock;
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::network::connection::{AuthenticatedClient, SessionRefusal};
use crate::runtime::tasks::boxed;
use crate::service::{ClientSession, SessionService};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_protocols::restconf::error::HttpError;
use std::ops::Deref;
use std::sync::{Arc, Mutex, OnceLock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// The sessions that wait for the next request of their user.
pub(super) struct SessionPool {
    service: SessionService,
    admission: AdmissionControl,
    idle: Mutex<Vec<PooledSession>>,
    streams: Arc<Semaphore>,
}

struct PooledSession {
    session: Arc<ClientSession>,
    /// The session ends when this is dropped. It is closed if the agent has ended the session.
    alive: mpsc::Sender<()>,
}

/// A session in use. It ends unless it is given back, because the request of a client that has left
/// may still be open.
pub(super) struct SessionLease {
    pooled: PooledSession,
    pool: Arc<SessionPool>,
    stream: OnceLock<OwnedSemaphorePermit>,
}

impl SessionPool {
    pub(super) fn new(service: SessionService, admission: AdmissionControl) -> Self {
        Self {
            service,
            admission,
            idle: Mutex::default(),
            streams: Arc::new(Semaphore::new(HTTP_STREAMS_MAX)),
        }
    }

    /// Ends the waiting sessions beyond this number, because they count against the limits too.
    pub(super) fn keep_idle(&self, count: usize) {
        lock(&self.idle).truncate(count);
    }

    /// Returns whether a request has a session.
    pub(super) fn is_in_use(self: &Arc<Self>) -> bool {
        self.lease_count() > 0
    }

    fn lease_count(self: &Arc<Self>) -> usize {
        // The connection has one reference to the pool, and each lease has another.
        Arc::strong_count(self) - 1
    }

    /// Returns a session for one request.
    pub(super) fn lease(
        self: &Arc<Self>,
        client: AuthenticatedClient,
    ) -> Result<SessionLease, HttpError> {
        let mut idle = lock(&self.idle);
        idle.retain(|pooled| pooled.can_serve(&client));

        let pooled = match idle.pop() {
            Some(pooled) => pooled,
            None => self.begin_session(client)?,
        };
        Ok(SessionLease { pooled, pool: Arc::clone(self), stream: OnceLock::new() })
    }

    fn begin_session(&self, client: AuthenticatedClient) -> Result<PooledSession, HttpError> {
        let permit = self.admission.begin_session(&client).map_err(|SessionRefusal(reason)| {
            HttpError::new(ErrorTag::ResourceDenied, reason).with_status(503)
        })?;
        let session = Arc::new(ClientSession::new(&self.service, client));
        let (alive, mut dropped) = mpsc::channel(1);

        // Ending a session is async, so a task does it instead of `Drop`.
        let watched = Arc::clone(&session);
        tokio::spawn(boxed(async move {
            let cause = tokio::select! {
                cause = watched.ended() => cause,
                _ = dropped.recv() => watched.cause_after_last_request(),
            };

            // Notify the lease and release the permit first, because `end` may have to wait.
            drop(dropped);
            drop(permit);
            watched.end(cause).await;
        }));

        Ok(PooledSession { session, alive })
    }
}

impl PooledSession {
    fn can_serve(&self, client: &AuthenticatedClient) -> bool {
        let owner = self.session.client();
        // A proxy sends the requests of many clients over one connection.
        let has_same_source =
            owner.source_host == client.source_host && owner.transport == client.transport;
        !self.alive.is_closed() && owner == client && has_same_source
    }
}

impl SessionLease {
    /// Counts the request among those that have no end. Its session is listed from now on, and can
    /// be killed.
    pub(super) async fn begin_stream(&self) -> Result<(), RequestError> {
        let Ok(permit) = Arc::clone(&self.pool.streams).try_acquire_owned() else {
            let message =
                format!("a connection has at most {HTTP_STREAMS_MAX} streams: open another one");
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, message));
        };
        self.stream.get_or_init(|| permit);

        drop(self.take_copies());
        self.open().await?;
        Ok(())
    }

    /// Waits until the session has been killed, or its login has ended.
    pub(super) async fn closed(&self) {
        self.pooled.alive.closed().await;
    }

    /// Keeps the session for the next request. The pool keeps at most one for each open request.
    pub(super) fn give_back(self) {
        drop(self.take_copies());

        let open_requests = self.pool.lease_count();
        lock(&self.pool.idle).push(self.pooled);
        self.pool.keep_idle(open_requests);
    }
}

impl Deref for SessionLease {
    type Target = ClientSession;

    fn deref(&self) -> &ClientSession {
        &self.pooled.session
    }
}
