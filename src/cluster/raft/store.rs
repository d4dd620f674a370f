//! The log in memory, in the form in which the `raft` crate reads it.

use crate::raft::large;
use crate::raft::log_matching::{Checksum, checksum};
use crate::raft::{
    ConfState, EntryKind, EntryPayload, HardState, LogEntry, LogPosition, RecoveredLog,
    SnapshotMeta,
};
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use raft::eraftpb::{
    ConfState as CrateConfState, Entry, EntryType, HardState as CrateHardState, Snapshot,
};
use raft::storage::RaftState;
use raft::{Error, GetEntriesContext, Result, Storage, StorageError};
use std::cell::Cell;
use std::collections::VecDeque;

/// An estimate of the size of an entry in a message, without its data.
const ENTRY_OVERHEAD_BYTES: u64 = 24;

/// The storage of the `raft` crate: the entries since the last compaction, and the state that the
/// crate reads when it starts.
///
/// It also contains data that is not durable yet. `RaftNode` adds the data when it returns a
/// `Ready`, and later tells the crate what has become durable.
///
/// Invariant: `entries` have no gap and begin at `base.index + 1`.
pub(super) struct RaftStorage {
    conf_state: CrateConfState,
    hard_state: HardState,
    base: LogPosition,
    /// The checksum of the entry at `base`, if it is known.
    base_checksum: Option<Checksum>,
    entries: VecDeque<LogEntry>,
    /// The newest durable snapshot. It is sent to members that lag too far behind.
    snapshot: Option<SnapshotMeta>,
    /// True if a member needs a newer snapshot than `snapshot`.
    snapshot_wanted: Cell<bool>,
}

impl RaftStorage {
    /// Creates the storage of a member that starts with `recovered`. `voters` are the members if
    /// there is no snapshot.
    pub(super) fn new(recovered: RecoveredLog, voters: &[Incarnation]) -> RaftStorage {
        let base = recovered.base();
        let initial = ConfState { voters: voters.to_vec(), ..ConfState::default() };
        let conf_state =
            recovered.snapshot.as_ref().map_or(&initial, |snapshot| &snapshot.conf_state);
        let mut hard_state = recovered.hard_state;
        hard_state.committed = hard_state.committed.max(base.index);
        RaftStorage {
            conf_state: conf_state.to_crate(),
            hard_state,
            base,
            base_checksum: (base.index.0 == 0).then_some(0),
            entries: recovered.entries.into(),
            snapshot: recovered.snapshot,
            snapshot_wanted: Cell::new(false),
        }
    }

    pub(super) fn hard_state(&self) -> HardState {
        self.hard_state
    }

    pub(super) fn set_hard_state(&mut self, hard_state: HardState) {
        self.hard_state = hard_state;
    }

    pub(super) fn conf_state(&self) -> ConfState {
        ConfState::from_crate(&self.conf_state)
    }

    pub(super) fn set_conf_state(&mut self, conf_state: CrateConfState) {
        self.conf_state = conf_state;
    }

    /// Returns the entry at `index`, if it is in memory.
    pub(super) fn entry(&self, index: LogIndex) -> Option<&LogEntry> {
        self.entries.get(self.offset(index.0)).filter(|_| index > self.base.index)
    }

    /// Returns the data of an entry.
    pub(super) fn payload(&self, LogPosition { index, term }: LogPosition) -> Option<EntryPayload> {
        let entry = self.entry(index)?;
        (entry.term == term).then(|| entry.data.clone())
    }

    /// Returns the checksum of an entry, if it is known.
    pub(super) fn checksum(&self, LogPosition { index, term }: LogPosition) -> Option<Checksum> {
        if self.term_at(index.0) != Some(term) {
            return None;
        }
        // The checksums of empty entries depend on the entries before them.
        let count = self.offset(index.0 + 1);
        let up_to = || self.entries.iter().take(count);
        let from = up_to().rposition(|entry| !entry.data.is_empty()).unwrap_or(0);
        let marked = up_to().skip(from);
        marked.fold(self.base_checksum, |before, entry| checksum(entry.term, &entry.data, before))
    }

    /// Returns the data of the membership changes after `index`, newest first.
    pub(super) fn changes_after(&self, index: LogIndex) -> impl Iterator<Item = &[u8]> {
        let later = self.entries.iter().rev().take_while(move |entry| entry.index > index);
        later.filter(|entry| entry.kind == EntryKind::Membership).map(|entry| &*entry.data)
    }

    /// Returns the total size of the large entries after `index`.
    pub(super) fn large_bytes_after(&self, index: LogIndex) -> u64 {
        let behind = self.entries.iter().rev().take_while(|entry| entry.index > index);
        behind.filter(|entry| large::is_large(&entry.data)).map(entry_bytes).sum()
    }

    /// Returns the lowest index after which the entries have at most `bytes` bytes in total.
    pub(super) fn tail(&self, bytes: u64) -> LogIndex {
        let mut sum = 0_u64;
        let beyond = self.entries.iter().rev().find(|entry| {
            sum = sum.saturating_add(entry_bytes(entry));
            sum > bytes
        });
        beyond.map_or(self.base.index, |entry| entry.index)
    }

    /// Returns the position of the last entry.
    pub(super) fn last(&self) -> LogPosition {
        self.entries
            .back()
            .map_or(self.base, |entry| LogPosition { index: entry.index, term: entry.term })
    }

    /// Appends entries. The first one replaces the entry at its index and all later ones.
    pub(super) fn append(&mut self, entries: &[LogEntry]) {
        let Some(first) = entries.first() else { return };
        assert!(first.index > self.base.index, "a new entry must not replace a compacted one");
        assert!(
            first.index.0 <= self.last().index.0 + 1,
            "a new entry must not leave a gap in the log"
        );
        self.entries.truncate(self.offset(first.index.0));
        self.entries.extend(entries.iter().cloned());
    }

    /// Replaces the whole log with a snapshot.
    pub(super) fn reset_to(&mut self, snapshot: SnapshotMeta) {
        self.entries.clear();
        self.base = snapshot.position;
        self.base_checksum = None;
        self.conf_state = snapshot.conf_state.to_crate();
        self.snapshot = Some(snapshot);
    }

    /// Stores a snapshot whose file is durable, so that it can be sent. Ignores it if there is a
    /// newer one.
    pub(super) fn offer_snapshot(&mut self, snapshot: SnapshotMeta) {
        let newest = self.snapshot.as_ref().map(|known| known.position);
        if newest < Some(snapshot.position) {
            self.snapshot = Some(snapshot);
            self.snapshot_wanted.set(false);
        }
    }

    /// Removes the entries up to `index`, but keeps those that are not in the snapshot.
    pub(super) fn compact(&mut self, index: LogIndex) {
        let covered = self.snapshot.as_ref().map(|snapshot| snapshot.position.index);
        let index = covered.unwrap_or_default().min(index).min(self.last().index);
        let Some(term) = self.term_at(index.0).filter(|_| index > self.base.index) else { return };
        self.base_checksum = self.checksum(LogPosition { index, term });
        self.entries.drain(..self.offset(index.0 + 1));
        self.base = LogPosition { index, term };
    }

    /// Returns whether a member needs a newer snapshot than the stored one, and clears the flag.
    pub(super) fn take_snapshot_wanted(&self) -> bool {
        self.snapshot_wanted.take()
    }

    /// Returns the term of the entry at `index`, or of the base.
    fn term_at(&self, index: u64) -> Option<Term> {
        if index == self.base.index.0 {
            return Some(self.base.term);
        }
        self.entries.get(self.offset(index)).filter(|_| index > self.base.index.0).map(|e| e.term)
    }

    /// Returns the position of `index` in `entries`, even if there is no such entry.
    fn offset(&self, index: u64) -> usize {
        let offset = index.saturating_sub(self.base.index.0).saturating_sub(1);
        usize::try_from(offset).unwrap_or(usize::MAX)
    }
}

impl Storage for RaftStorage {
    fn initial_state(&self) -> Result<RaftState> {
        let hard_state = hard_state_to_crate(self.hard_state);
        Ok(RaftState { hard_state, conf_state: self.conf_state.clone() })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        if low <= self.base.index.0 {
            return Err(Error::Store(StorageError::Compacted));
        }
        let max_size = max_size.into().unwrap_or(u64::MAX);
        let mut size = 0_u64;
        let wanted = self.entries.iter().skip(self.offset(low));
        let entries = wanted.take_while(|entry| entry.index.0 < high).enumerate();
        Ok(entries
            .take_while(|(position, entry)| {
                size = size.saturating_add(entry_bytes(entry));
                *position == 0 || size <= max_size
            })
            .map(|(_, entry)| entry_to_crate(entry))
            .collect())
    }

    fn term(&self, index: u64) -> Result<u64> {
        match self.term_at(index) {
            Some(term) => Ok(term.0),
            None if index < self.base.index.0 => Err(Error::Store(StorageError::Compacted)),
            None => Err(Error::Store(StorageError::Unavailable)),
        }
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.base.index.0 + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.last().index.0)
    }

    /// Returns the snapshot for the member `to`. It must not be older than the membership of `to`:
    /// the crate there would ignore it and report success, again and again (PROTOCOL F40).
    fn snapshot(&self, request_index: u64, to: u64) -> Result<Snapshot> {
        let usable = self.snapshot.as_ref().filter(|snapshot| {
            let index = snapshot.position.index.0;
            index >= request_index
                && index >= self.base.index.0
                && snapshot.conf_state.contains(Incarnation(to))
        });
        let Some(meta) = usable else {
            self.snapshot_wanted.set(true);
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        };
        let mut snapshot = Snapshot::default();
        snapshot.mut_metadata().index = meta.position.index.0;
        snapshot.mut_metadata().term = meta.position.term.0;
        snapshot.mut_metadata().set_conf_state(meta.conf_state.to_crate());
        Ok(snapshot)
    }
}

/// Returns the size of an entry, for the size limit of a message.
fn entry_bytes(entry: &LogEntry) -> u64 {
    u64::try_from(entry.data.len()).unwrap_or(u64::MAX).saturating_add(ENTRY_OVERHEAD_BYTES)
}

fn entry_to_crate(entry: &LogEntry) -> Entry {
    let is_large = entry.kind == EntryKind::Normal && large::is_large(&entry.data);
    let (context, data) =
        if is_large { large::placeholder(&entry.data) } else { (Vec::new(), entry.data.to_vec()) };
    let mut out =
        Entry { index: entry.index.0, term: entry.term.0, context, data, ..Entry::default() };
    out.set_entry_type(match entry.kind {
        EntryKind::Normal => EntryType::EntryNormal,
        EntryKind::Membership => EntryType::EntryConfChangeV2,
    });
    out
}

/// Converts an entry of the `raft` crate. `large` is the data of a large entry.
pub(super) fn entry_from_crate(entry: Entry, large: Option<EntryPayload>) -> LogEntry {
    LogEntry {
        index: LogIndex(entry.index),
        term: Term(entry.term),
        kind: match entry.get_entry_type() {
            EntryType::EntryNormal => EntryKind::Normal,
            EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => EntryKind::Membership,
        },
        data: large.unwrap_or_else(|| EntryPayload::from(entry.data)),
    }
}

pub(super) fn hard_state_to_crate(state: HardState) -> CrateHardState {
    CrateHardState {
        term: state.term.0,
        vote: state.vote.map_or(0, |member| member.0),
        commit: state.committed.0,
    }
}

pub(super) fn hard_state_from_crate(state: &CrateHardState) -> HardState {
    HardState {
        term: Term(state.term),
        vote: member_from_crate(state.vote),
        committed: LogIndex(state.commit),
    }
}

/// Converts a member id of the `raft` crate, where 0 means none.
pub(super) fn member_from_crate(id: u64) -> Option<Incarnation> {
    (id != 0).then_some(Incarnation(id))
}

#[cfg(test)]
mod tests {
    use super::RaftStorage;
    use crate::raft::{
        ConfState, EntryKind, EntryPayload, LogEntry, LogPosition, RecoveredLog, SnapshotMeta,
    };
    use quorate_model::base::ids::{Incarnation, LogIndex, Term};
    use raft::{GetEntriesContext, Storage};

    fn entry(index: u64, term: u64) -> LogEntry {
        LogEntry {
            index: LogIndex(index),
            term: Term(term),
            kind: EntryKind::Normal,
            data: EntryPayload::from(vec![7; 76]),
        }
    }

    fn snapshot(index: u64, term: u64, voters: &[u64]) -> SnapshotMeta {
        SnapshotMeta {
            position: LogPosition { index: LogIndex(index), term: Term(term) },
            conf_state: ConfState {
                voters: voters.iter().copied().map(Incarnation).collect(),
                ..ConfState::default()
            },
        }
    }

    fn store(last: u64) -> RaftStorage {
        let mut store = RaftStorage::new(RecoveredLog::default(), &[Incarnation(1)]);
        store.append(&(1..=last).map(|index| entry(index, 1)).collect::<Vec<_>>());
        store
    }

    fn indexes(store: &RaftStorage, low: u64, high: u64, max_size: Option<u64>) -> Vec<u64> {
        let context = GetEntriesContext::empty(false);
        let entries = store.entries(low, high, max_size, context).unwrap();
        entries.iter().map(|entry| entry.index).collect()
    }

    #[test]
    fn an_appended_entry_replaces_all_entries_from_its_index() {
        let mut store = store(5);
        store.append(&[entry(3, 2)]);
        assert_eq!(store.last(), LogPosition { index: LogIndex(3), term: Term(2) });
        assert_eq!(store.term(2).unwrap(), 1);
        assert!(store.term(4).is_err());
    }

    #[test]
    fn entries_returns_at_least_one_entry_and_respects_the_size_limit() {
        let store = store(5);
        assert_eq!(indexes(&store, 2, 6, None), [2, 3, 4, 5]);
        assert_eq!(indexes(&store, 2, 4, None), [2, 3]);
        assert_eq!(indexes(&store, 2, 6, Some(0)), [2]);
        assert_eq!(indexes(&store, 2, 6, Some(250)), [2, 3]);
    }

    #[test]
    fn compaction_keeps_the_entries_after_the_snapshot() {
        let mut store = store(5);
        store.compact(LogIndex(4));
        assert_eq!(store.first_index().unwrap(), 1);
        store.offer_snapshot(snapshot(3, 1, &[1]));
        store.compact(LogIndex(4));
        assert_eq!(store.first_index().unwrap(), 4);
        assert_eq!(store.term(3).unwrap(), 1);
        assert!(store.term(2).is_err());
        assert!(store.entries(3, 5, None, GetEntriesContext::empty(false)).is_err());
        assert_eq!(indexes(&store, 4, 6, None), [4, 5]);
    }

    #[test]
    fn the_tail_respects_its_size_limit() {
        let store = store(5);
        let bytes = super::entry_bytes(&store.entries[0]);
        assert_eq!(store.tail(5 * bytes), LogIndex(0));
        assert_eq!(store.tail(5 * bytes - 1), LogIndex(1));
        assert_eq!(store.tail(2 * bytes), LogIndex(3));
        assert_eq!(store.tail(0), LogIndex(5));
    }

    #[test]
    fn a_member_never_gets_a_snapshot_from_before_it_was_added() {
        let mut store = store(5);
        store.offer_snapshot(snapshot(3, 1, &[1]));
        assert!(store.snapshot(0, 2).is_err());
        assert!(store.take_snapshot_wanted());
        store.offer_snapshot(snapshot(5, 1, &[1, 2]));
        assert_eq!(store.snapshot(0, 2).unwrap().get_metadata().index, 5);
        assert!(store.snapshot(6, 2).is_err());
        assert!(store.take_snapshot_wanted());
        assert!(!store.take_snapshot_wanted());
    }

    #[test]
    fn a_snapshot_replaces_the_log() {
        let mut store = store(5);
        store.reset_to(snapshot(9, 3, &[1, 2]));
        assert_eq!(store.first_index().unwrap(), 10);
        assert_eq!(store.last_index().unwrap(), 9);
        assert_eq!(store.term(9).unwrap(), 3);
        store.append(&[entry(10, 3)]);
        assert_eq!(indexes(&store, 10, 11, None), [10]);
        assert_eq!(store.conf_state().voters, [Incarnation(1), Incarnation(2)]);
    }
}
