//! The connections of an application, which come and go.

use crate::failure::Failure;
use crate::limits::CONNECT_TIMEOUT;
use crate::losses::Losses;
use crate::session::Session;
use crate::{lock, lock_when};
use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, PoisonError};

/// The latest session for each purpose, and the end of the application.
#[derive(Default)]
pub(crate) struct Sessions {
    state: Mutex<SessionTable>,
    changed: Condvar,
    pub(crate) losses: Mutex<Losses>,
}

/// A use of a connection. One connection can have several.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    /// Changes, state, operations and logins. This connection owns the name of the application.
    Offers,
    Requests,
    Notifications,
}

#[derive(Default)]
struct SessionTable {
    latest: BTreeMap<Purpose, Arc<Session>>,
    /// The latest session with changes, until the follower takes it.
    to_follow: Option<Arc<Session>>,
    /// Set when the application has stopped.
    outcome: Option<Result<(), Failure>>,
}

impl Sessions {
    /// Lets other threads use a new session.
    pub(crate) fn publish(&self, purposes: &[Purpose], session: &Arc<Session>) {
        let mut table = lock(&self.state);
        if table.outcome.is_some() {
            session.close();
            return;
        }

        for purpose in purposes {
            table.latest.insert(*purpose, Arc::clone(session));
        }
        if purposes.contains(&Purpose::Offers) {
            // A slow follower can skip a session, because each begins with the whole content.
            table.to_follow = Some(Arc::clone(session));
        }
        self.changed.notify_all();
    }

    /// Waits for an open session.
    pub(crate) fn open(&self, purpose: Purpose) -> Result<Arc<Session>, Failure> {
        let open = |table: &SessionTable| {
            table.latest.get(&purpose).filter(|session| session.is_open()).cloned()
        };
        let waited = self.changed.wait_timeout_while(lock(&self.state), CONNECT_TIMEOUT, |table| {
            table.outcome.is_none() && open(table).is_none()
        });
        let (table, _) = waited.unwrap_or_else(PoisonError::into_inner);

        match &table.outcome {
            None => open(&table).ok_or_else(Failure::not_running),
            Some(Ok(())) => Err(Failure::new("the application has stopped")),
            Some(Err(failure)) => Err(failure.clone()),
        }
    }

    /// Returns the open session for a purpose, without waiting.
    pub(crate) fn current(&self, purpose: Purpose) -> Option<Arc<Session>> {
        lock(&self.state).latest.get(&purpose).filter(|session| session.is_open()).cloned()
    }

    /// Waits for the next session with changes. Returns `None` if the application has stopped.
    pub(crate) fn next_to_follow(&self) -> Option<Arc<Session>> {
        let mut table = lock_when(&self.state, &self.changed, |table| {
            table.to_follow.is_some() || table.outcome.is_some()
        });
        table.to_follow.take()
    }

    /// Ends all connections for good. The first outcome counts.
    pub(crate) fn stop(&self, outcome: Result<(), Failure>) {
        let mut table = lock(&self.state);
        table.outcome.get_or_insert(outcome);

        // The readers close the sessions, after the responses that have arrived.
        for session in std::mem::take(&mut table.latest).into_values() {
            session.writer.shut_down();
        }
        self.changed.notify_all();
    }

    /// Returns why the application has stopped, if it has.
    pub(crate) fn outcome(&self) -> Option<Result<(), Failure>> {
        lock(&self.state).outcome.clone()
    }
}
