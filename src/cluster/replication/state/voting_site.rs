//! The site that has the votes after a flip (PROTOCOL G7).

use super::Member;
use crate::replication::limits::VACANCIES_MAX;
use crate::replication::message::Invitee;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The site of the last flip, and its vacancies for voters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VotingSite {
    pub name: SmolStr,
    /// The virtual addresses that a forced flip has left behind. The members that know them may be removed.
    pub left_addresses: Option<String>,
    /// The names and addresses of the voters that were removed since the flip, and are not replaced.
    vacancies: Vec<(SmolStr, SmolStr)>,
}

impl VotingSite {
    pub(in crate::replication) fn new(name: SmolStr, left_addresses: Option<String>) -> Self {
        Self { name, left_addresses, vacancies: Vec::new() }
    }

    /// Returns whether a node has the name or the address of a present or a removed voter.
    pub(crate) fn has_vote_for(&self, node: &Invitee, members: &[Member]) -> bool {
        let is_same_node = |name: &str, address: &str| name == node.name || address == node.address;

        members.iter().any(|it| !it.role.stays_learner && is_same_node(&it.name, &it.address))
            || self.vacancies.iter().any(|(name, address)| is_same_node(name, address))
    }

    pub(in crate::replication) fn record_removal(&mut self, member: &Member) {
        if member.role.stays_learner {
            return;
        }
        if self.vacancies.len() >= VACANCIES_MAX {
            self.vacancies.remove(0);
        }
        self.vacancies.push((member.name.as_str().into(), member.address.as_str().into()));
    }

    pub(in crate::replication) fn record_join(&mut self, member: &Member) {
        self.vacancies
            .retain(|(name, address)| *name != *member.name && *address != *member.address);
    }
}
