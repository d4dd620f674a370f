//! Limits the rate of log lines that an unauthenticated client or node can cause.

use crate::limits::LOG_RATE_WINDOW_MS;
use quorate_model::base::time::Timestamp;
use std::sync::{Mutex, PoisonError};

/// The rate limit for one kind of log line. It counts the suppressed lines. The next line that is
/// written has their number in the field `suppressed`.
#[derive(Debug)]
pub(crate) struct LogRateLimit {
    /// The number of lines within `LOG_RATE_WINDOW_MS`.
    lines_max: u32,
    period: Mutex<RateWindow>,
}

#[derive(Debug, Default)]
struct RateWindow {
    since: Option<Timestamp>,
    lines: u32,
    suppressed: u64,
}

impl Default for LogRateLimit {
    fn default() -> Self {
        Self::new(1)
    }
}

impl LogRateLimit {
    pub(crate) fn new(lines_max: u32) -> Self {
        Self { lines_max, period: Mutex::default() }
    }

    /// Returns how many lines were suppressed, if the period of the last line is over.
    pub(crate) fn suppressed_if_over(&self, now: Timestamp) -> Option<u64> {
        let period = self.period.lock().unwrap_or_else(PoisonError::into_inner);
        let is_over = period.since.is_none_or(|since| now.ms_since(since) >= LOG_RATE_WINDOW_MS);
        is_over.then_some(period.suppressed)
    }

    /// Returns how many lines were suppressed since the last one, or `None` if this one must be
    /// suppressed.
    pub(crate) fn admit(&self, now: Timestamp) -> Option<u64> {
        let mut period = self.period.lock().unwrap_or_else(PoisonError::into_inner);
        if period.since.is_none_or(|since| now.ms_since(since) >= LOG_RATE_WINDOW_MS) {
            (period.since, period.lines) = (Some(now), 0);
        }
        if period.lines >= self.lines_max {
            period.suppressed = period.suppressed.saturating_add(1);
            return None;
        }
        period.lines = period.lines.saturating_add(1);
        Some(std::mem::take(&mut period.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::LogRateLimit;
    use crate::limits::LOG_RATE_WINDOW_MS;
    use quorate_model::base::time::Timestamp;

    #[test]
    fn log_lines_that_any_node_can_cause_are_limited() {
        let (one, two) = (LogRateLimit::default(), LogRateLimit::new(2));
        let mut now = Timestamp(5);
        for (pause_ms, expected_one, expected_two) in [
            (0, Some(0), Some(0)),
            (0, None, Some(0)),
            (LOG_RATE_WINDOW_MS - 1, None, None),
            (1, Some(2), Some(1)),
            (1, None, Some(0)),
            (LOG_RATE_WINDOW_MS, Some(1), Some(0)),
            (LOG_RATE_WINDOW_MS, Some(0), Some(0)),
        ] {
            now = now.plus_ms(pause_ms);
            assert_eq!((one.admit(now), two.admit(now)), (expected_one, expected_two), "{now:?}");
        }
    }
}
