//! The types of the Raft log. They are our own: the types of the `raft` crate never leave this
//! module.

use crate::raft::ConfState;
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// The bytes of an entry. Clones share the same memory.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EntryPayload(Arc<Vec<u8>>);

impl From<Vec<u8>> for EntryPayload {
    fn from(bytes: Vec<u8>) -> EntryPayload {
        EntryPayload(Arc::new(bytes))
    }
}

impl EntryPayload {
    /// Returns whether both share the same memory.
    pub fn ptr_eq(&self, other: &EntryPayload) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl AsRef<[u8]> for EntryPayload {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl Deref for EntryPayload {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

/// Prints only the length, because the replicated data may be secret.
impl fmt::Debug for EntryPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{} bytes]", self.0.len())
    }
}

/// The kind of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryKind {
    /// An entry of the application. If it has no bytes, it is the first entry of a new leader.
    Normal,
    /// A membership change, as `MembershipChange` encodes it.
    Membership,
}

/// One entry of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// Its index.
    pub index: LogIndex,
    /// The term of the leader that appended it.
    pub term: Term,
    /// The kind of `data`.
    pub kind: EntryKind,
    /// The bytes that were proposed.
    pub data: EntryPayload,
}

/// The state that a member must not forget (Raft, figure 2: persistent state).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HardState {
    /// The latest term that this member has seen.
    pub term: Term,
    /// The member that it voted for in that term.
    pub(crate) vote: Option<Incarnation>,
    /// An index that is known to be committed. The real commit index may be higher.
    pub committed: LogIndex,
}

/// A position in the log. If two logs have the same position, all earlier entries are the same too
/// (Raft, 5.3: log matching).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct LogPosition {
    /// The index.
    pub index: LogIndex,
    /// The term of the entry at this index, or 0 before the first entry.
    pub term: Term,
}

/// Describes a snapshot, which replaces the log up to a position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// The position of the last entry that the snapshot contains.
    pub position: LogPosition,
    /// The members after that entry was applied.
    pub conf_state: ConfState,
}

/// One write to the log. All of it becomes durable, or nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogWrite {
    /// The new hard state, if it changed.
    pub hard_state: Option<HardState>,
    /// The position of a snapshot that replaces the log. Everything before this write is void, and
    /// the next entry follows this position.
    pub reset: Option<LogPosition>,
    /// New entries. The first one replaces the entry at its index and all later ones.
    pub entries: Vec<LogEntry>,
}

impl LogWrite {
    /// Returns whether there is nothing to write.
    pub(crate) fn is_empty(&self) -> bool {
        self.hard_state.is_none() && self.reset.is_none() && self.entries.is_empty()
    }
}

/// The log and the snapshot that a member finds on its disk when it starts.
///
/// Invariant: the entries have no gap, and the first one follows the snapshot (it has index 1 if
/// there is none).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RecoveredLog {
    /// The newest valid snapshot.
    pub snapshot: Option<SnapshotMeta>,
    /// The latest hard state.
    pub hard_state: HardState,
    /// The entries after the snapshot.
    pub entries: Vec<LogEntry>,
}

impl RecoveredLog {
    /// Returns the position before the first entry.
    pub fn base(&self) -> LogPosition {
        self.snapshot.as_ref().map(|snapshot| snapshot.position).unwrap_or_default()
    }

    /// Returns the position of the last entry, or the base if there is none.
    pub fn last(&self) -> LogPosition {
        self.entries
            .last()
            .map_or(self.base(), |entry| LogPosition { index: entry.index, term: entry.term })
    }
}
