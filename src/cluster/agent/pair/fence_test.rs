//! The operation `test-fence` (PROTOCOL P9).
//!
//! The partner becomes a learner before the fence runs. So writes continue, and a fence that
//! falsely reports success does no harm.

use crate::agent::core::Core;
use crate::agent::errors;
use crate::agent::event::{Answer, ReplyTo};
use crate::agent::pair::PairController;
use crate::agent::peers::Peers;
use crate::limits::FENCE_TEST_VOTE_MS;
use crate::logging;
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::RequestError;

/// A test that has no answer yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct FenceTest {
    reply: ReplyTo,
    stage: FenceTestStage,
}

#[derive(Debug, Clone, Copy)]
enum FenceTestStage {
    /// The partner has until this time to become a learner.
    AwaitingDemotion(Timestamp),
    /// The fence runs, and must end this boot of the partner.
    Running {
        boot: u64,
    },
    /// The partner has until this time to report that it still runs.
    Listening(Timestamp),
    Passed,
}

impl PairController {
    /// Begins a test. Its answer comes later.
    pub(in crate::agent) fn test_fence(
        &mut self,
        core: &Core,
        peers: &Peers,
        reply: ReplyTo,
    ) -> Result<(), RequestError> {
        if !core.parameters.seeds.is_pair() {
            return Err(errors::operation_failed("this node does not have the setting `pair`"));
        }
        let Some(partner) = self.partner_state(core, peers) else {
            return Err(errors::operation_failed(
                "the test needs a connected partner with the setting `pair`",
            ));
        };

        if self.fence_test.is_some() || partner.is_testing_fence || self.failover.is_in_progress() {
            return Err(errors::in_use("a fence runs already".to_owned()));
        }
        if !self.fence.can_run() {
            return Err(errors::operation_failed(
                "this card has no fence: run `quorate attend` with QUORATE_FENCE",
            ));
        }

        let until = core.now.monotonic.plus_ms(FENCE_TEST_VOTE_MS);
        self.fence_test = Some(FenceTest { reply, stage: FenceTestStage::AwaitingDemotion(until) });
        Ok(())
    }

    pub(super) fn poll_fence_test(&mut self, core: &mut Core, peers: &Peers) {
        let Some(FenceTest { reply, stage }) = self.fence_test.take() else { return };

        match self.next_test_stage(core, peers, stage) {
            Ok(FenceTestStage::Passed) => core.answer(reply, Answer::Ok),
            Ok(stage) => self.fence_test = Some(FenceTest { reply, stage }),
            Err(why) => core.answer(reply, Answer::Errors(vec![errors::operation_failed(why)])),
        }
    }

    fn next_test_stage(
        &mut self,
        core: &Core,
        peers: &Peers,
        stage: FenceTestStage,
    ) -> Result<FenceTestStage, String> {
        let now = core.now.monotonic;
        match stage {
            FenceTestStage::AwaitingDemotion(until) if now >= until => {
                Err("the partner did not give up its vote, so the fence was not run".to_owned())
            }
            FenceTestStage::AwaitingDemotion(_) => {
                Ok(self.run_test_if_only_voter(core, peers).unwrap_or(stage))
            }
            FenceTestStage::Running { boot } => {
                let Some(outcome) = self.fence.take_outcome(now) else { return Ok(stage) };
                outcome.map_err(|why| format!("the fence has failed: {why}"))?;

                // Only a report from now on shows that the partner has survived this run.
                self.reports.last_received = None;
                self.reports.fenced_boot = Some(boot);
                Ok(FenceTestStage::Listening(
                    now.plus_ms(Self::fence_after_ms(core).saturating_mul(2)),
                ))
            }
            FenceTestStage::Listening(until) => match &self.fence.failure {
                Some(why) => Err(format!("the fence is not safe: {why}")),
                None if now >= until => {
                    self.fence.record_success();
                    self.end_tested_boot();
                    Ok(FenceTestStage::Passed)
                }
                None => Ok(stage),
            },
            FenceTestStage::Passed => Ok(stage),
        }
    }

    fn run_test_if_only_voter(&mut self, core: &Core, peers: &Peers) -> Option<FenceTestStage> {
        let partner = self.partner.filter(|partner| peers.reaches(core, *partner))?;
        let boot = self.reports.last_received?.serial.boot;
        if !Self::leads_as_only_voter(core)
            || core.node.has_pending_membership()
            || !self.fence.can_run()
        {
            return None;
        }

        logging::warn!(partner = core.state.name_of(partner), "fencing the partner for a test");
        self.run_fence(core, partner);
        Some(FenceTestStage::Running { boot })
    }

    /// Releases the locks of the sessions that the test has ended.
    fn end_tested_boot(&mut self) {
        self.failover.ended_boot = self.partner.zip(self.reports.fenced_boot);
    }
}
