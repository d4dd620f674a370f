//! A member whose disk is an older copy, which lacks entries that the member has acknowledged
//! (PROTOCOL M3, F39). It no longer votes or acknowledges log entries, because a majority may
//! depend on the lost entries.
//!
//! The member asks the leader to remove it. Its certificate proves which member it is. It also
//! sends the digest of a join token. The file `rejoin` keeps the token, and the next start of the
//! node uses it to join again. If the node cannot join then, it is quarantined again at the first
//! message from another member. It does not rely on the others to detect the old disk again,
//! because a new leader does not know what the member had acknowledged.
//!
//! A member that may have committed changes of its own is removed too, but joins only by a command.

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::effects::{Rejoin, ToPeer};
use crate::agent::member::MemberRole;
use crate::limits::{QUARANTINED_REPEAT_MS, REJOIN_PAUSE_MS};
use crate::logging;
use crate::replication::message::PeerMessage;
use quorate_model::base::advice::shell_operand;
use quorate_model::base::cluster::join_token::{JoinToken, secret_digest};
use quorate_model::base::ids::Digest;
use sha2::Digest as _;

impl MemberRole {
    /// Handles the removal of this quarantined member: the node stops, and joins again at its next
    /// start. If it was already quarantined when it started, it stops after a pause, because a
    /// supervisor gives up on a service that exits too often.
    pub(in crate::agent) fn stop_after_removal(&mut self, ctx: &AgentContext) {
        if ctx.parameters.keeps_data {
            return;
        }

        let pause_ms = if ctx.parameters.was_quarantined { REJOIN_PAUSE_MS } else { 0 };
        self.stop_at.get_or_insert(ctx.now.monotonic.plus_ms(pause_ms));
    }

    /// Periodically asks the connected members to remove this member. Stops the node after the
    /// removal.
    pub(in crate::agent) fn report_quarantine(&mut self, ctx: &mut AgentContext) {
        if ctx.phase != Phase::Quarantined {
            return;
        }
        if self.stop_at.is_some_and(|at| at <= ctx.now.monotonic) {
            let why = "this quarantined member was removed: start it again, and it joins by itself";
            return ctx.halt(why.to_owned());
        }
        if ctx.now.monotonic < self.next_quarantine_report {
            return;
        }
        self.next_quarantine_report = ctx.now.monotonic.plus_ms(QUARANTINED_REPEAT_MS);
        let token = secret_digest(&ctx.parameters.rejoin_secret);
        for to in ctx.peers.connected().clone() {
            ctx.effects.sends.push(ToPeer { to, message: PeerMessage::Quarantined { token } });
        }
    }
}

/// Stores the token with which this node joins again. If there is no member to join, stops the node
/// and returns false.
pub(in crate::agent) fn prepare_rejoin(ctx: &mut AgentContext, why: &str) -> bool {
    let others = ctx.state.members.iter().filter(|it| it.incarnation != ctx.parameters.incarnation);
    let mut members: Vec<String> = others.map(|member| member.address.to_string()).collect();
    let Some(cluster_identity) =
        ctx.state.cluster_identity.as_ref().filter(|_| !members.is_empty())
    else {
        ctx.halt(format!(
            "{why}. Remove this member with `quorate cluster remove` on another member, then \
             start it again with --join, --token and --discard-local-data"
        ));
        return false;
    };
    let name = &ctx.parameters.name;
    let voters = ctx.node.conf_state().voters;
    if ctx.parameters.keeps_data {
        members.clear();
        logging::error!(
            "quarantined: {why}. This node keeps its data, because the others may lack some of its \
             changes: see `quorate cluster status`"
        );
    } else if ctx.pair.partner_in_pair(ctx).is_some() {
        logging::error!(
            "quarantined: {why}. This card joins again by itself when its partner takes writes: \
             see `quorate cluster status` there"
        );
    } else if voters.len() == 2 && voters.contains(&ctx.parameters.incarnation) {
        logging::error!(
            "quarantined: {why}. The other member has no majority alone: see `man quorate-lost-majority`"
        );
    } else {
        logging::error!(
            "quarantined: {why}. When a majority of the other voters has agreed to remove this \
             node, it ends, and joins again by itself at its next start. If that does not \
             happen, run `quorate cluster remove {}` and `quorate cluster token` on another \
             member, then start this node with --join, --token and --discard-local-data",
            shell_operand(name)
        );
    }
    let authority = Digest(sha2::Sha256::digest(&cluster_identity.authority.certificate).into());
    let token = JoinToken { secret: ctx.parameters.rejoin_secret, authority };
    let previous = ctx.parameters.incarnation;
    ctx.effects.rejoin = Some(Rejoin { previous, token, members });
    true
}
