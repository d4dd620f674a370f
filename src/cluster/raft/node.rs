//! The Raft state machine of one member.

use crate::limits::RAFT_UNCOMMITTED_BYTES_MAX;
use crate::raft::election::ElectionTimeouts;
use crate::raft::follower_commit::Announcements;
use crate::raft::large::{self, LargeEntries};
use crate::raft::logger::logger;
use crate::raft::message::{self, ReceiverState};
use crate::raft::ready::{OutstandingReady, ReadyNumber};
use crate::raft::start::{RaftConfig, RaftStartError, check_recovered, crate_config};
use crate::raft::store::RaftStorage;
use crate::raft::witnesses::Witnesses;
use crate::raft::{
    ConfState, EntryPayload, LogPosition, MembershipChange, MembershipError, RecoveredLog,
    RoleChange, SnapshotMeta, StepError,
};
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{Changer, RawNode, SnapshotStatus, StateRole};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};

/// The largest size of an entry in the log, without its data.
const ENTRY_OVERHEAD_BYTES: usize = 64;

/// The reason why an entry was not proposed. The log is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProposeError {
    /// Only the leader can append entries, and only in the term that the caller expects (PROTOCOL
    /// L7).
    #[error("this member is not the leader of term {term}")]
    NotLeader {
        /// The term that the caller expected.
        term: Term,
    },
    /// Leadership is being transferred, or too many entries are uncommitted. Try again later.
    #[error("the proposal was dropped, try again later")]
    Dropped,
}

/// The reason why a read index could not be requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ReadIndexError {
    /// The context is empty. It is needed to match the answer to the request.
    #[error("the context of a read index must not be empty")]
    NoContext,
    /// No leader is known, or this leader has not committed an entry in its term yet.
    #[error("no leader can answer a read index request")]
    NoLeader,
}

/// The result of sending a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotDelivery {
    /// The snapshot is durable on the receiver, and its message has arrived too.
    Arrived,
    /// The snapshot did not arrive. It will be sent again.
    Failed,
}

/// The Raft state machine of one member. It receives events and returns a `Ready`.
///
/// Elections use pre-vote and check-quorum. Proposals are never forwarded. All random numbers come
/// from the seed.
pub(crate) struct RaftNode {
    pub(super) raw: RawNode<RaftStorage>,
    timeouts: ElectionTimeouts,
    pub(super) witnesses: Witnesses,
    pub(super) large: LargeEntries,
    pub(super) announcements: Announcements,
    /// The `Ready`s that were returned, but whose writes are not durable yet, in order.
    pub(super) outstanding: VecDeque<OutstandingReady>,
    /// The last `Ready` whose write is durable.
    pub(super) persisted: ReadyNumber,
    /// The last `Ready` that must be durable before any message may leave. It contains a new term
    /// or vote or, on a leader, a committed membership change.
    pub(super) send_barrier: ReadyNumber,
    /// The last index that was returned to be applied.
    pub(super) handed_out: LogIndex,
    /// The last index that the caller has applied.
    pub(super) applied: LogIndex,
    check: EntryCheck,
    /// The number of bytes of received entries that still fit on the disk.
    free_bytes: u64,
    /// True if some of the last received entries did not fit on the disk.
    lacks_space: bool,
    /// True if this node drops the new entries of the next message. It wants to request a snapshot,
    /// and the end of its log is not committed yet.
    awaits_commit: bool,
    /// The commit index that the leader of this term has stated.
    committed_by_leader: u64,
    /// Members that have committed entries beyond the end of this leader's log. One of the two logs
    /// comes from an older copy of a disk, and the member must learn of it.
    pub(super) members_ahead: BTreeSet<Incarnation>,
}

/// Checks whether the caller can apply an entry from another member. The error says why not.
pub(crate) type EntryCheck = Box<dyn Fn(&[u8]) -> Result<(), String> + Send>;

impl RaftNode {
    /// Creates a node that continues from `recovered`. It starts as a follower.
    pub(crate) fn new(
        config: &RaftConfig,
        recovered: RecoveredLog,
    ) -> Result<RaftNode, RaftStartError> {
        check_recovered(&recovered)?;
        let base = recovered.base().index;
        let store = RaftStorage::new(recovered, &config.voters);
        if !config.voters.is_empty()
            && let Some(flaw) = store.conf_state().inconsistency()
        {
            return Err(RaftStartError::Configuration(flaw.to_owned()));
        }
        let raw = RawNode::new(&crate_config(config, base), store, &logger())
            .map_err(|error| RaftStartError::Configuration(error.to_string()))?;
        let mut node = RaftNode {
            raw,
            timeouts: ElectionTimeouts::new(config.election_ticks, config.seed),
            witnesses: Witnesses::default(),
            large: LargeEntries::default(),
            announcements: Announcements::default(),
            outstanding: VecDeque::new(),
            persisted: ReadyNumber(0),
            send_barrier: ReadyNumber(0),
            handed_out: base,
            applied: base,
            check: Box::new(|_| Ok(())),
            free_bytes: u64::MAX,
            lacks_space: false,
            awaits_commit: false,
            committed_by_leader: 0,
            members_ahead: BTreeSet::new(),
        };
        node.renew_timeout();
        Ok(node)
    }

    /// Sets the check for entries of other members. Entries that fail it do not enter the log.
    pub(crate) fn check_entries_with(&mut self, check: EntryCheck) {
        self.check = check;
    }

    /// Sets the number of bytes that are available for entries of other members. Entries that do
    /// not fit are not acknowledged, so the leader sends them again.
    pub(crate) fn set_free_bytes(&mut self, bytes: u64) {
        self.free_bytes = bytes;
    }

    /// Returns whether this member falls behind because the last received entries did not fit on
    /// its disk.
    pub(crate) fn lacks_space(&self) -> bool {
        self.lacks_space && !self.is_leader()
    }

    /// Lets this node wait for about so many ticks, at least, before it stands for election or steps down.
    pub(crate) fn stretch_timeouts(&mut self, ticks: usize) {
        self.timeouts.stretched_ticks = ticks;
    }

    /// Advances the time by one tick.
    pub(crate) fn tick(&mut self) {
        self.timeouts.before_tick(&mut self.raw.raft);
        self.raw.tick();
        self.renew_timeout();
        let raft = &self.raw.raft;
        if !raft.promotable() || self.witnesses.abstains {
            // Other members forget a silent leader when they stand for election. A leader that has
            // lost its majority steps down without a message, and stays connected.
            if self.timeouts.is_long_expired(raft.election_elapsed) {
                self.forget_leader();
            }
            return;
        }

        let may_stand = !self.is_leader() && self.log_is_durable();
        if may_stand && self.timeouts.poll_expiry(raft.election_elapsed) {
            self.raw.raft.election_elapsed = 0;
            self.campaign();
        }
    }

    /// Returns whether this many ticks can pass without an election.
    pub(crate) fn has_timeout_beyond(&self, ticks: u64) -> bool {
        let raft = &self.raw.raft;
        let left = self.timeouts.shortest().saturating_sub(raft.election_elapsed);
        u64::try_from(left).is_ok_and(|left| left > ticks)
    }

    /// Returns the ticks until the next heartbeat, or until a multiple of `interval` since the last one.
    pub(crate) fn ticks_to_heartbeat(&self, interval: u64) -> u64 {
        let raft = &self.raw.raft;
        let [elapsed, timeout] = [raft.heartbeat_elapsed(), raft.heartbeat_timeout()]
            .map(|ticks| u64::try_from(ticks).unwrap_or_default());
        (interval - elapsed % interval).min(timeout.saturating_sub(elapsed)).max(1)
    }

    /// Starts an election now. The reason can be an operator, `init`, or a lost connection to the
    /// leader. Does nothing if this member is not a voter or its log is not durable.
    pub(crate) fn campaign(&mut self) {
        if self.raw.raft.promotable() && self.log_is_durable() {
            // This only fails if the storage fails, and our storage never does.
            let outcome = self.raw.campaign();
            assert!(outcome.is_ok(), "cannot start an election: {outcome:?}");
            self.renew_timeout();
        }
    }

    /// Forgets the leader after its connection was lost, so that this member can vote for another
    /// one at once. This is safe: if the leader is alive, its next heartbeat makes it known again.
    pub(crate) fn forget_leader(&mut self) {
        if !self.is_leader() {
            self.raw.raft.leader_id = 0;
        }
    }

    /// Treats `member` as alive while it works on something long. Otherwise, the others would
    /// replace a busy leader, or a leader would step down because it does not hear from busy
    /// members.
    pub(crate) fn mark_busy(&mut self, member: Incarnation) {
        let raft = &mut self.raw.raft;
        if raft.state == StateRole::Leader {
            if let Some(peer) = raft.mut_prs().get_mut(member.0) {
                peer.recent_active = true;
            }
        } else if raft.leader_id == member.0 {
            raft.election_elapsed = 0;
        }
    }

    /// Starts an election soon if this member hears nothing from the leader. Call this if the
    /// leader is probably gone.
    pub(crate) fn campaign_soon(&mut self) {
        self.timeouts.expire_soon(&self.raw.raft);
    }

    /// Returns whether the log already contains the entries of a frame.
    pub(crate) fn has_entries_of(&self, frame: &[u8]) -> bool {
        message::last_entry(frame).is_some_and(|LogPosition { index, term }| {
            self.raw.raft.raft_log.term(index.0).is_ok_and(|known| known == term.0)
        })
    }

    /// Processes a frame from the member `from`, whose identity was authenticated by its connection
    /// (PROTOCOL F41). `large` is the data of the large entries in the frame.
    pub(crate) fn step(
        &mut self,
        from: Incarnation,
        frame: &[u8],
        large: Vec<EntryPayload>,
    ) -> Result<(), StepError> {
        let log = &self.raw.raft.raft_log;
        let receiver = ReceiverState {
            id: self.id(),
            term: self.term(),
            is_leader: self.is_leader(),
            last: self.last_index(),
            committed: self.committed(),
            term_at: &|index| log.term(index).unwrap_or(0),
            checksum: &|position| self.raw.store().checksum(position),
            check: &self.check,
        };
        let decoded = message::decode(from, frame, &large, &receiver);
        if let Err(StepError::NeverSent { from }) = decoded {
            self.members_ahead.insert(from);
        }
        let mut message = decoded?;
        let has_no_voters = self.raw.store().conf_state().voters.is_empty();
        let begins_log = message.get_msg_type() == MessageType::MsgAppend && message.index == 0;
        if has_no_voters && begins_log {
            // The log does not contain the first members, so a node that does not know them must
            // wait for a snapshot.
            return Ok(());
        }
        if message.get_msg_type() == MessageType::MsgTimeoutNow && !self.log_is_durable() {
            return Ok(());
        }
        if self.drop_pre_vote(&message) {
            self.campaign_soon();
            return Ok(());
        }
        let is_append = message.get_msg_type() == MessageType::MsgAppend;
        let commit_before = (is_append && message.entries.is_empty()).then(|| self.committed());
        if is_append && message.term >= self.term().0 {
            self.drop_unstorable_entries(&mut message);
        }
        self.keep_large_entries(&message, large);
        let is_from_leader = matches!(
            message.get_msg_type(),
            MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot
        );
        let term = self.term();
        let leader_commit = (is_from_leader && message.term >= term.0).then_some(message.commit);
        if is_from_leader && message.term > term.0 {
            // The next leader may need the acknowledgements of this node.
            self.raw.raft.pending_request_snapshot = 0;
        }
        let is_old = message.get_msg_type() == MessageType::MsgSnapshot
            && message.get_snapshot().get_metadata().index < self.raw.raft.pending_request_snapshot;
        if is_old {
            return Ok(());
        }
        self.answer_heartbeat_without_log(&message);
        self.observe_message(&message, leader_commit);
        let answers_begin = self.raw.raft.msgs.len();
        let outcome = self.raw.step(message);
        self.add_committed_to_votes(answers_begin);
        if commit_before.is_some_and(|before| before < self.committed()) {
            self.drop_acknowledgement(answers_begin);
        }
        if self.term() != term {
            self.members_ahead.clear();
            self.raw.raft.pending_request_snapshot = 0;
            self.committed_by_leader = 0;
        }
        self.committed_by_leader = self.committed_by_leader.max(leader_commit.unwrap_or(0));
        self.renew_timeout();
        match outcome {
            Err(raft::Error::StepPeerNotFound) => Err(StepError::NotAMember { from }),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Appends an entry as the leader of `term`, and returns its index. Fails if this node is not
    /// the leader of that term. The `raft` crate alone would forward the proposal to another leader
    /// (PROTOCOL L7, F7).
    pub(crate) fn propose(&mut self, term: Term, data: Vec<u8>) -> Result<LogIndex, ProposeError> {
        assert!(!data.is_empty(), "only the first entry of a new leader may be empty");
        if !self.is_leader() || self.term() != term {
            return Err(ProposeError::NotLeader { term });
        }
        if large::is_large(&data) {
            return self.propose_large(term, data);
        }
        match self.raw.propose(Vec::new(), data) {
            Ok(()) => Ok(self.last_index()),
            Err(_) => Err(ProposeError::Dropped),
        }
    }

    /// Appends a large entry. The crate only gets its length. If no other large entry is
    /// uncommitted, the entry is accepted whatever its size.
    fn propose_large(&mut self, term: Term, data: Vec<u8>) -> Result<LogIndex, ProposeError> {
        let waiting =
            self.large.bytes().saturating_add(self.raw.store().large_bytes_after(self.committed()));
        let bytes = waiting.saturating_add(u64::try_from(data.len()).unwrap_or(u64::MAX));
        if waiting > 0 && bytes > RAFT_UNCOMMITTED_BYTES_MAX {
            return Err(ProposeError::Dropped);
        }
        let (context, length) = large::placeholder(&data);
        self.raw.propose(context, length).map_err(|_dropped| ProposeError::Dropped)?;
        let index = self.last_index();
        self.large.insert(LogPosition { index, term }, EntryPayload::from(data));
        Ok(index)
    }

    /// Appends a membership change as the leader of `term`, and returns its index.
    ///
    /// Rejects everything that the crate would replace with an empty entry, or that would fail when
    /// it is applied (PROTOCOL L9, F38).
    pub(crate) fn propose_membership(
        &mut self,
        term: Term,
        change: &MembershipChange,
    ) -> Result<LogIndex, MembershipError> {
        if !self.is_leader() || self.term() != term {
            return Err(MembershipError::NotLeader);
        }
        if self.has_pending_membership() {
            return Err(MembershipError::Pending);
        }
        self.check_membership(change)?;
        match self.raw.propose_conf_change(Vec::new(), change.to_crate()) {
            Ok(()) => Ok(self.last_index()),
            Err(_) => Err(MembershipError::Dropped),
        }
    }

    /// Returns whether a membership change is in progress, so that no other can be proposed. This
    /// is also true for a while after each election.
    pub(crate) fn has_pending_membership(&self) -> bool {
        self.raw.raft.has_pending_conf()
    }

    /// Applies a committed membership change, and returns the new members. Call this before
    /// `advance_applied`. An error is the same on every member, and leaves the membership
    /// unchanged.
    ///
    /// If the leader is not a voter after the change, it asks the best voter to take over, and
    /// becomes a follower (PROTOCOL A8, F37).
    pub(crate) fn apply_membership(
        &mut self,
        change: &MembershipChange,
    ) -> Result<ConfState, MembershipError> {
        let conf_state = self
            .raw
            .apply_conf_change(&change.to_crate())
            .map_err(|error| MembershipError::Impossible(error.to_string()))?;
        self.raw.mut_store().set_conf_state(conf_state);
        if self.is_leader() && !self.raw.raft.promotable() {
            if let Some(best) = self.best_other_voter() {
                self.raw.raft.send_timeout_now(best.0);
            }
            self.step_down();
        }
        self.renew_timeout();
        Ok(self.conf_state())
    }

    /// Requests a read index. The answer comes in a later `Ready`, or never. If there is none after
    /// an election timeout, request it again with a new context. Each context must be unique in the
    /// cluster (PROTOCOL F43).
    pub(crate) fn read_index(&mut self, context: Vec<u8>) -> Result<(), ReadIndexError> {
        if context.is_empty() {
            return Err(ReadIndexError::NoContext);
        }
        let can_answer = match self.leader() {
            None => false,
            Some(leader) => leader != self.id() || self.raw.raft.commit_to_current_term(),
        };
        if !can_answer {
            return Err(ReadIndexError::NoLeader);
        }
        self.record_read_request(&context);
        self.raw.read_index(context);
        Ok(())
    }

    /// Reports that the last message to `member` was not delivered.
    pub(crate) fn report_unreachable(&mut self, member: Incarnation) {
        self.raw.report_unreachable(member.0);
    }

    /// Reports the result of sending a snapshot to `member`. Until then, the member is sent nothing
    /// else.
    pub(crate) fn snapshot_sent(&mut self, member: Incarnation, delivery: SnapshotDelivery) {
        let status = match delivery {
            SnapshotDelivery::Arrived => SnapshotStatus::Finish,
            SnapshotDelivery::Failed => SnapshotStatus::Failure,
        };
        self.raw.report_snapshot(member.0, status);
    }

    /// Asks the leader for a snapshot that replaces all local data, even if the logs are the same.
    /// Returns false if this is not possible now, or was done before; try again later. No entries
    /// are acknowledged until the snapshot has arrived, or another term has begun.
    ///
    /// The snapshot will contain the whole log of this node. So the leader must have committed all
    /// of it: otherwise, it may need this node to commit the rest, and would wait for ever. Under
    /// constant load, this never happens by itself. So this node takes no new entries until then,
    /// unless its last entry comes from an earlier leader: the leader may have to replace that one.
    pub(crate) fn request_snapshot(&mut self) -> bool {
        let raft = &mut self.raw.raft;
        let last = raft.raft_log.last_index();
        if raft.pending_request_snapshot != 0
            || raft.leader_id == 0
            || raft.state == StateRole::Leader
            || raft.raft_log.unstable.snapshot.is_some()
        {
            return false;
        }
        if self.committed_by_leader < last.max(1) {
            self.awaits_commit = raft.raft_log.term(last) == Ok(raft.term);
            return false;
        }
        // The answer to the next message of the leader contains the request. The function of the
        // crate would refuse to make it if the last entry comes from an earlier leader.
        raft.pending_request_snapshot = last;
        true
    }

    /// Returns the position of a received snapshot that will replace the log next.
    pub(crate) fn pending_snapshot(&self) -> Option<LogPosition> {
        let snapshot = self.raw.raft.raft_log.unstable.snapshot.as_ref()?;
        let meta = snapshot.get_metadata();
        Some(LogPosition { index: LogIndex(meta.index), term: Term(meta.term) })
    }

    /// Notes that this node has a durable snapshot, which can be sent to members that lag behind.
    pub(crate) fn offer_snapshot(&mut self, snapshot: SnapshotMeta) {
        assert!(
            snapshot.position.index <= self.applied,
            "a snapshot must not contain entries that are not applied yet"
        );
        self.raw.mut_store().offer_snapshot(snapshot);
    }

    /// Returns whether a member needs a newer snapshot than the stored one, and clears the flag. If
    /// the member still waits, the flag is set again.
    pub(crate) fn take_snapshot_wanted(&mut self) -> bool {
        self.raw.store().take_snapshot_wanted()
    }

    /// Returns the lowest index after which the log in memory has at most `bytes` bytes.
    pub(crate) fn log_tail(&self, bytes: u64) -> LogIndex {
        self.raw.store().tail(bytes)
    }

    /// Returns the size of the entries that no `Ready` has returned yet.
    pub(crate) fn unwritten_bytes(&self) -> usize {
        let entries = self.raw.raft.raft_log.unstable.entries.iter();
        entries.map(|entry| large::length(entry).unwrap_or(entry.data.len())).sum()
    }

    /// Removes entries up to `index` from memory, as far as they are applied and contained in a
    /// snapshot.
    pub(crate) fn compact(&mut self, index: LogIndex) {
        let applied = LogIndex(self.raw.raft.raft_log.applied);
        self.raw.mut_store().compact(index.min(applied));
    }
}

/// Parts of the operations above.
impl RaftNode {
    /// Returns whether the whole log is durable. The crate panics if it wins an election without
    /// that, and a single voter wins at once.
    pub(super) fn log_is_durable(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        log.persisted == log.last_index()
    }

    /// Keeps the data of the large entries of a message until they are in the log.
    fn keep_large_entries(&mut self, message: &Message, large: Vec<EntryPayload>) {
        let entries = message.entries.iter().filter(|entry| large::length(entry).is_some());
        for (entry, payload) in entries.zip(large) {
            let position = LogPosition { index: LogIndex(entry.index), term: Term(entry.term) };
            // An entry can arrive again while it is being written.
            if self.raw.store().payload(position).is_none() {
                self.large.insert(position, payload);
            }
        }
    }

    /// Removes the new entries that do not fit on the disk, or all new ones if this node is waiting
    /// for the commit of its whole log.
    fn drop_unstorable_entries(&mut self, message: &mut Message) {
        let log = &self.raw.raft.raft_log;
        let is_known = |entry: &Entry| log.term(entry.index).is_ok_and(|term| term == entry.term);
        let known = message.entries.iter().take_while(|entry| is_known(entry)).count();
        if std::mem::take(&mut self.awaits_commit) {
            return message.entries.truncate(known);
        }
        let mut taken = known;
        for entry in message.entries.iter().skip(known) {
            let bytes = large::length(entry).unwrap_or(entry.data.len());
            let bytes =
                u64::try_from(bytes.saturating_add(ENTRY_OVERHEAD_BYTES)).unwrap_or(u64::MAX);
            if bytes >= self.free_bytes {
                break;
            }
            self.free_bytes = self.free_bytes.saturating_sub(bytes);
            taken = taken.saturating_add(1);
        }
        if known < message.entries.len() {
            self.lacks_space = taken < message.entries.len();
        }
        message.entries.truncate(taken);
    }

    /// Answers a heartbeat while this node waits for a requested snapshot. The crate would answer
    /// only with the request, and the leader needs answers to heartbeats before it answers reads.
    fn answer_heartbeat_without_log(&mut self, message: &Message) {
        let requested = self.raw.raft.pending_request_snapshot;
        if message.get_msg_type() == MessageType::MsgHeartbeat && requested != 0 {
            self.raw.raft.pending_request_snapshot = 0;
            // An error means that the message is old. The caller gets it, too.
            self.raw.step(message.clone()).ok();
            self.raw.raft.pending_request_snapshot = requested;
        }
    }

    pub(super) fn renew_timeout(&mut self) {
        self.timeouts.renew(&self.raw.raft);
    }

    /// Checks whether the change can be applied to the current members.
    fn check_membership(&self, change: &MembershipChange) -> Result<(), MembershipError> {
        let roles: &[RoleChange] = match change {
            MembershipChange::Simple { role, .. } => std::slice::from_ref(role),
            MembershipChange::EnterJoint { roles, .. } => roles,
            MembershipChange::LeaveJoint { .. } => &[],
        };
        if roles.iter().any(|role| role.member() == Incarnation(0)) {
            return Err(MembershipError::Impossible("0 is not a valid member id".to_owned()));
        }
        let own = [RoleChange::Learner(self.id()), RoleChange::Removed(self.id())];
        if roles.iter().any(|role| own.contains(role)) {
            return Err(MembershipError::OwnRole);
        }
        let members = self.raw.raft.prs();
        let changes = change.to_crate().changes;
        let outcome = match change {
            MembershipChange::Simple { .. } => Changer::new(members).simple(&changes),
            MembershipChange::EnterJoint { .. } => {
                Changer::new(members).enter_joint(false, &changes)
            }
            MembershipChange::LeaveJoint { .. } => Changer::new(members).leave_joint(),
        };
        outcome.map(drop).map_err(|error| MembershipError::Impossible(error.to_string()))
    }
}
