//! The interface between the agent and the storage: durable writes, free space and snapshots.

use crate::agent::Agent;
use crate::agent::context::AgentContext;
use crate::agent::input::SnapshotContent;
use crate::raft::{LogPosition, ReadyNumber, SnapshotMeta};
use crate::replication::message::FreeSpace;
use quorate_model::base::ids::{LogIndex, Revision};

impl Agent {
    /// Returns whether the state may be stored as a snapshot.
    pub fn has_valid_data(&self) -> bool {
        !self.ctx.is_diverged
    }

    /// Returns whether the applied data are valid under the models of this node, and need no others.
    pub fn has_own_models(&self) -> bool {
        let state = &self.ctx.state;
        state.previous_schema.is_none() && state.schema_id == self.ctx.schema.schema_id
    }

    /// Sets the free space on the disk. Entries that have not been written need a part of it.
    pub(crate) fn set_free_space(&mut self, free_space: FreeSpace) {
        let free_space = free_space.after_entry(self.ctx.node.unwritten_bytes());
        self.ctx.view_is_stale |= self.ctx.free_space.is_full() != free_space.is_full();
        self.ctx.free_space = free_space;
        self.ctx.node.set_free_bytes(free_space.entry);
    }

    /// Returns the free space on the disk, as it was last set.
    pub fn free_space(&self) -> FreeSpace {
        self.ctx.free_space
    }

    /// Returns the revision of running that is applied.
    pub fn revision(&self) -> Revision {
        self.ctx.state.revision
    }

    /// Returns the index of the last applied entry.
    pub fn applied(&self) -> LogIndex {
        self.ctx.applied
    }

    /// Returns the last applied entry, if this node needs other members to learn that it is committed.
    pub fn applied_in_cluster(&self) -> Option<LogPosition> {
        let (index, term) = (self.ctx.applied, self.ctx.applied_term);
        (!self.ctx.peers.is_standalone).then_some(LogPosition { index, term })
    }

    /// Returns the index of the last entry in the newest snapshot on this node.
    pub fn snapshot_index(&self) -> LogIndex {
        self.ctx.info.snapshot_index
    }

    /// Returns the content and the position of a snapshot that is taken now.
    pub fn snapshot(&self) -> SnapshotContent {
        let position = LogPosition { index: self.ctx.applied, term: self.ctx.applied_term };
        let meta = SnapshotMeta { position, conf_state: self.ctx.node.conf_state() };
        SnapshotContent { meta, state: self.ctx.state.clone() }
    }

    /// Offers a durable snapshot to members that are behind, and shortens the log in memory.
    pub(crate) fn on_snapshot_written(&mut self, snapshot: SnapshotMeta) {
        let index = snapshot.position.index;
        self.ctx.info.snapshot_index = index;
        self.ctx.node.offer_snapshot(snapshot);
        compact_log(&mut self.ctx, index);
    }

    /// Takes the commit index if it is only in memory. A standalone node writes it, too: if the
    /// newest part of its log is missing at the next start, the commit index shows this.
    pub fn take_unwritten_commit_index(&mut self) -> Option<LogPosition> {
        self.member.take_unwritten_commit_index(&self.ctx)
    }

    /// Records that all writes up to `number` are durable.
    pub(crate) fn persisted(&mut self, number: ReadyNumber) {
        self.member.on_persisted(&mut self.ctx, number);
    }
}

/// Removes the log before `index` from memory, because a durable snapshot contains it. Keeps
/// entries that other members still need, as far as the limit for memory allows.
fn compact_log(ctx: &mut AgentContext, index: LogIndex) {
    let conf = ctx.node.conf_state();
    let members = conf.voters.iter().chain(&conf.learners);
    let behind = members.filter_map(|member| ctx.node.matched(*member)).min();
    let tail = ctx.node.log_tail(ctx.parameters.memory.log_tail()).0;
    // Remove at least the first entry. A new member has no Raft configuration, so it must start
    // with a snapshot and not with the beginning of the log.
    let through = behind.unwrap_or(index).0.max(tail).max(1);
    ctx.node.compact(LogIndex(through.min(index.0)));
}
