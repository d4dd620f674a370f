//! The effect of a required application on the choice of the leader (PROTOCOL L18).

use crate::limits::{APPLICATION_STUCK_MS, STUCK_BACK_OFF_MS};
use quorate_model::base::cluster::unapplied::Fitness;
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Timestamp;

/// Tracks the outages of one application.
#[derive(Debug, Default)]
pub(super) struct FitnessWatch {
    /// The start of the current outage, and the revision that was unapplied then.
    outage: Option<(Timestamp, Revision)>,
    is_stuck: bool,
    back_off_ms: u64,
    back_off_end: Timestamp,
}

/// The condition of an application at one moment.
#[derive(Debug, Clone, Copy)]
pub(super) enum Condition {
    /// It has applied running up to this revision.
    Works(Revision),
    /// It is absent, starting or has failed, and has not applied this revision.
    Broken(Revision),
    /// It has not answered this revision, or has kept restarting, for so long that an alarm says so.
    Hangs(Revision),
}

impl FitnessWatch {
    pub(super) fn update(&mut self, now: Timestamp, condition: Condition) -> Fitness {
        let unapplied = match condition {
            Condition::Works(applied) => return self.works(now, applied),
            Condition::Broken(unapplied) | Condition::Hangs(unapplied) => unapplied,
        };

        let (since, revision) = *self.outage.get_or_insert((now, unapplied));
        self.is_stuck |=
            matches!(condition, Condition::Hangs(_)) || now.ms_since(since) >= APPLICATION_STUCK_MS;
        if self.is_stuck { Fitness::Stuck(revision) } else { Fitness::Unfit }
    }

    /// The back-off doubles whenever the application is stuck again soon.
    fn works(&mut self, now: Timestamp, applied: Revision) -> Fitness {
        let (shortest, longest) = STUCK_BACK_OFF_MS.into_inner();
        let outage = self.outage.take();
        if let Some((since, _)) = outage.filter(|_| std::mem::take(&mut self.is_stuck)) {
            let is_relapse = since.ms_since(self.back_off_end) < longest;
            let doubled = if is_relapse { self.back_off_ms.saturating_mul(2) } else { 0 };
            self.back_off_ms = doubled.clamp(shortest, longest);
            self.back_off_end = now.plus_ms(self.back_off_ms);
        }

        if now < self.back_off_end { Fitness::Unfit } else { Fitness::Fit(Some(applied)) }
    }
}
