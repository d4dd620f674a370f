//! The state that sessions read. It is immutable and shared.

pub(crate) mod application_state;
pub mod candidate_editors;
pub mod failed_changes;
pub mod member_info;
pub mod state_copies;

pub use self::application_state::{ApplicationPresence, ApplicationState, Repairs};
use self::candidate_editors::CandidateChanges;
use self::failed_changes::FailedChanges;
use self::member_info::MemberInfo;
use self::state_copies::{CopySummary, StateCopies};
use super::cluster::pair::PairState;
use super::cluster::split::AddressClaim;
use crate::base::cluster::host_keys::HostKeys;
use crate::base::cluster::member_report::{CommitWait, ReportedAlarm};
use crate::base::cluster::models::{ModelOffer, ServedModels};
use crate::base::cluster::unapplied::ApplicationReport;
use crate::base::cluster::validators::ValidatorState;
use crate::base::cluster::web_logins::WebLogins;
use crate::base::ids::{Digest, Revision, SessionId, SessionKey};
use crate::base::time::WallTime;
use crate::datastore::etag_revisions::Versions;
use crate::datastore::layout::{DataClass, LayoutPaths};
use crate::datastore::partial_locks::PartialLocks;
use crate::datastore::running::Running;
use crate::datastore::store::Datastore;
use crate::request::access::Enforcement;
use crate::request::error::RequestError;
use crate::request::operations::ViewScope;
use crate::vip::HelperProblem;
use crate::yang::tree::Container;
use crate::yang::tree::Tree;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, LazyLock};

/// The published state of the agent. A reader takes the pointer, and can use the view for as long
/// as it needs.
#[derive(Debug, Clone)]
pub struct View {
    pub running: Tree,
    /// The bytes of memory that the last commit has replaced.
    pub changed_bytes: u64,
    /// The sum of these bytes since the start.
    pub replaced_bytes: u64,
    /// The oldest revision whose content the history has.
    pub oldest_revision: Revision,
    /// Running with the provisional change of this member, if it has one.
    pub provisional: Option<Tree>,
    /// The configuration of all members. `None` if everything is shared.
    pub members: Option<Running>,
    /// `None` if the candidate is disabled.
    pub candidate: Option<Tree>,
    /// The candidate as one session sees it, with that session's confirmed commit that was undone.
    pub authors_candidate: Option<(SessionKey, Tree)>,
    /// True if `candidate` is that of the cluster, so that it is as old as running.
    pub shares_candidate: bool,
    /// The SSH host keys that the members share.
    pub host_keys: Option<Arc<HostKeys>>,
    pub web_logins: WebLogins,
    /// The released applications of this node that only its data directory can remember.
    pub released_validators: BTreeSet<String>,
    /// A session puts it here, because the agent does not know it.
    pub startup: Option<Tree>,
    /// The scheme and the host that a client of RESTCONF has used. Its session puts them here.
    pub web_origin: Option<String>,
    /// The transaction ids of `running`, if it has any.
    pub versions: Option<Versions>,
    pub partial_locks: PartialLocks,
    /// True if the start is complete, so that the agent accepts changes.
    pub is_open: bool,
    /// True if the cluster has committed changes for which the disk of this member had no space.
    /// They may have ended any login.
    pub misses_commits: bool,
    /// True until this node has led or followed since its start. It may have missed any change.
    pub is_recovering: bool,
    /// True if `cluster` lists applications of other members. Reading that takes longer.
    pub has_member_applications: bool,
    /// The open sessions, sorted by id.
    pub sessions: Arc<Vec<SessionState>>,
    pub locks: Vec<LockState>,
    pub cluster: Arc<ClusterView>,
    /// The replicated state of the applications of all members.
    pub copies: Arc<StateCopies>,
    /// The term of the leader that this node knows, if there are other members.
    pub leader_term: Option<u64>,
    /// True if this node is the leader. A single node is.
    pub leads: bool,
}

impl View {
    /// Returns whether running and the replicated state are certainly those of `other`.
    pub fn has_data_of(&self, other: &Self) -> bool {
        self.running.root.same(&other.running.root) && Arc::ptr_eq(&self.copies, &other.copies)
    }

    /// Returns a number that `end-logins` raises for this user. A login with a lower one has ended.
    pub fn login_epoch(&self, user: &str) -> u64 {
        self.web_logins.epochs.get(user).map_or(0, |epoch| epoch.number)
    }

    /// Returns the part of running that a request is for.
    ///
    /// # Errors
    /// There is no such member.
    pub fn running_in(
        &self,
        ViewScope { member, is_local }: &ViewScope,
    ) -> Result<Tree, RequestError> {
        let ClusterState { node_name, members, previous_members, .. } = &**self.cluster;
        let mut view = self.running.clone();
        if let Some(name) = member.as_ref().filter(|name| *name != node_name) {
            let names: Vec<&str> = members.iter().map(|member| &*member.name).collect();
            if !names.contains(&&**name) && !previous_members.iter().any(|it| it == name) {
                return Err(RequestError::no_member(name, &names));
            }
            view = self.members.as_ref().map_or(view, |all| all.view(name));
        }
        if *is_local {
            let (layout, nothing) =
                (self.members.as_ref().and_then(Running::layout), Container::default());
            view.root = layout
                .map(|it| it.part(view.root.as_ref(), DataClass::Local, nothing.as_ref()))
                .unwrap_or(nothing);
        }
        Ok(view)
    }

    /// Returns the content of a datastore, if the server has it.
    pub fn datastore(&self, datastore: Datastore) -> Option<&Tree> {
        match datastore {
            Datastore::Running => Some(&self.running),
            Datastore::Candidate => self.candidate.as_ref(),
            Datastore::Startup => self.startup.as_ref(),
        }
    }
}

/// The state of the cluster. It is computed when it is first read, because the agent creates a view
/// for each batch of commits.
pub struct ClusterView {
    /// A copy of `ClusterState::revision`. Each commit reads it, and must not compute all the rest.
    pub revision: u64,
    /// A copy of `ClusterState::pair`. Each new view is compared with the last one.
    pub pair: Option<PairState>,
    state: LazyLock<ClusterState, Box<dyn FnOnce() -> ClusterState + Send>>,
}

impl ClusterView {
    /// Returns a view that calls `state` once, when it is first read.
    pub fn new(revision: u64, state: impl FnOnce() -> ClusterState + Send + 'static) -> Self {
        Self { revision, pair: None, state: LazyLock::new(Box::new(state)) }
    }

    /// Adds the state of the pair.
    pub fn with_pair(self, pair: Option<PairState>) -> Self {
        Self { pair, ..self }
    }
}

impl Default for ClusterView {
    fn default() -> Self {
        Self::new(0, ClusterState::default)
    }
}

impl std::ops::Deref for ClusterView {
    type Target = ClusterState;

    fn deref(&self) -> &ClusterState {
        &self.state
    }
}

impl fmt::Debug for ClusterView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterView").finish_non_exhaustive()
    }
}

/// The cluster as this node sees it. All values come from memory.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterState {
    /// Empty before `cluster-init`.
    pub cluster_name: String,
    pub cluster_id: u128,
    pub lineage: u128,
    pub node_name: String,
    pub incarnation: u64,
    pub boot: u64,
    pub phase: NodePhase,
    pub role: &'static str,
    pub term: u64,
    pub leader: Option<String>,
    pub voted_for: Option<String>,
    pub policy: crate::base::cluster::policy::Policy,
    pub is_read_only: bool,
    /// The site of the last flip (PROTOCOL G7).
    pub voting_site: Option<String>,
    /// The virtual addresses that this site could not hold at that time.
    pub left_addresses: Option<String>,
    pub first_index: u64,
    pub last_index: u64,
    pub last_term: u64,
    pub commit_index: u64,
    pub applied_index: u64,
    pub snapshot_index: u64,
    pub revision: u64,
    /// The digest of the configuration, in hexadecimal.
    pub digest: String,
    pub schema_id: String,
    /// The models that this node serves. After a switch, they differ from `schema_id` for a moment.
    pub served_models: ServedModels,
    /// With seeds: the silence after which a leader removes a learner.
    pub learner_timeout_ms: Option<u64>,
    /// The required applications whose absence blocks no shared data, because this member is starting.
    pub excused_applications: Vec<String>,
    /// The required applications that have not attached since the start, and run on another member.
    pub awaited_applications: Vec<String>,
    /// True if absent validators stop changes, and applications can be released.
    pub knows_validators: bool,
    /// The known and the released applications of all members.
    pub validators: Vec<ValidatorState>,
    /// The validators of this member as the others know them.
    pub logged_validators: BTreeSet<String>,
    /// The number of entries in the setting `seeds`.
    pub seed_count: u64,
    /// The addresses of members of a second cluster (PROTOCOL T11).
    pub foreign_members: Vec<String>,
    /// The public halves of the shared host keys.
    pub host_keys: Vec<String>,
    pub feature_level: u32,
    pub access_control: Enforcement,
    /// The names of the previous voters, until a joint membership change is complete.
    pub outgoing_voters: Vec<String>,
    pub members: Vec<MemberState>,
    pub committed: u64,
    pub failed: u64,
    pub queue: u64,
    pub ack_degraded: AckDegraded,
    /// The locks that other sessions of this node respect.
    pub locks: Vec<LockState>,
    pub confirmed: Option<PendingCommit>,
    /// `None` if the candidate has no changes.
    pub candidate_changes: Option<CandidateChanges>,
    pub leadership_changes: u64,
    pub last_leadership_change: Option<WallTime>,
    pub last_commit: Option<WallTime>,
    /// `None` unless the node receives a snapshot.
    pub join_progress: Option<JoinProgress>,
    /// Files of this node with data that did not fit the YANG modules.
    pub set_aside: Vec<String>,
    pub layout: LayoutPaths,
    /// The names whose node-local data are kept, although they are not those of members.
    pub previous_members: Vec<String>,
    /// The names of the members whose removal the history still has.
    pub removed_members: Vec<String>,
    /// The alarms of the other connected members, each with the name of its member.
    pub member_alarms: Vec<(String, ReportedAlarm)>,
    /// The applications of the other connected members, each with the name of its member.
    pub member_applications: Vec<(String, ApplicationReport)>,
    pub waits: Vec<CommitWait>,
    pub copies: Vec<CopySummary>,
    pub own_data: OwnDataState,
    /// The revision that this member uses instead of an unconfirmed commit (PROTOCOL U2).
    pub before_unconfirmed: Option<u64>,
    /// True if the writes of this node take too long, or its thread is too late (PROTOCOL L10).
    pub is_disk_slow: bool,
    pub is_thread_slow: bool,
    /// The bytes of memory that this node has for running, if running takes more (PROTOCOL M10).
    pub exceeded_memory: Option<usize>,
    /// Without `memory-mib`: the bytes of running that leave room for its copies, if it has more.
    pub exceeded_safe_memory: Option<usize>,
    /// The reason why this node could not serve at the virtual addresses (PROTOCOL VA5).
    pub helper_problem: Option<HelperProblem>,
    /// The virtual addresses that are set on this machine, with their interfaces.
    pub held_addresses: Option<String>,
    pub address_claim: AddressClaim,
    /// True if this quarantined member may have changes that the others lack (PROTOCOL M3).
    pub keeps_data: bool,
    /// Exists with the setting `pair`.
    pub pair: Option<PairState>,
    /// The event time of the last change, if it is far ahead of the clock of this node.
    pub events_ahead: Option<WallTime>,
    /// Digests of the unused join tokens. They are not shown to clients.
    pub tokens: Vec<Digest>,
    pub history: Vec<HistoryLine>,
}

impl ClusterState {
    /// Returns the id by which collectors of UDP-notif join segments. The lineage is random, even for
    /// devices that were restored from one backup. The incarnation tells their members apart.
    pub fn publisher_id(&self) -> u32 {
        let sum = self.lineage.wrapping_add(self.incarnation.into());
        u32::try_from(sum & u128::from(u32::MAX)).unwrap_or_default()
    }

    /// Returns the record of an application of this member, if it is a known validator or is released.
    pub fn own_validator(&self, name: &str) -> Option<&ValidatorState> {
        self.validators.iter().find(|copy| copy.member == self.node_name && copy.name == name)
    }

    /// Returns the state of the pair, if its rules apply.
    pub(crate) fn pair_in_force(&self) -> Option<&PairState> {
        self.pair.as_ref().filter(|pair| pair.is_in_force())
    }
}

/// The state of the node-local data of this member.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OwnDataState {
    /// True if the member uses a change that is not in the log.
    pub is_provisional: bool,
    /// The revision to which an operator has made the member fall back, if that is this change.
    pub back_to: Option<u64>,
    /// The reason why the last such change was taken back.
    pub refusal: Option<String>,
    /// The first error in the view of the member.
    pub invalid: Option<String>,
}

/// The progress of a snapshot that a node receives while it joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JoinProgress {
    pub received_bytes: u64,
    pub size_bytes: u64,
}

/// Changes that were answered with ok before all members that the policy requires had confirmed
/// them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AckDegraded {
    pub count: u64,
    pub last: Option<WallTime>,
    /// The names of the members that had not confirmed the last of these changes. Empty if they are
    /// not known.
    pub missing: Vec<String>,
}

/// The phase of a node between its start and its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NodePhase {
    #[default]
    Recovering,
    Joining,
    Syncing,
    /// The data was written under earlier YANG modules, and no leader has converted it yet.
    Converting,
    Subscribers,
    /// The node has no data and belongs to no cluster, but it is configured to listen for members.
    /// It waits for `cluster-init`.
    Unfounded,
    /// The node waits for an application to write the first configuration.
    Unconfigured,
    Ready,
    /// There is no leader. Changes are refused, and reads are answered only if the configuration
    /// allows it.
    Stale,
    /// The data differs from the data that the log describes. The node answers no reads, and replaces
    /// its data with that of the other members.
    Diverged,
    /// The disk is an older copy and lacks entries that the node has acknowledged. The node gives
    /// up its membership and joins again as a new member.
    Quarantined,
    /// Only members that this node does not know connect to it: they joined while it was away.
    Outdated,
    Stopped,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MemberState {
    pub name: String,
    pub incarnation: u64,
    pub address: String,
    pub voter: bool,
    /// True if the member gets no vote, however long it waits.
    pub stays_learner: bool,
    /// True if the member has the setting `leads = false`.
    pub is_witness: bool,
    /// True if the log says that the member has ended. After a fence, its connection can still seem open.
    pub is_down: bool,
    /// True if this node has a connection to the member.
    pub connected: bool,
    /// The names of the members that have no connection to this one, although both run.
    pub broken_links: Vec<String>,
    /// The version of the program of the member, while it is connected.
    pub version: Option<String>,
    /// The newest feature level that the program of the member supports.
    pub newest_feature_level: u32,
    /// True if this node had contact with the member recently.
    pub active: bool,
    pub last_contact_ms: Option<u64>,
    /// True if the disk of the member is too full for changes, as far as this node knows.
    pub disk_full: bool,
    /// True if a node without its data runs in its place, and cannot join for lack of a leader.
    pub is_empty: bool,
    /// The reason why this node and the member refuse to work together, although the member runs.
    /// Empty if they do work together.
    pub refused: String,
    /// The settings in which the member differs from this node, with both values.
    pub other_settings: Option<String>,
    /// The differences that raise no alarm.
    pub harmless_differences: Option<String>,
    /// `None` if this node has had no message from the member since its own start.
    pub info: Option<MemberInfo>,
    /// The models in its files, if it serves others and is connected.
    pub offer: Option<ModelOffer>,
    /// `None` if this node is not the leader.
    pub progress: Option<MemberProgress>,
}

/// The replication progress of a member, as the leader knows it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MemberProgress {
    pub matched: u64,
    pub lag: u64,
    /// `probe`, `replicate` or `snapshot`.
    pub state: &'static str,
}

/// An entry of the commit history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryLine {
    pub number: u64,
    pub revision: u64,
    pub transaction: String,
    pub user: String,
    pub session: Option<SessionId>,
    pub at: WallTime,
    pub origin: String,
    pub comment: Option<String>,
    /// The effect of this commit on a confirmed commit.
    pub confirmed: Option<&'static str>,
}

/// An open session (RFC 6022, 2.1.4).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionState {
    pub id: SessionId,
    pub transport: Transport,
    pub user: String,
    /// The address of the client. `None` for the local socket.
    pub source_host: Option<String>,
    pub login_time: WallTime,
    /// The statistics of the session (RFC 6022). The task of the session counts them.
    pub counters: Arc<Counters>,
}

/// The `common-counters` of RFC 6022, 2.1.5.
#[derive(Debug, Default)]
pub struct Counters {
    pub in_rpcs: std::sync::atomic::AtomicU32,
    pub in_bad_rpcs: std::sync::atomic::AtomicU32,
    pub out_rpc_errors: std::sync::atomic::AtomicU32,
    pub out_notifications: std::sync::atomic::AtomicU32,
}

impl PartialEq for Counters {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Counters {}

/// The transport of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Transport {
    Ssh,
    /// The local socket.
    Unix,
    /// The command line, in the same two ways.
    SshShell,
    UnixShell,
    Tls,
    Restconf,
    Gnmi,
}

impl Transport {
    /// Returns the name for log lines.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ssh => "ssh",
            Self::Unix => "unix",
            Self::SshShell => "ssh-cli",
            Self::UnixShell => "unix-cli",
            Self::Tls => "tls",
            Self::Restconf => "restconf",
            Self::Gnmi => "gnmi",
        }
    }

    pub fn is_local(self) -> bool {
        matches!(self, Self::Unix | Self::UnixShell)
    }
}

/// A held global lock (RFC 6022, 2.1.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockState {
    pub datastore: Datastore,
    pub holder: Blocker,
}

/// A session that keeps others from changing the configuration, because it holds a lock or has a
/// confirmed commit pending.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocker {
    pub session: SessionId,
    /// Empty if it is not known.
    pub user: String,
    /// The name of its member.
    pub member: String,
    pub since: Option<WallTime>,
}

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "session {}", self.session)?;
        if !self.user.is_empty() {
            write!(f, " of user {}", self.user)?;
        }
        if !self.member.is_empty() {
            write!(f, " on member {}", self.member)?;
        }
        self.since.iter().try_for_each(|since| write!(f, " since {}", since.date_and_time()))
    }
}

/// A confirmed commit that waits for its confirmation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingCommit {
    pub owner: Blocker,
    /// True if it has a persist-id.
    pub is_persistent: bool,
    /// The family of its persist-id, which tells a front end whether it has made the commit.
    pub family: Option<String>,
    /// The seconds until the rollback, if they are known.
    pub remaining_s: Option<u64>,
}

impl PendingCommit {
    /// Adds the remaining time to an error that this commit has caused.
    pub fn add_remaining_time(&self, error: &mut RequestError) {
        if let Some(seconds) = self.remaining_s {
            error.message += &format!(". {seconds} s are left");
        }
    }
}

/// The statistics of all sessions of this node since its start (RFC 6022, 2.1.5).
#[derive(Debug, Default)]
pub struct Statistics {
    pub(crate) start_time: WallTime,
    pub in_bad_hellos: std::sync::atomic::AtomicU32,
    pub in_sessions: std::sync::atomic::AtomicU32,
    pub(crate) dropped_sessions: std::sync::atomic::AtomicU32,
    /// The counters of `/nacm` (RFC 8341).
    pub denied_operations: std::sync::atomic::AtomicU32,
    pub denied_data_writes: std::sync::atomic::AtomicU32,
    pub denied_notifications: std::sync::atomic::AtomicU32,
    /// The sums over all sessions, including those that have ended.
    pub counters: Counters,
    /// The answered reads of all front ends.
    pub reads: portable_atomic::AtomicU64,
    pub failed_changes: FailedChanges,
}

impl Statistics {
    /// Returns statistics with all counters at zero.
    pub(crate) fn new(start_time: WallTime) -> Self {
        Self { start_time, ..Self::default() }
    }

    /// Counts a session that ended neither by `<close-session>` nor by `<kill-session>`. This
    /// includes sessions whose client never sent a `<hello>`.
    pub fn session_dropped(&self) {
        count(&self.dropped_sessions);
    }
}

/// Adds one to `counter`. After its maximum, a counter continues with zero, as RFC 6022 requires.
pub fn count(counter: &std::sync::atomic::AtomicU32) {
    counter.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
}
