//! Decides when a member tries the conversion to the models that it offers (PROTOCOL K5).

use crate::limits::{DRY_RUN_PAUSE_FACTOR, DRY_RUN_PAUSE_MS};
use crate::replication::message::FreeSpace;
use quorate_model::base::cluster::models::{DryRunRequest, DryRunResult, OnLoss, SwitchForecast};
use quorate_model::base::ids::{LogIndex, Revision};
use quorate_model::base::time::Timestamp;

/// The dry runs of one member. At most one is in progress.
#[derive(Debug, Default)]
pub(super) struct DryRunSchedule {
    current: Option<Run>,
    last: Option<(Run, DryRunResult)>,
    /// The last order of a leader.
    order: Option<DryRunRequest>,
    /// Before this time, only an order begins a run.
    paused_until: Timestamp,
}

#[derive(Debug, Clone, Copy)]
struct Run {
    began: Timestamp,
    revision: Revision,
    order: Option<DryRunRequest>,
}

/// The inputs on which the next run depends.
#[derive(Debug, Clone, Copy)]
pub(super) struct DryRunInputs {
    pub(super) applied: LogIndex,
    pub(super) revision: Revision,
    /// True if the member has the data with which it serves.
    pub(super) has_started: bool,
    /// True if an order may come soon. A run on earlier data would delay it, and with it all writers.
    pub(super) expects_order: bool,
}

impl DryRunSchedule {
    pub(super) fn record_order(&mut self, order: DryRunRequest) {
        self.order = Some(order);
    }

    /// Returns the choice of the operator for the switch after this entry.
    pub(super) fn on_loss_at(&self, last: LogIndex) -> OnLoss {
        self.order.filter(|order| order.last == last).map_or(OnLoss::Refuse, |order| order.on_loss)
    }

    /// Returns whether a run begins now.
    pub(super) fn start_if_due(&mut self, now: Timestamp, inputs: DryRunInputs) -> bool {
        if self.current.is_some() {
            return false;
        }

        let order = self.order.filter(|order| order.last <= inputs.applied);
        let is_due = match &self.last {
            None => inputs.has_started || order.is_some(),
            Some((run, _)) if order.is_some() && order != run.order => true,
            Some(_) if now < self.paused_until => false,
            // A loss can also end without a commit, for example when the converter is repaired.
            Some((_, result)) if result.loss.is_some() => true,
            Some((run, _)) => run.revision != inputs.revision && !inputs.expects_order,
        };
        if is_due {
            self.current = Some(Run { began: now, revision: inputs.revision, order });
        }
        is_due
    }

    pub(super) fn record_result(&mut self, now: Timestamp, result: DryRunResult) {
        let Some(run) = self.current.take() else { return };

        let pause_ms = now.ms_since(run.began).saturating_mul(DRY_RUN_PAUSE_FACTOR);
        self.paused_until =
            now.plus_ms(pause_ms.clamp(*DRY_RUN_PAUSE_MS.start(), *DRY_RUN_PAUSE_MS.end()));
        self.last = Some((run, result));
    }

    /// Returns the forecast of a member with this free space.
    pub(super) fn forecast(&self, free_space: FreeSpace) -> SwitchForecast {
        let Some((run, result)) = &self.last else { return SwitchForecast::default() };
        SwitchForecast {
            is_known: true,
            order: run.order,
            loss: result.loss.clone(),
            lacks_space: result.change_bytes >= free_space.change,
            is_manual: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(index: u64) -> DryRunInputs {
        let revision = Revision(index);
        DryRunInputs { applied: LogIndex(index), revision, has_started: true, expects_order: false }
    }

    fn after_a_run_of_one_second() -> DryRunSchedule {
        let mut schedule = DryRunSchedule::default();
        assert!(schedule.start_if_due(Timestamp(0), at(1)));
        assert!(!schedule.start_if_due(Timestamp(999), at(2)));
        schedule.record_result(Timestamp(1_000), DryRunResult::default());
        schedule
    }

    #[test]
    fn only_changed_data_are_tried_again_and_only_after_a_pause() {
        let mut schedule = after_a_run_of_one_second();
        assert!(!schedule.start_if_due(Timestamp(4_999), at(2)));
        assert!(!schedule.start_if_due(Timestamp(5_000), at(1)));
        assert!(schedule.start_if_due(Timestamp(5_000), at(2)));
    }

    #[test]
    fn ordered_run_starts_once_as_soon_as_its_entry_is_applied() {
        let mut schedule = after_a_run_of_one_second();
        let now = Timestamp(1_001);
        let order = DryRunRequest { last: LogIndex(3), attempt: now, on_loss: OnLoss::Refuse };
        schedule.record_order(order);
        assert!(!schedule.start_if_due(now, at(2)));
        assert!(schedule.start_if_due(now, at(3)));

        schedule.record_result(now, DryRunResult::default());
        assert!(!schedule.start_if_due(now, at(3)));
        assert_eq!(schedule.forecast(FreeSpace::ENOUGH).order, Some(order));
        assert!(schedule.forecast(FreeSpace::NONE).lacks_space);
    }
}
