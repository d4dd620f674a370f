//! The replicated state. It is the same on every member at the same log index.

pub mod history_marks;
pub(crate) mod idempotency;
pub mod outcomes;
pub mod participants;
pub mod revisions;
pub mod validators;
pub mod voting_site;
pub mod web_logins;
pub(crate) mod window;

use self::idempotency::IdempotencyKeys;
use self::outcomes::CommittedTransactions;
use self::participants::RegisteredParticipant;
use self::revisions::{EarlierRevisions, RevisionHandle};
use self::validators::Validators;
use self::voting_site::VotingSite;
use self::window::Window;
use super::candidate::SharedCandidate;
use super::candidate::lost_edits::LostEdits;
use crate::level::FeatureLevel;
use crate::replication::confirmed_commit::ConfirmedCommit;
use crate::replication::entry::RequestHeader;
use crate::replication::limits::{
    EARLY_SESSION_IDS, EARLY_SESSION_MEMBERS, HISTORY_MAX, SESSION_ID_BLOCK,
};
use crate::replication::stored_levels::{ACCESS_RULES, HOLDERS};
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::cluster::web_logins::WebLogins;
use quorate_model::base::ids::{
    Boot, Digest, Incarnation, LogIndex, Revision, SessionId, SessionKey, TxId,
};
use quorate_model::base::time::{EventTime, LogTime, WallTime};
use quorate_model::datastore::etag_revisions::EtagRevisions;
use quorate_model::datastore::partial_locks::PartialLocks;
use quorate_model::datastore::running::{MemberNames, Running};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::ops::Range;
use std::sync::Arc;

/// The certificate authority of the cluster. The key is secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// The certificate in DER.
    pub certificate: Vec<u8>,
    /// The private key in PKCS #8, DER.
    pub key: Vec<u8>,
}

/// Leaves out the key.
impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

/// The datastores whose locks are in the log. The lock on the candidate of one node is local.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LockTarget {
    Running,
    Startup,
    /// The candidate of the cluster.
    Candidate,
}

impl LockTarget {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Startup => "startup",
            Self::Candidate => "candidate",
        }
    }
}

/// A lock that a session holds.
///
/// Invariant: `fence` is a fencing token, the log index at which the lock was granted. A request
/// with another token has no effect (PROTOCOL F24).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    pub(crate) target: LockTarget,
    pub(crate) session: SessionKey,
    pub(crate) fence: LogIndex,
    pub(crate) at: WallTime,
    /// The user of the session. Empty below the feature level `HOLDERS`, whose snapshots do not
    /// contain it.
    #[serde(skip)]
    pub(crate) user: SmolStr,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub incarnation: Incarnation,
    pub name: SmolStr,
    /// The address `HOST:PORT` at which it listens for members. Empty if a single member does not
    /// listen.
    pub address: SmolStr,
    /// The digest of its public key. Other members accept a connection only with this key. Zero,
    /// which is the digest of no key, if the key is not known.
    pub key: Digest,
    /// The newest boot that is in the log. Its counter is 0 before the first boot.
    pub boot: Boot,
    /// The newest feature level that the program of this boot supports.
    pub newest_level: FeatureLevel,
    /// True if the member counts as running: the log has no `NodeDown` since its last `NodeUp`.
    pub is_up: bool,
    /// The number of the last `NodeUp` of this boot.
    pub node_up_number: u64,
    /// Requests with a lower number are closed: they cannot take effect any more (PROTOCOL F3).
    pub seq_floor: u64,
    /// The ended sessions of the newest boot, with the number of the request in which the member
    /// reported the end. A session is forgotten when the floor has passed this number, because all
    /// its requests are closed then. The number is `None` if somebody else ended the session and
    /// its member has not reported the end yet.
    #[serde(deserialize_with = "quorate_model::base::maps::decode_map")]
    pub ended_sessions: imbl::OrdMap<SessionId, Option<u64>>,
    /// The last block of session-ids of the newest boot.
    pub session_ids: Range<u32>,
    /// The blocks of the newest boot in which sessions may be open, each by its first id.
    pub id_blocks: Arc<Vec<u32>>,
    /// The participants on this member, which validate changes.
    pub participants: Arc<[RegisteredParticipant]>,
    /// A snapshot has it in a later part of its header.
    #[serde(skip)]
    pub role: ElectionRole,
}

/// The restrictions on a member in elections (PROTOCOL W1).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectionRole {
    /// True if an operator has made it a learner. Then it gets no vote.
    pub(crate) stays_learner: bool,
    /// True if it has the setting `leads = false`.
    pub(crate) is_witness: bool,
}

/// The name and authority that `cluster-init` gave the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterIdentity {
    pub name: String,
    pub authority: Authority,
}

/// A join token, with which one node can join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The SHA-256 of its secret.
    pub digest: Digest,
    /// The time, by the clock of the leader, from which the leader refuses the token.
    pub(crate) expires: WallTime,
    /// The member that the node with this token replaces: a quarantined member, or the member that
    /// the node became when it joined with this token, but did not start.
    pub(crate) replaces: Option<Incarnation>,
    /// True if it admits a learner. The log has this in the kind of entry, a snapshot in its header.
    #[serde(skip)]
    pub(crate) is_learner: bool,
}

impl Token {
    /// Returns a token that admits a voter.
    pub fn new(digest: Digest, expires: WallTime) -> Self {
        Self { digest, expires, replaces: None, is_learner: false }
    }
}

/// A line of the commit history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryRecord {
    /// The number of the line, counted from 1. `State::push_history` sets it. Several lines can have the
    /// same revision.
    pub number: u64,
    /// The revision that the commit made, or the current one if it made none.
    pub revision: Revision,
    pub txid: Option<TxId>,
    pub session: Option<SessionId>,
    pub user: SmolStr,
    pub at: WallTime,
    pub origin: SmolStr,
    pub comment: Option<String>,
    /// The `message_id` of the `RequestHeader`.
    pub message_id: Option<SmolStr>,
}

/// The bytes by which one byte of a change can let a tree grow.
const MEMORY_PER_CHANGED_BYTE: u64 = 16;

/// The replicated state.
///
/// Invariant: within a lineage, only `apply` changes it, and the result depends only on the state
/// and the entry. `revision` rises by one with each committed decision or rollback. `committed_txs`
/// contains only commits.
///
/// A copy is cheap: `apply` makes one for each entry.
#[derive(Debug, Clone)]
pub struct State {
    /// The feature level in force. The first member of a cluster begins with its newest one.
    pub level: FeatureLevel,
    pub schema_id: Digest,
    /// The YANG modules whose schema node numbers the trees contain, if this member runs with other
    /// modules (`apply/models.rs`).
    pub previous_schema: Option<Arc<Schema>>,
    pub revision: Revision,
    /// The configuration of all members. `view` returns that of one member.
    pub running: Running,
    pub members: Vec<Member>,
    pub locks: Vec<Lock>,
    pub partial_locks: PartialLocks,
    /// The revisions of the etags. Below the feature level `PARTIAL_LOCKS`, all of them are `revision`.
    pub etag_revisions: EtagRevisions,
    pub confirmed: Option<ConfirmedCommit>,
    pub committed_txs: CommittedTransactions,
    /// The ids of requests that took effect and are not closed by the floor of their origin yet.
    pub applied_requests: imbl::OrdSet<TxId>,
    pub kept_revisions: EarlierRevisions,
    /// An approximate upper bound for the bytes of memory that running takes. Members need not agree on it.
    pub memory_estimate: usize,
    /// The newest `HISTORY_MAX` commits, oldest first.
    pub history: Window<Arc<HistoryRecord>>,
    /// The idempotency keys of committed changes.
    pub idempotency_keys: IdempotencyKeys,
    /// The time of the last decision.
    pub time: LogTime,
    /// The time of the events of the last line of `history` (PROTOCOL N4).
    pub event_time: EventTime,
    /// The first session-id that no boot has got.
    pub next_session_id: u32,
    /// The first incarnation that no member has got.
    pub next_incarnation: u64,
    pub cluster_identity: Option<Arc<ClusterIdentity>>,
    /// The unused join tokens, oldest first.
    pub tokens: Vec<Token>,
    pub policy: Policy,
    /// True if the changes of clients are refused (PROTOCOL L14).
    pub is_read_only: bool,
    pub voting_site: Option<Arc<VotingSite>>,
    pub candidate: Option<Arc<SharedCandidate>>,
    /// The edits that this candidate has lost. From the feature level `ONE_CANDIDATE` on.
    pub lost_edits: LostEdits,
    /// The SSH host keys of all members.
    pub host_keys: Option<Arc<HostKeys>>,
    pub web_logins: WebLogins,
    pub validators: Arc<Validators>,
}

/// The first of the reserved session-ids, which the log does not assign (`early_session_ids`).
pub(crate) const FIRST_EARLY_ID: u32 = u32::MAX - EARLY_SESSION_IDS * EARLY_SESSION_MEMBERS + 1;

/// Returns the reserved session-ids of a member. The member uses them until the log has assigned a
/// block to its boot. No other member has them, as RFC 6241, 8.1 requires
/// (`State::incarnation_after`). They identify the member, so that its sessions can be killed
/// through any member.
pub(crate) fn early_session_ids(incarnation: Incarnation) -> std::ops::RangeInclusive<u32> {
    let range = u32::try_from(early_id_range(incarnation)).unwrap_or_default();
    let first = FIRST_EARLY_ID + range * EARLY_SESSION_IDS;
    first..=first + (EARLY_SESSION_IDS - 1)
}

fn early_id_range(incarnation: Incarnation) -> u64 {
    incarnation.0 % u64::from(EARLY_SESSION_MEMBERS)
}

impl Member {
    /// Returns the record of a member that has joined and has not reported a boot yet.
    pub fn joining(incarnation: Incarnation, name: &str, address: &str) -> Self {
        Self {
            incarnation,
            name: name.into(),
            address: address.into(),
            key: Digest::default(),
            boot: Boot::default(),
            newest_level: FeatureLevel::default(),
            is_up: false,
            node_up_number: 0,
            seq_floor: 0,
            ended_sessions: imbl::OrdMap::new(),
            session_ids: 0..0,
            id_blocks: Arc::default(),
            participants: Arc::default(),
            role: ElectionRole::default(),
        }
    }

    /// Returns whether the member has joined, but no boot of it is in the log yet.
    pub(crate) fn has_not_started(&self) -> bool {
        self.boot.counter == 0
    }
}

impl State {
    /// Returns the oldest revision whose content is kept.
    pub(crate) fn oldest_revision(&self) -> Revision {
        self.kept_revisions.info().next().map_or(self.revision, |it| it.revision)
    }

    /// Returns running as a member and its clients see it.
    pub fn view(&self, member: Incarnation) -> Tree {
        self.running.view(self.name_of(member))
    }

    /// Returns the name of a member. It is empty if there is no such member.
    pub fn name_of(&self, member: Incarnation) -> &str {
        self.member(member).map_or("", |member| &member.name)
    }

    /// Returns the names of the members.
    pub fn member_names(&self) -> MemberNames {
        self.members.iter().map(|member| (member.name.clone(), member.incarnation)).collect()
    }

    /// Returns the views of the members in `running` that are known to be valid.
    pub fn valid_views(&self, running: &Running) -> Vec<Tree> {
        let is_valid = |name: &SmolStr| {
            running.is_valid_for(name, self.member_named(name).map(|it| it.incarnation))
        };
        running
            .view_names(&self.member_names())
            .into_iter()
            .filter(is_valid)
            .map(|name| running.view(&name))
            .collect()
    }

    /// Returns whether this is the name of a member, or of a former one whose node-local data are kept.
    pub(crate) fn has_view(&self, name: &str) -> bool {
        self.member_named(name).is_some() || self.running.owners().any(|owner| owner == name)
    }

    /// Returns the state before the first entry. It has no schema id yet: the log says which YANG
    /// modules the data are valid under.
    pub fn new(shared: Tree) -> Self {
        Self {
            level: FeatureLevel::default(),
            schema_id: Digest::default(),
            previous_schema: None,
            revision: Revision(0),
            running: shared.into(),
            members: Vec::new(),
            locks: Vec::new(),
            partial_locks: PartialLocks::default(),
            etag_revisions: EtagRevisions::default(),
            confirmed: None,
            committed_txs: CommittedTransactions::default(),
            applied_requests: imbl::OrdSet::new(),
            kept_revisions: EarlierRevisions::default(),
            memory_estimate: 0,
            history: Window::default(),
            idempotency_keys: IdempotencyKeys::default(),
            time: LogTime::default(),
            event_time: EventTime::default(),
            next_session_id: 1,
            next_incarnation: 2,
            cluster_identity: None,
            tokens: Vec::new(),
            policy: Policy::default(),
            is_read_only: false,
            voting_site: None,
            candidate: None,
            lost_edits: LostEdits::None,
            host_keys: None,
            web_logins: WebLogins::default(),
            validators: Arc::default(),
        }
    }

    /// Returns the member with this incarnation.
    pub fn member(&self, incarnation: Incarnation) -> Option<&Member> {
        self.members.iter().find(|member| member.incarnation == incarnation)
    }

    /// Returns true if the session belongs to the newest boot of its member and has not ended.
    pub(crate) fn is_alive(&self, session: SessionKey) -> bool {
        let mut boots = self.member(session.incarnation).into_iter().map(|member| &member.boot);
        boots.any(|boot| boot.counter == session.boot) && !self.has_ended(session)
    }

    /// Returns true if the state still contains the end of the session.
    pub(crate) fn has_ended(&self, session: SessionKey) -> bool {
        self.member(session.incarnation).is_some_and(|member| {
            member.boot.counter == session.boot && member.ended_sessions.contains_key(&session.id)
        })
    }

    /// Returns the sessions whose end changes the state: the holders of locks, and of a confirmed
    /// commit without a persist-id. A session can occur twice.
    pub(crate) fn lock_holders(&self) -> impl Iterator<Item = SessionKey> + '_ {
        let owner = self.confirmed.as_ref().filter(|pending| pending.ends_with(pending.owner));
        let partial = self.partial_locks.owners();
        self.locks
            .iter()
            .map(|lock| lock.session)
            .chain(partial)
            .chain(owner.map(|pending| pending.owner))
    }

    /// Returns the user in a request, if the state of this feature level contains users who hold
    /// something.
    pub(super) fn holder_name(&self, request: &RequestHeader) -> SmolStr {
        if self.level >= HOLDERS { request.user.clone() } else { SmolStr::default() }
    }

    /// Returns running at a revision, if this revision is in memory.
    pub(crate) fn running_at(&self, revision: Revision) -> Option<&Running> {
        if revision == self.revision {
            Some(&self.running)
        } else {
            self.kept_revisions.in_memory(revision)
        }
    }

    /// Returns a handle that loads a revision, if this revision is kept.
    pub(crate) fn revision_handle(&self, revision: Revision) -> Option<RevisionHandle> {
        if revision == self.revision {
            return Some(RevisionHandle::from_running(self.running.clone()));
        }
        self.kept_revisions.handle(revision, &self.running)
    }

    /// Makes `running` the next revision. `cost` is the number of bytes of the change. Returns the new
    /// revision, and the configuration before it.
    pub(crate) fn push_revision(&mut self, running: Running, cost: u64) -> (Revision, Running) {
        let before = std::mem::replace(&mut self.running, running);
        self.kept_revisions.push(self.revision, cost, before.clone(), &self.running);

        let growth = usize::try_from(cost.saturating_mul(MEMORY_PER_CHANGED_BYTE));
        self.memory_estimate = self.memory_estimate.saturating_add(growth.unwrap_or(usize::MAX));
        self.revision = Revision(self.revision.0.saturating_add(1));
        (self.revision, before)
    }

    /// Returns the bytes of memory that running takes. This visits all of it.
    pub fn measure_memory(&self) -> usize {
        self.running.bytes_not_shared_with(&Running::default(), usize::MAX)
    }

    /// Returns false for stored data that have yet to get their first access rules.
    pub fn has_access_control(&self) -> bool {
        self.level >= ACCESS_RULES
    }

    /// Returns the host keys of the cluster. Keys that a failed `cluster init` has left are ignored.
    pub(crate) fn shared_host_keys(&self) -> Option<Arc<HostKeys>> {
        self.host_keys.clone().filter(|_| self.cluster_identity.is_some())
    }

    /// Returns the role of a member.
    pub(crate) fn role_of(&self, member: Incarnation) -> ElectionRole {
        self.member(member).map(|member| member.role).unwrap_or_default()
    }

    /// Returns the member with this name.
    pub fn member_named(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }

    /// Returns the incarnation of the member that joins after `last`: the next one whose reserved
    /// session-ids no member has. There is always one, because there are more ranges than members.
    pub(crate) fn incarnation_after(&self, last: Incarnation) -> u64 {
        let ranges: Vec<u64> =
            self.members.iter().map(|member| early_id_range(member.incarnation)).collect();
        let mut next = last.0.saturating_add(1);
        while ranges.contains(&early_id_range(Incarnation(next))) && next < u64::MAX {
            next = next.saturating_add(1);
        }
        next
    }

    /// Returns the session with this session-id, if the id belongs to the newest boot of a member
    /// or to the reserved ids of a member.
    pub(crate) fn session(&self, id: SessionId) -> Option<SessionKey> {
        let has = |member: &&Member| {
            member.id_blocks.iter().any(|first| id.0 >= *first && id.0 - first < SESSION_ID_BLOCK)
                || early_session_ids(member.incarnation).contains(&id.0)
        };
        let member = self.members.iter().find(has)?;
        let (incarnation, boot) = (member.incarnation, member.boot.counter);
        Some(SessionKey { incarnation, boot, id })
    }

    /// Returns true if the member of the session counts as running. When a member is declared down,
    /// everything that its sessions hold is released.
    pub(crate) fn is_up(&self, session: SessionKey) -> bool {
        self.member(session.incarnation).is_some_and(|member| member.is_up)
    }

    /// Returns the lock on `target`.
    pub(crate) fn lock(&self, target: LockTarget) -> Option<&Lock> {
        self.locks.iter().find(|lock| lock.target == target)
    }

    /// Releases locks. The changes in the candidate end with its lock (RFC 6241, 8.3.5.2).
    pub(super) fn release_locks(&mut self, ends: impl Fn(&Lock) -> bool) {
        if self.lock(LockTarget::Candidate).is_some_and(&ends) {
            self.candidate = None;
        }
        self.locks.retain(|lock| !ends(lock));
    }

    /// Releases all locks of the sessions that have ended.
    pub(super) fn release_sessions(&mut self, has_ended: impl Fn(SessionKey) -> bool) {
        self.release_locks(|lock| has_ended(lock.session));
        self.partial_locks.release_all(has_ended);
    }

    /// Ends the pending confirmed commit, because running becomes again what it was before. The idempotency
    /// keys of its changes stay known, so that a repeated request is not carried out again.
    pub(super) fn undo_confirmed(&mut self) -> Option<ConfirmedCommit> {
        let undone = self.confirmed.take()?;
        self.idempotency_keys.undo_after(undone.base_revision);
        Some(undone)
    }

    /// Returns the number of the last line of the commit history, or 0 if there is none.
    pub(crate) fn last_line(&self) -> u64 {
        self.history.back().map_or(0, |last| last.number)
    }

    /// Adds a line to the commit history. If the history then has more than `HISTORY_MAX` lines,
    /// removes the oldest line, and removes the outcome of its transaction from `committed_txs`.
    pub(crate) fn push_history(&mut self, mut line: HistoryRecord) {
        line.number = self.last_line().saturating_add(1);
        if let Some(txid) = line.txid {
            self.committed_txs.insert(txid, line.revision);
        }
        self.history.push_back(Arc::new(line));
        while self.history.len() > HISTORY_MAX {
            if let Some(txid) = self.history.pop_front().and_then(|oldest| oldest.txid) {
                self.committed_txs.remove(&txid);
            }
        }
    }
}
