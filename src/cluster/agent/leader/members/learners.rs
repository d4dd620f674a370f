//! Promotes learners to voters (PROTOCOL L8, L9).
//!
//! An even number of voters tolerates no more failures than one voter fewer, and two voters
//! tolerate none. So if the number is odd, the leader promotes two learners together by a joint
//! change, as soon as both have caught up. The first learner waits a moment for the second. If the
//! number is even, the leader promotes the first learner that has caught up, which makes the number
//! odd.
//!
//! The leader leaves a joint configuration as soon as it is applied. Until then, each commit also
//! needs a majority of the earlier voters, as it did before, and one of the new voters may fail.

use crate::agent::context::AgentContext;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::proposals::propose_membership;
use crate::limits::{SECOND_LEARNER_WAIT_MS, SUSPECT_SILENCE_MS};
use crate::logging;
use crate::raft::{ConfState, MembershipChange, RoleChange};
use crate::replication::entry::{AgentTask, Author, Body, MemberChange};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use smol_str::SmolStr;

/// The number of entries that a learner may be behind when it gets its vote. Under load, this many
/// entries can be on their way.
const CAUGHT_UP_ENTRIES: u64 = 64;
/// The bytes of these entries. A slow learner would hold up all commits while it reads long ones.
const CAUGHT_UP_BYTES: u64 = 1 << 20;

impl LeaderRole {
    /// Leaves a joint configuration, or gives their votes to learners that are up and have caught
    /// up (PROTOCOL L8). Removes learners that stay silent (G3).
    pub(in crate::agent::leader) fn update_voters(&mut self, ctx: &mut AgentContext) {
        if ctx.peers.is_standalone
            || ctx.head.state().is_none()
            || ctx.node.has_pending_membership()
        {
            return;
        }
        let conf = ctx.node.conf_state();
        if conf.is_joint() {
            let leave = |context| MembershipChange::LeaveJoint { context };
            return propose_voter_change(ctx, leave, MemberChange::LeftJoint);
        }
        let is_removable = |member: &Incarnation| {
            conf.learners.contains(member)
                || conf.contains(*member) && !ctx.rules.hold(Rule::VotersStay)
        };
        // The card of a pair is never removed, however long it is disconnected (P5).
        let seeds = &ctx.parameters.seeds;
        let timeout_ms = seeds.learner_timeout_ms.filter(|_| !seeds.is_pair());
        if let Some(silent) = timeout_ms
            .and_then(|ms| self.silent_members.silent_for(ctx.now.monotonic, ms).find(is_removable))
        {
            return remove_silent(ctx, silent);
        }
        let members = self.next_voters(ctx, &conf);
        let roles: Vec<RoleChange> = members.iter().copied().map(RoleChange::Voter).collect();
        let change = |context| match *roles {
            [role] => MembershipChange::Simple { role, context },
            _ => MembershipChange::EnterJoint { roles, context },
        };
        if !members.is_empty() {
            propose_voter_change(ctx, change, MemberChange::Promoted { members });
        }
    }

    /// Returns the learners that get their votes with the next change.
    fn next_voters(&mut self, ctx: &AgentContext, conf: &ConfState) -> Vec<Incarnation> {
        let stays = |learner| {
            ctx.state.role_of(learner).stays_learner && ctx.rules.hold(Rule::LearnersStay)
        };
        let waiting = conf.learners.iter().copied().filter(|learner| !stays(*learner));
        let mut ready: Vec<Incarnation> =
            waiting.clone().filter(|learner| is_ready_to_vote(ctx, *learner)).collect();
        let is_odd = conf.voters.len() % 2 == 1;
        let second_may_come = is_odd && ready.len() < 2 && waiting.count() > 1;
        ready.truncate(if is_odd && ready.len() > 1 { ready.len() / 2 * 2 } else { 1 });
        if !second_may_come {
            self.term_state.second_learner_since = None;
        }
        if !second_may_come || ready.is_empty() {
            return ready;
        }
        let since = *self.term_state.second_learner_since.get_or_insert(ctx.now.monotonic);
        let is_over = ctx.now.monotonic.ms_since(since) >= SECOND_LEARNER_WAIT_MS;
        if is_over { ready } else { Vec::new() }
    }
}

/// Returns whether the learner is up and connected, has sent a keepalive lately, has accepted
/// entries in this term, and has nearly the whole log. If a learner that is gone got a vote,
/// this could be the last change that the cluster can commit.
fn is_ready_to_vote(ctx: &AgentContext, learner: Incarnation) -> bool {
    let last_keepalive = ctx.peers.last_seen_at(learner);
    let member = ctx.head.state().and_then(|head| head.member(learner));
    let matched = ctx.node.matched(learner).map_or(0, |matched| matched.0);

    // In a pair, each commit needs this card from then on, and a card that stalls is fenced.
    let applied = ctx.peers.applied_by(learner).0;
    let is_busy = ctx.parameters.seeds.is_pair()
        && applied.saturating_add(CAUGHT_UP_ENTRIES) <= ctx.applied.0;

    member.is_some_and(|member| member.is_up)
        && !is_busy
        && ctx.peers.connected().contains(&learner)
        && !ctx.pair.must_delay_promotion(ctx, &ctx.peers)
        && matched > 0
        && matched.saturating_add(CAUGHT_UP_ENTRIES) > ctx.node.last_index().0
        && last_keepalive.is_some_and(|at| ctx.now.monotonic.ms_since(at) < SUSPECT_SILENCE_MS)
        && matched >= ctx.node.log_tail(CAUGHT_UP_BYTES).0
}

/// Proposes the removal of a silent member. A failure is not queued, because the member may reconnect.
pub(in crate::agent::leader) fn remove_silent(ctx: &mut AgentContext, incarnation: Incarnation) {
    let change =
        |context| MembershipChange::Simple { role: RoleChange::Removed(incarnation), context };
    propose_voter_change(ctx, change, MemberChange::Removed { incarnation });
}

pub(in crate::agent::leader) fn propose_voter_change(
    ctx: &mut AgentContext,
    change: impl FnOnce(Vec<u8>) -> MembershipChange,
    membership: MemberChange,
) {
    let request = ctx.core.next_request_header(
        Author::Agent(AgentTask::Membership),
        SmolStr::default(),
        ctx.core.now.wall,
    );
    if let Err(error) =
        propose_membership(ctx, change, Body::Membership { request, change: membership })
    {
        logging::debug!(%error, "could not propose a change of voters yet");
    }
}
