//! The members of the cluster as Raft knows them, and changes of the membership.

use quorate_model::base::ids::Incarnation;
use raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2,
    ConfState as CrateConfState,
};
use raft_prost::Message as _;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The members of the cluster, with their roles in Raft.
///
/// While `voters_outgoing` is not empty, the configuration is joint: elections and commits need a
/// majority in each of the two sets of voters.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ConfState {
    /// Members that vote and count for the majority.
    pub voters: Vec<Incarnation>,
    /// Members that receive the log, but do not vote.
    pub learners: Vec<Incarnation>,
    /// The voters from before a joint change that has not ended yet.
    pub voters_outgoing: Vec<Incarnation>,
    /// Outgoing voters that become learners when the joint configuration ends.
    pub learners_next: Vec<Incarnation>,
}

impl ConfState {
    /// Returns whether `member` belongs to the cluster, in any role.
    pub(crate) fn contains(&self, member: Incarnation) -> bool {
        [&self.voters, &self.learners, &self.voters_outgoing]
            .iter()
            .any(|members| members.contains(&member))
    }

    /// Returns whether a joint configuration is in force and must be ended.
    pub(crate) fn is_joint(&self) -> bool {
        !self.voters_outgoing.is_empty()
    }

    /// Returns whether the members for which `counts` is true form a majority. In a joint
    /// configuration, they need a majority of both sets of voters.
    pub(crate) fn is_majority(&self, counts: impl Fn(Incarnation) -> bool) -> bool {
        let most = |voters: &[Incarnation]| {
            voters.iter().filter(|voter| counts(**voter)).count() > voters.len() / 2
        };
        most(&self.voters) && (!self.is_joint() || most(&self.voters_outgoing))
    }

    /// Returns the reason why this configuration is impossible, if it is. The `raft` crate would
    /// panic on such a configuration.
    pub(super) fn inconsistency(&self) -> Option<&'static str> {
        let set = |members: &[Incarnation]| -> BTreeSet<Incarnation> {
            members.iter().copied().collect()
        };
        let (voters, learners) = (set(&self.voters), set(&self.learners));
        let (outgoing, next) = (set(&self.voters_outgoing), set(&self.learners_next));
        let total = voters.len() + learners.len() + outgoing.len() + next.len();
        let listed = self.voters.len()
            + self.learners.len()
            + self.voters_outgoing.len()
            + self.learners_next.len();
        let has_zero = [&voters, &learners, &outgoing, &next]
            .iter()
            .any(|members| members.contains(&Incarnation(0)));
        if total != listed {
            Some("a member is listed twice")
        } else if has_zero {
            Some("a member has the number 0")
        } else if voters.is_empty() {
            Some("there are no voters")
        } else if !learners.is_disjoint(&voters) || !learners.is_disjoint(&outgoing) {
            Some("a learner is also a voter")
        } else if !next.is_subset(&outgoing) || !next.is_disjoint(&voters) {
            Some("a future learner is not an outgoing voter")
        } else {
            None
        }
    }

    pub(super) fn from_crate(state: &CrateConfState) -> ConfState {
        let sorted = |ids: &[u64]| {
            let mut members: Vec<Incarnation> = ids.iter().copied().map(Incarnation).collect();
            members.sort_unstable();
            members
        };
        ConfState {
            voters: sorted(&state.voters),
            learners: sorted(&state.learners),
            voters_outgoing: sorted(&state.voters_outgoing),
            learners_next: sorted(&state.learners_next),
        }
    }

    pub(super) fn to_crate(&self) -> CrateConfState {
        let ids = |members: &[Incarnation]| members.iter().map(|member| member.0).collect();
        CrateConfState {
            voters: ids(&self.voters),
            learners: ids(&self.learners),
            voters_outgoing: ids(&self.voters_outgoing),
            learners_next: ids(&self.learners_next),
            auto_leave: false,
        }
    }
}

/// A change of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoleChange {
    /// The member becomes a voter.
    Voter(Incarnation),
    /// The member becomes a learner.
    Learner(Incarnation),
    /// The member is removed.
    Removed(Incarnation),
}

/// A membership change, as it is proposed and as the log returns it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipChange {
    /// A change of one member. The number of voters changes by at most one.
    Simple {
        /// The change.
        role: RoleChange,
        /// Data of the proposer, which is returned with the committed change.
        context: Vec<u8>,
    },
    /// Changes of several members by joint consensus (Raft thesis, 4.3). The joint configuration
    /// only ends with a `LeaveJoint`.
    EnterJoint {
        /// The changes.
        roles: Vec<RoleChange>,
        /// Data of the proposer, which is returned with the committed change.
        context: Vec<u8>,
    },
    /// The end of the joint configuration. From now on, only the new voters count for the majority.
    LeaveJoint {
        /// Data of the proposer, which is returned with the committed change.
        context: Vec<u8>,
    },
}

impl MembershipChange {
    /// Returns the data of the proposer.
    pub fn context(&self) -> &[u8] {
        match self {
            MembershipChange::Simple { context, .. }
            | MembershipChange::EnterJoint { context, .. }
            | MembershipChange::LeaveJoint { context } => context,
        }
    }

    pub(super) fn to_crate(&self) -> ConfChangeV2 {
        let (transition, roles): (_, &[RoleChange]) = match self {
            MembershipChange::Simple { role, .. } => {
                (ConfChangeTransition::Auto, std::slice::from_ref(role))
            }
            MembershipChange::EnterJoint { roles, .. } => (ConfChangeTransition::Explicit, roles),
            MembershipChange::LeaveJoint { .. } => (ConfChangeTransition::Auto, &[]),
        };
        let mut change = ConfChangeV2 {
            changes: roles.iter().map(|role| role.to_crate()).collect(),
            context: self.context().to_vec(),
            ..ConfChangeV2::default()
        };
        change.set_transition(transition);
        change
    }

    /// Decodes the change from the data of an entry. The error says what is wrong.
    pub fn decode(bytes: &[u8]) -> Result<MembershipChange, &'static str> {
        let Ok(change) = ConfChangeV2::decode(bytes) else {
            return Err("the membership change cannot be decoded");
        };
        let roles =
            change.changes.iter().map(RoleChange::from_crate).collect::<Result<Vec<_>, _>>()?;
        let context = change.context;
        match (ConfChangeTransition::from_i32(change.transition), roles.as_slice()) {
            (Some(ConfChangeTransition::Auto), []) => Ok(MembershipChange::LeaveJoint { context }),
            (Some(ConfChangeTransition::Auto), [role]) => {
                Ok(MembershipChange::Simple { role: *role, context })
            }
            (Some(ConfChangeTransition::Explicit), [_, ..]) => {
                Ok(MembershipChange::EnterJoint { roles, context })
            }
            _ => Err("the membership change has an unsupported kind"),
        }
    }
}

impl RoleChange {
    /// Returns the member that is changed.
    pub(crate) fn member(self) -> Incarnation {
        match self {
            RoleChange::Voter(member)
            | RoleChange::Learner(member)
            | RoleChange::Removed(member) => member,
        }
    }

    fn to_crate(self) -> ConfChangeSingle {
        let kind = match self {
            RoleChange::Voter(_) => ConfChangeType::AddNode,
            RoleChange::Learner(_) => ConfChangeType::AddLearnerNode,
            RoleChange::Removed(_) => ConfChangeType::RemoveNode,
        };
        let mut single =
            ConfChangeSingle { node_id: self.member().0, ..ConfChangeSingle::default() };
        single.set_change_type(kind);
        single
    }

    fn from_crate(single: &ConfChangeSingle) -> Result<RoleChange, &'static str> {
        let member = Incarnation(single.node_id);
        if member == Incarnation(0) {
            return Err("the membership change refers to the member 0");
        }
        match ConfChangeType::from_i32(single.change_type) {
            Some(ConfChangeType::AddNode) => Ok(RoleChange::Voter(member)),
            Some(ConfChangeType::AddLearnerNode) => Ok(RoleChange::Learner(member)),
            Some(ConfChangeType::RemoveNode) => Ok(RoleChange::Removed(member)),
            None => Err("the membership change has an unknown kind"),
        }
    }
}

/// The reason why a membership change was not proposed or has no effect. The membership is
/// unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MembershipError {
    /// Only the leader can change the membership, and only in the term that the caller expects.
    #[error("this member is not the leader of that term")]
    NotLeader,
    /// Only one change at a time is possible. A new leader must also apply its log first.
    #[error("another membership change is in progress")]
    Pending,
    /// A leader cannot remove or demote itself. It must transfer leadership first.
    #[error("the leader cannot remove or demote itself, transfer leadership first")]
    OwnRole,
    /// The `raft` crate rejects the change, because it would leave no voter or overlap with a joint
    /// configuration.
    #[error("the change is not possible: {0}")]
    Impossible(String),
    /// Leadership is being transferred, or too many entries are uncommitted. Try again later.
    #[error("the change was dropped, try again later")]
    Dropped,
}

#[cfg(test)]
mod tests {
    use super::{ConfState, MembershipChange, RoleChange};
    use quorate_model::base::ids::Incarnation;
    use raft_prost::Message as _;

    fn members(ids: &[u64]) -> Vec<Incarnation> {
        ids.iter().copied().map(Incarnation).collect()
    }

    #[track_caller]
    fn check(voters: &[u64], learners: &[u64], outgoing: &[u64], next: &[u64]) -> bool {
        let state = ConfState {
            voters: members(voters),
            learners: members(learners),
            voters_outgoing: members(outgoing),
            learners_next: members(next),
        };
        assert_eq!(ConfState::from_crate(&state.to_crate()), state);
        state.inconsistency().is_none()
    }

    #[test]
    fn configurations_that_would_make_the_crate_panic_are_detected() {
        assert!(check(&[1], &[], &[], &[]));
        assert!(check(&[1, 2, 3], &[4], &[], &[]));
        assert!(check(&[1, 2], &[4], &[1, 2, 3], &[3]));
        assert!(!check(&[], &[1], &[], &[]));
        assert!(!check(&[0], &[], &[], &[]));
        assert!(!check(&[1, 1], &[], &[], &[]));
        assert!(!check(&[1], &[1], &[], &[]));
        assert!(!check(&[1], &[2], &[1, 2], &[]));
        assert!(!check(&[1], &[], &[1, 2], &[3]));
        assert!(!check(&[1, 2], &[], &[1, 2], &[2]));
        assert!(!check(&[1], &[], &[], &[2]));
    }

    #[test]
    fn a_joint_configuration_needs_a_majority_of_both_sets() {
        let state = |voters: &[u64], outgoing: &[u64]| ConfState {
            voters: members(voters),
            voters_outgoing: members(outgoing),
            ..ConfState::default()
        };
        let decide = |state: &ConfState, ids: &[u64]| state.is_majority(|it| ids.contains(&it.0));
        assert!(decide(&state(&[1, 2, 3], &[]), &[2, 3]));
        assert!(!decide(&state(&[1, 2, 3, 4], &[]), &[2, 3]));
        let joint = state(&[1, 2, 3], &[1]);
        assert!(decide(&joint, &[1, 3]));
        assert!(!decide(&joint, &[2, 3]), "the old voter must still agree");
        assert!(!decide(&joint, &[1]), "the old voter cannot decide alone any more");
    }

    #[test]
    fn changes_are_decoded_unchanged() {
        let roles = vec![RoleChange::Voter(Incarnation(4)), RoleChange::Removed(Incarnation(3))];
        for change in [
            MembershipChange::Simple {
                role: RoleChange::Learner(Incarnation(9)),
                context: b"member".to_vec(),
            },
            MembershipChange::EnterJoint { roles, context: Vec::new() },
            MembershipChange::LeaveJoint { context: b"leave".to_vec() },
        ] {
            let bytes = change.to_crate().encode_to_vec();
            assert_eq!(MembershipChange::decode(&bytes), Ok(change));
        }
    }

    #[test]
    fn unsupported_changes_are_rejected() {
        let mut implicit = MembershipChange::EnterJoint {
            roles: vec![RoleChange::Voter(Incarnation(4))],
            context: Vec::new(),
        }
        .to_crate();
        implicit.transition = 1;
        let mut unknown = implicit.clone();
        unknown.transition = 9;
        let zero = MembershipChange::Simple {
            role: RoleChange::Voter(Incarnation(0)),
            context: Vec::new(),
        }
        .to_crate();
        for change in [implicit, unknown, zero] {
            assert!(MembershipChange::decode(&change.encode_to_vec()).is_err());
        }
        assert!(MembershipChange::decode(&[0xff, 0xff]).is_err());
    }
}
