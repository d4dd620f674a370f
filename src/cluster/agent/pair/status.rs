//! The state of the pair for readers.

use crate::agent::pair::other_member;
use crate::agent::surroundings::Surroundings;
use crate::level::PAIRS;
use crate::limits::PAIR_AGAIN_MS;
use crate::replication::pair::{CardState, FenceHealth, YieldReason};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::policy::Policy;
use quorate_model::management::pair::{CardRole, FailoverObstacle, PairState};
use smol_str::SmolStr;

impl Surroundings {
    /// Asks for a new view if the state of the pair has changed.
    pub(in crate::agent) fn update_pair_state(&mut self) {
        let state = self.parameters.seeds.is_pair().then(|| self.present_pair_state());
        self.view_is_stale |= state != self.pair.shown;
        self.pair.shown = state;
    }

    /// Returns the state of the last update.
    pub(in crate::agent) fn pair_state(&self) -> Option<PairState> {
        self.pair.shown.clone()
    }

    fn present_pair_state(&self) -> PairState {
        let own = self.parameters.incarnation;
        let leader = self.node.leader().filter(|_| self.takes_part());
        let role = match leader {
            _ if self.pair.failover.is_under_way() => CardRole::Fencing,
            Some(leader) if leader == own => CardRole::Active,
            Some(_) => CardRole::Standby,
            None => CardRole::Waiting,
        };

        let reports = &self.pair.reports;
        let partner_has_survived = reports.last_card().is_some_and(|card| card.has_survived_fence);
        let survivor = match reports.has_survived_fence {
            true => Some(own),
            false => self.pair.partner.filter(|_| partner_has_survived),
        };

        let name =
            |member: Incarnation| self.state.member(member).map(|member| member.name.clone());

        // The card passes through an election of its own before the failover is complete.
        let active = match &self.pair.shown {
            Some(shown) if role == CardRole::Fencing && shown.role == role => shown.active.clone(),
            _ => leader.and_then(name),
        };

        PairState {
            role,
            partner: other_member(self).and_then(name),
            active,
            obstacle: self.check_failover().err(),
            fence_failure: self.pair.fence.failure.clone(),
            fence_survivor: survivor.and_then(name),
            is_split: reports.is_split,
            expects_failover: self.expects_failover(),
            fences_succeeded: self.pair.fence.succeeded,
            fences_failed: self.pair.fence.failed,
        }
    }

    /// Checks that either card would go on after a crash of the other.
    fn check_failover(&self) -> Result<(), FailoverObstacle> {
        if self.state.members.len() > 2 {
            return Err(FailoverObstacle::TooManyMembers);
        }
        if self.state.level < PAIRS && !self.state.members.is_empty() {
            return Err(FailoverObstacle::NotUpgraded);
        }
        if self.is_split() {
            return Err(FailoverObstacle::Split);
        }

        let is_there =
            |partner: &Incarnation| self.reaches(*partner) && !self.pair.failover.is_under_way();
        let partner = self.pair.partner.filter(is_there).ok_or(FailoverObstacle::NoPartner)?;
        let own = self.parameters.incarnation;
        if let Some(learner) = self.node.conf_state().learners.first() {
            let card = if *learner == own { Some(self.own_card()) } else { self.partner_card() };
            let blames_disk = card.is_some_and(|card| card.yields == Some(YieldReason::Disk));
            let name = self.state.name_of(*learner).into();
            if blames_disk && !self.disks_full().contains(learner) {
                return Err(FailoverObstacle::SlowDisk(name));
            }
            return Err(FailoverObstacle::NoVote(name));
        }

        let Some(card) = self.partner_card() else {
            return Err(self.obstacle_without_report(partner));
        };
        check_card(self.own_card(), self.state.name_of(own))?;
        check_card(card, self.state.name_of(partner))?;

        if self.state.policy == Policy::FullySynchronous {
            return Err(FailoverObstacle::FullySynchronous);
        }
        Ok(())
    }

    /// The first report of a card may still be on its way after it has connected.
    fn obstacle_without_report(&self, partner: Incarnation) -> FailoverObstacle {
        if self.now.monotonic.ms_since(self.pair.reports.connected_at) < PAIR_AGAIN_MS {
            FailoverObstacle::NotArmed(self.state.name_of(partner).into())
        } else {
            FailoverObstacle::PartnerIsNoPair
        }
    }
}

fn check_card(card: CardState, name: &str) -> Result<(), FailoverObstacle> {
    let obstacle: fn(SmolStr) -> FailoverObstacle = match card.fence {
        _ if card.yields == Some(YieldReason::Stop) => FailoverObstacle::Stopping,
        _ if card.is_armed && !card.is_sound => FailoverObstacle::NotSound,
        FenceHealth::Unattended => FailoverObstacle::Unattended,
        FenceHealth::Missing => FailoverObstacle::NoFence,
        FenceHealth::Failed => FailoverObstacle::FenceFailed,
        FenceHealth::Ready if !card.is_armed => FailoverObstacle::NotArmed,
        FenceHealth::Ready if card.lacks_interface => FailoverObstacle::NoInterface,
        FenceHealth::Ready if card.lacks_application => FailoverObstacle::NoApplication,
        FenceHealth::Ready => return Ok(()),
    };
    Err(obstacle(name.into()))
}
