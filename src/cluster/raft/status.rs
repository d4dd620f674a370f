//! The state of a node, for its callers and for operators.

use crate::raft::store::member_from_crate;
use crate::raft::{ConfState, LogEntry, LogPosition, RaftNode};
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use raft::{ProgressState, StateRole};

/// The role of a node in Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// The node follows a leader, or waits for one.
    Follower,
    /// The node asks whether it could win an election (Raft thesis, 9.6).
    PreCandidate,
    /// The node is a candidate in an election.
    Candidate,
    /// The node is the leader.
    Leader,
}

/// The way in which the leader sends the log to a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerState {
    /// The leader looks for the last entry that both logs have in common.
    Probe,
    /// The leader sends new entries at once.
    Replicate,
    /// The leader waits until the member has received a snapshot.
    Snapshot,
}

/// The progress of a member, as the leader knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PeerProgress {
    /// The member.
    pub(crate) member: Incarnation,
    /// The last entry that is known to be durable on the member.
    pub(crate) matched: LogIndex,
    /// The way in which the leader sends the log.
    pub(crate) state: PeerState,
    /// True if the leader has received a message from the member in the current election timeout.
    pub(crate) recently_active: bool,
}

/// The Raft state of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RaftStatus {
    /// The Raft id of the node.
    pub(crate) id: Incarnation,
    /// The role of the node.
    pub(crate) role: Role,
    /// The current term.
    pub(crate) term: Term,
    /// The leader that it knows. This is the node itself if it is the leader.
    pub(crate) leader: Option<Incarnation>,
    /// The member that it voted for in this term.
    pub(crate) vote: Option<Incarnation>,
    /// The index of the first entry in memory.
    pub(crate) first_index: LogIndex,
    /// The index of the last entry of the log.
    pub(crate) last_index: LogIndex,
    /// The index of the last durable entry.
    pub(crate) persisted: LogIndex,
    /// The index of the last entry that is known to be committed.
    pub(crate) committed: LogIndex,
    /// The index of the last applied entry.
    pub(crate) applied: LogIndex,
    /// The members of the cluster.
    pub(crate) conf_state: ConfState,
    /// The member to which leadership is being transferred.
    pub(crate) transferring_to: Option<Incarnation>,
    /// The progress of all members, in the order of their ids. Empty if this node is not the
    /// leader.
    pub(crate) peers: Vec<PeerProgress>,
}

/// Queries.
impl RaftNode {
    /// Returns the Raft id of this node.
    pub(crate) fn id(&self) -> Incarnation {
        Incarnation(self.raw.raft.id)
    }

    /// Returns whether this node is the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// Returns whether this node is a voter.
    pub(crate) fn is_voter(&self) -> bool {
        self.raw.raft.promotable()
    }

    /// Returns the current term.
    pub(crate) fn term(&self) -> Term {
        Term(self.raw.raft.term)
    }

    /// Returns the leader that this node knows. This is the node itself if it is the leader.
    pub(crate) fn leader(&self) -> Option<Incarnation> {
        member_from_crate(self.raw.raft.leader_id)
    }

    /// Returns the highest index that is known to be committed.
    pub(crate) fn committed(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.committed)
    }

    /// Returns the last index of the log.
    pub(crate) fn last_index(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.last_index())
    }

    /// Returns the entry at `index`, if a `Ready` has returned it and it is still in memory.
    pub(crate) fn entry(&self, index: LogIndex) -> Option<&LogEntry> {
        self.raw.store().entry(index)
    }

    /// Returns the position of the last entry. Members exchange it when they connect (PROTOCOL M3).
    pub(crate) fn last_position(&self) -> LogPosition {
        let log = &self.raw.raft.raft_log;
        LogPosition { index: LogIndex(log.last_index()), term: Term(log.last_term()) }
    }

    /// Returns the term of an entry that is in memory.
    pub(crate) fn term_at(&self, index: LogIndex) -> Option<Term> {
        let log = &self.raw.raft.raft_log;
        let is_there = index.0 + 1 >= log.first_index() && index.0 <= log.last_index();
        log.term(index.0).ok().filter(|_| is_there).map(Term)
    }

    /// Returns whether an entry of the current term has been applied. A leader may not evaluate
    /// requests before that (PROTOCOL L1).
    #[cfg(test)]
    pub(crate) fn has_applied_in_term(&self) -> bool {
        self.raw.raft.apply_to_current_term()
    }

    /// Returns the members, according to the applied membership changes.
    pub(crate) fn conf_state(&self) -> ConfState {
        self.raw.store().conf_state()
    }

    /// Returns the member to which leadership is being transferred.
    pub(crate) fn transferring_to(&self) -> Option<Incarnation> {
        self.raw.raft.lead_transferee.map(Incarnation)
    }

    /// Returns the index of the last entry that is known to be durable on `member`. Only the leader
    /// knows it.
    pub(crate) fn matched(&self, member: Incarnation) -> Option<LogIndex> {
        let peer = self.raw.raft.prs().get(member.0).filter(|_| self.is_leader());
        peer.map(|peer| LogIndex(peer.matched))
    }

    /// Returns the whole state, for operators.
    pub(crate) fn status(&self) -> RaftStatus {
        let raft = &self.raw.raft;
        RaftStatus {
            id: self.id(),
            role: match raft.state {
                StateRole::Follower => Role::Follower,
                StateRole::PreCandidate => Role::PreCandidate,
                StateRole::Candidate => Role::Candidate,
                StateRole::Leader => Role::Leader,
            },
            term: self.term(),
            leader: self.leader(),
            vote: member_from_crate(raft.vote),
            first_index: LogIndex(raft.raft_log.first_index()),
            last_index: self.last_index(),
            persisted: LogIndex(raft.raft_log.persisted),
            committed: self.committed(),
            applied: LogIndex(raft.raft_log.applied),
            conf_state: self.conf_state(),
            transferring_to: self.transferring_to(),
            peers: self.peers(),
        }
    }

    fn peers(&self) -> Vec<PeerProgress> {
        if !self.is_leader() {
            return Vec::new();
        }
        let mut peers: Vec<PeerProgress> = self
            .raw
            .raft
            .prs()
            .iter()
            .map(|(id, peer)| PeerProgress {
                member: Incarnation(*id),
                matched: LogIndex(peer.matched),
                state: match peer.state {
                    ProgressState::Probe => PeerState::Probe,
                    ProgressState::Replicate => PeerState::Replicate,
                    ProgressState::Snapshot => PeerState::Snapshot,
                },
                recently_active: peer.recent_active || *id == self.raw.raft.id,
            })
            .collect();
        peers.sort_unstable_by_key(|peer| peer.member);
        peers
    }
}
