//! Time as a value. Pure modules get it as an argument and never read a clock.

use serde::{Deserialize, Serialize};
use time::UtcDateTime;
use time::format_description::well_known::Rfc3339;

/// Milliseconds on a clock that never goes back and that also counts while the machine is suspended
/// (CLOCK_BOOTTIME).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Returns the time `ms` milliseconds later.
    #[must_use]
    pub fn plus_ms(self, ms: u64) -> Timestamp {
        Timestamp(self.0.saturating_add(ms))
    }

    /// Returns the milliseconds since `earlier`, or 0 if `earlier` is later than `self`.
    #[must_use]
    pub fn ms_since(self, earlier: Timestamp) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Milliseconds during which the cluster has had a leader, as stated in log entries.
///
/// A leader continues from the last entry before its term and counts with its own `Timestamp`. So
/// no wall clock can make this time jump, and it never runs ahead of real time. It stands still
/// while there is no leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct LogTime(pub u64);

impl LogTime {
    /// Returns the time `ms` milliseconds later.
    #[must_use]
    pub fn plus_ms(self, ms: u64) -> LogTime {
        LogTime(self.0.saturating_add(ms))
    }

    /// Returns the milliseconds since `earlier`, or 0 if `earlier` is later than `self`.
    #[must_use]
    pub fn ms_since(self, earlier: LogTime) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// The time of both clocks at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Now {
    /// The time that all decisions use.
    pub monotonic: Timestamp,
    /// The time that is shown to people.
    pub wall: WallTime,
}

/// Milliseconds since 1970-01-01T00:00:00Z. Only shown to people; no decision may depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct WallTime(pub u64);

impl WallTime {
    /// Returns this moment as `yang:date-and-time` (RFC 6991), in UTC.
    #[must_use]
    pub fn date_and_time(self) -> String {
        // The type has no years beyond 9999.
        let seconds = i64::try_from(self.0 / 1000).unwrap_or(i64::MAX);
        let moment = UtcDateTime::from_unix_timestamp(seconds).unwrap_or(UtcDateTime::MAX);
        moment.truncate_to_second().format(&Rfc3339).unwrap_or_default()
    }
}

/// The time of an event, in microseconds since 1970-01-01T00:00:00Z.
///
/// Of every eight microseconds, the last four are for the events of a log entry, and the others for events of
/// one member. So these two kinds never have the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct EventTime(pub u64);

impl EventTime {
    /// Returns the time of a log entry that follows this one, and whose request arrived at `at`: the end of
    /// this millisecond, or later.
    #[must_use]
    pub fn followed_by(self, at: WallTime) -> Self {
        Self(at.0.saturating_mul(1000).saturating_add(999).max(self.0.saturating_add(8) | 7))
    }

    /// Returns the first time from this one on that is free for an event of one member.
    #[must_use]
    pub fn next_for_member(self) -> Self {
        if self.0 % 8 < 4 { self } else { Self((self.0 | 7).saturating_add(1)) }
    }

    /// Returns this moment as `yang:date-and-time` (RFC 6991), in UTC.
    #[must_use]
    pub fn date_and_time(self) -> String {
        let seconds = WallTime(self.0 / 1000).date_and_time();
        format!("{}.{:06}Z", seconds.trim_end_matches('Z'), self.0 % 1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use super::WallTime;

    #[test]
    fn dates_follow_the_gregorian_calendar() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400_000, "2000-02-29T00:00:00Z"),
            (1_795_269_599_000, "2026-11-21T13:59:59Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00Z"),
            (u64::MAX, "9999-12-31T23:59:59Z"),
        ] {
            assert_eq!(WallTime(ms).date_and_time(), text);
        }
    }
}
