//! Read leases (PROTOCOL M2, F20).
//!
//! A member asks the leader for a read lease every `KEEPALIVE_MS`. The leader knows a time Q of its
//! own clock such that a majority has answered, in this term, something that the leader sent at or
//! after Q. So no other leader was elected before Q. After its election, each leader waits for
//! `LEASE_MS` before it assumes that a member without contact answers no reads.

use crate::agent::core::{Core, Phase};
use crate::agent::effects::{Lease, ToPeer};
use crate::agent::peers::{MemberCondition, Peers};
use crate::limits::{KEEPALIVE_MS, LEASE_MS};
use crate::replication::message::{FreeSpace, Keepalive, KeepaliveOk, PeerMessage};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::limits::TICK_MS;
use quorate_model::base::time::Timestamp;

/// The minimum interval between two keepalives that are triggered by messages of the leader.
const IDLE_HEARTBEAT_MIN_MS: u64 = KEEPALIVE_MS * 7 / 10;

/// A lease with this many milliseconds left can wait for the next heartbeat.
const LEASE_BEYOND_HEARTBEAT_MS: u64 = KEEPALIVE_MS * 3 / 2;

impl Peers {
    /// Asks the leader for a read lease, and reports the state of this member to it.
    pub(super) fn send_keepalive(&mut self, core: &mut Core, condition: MemberCondition) {
        let may_send = core.phase == Phase::Ready || core.node.lacks_space();
        if self.is_standalone
            || !may_send
            || core.is_diverged
            || core.now.monotonic < self.next_keepalive_at
        {
            return;
        }

        // An idle member waits a little longer, so that the heartbeat of the leader wakes it first.
        let pause_ms = if self.is_idle { KEEPALIVE_MS + TICK_MS } else { KEEPALIVE_MS };
        self.next_keepalive_at = core.now.monotonic.plus_ms(pause_ms);
        self.keepalive_sent_at = core.now.monotonic;
        if core.node.is_leader() {
            return;
        }

        let Some(to) = core.node.leader() else { return };
        // During a long write, this member cannot catch up. So it could not use a lease, but the
        // others would wait for it.
        let cannot_read = condition.has_long_write
            && self.catch_up_index.is_some_and(|index| core.applied < index);
        let term = core.node.term();
        let keepalive = Keepalive {
            sent: core.now.monotonic,
            applied: core.applied,
            confirmed: core.confirmed_commit_age(core.now),
            is_overloaded: condition.is_overloaded || condition.has_long_write,
            free_space: FreeSpace {
                is_lagging: core.node.lacks_space() || cannot_read,
                ..core.free_space
            },
            last_seen: self.leader_clock.filter(|(in_term, _)| *in_term == term),
        };
        core.effects.sends.push(ToPeer { to, message: PeerMessage::Keepalive(keepalive) });
    }

    /// Sends the keepalive of an idle member now, because a message of its leader has woken it.
    pub(super) fn align_keepalive(&mut self, core: &Core) {
        if core.now.monotonic.ms_since(self.keepalive_sent_at) >= IDLE_HEARTBEAT_MIN_MS {
            self.next_keepalive_at = core.now.monotonic;
        }
    }

    /// Records the state that a member reports. Returns whether this node may give it a lease.
    pub(in crate::agent) fn record_keepalive(
        &mut self,
        core: &mut Core,
        from: Incarnation,
        keepalive: &Keepalive,
    ) -> bool {
        if !core.node.is_leader() || core.state.member(from).is_none() {
            return false;
        }

        // A new leader needs to know of full disks even if it cannot commit its first entry.
        let follower = self.followers.entry(from).or_default();
        (follower.last_seen, follower.free_space) = (core.now.monotonic, keepalive.free_space);
        let term = core.node.term();
        if core.leading_term().is_none() {
            let disks_full: Vec<Incarnation> = self.disks_full(core).into_iter().collect();
            if !disks_full.is_empty() {
                let (sent, commit, at) =
                    (keepalive.sent, core.node.committed(), core.now.monotonic);
                let answer = KeepaliveOk { sent, term, commit, valid_for_ms: 0, at, disks_full };
                let message = PeerMessage::KeepaliveOk(answer);
                core.effects.sends.push(ToPeer { to: from, message });
            }
            return false;
        }

        let follower = self.followers.entry(from).or_default();
        follower.applied = follower.applied.max(keepalive.applied);
        follower.confirmed_age = keepalive.confirmed;
        follower.is_overloaded = keepalive.is_overloaded;
        if let Some((in_term, at)) = keepalive.last_seen
            && in_term == term
        {
            follower.answered_at = follower.answered_at.max(Some(at));
        }
        true
    }

    /// Gives a member a read lease. A lagging member gets none, so that commits need not wait for it.
    pub(in crate::agent) fn answer_keepalive(
        &mut self,
        core: &mut Core,
        from: Incarnation,
        keepalive: &Keepalive,
        is_behind: bool,
    ) {
        let now = core.now.monotonic;
        let gets_lease = !keepalive.free_space.is_lagging && !is_behind;
        let Some(follower) = self.followers.get_mut(&from) else { return };

        // Answer with the next heartbeat too, even after an immediate answer: its time proves the next lease.
        let joins_heartbeat = self.is_idle && gets_lease && keepalive.applied >= core.applied;
        follower.deferred_keepalive = joins_heartbeat.then_some((keepalive.sent, now));
        if !joins_heartbeat || follower.lease_end.ms_since(now) < LEASE_BEYOND_HEARTBEAT_MS {
            self.send_lease(core, from, (keepalive.sent, now), gets_lease);
        }
    }

    /// Answers the keepalives that have waited for this heartbeat.
    pub(super) fn answer_waiting_keepalives(&mut self, core: &mut Core) {
        let followers = self.followers.iter_mut();
        let waiting = followers
            .filter_map(|(member, follower)| Some((*member, follower.deferred_keepalive.take()?)));
        for (member, times) in Vec::from_iter(waiting) {
            if core.leading_term().is_some() && core.state.member(member).is_some() {
                self.send_lease(core, member, times, true);
            }
        }
    }

    /// Sends a lease. The member counts it from `sent`, which is before the keepalive arrived.
    fn send_lease(
        &mut self,
        core: &mut Core,
        from: Incarnation,
        (sent, arrived): (Timestamp, Timestamp),
        gets_lease: bool,
    ) {
        let proven = self.leadership_proven_at(core).filter(|_| gets_lease);
        let until = proven.map_or(Timestamp::default(), |proven| proven.plus_ms(LEASE_MS));
        let valid_for_ms =
            if core.rules.hold(Rule::LeaseIsProven) { until.ms_since(arrived) } else { LEASE_MS };
        if valid_for_ms > 0
            && let Some(follower) = self.followers.get_mut(&from)
        {
            // The member never counts more than `LEASE_MS` from `sent`.
            follower.leased_at = follower.leased_at.max(arrived);
            follower.lease_end = until;
        }

        let answer = KeepaliveOk {
            sent,
            term: core.node.term(),
            commit: core.node.committed(),
            valid_for_ms,
            at: core.now.monotonic,
            disks_full: self.disks_full(core).into_iter().collect(),
        };
        let message = self.with_gate_promise(core, answer);
        core.effects.sends.push(ToPeer { to: from, message });
    }

    /// Handles the answer of the leader to a keepalive.
    pub(in crate::agent) fn on_keepalive_ok(&mut self, core: &mut Core, ok: &KeepaliveOk) {
        // The clock of an earlier boot may have been far ahead of this one.
        let is_for_earlier_boot = ok.sent > core.now.monotonic;
        if ok.term != core.node.term() || core.node.is_leader() || is_for_earlier_boot {
            return;
        }

        self.disks_full.clone_from(&ok.disks_full);
        self.leader_clock = self
            .leader_clock
            .filter(|(in_term, _)| *in_term == ok.term)
            .max(Some((ok.term, ok.at)));
        if core.node.lacks_space() {
            if ok.commit > core.node.last_index() {
                core.view_is_stale |= self.missed_commit.replace(ok.commit).is_none();
            }
            return;
        }

        if ok.valid_for_ms == 0 {
            // The leader may not have answers from a majority yet. The next keepalive of a voter
            // helps, so send it early. Early keepalives of learners would only burden a leader that is late.
            if !core.state.role_of(core.parameters.incarnation).stays_learner {
                self.next_keepalive_at =
                    self.next_keepalive_at.min(core.now.monotonic.plus_ms(TICK_MS));
            }
            return;
        }

        // After the end of the last lease, changes may have been committed without waiting for this
        // member.
        let is_new = self.lease_term != ok.term || core.now.monotonic >= self.lease_end;
        if is_new && core.rules.hold(Rule::CatchUpFirst) {
            self.catch_up_index = Some(ok.commit);
        }

        self.lease_term = ok.term;
        self.receipts.on_lease(ok.term);
        let end = ok.sent.plus_ms(ok.valid_for_ms.min(LEASE_MS));
        self.lease_end = self.lease_end.max(end);
    }

    /// Returns the latest time before which no other leader can have been elected (Q in the
    /// module's comment). Returns `None` until a majority has answered in this term.
    pub(super) fn leadership_proven_at(&self, core: &Core) -> Option<Timestamp> {
        let conf = core.node.conf_state();
        let own = core.parameters.incarnation;
        let majority_time = |voters: &[Incarnation]| {
            let mut answered: Vec<Option<Timestamp>> = voters
                .iter()
                .map(|voter| {
                    if *voter == own {
                        return Some(Timestamp(u64::MAX));
                    }
                    self.followers.get(voter).and_then(|follower| follower.answered_at)
                })
                .collect();
            answered.sort_unstable_by(|a, b| b.cmp(a));
            answered.get(voters.len() / 2).copied().flatten()
        };
        let current = majority_time(&conf.voters)?;
        if conf.is_joint() {
            Some(current.min(majority_time(&conf.voters_outgoing)?))
        } else {
            Some(current)
        }
    }

    /// Returns the time until which readers may use the view of this node.
    pub(super) fn lease(&self, core: &Core, condition: MemberCondition) -> Lease {
        if core.phase != Phase::Ready || !condition.may_answer_reads {
            return Lease::Until(Timestamp::default());
        }

        if self.is_standalone {
            return Lease::Unlimited;
        }

        if core.leading_term().is_some() {
            let proven =
                self.leadership_proven_at(core).map(|proven| proven.min(core.now.monotonic));
            let end = proven.map_or(Timestamp::default(), |proven| proven.plus_ms(LEASE_MS));
            return Lease::Until(end.max(self.lease_end));
        }

        if let Some(behind) = self.lease_behind_receipt(core) {
            return behind;
        }

        match self.catch_up_index {
            Some(index) if core.applied < index => Lease::Until(Timestamp::default()),
            Some(_) | None => Lease::Until(self.lease_end),
        }
    }
}
