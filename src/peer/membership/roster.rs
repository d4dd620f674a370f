//! The known members and the digests of their keys. Only connections from these members are
//! accepted.
//!
//! Every member knows the key of the certificate authority, and a removed member still knows it. So
//! a certificate alone proves nothing. A node only counts as a member if it has the key whose
//! digest is in the log.
//!
//! A member that was disconnected does not know the keys of members that joined in the meantime.
//! For this reason, each greeting contains the member list of its sender. The list is only used if
//! the key of the sender is known, and only for members that joined after the end of this node's
//! log. So a list from a removed member does no harm: it can hide neither a member, nor the list of
//! another member.

use quorate_cluster::agent::effects::{MemberList, PeerAddress};
use quorate_model::base::ids::{Digest, Incarnation};
use quorate_model::base::limits::MEMBERS_MAX;
use std::collections::BTreeMap;
use tokio::sync::watch;

/// The members that this node knows.
#[derive(Debug)]
pub(in crate::peer) struct Roster(watch::Sender<KnownMembers>);

#[derive(Debug, Default)]
pub(in crate::peer) struct KnownMembers {
    /// The members according to the log of this node, or to the answer to its join request.
    log: MemberList,
    /// Members that the log does not contain yet, grouped by the member whose greeting named them.
    /// The newest list is the last.
    reported_members: Vec<(Incarnation, Vec<PeerAddress>)>,
    /// The addresses that members advertise in their greetings. A new address gets into the log only
    /// when a majority works, but the member may need a snapshot at this address before that.
    advertised_addresses: BTreeMap<Incarnation, String>,
}

/// The membership of a node that claims to be a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::peer) enum MemberStatus {
    /// The node is a member. Until the node is in the log, other members may report different keys
    /// for it.
    Member(Vec<PeerAddress>),
    /// The node was a member, and was removed.
    Removed,
    /// The node may have joined while this node was disconnected.
    Unknown,
}

impl MemberStatus {
    /// Returns whether the node is a member with this key.
    pub(in crate::peer) fn has_key(&self, key: Digest) -> bool {
        matches!(self, Self::Member(records) if records.iter().any(|member| member.key == key))
    }
}

impl KnownMembers {
    /// Returns the members. A member occurs several times if there are different reports about it.
    pub(in crate::peer) fn members(&self) -> Vec<PeerAddress> {
        let mut members = self.log.members.clone();
        for member in &mut members {
            if let Some(advertised) = self.advertised_addresses.get(&member.incarnation) {
                member.address.clone_from(advertised);
            }
        }
        for member in self.reported_members.iter().flat_map(|(_, joined)| joined) {
            if !members.contains(member) {
                members.push(member.clone());
            }
        }
        members
    }

    fn status(&self, incarnation: Incarnation) -> MemberStatus {
        let mut records = self.members();
        records.retain(|member| member.incarnation == incarnation);
        match records.is_empty() {
            false => MemberStatus::Member(records),
            true if incarnation.0 < self.log.next_incarnation => MemberStatus::Removed,
            true => MemberStatus::Unknown,
        }
    }

    /// Removes the reports about members that are now in the log themselves, and all reports from
    /// removed members.
    fn prune_reports(&mut self) {
        let log = &self.log;
        for (_, joined) in &mut self.reported_members {
            joined.retain(|member| member.incarnation.0 >= log.next_incarnation);
        }
        let has_left = |greeter: Incarnation| {
            greeter.0 < log.next_incarnation
                && log.members.iter().all(|member| member.incarnation != greeter)
        };
        self.reported_members.retain(|(greeter, joined)| !joined.is_empty() && !has_left(*greeter));
    }
}

impl Roster {
    /// Creates the roster with the members that are known before the agent runs.
    pub(in crate::peer) fn new(list: MemberList) -> Self {
        Self(watch::Sender::new(KnownMembers { log: list, ..KnownMembers::default() }))
    }

    /// Updates the members from the log of this node. The list from the answer to the join request
    /// may be newer, and is then kept.
    pub(in crate::peer) fn update_from_log(&self, list: MemberList) {
        self.0.send_if_modified(|known| {
            let has_changed = list.at >= known.log.at && list != known.log;
            if has_changed {
                // If the log changes the record of a member, the address in it is newer than the
                // advertised one.
                let KnownMembers { log, advertised_addresses: advertised, .. } = known;
                let has_moved = |member: &&PeerAddress| !log.members.contains(member);
                for member in list.members.iter().filter(has_moved) {
                    advertised.remove(&member.incarnation);
                }
                known.log = list;
                known.prune_reports();
            }
            has_changed
        });
    }

    /// Updates the members from the greeting of a member that has proved its key.
    pub(in crate::peer) fn update_from_greeting(&self, greeter: Incarnation, list: MemberList) {
        self.0.send_if_modified(|known| {
            let previous = known.members();
            known.reported_members.retain(|(other, _)| *other != greeter);
            let greeted = list.members.iter().find(|member| member.incarnation == greeter);
            if let Some(member) = greeted.filter(|member| !member.address.is_empty())
                && known.log.members.iter().any(|other| other.incarnation == greeter)
            {
                known.advertised_addresses.insert(greeter, member.address.clone());
            }
            if list.members.len() <= MEMBERS_MAX {
                known.reported_members.push((greeter, list.members));
            }
            known.prune_reports();
            if known.reported_members.len() > MEMBERS_MAX {
                known.reported_members.remove(0);
            }
            known.members() != previous
        });
    }

    /// Returns the members according to the log of this node.
    pub(in crate::peer) fn list(&self) -> MemberList {
        self.0.borrow().log.clone()
    }

    pub(in crate::peer) fn status(&self, incarnation: Incarnation) -> MemberStatus {
        self.0.borrow().status(incarnation)
    }

    /// Returns whether another member has no vote, according to the log of this node.
    pub(in crate::peer) fn is_learner(&self, member: Incarnation) -> bool {
        self.0.borrow().log.learners.contains(&member)
    }

    /// Subscribes to changes.
    pub(in crate::peer) fn subscribe(&self) -> watch::Receiver<KnownMembers> {
        self.0.subscribe()
    }

    /// Waits until the node is no longer a member.
    pub(in crate::peer) async fn wait_until_removed(&self, member: Incarnation) {
        let has_left =
            |known: &KnownMembers| !matches!(known.status(member), MemberStatus::Member(_));
        // The wait cannot fail, because `self` contains the sender.
        drop(self.subscribe().wait_for(has_left).await);
    }
}

#[cfg(test)]
mod tests {
    use super::{MemberStatus, Roster};
    use quorate_cluster::agent::effects::{MemberList, PeerAddress};
    use quorate_cluster::level::OLDEST;
    use quorate_model::base::ids::{Digest, Incarnation, LogIndex};
    use quorate_model::base::limits::MEMBERS_MAX;

    fn list(at: u64, members: &[(u64, u8)]) -> MemberList {
        let member = |(incarnation, key): &(u64, u8)| PeerAddress {
            incarnation: Incarnation(*incarnation),
            name: String::new(),
            address: String::new(),
            key: Digest([*key; 32]),
        };
        let next_incarnation = members.last().map_or(1, |(last, _)| last + 1);
        MemberList {
            level: OLDEST,
            at: LogIndex(at),
            next_incarnation,
            members: members.iter().map(member).collect(),
            learners: Vec::new(),
        }
    }

    fn knows(roster: &Roster, member: u64, key: u8) -> bool {
        roster.status(Incarnation(member)).has_key(Digest([key; 32]))
    }

    #[test]
    fn new_members_are_learned_from_greetings() {
        let roster = Roster::new(list(5, &[(1, 1), (2, 2), (3, 3)]));
        assert_eq!(roster.status(Incarnation(4)), MemberStatus::Unknown);
        roster.update_from_greeting(Incarnation(2), list(9, &[(2, 2), (3, 3), (4, 4)]));
        assert!(knows(&roster, 4, 4));
        // The log of this node reaches the entry for member 4 only now.
        roster.update_from_log(list(7, &[(1, 1), (2, 2), (3, 3), (4, 4)]));
        assert!(knows(&roster, 1, 1) && knows(&roster, 4, 4));
        roster.update_from_log(list(9, &[(2, 2), (3, 3), (4, 4)]));
        assert_eq!(roster.status(Incarnation(1)), MemberStatus::Removed);
        assert_eq!(roster.status(Incarnation(5)), MemberStatus::Unknown);
    }

    #[test]
    fn a_false_list_cannot_hide_a_member() {
        let roster = Roster::new(list(5, &[(1, 1), (2, 2), (3, 3)]));
        // Member 1 was removed in the meantime.
        roster.update_from_greeting(
            Incarnation(1),
            list(u64::MAX, &[(1, 1), (2, 8), (4, 8), (900, 8)]),
        );
        assert!(knows(&roster, 2, 2) && !knows(&roster, 2, 8) && knows(&roster, 3, 3));
        roster.update_from_greeting(Incarnation(2), list(9, &[(2, 2), (3, 3), (4, 4)]));
        assert!(knows(&roster, 4, 4));
        roster.update_from_log(list(9, &[(2, 2), (3, 3), (4, 4)]));
        assert!(!knows(&roster, 4, 8), "the log decides");
        assert_eq!(
            roster.status(Incarnation(900)),
            MemberStatus::Unknown,
            "its report must be removed with the removed member"
        );
    }

    #[test]
    fn lists_from_other_members_are_limited() {
        let roster = Roster::new(list(5, &[(1, 1)]));
        let many = u64::try_from(MEMBERS_MAX).unwrap() + 2;
        let crowd: Vec<(u64, u8)> = (2..=many).map(|member| (member, 2)).collect();
        roster.update_from_greeting(Incarnation(1), list(6, &crowd));
        assert_eq!(
            roster.status(Incarnation(2)),
            MemberStatus::Unknown,
            "a list that is too long must be ignored"
        );
        for greeter in 2..=many {
            roster.update_from_greeting(Incarnation(greeter), list(6, &[(greeter, 3)]));
        }
        assert_eq!(
            roster.status(Incarnation(2)),
            MemberStatus::Unknown,
            "the oldest list must be removed"
        );
        assert!(knows(&roster, 3, 3) && knows(&roster, many, 3));
    }

    /// The member cannot get its new address into the log before it has received a snapshot there.
    #[test]
    fn the_address_that_a_member_states_counts_until_the_log_has_a_newer_one() {
        let roster = Roster::new(list(5, &[(1, 1), (2, 2)]));
        let address = || roster.subscribe().borrow().members()[1].address.clone();
        let moved = |at, to: &str| {
            let mut list = list(at, &[(1, 1), (2, 2)]);
            list.members[1].address = to.to_owned();
            list
        };
        roster.update_from_greeting(Incarnation(2), moved(3, "new"));
        roster.update_from_greeting(Incarnation(1), moved(3, "from somebody else"));
        assert_eq!(address(), "new");
        roster.update_from_log(moved(7, "newer"));
        assert_eq!(address(), "newer");
    }
}
