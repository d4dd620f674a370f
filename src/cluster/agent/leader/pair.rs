//! The entries that the leader of a pair proposes by itself (PROTOCOL P1, P2, P4).

use crate::agent::fault;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::learners::propose_votes;
use crate::agent::leader::proposals::propose;
use crate::agent::surroundings::Surroundings;
use crate::limits::PAIR_AGAIN_MS;
use crate::logging;
use crate::raft::{MembershipChange, RoleChange};
use crate::replication::entry::{Author, Body, Seat, Task};
use quorate_model::base::ids::{Boot, Incarnation, LogIndex};
use quorate_model::base::time::Timestamp;
use quorate_model::management::error::RequestError;
use smol_str::SmolStr;

/// The last `Paired` of this term.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProposedPairing {
    boots: [(Incarnation, Boot); 2],
    index: LogIndex,
    at: Timestamp,
}

impl LeaderRole {
    /// Takes the vote of a partner that gives it up, or arms both cards.
    pub(super) fn look_after_partner(&mut self, around: &mut Surroundings) {
        release_partner(around);
        let Some(partner) = around.pair.partner() else { return };

        around.pair.arm_if_alone(&around.context);
        if around.node.is_only_voter() || around.node.has_pending_membership() {
            self.pairing = None;
        } else if around.pair.partner_yields(around, &around.peers) {
            let role = RoleChange::Learner(partner);
            let change = |context| MembershipChange::Simple { role, context };
            propose_votes(around, change, Seat::Yielded { incarnation: partner });
        } else {
            self.arm_both(around, partner);
        }
    }

    /// Proposes `Paired`. Both vote, so the entry follows all that one card has committed alone.
    fn arm_both(&mut self, around: &mut Surroundings, partner: Incarnation) {
        let Some(card) = around.pair.partner_card(around, &around.peers) else { return };
        let is_wanted = around.parameters.seeds.is_pair() && !around.switchover.is_decided();
        if !is_wanted || card.is_armed && around.pair.is_armed(around) {
            return;
        }

        let Some([first, second]) = around.head.state().map(|head| head.members.as_slice()) else {
            return;
        };
        let boots = [first, second].map(|member| (member.incarnation, member.boot));

        // A snapshot or a switch that was given up can leave a card unarmed after this entry.
        let now = around.now.monotonic;
        let is_on_way = self.pairing.is_some_and(|last| {
            let is_applied = around.peers.applied_by(partner) >= last.index;
            last.boots == boots && (!is_applied || now.ms_since(last.at) < PAIR_AGAIN_MS)
        });
        if is_on_way {
            return;
        }

        let author = Author::Agent(Task::Membership);
        let request =
            around.context.request_head(author, SmolStr::default(), around.context.now.wall);
        match propose(around, Body::Seat { request, change: Seat::Paired { boots } }) {
            Ok(index) => self.pairing = Some(ProposedPairing { boots, index, at: now }),
            Err(error) => logging::debug!(%error, "could not arm the pair yet"),
        }
    }
}

/// Releases the locks of a partner that has ended, and takes its participants out of votes.
pub(in crate::agent) fn release_partner(around: &mut Surroundings) {
    around.pair.finish_failover(&around.context);
    let Some((incarnation, boot)) = around.pair.take_ended_boot() else { return };

    // This has no effect if the session lease has ended before.
    let body = Body::NodeDown { incarnation, boot, at: around.now.wall };
    if let Err(error) = propose(around, body) {
        logging::debug!(%error, "did not propose the loss of the partner");
    }
}

/// Checks that one more member would not be the third of a pair.
pub(super) fn check_free_slot(around: &Surroundings) -> Result<(), RequestError> {
    let members = around.head.state().map_or(0, |head| head.members.len());
    let is_pair = around.parameters.seeds.is_pair()
        || around.pair.partner_card(around, &around.peers).is_some();
    if is_pair && members >= 2 {
        return Err(fault::operation_failed(
            "a pair takes no third member: remove a card, or start both without the setting `pair`",
        ));
    }

    Ok(())
}
