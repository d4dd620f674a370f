//! The sessions of one connection. Each open request has one of its own, so requests count against the limits on sessions.

use crate::agent::event::EndCause;
use crate::management::error::ErrorTag;
use crate::restconf::fault::HttpFault;
use crate::runtime::admission::AdmissionControl;
use crate::runtime::connection::AuthenticatedClient;
use crate::runtime::lock;
use crate::runtime::tasks::boxed;
use crate::service::{ClientSession, SessionService};
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use tokio::sync::oneshot;

/// The sessions that wait for the next request of their user.
pub(super) struct SessionPool {
    service: SessionService,
    admission: AdmissionControl,
    idle: Mutex<Vec<PooledSession>>,
}

struct PooledSession {
    session: Arc<ClientSession>,
    /// The session ends when this is dropped. It is closed if the agent has ended the session.
    alive: oneshot::Sender<()>,
}

/// A session in use. It ends unless it is given back, because the request of a client that has left may still be open.
pub(super) struct SessionLease(PooledSession, Arc<SessionPool>);

impl SessionPool {
    pub(super) fn new(service: SessionService, admission: AdmissionControl) -> Self {
        Self { service, admission, idle: Mutex::default() }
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
        idle.retain(|it| !it.alive.is_closed() && it.session.client().identity == client.identity);
        if let Some(known) = idle.pop() {
            return Ok(SessionLease(known, Arc::clone(self)));
        }
        let place = self
            .admission
            .begin_session(&client)
            .map_err(|why| HttpFault::new(ErrorTag::ResourceDenied, why.0).with_status(503))?;
        let (session, (alive, dropped)) =
            (Arc::new(ClientSession::new(&self.service, client)), oneshot::channel());
        let owned = Arc::clone(&session);
        tokio::spawn(boxed(async move {
            let cause = tokio::select! {
                cause = owned.ended() => cause,
                _ = dropped => EndCause::Closed,
            };
            drop(place);
            owned.end(cause).await;
        }));
        Ok(SessionLease(PooledSession { session, alive }, Arc::clone(self)))
    }
}

impl SessionLease {
    pub(super) fn give_back(self) {
        lock(&self.1.idle).push(self.0);
    }
}

impl Deref for SessionLease {
    type Target = ClientSession;

    fn deref(&self) -> &ClientSession {
        &self.0.session
    }
}
