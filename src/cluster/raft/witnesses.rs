//! Elections with witnesses, which win only if no other voter has their newest entries (PROTOCOL W5).
//!
//! The option `priority` of the `raft` crate compares only the lengths of logs. With it, a voter with
//! a long log from an old term and a witness with a short one from a new term reject each other for ever.

use crate::limits::IGNORED_PRE_VOTES_MAX;
use crate::raft::RaftNode;
use quorate_model::base::ids::Incarnation;
use raft::eraftpb::{Message, MessageType};

/// The part that witnesses take in the elections of this node.
#[derive(Debug, Default)]
pub(super) struct Witnesses {
    /// The witnesses, over which this node takes precedence in elections.
    others: Vec<Incarnation>,
    /// True if this node does not stand for election.
    pub(super) abstains: bool,
    /// The number of pre-votes that were ignored since this node has last known a leader.
    ignored_pre_votes: u32,
}

impl RaftNode {
    /// Sets the voters that should not lead, and whether this node stays out of elections.
    pub(crate) fn set_witnesses(&mut self, mut witnesses: Vec<Incarnation>, abstains: bool) {
        if witnesses.contains(&self.id()) {
            witnesses.clear();
        }
        (self.witnesses.others, self.witnesses.abstains) = (witnesses, abstains);
        if self.leader().is_some() {
            self.witnesses.ignored_pre_votes = 0;
        }
    }

    /// Returns true for the pre-vote of a witness whose log is not ahead, and counts it as ignored.
    pub(super) fn drop_pre_vote(&mut self, message: &Message) -> bool {
        let log = &self.raw.raft.raft_log;
        let must_drop = message.get_msg_type() == MessageType::MsgRequestPreVote
            && self.witnesses.others.contains(&Incarnation(message.from))
            && self.witnesses.ignored_pre_votes < IGNORED_PRE_VOTES_MAX
            && self.leader().is_none()
            && (log.last_term(), log.last_index()) >= (message.log_term, message.index);
        self.witnesses.ignored_pre_votes += u32::from(must_drop);
        must_drop
    }
}
