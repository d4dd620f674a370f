//! Gives learners their votes (PROTOCOL L8, L9).
//!
//! An even number of voters tolerates no more failures than one voter fewer, and two voters
//! tolerate none. So if the number is odd, the leader promotes two learners together by a joint
//! change, as soon as both have caught up. The first learner waits a moment for the second. If the
//! number is even, the leader promotes the first learner that has caught up, which makes the number
//! odd.
//!
//! The leader leaves a joint configuration as soon as it is applied. Until then, each commit also
//! needs a majority of the earlier voters, as it did before, and one of the new voters may fail.

use crate::agent::Agent;
use crate::base::ids::Incarnation;
use crate::base::limits::{SECOND_LEARNER_WAIT_MS, VOTE_SILENCE_MS};
use crate::base::rules::Rule;
use crate::base::time::Now;
use crate::raft::{ConfState, MembershipChange, RoleChange};
use crate::replication::entry::{Author, Body, Seat, Task};
use smol_str::SmolStr;

/// The number of entries that a learner may be behind when it gets its vote. Under load, this many
/// entries can be on their way.
const CAUGHT_UP_ENTRIES: u64 = 64;

/// The part of the leader.
impl Agent {
    /// Leaves a joint configuration, or gives their votes to learners that are up and have caught
    /// up (PROTOCOL L8). Removes learners that stay silent (G3).
    pub(super) fn look_after_votes(&mut self, now: Now) {
        if self.peers.alone || self.head.state().is_none() || self.node.has_pending_membership() {
            return;
        }
        let conf = self.node.conf_state();
        if conf.is_joint() {
            let leave = |context| MembershipChange::LeaveJoint { context };
            return self.propose_votes(now, leave, Seat::Settled);
        }
        let may_go = |it: &Incarnation| {
            conf.learners.contains(it) || conf.contains(*it) && !self.rules.hold(Rule::VotersStay)
        };
        let timeout_ms = self.parameters.seeds.learner_timeout_ms;
        if let Some(silent) =
            timeout_ms.and_then(|ms| self.leader.silence.lasting(now.monotonic, ms).find(may_go))
        {
            return self.remove_silent(now, silent);
        }
        let members = self.next_voters(now, &conf);
        let roles: Vec<RoleChange> = members.iter().copied().map(RoleChange::Voter).collect();
        let change = |context| match *roles {
            [role] => MembershipChange::Simple { role, context },
            _ => MembershipChange::EnterJoint { roles, context },
        };
        if !members.is_empty() {
            self.propose_votes(now, change, Seat::Promoted { members });
        }
    }

    /// Returns the learners that get their votes with the next change.
    fn next_voters(&mut self, now: Now, conf: &ConfState) -> Vec<Incarnation> {
        let stays = |learner| {
            self.state.role_of(learner).stays_learner && self.rules.hold(Rule::LearnersStay)
        };
        let waiting = conf.learners.iter().copied().filter(|learner| !stays(*learner));
        let mut ready: Vec<Incarnation> =
            waiting.clone().filter(|it| self.may_vote(now, *it)).collect();
        let is_odd = conf.voters.len() % 2 == 1;
        let second_may_come = is_odd && ready.len() < 2 && waiting.count() > 1;
        ready.truncate(if is_odd && ready.len() > 1 { ready.len() / 2 * 2 } else { 1 });
        if !second_may_come {
            self.leader.decisions.waits_for_second = None;
        }
        if !second_may_come || ready.is_empty() {
            return ready;
        }
        let since = *self.leader.decisions.waits_for_second.get_or_insert(now.monotonic);
        let is_over = now.monotonic.ms_since(since) >= SECOND_LEARNER_WAIT_MS;
        if is_over { ready } else { Vec::new() }
    }

    /// Returns whether the learner is up and connected, has sent a keepalive lately, has accepted
    /// entries in this term, and has nearly the whole log. If a learner that is gone got a vote,
    /// this could be the last change that the cluster can commit.
    fn may_vote(&self, now: Now, learner: Incarnation) -> bool {
        let last_keepalive = self.peers.heard_at(learner);
        let member = self.head.state().and_then(|head| head.member(learner));
        let matched = self.node.matched(learner).map_or(0, |matched| matched.0);
        member.is_some_and(|member| member.up)
            && self.peers.connected().contains(&learner)
            && matched > 0
            && matched.saturating_add(CAUGHT_UP_ENTRIES) > self.node.last_index().0
            && last_keepalive.is_some_and(|at| now.monotonic.ms_since(at) < VOTE_SILENCE_MS)
    }

    /// Proposes the removal at once or not at all, because the member may come back.
    pub(super) fn remove_silent(&mut self, now: Now, incarnation: Incarnation) {
        let change =
            |context| MembershipChange::Simple { role: RoleChange::Removed(incarnation), context };
        self.propose_votes(now, change, Seat::Removed { incarnation });
    }

    fn propose_votes(
        &mut self,
        now: Now,
        change: impl FnOnce(Vec<u8>) -> MembershipChange,
        seat: Seat,
    ) {
        let request =
            self.request_head(Author::Agent(Task::Membership), SmolStr::default(), now.wall);
        if let Err(error) = self.propose_membership(change, Body::Seat { request, change: seat }) {
            tracing::debug!(%error, "could not propose a change of voters yet");
        }
    }
}

/// The part of every member.
impl Agent {
    /// Applies a committed change of the Raft configuration. The records of the members change in
    /// the same step (PROTOCOL A6).
    pub(in crate::agent) fn apply_role_changes(&mut self, change: &MembershipChange) {
        match self.node.apply_membership(change) {
            Ok(conf) => {
                let (voters, learners) = (conf.voters.len(), conf.learners.len());
                tracing::info!(voters, learners, joint = conf.is_joint(), "membership changed");
            }
            Err(error) => tracing::error!(%error, "could not apply a change of members"),
        }
    }
}
