//! Reduces the number of messages. The `raft` crate creates one message for each proposed entry, and answers
//! each new commit index.
//!
//! The option `batch_append` of the crate is not usable: it also adds entries to a waiting message
//! that has none, even if they do not follow the position in this message.

use crate::limits::RAFT_MESSAGE_BYTES;
use crate::raft::{RaftNode, large};
use raft::eraftpb::{Entry, Message, MessageType};
use std::collections::BTreeMap;

/// Joins consecutive entries for the same receiver into one message, up to the size limit of a
/// message. The messages stay in their order.
pub(super) fn join_appends(messages: Vec<Message>) -> Vec<Message> {
    let mut joined: Vec<Message> = Vec::with_capacity(messages.len());
    // For each receiver: the position of its last message in `joined`, and the size of the entries
    // in it.
    let mut last: BTreeMap<u64, (usize, u64)> = BTreeMap::new();
    for message in messages {
        let bytes = entry_bytes(&message);
        let before = last.get_mut(&message.to);
        if let Some((position, sum)) = before
            && let Some(earlier) = joined.get_mut(*position)
            && sum.saturating_add(bytes) <= RAFT_MESSAGE_BYTES
            && follows(earlier, &message)
        {
            earlier.entries.extend(message.entries);
            earlier.commit = message.commit;
            *sum = sum.saturating_add(bytes);
        } else {
            last.insert(message.to, (joined.len(), bytes));
            joined.push(message);
        }
    }
    joined
}

/// Returns whether both messages append entries to the same log, and the second continues the
/// first.
fn follows(first: &Message, second: &Message) -> bool {
    let are_appends = [first, second].iter().all(|message| {
        message.get_msg_type() == MessageType::MsgAppend && message.term == first.term
    });
    let end = first
        .entries
        .last()
        .map_or((first.index, first.log_term), |entry| (entry.index, entry.term));
    are_appends && end == (second.index, second.log_term) && first.commit <= second.commit
}

fn entry_bytes(message: &Message) -> u64 {
    let bytes = |entry: &Entry| large::length(entry).unwrap_or(entry.data.len());
    u64::try_from(message.entries.iter().map(bytes).sum::<usize>()).unwrap_or(u64::MAX)
}

impl RaftNode {
    /// Drops the answer to a message that has only raised the commit index. The new messages begin at
    /// `from`. If the leader does need an answer, it repeats the message after the next heartbeat, and
    /// then the commit index stays as it is.
    pub(super) fn drop_acknowledgement(&mut self, from: usize) {
        let is_acknowledgement = |message: &mut Message| {
            message.get_msg_type() == MessageType::MsgAppendResponse && !message.reject
        };
        self.raw.raft.msgs.extract_if(from.., is_acknowledgement).for_each(drop);
    }
}

#[cfg(test)]
mod tests {
    use super::join_appends;
    use crate::limits::RAFT_MESSAGE_BYTES;
    use raft::eraftpb::{Entry, Message, MessageType};

    /// Returns a message that appends `count` entries of term 1 after `index`. Each has `bytes`
    /// bytes.
    fn append(to: u64, index: u64, count: u64, bytes: usize) -> Message {
        let entry = |index| Entry { index, term: 1, data: vec![0; bytes], ..Entry::default() };
        Message {
            msg_type: i32::from(MessageType::MsgAppend),
            to,
            term: 2,
            index,
            log_term: 1,
            commit: index,
            entries: (index + 1..=index + count).map(entry).collect(),
            ..Message::default()
        }
    }

    fn heartbeat(to: u64) -> Message {
        Message {
            msg_type: i32::from(MessageType::MsgHeartbeat),
            to,
            term: 2,
            ..Message::default()
        }
    }

    /// Joins the messages, and returns the receiver, the index and the number of entries of each.
    fn joined(messages: Vec<Message>) -> Vec<(u64, u64, usize)> {
        let joined = join_appends(messages).into_iter();
        joined.map(|message| (message.to, message.index, message.entries.len())).collect()
    }

    #[test]
    fn consecutive_entries_are_joined_for_each_receiver() {
        let messages =
            vec![append(2, 5, 1, 9), append(3, 5, 1, 9), append(2, 6, 2, 9), append(3, 6, 1, 9)];
        assert_eq!(joined(messages), [(2, 5, 3), (3, 5, 2)]);
        let commit = vec![append(2, 5, 1, 9), append(2, 6, 0, 9)];
        let [message] = &join_appends(commit)[..] else { panic!("the messages were not joined") };
        assert_eq!((message.commit, message.entries.len()), (6, 1));
    }

    #[test]
    fn other_messages_stay_separate_and_in_order() {
        // The member rejected an entry, so the leader sends earlier ones.
        let back = vec![append(2, 6, 0, 9), append(2, 3, 2, 9), append(2, 5, 1, 9)];
        assert_eq!(joined(back), [(2, 6, 0), (2, 3, 3)]);
        let gap = vec![append(2, 5, 1, 9), append(2, 7, 1, 9)];
        assert_eq!(joined(gap), [(2, 5, 1), (2, 7, 1)]);
        let between = vec![append(2, 5, 1, 9), heartbeat(2), append(2, 6, 1, 9)];
        assert_eq!(joined(between), [(2, 5, 1), (2, 0, 0), (2, 6, 1)]);
        let mut later = append(2, 6, 1, 9);
        later.term = 3;
        assert_eq!(joined(vec![append(2, 5, 1, 9), later]).len(), 2);
    }

    #[test]
    fn a_joined_message_stays_within_its_limit() {
        let bytes = usize::try_from(RAFT_MESSAGE_BYTES / 2).unwrap();
        let messages = (0..5).map(|index| append(2, index, 1, bytes)).collect();
        assert_eq!(joined(messages), [(2, 0, 2), (2, 2, 2), (2, 4, 1)]);
    }
}
