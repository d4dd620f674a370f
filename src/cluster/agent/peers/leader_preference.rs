//! The setting `leader-preference` of the other members, as a leader knows it (PROTOCOL L15).

use crate::limits::{LINKS_REPORT_TTL_MS, PREFERENCE_FIT_MS};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;

/// The members that have reported a preference in this term.
#[derive(Debug, Default)]
pub(in crate::agent) struct Preferences(BTreeMap<Incarnation, ReportedPreference>);

#[derive(Debug, Clone, Copy)]
struct ReportedPreference {
    preference: u8,
    /// Since when the member has reported it without a gap. It does so only while it is fit to lead.
    since: Timestamp,
    last_reported_at: Timestamp,
}

impl Preferences {
    pub(in crate::agent) fn record(&mut self, now: Timestamp, from: Incarnation, preference: u8) {
        let since = self.recent(now, from).map_or(now, |it| it.since);
        self.0.insert(from, ReportedPreference { preference, since, last_reported_at: now });
    }

    /// Restarts the waiting time of a member, because its connection was lost.
    pub(super) fn forget(&mut self, member: Incarnation) {
        self.0.remove(&member);
    }

    /// Returns the preference of a member that has been fit for long enough, and otherwise the lowest one.
    pub(super) fn effective(&self, now: Timestamp, member: Incarnation) -> u8 {
        self.recent(now, member)
            .filter(|it| now.ms_since(it.since) >= PREFERENCE_FIT_MS)
            .map_or(0, |it| it.preference)
    }

    fn recent(&self, now: Timestamp, member: Incarnation) -> Option<ReportedPreference> {
        self.0
            .get(&member)
            .copied()
            .filter(|it| now.ms_since(it.last_reported_at) < LINKS_REPORT_TTL_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preference_counts_after_half_a_minute_without_a_gap() {
        let (mut preferences, member) = (Preferences::default(), Incarnation(2));
        let mut counted = Vec::new();
        for ms in (0..10_000).chain(11_000..=41_000).step_by(250) {
            preferences.record(Timestamp(ms), member, 7);
            counted.extend((preferences.effective(Timestamp(ms), member) == 7).then_some(ms));
        }
        assert_eq!(counted, [41_000]);
        assert_eq!(preferences.effective(Timestamp(42_000), member), 0);
    }
}
