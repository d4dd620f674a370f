//! Checks that two logs with an entry of the same index and term contain the same entry there.
//!
//! Raft relies on this (Raft, 5.3: log matching), because a term has only one leader. But a member
//! whose disk is an older copy may have forgotten its vote, and then a term can have two leaders.
//! Without this check, the members would have different data from then on, and not notice it.
//!
//! Each message with entries states the checksum of the entry before them, and each vote that of the last
//! entry that the voter has committed. A checksum cannot be computed if the entry is known only from a
//! snapshot. Then nothing is compared.

use crate::raft::LogPosition;
use crate::raft::{EntryPayload, RaftNode, StepError, large};
use quorate_model::base::ids::{LogIndex, Term};
use raft::eraftpb::{Message, MessageType};

/// The part of an entry that its checksum depends on. It contains the request and, for a change of
/// running, the digests of the data.
const CHECKSUMMED_BYTES: usize = 8192;

/// A CRC-32 that differs for different entries with the same index and term.
pub(super) type Checksum = u32;

/// Returns the checksum of an entry. The first entry of each leader is empty, so its checksum depends on the
/// entry before it, which has the checksum `before`.
pub(super) fn checksum(term: Term, data: &[u8], before: Option<Checksum>) -> Option<Checksum> {
    if !data.is_empty() {
        return Some(crc32fast::hash(data.get(..CHECKSUMMED_BYTES).unwrap_or(data)));
    }
    let mut hasher = crc32fast::Hasher::new_with_initial(before?);
    hasher.update(&term.0.to_le_bytes());
    Some(hasher.finalize())
}

/// Returns the checksum of an entry in the log of this member, if it is known.
pub(super) type OwnChecksum<'a> = &'a dyn Fn(LogPosition) -> Option<Checksum>;

/// Returns whether this member has the entry at `message.index`, or cannot know it.
pub(super) fn matches_at_index(message: &Message, own: OwnChecksum<'_>) -> bool {
    matches(message.index, message.log_term, claimed_checksum(message), own)
}

/// Checks the entries of the leader that are already known here, and the one before them. `large`
/// is the data of the large entries.
pub(super) fn check_matching(
    message: &Message,
    large: &[EntryPayload],
    own: OwnChecksum<'_>,
) -> Result<(), StepError> {
    if !matches_at_index(message, own) {
        return Err(StepError::TwoLeaders { index: LogIndex(message.index) });
    }
    let mut before = claimed_checksum(message);
    let mut large = large.iter();
    for entry in &message.entries {
        let payload = large::length(entry).and_then(|_| large.next());
        let data = payload.map_or(entry.data.as_slice(), |payload| payload);
        before = checksum(Term(entry.term), data, before);
        if !matches(entry.index, entry.term, before, own) {
            return Err(StepError::TwoLeaders { index: LogIndex(entry.index) });
        }
    }
    Ok(())
}

fn matches(index: u64, term: u64, claimed: Option<Checksum>, own: OwnChecksum<'_>) -> bool {
    let known = claimed.and_then(|_| own(LogPosition { index: LogIndex(index), term: Term(term) }));
    known.is_none() || known == claimed
}

/// Returns the checksum in a message. There is none if the sender does not know it.
fn claimed_checksum(message: &Message) -> Option<Checksum> {
    message.context.as_slice().try_into().ok().map(Checksum::from_le_bytes)
}

impl RaftNode {
    /// Returns the checksum of an entry as messages state it. It is empty if the checksum is not known.
    pub(super) fn encoded_checksum(&self, index: u64, term: u64) -> Vec<u8> {
        let checksum =
            self.raw.store().checksum(LogPosition { index: LogIndex(index), term: Term(term) });
        checksum.map(|checksum| checksum.to_le_bytes().to_vec()).unwrap_or_default()
    }

    /// States the last committed entry in the votes among the new messages, which begin at `from`.
    /// This must happen when the vote is given: the candidate need not have later entries.
    pub(super) fn add_committed_to_votes(&mut self, from: usize) {
        let is_vote = |message: &Message| {
            let kind = message.get_msg_type();
            !message.reject
                && (kind == MessageType::MsgRequestVoteResponse
                    || kind == MessageType::MsgRequestPreVoteResponse)
        };
        if !self.raw.raft.msgs.iter().skip(from).any(is_vote) {
            return;
        }
        let (index, term) = self.raw.raft.raft_log.commit_info();
        let checksum = self.encoded_checksum(index, term);
        for vote in self.raw.raft.msgs.iter_mut().skip(from).filter(|message| is_vote(message)) {
            (vote.index, vote.log_term, vote.context) = (index, term, checksum.clone());
        }
    }
}
