//! Lets a follower commit before its leader sends the commit index (PROTOCOL ST).
//!
//! Of two or three voters, the leader and any other one are a majority. So an entry of the present term is
//! committed as soon as both have it on their disks. The follower can learn that half a round trip before
//! the leader does, so the leader's commit index is no longer the highest.

use crate::raft::ready::ReadState;
use crate::raft::{LogPosition, RaftNode};
use crate::rules::{Rule, Rules};
use quorate_model::base::ids::{LogIndex, Term};
use raft::eraftpb::{Message, MessageType};

/// The most voters of which any two are a majority.
const VOTERS_MAX: usize = 3;

/// The durable entries that a leader has announced, and the reads that wait for their commit.
#[derive(Default)]
pub(super) struct Announcements {
    /// The last announcement that this node has sent or received. It is valid only in its term.
    last: LogPosition,
    /// True if this node has sent it. It then proves no second disk, also after the node has stepped down.
    is_own: bool,
    /// The highest commit index that any leader has stated, this node included.
    leader_commit: u64,
    /// The context of each request for a read index, with the last announcement before it. A
    /// request is held until the announced entry is committed.
    read_requests: Vec<(Vec<u8>, u64)>,
    local_read_states: Vec<ReadState>,
    read_responses: Vec<Message>,
    rules: Rules,
}

impl RaftNode {
    /// Lets the simulator plant bugs.
    pub(crate) fn set_rules(&mut self, rules: Rules) {
        self.announcements.rules = rules;
    }

    /// Returns the last durable entry of this leader, if it is new, and any other voter can commit it.
    pub(crate) fn position_to_announce(&self) -> Option<LogPosition> {
        let log = &self.raw.raft.raft_log;
        let durable = LogPosition { index: LogIndex(log.persisted), term: self.term() };
        if !self.is_leader() || durable.index.0 <= log.committed.max(self.announced_index()) {
            return None;
        }

        let members = self.raw.store().conf_state();
        let is_stable = !members.is_joint() && !self.has_pending_membership();
        let has_own_term = log.term(log.persisted) == Ok(self.term().0);
        (is_stable && has_own_term && members.voters.len() <= VOTERS_MAX).then_some(durable)
    }

    /// Records that another voter may commit up to here from now on.
    pub(crate) fn announce(&mut self, durable: LogPosition) {
        self.announcements.last = durable;
        self.announcements.is_own = true;
    }

    /// Handles the announcement of the leader.
    pub(crate) fn handle_stored(&mut self, durable: LogPosition) {
        if durable.term == self.term()
            && !self.is_leader()
            && durable.index.0 > self.announced_index()
        {
            self.announcements.last = durable;
            self.announcements.is_own = false;
            self.commit_stored();
        }
    }

    /// Returns whether a leader has committed this entry, and not only a follower.
    pub(crate) fn is_committed_by_leader(&self, index: LogIndex) -> bool {
        index.0 <= self.announcements.leader_commit || self.has_committed_as_leader(index)
    }

    /// Commits what is on the disks of this follower and of its leader.
    pub(super) fn commit_stored(&mut self) {
        let (Term(term), announced) = (self.term(), self.announced_index());
        let Announcements { is_own, rules, .. } = self.announcements;
        let is_own = self.is_leader() || is_own && rules.hold(Rule::OwnStoredProvesNothing);
        let log = &mut self.raw.raft.raft_log;

        // An entry with the term of the leader comes from it, and so do all before it.
        let index = announced.min(log.persisted);
        if !is_own && index > log.committed && log.term(index) == Ok(term) {
            log.commit_to(index);
        }
    }

    /// Inspects a message before the crate does. `leader_commit` is set if it comes from the leader.
    pub(super) fn observe_message(&mut self, message: &Message, leader_commit: Option<u64>) {
        if message.get_msg_type() == MessageType::MsgReadIndex {
            message.entries.iter().for_each(|context| self.record_read_request(&context.data));
        }
        if let Some(commit) = leader_commit {
            self.record_leader_commit(commit.max(message.get_snapshot().get_metadata().index));
        }
    }

    fn record_leader_commit(&mut self, commit: u64) {
        self.announcements.leader_commit = self.announcements.leader_commit.max(commit);
    }

    /// Records a request for a read index that has reached this node.
    pub(super) fn record_read_request(&mut self, context: &[u8]) {
        let announced = self.announced_index();
        let is_ahead = self.is_leader() && announced > self.committed().0;
        if is_ahead && self.announcements.rules.hold(Rule::ReadCoversStored) {
            self.announcements.read_requests.push((context.to_vec(), announced));
        }
    }

    /// Holds back read index responses until the leader has committed all that a follower may have
    /// applied. Raising the index in a response would be wrong, because the receiver commits up to it.
    pub(super) fn hold_read_indexes(&mut self) {
        let committed = self.committed();
        if self.has_committed_as_leader(committed) {
            self.record_leader_commit(committed.0);
        }

        let is_valid = self.is_leader() && self.announced_index() > 0;
        let covered = committed.0.min(self.announced_index());
        let Announcements { read_requests, local_read_states, read_responses, rules, .. } =
            &mut self.announcements;
        if !is_valid || !rules.hold(Rule::ReadCoversStored) {
            // The next leader gets the requests again.
            read_requests.clear();
            local_read_states.clear();
            read_responses.clear();
            return;
        }

        read_requests.retain(|(_, announced)| *announced > committed.0);
        let is_due = |context: &[u8]| read_requests.iter().all(|(open, _)| open != context);
        let raft = &mut self.raw.raft;

        let new = raft.read_states.drain(..);
        local_read_states
            .extend(new.map(|it| ReadState { index: LogIndex(it.index), context: it.request_ctx }));
        for ReadState { index, context } in
            local_read_states.extract_if(.., |it| is_due(&it.context))
        {
            raft.read_states
                .push(raft::ReadState { index: index.0.max(covered), request_ctx: context });
        }

        let is_answer = |it: &mut Message| it.get_msg_type() == MessageType::MsgReadIndexResp;
        read_responses.extend(raft.msgs.extract_if(.., is_answer));
        for answer in
            read_responses.extract_if(.., |it| it.entries.iter().all(|it| is_due(&it.data)))
        {
            raft.msgs.push(Message { index: answer.index.max(covered), ..answer });
        }
    }

    fn announced_index(&self) -> u64 {
        let LogPosition { index, term } = self.announcements.last;
        if term == self.term() { index.0 } else { 0 }
    }

    fn has_committed_as_leader(&self, index: LogIndex) -> bool {
        self.is_leader() && index <= self.committed() && self.raw.raft.commit_to_current_term()
    }
}
