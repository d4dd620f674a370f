//! Read leases (PROTOCOL M2, F20).
//!
//! A member asks the leader for a read lease every `KEEPALIVE_MS`. The leader knows a time Q of its
//! own clock such that a majority has answered, in this term, something that the leader sent at or
//! after Q. So no other leader was elected before Q. After its election, each leader waits for
//! `LEASE_MS` before it assumes that a member without contact answers no reads.

use crate::agent::effects::{Lease, ToPeer};
use crate::agent::peers::MemberCondition;
use crate::agent::surroundings::{Phase, Surroundings};
use crate::limits::{KEEPALIVE_MS, LEASE_MS};
use crate::replication::message::{Keepalive, KeepaliveOk, PeerMessage, Room};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::limits::TICK_MS;
use quorate_model::base::time::Timestamp;

/// The least time between two keepalives that messages of the leader cause.
const BEAT_MIN_MS: u64 = KEEPALIVE_MS * 7 / 10;

/// A lease with this many milliseconds left can wait for the next beat.
const LEASE_BEYOND_BEAT_MS: u64 = KEEPALIVE_MS * 3 / 2;

impl Surroundings {
    /// Asks the leader for a read lease, and reports the state of this member to it.
    pub(super) fn keep_alive(&mut self, own: MemberCondition) {
        let speaks = self.phase == Phase::Ready || self.node.lacks_room();
        if self.peers.alone
            || !speaks
            || self.is_diverged
            || self.now.monotonic < self.peers.keepalive_at
        {
            return;
        }

        // An idle member waits a little longer, so that the beat of the leader wakes it first.
        let pause_ms = if self.peers.is_calm { KEEPALIVE_MS + TICK_MS } else { KEEPALIVE_MS };
        self.peers.keepalive_at = self.now.monotonic.plus_ms(pause_ms);
        self.peers.keepalive_sent = self.now.monotonic;
        if self.node.is_leader() {
            return;
        }

        let Some(to) = self.node.leader() else { return };
        // During a long write, this member cannot catch up. So it could not use a lease, but the
        // others would wait for it.
        let cannot_read =
            own.writes_long && self.peers.catch_up.is_some_and(|index| self.applied < index);
        let term = self.node.term();
        let keepalive = Keepalive {
            sent: self.now.monotonic,
            applied: self.applied,
            confirmed: self.confirmed_age(self.now),
            overloaded: own.is_overloaded || own.writes_long,
            room: Room { is_short: self.node.lacks_room() || cannot_read, ..self.room },
            heard: self.peers.heard.filter(|(of, _)| *of == term),
        };
        self.effects.sends.push(ToPeer { to, message: PeerMessage::Keepalive(keepalive) });
    }

    /// Sends the keepalive of an idle member now, because a message of its leader has woken it.
    pub(super) fn join_beat(&mut self) {
        if self.now.monotonic.ms_since(self.peers.keepalive_sent) >= BEAT_MIN_MS {
            self.peers.keepalive_at = self.now.monotonic;
        }
    }

    /// Records the state that a member reports. Returns whether this node may give it a lease.
    pub(in crate::agent) fn note_keepalive(
        &mut self,
        from: Incarnation,
        keepalive: &Keepalive,
    ) -> bool {
        if !self.node.is_leader() || self.state.member(from).is_none() {
            return false;
        }

        // A new leader needs to know of full disks even if it cannot commit its first entry.
        let contact = self.peers.contacts.entry(from).or_default();
        (contact.heard, contact.room) = (self.now.monotonic, keepalive.room);
        let term = self.node.term();
        if self.leading_term().is_none() {
            let disks_full: Vec<Incarnation> = self.disks_full().into_iter().collect();
            if !disks_full.is_empty() {
                let (sent, commit, at) =
                    (keepalive.sent, self.node.committed(), self.now.monotonic);
                let answer = KeepaliveOk { sent, term, commit, valid_for_ms: 0, at, disks_full };
                let message = PeerMessage::KeepaliveOk(answer);
                self.effects.sends.push(ToPeer { to: from, message });
            }
            return false;
        }

        let contact = self.peers.contacts.entry(from).or_default();
        contact.applied = contact.applied.max(keepalive.applied);
        contact.confirmed = keepalive.confirmed;
        contact.overloaded = keepalive.overloaded;
        if let Some((of, at)) = keepalive.heard
            && of == term
        {
            contact.answered = contact.answered.max(Some(at));
        }
        true
    }

    /// Gives a member a read lease. One that is behind gets none, so that commits need not wait for it.
    pub(in crate::agent) fn answer_keepalive(
        &mut self,
        from: Incarnation,
        keepalive: &Keepalive,
        is_behind: bool,
    ) {
        let now = self.now.monotonic;
        let gets_lease = !keepalive.room.is_short && !is_behind;
        let Some(contact) = self.peers.contacts.get_mut(&from) else { return };

        // Even after an immediate answer, the next beat has one: its time proves the next lease.
        let joins_beat = self.peers.is_calm && gets_lease && keepalive.applied >= self.applied;
        contact.waiting = joins_beat.then_some((keepalive.sent, now));
        if !joins_beat || contact.lease_end.ms_since(now) < LEASE_BEYOND_BEAT_MS {
            self.send_lease(from, (keepalive.sent, now), gets_lease);
        }
    }

    /// Answers the keepalives that have waited for this beat.
    pub(super) fn answer_waiting_keepalives(&mut self) {
        let contacts = self.peers.contacts.iter_mut();
        let waiting = contacts.filter_map(|(member, one)| Some((*member, one.waiting.take()?)));
        for (member, times) in Vec::from_iter(waiting) {
            if self.leading_term().is_some() && self.state.member(member).is_some() {
                self.send_lease(member, times, true);
            }
        }
    }

    /// The member counts the lease from `sent`, which was before the keepalive has arrived.
    fn send_lease(
        &mut self,
        from: Incarnation,
        (sent, arrived): (Timestamp, Timestamp),
        gets_lease: bool,
    ) {
        let proven = self.proven().filter(|_| gets_lease);
        let until = proven.map_or(Timestamp::default(), |proven| proven.plus_ms(LEASE_MS));
        let valid_for_ms =
            if self.rules.hold(Rule::LeaseIsProven) { until.ms_since(arrived) } else { LEASE_MS };
        if valid_for_ms > 0
            && let Some(contact) = self.peers.contacts.get_mut(&from)
        {
            // The member never counts more than `LEASE_MS` from `sent`.
            contact.leased = contact.leased.max(arrived);
            contact.lease_end = until;
        }

        let answer = KeepaliveOk {
            sent,
            term: self.node.term(),
            commit: self.node.committed(),
            valid_for_ms,
            at: self.now.monotonic,
            disks_full: self.disks_full().into_iter().collect(),
        };
        let message = self.with_gate_promise(answer);
        self.effects.sends.push(ToPeer { to: from, message });
    }

    /// Handles the answer of the leader to a keepalive.
    pub(in crate::agent) fn heard_keepalive_ok(&mut self, ok: &KeepaliveOk) {
        // The clock of an earlier boot may have been far ahead of this one.
        let is_for_earlier_boot = ok.sent > self.now.monotonic;
        if ok.term != self.node.term() || self.node.is_leader() || is_for_earlier_boot {
            return;
        }

        self.peers.disks_full.clone_from(&ok.disks_full);
        self.peers.heard =
            self.peers.heard.filter(|(of, _)| *of == ok.term).max(Some((ok.term, ok.at)));
        if self.node.lacks_room() {
            if ok.commit > self.node.last_index() {
                self.view_is_stale |= self.peers.missed.replace(ok.commit).is_none();
            }
            return;
        }

        if ok.valid_for_ms == 0 {
            // The leader may not have answers from a majority yet. The next keepalive of a voter
            // helps, so send it early. Those of learners would only burden a leader that is late.
            if !self.state.role_of(self.parameters.incarnation).stays_learner {
                self.peers.keepalive_at =
                    self.peers.keepalive_at.min(self.now.monotonic.plus_ms(TICK_MS));
            }
            return;
        }

        // After the end of the last lease, changes may have been committed without waiting for this
        // member.
        let is_new = self.peers.leased_in != ok.term || self.now.monotonic >= self.peers.lease_end;
        if is_new && self.rules.hold(Rule::CatchUpFirst) {
            self.peers.catch_up = Some(ok.commit);
        }

        self.peers.leased_in = ok.term;
        self.peers.receipts.leased_in(ok.term);
        let end = ok.sent.plus_ms(ok.valid_for_ms.min(LEASE_MS));
        self.peers.lease_end = self.peers.lease_end.max(end);
    }

    /// Returns Q, the latest time for which it is certain that no other leader was elected before
    /// it. Returns `None` until a majority has answered in this term.
    pub(super) fn proven(&self) -> Option<Timestamp> {
        let conf = self.node.conf_state();
        let own = self.parameters.incarnation;
        let of = |voters: &[Incarnation]| {
            let mut answered: Vec<Option<Timestamp>> = voters
                .iter()
                .map(|voter| {
                    if *voter == own {
                        return Some(Timestamp(u64::MAX));
                    }
                    self.peers.contacts.get(voter).and_then(|contact| contact.answered)
                })
                .collect();
            answered.sort_unstable_by(|a, b| b.cmp(a));
            answered.get(voters.len() / 2).copied().flatten()
        };
        let current = of(&conf.voters)?;
        if conf.is_joint() { Some(current.min(of(&conf.voters_outgoing)?)) } else { Some(current) }
    }

    /// Returns the time until which readers may use the view of this node.
    pub(super) fn lease(&self, own: MemberCondition) -> Lease {
        if self.phase != Phase::Ready || !own.may_answer_reads {
            return Lease::Until(Timestamp::default());
        }

        if self.peers.alone {
            return Lease::Unlimited;
        }

        if self.leading_term().is_some() {
            let proven = self.proven().map(|proven| proven.min(self.now.monotonic));
            let end = proven.map_or(Timestamp::default(), |proven| proven.plus_ms(LEASE_MS));
            return Lease::Until(end.max(self.peers.lease_end));
        }

        if let Some(behind) = self.lease_behind_receipt() {
            return behind;
        }

        match self.peers.catch_up {
            Some(index) if self.applied < index => Lease::Until(Timestamp::default()),
            Some(_) | None => Lease::Until(self.peers.lease_end),
        }
    }
}
