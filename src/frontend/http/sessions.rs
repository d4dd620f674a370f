//! The sessions of one connection. Each open request has one of its own, so requests count against the limits on sessions.

use crate::agent::event::EndCause;
use crate::base::limits::HTTP_STREAMS_MAX;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::restconf::fault::HttpFault;
use crate::runtime::admission::AdmissionControl;
use crate::runtime::connection::AuthenticatedClient;
use crate::runtime::lock;
use crate::runtime::tasks::boxed;
use crate::service::{ClientSession, SessionService};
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

/// A session in use. It ends unless it is given back, because the request of a client that has left may still be open.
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
        Arc::strong_count(self) > 1
    }

    /// Returns a session for one request.
    pub(super) fn lease(
        self: &Arc<Self>,
        client: AuthenticatedClient,
    ) -> Result<SessionLease, HttpFault> {
        let mut idle = lock(&self.idle);
        idle.retain(|it| !it.alive.is_closed() && *it.session.client() == client);
        // A proxy sends the requests of many clients over one connection.
        idle.retain(|pooled| {
            let known = pooled.session.client();
            known.source_host == client.source_host && known.transport == client.transport
        });
        if let Some(known) = idle.pop() {
            return Ok(SessionLease::new(known, self));
        }
        let place = self
            .admission
            .begin_session(&client)
            .map_err(|why| HttpFault::new(ErrorTag::ResourceDenied, why.0).with_status(503))?;
        let (session, (alive, mut dropped)) =
            (Arc::new(ClientSession::new(&self.service, client)), mpsc::channel(1));
        let owned = Arc::clone(&session);
        tokio::spawn(boxed(async move {
            let cause = tokio::select! {
                cause = owned.ended() => cause,
                _ = dropped.recv() => EndCause::Closed,
            };
            drop(dropped);
            drop(place);
            owned.end(cause).await;
        }));
        Ok(SessionLease::new(PooledSession { session, alive }, self))
    }
}

impl SessionLease {
    fn new(pooled: PooledSession, pool: &Arc<SessionPool>) -> Self {
        Self { pooled, pool: Arc::clone(pool), stream: OnceLock::new() }
    }

    /// Counts the request among those that have no end. Its session is listed from now on, and can be killed.
    pub(super) async fn begin_stream(&self) -> Result<(), RequestError> {
        let permit = Arc::clone(&self.pool.streams).try_acquire_owned().map_err(|_none| {
            let message =
                format!("a connection has at most {HTTP_STREAMS_MAX} streams: open another one");
            RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, message)
        })?;
        self.stream.get_or_init(|| permit);
        self.open().await.map(drop)
    }

    /// Waits until the session has been killed, or its login has ended.
    pub(super) async fn closed(&self) {
        self.pooled.alive.closed().await;
    }

    pub(super) fn give_back(self) {
        let open_requests = Arc::strong_count(&self.pool) - 1;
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
