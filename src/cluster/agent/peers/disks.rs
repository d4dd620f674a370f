//! The disks of the members. A change needs space on the disk of the leader, and on the disks of a
//! majority of the voters.

use crate::agent::context::Context;
use crate::agent::peers::Contact;
use crate::agent::peers::Peers;
use crate::replication::message::Room;
use quorate_model::base::ids::Incarnation;
use std::collections::BTreeSet;

impl Peers {
    /// Returns the members whose disks are full, as far as this node knows: itself, and those that
    /// have reported it to the leader.
    pub(in crate::agent) fn disks_full(&self, context: &Context) -> BTreeSet<Incarnation> {
        let own = context.parameters.incarnation;
        let contacts = self.contacts.iter().filter(|(_, contact)| contact.room.is_full());
        let known = contacts.map(|(member, _)| *member);
        let reported = self.disks_full.iter().copied().filter(|_| !context.node.is_leader());
        let others = known.chain(reported).filter(|member| *member != own);
        others
            .chain((context.room.is_full() || Self::falls_behind(context)).then_some(own))
            .collect()
    }

    /// Returns whether this member has no room for the entries of its leader. Without a leader, no
    /// entry arrives that would show that there is room again.
    pub(in crate::agent) fn falls_behind(context: &Context) -> bool {
        context.node.lacks_room() && context.node.leader().is_some()
    }

    /// Returns whether this node, which leads, and a majority of the voters have enough space on
    /// their disks. A member that is away does not make up for a full disk.
    pub(in crate::agent) fn disks_have(
        &self,
        context: &Context,
        is_enough: impl Fn(Room) -> bool,
    ) -> bool {
        let own = context.parameters.incarnation;
        let has_room = |voter| match self.contacts.get(&voter) {
            _ if voter == own => is_enough(context.room),
            Some(contact) => is_enough(contact.room),
            None => true,
        };
        let conf = context.node.conf_state();
        let is_majority = match conf.is_majority(|voter| self.reaches(context, voter)) {
            true => conf.is_majority(|voter| self.reaches(context, voter) && has_room(voter)),
            // Nothing can be committed now, but the disks are not the reason.
            false => conf.is_majority(has_room),
        };
        has_room(own) && is_majority
    }

    /// Returns whether a voter is connected and has space on its disk.
    pub(in crate::agent) fn can_store(&self, context: &Context, voter: Incarnation) -> bool {
        if voter == context.parameters.incarnation {
            !context.node.lacks_room()
        } else {
            self.reaches(context, voter) && !self.disks_full(context).contains(&voter)
        }
    }

    /// Notes whether a majority is connected, but cannot store anything because of full disks. Only
    /// the leader knows this for certain: the others know neither its connections, nor whether a full
    /// disk still takes short entries.
    pub(super) fn poll_disks(&mut self, context: &Context) {
        let conf = context.node.conf_state();
        let full = self.disks_full(context);
        let stores = |voter| match self.contacts.get(&voter) {
            _ if voter == context.parameters.incarnation => !context.node.lacks_room(),
            // A member may also fall behind because it writes a large change.
            Some(Contact { room, .. }) => {
                self.reaches(context, voter) && !(room.is_short && room.is_full())
            }
            None => {
                self.reaches(context, voter) && (context.node.is_leader() || !full.contains(&voter))
            }
        };
        let is_stuck = !self.alone
            && !full.is_empty()
            && conf.is_majority(|voter| self.reaches(context, voter))
            && !conf.is_majority(stores);
        self.stuck_since = is_stuck.then(|| self.stuck_since.unwrap_or(context.now.monotonic));
    }

    pub(in crate::agent) fn reaches(&self, context: &Context, voter: Incarnation) -> bool {
        voter == context.parameters.incarnation || self.connected.contains(&voter)
    }
}
