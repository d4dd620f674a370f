//! Remembers a failure for a while. Some failures show only on the leader. If they were forgotten at
//! once, the members would pass the leadership around without a pause.

use crate::base::limits::{PROBATION_FIRST_MS, PROBATION_MS_MAX};
use crate::base::time::Timestamp;

/// The time for which a failure still counts. It doubles when the failure returns.
#[derive(Debug, Default, Clone, Copy)]
pub struct Probation {
    until: Timestamp,
    length_ms: u64,
}

impl Probation {
    pub fn lasts(self, now: Timestamp) -> bool {
        now < self.until
    }

    /// Returns the state after a failure.
    pub fn failed(self, now: Timestamp) -> Self {
        let length_ms = match now.ms_since(self.until) {
            _ if self.lasts(now) => self.length_ms,
            ..PROBATION_MS_MAX => (2 * self.length_ms).clamp(PROBATION_FIRST_MS, PROBATION_MS_MAX),
            _ => PROBATION_FIRST_MS,
        };
        Self { until: now.plus_ms(length_ms), length_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_doubles_only_for_a_failure_that_returns_soon() {
        let first = Probation::default().failed(Timestamp(1));
        assert!(first.lasts(Timestamp(5_000)) && !first.lasts(Timestamp(5_001)));
        assert_eq!(first.failed(Timestamp(5_000)).length_ms, 5_000);
        let later = Vec::from_iter(
            std::iter::successors(Some(first), |it| Some(it.failed(it.until))).take(9),
        );
        assert!(
            later.iter().map(|it| it.length_ms / 1000).eq([5, 10, 20, 40, 80, 160, 320, 600, 600])
        );
        assert_eq!(later[8].failed(later[8].until.plus_ms(PROBATION_MS_MAX)).length_ms, 5_000);
    }
}
