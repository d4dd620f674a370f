//! Lets an idle member sleep between two heartbeats (PROTOCOL M11).

use crate::agent::core::{Core, Phase};
use crate::agent::pair::PairController;
use crate::agent::peers::{MemberCondition, Peers};
use crate::limits::{IDLE_HEARTBEAT_TICKS, IDLE_REPEAT_MS, TICKS_AT_ONCE};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::limits::TICK_MS;
use quorate_model::base::time::Timestamp;

impl Peers {
    /// Returns whether nothing is in progress that needs every tick.
    pub(in crate::agent) fn may_sleep(
        core: &Core,
        pair: &PairController,
        condition: MemberCondition,
    ) -> bool {
        let is_quiescent = core.phase == Phase::Ready
            && core.is_serving
            && core.applied == core.node.last_index()
            && core.state.confirmed.is_none()
            && !core.is_diverged
            && !core.switchover.is_in_progress();
        let is_fit = !condition.has_long_write && !condition.is_slow;

        let has_steady_leader = if core.node.is_leader() {
            core.leading_term().is_some() && core.node.transferring_to().is_none()
        } else {
            core.node.leader().is_some() && core.node.has_timeout_beyond(2 * TICKS_AT_ONCE)
        };
        is_quiescent && is_fit && has_steady_leader && pair.is_idle(core)
    }

    /// Returns whether it is time to resend a message that is repeated only in case it was lost.
    pub(in crate::agent) fn is_resend_due(&self, core: &Core, repeated_at: Timestamp) -> bool {
        !self.is_idle || core.now.monotonic.ms_since(repeated_at) >= IDLE_REPEAT_MS
    }

    /// Returns when Raft or the leases need the next tick.
    pub(in crate::agent) fn tick_due(&self, core: &Core) -> Option<Timestamp> {
        if self.is_standalone {
            return None;
        }

        let next_tick = self.ticked_at.plus_ms(TICK_MS);
        Some(match (self.is_idle, core.node.is_leader()) {
            (false, _) => next_tick,
            (true, true) => {
                self.ticked_at.plus_ms(core.node.ticks_to_heartbeat(IDLE_HEARTBEAT_TICKS) * TICK_MS)
            }
            // The heartbeat of the leader usually comes first.
            (true, false) => self.next_keepalive_at.max(next_tick),
        })
    }

    /// Passes the elapsed time to Raft, in ticks.
    pub(in crate::agent) fn tick_raft(&mut self, core: &mut Core, condition: MemberCondition) {
        if self.is_standalone || condition.has_long_write {
            self.ticked_at = core.now.monotonic;
            return self.answer_waiting_keepalives(core);
        }

        let passed = core.now.monotonic.ms_since(self.ticked_at) / TICK_MS;
        let ticks = passed.min(TICKS_AT_ONCE);
        self.ticked_at = if passed > ticks {
            core.now.monotonic
        } else {
            self.ticked_at.plus_ms(ticks * TICK_MS)
        };

        let has_heartbeat = ticks >= core.node.ticks_to_heartbeat(IDLE_HEARTBEAT_TICKS);
        for _ in 0..ticks {
            core.node.tick();
        }
        if has_heartbeat {
            self.answer_waiting_keepalives(core);
        }
    }

    /// Wakes an idle follower for a message. Raft first gets the ticks that the follower has slept through.
    pub(in crate::agent) fn wake_up(
        &mut self,
        core: &mut Core,
        condition: MemberCondition,
        from: Incarnation,
    ) {
        if !self.is_idle || core.node.is_leader() {
            return;
        }

        if core.node.has_timeout_beyond(TICKS_AT_ONCE) {
            self.tick_raft(core, condition);
        }
        if core.node.leader() == Some(from) {
            self.align_keepalive(core);
        }
    }
}
