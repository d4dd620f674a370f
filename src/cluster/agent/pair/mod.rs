//! Two control cards, either of which can continue without the other (PROTOCOL P1 to P10).
//!
//! With two voters, each committed entry is on both disks. So a card may become the only voter, if
//! its partner has not done so and cannot. The partner agrees to that (`vote_yielding.rs`), or is
//! reset (`failover.rs`).

mod arming;
mod back_off;
mod failover;
mod fence;
mod fence_test;
mod lone_start;
mod reports;
mod slow_disk;
mod status;
mod vote_yielding;

pub(crate) use arming::KeptArming;

use crate::agent::core::Core;
use crate::agent::pair::arming::Arming;
use crate::agent::pair::back_off::VoteBackOff;
use crate::agent::pair::failover::Failover;
use crate::agent::pair::fence::Fence;
use crate::agent::pair::fence_test::FenceTest;
use crate::agent::pair::lone_start::LoneStart;
use crate::agent::pair::reports::PairReports;
use crate::agent::pair::slow_disk::DiskSpeed;
use crate::agent::peers::{MemberCondition, Peers};
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use quorate_model::state::cluster::pair::PairState;

/// The state of this member as a card of a pair. None of it is stored.
///
/// Invariant: while `may_become_only_voter` holds, the log has every committed entry, and the
/// partner is not the only voter in its own log.
#[derive(Debug, Default)]
pub(super) struct PairController {
    /// The other member, if there are exactly two. It is set without the setting `pair` too, so
    /// that the partner can still become a learner.
    partner: Option<Incarnation>,
    arming: Arming,
    /// True if a required application of this card is absent.
    is_application_missing: bool,
    /// True if the process is shutting down.
    is_stopping: bool,
    /// The last time at which the disk was full.
    disk_full_at: Option<Timestamp>,
    pub(super) disk_speed: DiskSpeed,
    back_off: VoteBackOff,
    reports: PairReports,
    fence: Fence,
    failover: Failover,
    lone_start: LoneStart,
    fence_test: Option<FenceTest>,
    /// The state that was last published to readers.
    published_state: Option<PairState>,
}

impl PairController {
    pub(super) fn partner(&self) -> Option<Incarnation> {
        self.partner
    }

    pub(super) fn prepare_to_stop(&mut self) {
        self.is_stopping = true;
    }

    /// Returns the other card, if this member has the setting `pair`.
    pub(super) fn partner_in_pair(&self, core: &Core) -> Option<Incarnation> {
        self.partner.filter(|_| core.parameters.seeds.is_pair())
    }

    /// Returns whether this member is a card whose partner is not connected.
    pub(super) fn is_partner_absent(&self, core: &Core, peers: &Peers) -> bool {
        self.partner_in_pair(core).is_some_and(|partner| !peers.reaches(core, partner))
    }

    /// Handles a change of the members or of their votes.
    pub(super) fn update_partner(&mut self, core: &Core) {
        let partner = other_member(core);
        if partner != self.partner {
            self.partner = partner;
            self.back_off = VoteBackOff::default();
            self.reports.forget_partner();
            self.disarm();
        }

        if !core.node.is_voter() && core.rules.hold(Rule::NoVoteDisarms) {
            self.disarm();
        }
    }

    /// Returns whether this card leads as the only voter. The voter set alone does not show that,
    /// because a card passes through earlier configurations while it replays its log.
    pub(super) fn leads_as_only_voter(core: &Core) -> bool {
        core.leading_term().is_some() && core.node.is_only_voter()
    }

    /// Returns whether this card could apply and store what it needs to continue alone.
    fn is_healthy(core: &Core) -> bool {
        // Without a leader, no entry arrives that would show that there is space again.
        let is_full = core.node.lacks_space() && core.free_space.is_full();
        !core.is_diverged && !is_full
    }

    /// Takes the steps that are due. Call it before taking Raft's `Ready`.
    pub(super) fn poll(&mut self, core: &mut Core, peers: &mut Peers, condition: MemberCondition) {
        if core.free_space.is_full() {
            self.disk_full_at = Some(core.now.monotonic);
        }
        self.is_application_missing = condition.is_application_missing;
        self.track_model_switch(core);
        self.poll_fence_test(core, peers);
        self.poll_failover(core, peers, condition);
    }
}

/// Returns the other member, if this node is one of exactly two.
fn other_member(core: &Core) -> Option<Incarnation> {
    let own = core.parameters.incarnation;
    match core.state.members.as_slice() {
        [first, second] if first.incarnation == own => Some(second.incarnation),
        [first, second] if second.incarnation == own => Some(first.incarnation),
        _ => None,
    }
}
