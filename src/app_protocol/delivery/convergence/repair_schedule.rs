//! The time of the next repair.

use super::options::DeliveryOptions;
use crate::limits::{REPAIR_COOLDOWN_FACTOR, REPAIR_COOLDOWN_MS_MAX, REPAIR_PAUSE_MS};
use quorate_model::base::time::Timestamp;

/// The next repair of one application.
#[derive(Debug, Default)]
pub(super) struct RepairSchedule {
    next: Option<(Timestamp, RepairTrigger)>,
    /// The last pause before a periodic repair.
    pause_ms: u64,
    /// The periodic repairs that were wanted since the last new failure, also those beyond their limit.
    periodic_count: u32,
    /// The end of the cooldown after the last repair.
    cooldown_end: Timestamp,
    /// True if the last change has failed.
    has_failed_change: bool,
    /// True if the current cooldown was cut short, and if the one before was.
    is_cooldown_cut: bool,
    was_cooldown_cut: bool,
}

/// The reason for a repair. A later one outranks an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RepairTrigger {
    /// The pause after a failure is over.
    Timer,
    /// A later change has succeeded, or a client has repeated a change.
    Change,
    /// An operator asks for it, so it does not wait for the cooldown.
    Command,
}

impl RepairSchedule {
    pub(super) fn due(&self) -> Option<Timestamp> {
        let (at, trigger) = self.next?;
        Some(if trigger == RepairTrigger::Command { at } else { at.max(self.cooldown_end) })
    }

    /// Returns whether a client has caused the repair, and it begins so soon that the client can wait.
    pub(super) fn is_imminent(&self, now: Timestamp) -> bool {
        self.next.is_some_and(|(_, trigger)| trigger != RepairTrigger::Timer)
            && self.due().is_some_and(|due| due <= now.plus_ms(*REPAIR_PAUSE_MS.start()))
    }

    pub(super) fn plan(&mut self, at: Timestamp, trigger: RepairTrigger) {
        let (planned_at, planned_for) = self.next.unwrap_or((at, trigger));
        self.next = Some((planned_at.min(at), planned_for.max(trigger)));
    }

    /// Plans a periodic repair, unless these are used up. A new kind of failure begins with the shortest
    /// pause again.
    pub(super) fn plan_after_pause(
        &mut self,
        now: Timestamp,
        is_new_failure: bool,
        options: &DeliveryOptions,
    ) {
        if is_new_failure {
            (self.pause_ms, self.periodic_count) = (0, 0);
        } else if self.next.is_some() {
            return;
        }

        self.periodic_count = self.periodic_count.saturating_add(1);
        if !self.is_used_up(options) {
            let doubled = self.pause_ms.saturating_mul(2);
            self.pause_ms = doubled.clamp(*REPAIR_PAUSE_MS.start(), *REPAIR_PAUSE_MS.end());
            self.plan(now.plus_ms(self.pause_ms), RepairTrigger::Timer);
        }
    }

    /// Returns whether further repairs come only on demand.
    pub(super) fn is_used_up(&self, options: &DeliveryOptions) -> bool {
        options.periodic_repairs_max.is_some_and(|max| self.periodic_count > max)
    }

    /// Gives a new connection its own periodic repairs.
    pub(super) fn renew(&mut self) {
        self.periodic_count = 0;
    }

    /// Clears the schedule, because a full sync is on its way. Returns the trigger.
    pub(super) fn take(&mut self) -> Option<RepairTrigger> {
        self.next.take().map(|(_, trigger)| trigger)
    }

    pub(super) fn on_failed_change(&mut self) {
        self.has_failed_change = true;
    }

    /// The first success after a failed change ends the cooldown, because it has probably removed the cause.
    /// The next cooldown runs in full, or alternating failures would keep the hooks busy with repairs.
    pub(super) fn on_applied_change(&mut self) {
        if std::mem::take(&mut self.has_failed_change) && !self.was_cooldown_cut {
            self.end_cooldown();
        }
    }

    pub(super) fn end_cooldown(&mut self) {
        self.cooldown_end = Timestamp::default();
        self.is_cooldown_cut = true;
    }

    /// Starts the cooldown after a repair.
    pub(super) fn start_cooldown(&mut self, began: Timestamp, now: Timestamp) {
        let repair_ms = now.ms_since(began);
        let longest_ms = REPAIR_COOLDOWN_MS_MAX.max(repair_ms.saturating_mul(2));
        self.cooldown_end =
            now.plus_ms(repair_ms.saturating_mul(REPAIR_COOLDOWN_FACTOR).min(longest_ms));
        self.was_cooldown_cut = std::mem::take(&mut self.is_cooldown_cut);
    }
}
