//! Limits how often log lines are written that any stranger can cause.

use crate::limits::STRANGER_LINE_MS;
use quorate_model::base::time::Timestamp;
use std::sync::{Mutex, PoisonError};

/// One kind of log line. Counts the suppressed lines. The next line that is written states their
/// number in the field `suppressed`.
#[derive(Debug)]
pub(crate) struct RareLine {
    /// The number of lines within `STRANGER_LINE_MS`.
    lines_max: u32,
    period: Mutex<LinePeriod>,
}

#[derive(Debug, Default)]
struct LinePeriod {
    since: Option<Timestamp>,
    lines: u32,
    suppressed: u64,
}

impl Default for RareLine {
    fn default() -> Self {
        Self::up_to(1)
    }
}

impl RareLine {
    pub(crate) fn up_to(lines_max: u32) -> Self {
        Self { lines_max, period: Mutex::default() }
    }

    /// Returns how many lines were suppressed, if the period of the last line is over.
    pub(crate) fn suppressed_if_over(&self, now: Timestamp) -> Option<u64> {
        let period = self.period.lock().unwrap_or_else(PoisonError::into_inner);
        let is_over = period.since.is_none_or(|since| now.ms_since(since) >= STRANGER_LINE_MS);
        is_over.then_some(period.suppressed)
    }

    /// Returns how many lines were suppressed since the last one, or `None` if this one must be
    /// suppressed.
    pub(crate) fn admit(&self, now: Timestamp) -> Option<u64> {
        let mut period = self.period.lock().unwrap_or_else(PoisonError::into_inner);
        if period.since.is_none_or(|since| now.ms_since(since) >= STRANGER_LINE_MS) {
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
    use super::RareLine;
    use crate::limits::STRANGER_LINE_MS;
    use quorate_model::base::time::Timestamp;

    #[test]
    fn log_lines_that_any_node_can_cause_are_limited() {
        let (one, two) = (RareLine::default(), RareLine::up_to(2));
        let mut now = Timestamp(5);
        for (pause_ms, expected_one, expected_two) in [
            (0, Some(0), Some(0)),
            (0, None, Some(0)),
            (STRANGER_LINE_MS - 1, None, None),
            (1, Some(2), Some(1)),
            (1, None, Some(0)),
            (STRANGER_LINE_MS, Some(1), Some(0)),
            (STRANGER_LINE_MS, Some(0), Some(0)),
        ] {
            now = now.plus_ms(pause_ms);
            assert_eq!((one.admit(now), two.admit(now)), (expected_one, expected_two), "{now:?}");
        }
    }
}
