//! The members that nobody reaches, and when they are removed or replaced (PROTOCOL G2, G3).

use crate::limits::REPLACE_SILENCE_MS;
use crate::replication::message::Invitee;
use crate::replication::state::Member;
use quorate_model::base::advice::shell_operand;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;

/// The time since when each member has been silent. Each leader counts from its election.
#[derive(Debug, Default)]
pub(in crate::agent::leader) struct SilentMembers(BTreeMap<Incarnation, Timestamp>);

/// Says whether the name and the address of a joining node are free.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::agent::leader) enum NameStatus {
    Free,
    /// This silent member must be removed first.
    Replaceable(Incarnation),
    Taken(String),
}

impl SilentMembers {
    pub(in crate::agent::leader) fn update(
        &mut self,
        now: Timestamp,
        members: impl Iterator<Item = Incarnation>,
    ) {
        self.0 =
            members.map(|member| (member, self.0.get(&member).copied().unwrap_or(now))).collect();
    }

    /// Returns the members that have been silent for this time or longer.
    pub(in crate::agent::leader) fn silent_for(
        &self,
        now: Timestamp,
        ms: u64,
    ) -> impl Iterator<Item = Incarnation> {
        self.0
            .iter()
            .filter(move |(_, since)| now.ms_since(**since) >= ms)
            .map(|(member, _)| *member)
    }

    pub(in crate::agent::leader) fn name_status(
        &self,
        now: Timestamp,
        members: &[Member],
        node: &Invitee,
    ) -> NameStatus {
        let holder = members
            .iter()
            .find(|member| member.name == node.name || member.address == node.address);
        let Some(Member { incarnation, name, role, .. }) = holder else { return NameStatus::Free };
        if !self.silent_for(now, REPLACE_SILENCE_MS).any(|silent| silent == *incarnation) {
            NameStatus::Taken(format!(
                "the running member {name} has the name or the address of this node"
            ))
        } else if node.is_seed || role.stays_learner {
            NameStatus::Replaceable(*incarnation)
        } else {
            NameStatus::Taken(format!(
                "only a seed replaces the voter {name}. To free its place: quorate cluster remove {}",
                shell_operand(name)
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_seed_replaces_a_voter_and_only_after_unbroken_silence() {
        let (mut silence, voter) = (SilentMembers::default(), Incarnation(2));
        let status = |silence: &SilentMembers, ms, name: &str, address: &str, is_seed| {
            let node = Invitee { name: name.to_owned(), address: address.to_owned(), is_seed };
            silence.name_status(Timestamp(ms), &[Member::joining(voter, "a", "a:1")], &node)
        };
        for (ms, silent) in [(0, Some(voter)), (400, None), (500, Some(voter)), (900, Some(voter))]
        {
            silence.update(Timestamp(ms), silent.into_iter());
        }
        assert!(matches!(status(&silence, 1499, "a", "b:1", true), NameStatus::Taken(_)));
        assert!(matches!(status(&silence, 1500, "a", "b:1", false), NameStatus::Taken(_)));
        assert_eq!(status(&silence, 1500, "a", "b:1", true), NameStatus::Replaceable(voter));
        assert_eq!(status(&silence, 1500, "b", "a:1", true), NameStatus::Replaceable(voter));
        assert_eq!(status(&silence, 1500, "b", "b:1", false), NameStatus::Free);
    }
}
