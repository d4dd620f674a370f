//! Counts the warnings and errors of each callsite, so that none of them floods the log.

use crate::limits::{LOG_RATE_WINDOW_MS, REPEATED_LINES_MAX};
use quorate_model::base::time::Timestamp;

/// The callsites that have written a line in the last `LOG_RATE_WINDOW_MS`.
pub(super) struct RepeatedLines<Place>(Vec<RepetitionPeriod<Place>>);

struct RepetitionPeriod<Place> {
    callsite: Place,
    since: Timestamp,
    lines: u64,
    /// The last line that was left out.
    last: Vec<u8>,
}

/// The decision about a line.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Repetition {
    Permitted,
    /// This is the last permitted line of the period.
    AtLimit,
    LeftOut,
}

/// The lines of one callsite that were left out in a period.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LeftOut {
    pub(super) count: u64,
    pub(super) last: Vec<u8>,
}

impl<Place: PartialEq> RepeatedLines<Place> {
    pub(super) fn new() -> Self {
        Self(Vec::new())
    }

    /// Counts a line, and returns whether it may be written.
    pub(super) fn count(&mut self, now: Timestamp, callsite: Place, line: &[u8]) -> Repetition {
        let Some(period) = self.0.iter_mut().find(|period| period.callsite == callsite) else {
            self.0.push(RepetitionPeriod { callsite, since: now, lines: 1, last: Vec::new() });
            return Repetition::Permitted;
        };
        period.lines = period.lines.saturating_add(1);
        match period.lines {
            ..REPEATED_LINES_MAX => Repetition::Permitted,
            REPEATED_LINES_MAX => Repetition::AtLimit,
            _ => {
                line.clone_into(&mut period.last);
                Repetition::LeftOut
            }
        }
    }

    /// Ends the periods that are over, and returns the lines that were left out in them.
    pub(super) fn end_periods(&mut self, now: Timestamp) -> Vec<LeftOut> {
        let over = self.0.extract_if(.., |period| now.ms_since(period.since) >= LOG_RATE_WINDOW_MS);
        let left_out = |period: RepetitionPeriod<Place>| LeftOut {
            count: period.lines.saturating_sub(REPEATED_LINES_MAX),
            last: period.last,
        };
        over.map(left_out).filter(|left_out| left_out.count > 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{
        LOG_RATE_WINDOW_MS, LeftOut, REPEATED_LINES_MAX, RepeatedLines, Repetition, Timestamp,
    };

    #[test]
    fn lines_of_one_callsite_above_the_limit_are_reported_after_the_period() {
        let (mut lines, start) = (RepeatedLines::new(), Timestamp(5));
        for _ in 1..REPEATED_LINES_MAX {
            assert_eq!(lines.count(start, "flood", b""), Repetition::Permitted);
        }
        assert_eq!(lines.count(start, "flood", b""), Repetition::AtLimit);
        assert_eq!(lines.count(start, "other", b""), Repetition::Permitted);
        for line in [b"a", b"b"] {
            assert_eq!(lines.count(start, "flood", line), Repetition::LeftOut);
        }
        assert_eq!(lines.end_periods(start.plus_ms(LOG_RATE_WINDOW_MS - 1)), []);
        let end = start.plus_ms(LOG_RATE_WINDOW_MS);
        assert_eq!(lines.end_periods(end), [LeftOut { count: 2, last: b"b".to_vec() }]);
        assert_eq!(lines.count(end, "flood", b""), Repetition::Permitted);
    }
}
