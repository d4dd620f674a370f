//! The state of the pair for readers.

use crate::agent::core::Core;
use crate::agent::pair::PairController;
use crate::agent::pair::other_member;
use crate::agent::peers::Peers;
use crate::limits::PAIRED_RETRY_MS;
use crate::replication::message::pair::{CardState, DemotionReason, FenceHealth};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::Incarnation;
use quorate_model::state::cluster::pair::{CardRole, FailoverObstacle, PairState};
use smol_str::SmolStr;

impl PairController {
    /// Marks the view as stale if the state of the pair has changed.
    pub(in crate::agent) fn update_state(&mut self, core: &mut Core, peers: &Peers) {
        let state = core.parameters.seeds.is_pair().then(|| self.current_state(core, peers));
        core.view_is_stale |= state != self.published_state;
        self.published_state = state;
    }

    /// Returns the state of the last update.
    pub(in crate::agent) fn pair_state(&self) -> Option<PairState> {
        self.published_state.clone()
    }

    fn current_state(&self, core: &Core, peers: &Peers) -> PairState {
        let own = core.parameters.incarnation;
        let leader = core.node.leader().filter(|_| core.is_operating());
        let role = match leader {
            _ if self.failover.is_in_progress() => CardRole::Fencing,
            Some(leader) if leader == own => CardRole::Active,
            Some(_) => CardRole::Standby,
            None => CardRole::Waiting,
        };

        let reports = &self.reports;
        let partner_has_survived =
            reports.last_partner_state().is_some_and(|card| card.has_survived_fence);
        let survivor = match reports.has_survived_fence {
            true => Some(own),
            false => self.partner.filter(|_| partner_has_survived),
        };

        let name =
            |member: Incarnation| core.state.member(member).map(|member| member.name.clone());

        // The card passes through an election of its own before the failover is complete.
        let active = match &self.published_state {
            Some(published) if role == CardRole::Fencing && published.role == role => {
                published.active.clone()
            }
            _ => leader.and_then(name),
        };

        PairState {
            role,
            partner: other_member(core).and_then(name),
            active,
            obstacle: self.check_failover(core, peers).err(),
            fence_failure: self.fence.failure.clone(),
            fence_survivor: survivor.and_then(name),
            is_split: reports.is_split,
            expects_failover: self.expects_failover(core),
            awaits_partner: self.awaits_partner() && core.node.is_only_voter(),
            absence_failure: self.lone_start.absence_check.failure.clone(),
            started_without: core.parameters.seeds.absent_partner.clone(),
            fences_succeeded: self.fence.success_count,
            fences_failed: self.fence.failure_count,
        }
    }

    /// Checks that either card would continue after a crash of the other.
    fn check_failover(&self, core: &Core, peers: &Peers) -> Result<(), FailoverObstacle> {
        if core.state.members.len() > 2 {
            return Err(FailoverObstacle::TooManyMembers);
        }
        if self.is_split() {
            return Err(FailoverObstacle::Split);
        }

        let is_reachable = |partner: &Incarnation| {
            peers.reaches(core, *partner) && !self.failover.is_in_progress()
        };
        let Some(partner) = self.partner.filter(is_reachable) else {
            if core.info.foreign_members.has_recent(core.now.monotonic) {
                return Err(FailoverObstacle::SecondCluster);
            }
            return Err(FailoverObstacle::NoPartner);
        };
        let own = core.parameters.incarnation;
        if let Some(learner) = core.node.conf_state().learners.first() {
            let card = if *learner == own {
                Some(self.own_state(core, peers))
            } else {
                self.partner_state(core, peers)
            };
            let blames_disk =
                card.is_some_and(|card| card.demotion_reason == Some(DemotionReason::Disk));
            let name = core.state.name_of(*learner).into();
            if blames_disk && !peers.disks_full(core).contains(learner) {
                return Err(FailoverObstacle::SlowDisk(name));
            }
            return Err(FailoverObstacle::NoVote(name));
        }

        let Some(card) = self.partner_state(core, peers) else {
            return Err(self.obstacle_without_report(core, partner));
        };
        check_card(self.own_state(core, peers), core.state.name_of(own))?;
        check_card(card, core.state.name_of(partner))?;

        if core.state.policy == Policy::FullySynchronous {
            return Err(FailoverObstacle::FullySynchronous);
        }
        Ok(())
    }

    /// The first report of a card may still be on its way after it has connected.
    fn obstacle_without_report(&self, core: &Core, partner: Incarnation) -> FailoverObstacle {
        if core.now.monotonic.ms_since(self.reports.connected_at) < PAIRED_RETRY_MS {
            FailoverObstacle::NotArmed(core.state.name_of(partner).into())
        } else {
            FailoverObstacle::PartnerIsNoPair
        }
    }
}

fn check_card(card: CardState, name: &str) -> Result<(), FailoverObstacle> {
    let obstacle: fn(SmolStr) -> FailoverObstacle = match card.fence_health {
        _ if card.demotion_reason == Some(DemotionReason::Stop) => FailoverObstacle::Stopping,
        _ if card.is_armed && !card.is_healthy => FailoverObstacle::Unhealthy,
        FenceHealth::HelperDown => FailoverObstacle::Unattended,
        FenceHealth::Missing => FailoverObstacle::NoFence,
        FenceHealth::Failed => FailoverObstacle::FenceFailed,
        FenceHealth::Ready if !card.is_armed => FailoverObstacle::NotArmed,
        FenceHealth::Ready if card.lacks_interface => FailoverObstacle::NoInterface,
        FenceHealth::Ready if card.lacks_application => FailoverObstacle::NoApplication,
        FenceHealth::Ready => return Ok(()),
    };
    Err(obstacle(name.into()))
}
