//! The disks of the members. A change needs space on the disk of the leader, and on the disks of a
//! majority of the voters.

use crate::agent::peers::Contact;
use crate::agent::surroundings::Surroundings;
use crate::replication::message::Room;
use quorate_model::base::ids::Incarnation;
use std::collections::BTreeSet;

impl Surroundings {
    /// Returns the members whose disks are full, as far as this node knows: itself, and those that
    /// have reported it to the leader.
    pub(in crate::agent) fn disks_full(&self) -> BTreeSet<Incarnation> {
        let own = self.parameters.incarnation;
        let contacts = self.peers.contacts.iter().filter(|(_, contact)| contact.room.is_full());
        let known = contacts.map(|(member, _)| *member);
        let reported = self.peers.disks_full.iter().copied().filter(|_| !self.node.is_leader());
        let others = known.chain(reported).filter(|member| *member != own);
        others.chain((self.room.is_full() || self.falls_behind()).then_some(own)).collect()
    }

    /// Returns whether this member has no room for the entries of its leader. Without a leader, no
    /// entry arrives that would show that there is room again.
    pub(in crate::agent) fn falls_behind(&self) -> bool {
        self.node.lacks_room() && self.node.leader().is_some()
    }

    /// Returns whether this node, which leads, and a majority of the voters have enough space on
    /// their disks. A member that is away does not make up for a full disk.
    pub(in crate::agent) fn disks_have(&self, is_enough: impl Fn(Room) -> bool) -> bool {
        let own = self.parameters.incarnation;
        let has_room = |voter| match self.peers.contacts.get(&voter) {
            _ if voter == own => is_enough(self.room),
            Some(contact) => is_enough(contact.room),
            None => true,
        };
        let conf = self.node.conf_state();
        let is_majority = match conf.is_majority(|voter| self.reaches(voter)) {
            true => conf.is_majority(|voter| self.reaches(voter) && has_room(voter)),
            // Nothing can be committed now, but the disks are not the reason.
            false => conf.is_majority(has_room),
        };
        has_room(own) && is_majority
    }

    /// Returns whether a voter is connected and has space on its disk.
    pub(in crate::agent) fn can_store(&self, voter: Incarnation) -> bool {
        if voter == self.parameters.incarnation {
            !self.node.lacks_room()
        } else {
            self.reaches(voter) && !self.disks_full().contains(&voter)
        }
    }

    /// Notes whether a majority is connected, but cannot store anything because of full disks. Only
    /// the leader knows this for certain: the others know neither its connections, nor whether a full
    /// disk still takes short entries.
    pub(super) fn look_after_disks(&mut self) {
        let conf = self.node.conf_state();
        let full = self.disks_full();
        let stores = |voter| match self.peers.contacts.get(&voter) {
            _ if voter == self.parameters.incarnation => !self.node.lacks_room(),
            // A member may also fall behind because it writes a large change.
            Some(Contact { room, .. }) => self.reaches(voter) && !(room.is_short && room.is_full()),
            None => self.reaches(voter) && (self.node.is_leader() || !full.contains(&voter)),
        };
        let is_stuck = !self.peers.alone
            && !full.is_empty()
            && conf.is_majority(|voter| self.reaches(voter))
            && !conf.is_majority(stores);
        self.peers.stuck_since =
            is_stuck.then(|| self.peers.stuck_since.unwrap_or(self.now.monotonic));
    }

    pub(in crate::agent) fn reaches(&self, voter: Incarnation) -> bool {
        voter == self.parameters.incarnation || self.peers.connected.contains(&voter)
    }
}
