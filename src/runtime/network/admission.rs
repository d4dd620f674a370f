//! Holds the connections of all listeners, and closes them when `crate::admission` decides so.

use super::connection::{AuthenticatedClient, Connection, Service, SessionRefusal};
use crate::admission::connections::{Close, ConnectionId, Connections, Listener};
use crate::admission::memory::{HolderId, MemoryBudget, Owner, Received, Refuse};
use crate::admission::pool::HandshakeProgress;
use crate::admission::sessions::{Priority, SessionLimiter};
use crate::admission::source_of;
use crate::admission::{Episode, Limits};
use crate::runtime::clock;
use crate::runtime::shutdown::{self, Shutdown, ShutdownSender};
use quorate_cluster::agent::event::EndCause;
use quorate_model::base::limits::RECEIVED_FREE_BYTES;
use quorate_model::state::view::Transport;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::timeout;

/// The pause after the system could not accept a connection, because it has no more file
/// descriptors or memory.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The time that a listener waits for the end of connections that are being closed. After that, it
/// refuses new ones.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval at which a listener that waits for pending logins checks again.
const LOGIN_PAUSE: Duration = Duration::from_millis(2);

/// The admission control of one node. All listeners share it.
#[derive(Debug, Clone)]
pub(crate) struct AdmissionControl(Arc<AdmissionInner>);

#[derive(Debug)]
struct AdmissionInner {
    state: Mutex<AdmissionState>,
    /// Notified when a connection has ended.
    connection_ended: Notify,
}

#[derive(Debug)]
struct AdmissionState {
    connections: Connections,
    sessions: SessionLimiter,
    open: BTreeMap<ConnectionId, OpenConnection>,
    /// Limits the log lines about connections that the system could not accept.
    failures: Episode,
    memory: MemoryBudget,
    shortages: BTreeMap<HolderId, Arc<Notify>>,
}

/// An open connection, with the means to close it.
#[derive(Debug)]
struct OpenConnection {
    listener: Listener,
    source: SocketAddr,
    close: ShutdownSender,
}

/// The permit for one open connection. It is released when this value is dropped. Drop it only
/// after the connection is closed.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    admission: AdmissionControl,
    id: ConnectionId,
    close: Shutdown,
}

/// Marks a connection as having a session. Such a connection is never closed in favor of a new one.
#[derive(Debug)]
pub(crate) struct SessionGuard(Arc<ConnectionPermit>);

/// A share of the memory for data that was received and is not processed yet. It is released when
/// the account and all its reservations have been dropped.
#[derive(Debug)]
pub(crate) struct MemoryAccount {
    reservation: Arc<MemoryReservation>,
    received: Received,
}

/// Keeps the memory of an account reserved while the received data is processed.
#[derive(Debug)]
pub(crate) struct MemoryReservation(ShortageSignal);

/// The notification that there is no memory for the message that is being received.
#[derive(Debug, Clone)]
pub(crate) struct ShortageSignal {
    admission: AdmissionControl,
    id: HolderId,
    notify: Arc<Notify>,
}

/// A service with a limited number of sessions.
#[derive(Clone)]
pub(crate) struct LimitedService<S> {
    service: S,
    admission: AdmissionControl,
    idle_timeout: Option<Duration>,
}

/// The permit for one session. It is released when this value is dropped.
pub(crate) struct SessionPermit {
    admission: AdmissionControl,
    user: smol_str::SmolStr,
}

impl Default for AdmissionControl {
    fn default() -> Self {
        Self::new(Limits::default())
    }
}

impl AdmissionControl {
    /// Creates an admission control without connections.
    pub(crate) fn new(limits: Limits) -> Self {
        let state = AdmissionState {
            connections: Connections::new(limits.connections),
            sessions: SessionLimiter::new(limits.sessions),
            open: BTreeMap::new(),
            failures: Episode::default(),
            memory: MemoryBudget::new(limits.received_bytes),
            shortages: BTreeMap::new(),
        };
        Self(Arc::new(AdmissionInner { state: Mutex::new(state), connection_ended: Notify::new() }))
    }

    /// Waits until enough connections have ended, if too many are being closed.
    pub(crate) async fn ready(&self, listener: Listener) {
        let wait = async {
            loop {
                let mut connection_ended = pin!(self.0.connection_ended.notified());
                // From here on, the end of a connection is always noticed.
                connection_ended.as_mut().enable();
                if !self.lock().connections.is_crowded(listener) {
                    return;
                }
                connection_ended.await;
            }
        };
        if timeout(CLOSING_TIMEOUT, wait).await.is_err() {
            tracing::debug!(?listener, "closing connections takes too long, refusing new ones");
        }
    }

    /// Waits while a new connection of SSH or TLS would displace one that is about to log in.
    pub(crate) async fn await_logins(&self) {
        while self.lock().connections.awaits_logins(clock::now()) {
            tokio::time::sleep(LOGIN_PAUSE).await;
        }
    }

    /// Admits a connection that was accepted, and closes another one if there are too many. Returns
    /// `None` if this connection is refused.
    pub(crate) fn admit_connection(
        &self,
        listener: Listener,
        source: SocketAddr,
    ) -> Option<ConnectionPermit> {
        let (sender, close) = shutdown::channel();
        let mut state = self.lock();
        let (id, closed) = state.connections.enter(clock::now(), listener, source_of(source.ip()));
        state.open.insert(id, OpenConnection { listener, source, close: sender });
        state.close(closed);
        let is_refused = closed.is_some_and(|close| close.id == id);
        drop(state);
        let permit = ConnectionPermit { admission: self.clone(), id, close };
        (!is_refused).then_some(permit)
    }

    /// Reserves permits for connections from this address, because a member uses it.
    pub(crate) fn reserve_for_member(&self, member: IpAddr) {
        self.lock().connections.remember(source_of(member));
    }

    /// Handles the error that the system could not accept a connection: closes another connection,
    /// and waits a moment.
    pub(crate) async fn accept_failed(&self, listener: &'static str, error: &io::Error) {
        {
            let mut state = self.lock();
            if state.failures.begins(clock::now()) {
                tracing::warn!(listener, %error, "could not accept connections, trying again");
            }
            let closed = state.connections.make_room(clock::now());
            state.close(closed);
        }
        tokio::time::sleep(ACCEPT_PAUSE).await;
    }

    /// Opens a new memory account for a session, a channel or a member.
    pub(crate) fn account(&self, owner: Owner) -> MemoryAccount {
        let mut state = self.lock();
        let (id, notify) = (state.memory.enter(owner), Arc::new(Notify::new()));
        state.shortages.insert(id, Arc::clone(&notify));
        drop(state);
        let shortage = ShortageSignal { admission: self.clone(), id, notify };
        MemoryAccount {
            reservation: Arc::new(MemoryReservation(shortage)),
            received: Received::default(),
        }
    }

    /// Acquires a permit for a session of this client.
    pub(crate) fn begin_session(
        &self,
        peer: &AuthenticatedClient,
    ) -> Result<SessionPermit, SessionRefusal> {
        let priority = match (peer.admin, peer.transport) {
            (true, Transport::Unix | Transport::UnixShell) => Priority::LocalAdministrator,
            (
                true,
                Transport::Ssh
                | Transport::SshShell
                | Transport::Tls
                | Transport::Restconf
                | Transport::Gnmi,
            ) => Priority::Administrator,
            (false, _) => Priority::User,
        };
        let mut state = self.lock();
        let user = peer.identity.user.as_str();
        match state.sessions.begin(user, priority) {
            Ok(()) => Ok(SessionPermit { admission: self.clone(), user: user.into() }),
            Err(reason) => {
                let reason = reason.to_string();
                if state.sessions.refused(clock::now()) {
                    tracing::warn!(
                        user,
                        reason,
                        "too many sessions, refusing a new one of this user"
                    );
                }
                Err(SessionRefusal(reason))
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, AdmissionState> {
        // Each change of the state is a single call, so the state is consistent even after a panic.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AdmissionState {
    /// Closes a connection. Logs a warning if it is the first one for a while.
    fn close(&mut self, close: Option<Close>) {
        let Some(Close { id, is_first }) = close else { return };
        let Some(open) = self.open.get(&id) else { return };
        open.close.request();
        let (listener, source) = (open.listener, open.source.ip());
        if !is_first {
            return tracing::debug!(
                ?listener,
                %source,
                "closing a connection to make room for another one"
            );
        }
        match listener {
            Listener::Ssh => tracing::warn!(
                %source,
                "too many SSH connections without a session, closing an old one of the source or \
                 user that has the most. Connections of TLS count too"
            ),
            Listener::Members => tracing::warn!(
                %source,
                "too many unauthenticated connections to the listener for members, closing an old \
                 one of the source that has the most"
            ),
        }
    }
}

impl MemoryAccount {
    /// Records how many received bytes are not processed yet, and whether they are a complete
    /// message. If all accounts together use too much memory, an unfinished message is refused.
    pub(crate) fn set_usage(&mut self, bytes: usize, is_complete: bool) {
        let received = Received { bytes, is_complete };
        let previous = std::mem::replace(&mut self.received, received);
        if previous == received || previous.bytes.max(bytes) <= RECEIVED_FREE_BYTES {
            return;
        }
        let is_short = !is_complete && bytes > previous.bytes && crate::runtime::memory::is_short();
        let shortage = &self.reservation.0;
        let mut state = shortage.admission.lock();
        let now = clock::now();
        let mut next = state.memory.hold(now, shortage.id, received);
        if is_short && next.is_none() {
            next = state.memory.refuse(now, shortage.id);
        }
        while let Some(Refuse { id, owner, bytes, is_first }) = next {
            if is_first {
                tracing::warn!(
                    bytes,
                    user = %owner,
                    "messages that are still arriving use too much memory, refusing one of this \
                     user, who has used the most memory for the longest time"
                );
            }
            if let Some(notify) = state.shortages.get(&id) {
                notify.notify_one();
            }
            next = state.memory.next_refusal(now);
        }
    }

    /// Waits until the message that is being received must be refused, for lack of memory.
    pub(crate) async fn wait_until_refused(&self) {
        self.reservation.0.wait().await;
    }

    /// Returns the limit that the refused message has exceeded by itself, if it has.
    pub(crate) fn exceeded_limit(&self) -> Option<usize> {
        let ShortageSignal { admission, id, .. } = &self.reservation.0;
        admission.lock().memory.exceeded_limit(*id)
    }

    /// Returns the notification about missing memory. It can be used without this account.
    pub(crate) fn shortage(&self) -> ShortageSignal {
        self.reservation.0.clone()
    }

    /// Returns a reservation. The memory stays reserved until the reservation is dropped.
    pub(crate) fn reservation(&self) -> Arc<MemoryReservation> {
        Arc::clone(&self.reservation)
    }
}

impl ShortageSignal {
    /// Waits until the message that is being received must be refused, for lack of memory.
    pub(crate) async fn wait(&self) {
        loop {
            self.notify.notified().await;
            // The message may be complete by now, and is then not refused.
            if self.admission.lock().memory.is_refused(self.id) {
                return;
            }
        }
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        let Self(ShortageSignal { admission, id, .. }) = self;
        let mut state = admission.lock();
        state.memory.leave(*id);
        state.shortages.remove(id);
    }
}

impl ConnectionPermit {
    /// Returns a memory account for a channel of this connection.
    pub(crate) fn account(&self, owner: Owner) -> MemoryAccount {
        let account = self.admission.account(owner);
        self.admission.lock().memory.set_queue(account.reservation.0.id);
        account
    }

    /// Waits until this connection must be closed in favor of others.
    pub(crate) async fn closed(&self) {
        self.close.clone().requested().await;
    }

    /// Records that the other side has sent data.
    pub(crate) fn received_data(&self) {
        self.admission.lock().connections.advance(self.id, HandshakeProgress::Speaking);
    }

    /// Records that the keys are exchanged, so that the other side can authenticate now.
    pub(crate) fn keys_exchanged(&self) {
        self.admission.lock().connections.advance(self.id, HandshakeProgress::Encrypted);
    }

    /// Records that a member has authenticated. From now on, its connection is never closed in
    /// favor of others.
    pub(crate) fn member_authenticated(&self) {
        self.admission.lock().connections.member_authenticated(self.id);
    }

    /// Records that the client of an SSH connection has authenticated.
    pub(crate) fn user_authenticated(&self, user: &str) {
        let mut state = self.admission.lock();
        let closed = state.connections.user_authenticated(clock::now(), self.id, user);
        state.close(closed);
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut state = self.admission.lock();
        state.open.remove(&self.id);
        state.connections.leave(self.id);
        drop(state);
        self.admission.0.connection_ended.notify_waiters();
    }
}

impl SessionGuard {
    /// Records that the connection has one more session.
    pub(crate) fn new(permit: &Arc<ConnectionPermit>) -> Self {
        permit.admission.lock().connections.session_begins(permit.id);
        Self(Arc::clone(permit))
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        let mut state = self.0.admission.lock();
        let closed = state.connections.session_ends(clock::now(), self.0.id);
        state.close(closed);
    }
}

impl Drop for SessionPermit {
    fn drop(&mut self) {
        self.admission.lock().sessions.end(&self.user);
    }
}

impl<S> LimitedService<S> {
    /// Limits the sessions of `service`.
    pub(crate) fn new(service: S, admission: AdmissionControl) -> Self {
        Self { service, admission, idle_timeout: None }
    }
}

impl<S: Service> Service for LimitedService<S> {
    async fn serve(&self, connection: Connection) -> Result<EndCause, SessionRefusal> {
        let peer = connection.peer.clone();
        let _permit = self.admission.begin_session(&peer)?;
        self.service.serve(Connection { idle_timeout: self.idle_timeout, ..connection }).await
    }

    fn with_idle_timeout(&self, idle_timeout: Option<Duration>) -> Self {
        Self { idle_timeout, ..self.clone() }
    }
}
