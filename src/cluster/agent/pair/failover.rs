//! A card fences its silent partner, and continues alone (PROTOCOL P3, P4).

use crate::agent::core::Core;
use crate::agent::pair::PairController;
use crate::agent::peers::{MemberCondition, Peers};
use crate::limits::{
    FENCE_PAUSE_MS, FENCE_PAUSE_MS_MAX, PAIR_REPORT_MS, SLOW_FLUSH_PERCENT, TICKS_AT_ONCE,
};
use crate::logging;
use crate::raft::{MembershipChange, RoleChange};
use crate::replication::entry::{AgentTask, Author, Body, Entry, MemberChange};
use crate::replication::message::pair::FenceHealth;
use crate::rules::Rule;
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use quorate_model::base::limits::TICK_MS;
use quorate_model::base::time::Timestamp;
use smol_str::SmolStr;

/// The most silence that one poll can add. After a pause, a card must first read what has arrived.
const SILENCE_PER_POLL_MS_MAX: u64 = TICKS_AT_ONCE * TICK_MS;

/// The progress of a failover, from the partner's last message until this card is the only voter.
#[derive(Debug, Default)]
pub(super) struct Failover {
    stage: FailoverStage,
    polled_at: Timestamp,
    silent_ms: u64,
    /// The failures of the fence since the last message of the partner.
    failure_count: u32,
    retry_at: Timestamp,
    /// The partner's process (boot) that has stopped or was fenced, until the log gets its `NodeDown`.
    pub(super) ended_boot: Option<(Incarnation, u64)>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum FailoverStage {
    #[default]
    Watching,
    /// The fence runs since this time.
    Fencing(Timestamp),
    /// The fence has succeeded, and earlier writes are not durable yet.
    Fenced,
    /// The entry at this index demotes the partner, and is not applied yet.
    Applying(LogIndex),
}

impl Failover {
    /// Records a sign of life from the partner.
    pub(super) fn reset_silence(&mut self, now: Timestamp) {
        self.polled_at = now;
        self.silent_ms = 0;
        self.failure_count = 0;
        self.end_pause();
    }

    pub(super) fn end_pause(&mut self) {
        self.retry_at = Timestamp::default();
    }

    pub(super) fn is_in_progress(&self) -> bool {
        self.stage != FailoverStage::Watching
    }

    /// Backs off after a failed fence, and listens to the partner again.
    fn pause(&mut self, now: Timestamp, started_at: Timestamp) {
        let pause_ms = (FENCE_PAUSE_MS << self.failure_count.min(16)).min(FENCE_PAUSE_MS_MAX);

        // If both fences hang, the cards must listen for longer than they were muted, or they could
        // alternate and never hear each other.
        self.retry_at = now.plus_ms(pause_ms.saturating_add(now.ms_since(started_at)));
        self.failure_count = self.failure_count.saturating_add(1);
        self.stage = FailoverStage::Watching;
    }
}

impl PairController {
    /// Returns whether this card exchanges nothing with its partner. Otherwise, the partner could
    /// start again and be armed before the result of the fence arrives.
    pub(in crate::agent) fn is_muted(&self, core: &Core) -> bool {
        self.failover.is_in_progress() && core.rules.hold(Rule::FenceInSilence)
    }

    /// Returns whether this card leads again soon, if its partner stays silent.
    pub(in crate::agent) fn expects_failover(&self, core: &Core) -> bool {
        let failover = &self.failover;
        let has_fence = matches!(self.fence.health(), FenceHealth::Ready | FenceHealth::Failed);
        self.may_become_only_voter(core)
            && Self::is_healthy(core)
            && has_fence
            && failover.failure_count == 0
    }

    /// Returns whether no fence is running or imminent.
    pub(in crate::agent) fn is_idle(&self, core: &Core) -> bool {
        let failover = &self.failover;
        let is_silent = failover.silent_ms > PAIR_REPORT_MS && !core.node.is_only_voter();
        let is_busy = is_silent || failover.is_in_progress() || self.fence_test.is_some();
        self.partner_in_pair(core).is_none() || !is_busy && !self.is_stopping
    }

    /// Records a sign of life from the partner. A card that resumes after a long silence on the
    /// same connection is slow, because a pulled one would have reconnected.
    pub(super) fn on_partner_alive(&mut self, core: &Core) {
        let now = core.now.monotonic;
        let long_ms = Self::fence_after_ms(core).saturating_mul(SLOW_FLUSH_PERCENT) / 100;
        if self.failover.silent_ms >= long_ms && self.reports.has_reported {
            self.back_off.record_slow_partner();
        }

        self.failover.reset_silence(now);
    }

    /// Takes the partner's process (boot) that was fenced or has stopped.
    pub(in crate::agent) fn take_ended_boot(&mut self) -> Option<(Incarnation, u64)> {
        self.failover.ended_boot.take()
    }

    pub(super) fn poll_failover(
        &mut self,
        core: &mut Core,
        peers: &mut Peers,
        condition: MemberCondition,
    ) {
        let now = core.now.monotonic;
        let failover = &mut self.failover;
        let passed_ms = now.ms_since(std::mem::replace(&mut failover.polled_at, now));

        // Raft is paused during a long write.
        if condition.has_long_write {
            return;
        }
        failover.silent_ms =
            failover.silent_ms.saturating_add(passed_ms.min(SILENCE_PER_POLL_MS_MAX));

        match failover.stage {
            FailoverStage::Watching => {
                self.lead_until_fence(core);
                self.fence_when_due(core, peers);
            }
            FailoverStage::Fencing(started_at) => self.await_fence(core, peers, started_at),
            FailoverStage::Fenced => self.become_only_voter(core, peers),
            FailoverStage::Applying(_) => self.finish_failover(core),
        }
    }

    /// Keeps a leader from stepping down for a silence that is too short for the fence. An election
    /// could move the virtual addresses to the card that has just stalled.
    fn lead_until_fence(&mut self, core: &mut Core) {
        // A partner that talks, but does not follow, must still end the leadership.
        let is_stalled =
            (PAIR_REPORT_MS * 3 / 2..Self::fence_after_ms(core)).contains(&self.failover.silent_ms);
        if let Some(partner) = self.partner
            && is_stalled
            && core.node.is_leader()
        {
            core.node.mark_busy(partner);
        }
    }

    fn fence_when_due(&mut self, core: &Core, peers: &Peers) {
        let Some(partner) = self.partner else { return };

        // If only the link is broken, the active card wins.
        let factor = if Self::was_last_leader(core) { 1 } else { 2 };
        let wait_ms = Self::fence_after_ms(core)
            .saturating_mul(factor)
            .saturating_add(self.extra_timeout_ms());
        let failover = &self.failover;
        let is_due = failover.silent_ms >= wait_ms && core.now.monotonic >= failover.retry_at;
        if !is_due || core.node.is_only_voter() || self.is_stopping {
            return;
        }

        if self.may_become_only_voter(core) && Self::is_healthy(core) && self.fence.can_run() {
            logging::warn!(
                partner = core.state.name_of(partner),
                "the partner is silent, fencing it"
            );
            self.run_fence(core, partner);
            self.failover.stage = FailoverStage::Fencing(core.now.monotonic);

            // A partner that has crashed has closed its connection.
            if peers.connected().contains(&partner) && self.failover.failure_count == 0 {
                let delay_s = self.back_off.record_stall(core.now.monotonic) / 1000;
                if delay_s > 0 {
                    logging::warn!(
                        delay_s,
                        "the partner stalls repeatedly, delaying its next vote"
                    );
                }
            }
        }
    }

    fn await_fence(&mut self, core: &mut Core, peers: &mut Peers, started_at: Timestamp) {
        match self.fence.take_outcome(core.now.monotonic) {
            None => {}
            Some(Ok(())) => {
                self.fence.record_success();
                self.failover.stage = FailoverStage::Fenced;
                self.become_only_voter(core, peers);
            }
            Some(Err(why)) => {
                logging::error!(
                    error = why.as_str(),
                    "the fence has failed, so this card takes no writes"
                );
                self.failover.pause(core.now.monotonic, started_at);
            }
        }
    }

    /// Makes this card the only voter, as soon as its log is durable.
    fn become_only_voter(&mut self, core: &mut Core, peers: &mut Peers) {
        // Entries that had arrived before the silence may have disarmed this card since.
        let Some(partner) =
            self.partner.filter(|_| self.may_become_only_voter(core) && Self::is_healthy(core))
        else {
            return self.failover.pause(core.now.monotonic, core.now.monotonic);
        };
        let Some(term) = core.node.term_to_force() else { return };

        let change = match Self::demotion_entry(core, partner, term) {
            Ok(change) => change,
            Err(why) => return core.halt(why),
        };

        // The partner may have acknowledged any entry of this log to a client.
        let keeps_log = core.rules.hold(Rule::AloneKeepsLog);
        let last = if keeps_log { core.node.last_index() } else { core.node.committed() };
        let index = core.node.force_change(term, last, &change);
        self.failover.stage = FailoverStage::Applying(index);

        // The reset has removed the virtual addresses of the partner.
        peers.record_vacated(term);
        peers.end_hooks_of(partner);
        logging::warn!(
            partner = core.state.name_of(partner),
            "the partner is fenced, going on alone"
        );
    }

    /// Returns the membership change that demotes the partner.
    fn demotion_entry(
        core: &mut Core,
        partner: Incarnation,
        term: Term,
    ) -> Result<MembershipChange, String> {
        let author = Author::Agent(AgentTask::Membership);
        let request = core.next_request_header(author, SmolStr::default(), core.now.wall);
        let body =
            Body::Membership { request, change: MemberChange::Fenced { incarnation: partner } };
        let entry = Entry { level: core.state.level, term, body };
        let encoded = entry.encode().map_err(|error| error.to_string())?;

        // If an earlier entry removes the partner, it must not come back as a learner.
        let removal = RoleChange::Removed(partner);
        let removes = |change: &MembershipChange| matches!(change, MembershipChange::Simple { role, .. } if *role == removal);
        let is_removed = core.node.unapplied_changes().iter().any(removes);

        let role = if is_removed { removal } else { RoleChange::Learner(partner) };
        Ok(MembershipChange::Simple { role, context: encoded })
    }

    /// Unmutes this card, if it has applied the entry that makes it the only voter.
    pub(in crate::agent) fn finish_failover(&mut self, core: &Core) {
        let FailoverStage::Applying(index) = self.failover.stage else { return };

        // A diverged card applies nothing, and must be able to report that.
        if core.applied < index && !core.is_diverged {
            return;
        }

        // The partner's record in the log has not changed since the fence began.
        let partner = self.partner.and_then(|partner| core.state.member(partner));
        let ended_boot = partner.map(|member| (member.incarnation, member.boot.counter));
        self.reports.fenced_boot = ended_boot.map(|(_, boot)| boot);
        self.failover = Failover { ended_boot, ..Failover::default() };
    }

    pub(super) fn fence_after_ms(core: &Core) -> u64 {
        core.parameters.seeds.fence_after_ms.unwrap_or_default()
    }
}
