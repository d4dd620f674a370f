//! Decides when a leader switches its cluster to other models (PROTOCOL K2, K3, K5).

use crate::limits::{
    SWITCH_CATCH_UP_MS, SWITCH_DRAIN_MS, SWITCH_PAUSE_MS, SWITCH_STEP_MS, SWITCH_TIMEOUT_MS,
};
use quorate_model::base::cluster::models::OnLoss;
use quorate_model::base::time::Timestamp;

/// The progress of a switch in one term.
#[derive(Debug, Default)]
pub(super) struct SwitchPlan {
    stage: Stage,
    /// The time since when all members offer the same models.
    agreed_at: Option<Timestamp>,
    /// The attempts that were given up, because open requests took too long.
    attempts: u32,
    next_attempt: Timestamp,
    /// The beginning of the last attempt.
    pub(super) attempt_started: Timestamp,
    /// Set if an operator forces the switch, even without disconnected members. Says if data may be lost.
    pub(super) forced_on_loss: Option<OnLoss>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Stage {
    #[default]
    Serving,
    /// Since this time, new requests wait, and the open ones come to their end.
    Draining(Timestamp),
    /// Since this time, no request is open, and the members try the conversion.
    DryRunning(Timestamp),
    /// Since this time, the switch is decided. The members catch up, and the virtual addresses are removed.
    Restarting(Timestamp),
}

/// The inputs on which a switch depends.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SwitchInputs {
    /// True if the members offer the same models, none of them objects, and no confirmed commit is pending.
    pub(super) is_possible: bool,
    /// True if a client would lose a lock, or changes in the candidate of the cluster.
    pub(super) is_in_use: bool,
    /// True if a connected member is far behind, so that writes would pause while it catches up.
    pub(super) has_laggard: bool,
    /// True if no request is open, and every reader sees the last entry.
    pub(super) is_drained: bool,
    /// True if the members have tried the conversion on the present data, in this attempt.
    pub(super) has_dry_runs: bool,
    /// True if all connected members have applied the last entry, and this one has no virtual address.
    pub(super) is_caught_up: bool,
}

impl SwitchPlan {
    /// Returns whether the switch is due now.
    pub(super) fn advance(&mut self, now: Timestamp, inputs: SwitchInputs) -> bool {
        if !inputs.is_possible {
            *self = Self::default();
            return false;
        }
        let waited_ms = now.ms_since(*self.agreed_at.get_or_insert(now));
        let may_begin =
            (!inputs.is_in_use || self.forced_on_loss.is_some() || waited_ms >= SWITCH_TIMEOUT_MS)
                && (!inputs.has_laggard || waited_ms >= SWITCH_CATCH_UP_MS);
        if self.stage == Stage::Serving && may_begin && now >= self.next_attempt {
            self.stage = Stage::Draining(now);
            self.attempt_started = now;
        }
        let drain_ms = (SWITCH_DRAIN_MS << self.attempts.min(16)).min(SWITCH_TIMEOUT_MS);
        // Six doublings reach the longest timeout of a converter.
        let try_ms = SWITCH_TIMEOUT_MS << self.attempts.min(6);
        self.stage = match self.stage {
            Stage::Draining(_) | Stage::DryRunning(_)
                if inputs.is_drained && inputs.has_dry_runs =>
            {
                Stage::Restarting(now)
            }
            Stage::Draining(_) if inputs.is_drained => Stage::DryRunning(now),
            Stage::Draining(since) if now.ms_since(since) >= drain_ms => self.postpone(now),
            Stage::DryRunning(since) if now.ms_since(since) >= try_ms => self.postpone(now),
            // The leader itself has proposed something.
            Stage::Restarting(since) if !inputs.is_drained || !inputs.has_dry_runs => {
                Stage::Draining(since)
            }
            stage @ (Stage::Serving
            | Stage::Draining(_)
            | Stage::DryRunning(_)
            | Stage::Restarting(_)) => stage,
        };
        matches!(self.stage, Stage::Restarting(since) if inputs.is_caught_up || now.ms_since(since) >= SWITCH_STEP_MS)
    }

    /// Ends an attempt that takes too long. The next one gets more time.
    fn postpone(&mut self, now: Timestamp) -> Stage {
        self.attempts = self.attempts.saturating_add(1);
        self.next_attempt = now.plus_ms(SWITCH_PAUSE_MS);
        Stage::Serving
    }

    pub(super) fn holds_requests(&self) -> bool {
        self.stage != Stage::Serving
    }

    pub(super) fn awaits_dry_runs(&self) -> bool {
        matches!(self.stage, Stage::DryRunning(_))
    }

    pub(super) fn is_decided(&self) -> bool {
        matches!(self.stage, Stage::Restarting(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const READY: SwitchInputs = SwitchInputs {
        is_possible: true,
        is_in_use: false,
        has_laggard: false,
        is_drained: true,
        has_dry_runs: true,
        is_caught_up: true,
    };
    const BUSY: SwitchInputs = SwitchInputs { is_drained: false, ..READY };

    /// Each step has a time and its inputs, and says whether requests wait and whether the switch is due.
    #[track_caller]
    fn check(steps: &[(u64, SwitchInputs, bool, bool)]) {
        let mut plan = SwitchPlan::default();
        for (ms, inputs, holds, is_due) in steps {
            let found = plan.advance(Timestamp(*ms), *inputs);
            assert_eq!((plan.holds_requests(), found), (*holds, *is_due), "at {ms}");
        }
    }

    #[test]
    fn a_switch_waits_for_open_requests_and_holds_new_ones() {
        check(&[(0, BUSY, true, false), (499, READY, true, true)]);
    }

    #[test]
    fn slow_requests_get_more_time_at_each_attempt_and_clients_go_on_in_between() {
        check(&[
            (0, BUSY, true, false),
            (500, BUSY, false, false),
            (3_499, READY, false, false),
            (3_500, BUSY, true, false),
            (4_499, BUSY, true, false),
            (4_500, BUSY, false, false),
        ]);
    }

    #[test]
    fn requests_wait_for_the_dry_runs_but_not_for_ever() {
        let untried = SwitchInputs { has_dry_runs: false, ..READY };
        check(&[(0, untried, true, false), (59_999, READY, true, true)]);
        check(&[(0, untried, true, false), (60_000, untried, false, false)]);
    }

    #[test]
    fn a_lock_delays_a_switch_for_a_minute() {
        let locked = SwitchInputs { is_in_use: true, ..READY };
        check(&[
            (0, locked, false, false),
            (59_999, locked, false, false),
            (60_000, locked, true, true),
        ]);
    }

    #[test]
    fn clients_go_on_while_the_last_member_catches_up() {
        let behind = SwitchInputs { has_laggard: true, ..READY };
        check(&[(0, behind, false, false), (300, READY, true, true)]);
        check(&[(0, behind, false, false), (5_000, behind, true, true)]);
    }

    #[test]
    fn a_member_that_goes_away_ends_the_attempt() {
        check(&[(0, BUSY, true, false), (1, SwitchInputs::default(), false, false)]);
    }

    #[test]
    fn a_slow_member_delays_a_switch_only_for_a_moment() {
        let slow = SwitchInputs { is_caught_up: false, ..READY };
        check(&[(0, slow, true, false), (199, slow, true, false), (200, slow, true, true)]);
    }
}
