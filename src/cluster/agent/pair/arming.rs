//! Decides whether a card may fence its partner (PROTOCOL P2, P7).

use crate::agent::core::Core;
use crate::agent::pair::PairController;
use crate::agent::peers::Peers;
use crate::limits::SWITCH_SILENCE_MS;
use crate::raft::MembershipChange;
use crate::replication::entry::MemberChange;
use crate::rules::Rule;
use quorate_model::base::ids::LogIndex;
use quorate_model::base::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Whether a card knows that it has every acknowledged change.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum Arming {
    #[default]
    Disarmed,
    Armed,
    /// Both cards start again with new models, so the partner may be silent for this much longer.
    Switching {
        extra_timeout_ms: u64,
    },
}

/// The arming that a card keeps while its agent restarts for a switch of models.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct KeptArming {
    applied: LogIndex,
    ended_at: Timestamp,
}

impl PairController {
    pub(in crate::agent) fn disarm(&mut self) {
        self.arming = Arming::Disarmed;
    }

    /// Arms this card, if the applied entry names its current boot (P2).
    pub(in crate::agent) fn arm_if_named(&mut self, core: &Core, change: &MemberChange) {
        let own = (core.parameters.incarnation, core.parameters.boot);
        let arms = match change {
            MemberChange::Paired { boots } => {
                boots.contains(&own) || !core.rules.hold(Rule::ArmedForOneBoot)
            }
            MemberChange::Promoted { .. } if !core.rules.hold(Rule::ArmedByPaired) => {
                let logged = core.state.member(core.parameters.incarnation);
                logged.is_some_and(|member| member.boot == core.parameters.boot)
            }
            _ => false,
        };

        if arms {
            self.arming = Arming::Armed;
        }
    }

    /// Arms a leader that is the only voter. It stays armed when it gives its partner a vote (P2).
    pub(in crate::agent) fn arm_if_only_voter(&mut self, core: &Core) {
        if Self::leads_as_only_voter(core) {
            self.arming = Arming::Armed;
        }
    }

    /// Returns whether this card fences after the usual silence (P2).
    pub(in crate::agent) fn is_armed(&self, core: &Core) -> bool {
        self.arming == Arming::Armed && self.may_become_only_voter(core)
    }

    /// Returns whether this card may make itself the only voter after a fence (P2).
    pub(super) fn may_become_only_voter(&self, core: &Core) -> bool {
        let Some(partner) = self.partner_in_pair(core) else { return false };
        let is_disarmed = self.arming == Arming::Disarmed;
        if is_disarmed || !core.is_operating() || core.node.pending_snapshot().is_some() {
            return false;
        }

        // The partner may have committed any entry of this log. If one takes the vote of this card,
        // or admits a third member, the partner may have committed more without this card.
        let is_about_partner = |change: &MembershipChange| matches!(change, MembershipChange::Simple { role, .. } if role.member() == partner);
        core.node.unapplied_changes().iter().all(is_about_partner)
            || !core.rules.hold(Rule::NoVoteDisarms)
    }

    /// Returns the extra timeout that the partner gets during a switch of models.
    pub(super) fn extra_timeout_ms(&self) -> u64 {
        match self.arming {
            Arming::Switching { extra_timeout_ms } => extra_timeout_ms,
            Arming::Disarmed | Arming::Armed => 0,
        }
    }

    /// Extends the timeout of this card before and after the start with new models (P7).
    pub(super) fn track_model_switch(&mut self, core: &mut Core) {
        let is_announced =
            self.reports.last_partner_state().is_some_and(|card| card.is_switching_models);
        let is_near = is_announced || core.switchover.is_ordered();
        if is_near && self.arming == Arming::Armed && core.rules.hold(Rule::SwitchIsAwaited) {
            self.arming = Arming::Switching { extra_timeout_ms: SWITCH_SILENCE_MS };
        }

        // The card passes through earlier voter sets while it replays its log.
        let kept = &mut core.parameters.models.carried_over.arming;
        let Some(kept) = kept.take_if(|kept| core.applied >= kept.applied) else { return };
        if core.applied == kept.applied && core.rules.hold(Rule::ArmedAcrossSwitch) {
            // The partner does the same work as this card.
            let own_start_ms = core.now.monotonic.ms_since(kept.ended_at);
            let extra_timeout_ms = SWITCH_SILENCE_MS.saturating_add(own_start_ms.saturating_mul(2));
            self.arming = Arming::Switching { extra_timeout_ms };
        }
    }

    /// Returns the arming for the next agent of this process. That agent has the same log, so it
    /// cannot have missed a change.
    pub(in crate::agent) fn kept_arming(&self, core: &Core, now: Timestamp) -> Option<KeptArming> {
        let is_armed = self.arming != Arming::Disarmed;
        let is_consistent = core.node.pending_snapshot().is_none() && !core.is_diverged;
        (is_armed && is_consistent).then_some(KeptArming { applied: core.applied, ended_at: now })
    }

    /// Returns whether a connected partner is not armed yet, so that it would not survive a crash
    /// of this card during a switch of models.
    pub(in crate::agent) fn awaits_arming(&self, core: &Core, peers: &Peers) -> bool {
        let is_connected =
            self.partner_in_pair(core).is_some_and(|partner| peers.reaches(core, partner));
        is_connected && !self.partner_state(core, peers).is_some_and(|card| card.is_armed)
    }

    /// Returns whether a switch of models must wait, because the partner would fence this card (P7).
    pub(in crate::agent) fn partner_would_fence(&self, core: &Core, peers: &Peers) -> bool {
        self.partner_state(core, peers).is_some_and(|card| card.is_armed)
            && core.rules.hold(Rule::SwitchIsAwaited)
    }
}
