//! The leader's record of its followers: the entries that they have applied (PROTOCOL ACK), their
//! read leases, and which of them are lost.

use crate::agent::Agent;
use crate::agent::core::Core;
use crate::agent::peers::{FollowerState, Peers, lease_expiry};
use crate::agent::request::leader_request::PendingAck;
use crate::replication::state::{Member, State};
use crate::rules::Rule;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{Incarnation, LogIndex};
use quorate_model::base::time::{Now, Timestamp};
use std::collections::BTreeMap;

impl Agent {
    /// Returns when the commits that wait for members must be checked again: when the lease of a
    /// member ends, or when the waiting time of a commit is over.
    pub(in crate::agent) fn ack_due(&self, now: Now) -> Option<Timestamp> {
        self.ctx.leading_term()?;
        let last = self.leader.next_ack_deadline()?;
        let due =
            self.ctx.peers.followers.values().map(|follower| lease_expiry(follower.leased_at));
        due.filter(|due| *due > now.monotonic).min().map_or(Some(last), |due| Some(due.min(last)))
    }
}

impl Peers {
    /// Records that the readers on a member see everything up to `index`. Returns false if that
    /// does not concern this node.
    pub(in crate::agent) fn on_applied(
        &mut self,
        core: &Core,
        from: Incarnation,
        index: LogIndex,
    ) -> bool {
        if !core.node.is_leader() || core.state.member(from).is_none() {
            return false;
        }
        let follower = self.followers.entry(from).or_default();
        follower.applied = follower.applied.max(index);
        true
    }

    /// Returns whether no other node can answer reads: there is no other member, and none was
    /// removed recently.
    pub(in crate::agent) fn is_only_reader(&self, core: &Core) -> bool {
        self.is_standalone && members_to_await(core, self).next().is_none()
    }

    /// Returns the last entry that is applied on all members for which commits wait.
    pub(in crate::agent) fn applied_by_all(&self, core: &Core) -> LogIndex {
        let applied = members_to_await(core, self).map(|(_, follower)| follower.applied);
        applied.min().unwrap_or(LogIndex(u64::MAX))
    }

    /// Returns the members for which the ok of a commit still waits. This leader can be among them,
    /// because the others may commit an entry before its own disk has it. The origin never is, because
    /// it answers only when it has applied the commit.
    pub(in crate::agent) fn awaited_members(
        &self,
        core: &Core,
        ack: PendingAck,
    ) -> impl Iterator<Item = Incarnation> {
        let is_own_late = core.applied < ack.index && core.rules.hold(Rule::LeaderShowsToo);
        let own = is_own_late.then_some(core.parameters.incarnation);

        let others = members_to_await(core, self).map(|(member, _)| member);
        let late = others.filter(move |member| self.visible_index(core, *member) < ack.index);
        late.chain(own).filter(move |member| *member != ack.txid.incarnation)
    }

    /// Returns the last entry that every new read on a member sees. The policy decides if receipts count.
    pub(in crate::agent) fn visible_index(&self, core: &Core, member: Incarnation) -> LogIndex {
        let Some(follower) = self.followers.get(&member) else { return LogIndex(0) };
        match core.state.policy {
            Policy::Synchronous => follower.applied.max(follower.receipt_index),
            Policy::Majority | Policy::FullySynchronous => follower.applied,
        }
    }

    /// Initializes the followers when this node becomes leader. Every member may still hold a lease
    /// from the previous leader.
    pub(in crate::agent) fn init_followers(&mut self, core: &Core) {
        let own = core.parameters.incarnation;
        let leased = if core.rules.hold(Rule::OldLeasesCount) {
            core.now.monotonic
        } else {
            Timestamp::default()
        };
        let others = core.state.members.iter().filter(|member| member.incarnation != own);
        for member in others {
            // Keep what the member has reported since the election.
            let follower = self.followers.entry(member.incarnation).or_default();
            follower.last_seen = follower.last_seen.max(core.head.elected_at());
            follower.leased_at = leased;
        }
        for (member, at) in &self.removed_members {
            if core.now.monotonic < lease_expiry(*at) {
                self.followers.entry(*member).or_default().leased_at = leased;
            }
        }
        self.next_keepalive_at = core.now.monotonic;
    }

    /// Records that a member has started a boot. This counts like a keepalive.
    pub(in crate::agent) fn record_boot(&mut self, core: &Core, member: Incarnation) {
        if core.node.is_leader() && member != core.parameters.incarnation {
            self.followers.entry(member).or_default().last_seen = core.now.monotonic;
        }
    }

    /// Returns the age of the confirmed commit `generation` in milliseconds, as reported by the
    /// member that applied it first (PROTOCOL F30).
    pub(in crate::agent) fn age_of_confirmed(
        &self,
        core: &Core,
        now: Now,
        generation: LogIndex,
    ) -> u64 {
        let reported = self.followers.values().filter_map(|follower| follower.confirmed_age);
        let own = core.confirmed_commit_age(now);
        let any = !core.rules.hold(Rule::AgeOfGeneration);
        let ages = reported
            .chain(own)
            .filter(|(reported_generation, _)| *reported_generation == generation || any);
        ages.map(|(_, elapsed)| elapsed).max().unwrap_or(0)
    }

    /// Returns the members whose last keepalive is older than the session lease, with their boots
    /// (PROTOCOL F26).
    pub(in crate::agent) fn lost_members(&self, core: &Core) -> Vec<(Incarnation, u64)> {
        let lease_ms = core.parameters.session_lease_ms;
        let lost = |last_seen: Timestamp| core.now.monotonic.ms_since(last_seen) >= lease_ms;
        let own = core.parameters.incarnation;
        core.state
            .members
            .iter()
            .filter(|member| member.incarnation != own && member.is_up)
            .filter(|member| self.last_seen_at(member.incarnation).is_some_and(lost))
            .map(|member| (member.incarnation, member.boot.counter))
            .collect()
    }
}

/// Returns the other members for which commits wait under the policy: those that may answer
/// reads, or all.
fn members_to_await<'p>(
    core: &Core,
    peers: &'p Peers,
) -> impl Iterator<Item = (Incarnation, &'p FollowerState)> {
    let strict = core.state.policy == Policy::FullySynchronous;
    let counts = move |(member, follower): &(&Incarnation, &FollowerState)| {
        // A removed member may still hold a lease.
        strict && core.state.member(**member).is_some()
            || core.now.monotonic < lease_expiry(follower.leased_at)
    };
    peers.followers.iter().filter(counts).map(|(member, follower)| (*member, follower))
}

impl Peers {
    /// Returns the boot counters of the connected members.
    pub(in crate::agent) fn boots(&self) -> &BTreeMap<Incarnation, u64> {
        &self.boots
    }

    /// Returns the connected members whose current boots are in the log.
    pub(in crate::agent) fn started_members(
        &self,
        state: &State,
    ) -> impl Iterator<Item = Incarnation> {
        let has_started =
            |member: &&Member| self.boots.get(&member.incarnation) == Some(&member.boot.counter);
        state.members.iter().filter(has_started).map(|member| member.incarnation)
    }

    /// Returns whether all connected members have told this leader that they have applied an entry.
    pub(in crate::agent) fn have_applied(&self, index: LogIndex) -> bool {
        self.connected.iter().all(|it| self.applied_by(*it) >= index)
    }

    /// Returns whether the member has reported the age of the confirmed commit `generation` in this
    /// term.
    pub(in crate::agent) fn has_reported_age(
        &self,
        member: Incarnation,
        generation: LogIndex,
    ) -> bool {
        let reported = self.followers.get(&member).and_then(|follower| follower.confirmed_age);
        reported.is_some_and(|(reported_generation, _)| reported_generation == generation)
    }
}
