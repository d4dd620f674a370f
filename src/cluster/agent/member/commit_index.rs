//! Writes the commit index to the disk (PROTOCOL U0).
//!
//! Each write to the log contains the commit index from before this write. If nothing more is
//! written, the newest commit index is only in memory. Then a member that starts without the others
//! would not know that its last entries are committed.

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::limits::COMMIT_INDEX_MS;
use crate::raft::{LogPosition, LogWrite, WaitForSync};
use crate::rules::Rule;
use quorate_model::base::time::{Now, Timestamp};

/// The state of a commit index that is only in memory.
#[derive(Debug, Default)]
pub(in crate::agent) struct CommitIndex {
    pub(super) in_memory_since: Option<Timestamp>,
    /// True if the commit index must be written at once, because a member was removed. Otherwise,
    /// after a power failure on all members, each would still count the removed one.
    is_urgent: bool,
}

impl MemberRole {
    /// Writes the commit index separately if no write to the log has contained it in time.
    pub(in crate::agent) fn write_commit_index(&mut self, ctx: &mut AgentContext) {
        let is_urgent = self.commit_index.is_urgent;
        let is_due =
            |since: Timestamp| is_urgent || ctx.now.monotonic.ms_since(since) >= COMMIT_INDEX_MS;
        if self.commit_index.in_memory_since.is_some_and(is_due) {
            ctx.effects.committed = self.take_unwritten_commit_index(ctx);
        }
    }

    /// Returns the commit index if it is only in memory. A node that runs alone writes it, too: if the
    /// newest part of its log is missing at the next start, the commit index shows this.
    pub(in crate::agent) fn take_unwritten_commit_index(
        &mut self,
        ctx: &AgentContext,
    ) -> Option<LogPosition> {
        self.commit_index.in_memory_since.take()?;
        self.commit_index.is_urgent = false;
        let is_needed = ctx.rules.hold(Rule::CommitIndexWritten);
        is_needed.then_some(LogPosition { index: ctx.applied, term: ctx.applied_term })
    }

    /// Records whether the commit index becomes durable with this write to the log.
    pub(in crate::agent) fn track_commit_index(
        &mut self,
        now: Now,
        write: &LogWrite,
        sync: WaitForSync,
    ) {
        let since = &mut self.commit_index.in_memory_since;
        match sync {
            WaitForSync::Yes => *since = None,
            WaitForSync::No if write.hard_state.is_some() => {
                since.get_or_insert(now.monotonic);
            }
            WaitForSync::No => {}
        }
    }

    /// Returns when the commit index must be written separately.
    pub(in crate::agent) fn commit_index_due(&self) -> Option<Timestamp> {
        self.commit_index.in_memory_since.map(|since| since.plus_ms(COMMIT_INDEX_MS))
    }

    /// Makes the next write of the commit index urgent, because a member was removed.
    pub(in crate::agent) fn mark_commit_index_urgent(&mut self) {
        self.commit_index.is_urgent = true;
    }
}
