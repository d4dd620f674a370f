//! A leader transfers leadership if its own disk or thread is too slow (PROTOCOL L10).
//!
//! The daemon measures the delays, and this module compares moving averages with limits. So a
//! single pause has no effect. A node that was too slow counts as slow until it is clearly fast
//! again. A follower reports in its keepalives that it is too slow, and then the leader does not
//! choose it. If all voters are too slow, the leader goes on, because transfers of leadership would
//! only add to the load.
//!
//! A node that is shutting down transfers leadership too. So a planned restart does not make
//! writers wait for an election.

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::agent::peers::MemberCondition;
use crate::limits::{KEEPALIVE_MS, LEAD_AT_LEAST_MS, THROTTLED_ELECTION_TICKS, THROTTLED_HOLD_MS};
use crate::logging;
use quorate_model::base::limits::{SLOW_DISK_MS, SLOW_THREAD_MS};
use quorate_model::base::time::Timestamp;
use serde::{Deserialize, Serialize};

/// A measurement by the daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Measurement {
    /// Milliseconds that a durable write took.
    Write(u64),
    /// Milliseconds by which the agent's thread was late for its next tick.
    Lateness(u64),
}

/// The averages that are over their limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent) struct Slowness {
    pub(in crate::agent) is_disk_slow: bool,
    pub(in crate::agent) is_thread_slow: bool,
}

/// The maximum value that counts for a single measurement, as a multiple of the limit. So two slow
/// measurements in a row raise the average above the limit, and one does not.
const SAMPLE_FACTOR_MAX: u64 = 5;
/// The newest measurement has the weight `1 / SMOOTHING_DIVISOR` in an average.
const SMOOTHING_DIVISOR: u64 = 8;

/// A moving average of milliseconds.
#[derive(Debug)]
struct MovingAverage {
    limit: u64,
    /// `SMOOTHING_DIVISOR` times the average.
    sum: u64,
    /// True if the average was over its limit, and has not been down to half of the limit since.
    is_over_limit: bool,
}

impl MovingAverage {
    fn new(limit: u64) -> Self {
        Self { limit, sum: 0, is_over_limit: false }
    }

    fn add(&mut self, measured: u64) {
        let measured = measured.min(self.limit.saturating_mul(SAMPLE_FACTOR_MAX));
        let forgotten = self.sum.div_ceil(SMOOTHING_DIVISOR);
        self.sum = self.sum.saturating_sub(forgotten).saturating_add(measured);
        let average = self.sum / SMOOTHING_DIVISOR;
        self.is_over_limit = average > if self.is_over_limit { self.limit / 2 } else { self.limit };
    }
}

/// The reasons why this node should not lead, and the state of its attempts to transfer leadership.
#[derive(Debug)]
pub(super) struct Overload {
    disk: MovingAverage,
    thread: MovingAverage,
    /// One bit for each of the last wake-ups of the thread, which is set if it was late.
    late_wake_ups: u32,
    throttled_until: Timestamp,
    /// True if this node has tried to transfer leadership in this term.
    has_tried_transfer: bool,
    /// True if this node has found no other voter that is fit to lead, and has logged this.
    has_no_successor: bool,
    /// True if the process is shutting down.
    is_stopping: bool,
}

impl Overload {
    pub(in crate::agent) fn new() -> Self {
        let (disk, thread) = (MovingAverage::new(SLOW_DISK_MS), MovingAverage::new(SLOW_THREAD_MS));
        Self {
            disk,
            thread,
            late_wake_ups: 0,
            throttled_until: Timestamp(0),
            has_tried_transfer: false,
            has_no_successor: false,
            is_stopping: false,
        }
    }

    /// Records the lateness of a wake-up, and returns whether many have been late recently.
    fn record_wake_up(&mut self, now: Timestamp, late_ms: u64) -> bool {
        self.late_wake_ups = self.late_wake_ups << 1 | u32::from(late_ms >= SLOW_THREAD_MS / 2);
        if self.late_wake_ups.count_ones() >= u32::BITS / 4 {
            self.throttled_until = now.plus_ms(THROTTLED_HOLD_MS);
        }
        now < self.throttled_until
    }

    /// Forgets the earlier attempts to transfer leadership.
    pub(in crate::agent) fn forget_transfers(&mut self) {
        (self.has_tried_transfer, self.has_no_successor) = (false, false);
    }
}

impl MemberRole {
    /// Returns whether the process is shutting down.
    pub(in crate::agent) fn is_stopping(&self) -> bool {
        self.overload.is_stopping
    }

    /// Adds a measurement by the daemon.
    pub(in crate::agent) fn record_measurement(
        &mut self,
        ctx: &mut AgentContext,
        measured: Measurement,
    ) {
        let (was_overloaded, slowness) = (self.is_overloaded(ctx), self.slowness());
        match measured {
            Measurement::Write(ms) => {
                self.overload.disk.add(ms);
                if let Some(fence_after_ms) = ctx.parameters.seeds.fence_after_ms {
                    ctx.pair.disk_speed.record_flush(ctx.now.monotonic, ms, fence_after_ms);
                }
            }
            Measurement::Lateness(ms) => {
                self.overload.thread.add(ms);
                let is_throttled = self.overload.record_wake_up(ctx.now.monotonic, ms);
                // The other members are probably just as late, and an election would not help.
                ctx.node.stretch_timeouts(if is_throttled { THROTTLED_ELECTION_TICKS } else { 0 });
            }
        }
        ctx.view_is_stale |= self.slowness() != slowness;
        match self.overload_reason(ctx) {
            _ if ctx.peers.is_standalone => {}
            Some(why) if !was_overloaded => {
                logging::warn!("this node is {why}, so it should not lead now")
            }
            None if was_overloaded => logging::info!("this node is fast enough to lead again"),
            Some(_) | None => {}
        }
    }

    /// Returns which parts of this node are too slow.
    pub(in crate::agent) fn slowness(&self) -> Slowness {
        let Overload { disk, thread, .. } = &self.overload;
        Slowness { is_disk_slow: disk.is_over_limit, is_thread_slow: thread.is_over_limit }
    }

    /// Records that the process is shutting down. From now on, this node should not lead.
    pub(in crate::agent) fn prepare_to_stop(&mut self) {
        // A leader that found no successor earlier must search again when it shuts down.
        self.overload.forget_transfers();
        self.overload.is_stopping = true;
    }

    /// Returns whether the process can stop without a transfer of leadership: this node does not
    /// lead, or no other voter can take over.
    pub(in crate::agent) fn may_stop(&self, ctx: &AgentContext) -> bool {
        ctx.peers.is_standalone || !ctx.node.is_leader() || self.overload.has_no_successor
    }

    /// Returns whether this node should not lead.
    fn is_overloaded(&self, ctx: &AgentContext) -> bool {
        self.overload_reason(ctx).is_some()
    }

    fn overload_reason(&self, ctx: &AgentContext) -> Option<&'static str> {
        if self.overload.is_stopping {
            Some("about to end")
        } else if ctx.is_witness(ctx.parameters.incarnation) {
            Some("a witness")
        } else if ctx.peers.vip_problem(ctx).is_some() {
            Some("not able to serve at the virtual addresses")
        } else if ctx.peers.has_no_addresses(ctx) {
            Some("without the virtual addresses")
        } else if ctx.free_space.is_full() {
            Some("out of disk space")
        } else if ctx.pair.demotion_reason(ctx, &ctx.peers).is_some() {
            Some("about to give up its vote")
        } else if self.overload.disk.is_over_limit {
            Some("slow to write to its disk")
        } else if self.overload.thread.is_over_limit {
            Some("slow: its thread gets too little processor time")
        } else {
            None
        }
    }

    /// Transfers leadership to the best voter that is fit to lead, if this node should not lead
    /// (PROTOCOL L10). If that voter does not take over, this node steps down, and every voter may
    /// stand for election. Returns whether it has stepped down.
    pub(in crate::agent) fn hand_over_if_overloaded(&mut self, ctx: &mut AgentContext) -> bool {
        let led_ms = ctx.now.monotonic.ms_since(ctx.head.elected_at());
        // A new leader assumes that all members are fit, until their keepalives arrive or are overdue.
        let misses_addresses =
            ctx.peers.vip_problem(ctx).is_some() || ctx.peers.has_no_addresses(ctx);
        let lead_min_ms = if misses_addresses { 3 * KEEPALIVE_MS } else { LEAD_AT_LEAST_MS };
        let partner = ctx.pair.successor(ctx, &ctx.peers);
        let is_urgent = self.overload.is_stopping || partner.is_some();
        let is_new = led_ms < lead_min_ms && !is_urgent && ctx.parameters.may_lead;
        // A long evaluation slows any throttled member down, and a successor would have to restart it.
        let is_evaluating = ctx.now.monotonic < self.overload.throttled_until
            && ctx.evaluations.purposes().next().is_some()
            && !is_urgent;
        let keeps_leading =
            ctx.peers.is_standalone || !self.is_overloaded(ctx) || is_new || is_evaluating;
        if keeps_leading
            || ctx.node.transferring_to().is_some()
            || ctx.pair.awaits_successor(ctx, &ctx.peers)
        {
            return false;
        }
        if self.overload.has_tried_transfer {
            logging::warn!(
                "the transfer of leadership failed: this node steps down, and the voters elect a \
                 leader"
            );
            ctx.node.step_down();
            return true;
        }
        let is_fit = |voter| {
            ctx.peers.is_fit_now(ctx, voter) && !ctx.pair.must_demote_partner(ctx, &ctx.peers)
        };
        let best = ctx
            .peers
            .best_voter(ctx, is_fit)
            .or(partner)
            .or_else(|| ctx.peers.take_fallback_successor(&ctx.core));
        let why = self.overload_reason(ctx).unwrap_or_default();
        if let Some(best) = best
            && ctx.node.transfer_leader(best).is_ok()
        {
            if self.overload.is_stopping || !ctx.parameters.may_lead {
                logging::info!(to = best.0, "this node is {why}: leadership is handed over");
            } else {
                logging::warn!(to = best.0, "this node is {why}: leadership is handed over");
            }
            self.overload.has_tried_transfer = true;
        } else if !std::mem::replace(&mut self.overload.has_no_successor, true) {
            logging::warn!(
                "this node is {why}, but remains the leader, because no other voter is fit to lead"
            );
        }
        false
    }

    /// Returns this member's current ability to write, to lead and to answer reads.
    pub(in crate::agent) fn condition(&self, ctx: &AgentContext) -> MemberCondition {
        MemberCondition {
            has_long_write: self.has_long_write(),
            is_overloaded: self.is_overloaded(ctx),
            is_slow: self.overload.disk.is_over_limit || self.overload.thread.is_over_limit,
            may_answer_reads: self.may_answer_reads(),
            is_application_missing: self.is_application_missing(),
        }
    }
}
