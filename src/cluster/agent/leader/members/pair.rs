//! The entries that the leader of a pair proposes by itself (PROTOCOL P1, P2, P4).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::members::learners::propose_voter_change;
use crate::agent::leader::proposals::propose;
use crate::limits::PAIRED_RETRY_MS;
use crate::logging;
use crate::raft::{MembershipChange, RoleChange};
use crate::replication::entry::{AgentTask, Author, Body, MemberChange};
use quorate_model::base::ids::{Boot, Incarnation, LogIndex};
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::RequestError;
use smol_str::SmolStr;

/// The last `Paired` entry that was proposed in this term. It arms both cards for fencing.
#[derive(Debug, Clone, Copy)]
pub(in crate::agent::leader) struct ProposedArming {
    boots: [(Incarnation, Boot); 2],
    index: LogIndex,
    at: Timestamp,
}

impl LeaderRole {
    /// Demotes the partner to a learner if it asks for that. Otherwise arms both cards for fencing.
    pub(in crate::agent::leader) fn poll_partner(&mut self, ctx: &mut AgentContext) {
        propose_partner_down(ctx);
        let Some(partner) = ctx.pair.partner() else { return };

        ctx.pair.arm_if_only_voter(&ctx.core);
        if ctx.node.is_only_voter() || ctx.node.has_pending_membership() {
            self.last_arming = None;
        } else if ctx.pair.must_demote_partner(ctx, &ctx.peers) {
            let role = RoleChange::Learner(partner);
            let change = |context| MembershipChange::Simple { role, context };
            propose_voter_change(ctx, change, MemberChange::Yielded { incarnation: partner });
        } else {
            self.arm_both(ctx, partner);
        }
    }

    /// Proposes `Paired`. Both cards are voters, so its commit proves that both have all earlier entries.
    fn arm_both(&mut self, ctx: &mut AgentContext, partner: Incarnation) {
        let Some(card) = ctx.pair.partner_state(ctx, &ctx.peers) else { return };
        let should_arm = ctx.parameters.seeds.is_pair() && !ctx.switchover.is_decided();
        if !should_arm || card.is_armed && ctx.pair.is_armed(ctx) {
            return;
        }

        let Some([first, second]) = ctx.head.state().map(|head| head.members.as_slice()) else {
            return;
        };
        let boots = [first, second].map(|member| (member.incarnation, member.boot));

        // A snapshot or a switch that was given up can leave a card unarmed after this entry.
        let now = ctx.now.monotonic;
        let is_in_flight = self.last_arming.is_some_and(|last| {
            let is_applied = ctx.peers.applied_by(partner) >= last.index;
            last.boots == boots && (!is_applied || now.ms_since(last.at) < PAIRED_RETRY_MS)
        });
        if is_in_flight {
            return;
        }

        let author = Author::Agent(AgentTask::Membership);
        let request = ctx.core.next_request_header(author, SmolStr::default(), ctx.core.now.wall);
        match propose(ctx, Body::Membership { request, change: MemberChange::Paired { boots } }) {
            Ok(index) => self.last_arming = Some(ProposedArming { boots, index, at: now }),
            Err(error) => logging::debug!(%error, "could not arm the pair yet"),
        }
    }
}

/// Releases the locks of a partner that has ended, and takes its participants out of validations.
pub(in crate::agent) fn propose_partner_down(ctx: &mut AgentContext) {
    ctx.pair.finish_failover(&ctx.core);
    let Some((incarnation, boot)) = ctx.pair.take_ended_boot() else { return };

    // This has no effect if the session lease has ended before.
    let body = Body::NodeDown { incarnation, boot, at: ctx.now.wall };
    if let Err(error) = propose(ctx, body) {
        logging::debug!(%error, "did not propose the loss of the partner");
    }
}

/// Checks that one more member would not be the third of a pair.
pub(in crate::agent::leader) fn check_pair_not_full(
    ctx: &AgentContext,
) -> Result<(), RequestError> {
    let members = ctx.head.state().map_or(0, |head| head.members.len());
    let is_pair =
        ctx.parameters.seeds.is_pair() || ctx.pair.partner_state(ctx, &ctx.peers).is_some();
    if is_pair && members >= 2 {
        return Err(errors::operation_failed(
            "a pair takes no third member: remove a card, or start both without the setting `pair`",
        ));
    }

    Ok(())
}
