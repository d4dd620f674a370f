//! Decides which card is demoted from voter to learner (PROTOCOL P1).

use crate::agent::core::Core;
use crate::agent::pair::PairController;
use crate::agent::peers::Peers;
use crate::limits::DISK_SHORTAGE_MS;
use crate::replication::message::pair::DemotionReason;
use quorate_model::base::ids::Incarnation;

impl PairController {
    /// Returns why this card wants to become a learner.
    pub(in crate::agent) fn demotion_reason(
        &self,
        core: &Core,
        peers: &Peers,
    ) -> Option<DemotionReason> {
        self.partner_in_pair(core)?;

        // A disk that is nearly full must not move the vote with each change.
        let is_full =
            self.disk_full_at.is_some_and(|at| core.now.monotonic.ms_since(at) < DISK_SHORTAGE_MS);
        if self.is_stopping {
            Some(DemotionReason::Stop)
        } else if is_full || self.disk_speed.is_slow() {
            Some(DemotionReason::Disk)
        } else {
            self.partner_state(core, peers)?.is_testing_fence.then_some(DemotionReason::FenceTest)
        }
    }

    /// Returns whether this leader must demote its partner to a learner, or keep it one.
    pub(in crate::agent) fn must_demote_partner(&self, core: &Core, peers: &Peers) -> bool {
        let reason = self.partner_state(core, peers).and_then(|card| card.demotion_reason);

        // If both stop, the leader keeps its vote, and can start without its partner.
        reason == Some(DemotionReason::Stop) || reason > self.demotion_reason(core, peers)
    }

    /// Returns whether the promotion of a learner must wait, although it has caught up.
    pub(in crate::agent) fn must_delay_promotion(&self, core: &Core, peers: &Peers) -> bool {
        // Before its first flush, a card does not know whether its disk is slow.
        let is_unproven = self.partner_state(core, peers).is_some_and(|card| !card.is_healthy);

        // A card that must become a learner itself has no better successor.
        let backs_off = self.back_off.is_active(core.now.monotonic)
            && self.demotion_reason(core, peers).is_none();
        is_unproven
            || backs_off
            || self.must_demote_partner(core, peers)
            || self.fence_test.is_some()
    }

    /// Returns the partner, if this leader must hand over to it in order to become a learner. This
    /// holds even for a partner that is slow, or whose health check fails.
    pub(in crate::agent) fn successor(&self, core: &Core, peers: &Peers) -> Option<Incarnation> {
        let partner = self.partner_in_pair(core).filter(|partner| peers.reaches(core, *partner))?;
        let reason = self.partner_state(core, peers).and_then(|card| card.demotion_reason);
        let can_lead = !peers.has_diverged(partner) && !core.state.role_of(partner).stays_learner;
        (self.demotion_reason(core, peers) > reason && can_lead && !self.is_split())
            .then_some(partner)
    }

    /// Returns whether the successor is about to get its vote, or does not know of it yet. It would
    /// ignore a transfer of leadership.
    pub(in crate::agent) fn awaits_successor(&self, core: &Core, peers: &Peers) -> bool {
        self.successor(core, peers).is_some()
            && (core.node.is_only_voter()
                || self.partner_state(core, peers).is_some_and(|card| !card.is_armed))
    }

    /// Returns whether a card that stops should wait, because its partner would be left without a leader.
    pub(in crate::agent) fn must_demote_before_stop(&self, core: &Core, peers: &Peers) -> bool {
        let is_connected =
            self.partner_in_pair(core).is_some_and(|partner| peers.reaches(core, partner));
        if !is_connected || !core.is_operating() {
            return false;
        }

        // The partner may have given a learner its vote a moment ago.
        if !core.node.is_voter() {
            return self.partner_state(core, peers).is_some_and(|card| !card.may_partner_stop);
        }

        !core.node.is_only_voter() || self.successor(core, peers).is_some()
    }

    pub(super) fn may_partner_stop(&self, core: &Core, peers: &Peers) -> bool {
        let stops = self
            .partner_state(core, peers)
            .is_some_and(|card| card.demotion_reason == Some(DemotionReason::Stop));
        stops && Self::leads_as_only_voter(core) && !core.node.has_pending_membership()
    }

    /// Handles the end of a connection. The locks of a card that has stopped need not wait for the
    /// session lease.
    pub(in crate::agent) fn on_peer_disconnected(
        &mut self,
        core: &Core,
        peers: &Peers,
        peer: Incarnation,
    ) {
        if self.partner == Some(peer) && self.may_partner_stop(core, peers) {
            self.failover.ended_boot =
                self.reports.last_received.map(|report| (peer, report.serial.boot));
        }
    }
}
