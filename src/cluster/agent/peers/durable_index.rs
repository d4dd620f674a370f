//! Announces the leader's durable index to the voters with clients, so that they commit by
//! themselves (PROTOCOL ST).

use crate::agent::core::Core;
use crate::agent::effects::ToPeer;
use crate::agent::peers::Peers;
use crate::replication::message::PeerMessage;
use crate::rules::Rule;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{Incarnation, LogIndex};

impl Peers {
    /// Tracks whether a member gives receipts. If so, it needs no `Stored`, which would only wake it.
    pub(in crate::agent) fn track_receipt_use(&mut self, from: Incarnation, message: &PeerMessage) {
        let Some(follower) = self.followers.get_mut(&from) else { return };
        follower.gives_receipts = match message {
            PeerMessage::Receipt(_) => true,
            PeerMessage::Applied { .. } => false,
            _ if message.is_request() => false,
            _ => return,
        };
    }

    /// Sends `Stored` after a flush.
    pub(super) fn announce_stored(&mut self, core: &mut Core) {
        let is_on = core.rules.hold(Rule::StoredIsSent);
        let Some(durable) = core.node.position_to_announce().filter(|_| is_on) else { return };
        if core.leading_term().is_none() {
            return;
        }

        // No member gives a receipt for the entries of a confirmed commit.
        let has_receipts = core.state.policy == Policy::Synchronous
            && core.state.confirmed.is_none()
            && core.head.state().is_none_or(|head| head.confirmed.is_none());

        for to in core.node.conf_state().voters {
            let Some(follower) = self.followers.get_mut(&to) else { continue };
            if to != core.parameters.incarnation && !(has_receipts && follower.gives_receipts) {
                follower.announced_index = durable.index;
                core.node.announce(durable);
                core.effects.sends.push(ToPeer { to, message: PeerMessage::Stored(durable) });
            }
        }
    }

    /// Returns whether a member can derive the current commit index without a commit message.
    pub(super) fn commits_by_itself(&self, core: &Core, member: Incarnation) -> bool {
        self.followers
            .get(&member)
            .is_some_and(|it| it.announced_index >= core.node.committed().max(LogIndex(1)))
    }

    /// Returns whether this leader may be missing an acknowledgement, which a commit message also requests.
    pub(super) fn may_miss_ack(&self, core: &Core, member: Incarnation) -> bool {
        let known = match core.rules.hold(Rule::CommitAsksForAck) {
            true => core.node.matched(member),
            false => self.followers.get(&member).map(|follower| follower.applied),
        };
        known < Some(core.node.last_index())
    }
}
