//! Tracks the runs of the fence program, which `quorate attend` executes (PROTOCOL P3).

use crate::agent::core::Core;
use crate::agent::pair::PairController;
use crate::limits::FENCE_RESULT_MS;
use crate::replication::message::pair::FenceHealth;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use quorate_model::vip::HelperReport;
use quorate_model::vip::fence::{FenceCommand, FenceId, FenceReport, PartnerProgram};
use smol_str::SmolStr;

/// The fence of this card, or its absence check.
#[derive(Debug, Default)]
pub(super) struct Fence {
    /// True while `quorate attend` is connected.
    has_helper: bool,
    /// `None` while `quorate attend` is not connected, or has no fence.
    timeout_ms: Option<u64>,
    attempts: u64,
    run: Option<FenceRun>,
    /// The reason why the last run has failed.
    pub(super) failure: Option<SmolStr>,
    pub(super) success_count: u64,
    pub(super) failure_count: u64,
}

#[derive(Debug)]
struct FenceRun {
    start: FenceCommand,
    deadline: Timestamp,
    outcome: Option<Result<(), SmolStr>>,
}

impl Fence {
    pub(super) fn health(&self) -> FenceHealth {
        match (self.timeout_ms, &self.failure) {
            (None, _) if !self.has_helper => FenceHealth::HelperDown,
            (None, _) => FenceHealth::Missing,
            (Some(_), Some(_)) => FenceHealth::Failed,
            (Some(_), None) => FenceHealth::Ready,
        }
    }

    /// Returns whether a run can begin.
    pub(super) fn can_run(&self) -> bool {
        self.timeout_ms.is_some() && self.run.is_none()
    }

    /// Ends the run, if it has a result or has timed out.
    pub(super) fn take_outcome(&mut self, now: Timestamp) -> Option<Result<(), SmolStr>> {
        let run = self.run.take_if(|run| run.outcome.is_some() || now >= run.deadline)?;
        let outcome = run.outcome.unwrap_or_else(|| Err("it did not end in time".into()));

        self.failure_count = self.failure_count.saturating_add(outcome.is_err().into());
        self.failure = outcome.clone().err();
        Some(outcome)
    }

    /// Counts a run after which the partner has not answered.
    pub(super) fn record_success(&mut self) {
        self.success_count = self.success_count.saturating_add(1);
    }

    /// Counts a run that the partner has survived.
    pub(super) fn record_false_success(&mut self) {
        self.failure_count = self.failure_count.saturating_add(1);
        self.failure = Some("it reported success, but the partner kept running".into());
    }

    /// Starts a run. No other run may be in progress.
    pub(super) fn start(&mut self, core: &Core, partner: Incarnation, program: PartnerProgram) {
        debug_assert!(self.can_run(), "a program runs only once at a time");

        self.attempts = self.attempts.saturating_add(1);
        let command = FenceCommand {
            id: FenceId { boot: core.parameters.boot, attempt: self.attempts },
            partner: core.state.name_of(partner).to_owned(),
            was_active: PairController::was_last_leader(core),
            program,
        };

        let wait_ms = self.timeout_ms.unwrap_or_default().saturating_add(FENCE_RESULT_MS);
        let deadline = core.now.monotonic.plus_ms(wait_ms);
        self.run = Some(FenceRun { start: command, deadline, outcome: None });
    }

    /// Ends the run without a result.
    pub(super) fn cancel(&mut self) {
        self.run = None;
    }

    /// Reads the result from a report. Returns the command, if it has no result yet.
    pub(super) fn on_report(&mut self, report: Option<&FenceReport>) -> Option<FenceCommand> {
        self.timeout_ms = report.map(|report| report.timeout_ms);
        let run = self.run.as_mut().filter(|run| run.outcome.is_none())?;

        let Some(report) = report else {
            run.outcome = Some(Err("`quorate attend` has ended".into()));
            return None;
        };
        match &report.last {
            Some(result) if result.id == run.start.id => {
                run.outcome = Some(result.outcome.clone().map_err(SmolStr::from));
                None
            }
            Some(_) | None => Some(run.start.clone()),
        }
    }
}

impl PairController {
    /// Handles the part of a report of `quorate attend` about the fence, and returns the command to run.
    pub(in crate::agent) fn on_fence_report(
        &mut self,
        report: Option<&HelperReport>,
    ) -> Option<FenceCommand> {
        self.fence.has_helper = report.is_some();
        let check = self.lone_start.on_report(report.and_then(|report| report.absence.as_ref()));
        let report = report.and_then(|report| report.fence.as_ref());

        // An operator who has repaired the fence starts `quorate attend` again.
        if report.is_some() && self.fence.timeout_ms.is_none() {
            self.fence.failure = None;
            self.failover.end_pause();
        }

        self.fence.on_report(report).or(check)
    }

    /// Starts a run of the fence. No other run may be in progress.
    pub(super) fn run_fence(&mut self, core: &Core, partner: Incarnation) {
        self.fence.start(core, partner, PartnerProgram::Fence);
    }

    pub(super) fn was_last_leader(core: &Core) -> bool {
        core.info.last_leader.is_some_and(|(_, leader)| leader == core.parameters.incarnation)
    }
}
