//! The timers of Raft. All of them follow from one setting: the expected round trip between
//! members.
//!
//! Members may have different settings, because no guarantee depends on these timers. The duration
//! of a read lease does not follow from the setting. It is the same for all members (`LEASE_MS`),
//! because a new leader waits until all leases of its predecessor have ended. If the round trip is
//! too long for leases, reads use a read index.

use crate::base::limits::{FENCE_ROUND_TRIPS, TICK_MS};

/// The Raft timers of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    round_trip_ms: u64,
}

impl Timing {
    /// Returns the timers for connections with about this round trip.
    pub const fn new(round_trip_ms: u64) -> Self {
        Self { round_trip_ms }
    }

    /// Returns the ticks between two heartbeats of a leader: two round trips.
    pub fn heartbeat_ticks(self) -> usize {
        self.ticks(2)
    }

    /// Returns the ticks without a leader after which a member may start an election: ten round
    /// trips. A member waits up to twice as long, at random.
    pub fn election_ticks(self) -> usize {
        self.ticks(10)
    }

    /// Returns the milliseconds of silence after which the active card of a pair runs the fence.
    pub fn fence_after_ms(self) -> u64 {
        self.round_trip_ms.saturating_mul(FENCE_ROUND_TRIPS)
    }

    fn ticks(self, round_trips: u64) -> usize {
        let ticks = self.round_trip_ms.saturating_mul(round_trips).div_ceil(TICK_MS);
        usize::try_from(ticks).unwrap_or(usize::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::Timing;
    use crate::base::limits::ROUND_TRIP_MS;

    #[test]
    fn all_times_grow_with_the_round_trip() {
        for (round_trip_ms, heartbeat, election) in
            [(ROUND_TRIP_MS, 5, 25), (100, 20, 100), (1_000, 200, 1_000)]
        {
            let timing = Timing::new(round_trip_ms);
            assert_eq!((timing.heartbeat_ticks(), timing.election_ticks()), (heartbeat, election));
        }
    }
}
