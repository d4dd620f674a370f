//! The operations of clients as typed requests.

use crate::base::cluster::policy::Policy;
use crate::base::ids::{RequestDigest, SessionId};
use crate::base::time::Timestamp;
use crate::datastore::candidate::Candidate;
use crate::datastore::edit::DefaultOperation;
pub(crate) use crate::datastore::edit::Edit;
use crate::datastore::layout::LayoutPaths;
use crate::datastore::partial_locks::PartialStep;
pub use crate::datastore::store::Datastore;
use crate::yang::tree::KeyPath;
use crate::yang::xpath::RetrievalMode;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// An operation that only the agent can process, because it changes something or validates a
/// configuration. Reads are answered from a view, without the agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// `<edit-config>` (RFC 6241, 7.2). `error-option` is parsed and checked, but it makes no
    /// difference: every edit is applied completely or not at all.
    EditConfig {
        target: Datastore,
        test_option: TestOption,
        edit: Edit,
    },
    /// `<copy-config>` (RFC 6241, 7.3).
    CopyConfig {
        source: ConfigSource,
        target: Datastore,
    },
    /// `<delete-config>` (RFC 6241, 7.4).
    DeleteConfig {
        target: Datastore,
    },
    /// `<lock>` (RFC 6241, 7.5).
    Lock {
        target: Datastore,
    },
    /// `<unlock>` (RFC 6241, 7.6).
    Unlock {
        target: Datastore,
    },
    /// `<close-session>` (RFC 6241, 7.8). The session ends after the reply.
    CloseSession,
    /// `<kill-session>` (RFC 6241, 7.9).
    KillSession {
        session: SessionId,
    },
    /// `<commit>` (RFC 6241, 8.3.4.1 and 8.4).
    Commit(Commit),
    /// `<discard-changes>` (RFC 6241, 8.3.4.2).
    DiscardChanges,
    /// `<cancel-commit>` (RFC 6241, 8.4.4.1).
    CancelCommit {
        persist_id: Option<String>,
    },
    /// `<validate>` (RFC 6241, 8.6.4.1).
    Validate {
        source: ConfigSource,
    },
    /// `<edit-data>` (RFC 8526, 3.1.2).
    EditData {
        target: Datastore,
        edit: Edit,
    },
    /// An operation on a candidate that belongs to one session.
    Transact(Box<Transaction>),
    /// `<partial-lock>` for these nodes, or `<partial-unlock>` (RFC 5717).
    Partial(PartialStep<KeyPath>),
    Url(UrlRequest),
}

/// An operation that the capability `:url` adds (RFC 6241, 8.8.5). Each has the name of a file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum UrlRequest {
    /// `<edit-config>` with the content of the file.
    Edit {
        file: String,
        target: Datastore,
        test_option: TestOption,
        default_operation: DefaultOperation,
    },
    /// `<copy-config>` to the file.
    Export {
        file: String,
        source: ConfigSource,
        /// The agent never gets this request.
        #[serde(skip)]
        mode: RetrievalMode,
    },
    Delete {
        file: String,
    },
}

/// The `resolution-mode` of `<update>`: the value that counts where a private candidate conflicts with running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolution {
    Revert,
    PreferCandidate,
    PreferRunning,
}

impl Request {
    /// Returns the name of the operation.
    pub fn name(&self) -> &'static str {
        match self {
            Self::EditConfig { .. } => "edit-config",
            Self::CopyConfig { .. } => "copy-config",
            Self::DeleteConfig { .. } => "delete-config",
            Self::Lock { .. } => "lock",
            Self::Unlock { .. } => "unlock",
            Self::CloseSession => "close-session",
            Self::KillSession { .. } => "kill-session",
            Self::Commit(_) => "commit",
            Self::DiscardChanges => "discard-changes",
            Self::CancelCommit { .. } => "cancel-commit",
            Self::Validate { .. } => "validate",
            Self::EditData { .. } => "edit-data",
            Self::Transact(transaction) => transaction.kind.operation(),
            Self::Partial(PartialStep::Lock(_)) => "partial-lock",
            Self::Partial(PartialStep::Unlock(_)) => "partial-unlock",
            Self::Url(UrlRequest::Edit { .. }) => "edit-config",
            Self::Url(UrlRequest::Export { .. }) => "copy-config",
            Self::Url(UrlRequest::Delete { .. }) => "delete-config",
        }
    }

    /// Returns the datastore that the request names as its target.
    pub fn target(&self) -> Option<Datastore> {
        match self {
            Self::EditConfig { target, .. }
            | Self::EditData { target, .. }
            | Self::CopyConfig { target, .. }
            | Self::DeleteConfig { target }
            | Self::Lock { target }
            | Self::Unlock { target }
            | Self::Url(UrlRequest::Edit { target, .. }) => Some(*target),
            _ => None,
        }
    }

    /// Returns the configuration that the request copies or validates.
    pub fn source(&self) -> Option<&ConfigSource> {
        match self {
            Self::CopyConfig { source, .. }
            | Self::Validate { source }
            | Self::Url(UrlRequest::Export { source, .. }) => Some(source),
            _ => None,
        }
    }

    /// Returns whether the request names this datastore.
    pub fn names(&self, datastore: Datastore) -> bool {
        self.target() == Some(datastore)
            || matches!(self.source(), Some(ConfigSource::Datastore(it)) if *it == datastore)
    }

    /// Returns whether the request reads, changes or locks the candidate.
    pub fn touches_candidate(&self) -> bool {
        self.names(Datastore::Candidate) || matches!(self, Self::Commit(_) | Self::DiscardChanges)
    }

    /// Returns whether the request asks for another content of running.
    pub fn changes_running(&self) -> bool {
        if let Self::Transact(transaction) = self {
            return transaction.kind.operation() == "commit";
        }
        matches!(
            self,
            Self::Commit(_)
                | Self::EditConfig { target: Datastore::Running, .. }
                | Self::EditData { target: Datastore::Running, .. }
                | Self::CopyConfig { target: Datastore::Running, .. }
                | Self::Url(UrlRequest::Edit { target: Datastore::Running, .. })
        )
    }

    /// Returns the persist-id of the confirmed commit that the request confirms, extends or cancels.
    pub fn persist_id(&self) -> Option<&str> {
        match self {
            Self::CancelCommit { persist_id } | Self::Commit(Commit { persist_id, .. }) => {
                persist_id.as_deref()
            }
            Self::Transact(transaction) => transaction.commit.as_ref()?.persist_id.as_deref(),
            _ => None,
        }
    }

    /// Returns the content that the request brings with it.
    pub fn edit_mut(&mut self) -> Option<&mut Edit> {
        match self {
            Self::EditConfig { edit, .. }
            | Self::EditData { edit, .. }
            | Self::CopyConfig { source: ConfigSource::Inline(edit), .. }
            | Self::Validate { source: ConfigSource::Inline(edit) } => Some(edit),
            Self::CopyConfig { .. }
            | Self::Validate { .. }
            | Self::DeleteConfig { .. }
            | Self::Lock { .. }
            | Self::Unlock { .. }
            | Self::CloseSession
            | Self::KillSession { .. }
            | Self::Commit(_)
            | Self::DiscardChanges
            | Self::Transact(_)
            | Self::Partial(_)
            | Self::Url(_)
            | Self::CancelCommit { .. } => None,
        }
    }
}

/// The message for a request that wants to end a confirmed commit which is not pending.
pub const UNKNOWN_PERSIST_ID: &str = "no pending confirmed commit has this persist-id";

/// Returns the part of a persist-id before its first hyphen.
pub fn family_of(persist_id: &str) -> Option<&str> {
    persist_id.split_once('-').map(|(family, _)| family)
}

/// A check or a commit of the candidate of one session.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Transaction {
    /// A recording stores it separately, because its encoding needs the schema.
    #[serde(skip)]
    pub candidate: Candidate,
    pub kind: TransactionKind,
    pub comment: Option<String>,
    /// A new persist-id, for a confirmed commit.
    pub persist: String,
    pub may_end: MayEnd,
    /// The parameters of a `<commit>` of NETCONF. They replace `persist` and `may_end`.
    pub commit: Option<Commit>,
}

impl Transaction {
    /// Returns whether it begins or extends a confirmed commit.
    pub fn needs_confirmation(&self) -> bool {
        match self.kind {
            TransactionKind::Confirmed { .. } => true,
            TransactionKind::Commit => {
                self.commit.as_ref().is_some_and(|commit| commit.confirmed.is_some())
            }
            TransactionKind::Check | TransactionKind::Cancel | TransactionKind::Validate => false,
        }
    }
}

/// The pending commit that a `Transaction` may confirm, extend or cancel. Any other one makes it fail.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MayEnd {
    #[default]
    Nothing,
    /// The one with this persist-id, which must be pending.
    Only(String),
    /// One of the same user whose persist-id has this family. An administrator without edits may also
    /// end that of another user.
    Family(String),
}

/// The purpose of a `Transaction`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionKind {
    Check,
    /// Commits the candidate, and confirms the commit that it may end.
    #[default]
    Commit,
    Confirmed {
        timeout_s: u32,
    },
    /// Undoes the commit that waits for confirmation. The candidate is not used.
    Cancel,
    /// Validates the candidate as it is, without the newer changes of running.
    Validate,
}

impl TransactionKind {
    /// Returns the operation of NETCONF whose access rules apply.
    pub fn operation(self) -> &'static str {
        match self {
            Self::Check | Self::Validate => "validate",
            Self::Commit | Self::Confirmed { .. } => "commit",
            Self::Cancel => "cancel-commit",
        }
    }
}

/// An earlier revision of running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RevisionName {
    Number(u64),
    /// The revision before so many commits.
    Back(usize),
    /// The revision that has undone this one, which was that of a confirmed commit.
    Undoing(u64),
}

/// An operation of the module `quorate-cluster` (`yang/quorate-cluster.yang`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClusterRequest {
    /// Prepares a cluster of one, so that other nodes can join: gives it a name and creates its
    /// certificate authority. If `address` is empty, the address from the configuration file is
    /// used.
    Init { name: String, address: String },
    /// Creates a token with which one node can join. The reply contains `token`.
    Token { valid_for_s: u32, is_learner: bool },
    /// Removes a member. Without a name, this is the member that receives the request. The reply is
    /// sent after the member has been removed.
    Remove { member: Option<String> },
    /// Transfers the leadership to another voter. Without a name, this is the most suitable one.
    /// The reply is sent after the new leader has been elected.
    TransferLeadership { to: Option<String> },
    /// Sets the policy, which says which members must have a change before the client gets ok.
    SetPolicy { policy: Policy },
    /// Raises the feature level of the cluster, if all members support the next one.
    FinishUpgrade,
    /// Switches to the models that the connected members offer. The reply is sent when that is decided.
    SwitchModels { on_loss: crate::base::cluster::models::OnLoss },
    /// Returns the outcome of a transaction. The reply contains `outcome` (`committed`, `open`,
    /// `never-or-forgotten` or `open-or-never`) and, if the transaction is committed, `revision`.
    Outcome { transaction: TransactionName },
    /// Restores running to this revision, by a new commit.
    Rollback { revision: u64 },
    /// Makes these paths node-local or shared.
    SetLayout { paths: LayoutPaths },
    /// Deletes the node-local data of a removed member.
    Forget { member: String },
    /// Makes a member a learner for good, or lets it have a vote again.
    SetRole { member: String, stays_learner: bool },
    /// Switches the refusal of changes on or off.
    SetReadOnly { is_on: bool },
    /// Gives all members the host keys in the files of this one, or new ones.
    SetHostKeys { are_new: bool },
    /// Lets this member use an earlier revision while it has no leader.
    FallBack { revision: u64 },
    /// Lets this member go on alone. The reply contains `revision`, `connected` and `warning`.
    TakeOver { lost: Vec<String>, is_test: bool },
    /// Lets this member give up its data, and join the other side of a split. The session refuses it if
    /// `member` names another one. The reply contains `file`.
    Rejoin { member: Option<String>, is_test: bool },
    /// Begins a snapshot for a backup. The reply contains `index`, `revision` and `data-directory`.
    TakeSnapshot,
    /// Removes this member from its cluster, and deletes all its data.
    FactoryReset,
    /// Replaces the key for cookies, which ends all logins of the web page.
    ReplaceCookieKey,
    /// Resets the partner of this card with the fence. The reply is sent when the result is known.
    TestFence,
    /// Ends the remote sessions and the cookies of a user, on all members.
    EndLogins { user: String },
    /// `flip`. The session carries it out as a series of `SetRole`, and `RememberSite`.
    Flip { site: String, is_forced: bool },
    /// Starts a repair of an application that has failed. The default is all members.
    RetryApplication { name: String, member: Option<String> },
    /// Ends the alarms of an application that no repair can end. The default is this member.
    ForgetApplication { name: String, member: Option<String> },
    /// Lets changes go on without an application, on all members. The session sets `may_release_required`.
    ReleaseApplication { name: String, may_release_required: bool },
    /// The last step of a flip.
    RememberSite { site: String, left_addresses: Option<String> },
    /// Ends the alarm of a card that has started without its partner.
    AcceptLoneStart,
}

impl ClusterRequest {
    /// Returns whether only a recovery session may request this.
    pub fn needs_console(&self) -> bool {
        matches!(
            self,
            Self::FallBack { .. } | Self::TakeOver { .. } | Self::TakeSnapshot | Self::FactoryReset
        )
    }

    /// Returns the name of the operation.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Init { .. } => "cluster-init",
            Self::Token { .. } => "create-join-token",
            Self::Remove { .. } => "remove-member",
            Self::TransferLeadership { .. } => "transfer-leadership",
            Self::SetPolicy { .. } => "set-policy",
            Self::SwitchModels { .. } => "switch-models",
            Self::FinishUpgrade => "finish-upgrade",
            Self::Outcome { .. } => "get-outcome",
            Self::Rollback { .. } => "rollback-to-revision",
            Self::SetLayout { .. } => "set-layout",
            Self::Forget { .. } => "forget-member",
            Self::Flip { .. } | Self::RememberSite { .. } => "flip",
            Self::RetryApplication { .. } => "retry-application",
            Self::ForgetApplication { .. } => "forget-application",
            Self::ReleaseApplication { .. } => "release-application",
            Self::SetRole { .. } => "set-role",
            Self::SetReadOnly { .. } => "set-read-only",
            Self::SetHostKeys { .. } => "set-host-keys",
            Self::FallBack { .. } => "fall-back",
            Self::TakeOver { .. } => "take-over",
            Self::Rejoin { .. } => "rejoin",
            Self::TakeSnapshot => "take-snapshot",
            Self::FactoryReset => "factory-reset",
            Self::ReplaceCookieKey => "replace-cookie-key",
            Self::TestFence => "test-fence",
            Self::AcceptLoneStart => "accept-lone-start",
            Self::EndLogins { .. } => "end-logins",
        }
    }
}

/// The part of the configuration that a request is for: the attributes `member` and `scope`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewScope {
    /// The member whose view is meant. The default is the one that receives the request.
    pub member: Option<SmolStr>,
    /// True if only its node-local data are meant.
    pub is_local: bool,
}

/// The name that a client gives to a change (`transaction-id`), and the age of the change
/// (`transaction-age`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyKey {
    pub name: String,
    /// Seconds since the client sent the change for the first time. `None` if this is the first
    /// time.
    pub age_s: Option<u32>,
    /// The time from which the age counts.
    pub received_at: Timestamp,
    /// The digest of the request that has this name.
    pub request: RequestDigest,
}

/// The identification of a transaction in a request for its outcome.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionName {
    /// The identifier that the cluster assigned: the text of a `TxId`.
    Id(String),
    /// The session of the request, and its `message-id`.
    Message { session: SessionId, message_id: String },
    /// The `transaction-id` attribute that the client chose.
    Client(String),
}

/// The source of a configuration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ConfigSource {
    Datastore(Datastore),
    /// The content of `<config>` in the request. It replaces everything.
    Inline(Edit),
    /// The name of a file in the directory for `<url>`.
    Url(String),
}

/// The `test-option` of `<edit-config>` (RFC 6241, 7.2). Running is always validated. A candidate is
/// validated only for `TestOnly`, because its constraints wait for the commit (RFC 7950, 8.3.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum TestOption {
    /// The request has no `test-option`.
    #[default]
    Unstated,
    TestThenSet,
    Set,
    TestOnly,
}

/// The parameters of `<commit>`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Commit {
    /// `None` if the request has no `<confirmed/>`.
    pub confirmed: Option<Confirmed>,
    pub persist_id: Option<String>,
}

/// The parameters of a confirmed commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmed {
    /// The `confirm-timeout` in seconds. It is at least 1, and 600 by default.
    pub timeout_s: u32,
    pub persist: Option<String>,
}
