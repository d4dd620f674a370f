//! The disks of the members. A change needs space on the disk of the leader, and on the disks of a
//! majority of the voters.

use crate::agent::core::Core;
use crate::agent::peers::FollowerState;
use crate::agent::peers::Peers;
use crate::replication::message::FreeSpace;
use quorate_model::base::ids::Incarnation;
use std::collections::BTreeSet;

impl Peers {
    /// Returns the members whose disks are full, as far as this node knows: itself, and those that
    /// have reported it to the leader.
    pub(in crate::agent) fn disks_full(&self, core: &Core) -> BTreeSet<Incarnation> {
        let own = core.parameters.incarnation;
        let followers = self.followers.iter().filter(|(_, follower)| follower.free_space.is_full());
        let known = followers.map(|(member, _)| *member);
        let reported = self.disks_full.iter().copied().filter(|_| !core.node.is_leader());
        let others = known.chain(reported).filter(|member| *member != own);
        others
            .chain((core.free_space.is_full() || Self::is_out_of_space(core)).then_some(own))
            .collect()
    }

    /// Returns whether this member has no space for the entries of its leader. Without a leader, no
    /// entry arrives that would show that there is space again.
    pub(in crate::agent) fn is_out_of_space(core: &Core) -> bool {
        core.node.lacks_space() && core.node.leader().is_some()
    }

    /// Returns whether this node, which leads, and a majority of the voters have enough space on
    /// their disks. A disconnected member does not make up for a full disk.
    pub(in crate::agent) fn has_quorum_space(
        &self,
        core: &Core,
        is_enough: impl Fn(FreeSpace) -> bool,
    ) -> bool {
        let own = core.parameters.incarnation;
        let has_space = |voter| match self.followers.get(&voter) {
            _ if voter == own => is_enough(core.free_space),
            Some(follower) => is_enough(follower.free_space),
            None => true,
        };
        let conf = core.node.conf_state();
        let is_majority = match conf.is_majority(|voter| self.reaches(core, voter)) {
            true => conf.is_majority(|voter| self.reaches(core, voter) && has_space(voter)),
            // Nothing can be committed now, but the disks are not the reason.
            false => conf.is_majority(has_space),
        };
        has_space(own) && is_majority
    }

    /// Returns whether a voter is connected and has space on its disk.
    pub(in crate::agent) fn can_store(&self, core: &Core, voter: Incarnation) -> bool {
        if voter == core.parameters.incarnation {
            !core.node.lacks_space()
        } else {
            self.reaches(core, voter) && !self.disks_full(core).contains(&voter)
        }
    }

    /// Records whether a majority is connected, but cannot store anything because of full disks.
    /// Only the leader knows this for certain: the others know neither its connections, nor whether
    /// a full disk still takes short entries.
    pub(super) fn update_quorum_full_since(&mut self, core: &Core) {
        let conf = core.node.conf_state();
        let full = self.disks_full(core);
        let stores = |voter| match self.followers.get(&voter) {
            _ if voter == core.parameters.incarnation => !core.node.lacks_space(),
            // A member may also fall behind because it writes a large change.
            Some(FollowerState { free_space, .. }) => {
                self.reaches(core, voter) && !(free_space.is_lagging && free_space.is_full())
            }
            None => self.reaches(core, voter) && (core.node.is_leader() || !full.contains(&voter)),
        };
        let is_stuck = !self.is_standalone
            && !full.is_empty()
            && conf.is_majority(|voter| self.reaches(core, voter))
            && !conf.is_majority(stores);
        self.quorum_full_since =
            is_stuck.then(|| self.quorum_full_since.unwrap_or(core.now.monotonic));
    }

    pub(in crate::agent) fn reaches(&self, core: &Core, voter: Incarnation) -> bool {
        voter == core.parameters.incarnation || self.connected.contains(&voter)
    }
}
