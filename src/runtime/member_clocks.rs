//! The offsets of the clocks of the other members (PROTOCOL E1).

use super::{clock, lock};
use crate::limits::{CLOCK_DELAY_MS_MAX, CLOCK_SAMPLE_MS};
use portable_atomic::{AtomicI64, Ordering};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::{Timestamp, WallTime};
use quorate_model::state::alarms::clocks::ClockOffsets;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The offsets of the clocks, as far as this node knows them.
#[derive(Debug, Default)]
pub(crate) struct MemberClocks {
    /// The offset of each connected member, and the time of that sample.
    samples: Mutex<BTreeMap<Incarnation, (i64, Timestamp)>>,
    /// The milliseconds to add to the clock of this node, if most members contradict it.
    correction_ms: AtomicI64,
}

impl MemberClocks {
    /// Records the time at which a member has sent a message that has just arrived.
    pub(crate) fn record_sample(&self, member: Incarnation, sent: WallTime) {
        let offset = sent.0.cast_signed().saturating_sub(clock::wall().0.cast_signed());
        let now = clock::now();
        let mut samples = lock(&self.samples);

        // A message that has waited behind large ones makes a clock look late.
        let may_be_delayed = samples.get(&member).is_some_and(|(known, since)| {
            (1..CLOCK_DELAY_MS_MAX).contains(&known.saturating_sub(offset))
                && now.ms_since(*since) < CLOCK_SAMPLE_MS
        });
        if !may_be_delayed {
            samples.insert(member, (offset, now));
            self.update_correction(&samples);
        }
    }

    /// Forgets a member that is no longer connected.
    pub(crate) fn forget(&self, member: Incarnation) {
        let mut samples = lock(&self.samples);
        samples.remove(&member);
        self.update_correction(&samples);
    }

    pub(crate) fn offsets(&self) -> ClockOffsets {
        offsets_of(&lock(&self.samples))
    }

    /// Returns the wall time, corrected by the majority. A future time would carry over to all later events.
    pub(crate) fn corrected_time(&self) -> WallTime {
        WallTime(clock::wall().0.saturating_add_signed(self.correction_ms.load(Ordering::Relaxed)))
    }

    fn update_correction(&self, samples: &BTreeMap<Incarnation, (i64, Timestamp)>) {
        let correction = offsets_of(samples).majority_offset().unwrap_or(0);
        self.correction_ms.store(correction, Ordering::Relaxed);
    }
}

fn offsets_of(samples: &BTreeMap<Incarnation, (i64, Timestamp)>) -> ClockOffsets {
    ClockOffsets(samples.iter().map(|(member, (offset, _))| (member.0, *offset)).collect())
}
