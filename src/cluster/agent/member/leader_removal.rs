//! After the removal of a leader is committed, keeps the leader running until another voter knows
//! of the removal (PROTOCOL A8).
//!
//! A leader never proposes its own removal, but it can be elected with that entry of its
//! predecessor in its log. If it left at once, the others might not know yet that its vote is not
//! needed any more, and the last member of a cluster of two would wait for that vote for ever. So
//! the leader stays until another voter has applied the entry, or tells the leader of its removal.
//! Until then it answers no reads and applies nothing.

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::raft::{CommittedEntry, EntryToApply, MembershipChange, RoleChange};
use quorate_model::base::ids::LogIndex;
use std::collections::VecDeque;

impl MemberRole {
    /// Holds the entry back if the others do not know yet that this node was removed. Returns
    /// whether it was held back.
    pub(in crate::agent) fn hold_if_removed(
        &mut self,
        ctx: &AgentContext,
        committed: &EntryToApply,
    ) -> bool {
        let own = RoleChange::Removed(ctx.parameters.incarnation);
        let removes_own = matches!(
            &committed.entry,
            CommittedEntry::Membership(MembershipChange::Simple { role, .. }) if *role == own
        );
        let begins = removes_own
            && ctx.node.is_leader()
            && !is_applied_by_another_voter(ctx, committed.index);
        if !begins && self.held_after_removal.is_empty() {
            return false;
        }
        self.held_after_removal.push_back(committed.clone());
        true
    }

    /// Returns the held entries, to be applied, once another voter has applied the removal. Call it
    /// after each event.
    pub(in crate::agent) fn take_held_after_removal(
        &mut self,
        ctx: &AgentContext,
    ) -> VecDeque<EntryToApply> {
        let is_known = self
            .held_after_removal
            .front()
            .is_some_and(|first| is_applied_by_another_voter(ctx, first.index));
        if is_known { std::mem::take(&mut self.held_after_removal) } else { VecDeque::new() }
    }

    /// Returns true if this node has been removed, and is waiting until another voter knows of it.
    pub(in crate::agent) fn has_held_removal(&self) -> bool {
        !self.held_after_removal.is_empty()
    }
}

fn is_applied_by_another_voter(ctx: &AgentContext, index: LogIndex) -> bool {
    let voters = ctx.node.conf_state().voters;
    let own = ctx.parameters.incarnation;
    voters.iter().any(|voter| *voter != own && ctx.peers.applied_by(*voter) >= index)
}
