//! Notices an application that ends soon after each of its starts.

use crate::limits::{APPLICATION_STUCK_MS, CRASH_LOOP_RESTARTS, CRASH_LOOP_WINDOW_MS};
use quorate_model::base::time::Timestamp;

/// The recent ends of the connections of one application.
#[derive(Debug, Default)]
pub(super) struct Restarts {
    /// The ends between which it has never run for long.
    count: u32,
    first_end: Timestamp,
    last_end: Timestamp,
    connected_since: Option<Timestamp>,
}

impl Restarts {
    pub(super) fn connected(&mut self, now: Timestamp) {
        self.connected_since = Some(now);
    }

    pub(super) fn disconnected(&mut self, now: Timestamp) {
        if self.connected_since.is_none() {
            return;
        }
        if self.count == 0 || self.are_over(now) {
            (self.count, self.first_end) = (0, now);
        }

        self.count = self.count.saturating_add(1);
        self.last_end = now;
        self.connected_since = None;
    }

    /// Returns whether the restarts have gone on for as long as makes an application stuck.
    pub(super) fn are_loop(&self, now: Timestamp) -> bool {
        let lasted_ms = self.connected_since.unwrap_or(now).ms_since(self.first_end);
        self.count >= CRASH_LOOP_RESTARTS
            && lasted_ms >= APPLICATION_STUCK_MS
            && !self.are_over(now)
    }

    fn are_over(&self, now: Timestamp) -> bool {
        self.connected_since.is_some_and(|since| now.ms_since(since) >= APPLICATION_STUCK_MS)
            || now.ms_since(self.last_end) >= CRASH_LOOP_WINDOW_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first and the last second of a loop, with this many ends.
    fn loop_of(ends: u64, up_s: u64, down_s: u64) -> Option<(u64, u64)> {
        let (mut restarts, period) = (Restarts::default(), up_s + down_s);
        let mut seconds = Vec::new();
        for second in 0..300 {
            let now = Timestamp(second * 1000);
            if second % period == 0 && second / period <= ends {
                restarts.connected(now);
            } else if second % period == up_s && second / period < ends {
                restarts.disconnected(now);
            }
            seconds.extend(restarts.are_loop(now).then_some(second));
        }

        let (first, last) = (*seconds.first()?, *seconds.last()?);
        assert_eq!(seconds, Vec::from_iter(first..=last), "a loop has no gaps");
        Some((first, last))
    }

    #[test]
    fn a_loop_begins_after_half_a_minute_and_ends_with_a_run_of_that_length() {
        assert_eq!(loop_of(10, 1, 8), Some((31, 119)));
        assert_eq!(loop_of(30, 1, 1), Some((31, 89)));
    }

    #[test]
    fn two_restarts_a_quick_series_or_rare_crashes_are_not_a_restart_loop() {
        assert_eq!(loop_of(2, 5, 20), None);
        assert_eq!(loop_of(5, 1, 1), None);
        assert_eq!(loop_of(6, 40, 5), None);
    }
}
