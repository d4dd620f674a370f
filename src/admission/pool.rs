//! A set of connections with a common limit. At the limit, a new connection is accepted and another
//! one is closed.

use super::connections::ConnectionId;
use std::collections::BTreeMap;

/// The progress of a connection before it authenticates. Connections with less progress are closed
/// first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HandshakeProgress {
    /// The client has sent nothing.
    Silent,
    /// The client has sent something.
    Speaking,
    /// The keys are exchanged, and the client is about to authenticate.
    Encrypted,
}

/// A set of connections. `O` is the type of their owners: sources or users.
#[derive(Debug)]
pub(super) struct Pool<O> {
    limit: usize,
    connections: BTreeMap<ConnectionId, PooledConnection<O>>,
    /// The number of connections that were ever added.
    entered: u64,
}

#[derive(Debug)]
struct PooledConnection<O> {
    owner: O,
    progress: HandshakeProgress,
    /// The value of `entered` when the connection was added. Older connections have lower numbers.
    entry: u64,
}

impl<O: Ord> Pool<O> {
    /// Returns an empty pool for `limit` connections, or for one if `limit` is 0.
    pub(super) fn new(limit: usize) -> Self {
        Self { limit: limit.max(1), connections: BTreeMap::new(), entered: 0 }
    }

    /// Adds a connection. Returns the connection that must be closed if there are too many.
    /// `reserved` returns how many connections of an owner are reserved, and so closed last.
    ///
    /// The result is the new connection itself only if all others are in reserved places.
    pub(super) fn enter(
        &mut self,
        id: ConnectionId,
        owner: O,
        reserved: impl Fn(&O) -> usize,
    ) -> Option<ConnectionId> {
        self.entered = self.entered.saturating_add(1);
        self.connections.insert(
            id,
            PooledConnection { owner, progress: HandshakeProgress::Silent, entry: self.entered },
        );
        if self.connections.len() <= self.limit {
            return None;
        }
        self.remove_one(reserved)
    }

    /// Removes a connection to make room for others, and returns it.
    ///
    /// The connection belongs to the owner with the most connections that are not reserved. Only
    /// the older half of its connections is considered, so that new clients have time to send
    /// something. Of these, the one with the least progress is removed, and the oldest one if
    /// several have the same progress.
    pub(super) fn remove_one(&mut self, reserved: impl Fn(&O) -> usize) -> Option<ConnectionId> {
        let mut counts: BTreeMap<&O, usize> = BTreeMap::new();
        for connection in self.connections.values() {
            let count = counts.entry(&connection.owner).or_default();
            *count = count.saturating_add(1);
        }
        for (owner, count) in &mut counts {
            *count = count.saturating_sub(reserved(owner));
        }
        let most = counts.values().copied().max()?;
        let mut candidates: Vec<_> = (self.connections.iter())
            .filter(|(_, connection)| counts.get(&connection.owner) == Some(&most))
            .map(|(id, connection)| (connection.entry, connection.progress, *id))
            .collect();
        candidates.sort_unstable();
        candidates.truncate(candidates.len().div_ceil(2));
        let (_, _, id) =
            candidates.into_iter().min_by_key(|(entry, progress, _)| (*progress, *entry))?;
        self.connections.remove(&id);
        Some(id)
    }

    /// Records the progress of a connection.
    pub(super) fn advance(&mut self, id: ConnectionId, to: HandshakeProgress) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.progress = to.max(connection.progress);
        }
    }

    /// Removes a connection. Returns its owner, or `None` if the connection is not in the pool.
    pub(super) fn remove(&mut self, id: ConnectionId) -> Option<O> {
        self.connections.remove(&id).map(|connection| connection.owner)
    }

    pub(super) fn len(&self) -> usize {
        self.connections.len()
    }

    pub(super) fn limit(&self) -> usize {
        self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::HandshakeProgress::{Encrypted, Silent, Speaking};
    use super::{HandshakeProgress, Pool};
    use crate::admission::connections::ConnectionId;

    /// Fills a pool with connections of these owners, the oldest first, and adds a connection of
    /// `newcomer`. The owner `K` has two reserved places. Checks the index of the connection that
    /// is closed. The newcomer has the last index.
    #[track_caller]
    fn check(present: &[(char, HandshakeProgress)], newcomer: char, closed: u64) {
        let reserved = |owner: &char| if *owner == 'K' { 2 } else { 0 };
        let mut pool = Pool::new(present.len());
        for (id, (owner, progress)) in (0..).map(ConnectionId).zip(present) {
            assert_eq!(pool.enter(id, *owner, reserved), None);
            pool.advance(id, *progress);
        }
        let id = ConnectionId(u64::try_from(present.len()).unwrap());
        assert_eq!(pool.enter(id, newcomer, reserved), Some(ConnectionId(closed)));
        assert_eq!(pool.len(), present.len());
    }

    #[test]
    fn the_owner_with_the_most_connections_loses_one() {
        check(&[('A', Silent), ('B', Silent), ('B', Silent)], 'C', 1);
        check(&[('A', Silent), ('B', Silent), ('B', Silent)], 'B', 1);
        check(&[('A', Silent), ('B', Silent), ('C', Silent)], 'C', 2);
        check(&[('A', Encrypted), ('B', Silent), ('A', Encrypted)], 'C', 0);
    }

    #[test]
    fn the_oldest_is_closed_if_all_owners_have_the_same_number() {
        check(&[('A', Silent), ('B', Silent), ('C', Silent)], 'D', 0);
        check(&[('A', Silent)], 'A', 0);
    }

    #[test]
    fn connections_with_less_progress_are_closed_first() {
        check(&[('A', Speaking), ('A', Encrypted), ('A', Silent), ('A', Silent)], 'A', 2);
        check(&[('A', Encrypted), ('A', Speaking), ('A', Speaking), ('A', Silent)], 'A', 1);
    }

    #[test]
    fn the_newer_half_is_not_closed() {
        check(&[('A', Speaking), ('A', Speaking), ('A', Speaking), ('A', Silent)], 'A', 0);
    }

    #[test]
    fn connections_in_reserved_slots_are_not_closed() {
        check(&[('K', Silent), ('K', Silent), ('B', Speaking)], 'C', 2);
        check(&[('K', Silent), ('K', Silent), ('K', Silent)], 'C', 0);
        check(&[('K', Silent), ('K', Silent)], 'C', 2);
        check(&[('K', Silent), ('K', Silent)], 'K', 0);
    }
}
