//! Limits the connections over the network, from the moment when they are accepted.

use super::pool::{HandshakeProgress, Pool};
use super::{Episode, Source};
use crate::limits::{
    ADMISSION_KNOWN_SOURCES_MAX, ADMISSION_RESERVED_SLOTS, LOGIN_FLOOD_MS, LOGIN_WAIT_MS,
    SSH_IDLE_MAX, SSH_UNAUTHENTICATED_MAX,
};
use quorate_model::base::limits::PEER_UNAUTHENTICATED_MAX;
use quorate_model::base::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// The identifier of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId(pub(crate) u64);

/// A listener that any host on the network can reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listener {
    Ssh,
    /// The listener for members, and for nodes that want to join.
    Members,
}

/// The maximum numbers of connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    /// SSH connections that have not authenticated yet.
    pub(crate) ssh: usize,
    /// Unauthenticated connections to the listener for members.
    pub(crate) members: usize,
    /// SSH connections that have authenticated, but have no session.
    pub(crate) idle: usize,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self { ssh: SSH_UNAUTHENTICATED_MAX, members: PEER_UNAUTHENTICATED_MAX, idle: SSH_IDLE_MAX }
    }
}

/// A connection that must be closed, because there are too many.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Close {
    pub(crate) id: ConnectionId,
    /// True if none was closed in the last minute. Only then, a warning is logged.
    pub(crate) is_first: bool,
}

/// The connections that can be closed to make room for others.
#[derive(Debug)]
pub(crate) struct Connections {
    next: u64,
    ssh: Unauthenticated,
    members: Unauthenticated,
    /// The authenticated SSH connections, with their users and numbers of sessions.
    users: BTreeMap<ConnectionId, (String, usize)>,
    /// The authenticated SSH connections without a session.
    idle: Pool<String>,
    idle_episode: Episode,
    known: KnownSources,
}

/// The connections to one listener that have not authenticated yet.
#[derive(Debug)]
struct Unauthenticated {
    waiting: Pool<Source>,
    /// Connections that were told to close, and still have a file descriptor.
    closing: BTreeSet<ConnectionId>,
    episode: Episode,
    /// The time at which a connection was last closed to make room.
    displaced_at: Option<Timestamp>,
    /// The time at which a new connection first found no place, after the last login.
    full_since: Option<Timestamp>,
}

/// The sources from which a client or member has authenticated, numbered in the order of their
/// latest authentication.
#[derive(Debug, Default)]
struct KnownSources {
    // Invariant: at most `ADMISSION_KNOWN_SOURCES_MAX` entries.
    last: BTreeMap<Source, u64>,
    times: u64,
}

impl KnownSources {
    fn add(&mut self, source: Source) {
        self.times = self.times.saturating_add(1);
        self.last.insert(source, self.times);
        if self.last.len() > ADMISSION_KNOWN_SOURCES_MAX
            && let Some(oldest) = self.last.iter().min_by_key(|(_, time)| **time).map(|(it, _)| *it)
        {
            self.last.remove(&oldest);
        }
    }

    /// Returns how many connections of a source are reserved. These are only closed to make room if
    /// all others are reserved too.
    fn reserved(&self, source: &Source) -> usize {
        if self.last.contains_key(source) { ADMISSION_RESERVED_SLOTS } else { 0 }
    }
}

impl Unauthenticated {
    fn new(limit: usize) -> Self {
        let (closing, episode) = (BTreeSet::new(), Episode::default());
        Self { waiting: Pool::new(limit), closing, episode, displaced_at: None, full_since: None }
    }

    fn enter(
        &mut self,
        now: Timestamp,
        id: ConnectionId,
        source: Source,
        known: &KnownSources,
    ) -> Option<Close> {
        let to_close = if self.is_crowded() {
            Some(id)
        } else {
            self.waiting.enter(id, source, |source| known.reserved(source))
        };
        self.close(now, to_close?)
    }

    /// Returns whether too many connections are still closing. Closing takes a moment, so this
    /// limits the file descriptors while many connections arrive.
    fn is_crowded(&self) -> bool {
        self.closing.len() >= self.waiting.limit()
    }

    fn close(&mut self, now: Timestamp, id: ConnectionId) -> Option<Close> {
        self.closing.insert(id);
        self.displaced_at = Some(now);
        Some(Close { id, is_first: self.episode.begins(now) })
    }
}

impl Connections {
    /// Returns an empty set of connections with these limits.
    pub(crate) fn new(limits: ConnectionLimits) -> Self {
        Self {
            next: 0,
            ssh: Unauthenticated::new(limits.ssh),
            members: Unauthenticated::new(limits.members),
            users: BTreeMap::new(),
            idle: Pool::new(limits.idle),
            idle_episode: Episode::default(),
            known: KnownSources::default(),
        }
    }

    /// Adds a connection that was just accepted. Returns its identifier, and the connection that
    /// must be closed to make room. This is the new connection itself if all places are reserved
    /// for other sources, or if too many connections are still closing.
    pub(crate) fn enter(
        &mut self,
        now: Timestamp,
        listener: Listener,
        source: Source,
    ) -> (ConnectionId, Option<Close>) {
        let id = ConnectionId(self.next);
        self.next = self.next.saturating_add(1);
        let unauthenticated = match listener {
            Listener::Ssh => &mut self.ssh,
            Listener::Members => &mut self.members,
        };
        (id, unauthenticated.enter(now, id, source, &self.known))
    }

    /// Returns whether `enter` would refuse every new connection, because too many connections are
    /// still closing.
    pub(crate) fn is_crowded(&self, listener: Listener) -> bool {
        match listener {
            Listener::Ssh => self.ssh.is_crowded(),
            Listener::Members => self.members.is_crowded(),
        }
    }

    /// Returns whether a new connection of SSH or TLS should wait, because a login may soon free a
    /// place. Only logins prolong the wait, so that strangers cannot slow down the listener.
    pub(crate) fn awaits_logins(&mut self, now: Timestamp) -> bool {
        let Unauthenticated { waiting, displaced_at, full_since, .. } = &mut self.ssh;
        let is_recent = |time: &Timestamp| now.ms_since(*time) < LOGIN_FLOOD_MS;
        if waiting.len() < waiting.limit() || displaced_at.as_ref().is_some_and(is_recent) {
            return false;
        }

        full_since.take_if(|since| !is_recent(since));
        now.ms_since(*full_since.get_or_insert(now)) < LOGIN_WAIT_MS
    }

    /// Records the progress of a connection that has not authenticated yet.
    pub(crate) fn advance(&mut self, id: ConnectionId, to: HandshakeProgress) {
        self.ssh.waiting.advance(id, to);
        self.members.waiting.advance(id, to);
    }

    /// Records that a member has authenticated. From now on, its connection is never closed to make
    /// room for others.
    pub(crate) fn member_authenticated(&mut self, id: ConnectionId) {
        if let Some(source) = self.members.waiting.remove(id) {
            self.known.add(source);
        }
    }

    /// Reserves connections for a source, because a member has this address.
    pub(crate) fn remember(&mut self, source: Source) {
        self.known.add(source);
    }

    /// Records that the client of an SSH connection has authenticated. Returns a connection without
    /// a session that must be closed to make room.
    pub(crate) fn user_authenticated(
        &mut self,
        now: Timestamp,
        id: ConnectionId,
        user: &str,
    ) -> Option<Close> {
        // If the connection was told to close at the same moment, it still closes.
        self.known.add(self.ssh.waiting.remove(id)?);
        self.ssh.full_since = None;
        self.users.insert(id, (user.to_owned(), 0));
        self.became_idle(now, id, user)
    }

    /// Records that a session of an SSH connection has started.
    pub(crate) fn session_begins(&mut self, id: ConnectionId) {
        if let Some((_, sessions)) = self.users.get_mut(&id) {
            *sessions = sessions.saturating_add(1);
            self.idle.remove(id);
        }
    }

    /// Records that a session of an SSH connection has ended. Returns a connection without a
    /// session that must be closed to make room.
    pub(crate) fn session_ends(&mut self, now: Timestamp, id: ConnectionId) -> Option<Close> {
        let (user, sessions) = self.users.get_mut(&id)?;
        *sessions = sessions.saturating_sub(1);
        let user = (*sessions == 0).then(|| user.clone())?;
        self.became_idle(now, id, &user)
    }

    /// Records that a connection has no session.
    fn became_idle(&mut self, now: Timestamp, id: ConnectionId, user: &str) -> Option<Close> {
        let id = self.idle.enter(id, user.to_owned(), |_| 0)?;
        Some(Close { id, is_first: self.idle_episode.begins(now) })
    }

    /// Returns a connection to close after file descriptors have run out.
    pub(crate) fn make_room(&mut self, now: Timestamp) -> Option<Close> {
        let Self { ssh, members, known, .. } = self;
        let unauthenticated =
            if ssh.waiting.len() >= members.waiting.len() { ssh } else { members };
        if let Some(id) = unauthenticated.waiting.remove_one(|source| known.reserved(source)) {
            return unauthenticated.close(now, id);
        }
        let id = self.idle.remove_one(|_| 0)?;
        Some(Close { id, is_first: self.idle_episode.begins(now) })
    }

    /// Removes a connection after its file descriptor was closed.
    pub(crate) fn leave(&mut self, id: ConnectionId) {
        for unauthenticated in [&mut self.ssh, &mut self.members] {
            unauthenticated.waiting.remove(id);
            unauthenticated.closing.remove(&id);
        }
        self.idle.remove(id);
        self.users.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::{Close, ConnectionId, ConnectionLimits, Connections, Listener};
    use crate::admission::Source;
    use crate::limits::{ADMISSION_KNOWN_SOURCES_MAX, ADMISSION_RESERVED_SLOTS};
    use quorate_model::base::limits::PEER_UNAUTHENTICATED_MAX;
    use quorate_model::base::time::Timestamp;

    const NOW: Timestamp = Timestamp(1);

    fn source(number: usize) -> Source {
        Source(0xffff_0000_0000 | u128::try_from(number).unwrap())
    }

    fn connections(ssh: usize, members: usize, idle: usize) -> Connections {
        Connections::new(ConnectionLimits { ssh, members, idle })
    }

    fn user(connections: &mut Connections, name: &str) -> (ConnectionId, Option<Close>) {
        let (id, _) = connections.enter(NOW, Listener::Ssh, source(1));
        (id, connections.user_authenticated(NOW, id, name))
    }

    #[test]
    fn listeners_have_separate_limits() {
        let mut connections = connections(1, 1, 1);
        for listener in [Listener::Ssh, Listener::Members] {
            let (first, closed) = connections.enter(NOW, listener, source(1));
            assert_eq!(closed, None);
            let (_, closed) = connections.enter(NOW, listener, source(1));
            assert_eq!(closed, Some(Close { id: first, is_first: true }));
        }
    }

    #[test]
    fn a_returning_member_is_accepted_however_many_unknown_hosts_connect() {
        let mut connections = Connections::new(ConnectionLimits::default());
        let (member, _) = connections.enter(NOW, Listener::Members, source(0));
        connections.member_authenticated(member);
        connections.leave(member);
        // Each unknown host has an address of its own, so none of them has more connections than
        // the member.
        let mut connect = |source| {
            let (id, closed) = connections.enter(NOW, Listener::Members, source);
            if let Some(Close { id, .. }) = closed {
                connections.leave(id);
            }
            (id, closed.map(|close| close.id))
        };
        for number in 1..=PEER_UNAUTHENTICATED_MAX {
            connect(source(number));
        }
        let (member, closed) = connect(source(0));
        assert!(closed.is_some_and(|id| id != member));
        for number in 1000..1000 + 10 * PEER_UNAUTHENTICATED_MAX {
            assert_ne!(connect(source(number)).1, Some(member));
        }
    }

    #[test]
    fn new_connections_are_refused_while_too_many_are_closing() {
        let mut connections = connections(2, 1, 1);
        let mut closed = Vec::new();
        for _ in 0..6 {
            let (id, close) = connections.enter(NOW, Listener::Ssh, source(1));
            let is_refused = close.map(|close| close.id == id);
            if is_refused == Some(true) {
                connections.leave(id);
            }
            closed.push(is_refused);
        }
        let (displaced, refused) = (Some(false), Some(true));
        assert_eq!(closed, [None, None, displaced, displaced, refused, refused]);
        assert!(
            connections.is_crowded(Listener::Ssh) && !connections.is_crowded(Listener::Members)
        );
        connections.leave(ConnectionId(0));
        let (id, close) = connections.enter(NOW, Listener::Ssh, source(1));
        assert!(close.is_some_and(|close| close.id != id));
    }

    #[test]
    fn a_connection_with_a_session_is_not_closed() {
        let mut connections = connections(9, 1, 1);
        let (busy, _) = user(&mut connections, "fred");
        connections.session_begins(busy);
        connections.session_begins(busy);
        let (idle, closed) = user(&mut connections, "fred");
        assert_eq!(closed, None);
        assert_eq!(user(&mut connections, "fred").1.map(|close| close.id), Some(idle));
        assert_eq!(connections.session_ends(NOW, busy), None, "it has another session");
        assert!(connections.session_ends(NOW, busy).is_some_and(|close| close.id != busy));
    }

    #[test]
    fn the_user_with_the_most_idle_connections_loses_one() {
        let mut connections = connections(9, 1, 3);
        let (_, leaks) = (user(&mut connections, "fred"), user(&mut connections, "leaky").0);
        user(&mut connections, "leaky");
        assert_eq!(user(&mut connections, "anna").1.map(|close| close.id), Some(leaks));
    }

    #[test]
    fn a_closing_connection_cannot_authenticate() {
        let mut connections = connections(1, 1, 1);
        let (first, _) = connections.enter(NOW, Listener::Ssh, source(1));
        connections.enter(NOW, Listener::Ssh, source(1));
        assert_eq!(connections.user_authenticated(NOW, first, "fred"), None);
        assert!(connections.users.is_empty());
    }

    #[test]
    fn make_room_closes_unauthenticated_connections_before_idle_ones() {
        let mut connections = connections(9, 9, 9);
        let (idle, _) = user(&mut connections, "fred");
        let (ssh, _) = connections.enter(NOW, Listener::Ssh, source(1));
        let (first, _) = connections.enter(NOW, Listener::Members, source(1));
        let (second, _) = connections.enter(NOW, Listener::Members, source(1));
        let order = [Some(first), Some(ssh), Some(second), Some(idle), None];
        for expected in order {
            assert_eq!(connections.make_room(NOW).map(|close| close.id), expected);
        }
    }

    #[test]
    fn the_source_that_was_used_longest_ago_is_forgotten() {
        let mut connections = connections(1, 1, 1);
        for number in 0..=ADMISSION_KNOWN_SOURCES_MAX {
            connections.remember(source(number));
        }
        let reserved = |number| connections.known.reserved(&source(number));
        assert_eq!((reserved(0), reserved(1)), (0, ADMISSION_RESERVED_SLOTS));
    }
}
