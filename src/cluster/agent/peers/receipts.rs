//! Receipts, with which a write takes one round trip instead of two (PROTOCOL ACK).
//!
//! A member without clients tells the leader at once which entries it has received, and promises to
//! answer no read before it has applied them. The leader then need not wait for `Applied`. A member
//! with clients gives no receipts, because their reads would have to wait for each commit.

use crate::agent::core::{Core, Phase};
use crate::agent::effects::{Lease, ToPeer};
use crate::agent::peers::{MemberCondition, Peers};
use crate::limits::{COMMIT_DEFERRED_MS, RECEIPT_PAUSE_MS};
use crate::raft::LogPosition;
use crate::replication::apply::Position;
use crate::replication::message::{Lane, PeerMessage};
use crate::rules::Rule;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{Incarnation, Term};
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;

/// The state of the receipts that this member sends or receives.
#[derive(Debug, Default)]
pub(super) struct Receipts {
    /// The last receipt of this member, until a later leader has given it a lease.
    last_sent: Option<LogPosition>,
    /// The time until which this member expects further reads without a session.
    read_until: Timestamp,
    /// For each member: a message with a new commit index, and the time at which it is due.
    deferred_commits: BTreeMap<Incarnation, (Timestamp, PeerMessage)>,
}

impl Receipts {
    /// Drops the last receipt if this lease comes from a later leader. Such a lease becomes valid
    /// only when everything is applied that the earlier leader can have answered with ok.
    pub(super) fn on_lease(&mut self, term: Term) {
        self.last_sent.take_if(|given| given.term < term);
    }

    /// Drops a deferred message, because newer entries bring the commit index to the member.
    pub(super) fn drop_deferred(&mut self, member: Incarnation) {
        self.deferred_commits.remove(&member);
    }
}

impl Peers {
    /// Records a read through RESTCONF, gNMI or the application socket. These open no session.
    pub(in crate::agent) fn record_sessionless_read(&mut self, core: &Core) {
        self.receipts.read_until = core.now.monotonic.plus_ms(RECEIPT_PAUSE_MS);
    }

    /// Sends a receipt for the new entries that have a preview, if this member may. The lease must be
    /// published first.
    pub(super) fn send_receipt(&mut self, core: &mut Core, condition: MemberCondition) {
        let Some(Position { index, term }) = core.previews.last() else { return };
        let is_new = index > self.reported_applied && term == core.node.term();
        let Some(to) =
            core.node.leader().filter(|_| is_new && self.gives_receipts(core, condition))
        else {
            return;
        };

        let last = LogPosition { index, term };
        self.receipts.last_sent = Some(last);
        self.reported_applied = index;
        core.effects.sends.push(ToPeer { to, message: PeerMessage::Receipt(last) });
    }

    /// Returns whether this member gives receipts now.
    pub(in crate::agent) fn gives_receipts(&self, core: &Core, condition: MemberCondition) -> bool {
        let has_no_clients = core.origin.users.is_empty()
            && core.origin.oldest_pending.is_none()
            && core.now.monotonic >= self.receipts.read_until;
        let is_synchronous = core.state.policy == Policy::Synchronous;
        let has_lease = core.phase == Phase::Ready
            && condition.may_answer_reads
            && core.now.monotonic < self.lease_end;
        let applies_soon =
            !condition.has_long_write && !condition.is_slow && !core.switchover.is_in_progress();
        !core.node.is_leader() && has_no_clients && is_synchronous && has_lease && applies_soon
    }

    /// Returns what readers get in place of the lease, while a receipt covers entries that are not
    /// applied here.
    pub(super) fn lease_behind_receipt(&self, core: &Core) -> Option<Lease> {
        let received = self.receipts.last_sent?.index;
        let is_behind = core.applied < received
            && core.now.monotonic < self.lease_end
            && core.rules.hold(Rule::ReceiptHoldsReads);
        is_behind.then_some(Lease::Behind { applied: core.applied, received })
    }

    /// Records the receipt of a member. Returns false if it does not concern this node.
    pub(in crate::agent) fn on_receipt(
        &mut self,
        core: &Core,
        from: Incarnation,
        last: LogPosition,
    ) -> bool {
        let is_for_this_leader = core.node.is_leader() && last.term == core.node.term();
        if !is_for_this_leader || core.state.member(from).is_none() {
            return false;
        }

        let follower = self.followers.entry(from).or_default();
        follower.receipt_index = follower.receipt_index.max(last.index);
        true
    }

    /// Returns whether the member gives receipts, so that no ok waits until it learns of a commit.
    pub(super) fn has_receipt_of(&self, member: Incarnation) -> bool {
        self.followers
            .get(&member)
            .is_some_and(|follower| follower.receipt_index > follower.applied)
    }

    /// Defers a message with a new commit index briefly. The next entries often make it
    /// unnecessary, which saves a wake-up.
    pub(super) fn defer_commit(&mut self, core: &Core, to: Incarnation, message: PeerMessage) {
        let deferred = &mut self.receipts.deferred_commits;
        let earlier = deferred.get(&to).map(|(due, _)| *due);
        let due = earlier.unwrap_or(core.now.monotonic.plus_ms(COMMIT_DEFERRED_MS));
        deferred.insert(to, (due, message));
    }

    /// Sends the deferred messages that are due, or that another message would overtake. A
    /// validation request, for example, can depend on the commit.
    pub(super) fn send_deferred_commits(&mut self, core: &mut Core) {
        self.receipts.deferred_commits.retain(|to, (due, message)| {
            let overtakes = |other: &ToPeer| other.to == *to && other.message.lane() == Lane::Bulk;
            let is_due = *due <= core.now.monotonic || core.effects.sends.iter().any(overtakes);
            if is_due {
                core.effects.early_sends.push(ToPeer { to: *to, message: message.clone() });
            }
            !is_due
        });
    }

    /// Makes all deferred messages due.
    #[cfg(test)]
    pub(in crate::agent) fn flush_deferred_commits(&mut self, core: &mut Core) {
        self.receipts.deferred_commits.values_mut().for_each(|(due, _)| *due = Timestamp(0));
        self.send_deferred_commits(core);
    }

    /// Returns when the next deferred message is due.
    pub(in crate::agent) fn deferred_commit_due(&self) -> Option<Timestamp> {
        self.receipts.deferred_commits.values().map(|(due, _)| *due).min()
    }
}
