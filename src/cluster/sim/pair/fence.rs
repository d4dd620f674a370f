//! The fence of each card, and the ways in which it misbehaves (PROTOCOL P3).

use super::PairEvent;
use crate::limits::FENCE_RESULT_MS;
use crate::rules::Rule;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::Crash;
use crate::sim::world::{MS, World, WorldEvent, WorldPhase};
use quorate_model::vip::fence::{FenceCommand, FenceId, FenceReport, FenceResult};

pub(super) const TIMEOUT_MS: u64 = 3_000;
/// The longest run of a fence that works.
pub(super) const FENCE_US: u64 = 100 * MS;

/// The fence of one card. A power failure clears it, but the end of the agent does not.
#[derive(Default)]
pub(in crate::sim) struct SimFence {
    started_ids: Vec<FenceId>,
    last: Option<FenceResult>,
    pub(super) last_check: Option<FenceResult>,
}

/// A reset that a fence is about to cause.
pub(in crate::sim) struct FenceReset {
    by: usize,
    order: FenceCommand,
    /// True if the reset comes even after the card of the fence has lost its power.
    is_sent: bool,
}

/// The timing of one run of a fence, in microseconds from its beginning.
#[derive(Debug)]
struct FenceTiming {
    reset_us: Option<u64>,
    end_us: u64,
    succeeds: bool,
}

impl World {
    pub(in crate::sim) fn fence_report(&self, n: usize) -> Option<FenceReport> {
        let last = self.nodes[n].card.fence.last.clone();
        self.pair.is_on.then_some(FenceReport { timeout_ms: TIMEOUT_MS, last })
    }

    pub(in crate::sim) fn has_lying_fence(&self) -> bool {
        self.pair.loser.is_some()
    }

    /// Runs the fence of a card, once for each order, and checks that it may (S47).
    pub(in crate::sim) fn begin_fence(
        &mut self,
        n: usize,
        order: &FenceCommand,
    ) -> Result<(), Violation> {
        let node = &mut self.nodes[n];
        if node.card.fence.started_ids.contains(&order.id) {
            return Ok(());
        }
        node.card.fence.started_ids.push(order.id);

        ensure("S47", node.card.connected_process == node.start_count, || {
            format!("{n} fences, but has not met its partner since its start")
        })?;
        ensure("S47", !self.pair.forbids_fence, || {
            format!("{n} fences a partner that has not failed")
        })?;

        let timing = self.draw_fence_timing(n);
        self.trace(format_args!("{n} fences {}: {timing:?}", order.partner));
        self.stay_busy(timing.end_us.max(timing.reset_us.unwrap_or_default()));
        self.crash_at_step();

        if let Some(reset_us) = timing.reset_us {
            let is_sent = self.rng.below(2) == 0;
            let reset = FenceReset { by: n, order: order.clone(), is_sent };
            self.after(reset_us, WorldEvent::Pair(PairEvent::Reset(reset)));
        }

        let outcome = if timing.succeeds { Ok(()) } else { Err("status 1".to_owned()) };
        let result = FenceResult { id: order.id, outcome };
        self.after(timing.end_us, WorldEvent::Pair(PairEvent::FenceEnded { node: n, result }));
        Ok(())
    }

    fn draw_fence_timing(&mut self, n: usize) -> FenceTiming {
        let soon = self.rng.below(FENCE_US);
        let slow = FENCE_US + self.rng.below(TIMEOUT_MS * MS - FENCE_US);
        let late = (TIMEOUT_MS + FENCE_RESULT_MS) * MS + 2 * slow;
        let timing = |reset_us, end_us, succeeds| FenceTiming { reset_us, end_us, succeeds };

        if self.has_lying_fence() {
            return timing(None, soon, true);
        }
        if !self.rules.hold(Rule::FenceResets) {
            // The mastership signal moves to this card if the card that has it is down.
            if self.nodes[self.pair.master].process.is_none() {
                self.pair.master = n;
            }
            return timing(None, soon, self.pair.master == n);
        }
        if !self.pair.has_bad_fences || self.phase != WorldPhase::Faults {
            return timing(Some(soon), soon, true);
        }

        match self.rng.below(16) {
            // Meanwhile, the partner begins its own fence.
            0..3 => timing(Some(slow), slow, true),
            // Meanwhile, the partner starts again.
            3..6 => timing(Some(soon), slow, true),
            6 | 7 => timing(None, soon, false),
            8 => timing(None, TIMEOUT_MS * MS, false),
            9 => timing(Some(soon), late, true),
            10 => timing(Some(soon), soon, false),
            11 => timing(Some(slow), soon, false),
            _ => timing(Some(soon), soon, true),
        }
    }

    pub(super) fn reset_card(&mut self, reset: FenceReset) -> Result<(), Violation> {
        let still_runs = self.nodes[reset.by].card.fence.started_ids.contains(&reset.order.id);
        let target = self.nodes.iter().rposition(|node| node.name == reset.order.partner);
        let Some(n) = target.filter(|_| still_runs || reset.is_sent) else { return Ok(()) };

        self.trace(format_args!("{} resets {n}", reset.by));
        self.lose_power(n);
        let crash = self.draw_crash();
        self.kill(n, Crash { is_power_loss: true, ..crash })
    }

    pub(super) fn end_fence(&mut self, n: usize, result: FenceResult) {
        if self.nodes[n].card.fence.started_ids.contains(&result.id) {
            self.trace(format_args!("the fence of {n} ends: {:?}", result.outcome));
            self.oracle.counts.failed_fences += u64::from(result.outcome.is_err());
            self.nodes[n].card.fence.last = Some(result);
        }
    }
}
