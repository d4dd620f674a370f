//! The operation `test-fence` (PROTOCOL P9).
//!
//! The partner gives up its vote before the fence runs. So writes go on, and a fence that lies
//! does no harm.

use crate::agent::event::{Answer, ReplyTo};
use crate::agent::fault;
use crate::agent::surroundings::Surroundings;
use crate::limits::FENCE_TEST_VOTE_MS;
use crate::logging;
use quorate_model::base::time::Timestamp;
use quorate_model::management::error::RequestError;

/// A test that has no answer yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct FenceTest {
    reply: ReplyTo,
    stage: FenceTestStage,
}

#[derive(Debug, Clone, Copy)]
enum FenceTestStage {
    /// The partner has until this time to give up its vote.
    AwaitsVote(Timestamp),
    /// The fence runs, and must end this boot of the partner.
    Runs {
        boot: u64,
    },
    /// The partner has until this time to say that it still runs.
    Listens(Timestamp),
    Passed,
}

impl Surroundings {
    /// Begins a test. Its answer comes later.
    pub(in crate::agent) fn test_fence(&mut self, reply: ReplyTo) -> Result<(), RequestError> {
        if !self.parameters.seeds.is_pair() {
            return Err(fault::operation_failed("this node does not have the setting `pair`"));
        }
        let Some(partner) = self.partner_card() else {
            return Err(fault::operation_failed(
                "the test needs a connected partner with the setting `pair`",
            ));
        };

        if self.pair.test.is_some() || partner.tests_fence || self.pair.failover.is_under_way() {
            return Err(fault::in_use("a fence runs already".to_owned()));
        }
        if !self.pair.fence.is_free() {
            return Err(fault::operation_failed(
                "this card has no fence: run `quorate attend` with QUORATE_FENCE",
            ));
        }

        let until = self.now.monotonic.plus_ms(FENCE_TEST_VOTE_MS);
        self.pair.test = Some(FenceTest { reply, stage: FenceTestStage::AwaitsVote(until) });
        Ok(())
    }

    pub(super) fn look_after_fence_test(&mut self) {
        let Some(FenceTest { reply, stage }) = self.pair.test.take() else { return };

        match self.next_test_stage(stage) {
            Ok(FenceTestStage::Passed) => self.answer(reply, Answer::Ok),
            Ok(stage) => self.pair.test = Some(FenceTest { reply, stage }),
            Err(why) => self.answer(reply, Answer::Errors(vec![fault::operation_failed(why)])),
        }
    }

    fn next_test_stage(&mut self, stage: FenceTestStage) -> Result<FenceTestStage, String> {
        let now = self.now.monotonic;
        match stage {
            FenceTestStage::AwaitsVote(until) if now >= until => {
                Err("the partner did not give up its vote, so the fence was not run".to_owned())
            }
            FenceTestStage::AwaitsVote(_) => Ok(self.run_test_when_alone().unwrap_or(stage)),
            FenceTestStage::Runs { boot } => {
                let Some(outcome) = self.pair.fence.take_outcome(now) else { return Ok(stage) };
                outcome.map_err(|why| format!("the fence has failed: {why}"))?;

                // Only a report from now on shows that the partner has survived this run.
                self.pair.reports.heard = None;
                self.pair.reports.fenced_boot = Some(boot);
                Ok(FenceTestStage::Listens(now.plus_ms(self.fence_after_ms().saturating_mul(2))))
            }
            FenceTestStage::Listens(until) => match &self.pair.fence.failure {
                Some(why) => Err(format!("the fence is not safe: {why}")),
                None if now >= until => {
                    self.pair.fence.note_success();
                    self.lose_tested_boot();
                    Ok(FenceTestStage::Passed)
                }
                None => Ok(stage),
            },
            FenceTestStage::Passed => Ok(stage),
        }
    }

    fn run_test_when_alone(&mut self) -> Option<FenceTestStage> {
        let partner = self.pair.partner.filter(|partner| self.reaches(*partner))?;
        let boot = self.pair.reports.heard?.serial.boot;
        if !self.decides_alone() || self.node.has_pending_membership() || !self.pair.fence.is_free()
        {
            return None;
        }

        logging::warn!(partner = self.state.name_of(partner), "fencing the partner for a test");
        self.run_fence(partner);
        Some(FenceTestStage::Runs { boot })
    }

    /// Releases the locks of the sessions that the test has ended.
    fn lose_tested_boot(&mut self) {
        self.pair.failover.lost = self.pair.partner.zip(self.pair.reports.fenced_boot);
    }
}
