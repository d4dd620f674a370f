//! Raft messages between members, and the checks before the `raft` crate receives them.
//!
//! The crate trusts its peers, so a frame that no correct peer sends can make it panic. A member
//! whose disk was wiped or restored is not a correct peer. Therefore, everything that would make
//! the crate panic is rejected here.

use crate::raft::log_matching::{OwnChecksum, check_matching, matches_at_index};
use crate::raft::node::EntryCheck;
use crate::raft::{ConfState, EntryPayload, LogPosition, MembershipChange, large};
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use raft_prost::Message as _;

/// An upper limit for indexes and terms in a frame, so that calculations with them never overflow.
const NUMBER_MAX: u64 = 1 << 60;
/// The number of terms that a message may be ahead of this member. That many elections would take a
/// month. Without the limit, one wrong message could use up all terms.
const TERMS_AHEAD_MAX: u64 = 1 << 24;

/// A message to a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Outgoing {
    /// The receiver.
    pub(crate) to: Incarnation,
    /// The kind of the message. The transport treats some kinds differently.
    pub(crate) kind: MessageKind,
    /// The encoded message, for `RaftNode::step` of the receiver.
    pub(crate) frame: Vec<u8>,
    /// The data of the large entries, in their order. It is sent beside the frame, and `step` needs
    /// both.
    pub(crate) large: Vec<EntryPayload>,
}

/// The kind of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageKind {
    /// New entries.
    Append,
    /// The same message without entries. It usually brings a new commit index.
    Commit,
    /// The receiver first needs the snapshot at this index. Report the result to
    /// `RaftNode::snapshot_sent`.
    Snapshot(LogIndex),
    /// A heartbeat, or its answer.
    Heartbeat,
    /// A message of an election or a leadership transfer.
    Election,
    /// Any other answer, or a request for a read index.
    Other,
}

/// The reason why a frame was rejected. The state machine is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StepError {
    /// No correct peer sends such a frame.
    #[error("a Raft message of member {from} is not valid: {reason}")]
    Malformed {
        /// The sender.
        from: Incarnation,
        /// The error in the frame.
        reason: &'static str,
    },
    /// This kind of message is never sent between members (PROTOCOL F7: proposals are not
    /// forwarded).
    #[error("a Raft message of member {from} has a kind that peers must not send")]
    NotForPeers {
        /// The sender.
        from: Incarnation,
    },
    /// The sender answers, but is not a member.
    #[error("received a Raft answer from {from}, which is not a member")]
    NotAMember {
        /// The sender.
        from: Incarnation,
    },
    /// A member has committed entries that this leader never had. Its next heartbeat tells the member
    /// where the log of this leader ends.
    #[error("member {from} acknowledges entries that were never sent")]
    NeverSent {
        /// The sender.
        from: Incarnation,
    },
    /// This member could never apply the entry. If it were in the log, the member could not start
    /// again.
    #[error("entry {index} of member {from} was rejected: {reason}")]
    Unreadable {
        /// The sender.
        from: Incarnation,
        /// The index of the entry.
        index: LogIndex,
        /// The error in the entry.
        reason: String,
    },
    /// The leader knows that this member had more entries, so its disk was wiped or restored. It
    /// must stop using this incarnation (PROTOCOL F39, M3).
    #[error(
        "this member has lost entries: the leader counts on entry {needed}, but the log ends at \
         {last}"
    )]
    LogLost {
        /// The entry that the leader expects here.
        needed: LogIndex,
        /// The last entry of this member.
        last: LogIndex,
    },
    /// The leader has another entry than the one that is committed here, or none. One of the two
    /// logs was lost or forged. This member must stop taking part.
    #[error("entry {index} of the leader contradicts a committed entry")]
    CommittedConflict {
        /// The index of the entry.
        index: LogIndex,
    },
    /// This member asked for a vote, and lacks an entry that the voter has committed, or has another
    /// one there. It must not lead with this vote. If the disk of a member was an older copy, the
    /// other members decide which of the two logs continues. Otherwise a majority has the entry, and
    /// one of them will lead.
    #[error(
        "its committed log entry {index} is missing here, or differs. If this lasts, the disk of a \
         member is an older copy, and a majority of members with the same log is needed"
    )]
    OtherHistory {
        /// The index of the entry.
        index: LogIndex,
    },
    /// The leader's log has another entry of the same index and term. So that term had two leaders,
    /// because a member whose disk was restored has voted twice. This member must stop taking part.
    #[error(
        "entry {index} of the leader differs from the one here, although both have the same term: \
         the disk of a member is an older copy, and has forgotten a vote"
    )]
    TwoLeaders {
        /// The index of the entry.
        index: LogIndex,
    },
}

/// The state of the receiving node, as far as the checks need it.
pub(super) struct ReceiverState<'a> {
    pub(super) id: Incarnation,
    pub(super) term: Term,
    pub(super) is_leader: bool,
    pub(super) last: LogIndex,
    pub(super) committed: LogIndex,
    /// Returns the term at an index, or 0 if it is not known.
    pub(super) term_at: &'a dyn Fn(u64) -> u64,
    pub(super) checksum: OwnChecksum<'a>,
    pub(super) check: &'a EntryCheck,
}

/// Returns the position of the last entry in a frame that appends entries.
pub(super) fn last_entry(frame: &[u8]) -> Option<LogPosition> {
    let message = Message::decode(frame).ok()?;
    let last = message.entries.last()?;
    (message.get_msg_type() == MessageType::MsgAppend)
        .then_some(LogPosition { index: LogIndex(last.index), term: Term(last.term) })
}

/// Decodes a message and checks that it cannot harm the `raft` crate.
pub(super) fn decode(
    from: Incarnation,
    frame: &[u8],
    large: &[EntryPayload],
    receiver: &ReceiverState<'_>,
) -> Result<Message, StepError> {
    let malformed = |reason| StepError::Malformed { from, reason };
    let Ok(message) = Message::decode(frame) else { return Err(malformed("it cannot be decoded")) };
    if message.from != from.0 || message.to != receiver.id.0 || from.0 == 0 {
        return Err(malformed("its sender or receiver does not match the connection"));
    }
    let Some(kind) = MessageType::from_i32(message.msg_type) else {
        return Err(malformed("its kind is unknown"));
    };
    check_range(&message).map_err(malformed)?;
    if message.term > receiver.term.0.saturating_add(TERMS_AHEAD_MAX) {
        return Err(malformed("its term is too far ahead"));
    }
    match kind {
        MessageType::MsgAppend => check_append(from, &message, receiver)?,
        MessageType::MsgAppendResponse => {
            let is_of_leader = receiver.is_leader && message.term == receiver.term.0;
            if is_of_leader && message.index > receiver.last.0 {
                return Err(StepError::NeverSent { from });
            }
        }
        MessageType::MsgHeartbeat => check_heartbeat(&message, receiver)?,
        MessageType::MsgSnapshot => check_snapshot(&message).map_err(malformed)?,
        MessageType::MsgReadIndex | MessageType::MsgReadIndexResp => {
            check_read_index(&message).map_err(malformed)?;
        }
        MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse => {
            check_vote(&message, receiver)?;
        }
        MessageType::MsgHeartbeatResponse
        | MessageType::MsgRequestVote
        | MessageType::MsgRequestPreVote
        | MessageType::MsgTimeoutNow => {}
        // Members never send these: they are for the node itself, or forward a request to the
        // leader.
        MessageType::MsgHup
        | MessageType::MsgBeat
        | MessageType::MsgPropose
        | MessageType::MsgUnreachable
        | MessageType::MsgSnapStatus
        | MessageType::MsgCheckQuorum
        | MessageType::MsgTransferLeader => return Err(StepError::NotForPeers { from }),
    }
    check_term(kind, &message).map_err(malformed)?;
    let entries_belong = matches!(
        kind,
        MessageType::MsgAppend | MessageType::MsgReadIndex | MessageType::MsgReadIndexResp
    );
    if !entries_belong && !message.entries.is_empty() {
        return Err(malformed("its kind must not have entries"));
    }
    check_large(&message, large).map_err(malformed)?;
    if kind == MessageType::MsgAppend && message.term >= receiver.term.0 {
        check_matching(&message, large, receiver.checksum)?;
        check_content(from, &message, receiver)?;
    }
    Ok(message)
}

/// Checks that this member can apply each new entry. The caller of `RaftNode::step` has already
/// checked the large ones.
fn check_content(
    from: Incarnation,
    message: &Message,
    receiver: &ReceiverState<'_>,
) -> Result<(), StepError> {
    for entry in &message.entries {
        let is_known = (receiver.term_at)(entry.index) == entry.term;
        if is_known || large::length(entry).is_some() {
            continue;
        }
        let checked = if entry.entry_type == i32::from(EntryType::EntryConfChangeV2) {
            // Never fails here: an earlier check has decoded the change.
            MembershipChange::decode(&entry.data)
                .map_or(Ok(()), |change| (receiver.check)(change.context()))
        } else if entry.data.is_empty() {
            // The first entry of a new leader is empty.
            Ok(())
        } else {
            (receiver.check)(&entry.data)
        };
        let index = LogIndex(entry.index);
        checked.map_err(|reason| StepError::Unreadable { from, index, reason })?;
    }
    Ok(())
}

/// Converts a message of the `raft` crate, with the data of its large entries.
pub(super) fn encode(message: &Message, large: Vec<EntryPayload>) -> Outgoing {
    let kind = match message.get_msg_type() {
        MessageType::MsgAppend if message.entries.is_empty() => MessageKind::Commit,
        MessageType::MsgAppend => MessageKind::Append,
        MessageType::MsgSnapshot => {
            MessageKind::Snapshot(LogIndex(message.get_snapshot().get_metadata().index))
        }
        MessageType::MsgHeartbeat | MessageType::MsgHeartbeatResponse => MessageKind::Heartbeat,
        MessageType::MsgRequestVote
        | MessageType::MsgRequestVoteResponse
        | MessageType::MsgRequestPreVote
        | MessageType::MsgRequestPreVoteResponse
        | MessageType::MsgTimeoutNow => MessageKind::Election,
        MessageType::MsgHup
        | MessageType::MsgBeat
        | MessageType::MsgPropose
        | MessageType::MsgAppendResponse
        | MessageType::MsgUnreachable
        | MessageType::MsgSnapStatus
        | MessageType::MsgCheckQuorum
        | MessageType::MsgTransferLeader
        | MessageType::MsgReadIndex
        | MessageType::MsgReadIndexResp => MessageKind::Other,
    };
    Outgoing { to: Incarnation(message.to), kind, frame: message.encode_to_vec(), large }
}

fn check_range(message: &Message) -> Result<(), &'static str> {
    let numbers = [
        message.term,
        message.log_term,
        message.index,
        message.commit,
        message.commit_term,
        message.request_snapshot,
        message.reject_hint,
    ];
    if numbers.iter().any(|number| *number >= NUMBER_MAX) {
        return Err("a number in it is out of range");
    }
    Ok(())
}

/// Checks that the term is present. The `raft` crate would treat a message without a term as one of
/// its own.
fn check_term(kind: MessageType, message: &Message) -> Result<(), &'static str> {
    match (kind == MessageType::MsgReadIndex, message.term) {
        (true, 0) => Ok(()),
        (true, _) => Err("a request for a read index must not have a term"),
        (false, 0) => Err("its term is missing"),
        (false, _) => Ok(()),
    }
}

fn check_append(
    from: Incarnation,
    message: &Message,
    receiver: &ReceiverState<'_>,
) -> Result<(), StepError> {
    let malformed = |reason| StepError::Malformed { from, reason };
    // Only index 0 has term 0. If another position in the message had term 0, the crate would take it
    // for a valid one.
    if (message.index == 0) != (message.log_term == 0) || message.log_term > message.term {
        return Err(malformed("its entries follow an impossible position"));
    }
    let mut before = (message.index, message.log_term);
    for entry in &message.entries {
        let follows = entry.index == before.0 + 1
            && entry.term >= before.1.max(1)
            && entry.term <= message.term;
        if !follows {
            return Err(malformed("its entries are not consecutive"));
        }
        check_entry(entry).map_err(malformed)?;
        before = (entry.index, entry.term);
    }
    if message.term < receiver.term.0 {
        return Ok(());
    }
    let claimed = message.entries.iter().map(|entry| (entry.index, entry.term));
    let conflict = claimed.chain([(message.index, message.log_term)]).find(|(index, term)| {
        let known = (receiver.term_at)(*index);
        *index <= receiver.committed.0 && known != 0 && known != *term
    });
    match conflict {
        Some((index, _)) => Err(StepError::CommittedConflict { index: LogIndex(index) }),
        None => Ok(()),
    }
}

fn check_entry(entry: &Entry) -> Result<(), &'static str> {
    let is_plain = entry.context.is_empty() || large::length(entry).is_some();
    if !is_plain || entry.sync_log {
        return Err("an entry has unsupported fields");
    }
    match EntryType::from_i32(entry.entry_type) {
        Some(EntryType::EntryNormal) => Ok(()),
        Some(EntryType::EntryConfChangeV2) => MembershipChange::decode(&entry.data).map(drop),
        Some(EntryType::EntryConfChange) | None => Err("an entry has an unsupported kind"),
    }
}

/// Checks that the data beside the frame belongs to the large entries in it.
fn check_large(message: &Message, large: &[EntryPayload]) -> Result<(), &'static str> {
    let claimed = message.entries.iter().filter_map(large::length);
    if !claimed.eq(large.iter().map(|payload| payload.len())) {
        return Err("the data beside it does not match its entries");
    }
    Ok(())
}

fn check_heartbeat(message: &Message, receiver: &ReceiverState<'_>) -> Result<(), StepError> {
    if message.term >= receiver.term.0 && message.commit > receiver.last.0 {
        return Err(StepError::LogLost { needed: LogIndex(message.commit), last: receiver.last });
    }
    // The end of the leader's log, if the leader has to say it (see `RaftNode::members_ahead`).
    if message.term >= receiver.term.0 && (1..receiver.committed.0).contains(&message.index) {
        return Err(StepError::CommittedConflict { index: LogIndex(message.index + 1) });
    }
    Ok(())
}

/// Checks that this candidate has the last entry that the voter has committed. The vote states it.
fn check_vote(message: &Message, receiver: &ReceiverState<'_>) -> Result<(), StepError> {
    let index = LogIndex(message.index);
    let known = (receiver.term_at)(message.index);
    let differs = known != 0 && known != message.log_term;
    if differs || index > receiver.last || !matches_at_index(message, receiver.checksum) {
        return Err(StepError::OtherHistory { index });
    }
    Ok(())
}

fn check_snapshot(message: &Message) -> Result<(), &'static str> {
    let snapshot = message.get_snapshot();
    let meta = snapshot.get_metadata();
    if meta.index == 0 || meta.term == 0 || meta.index >= NUMBER_MAX || meta.term > message.term {
        return Err("the position of its snapshot is impossible");
    }
    if !snapshot.data.is_empty() {
        return Err("its snapshot must not contain data");
    }
    if meta.get_conf_state().auto_leave {
        return Err("its snapshot has an unsupported kind of configuration");
    }
    ConfState::from_crate(meta.get_conf_state()).inconsistency().map_or(Ok(()), Err)
}

fn check_read_index(message: &Message) -> Result<(), &'static str> {
    match message.entries.as_slice() {
        [entry] if !entry.data.is_empty() => Ok(()),
        _ => Err("a read index message must have exactly one context"),
    }
}
