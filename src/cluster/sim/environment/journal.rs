//! The log of each node as the simulator knows it: what was written, and what of it is durable.

use crate::raft::{HardState, LogEntry, LogPosition, LogWrite, RecoveredLog};
use crate::sim::checks::oracle::{Violation, ensure};
use quorate_model::base::ids::LogIndex;
use std::collections::BTreeMap;

/// The log of a node at one moment. It keeps the entries that were replaced by snapshots of the
/// node itself.
#[derive(Debug, Clone, Default)]
struct Content {
    entries: BTreeMap<LogIndex, LogEntry>,
    /// The position of a snapshot from another node, which replaced everything before it.
    base: LogPosition,
    hard_state: HardState,
}

/// The log of one node, over all its starts.
#[derive(Debug, Clone, Default)]
pub(in crate::sim) struct Journal {
    written: Content,
    durable: Content,
    pending: Vec<LogWrite>,
    /// The number of pending writes that the running flush covers.
    covered: usize,
}

impl Content {
    fn apply(&mut self, write: &LogWrite) {
        if let Some(hard_state) = write.hard_state {
            self.hard_state = hard_state;
        }
        if let Some(base) = write.reset {
            // Forget the earlier entries of this node, because they were possibly never committed.
            self.base = base;
            self.entries.clear();
        }
        for entry in &write.entries {
            drop(self.entries.split_off(&entry.index));
            self.entries.insert(entry.index, entry.clone());
        }
    }

    fn holds(&self, position: LogPosition) -> bool {
        position.index <= self.base.index
            || self.entries.get(&position.index).is_some_and(|entry| entry.term == position.term)
    }

    fn matches_recovered(&self, recovered: &RecoveredLog) -> bool {
        let base = recovered.base().index;
        let behind = self.entries.range(LogIndex(base.0 + 1)..).map(|(_, entry)| entry);
        let ours = (self.hard_state.term, self.hard_state.vote);
        let theirs = (recovered.hard_state.term, recovered.hard_state.vote);
        behind.eq(recovered.entries.iter()) && ours == theirs
    }
}

impl Journal {
    /// Records a write. Terms never decrease (S21), and a vote never changes within a term.
    pub(in crate::sim) fn append(&mut self, write: &LogWrite) -> Result<(), Violation> {
        if let Some(next) = write.hard_state {
            let last = self.written.hard_state;
            let has_changed_vote =
                last.term == next.term && last.vote.is_some() && last.vote != next.vote;
            ensure("S21", next.term >= last.term && !has_changed_vote, || {
                format!("{last:?} -> {next:?}")
            })?;
        }
        if !write.is_empty() {
            self.written.apply(write);
            self.pending.push(write.clone());
        }
        Ok(())
    }

    /// Records that all writes are durable.
    pub(in crate::sim) fn flushed(&mut self) {
        self.flush_begins();
        self.flush_ends();
    }

    /// Records that a flush begins, which covers the writes so far.
    pub(in crate::sim) fn flush_begins(&mut self) {
        self.covered = self.pending.len();
    }

    /// Records that the writes of that flush are durable.
    pub(in crate::sim) fn flush_ends(&mut self) {
        for write in self.pending.drain(..std::mem::take(&mut self.covered)) {
            self.durable.apply(&write);
        }
    }

    /// Returns the entry at this index, durable or not.
    pub(in crate::sim) fn entry(&self, index: LogIndex) -> Option<&LogEntry> {
        self.written.entries.get(&index)
    }

    /// Returns whether the node has this entry.
    pub(in crate::sim) fn has(&self, position: LogPosition) -> bool {
        self.written.holds(position)
    }

    /// Returns whether the entry would survive a power failure of this node.
    pub(in crate::sim) fn is_durable(&self, position: LogPosition) -> bool {
        self.durable.holds(position)
    }

    /// Checks the log after a recovery: all durable data is there, and the last write is there
    /// completely or not at all (S6, S21).
    pub(in crate::sim) fn check_recovered(
        &mut self,
        recovered: &RecoveredLog,
    ) -> Result<(), Violation> {
        let installed = recovered.base().index
            > self.durable.entries.keys().next_back().copied().unwrap_or(self.durable.base.index);
        let mut flushed = self.durable.clone();
        self.pending
            .iter()
            .take(std::mem::take(&mut self.covered))
            .for_each(|it| flushed.apply(it));
        let known = installed
            || [&self.durable, &flushed, &self.written]
                .iter()
                .any(|it| it.matches_recovered(recovered));
        ensure("S6", known && recovered.hard_state.term >= self.durable.hard_state.term, || {
            let last = self.durable.entries.keys().next_back();
            let found = recovered.last();
            format!(
                "the disk had {last:?} and {:?}, but recovery returned {found:?}",
                self.durable.hard_state
            )
        })?;
        self.pending.clear();
        let mut content = self.durable.clone();
        content.hard_state = recovered.hard_state;
        if installed {
            content.base = recovered.base();
            content.entries.clear();
        }
        drop(content.entries.split_off(&LogIndex(recovered.base().index.0 + 1)));
        for entry in &recovered.entries {
            content.entries.insert(entry.index, entry.clone());
        }
        self.written = content.clone();
        self.durable = content;
        Ok(())
    }
}
