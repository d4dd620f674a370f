//! Decides which connections, sessions and messages the agent accepts. This applies to the SSH
//! listener, the local socket and the listener for members.
//!
//! Three rules apply to all of them:
//! - A connection that has not authenticated never blocks another one. At the limit, the new
//!   connection is accepted, and an older one is closed.
//! - No user can take all sessions.
//! - Some places are reserved for administrators, for the local socket, and for sources from which
//!   a client has authenticated before.
//!
//! This module only decides. `io::doors` holds the connections and closes them.

pub(crate) mod connections;
pub(crate) mod memory;
pub(crate) mod pool;
pub(crate) mod sessions;

use self::connections::ConnectionLimits;
use crate::limits::{ADMISSION_EPISODE_MS, RECEIVED_BYTES_MAX, RESERVED_FILES};
use core::net::IpAddr;
use quorate_model::base::limits::SESSIONS_MAX;
use quorate_model::base::time::Timestamp;

/// The limits of connections, sessions and received messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Limits {
    pub(crate) connections: ConnectionLimits,
    pub(crate) sessions: usize,
    /// Bytes of all messages that were received and are not processed yet.
    pub(crate) received_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: ConnectionLimits::default(),
            sessions: SESSIONS_MAX,
            received_bytes: RECEIVED_BYTES_MAX,
        }
    }
}

impl Limits {
    /// Lowers the limits so that enough file descriptors are left for the log, snapshots and
    /// members. `open_files` is the limit of open files. If there is no such limit, nothing
    /// changes.
    ///
    /// Unauthenticated connections count twice, because a closing connection keeps its descriptor
    /// for a moment. Sessions count twice, because a session at the local socket has two
    /// descriptors.
    #[must_use]
    pub(crate) fn within(self, open_files: Option<u64>) -> Self {
        let Some(open_files) = open_files else { return self };
        let all = usize::try_from(open_files).unwrap_or(usize::MAX);
        let all = all.saturating_sub(RESERVED_FILES.min(all / 2));
        let ConnectionLimits { ssh, members, idle } = self.connections;
        let (ssh, members, idle) = (ssh.min(all / 16), members.min(all / 16), idle.min(all / 8));
        let connections = ConnectionLimits { ssh, members, idle };
        Self { connections, sessions: self.sessions.min(all / 16 * 5), ..self }
    }
}

/// The source of a connection: an IPv4 address, or the /64 network of an IPv6 address. One
/// subscriber usually has all addresses of such a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Source(u128);

impl Source {
    /// Returns the source of an IPv6 address. An IPv4 address must be in its mapped form,
    /// `::ffff:192.0.2.1`.
    pub(crate) fn from_address(address: u128) -> Self {
        let is_ipv4 = address >> 32 == 0xffff;
        Self(if is_ipv4 { address } else { address >> 64 << 64 })
    }
}

/// Groups events of one kind into episodes, so that only one line is logged for each episode.
#[derive(Debug, Default)]
pub(crate) struct Episode {
    last: Option<Timestamp>,
}

impl Episode {
    /// Records an event. Returns true if it begins an episode, because there was no event in the
    /// last minute.
    pub(crate) fn begins(&mut self, now: Timestamp) -> bool {
        let last = self.last.replace(now);
        last.is_none_or(|last| now.ms_since(last) >= ADMISSION_EPISODE_MS)
    }
}

/// Returns the source of an address. Limits apply to sources, not to single addresses.
pub(crate) fn source_of(address: IpAddr) -> Source {
    Source::from_address(match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    })
}

#[cfg(test)]
mod tests {
    use super::{Episode, Limits, Source};
    use crate::limits::{ADMISSION_EPISODE_MS, RESERVED_FILES};
    use quorate_model::base::time::Timestamp;

    #[test]
    fn an_episode_ends_after_a_minute_without_events() {
        let mut episode = Episode::default();
        let mut now = Timestamp(5);
        for (pause_ms, begins) in [
            (0, true),
            (0, false),
            (ADMISSION_EPISODE_MS - 1, false),
            (ADMISSION_EPISODE_MS - 1, false),
            (ADMISSION_EPISODE_MS, true),
            (1, false),
        ] {
            now = now.plus_ms(pause_ms);
            assert_eq!(episode.begins(now), begins, "{pause_ms} ms later");
        }
    }

    #[test]
    fn connections_leave_file_descriptors_for_the_agent() {
        let wanted = Limits::default();
        assert_eq!(wanted.within(None), wanted);
        assert_eq!(wanted.within(Some(524_288)), wanted);
        for open_files in [64, 256, 1024, 2048, 4096_u64] {
            let Limits { connections, sessions, .. } = wanted.within(Some(open_files));
            let unauthenticated = 2 * (connections.ssh + connections.members);
            let all = unauthenticated + connections.idle + 2 * sessions;
            let open_files = usize::try_from(open_files).unwrap();
            assert!(all + RESERVED_FILES.min(open_files / 2) <= open_files, "{open_files}: {all}");
            assert!(sessions > 0 && connections.ssh > 0, "{open_files}");
        }
    }

    #[test]
    fn an_ipv6_source_is_a_network_and_an_ipv4_source_an_address() {
        let ipv4 = |last: u128| 0xffff_c000_0200 | last;
        let ipv6 = |network: u128, host: u128| 0x2001_0db8 << 96 | network << 64 | host;
        for (one, other, same) in [
            (ipv4(1), ipv4(1), true),
            (ipv4(1), ipv4(2), false),
            (ipv6(1, 1), ipv6(1, u128::from(u64::MAX)), true),
            (ipv6(1, 1), ipv6(2, 1), false),
        ] {
            assert_eq!(
                Source::from_address(one) == Source::from_address(other),
                same,
                "{one:x} {other:x}"
            );
        }
    }
}
