//! Decides whether the disk of a card is too slow for a voter (PROTOCOL P1). A card is silent while it
//! waits for a slow flush, so its partner would reset it again and again.

use crate::limits::{FLUSH_PROBE_MS, SLOW_FLUSH_PERCENT, SLOW_FLUSH_TTL_MS};
use quorate_model::base::time::Timestamp;

/// The speed of the last flushes.
#[derive(Debug, Default)]
pub(in crate::agent) struct DiskSpeed {
    was_last_fast: bool,
    /// The time of the last slow flush, while the disk counts as slow.
    slow_at: Option<Timestamp>,
    probe_at: Timestamp,
}

impl DiskSpeed {
    /// Records the duration of a flush. A single slow flush is ignored, unless it is this boot's first.
    pub(in crate::agent) fn record_flush(
        &mut self,
        now: Timestamp,
        took_ms: u64,
        fence_after_ms: u64,
    ) {
        let is_slow = took_ms >= fence_after_ms.saturating_mul(SLOW_FLUSH_PERCENT) / 100;
        if is_slow && (!self.was_last_fast || self.is_slow()) {
            self.slow_at = Some(now);
        }
        self.slow_at.take_if(|at| now.ms_since(*at) >= SLOW_FLUSH_TTL_MS);

        self.was_last_fast = !is_slow;
        self.probe_at = now.plus_ms(FLUSH_PROBE_MS);
    }

    pub(super) fn is_slow(&self) -> bool {
        self.slow_at.is_some()
    }

    /// Returns whether a flush is needed to learn that the disk is fast again.
    pub(in crate::agent) fn take_probe(&mut self, now: Timestamp) -> bool {
        let is_due = self.is_slow() && now >= self.probe_at;
        if is_due {
            self.probe_at = now.plus_ms(FLUSH_PROBE_MS);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each flush has its time in seconds, and the milliseconds that it took.
    #[track_caller]
    fn check(flushes: &[(u64, u64)], is_slow: bool) {
        let mut speed = DiskSpeed::default();
        for (at_s, took_ms) in flushes {
            speed.record_flush(Timestamp(at_s * 1000), *took_ms, 500);
        }

        assert_eq!(speed.is_slow(), is_slow);
        assert_eq!([(); 2].map(|()| speed.take_probe(Timestamp(60_000))), [is_slow, false]);
    }

    #[test]
    fn the_first_flush_counts_and_later_two_in_a_row() {
        check(&[(1, 300)], true);
        check(&[(0, 1), (1, 300), (2, 300)], true);
        check(&[(1, 299), (2, 299)], false);
        check(&[(0, 1), (1, 900), (2, 1), (3, 900)], false);
    }

    #[test]
    fn the_disk_must_be_fast_for_a_while() {
        check(&[(1, 500), (2, 500), (11, 1)], true);
        check(&[(1, 500), (2, 500), (12, 1)], false);
        check(&[(1, 500), (2, 500), (3, 1), (4, 500), (12, 1)], true);
    }
}
