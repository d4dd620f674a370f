//! Lets an idle member sleep between two heartbeats (PROTOCOL M11).

use crate::agent::peers::MemberCondition;
use crate::agent::surroundings::{Phase, Surroundings};
use crate::limits::{BEAT_TICKS, IDLE_REPEAT_MS, TICKS_AT_ONCE};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::limits::TICK_MS;
use quorate_model::base::time::Timestamp;

impl Surroundings {
    /// Returns whether nothing is under way that needs each tick.
    pub(in crate::agent) fn is_calm(&self, own: MemberCondition) -> bool {
        let is_settled = self.phase == Phase::Ready
            && self.is_open
            && self.applied == self.node.last_index()
            && self.state.confirmed.is_none()
            && !self.is_diverged
            && !self.switchover.is_under_way();
        let is_fit = !own.writes_long && !own.is_slow;

        let has_steady_leader = if self.node.is_leader() {
            self.leading_term().is_some() && self.node.transferring_to().is_none()
        } else {
            self.node.leader().is_some() && self.node.is_patient_for(2 * TICKS_AT_ONCE)
        };
        is_settled && is_fit && has_steady_leader && self.is_pair_calm()
    }

    /// Returns whether a message that only guards against a loss is due again.
    pub(in crate::agent) fn may_repeat(&self, repeated_at: Timestamp) -> bool {
        !self.peers.is_calm || self.now.monotonic.ms_since(repeated_at) >= IDLE_REPEAT_MS
    }

    /// Returns when Raft or the leases need the next look.
    pub(in crate::agent) fn tick_due(&self) -> Option<Timestamp> {
        let peers = &self.peers;
        if peers.alone {
            return None;
        }

        let next_tick = peers.ticked.plus_ms(TICK_MS);
        Some(match (peers.is_calm, self.node.is_leader()) {
            (false, _) => next_tick,
            (true, true) => peers.ticked.plus_ms(self.node.ticks_to_beat(BEAT_TICKS) * TICK_MS),
            // The beat of the leader usually comes first.
            (true, false) => peers.keepalive_at.max(next_tick),
        })
    }

    /// Passes the elapsed time to Raft, in ticks.
    pub(in crate::agent) fn pass_time(&mut self, own: MemberCondition) {
        if self.peers.alone || own.writes_long {
            self.peers.ticked = self.now.monotonic;
            return self.answer_waiting_keepalives();
        }

        let passed = self.now.monotonic.ms_since(self.peers.ticked) / TICK_MS;
        let ticks = passed.min(TICKS_AT_ONCE);
        self.peers.ticked = if passed > ticks {
            self.now.monotonic
        } else {
            self.peers.ticked.plus_ms(ticks * TICK_MS)
        };

        let has_beat = ticks >= self.node.ticks_to_beat(BEAT_TICKS);
        for _ in 0..ticks {
            self.node.tick();
        }
        if has_beat {
            self.answer_waiting_keepalives();
        }
    }

    /// Prepares an idle follower for a message. The ticks that it has slept through count before it.
    pub(in crate::agent) fn wake_up(&mut self, own: MemberCondition, from: Incarnation) {
        if !self.peers.is_calm || self.node.is_leader() {
            return;
        }

        if self.node.is_patient_for(TICKS_AT_ONCE) {
            self.pass_time(own);
        }
        if self.node.leader() == Some(from) {
            self.join_beat();
        }
    }
}
