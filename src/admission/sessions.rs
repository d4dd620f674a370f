//! Limits the NETCONF sessions of this node over all transports.

use super::Episode;
use crate::limits::ADMISSION_RESERVED_SESSIONS;
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;

/// The maximum ratio of one user's sessions to the free sessions.
const SHARE: usize = 3;

/// The priority of a client that wants a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    User,
    /// A user that may use the operations of the cluster.
    Administrator,
    /// An administrator at the local socket, which must work even if all other sessions are in use.
    LocalAdministrator,
}

/// The reason why a client gets no session.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NoSession {
    #[error("too many sessions: {0} are open")]
    Full(usize),
    #[error("user {user} has {open} sessions already, and the free ones are reserved for others")]
    Share { user: String, open: usize },
}

/// The open sessions.
#[derive(Debug)]
pub(crate) struct SessionLimiter {
    max: usize,
    open: usize,
    // Invariant: the counts are not 0, and their sum is `open`.
    count_by_user: BTreeMap<String, usize>,
    episode: Episode,
}

impl SessionLimiter {
    /// Returns a limiter for at most `max` sessions. No session is open.
    pub(crate) fn new(max: usize) -> Self {
        Self { max, open: 0, count_by_user: BTreeMap::new(), episode: Episode::default() }
    }

    /// Reserves a place for a session. `end` must free it.
    ///
    /// The last places are reserved for administrators, and half of these for administrators at the
    /// local socket. Of the places that others do not use, each user can take about three quarters,
    /// so that a user without a session still gets one.
    pub(crate) fn begin(&mut self, user: &str, priority: Priority) -> Result<(), NoSession> {
        let reserved = (self.max / 16).clamp(1, ADMISSION_RESERVED_SESSIONS);
        let kept = match priority {
            Priority::User => reserved.saturating_mul(2),
            Priority::Administrator => reserved,
            Priority::LocalAdministrator => 0,
        };
        let free = self.max.saturating_sub(kept).max(1).saturating_sub(self.open);
        if free == 0 {
            return Err(NoSession::Full(self.open));
        }
        let open = self.count_by_user.get(user).copied().unwrap_or_default();
        if priority != Priority::LocalAdministrator && open >= free.saturating_mul(SHARE) {
            return Err(NoSession::Share { user: user.to_owned(), open });
        }
        self.open = self.open.saturating_add(1);
        self.count_by_user.insert(user.to_owned(), open.saturating_add(1));
        Ok(())
    }

    /// Frees a place that `begin` has reserved.
    pub(crate) fn end(&mut self, user: &str) {
        let Some(open) = self.count_by_user.get_mut(user) else { return };
        *open = open.saturating_sub(1);
        if *open == 0 {
            self.count_by_user.remove(user);
        }
        self.open = self.open.saturating_sub(1);
    }

    /// Records a refused session. Returns true if none was refused in the last minute. Only then, a
    /// warning is logged.
    pub(crate) fn refused(&mut self, now: Timestamp) -> bool {
        self.episode.begins(now)
    }
}

#[cfg(test)]
mod tests {
    use super::Priority::{Administrator, LocalAdministrator, User};
    use super::{NoSession, Priority, SessionLimiter};

    /// Opens as many sessions as possible for each client, one client after the other, and checks
    /// their numbers.
    #[track_caller]
    fn check(max: usize, clients: &[(&str, Priority, usize)]) {
        let mut sessions = SessionLimiter::new(max);
        for (user, priority, expected) in clients {
            let got = (0..).take_while(|_| sessions.begin(user, *priority).is_ok()).count();
            assert_eq!(got, *expected, "{user} of {max}");
        }
    }

    #[test]
    fn no_user_can_take_all_sessions() {
        check(
            1024,
            &[
                ("one", User, 744),
                ("two", User, 186),
                ("three", User, 47),
                ("admin", Administrator, 24),
                ("root", LocalAdministrator, 23),
                ("late", User, 0),
            ],
        );
        check(1024, &[("admin", Administrator, 756), ("one", User, 177)]);
        check(1024, &[("root", LocalAdministrator, 1024), ("one", User, 0)]);
    }

    #[test]
    fn administrators_get_a_session_even_if_the_limit_is_low() {
        check(3, &[("one", User, 1), ("admin", Administrator, 1), ("root", LocalAdministrator, 1)]);
        check(8, &[("one", User, 5), ("two", User, 1), ("admin", Administrator, 1)]);
        check(2, &[("one", User, 1), ("root", LocalAdministrator, 1)]);
        check(1, &[("one", User, 1), ("root", LocalAdministrator, 0)]);
    }

    #[test]
    fn a_freed_slot_can_be_used_again() {
        let mut sessions = SessionLimiter::new(1);
        for _ in 0..3 {
            sessions.begin("one", User).unwrap();
            assert_eq!(sessions.begin("two", User), Err(NoSession::Full(1)));
            sessions.end("one");
            sessions.end("nobody");
        }
        assert!(sessions.count_by_user.is_empty());
    }
}
