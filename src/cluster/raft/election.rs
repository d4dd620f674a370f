//! Election timeouts that depend only on a seed.

use raft::{Raft, StateRole, Storage};

/// A small deterministic random number generator (Steele, Lea, Flood: splitmix64). Not for secrets.
#[derive(Debug, Clone)]
pub(crate) struct SplitMix64(u64);

impl SplitMix64 {
    /// Creates a generator with this seed.
    pub(crate) fn new(seed: u64) -> SplitMix64 {
        SplitMix64(seed)
    }

    /// Returns the next number.
    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    /// Returns a number below `bound`, or 0 if `bound` is 0.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.next().checked_rem(bound).unwrap_or(0)
    }

    /// Returns an index into a sequence of this length, or 0 if it is empty.
    pub(crate) fn index_below(&mut self, length: usize) -> usize {
        let length = u64::try_from(length).unwrap_or(u64::MAX);
        usize::try_from(self.below(length)).unwrap_or(0)
    }
}

/// The number of ticks after which the `raft` crate itself would start an election. It is never
/// reached.
pub(super) const NEVER: usize = usize::MAX >> 1;

/// Decides when a node starts an election.
///
/// The `raft` crate would take its timeouts from the random numbers of the operating system.
/// Therefore it is configured with `NEVER`, and only counts the ticks since it heard from a leader.
/// The timeouts are drawn here.
#[derive(Debug)]
pub(super) struct ElectionTimeouts {
    ticks: usize,
    generator: SplitMix64,
    timeout: usize,
    /// The term and the role of the node when the timeout was drawn.
    drawn_for: (u64, StateRole),
    /// If this is a multiple of `ticks`, only one of so many ticks counts.
    pub(super) stretched_ticks: usize,
    skipped_ticks: usize,
}

impl ElectionTimeouts {
    pub(super) fn new(ticks: usize, seed: u64) -> ElectionTimeouts {
        let generator = SplitMix64::new(seed);
        let drawn_for = (0, StateRole::Follower);
        let mut timeouts = ElectionTimeouts {
            ticks,
            generator,
            timeout: 0,
            drawn_for,
            stretched_ticks: 0,
            skipped_ticks: 0,
        };
        timeouts.draw();
        timeouts
    }

    /// Draws a new timeout if the term or the role of the node has changed. Call this after
    /// everything that can change them.
    pub(super) fn renew<T: Storage>(&mut self, raft: &Raft<T>) {
        let now = (raft.term, raft.state);
        if now != self.drawn_for {
            self.drawn_for = now;
            self.draw();
        }
    }

    /// Returns whether the timeout has expired after `elapsed` ticks without a leader. If so, draws
    /// a new one.
    pub(super) fn poll_expiry(&mut self, elapsed: usize) -> bool {
        let over = elapsed >= self.timeout;
        if over {
            self.draw();
        }
        over
    }

    /// Cancels out the next tick if it does not count. Heartbeats have a counter of their own.
    pub(super) fn before_tick<T: Storage>(&mut self, raft: &mut Raft<T>) {
        if (self.skipped_ticks + 2) * self.ticks <= self.stretched_ticks {
            self.skipped_ticks += 1;
            raft.election_elapsed = raft.election_elapsed.saturating_sub(1);
        } else {
            self.skipped_ticks = 0;
        }
    }

    /// Returns the ticks before which no timeout expires.
    pub(super) fn shortest(&self) -> usize {
        self.timeout.min(self.ticks)
    }

    /// Returns whether `elapsed` ticks are twice as many as the longest timeout.
    pub(super) fn is_long_expired(&self, elapsed: usize) -> bool {
        elapsed >= self.ticks.saturating_mul(4)
    }

    /// Makes the timeout expire within a fifth of the usual time. The exact time is random, so that
    /// not all nodes start an election at once.
    pub(super) fn expire_soon<T: Storage>(&mut self, raft: &Raft<T>) {
        let soon = self.generator.index_below(self.ticks / 5 + 1);
        self.timeout = self.timeout.min(raft.election_elapsed.saturating_add(soon));
    }

    /// Draws a timeout of at least `ticks`, and less than twice as many.
    fn draw(&mut self) {
        self.timeout = self.ticks.saturating_add(self.generator.index_below(self.ticks));
    }
}

#[cfg(test)]
mod tests {
    use super::{ElectionTimeouts, SplitMix64};
    use std::collections::BTreeSet;

    #[test]
    fn a_timeout_is_drawn_again_only_when_it_has_expired() {
        let mut timeouts = ElectionTimeouts::new(100, 1);
        let mut drawn = BTreeSet::new();
        for _ in 0..20 {
            let timeout = timeouts.timeout;
            assert!((100..200).contains(&timeout));
            assert!(!timeouts.poll_expiry(timeout - 1));
            assert_eq!(timeouts.timeout, timeout);
            assert!(timeouts.poll_expiry(timeout));
            drawn.insert(timeout);
        }
        assert!(drawn.len() > 10);
    }

    #[test]
    fn the_generator_returns_the_published_numbers() {
        let mut generator = SplitMix64::new(1_234_567);
        let drawn: Vec<u64> = (0..3).map(|_| generator.next()).collect();
        assert_eq!(
            drawn,
            [6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423]
        );
        assert_eq!(generator.below(0), 0);
    }

    #[test]
    fn timeouts_lie_between_the_minimum_and_twice_the_minimum() {
        let mut timeouts = ElectionTimeouts::new(25, 7);
        let mut drawn = Vec::new();
        for _ in 0..1000 {
            assert!(!timeouts.poll_expiry(timeouts.timeout - 1));
            drawn.push(timeouts.timeout);
            assert!(timeouts.poll_expiry(timeouts.timeout));
        }
        assert_eq!(drawn.iter().min(), Some(&25));
        assert_eq!(drawn.iter().max(), Some(&49));
    }
}
