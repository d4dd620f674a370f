//! The step outside Raft with which one of two voters goes on alone (PROTOCOL P4).

use crate::raft::{MembershipChange, RaftNode};
use quorate_model::base::ids::{LogIndex, Term};
use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use raft_prost::Message as _;

impl RaftNode {
    /// Returns the changes of members in the log that are not applied yet, committed or not.
    pub(crate) fn unapplied_changes(&self) -> Vec<MembershipChange> {
        let stored = self.raw.store().changes_after(self.applied);
        let received = (self.raw.raft.raft_log.unstable.entries.iter())
            .filter(|entry| entry.get_entry_type() == EntryType::EntryConfChangeV2)
            .map(|entry| entry.data.as_slice());

        stored.chain(received).filter_map(|data| MembershipChange::decode(data).ok()).collect()
    }

    /// Returns the term for `force_change`, or `None` while a write is not durable.
    pub(crate) fn term_to_force(&self) -> Option<Term> {
        self.log_is_durable().then(|| Term(self.term().0.saturating_add(1)))
    }

    /// Begins `term`, appends `change` after the entry `last`, and commits the log without anybody
    /// else. The next `Ready` makes all of this durable in one write. Returns the index of the change.
    ///
    /// The caller must know that this log has every committed entry, and that no other member can
    /// commit one without this node.
    pub(crate) fn force_change(
        &mut self,
        term: Term,
        last: LogIndex,
        change: &MembershipChange,
    ) -> LogIndex {
        assert_eq!(Some(term), self.term_to_force(), "the log must be durable, and the term new");

        let index = last.0.saturating_add(1);
        let data = change.to_crate().encode_to_vec();
        let mut entry = Entry { index, term: term.0, data, ..Entry::default() };
        entry.set_entry_type(EntryType::EntryConfChangeV2);

        // With this vote, nobody else can become the leader of the term.
        let raft = &mut self.raw.raft;
        raft.become_follower(term.0, 0);
        raft.vote = raft.id;
        raft.pending_request_snapshot = 0;

        raft.raft_log.persisted = last.0;
        raft.raft_log.append(&[entry]);
        raft.raft_log.commit_to(index);

        self.renew_timeout();
        LogIndex(index)
    }

    /// Returns whether this node is the only voter, according to the applied changes.
    pub(crate) fn is_only_voter(&self) -> bool {
        self.is_voter() && self.raw.raft.prs().is_singleton()
    }

    /// Returns whether this node has voted for another one in this term, or follows one.
    pub(crate) fn supports_another(&self) -> bool {
        let raft = &self.raw.raft;
        [raft.vote, raft.leader_id].iter().any(|member| ![0, raft.id].contains(member))
    }
}

/// Returns whether only a leader sends such a frame.
pub(crate) fn is_leader_frame(frame: &[u8]) -> bool {
    let kind =
        Message::decode(frame).ok().and_then(|message| MessageType::from_i32(message.msg_type));
    matches!(
        kind,
        Some(MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot)
    )
}
