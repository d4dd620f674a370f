//! After the removal of a leader is committed, keeps the leader running until another voter knows
//! of the removal (PROTOCOL A8).
//!
//! A leader never proposes its own removal, but it can be elected with that entry of its
//! predecessor in its log. If it left at once, the others might not know yet that its vote is not
//! needed any more, and the last member of a cluster of two would wait for that vote for ever. So
//! the leader stays until another voter has applied the entry, or tells the leader of its removal.
//! Until then it answers no reads and applies nothing.

use crate::agent::Agent;
use crate::agent::member::MemberRole;
use crate::base::ids::LogIndex;
use crate::raft::{CommittedEntry, EntryToApply, MembershipChange, RoleChange};
use std::collections::VecDeque;

impl Agent {
    /// Keeps the entry for later if the others do not know yet that this node was removed. Returns
    /// whether the entry was kept.
    pub(super) fn stays_for_others(&mut self, committed: &EntryToApply) -> bool {
        let own = RoleChange::Removed(self.parameters.incarnation);
        let removes_own = matches!(
            &committed.entry,
            CommittedEntry::Membership(MembershipChange::Simple { role, .. }) if *role == own
        );
        let begins =
            removes_own && self.node.is_leader() && !self.another_voter_has(committed.index);
        if !begins && self.member.departure.is_empty() {
            return false;
        }
        self.member.departure.push_back(committed.clone());
        true
    }

    /// Returns the kept entries, to be applied, once another voter has applied the removal. Call it
    /// after each event.
    pub(in crate::agent) fn take_departure(&mut self) -> VecDeque<EntryToApply> {
        let is_known =
            self.member.departure.front().is_some_and(|first| self.another_voter_has(first.index));
        if is_known { std::mem::take(&mut self.member.departure) } else { VecDeque::new() }
    }

    fn another_voter_has(&self, index: LogIndex) -> bool {
        let voters = self.node.conf_state().voters;
        let own = self.parameters.incarnation;
        voters.iter().any(|voter| *voter != own && self.peers.applied_by(*voter) >= index)
    }
}

impl MemberRole {
    /// Returns true if this node has been removed, and is waiting until another voter knows of it.
    pub(in crate::agent) fn is_departing(&self) -> bool {
        !self.departure.is_empty()
    }
}
