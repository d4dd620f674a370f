//! The choice of the next leader (PROTOCOL L20).

use crate::agent::core::Core;
use crate::agent::peers::Peers;
use crate::limits::KEEPALIVE_MS;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use quorate_model::state::cluster::successor::{
    Comparison, DeviceBacklog, Shortfall, Successor, compare,
};

impl Peers {
    /// Returns the best other voter among those that `may_lead`. Returns `None` on a follower.
    pub(in crate::agent) fn best_voter(
        &self,
        core: &Core,
        may_lead: impl Fn(Incarnation) -> bool,
    ) -> Option<Incarnation> {
        let best_log = core.node.best_voter_where(&may_lead)?;

        let own = core.parameters.incarnation;
        let mut rivals = core.node.conf_state().voters;
        rivals.retain(|it| *it != own && may_lead(*it) && self.reaches(core, *it));

        let is_fit = |voter| self.is_fit_now(core, voter);
        let has_better_rival = |voter| {
            let mut able = rivals.iter().filter(|rival| is_fit(**rival) || !is_fit(voter));
            able.any(|rival| {
                *rival != voter && self.compare_as_leaders(core, *rival, voter).is_preferable()
            })
        };
        core.node.best_voter_where(|it| may_lead(it) && !has_better_rival(it)).or(Some(best_log))
    }

    /// Returns whether a member has recently reported that it is fit to lead, and has not diverged.
    pub(in crate::agent) fn is_fit_now(&self, core: &Core, voter: Incarnation) -> bool {
        let lately = Timestamp(core.now.monotonic.0.saturating_sub(2 * KEEPALIVE_MS));
        self.is_fit_to_lead(voter, lately) && !self.has_diverged(voter)
    }

    /// Returns whether this voter's applications are healthy enough for an optional transfer of leadership.
    pub(super) fn is_equally_healthy(&self, core: &Core, voter: Incarnation) -> bool {
        if self.applications.is_fitness_changing(voter)
            || self.leader_failures.expected_backlog(voter).is_some()
        {
            return false;
        }

        // While a local application restarts, any other member looks better than it is.
        let own = core.parameters.incarnation;
        !self.applications.has_failure(voter)
            || !self.applications.unapplied(own).is_down()
                && self.compare_as_leaders(core, voter, own).loses == Shortfall::None
    }

    /// Compares two members as leaders.
    pub(in crate::agent) fn compare_as_leaders(
        &self,
        core: &Core,
        one: Incarnation,
        other: Incarnation,
    ) -> Comparison {
        let [device, other_device] = [one, other].map(|it| self.expected_unapplied(core, it));
        let [lag, other_lag] = [one, other].map(|it| lag_of(core, it));
        compare(
            Successor { lag, device: &device },
            Successor { lag: other_lag, device: &other_device },
        )
    }

    /// Returns the changes that a member's device would leave unapplied if that member led.
    pub(in crate::agent) fn expected_unapplied(
        &self,
        core: &Core,
        member: Incarnation,
    ) -> DeviceBacklog {
        let mut unapplied = self.applications.unapplied(member);
        let is_follower = member != core.parameters.incarnation;
        if let Some(expected) =
            self.leader_failures.expected_backlog(member).filter(|_| is_follower)
        {
            unapplied.add(expected);
        }
        unapplied
    }
}

fn lag_of(core: &Core, member: Incarnation) -> u64 {
    let is_follower = member != core.parameters.incarnation;
    let matched = core.node.matched(member).filter(|_| is_follower);
    matched.map_or(0, |matched| core.node.last_index().0.saturating_sub(matched.0))
}
