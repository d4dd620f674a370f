//! Lets an idle member sleep between two heartbeats (PROTOCOL M11).

use crate::agent::context::{Context, Phase};
use crate::agent::pair::Pairing;
use crate::agent::peers::{MemberCondition, Peers};
use crate::limits::{IDLE_HEARTBEAT_TICKS, IDLE_REPEAT_MS, TICKS_AT_ONCE};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::limits::TICK_MS;
use quorate_model::base::time::Timestamp;

impl Peers {
    /// Returns whether nothing is under way that needs each tick.
    pub(in crate::agent) fn may_sleep(
        context: &Context,
        pair: &Pairing,
        own: MemberCondition,
    ) -> bool {
        let is_settled = context.phase == Phase::Ready
            && context.is_open
            && context.applied == context.node.last_index()
            && context.state.confirmed.is_none()
            && !context.is_diverged
            && !context.switchover.is_under_way();
        let is_fit = !own.writes_long && !own.is_slow;

        let has_steady_leader = if context.node.is_leader() {
            context.leading_term().is_some() && context.node.transferring_to().is_none()
        } else {
            context.node.leader().is_some() && context.node.has_timeout_beyond(2 * TICKS_AT_ONCE)
        };
        is_settled && is_fit && has_steady_leader && pair.is_idle(context)
    }

    /// Returns whether a message that only guards against a loss is due again.
    pub(in crate::agent) fn may_repeat(&self, context: &Context, repeated_at: Timestamp) -> bool {
        !self.is_idle || context.now.monotonic.ms_since(repeated_at) >= IDLE_REPEAT_MS
    }

    /// Returns when Raft or the leases need the next look.
    pub(in crate::agent) fn tick_due(&self, context: &Context) -> Option<Timestamp> {
        if self.alone {
            return None;
        }

        let next_tick = self.ticked.plus_ms(TICK_MS);
        Some(match (self.is_idle, context.node.is_leader()) {
            (false, _) => next_tick,
            (true, true) => {
                self.ticked.plus_ms(context.node.ticks_to_heartbeat(IDLE_HEARTBEAT_TICKS) * TICK_MS)
            }
            // The heartbeat of the leader usually comes first.
            (true, false) => self.keepalive_at.max(next_tick),
        })
    }

    /// Passes the elapsed time to Raft, in ticks.
    pub(in crate::agent) fn pass_time(&mut self, context: &mut Context, own: MemberCondition) {
        if self.alone || own.writes_long {
            self.ticked = context.now.monotonic;
            return self.answer_waiting_keepalives(context);
        }

        let passed = context.now.monotonic.ms_since(self.ticked) / TICK_MS;
        let ticks = passed.min(TICKS_AT_ONCE);
        self.ticked = if passed > ticks {
            context.now.monotonic
        } else {
            self.ticked.plus_ms(ticks * TICK_MS)
        };

        let has_heartbeat = ticks >= context.node.ticks_to_heartbeat(IDLE_HEARTBEAT_TICKS);
        for _ in 0..ticks {
            context.node.tick();
        }
        if has_heartbeat {
            self.answer_waiting_keepalives(context);
        }
    }

    /// Prepares an idle follower for a message. The ticks that it has slept through count before it.
    pub(in crate::agent) fn wake_up(
        &mut self,
        context: &mut Context,
        own: MemberCondition,
        from: Incarnation,
    ) {
        if !self.is_idle || context.node.is_leader() {
            return;
        }

        if context.node.has_timeout_beyond(TICKS_AT_ONCE) {
            self.pass_time(context, own);
        }
        if context.node.leader() == Some(from) {
            self.join_heartbeat(context);
        }
    }
}
