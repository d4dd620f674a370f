//! The work that a node must do after its state machine has changed.

use crate::raft::store::{entry_from_crate, hard_state_from_crate};
use crate::raft::{
    ConfState, EntryKind, EntryPayload, HardState, LogEntry, LogPosition, LogWrite,
    MembershipChange, Outgoing, RaftNode, SnapshotMeta,
};
use crate::raft::{batch, large, message};
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use serde::{Deserialize, Serialize};

/// The number of a `Ready`, one higher than that of the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct ReadyNumber(pub u64);

/// The urgency of a write to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WaitForSync {
    /// Make `persist` durable, then call `RaftNode::persisted`.
    Yes,
    /// Append `persist` to the log. It becomes durable with a later write, and nothing waits for
    /// it.
    No,
}

/// The work to do, in this order: append `persist` to the log, send `messages`, apply `committed`.
/// When the log is durable up to here, call `RaftNode::persisted` and send `persisted_messages`.
///
/// Every `Ready` must be carried out, in the order of the numbers. One flush of the log may cover
/// several of them.
#[derive(Debug)]
pub(crate) struct Ready {
    /// The number to give to `RaftNode::persisted`.
    pub(crate) number: ReadyNumber,
    /// `Yes` if anything waits until `persist` is durable.
    pub(crate) sync: WaitForSync,
    /// The write to the log.
    pub(crate) persist: LogWrite,
    /// Messages that may be sent at once.
    pub(crate) messages: Vec<Outgoing>,
    /// Messages that depend on this or an earlier `persist`. Send them when this number is
    /// persisted.
    pub(crate) persisted_messages: Vec<Outgoing>,
    /// A snapshot that replaces the state before anything else is applied. Its file must be durable
    /// before its message is given to `RaftNode::step`, because `persist` replaces the log
    /// with it.
    pub(crate) snapshot: Option<SnapshotMeta>,
    /// Entries that are committed, and durable here. Each index occurs once, in order.
    pub(crate) committed: Vec<EntryToApply>,
    /// The answers to `RaftNode::read_index`.
    pub(crate) read_states: Vec<ReadState>,
}

/// An entry to apply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EntryToApply {
    /// Its index.
    pub(crate) index: LogIndex,
    /// The term of the leader that proposed it. An entry whose content states another term is void
    /// (PROTOCOL A1).
    pub(crate) term: Term,
    /// Its content.
    pub(crate) entry: CommittedEntry,
}

/// The content of a committed entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CommittedEntry {
    /// The first entry of a new leader. It has no content.
    Empty,
    /// Data from `RaftNode::propose`.
    Data(EntryPayload),
    /// A change from `RaftNode::propose_membership`. Give it to `RaftNode::apply_membership`.
    Membership(MembershipChange),
}

/// The answer to `RaftNode::read_index`. After `index` is applied, the node may answer the reads
/// that were waiting (Raft thesis, 6.4).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReadState {
    /// The index that must be applied first.
    pub(crate) index: LogIndex,
    /// The context of the request.
    pub(crate) context: Vec<u8>,
}

/// A `Ready` that was returned, but whose write is not durable yet.
pub(super) struct OutstandingReady {
    number: ReadyNumber,
    sync: WaitForSync,
}

/// The interface for processing a `Ready`.
impl RaftNode {
    /// Returns the next work to do. Call it until it returns `None`.
    pub(crate) fn ready(&mut self) -> Option<Ready> {
        self.hold_read_indexes();
        if !self.raw.has_ready() {
            return None;
        }
        let mut ready = self.raw.ready();
        let number = ReadyNumber(ready.number());
        let hard_state = ready.hs().map(hard_state_from_crate);
        let snapshot = snapshot_meta(&ready);
        let persist = LogWrite {
            hard_state,
            reset: snapshot.as_ref().map(|snapshot| snapshot.position),
            entries: self.with_payloads(ready.take_entries()),
        };
        let at_once = batch::join_appends(ready.take_messages());
        let after_persist = batch::join_appends(ready.take_persisted_messages());
        let committed = ready.take_committed_entries();
        let read_states = ready.take_read_states().into_iter();
        // The commit index must be durable before the messages leave: a removed member stops when
        // it learns of its removal, so it could not help to commit the entry again if this leader
        // crashed.
        let changes_members = self.is_leader() && committed.iter().any(is_membership);
        if changes_members || hard_state.is_some_and(|state| self.changes_term_or_vote(state)) {
            self.send_barrier = number;
        }
        let waits = changes_members || ready.must_sync();
        let sync = if waits { WaitForSync::Yes } else { WaitForSync::No };

        self.update_storage(&persist, snapshot.clone());
        self.raw.advance_append_async(ready);
        let committed: Vec<EntryToApply> =
            self.with_payloads(committed).into_iter().map(committed_entry).collect();
        let outgoing = |messages: Vec<Message>| {
            messages.into_iter().filter_map(|it| self.outgoing(it)).collect()
        };
        let (at_once, after_persist) = (outgoing(at_once), outgoing(after_persist));
        self.large.clear();
        self.record_handed_out(snapshot.as_ref(), &committed);
        self.outstanding.push_back(OutstandingReady { number, sync });
        self.complete_without_sync();

        let mut out = Ready {
            number,
            sync,
            persist,
            messages: at_once,
            persisted_messages: after_persist,
            snapshot,
            committed,
            read_states: read_states
                .map(|state| ReadState { index: LogIndex(state.index), context: state.request_ctx })
                .collect(),
        };
        self.schedule_messages(&mut out);
        Some(out)
    }

    /// Reports that `persist` of this `Ready` and of all earlier ones is durable.
    pub(crate) fn persisted(&mut self, number: ReadyNumber) {
        if number <= self.persisted {
            return;
        }
        let known = self.outstanding.back().is_some_and(|last| number <= last.number);
        assert!(known, "a `Ready` cannot be durable before it was returned");
        while self.outstanding.front().is_some_and(|first| first.number <= number) {
            self.outstanding.pop_front();
        }
        self.persisted = number;
        self.raw.on_persist_ready(number.0);
        self.complete_without_sync();
        self.commit_stored();
        self.report_applied();
    }

    /// Returns whether nothing waits any more for the write of this `Ready`, or for an earlier one.
    pub(crate) fn is_persisted(&self, number: ReadyNumber) -> bool {
        number <= self.persisted
    }

    /// Reports that the caller has applied all entries up to `index`.
    pub(crate) fn advance_applied(&mut self, index: LogIndex) {
        assert!(index <= self.handed_out, "an entry cannot be applied before it was returned");
        self.applied = self.applied.max(index);
        self.report_applied();
    }

    /// Converts entries of the crate, and adds the data of the large ones.
    fn with_payloads(&self, entries: Vec<Entry>) -> Vec<LogEntry> {
        let with_payload = |entry: Entry| {
            let payload = large::length(&entry).map(|_| self.payload_of(&entry));
            // Invariant: the data of a large entry is in `large` until it is stored in the log in
            // memory.
            assert!(payload != Some(None), "the data of entry {} is missing", entry.index);
            entry_from_crate(entry, payload.flatten())
        };
        entries.into_iter().map(with_payload).collect()
    }

    /// Converts a message, and adds the data of its large entries, and the checksum of the entry before
    /// its entries. Returns `None` if one of them has been replaced in the log.
    fn outgoing(&self, mut message: Message) -> Option<Outgoing> {
        let entries = message.entries.iter().filter(|entry| large::length(entry).is_some());
        let large = entries.map(|entry| self.payload_of(entry)).collect::<Option<_>>()?;
        if message.get_msg_type() == MessageType::MsgAppend {
            message.context = self.encoded_checksum(message.index, message.log_term);
        }
        if message.get_msg_type() == MessageType::MsgHeartbeat
            && self.members_ahead.contains(&Incarnation(message.to))
        {
            message.index = self.last_index().0;
        }
        Some(message::encode(&message, large))
    }

    fn payload_of(&self, entry: &Entry) -> Option<EntryPayload> {
        let position = LogPosition { index: LogIndex(entry.index), term: Term(entry.term) };
        self.large.get(position).or_else(|| self.raw.store().payload(position))
    }

    /// Returns whether the term and the vote of this node are on the disk.
    pub(crate) fn has_durable_term(&self) -> bool {
        let current = hard_state_from_crate(&self.raw.raft.hard_state());
        self.persisted >= self.send_barrier && !self.changes_term_or_vote(current)
    }

    /// Returns whether `state` has a new term or vote.
    fn changes_term_or_vote(&self, state: HardState) -> bool {
        let before = self.raw.store().hard_state();
        (before.term, before.vote) != (state.term, state.vote)
    }

    /// Copies `persist` to the log in memory, where the crate reads it from now on.
    fn update_storage(&mut self, persist: &LogWrite, snapshot: Option<SnapshotMeta>) {
        let store = self.raw.mut_store();
        if let Some(snapshot) = snapshot {
            store.reset_to(snapshot);
        }
        store.append(&persist.entries);
        if let Some(hard_state) = persist.hard_state {
            store.set_hard_state(hard_state);
        }
    }

    /// Treats each `Ready` that needs no sync as durable, as soon as all earlier ones are.
    fn complete_without_sync(&mut self) {
        let mut through = None;
        while let Some(first) = self.outstanding.front()
            && first.sync == WaitForSync::No
        {
            through = Some(first.number);
            self.outstanding.pop_front();
        }
        if let Some(number) = through {
            self.persisted = number;
            self.raw.on_persist_ready(number.0);
        }
    }

    /// Decides which messages wait for the disk.
    ///
    /// A leader may send its messages at once (Raft thesis, 10.2.1), but not before its term and
    /// vote are durable. The crate does not ensure this for a single voter that elects itself. If
    /// that voter crashed and forgot its vote, its learners could hear from two different leaders
    /// of one term.
    fn schedule_messages(&self, ready: &mut Ready) {
        if self.persisted < self.send_barrier {
            ready.persisted_messages.append(&mut ready.messages);
        } else if self.persisted >= ready.number {
            ready.messages.append(&mut ready.persisted_messages);
        }
    }

    fn record_handed_out(&mut self, snapshot: Option<&SnapshotMeta>, committed: &[EntryToApply]) {
        if let Some(snapshot) = snapshot {
            self.handed_out = snapshot.position.index;
        }
        for entry in committed {
            assert!(entry.index.0 == self.handed_out.0 + 1, "a committed entry was left out");
            self.handed_out = entry.index;
        }
    }

    /// Tells the crate which entries are applied and durable. A snapshot can be applied before it
    /// is durable in the log.
    fn report_applied(&mut self) {
        let log = &self.raw.raft.raft_log;
        let applied = self.applied.0.min(log.committed).min(log.persisted);
        if applied > log.applied {
            self.raw.advance_apply_to(applied);
        }
    }
}

fn snapshot_meta(ready: &raft::Ready) -> Option<SnapshotMeta> {
    let meta = ready.snapshot().get_metadata();
    (meta.index != 0).then(|| SnapshotMeta {
        position: LogPosition { index: LogIndex(meta.index), term: Term(meta.term) },
        conf_state: ConfState::from_crate(meta.get_conf_state()),
    })
}

fn is_membership(entry: &Entry) -> bool {
    entry.get_entry_type() == EntryType::EntryConfChangeV2
}

fn committed_entry(entry: LogEntry) -> EntryToApply {
    let LogEntry { index, term, kind, data } = entry;
    let entry = match kind {
        EntryKind::Normal if data.is_empty() => CommittedEntry::Empty,
        EntryKind::Normal => CommittedEntry::Data(data),
        EntryKind::Membership => match MembershipChange::decode(&data) {
            Ok(change) => CommittedEntry::Membership(change),
            // Invariant: `message::decode`, `check_recovered` and `propose_membership` reject all
            // other data.
            Err(_) => CommittedEntry::Empty,
        },
    };
    EntryToApply { index, term, entry }
}
