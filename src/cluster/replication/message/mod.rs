//! The messages between members (PROTOCOL, MESSAGES). The connection identifies the sender.

pub mod active_only;
mod encoding;
pub(super) mod free_space;
pub(crate) mod pair;
pub mod shared;
#[cfg(test)]
mod tests;

pub use super::message::free_space::FreeSpace;
pub use encoding::MessageError;

use crate::level::FeatureLevel;
use crate::raft::{EntryPayload, LogPosition};
use crate::replication::candidate::CandidateRequest;
use crate::replication::confirmed_commit::CommitParameters;
use crate::replication::entry::Toggle;
use crate::replication::entry::{LayoutChange, RequestHeader};
use crate::replication::message::active_only::ActivityReport;
use crate::replication::message::pair::PairReport;
use crate::replication::message::shared::SharedMessage;
use crate::replication::state::participants::RegisteredParticipant;
use crate::replication::state::validators::ValidatorChange;
use crate::replication::state::web_logins::WebLoginChange;
use crate::replication::state::{ClusterIdentity, LockTarget, Token};
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::cluster::models::{
    DryRunRequest, ModelOffer, OnLoss, ServedModels, SwitchForecast,
};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{
    Boot, Digest, Incarnation, LogIndex, Revision, SessionId, SessionKey, Term, TxId,
};
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::etag_revisions::ClientEtags;
use quorate_model::datastore::footprint::Footprint;
use quorate_model::datastore::partial_locks::PartialStep;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::tree::KeyPath;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// One message to another member. A variant is encoded by its position, so obsolete variants stay.
/// The decoder ignores their content, which a member may still send while it catches up.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum PeerMessage {
    /// A Raft frame, on the connection that `lane` names.
    Consensus {
        #[serde(with = "serde_bytes")]
        frame: Vec<u8>,
        lane: Lane,
        /// The bytes of its long entries. They travel beside the message (PROTOCOL F12).
        #[serde(skip)]
        large: Vec<EntryPayload>,
    },
    /// The first message on a new connection: the boot of the sender, the end of its log, and the
    /// last position that the receiver has acknowledged to the sender (PROTOCOL M3).
    Hello { boot: Boot, last: LogPosition, receiver_acked: LogPosition },
    /// To the leader, every `KEEPALIVE_MS` (PROTOCOL M2).
    Keepalive(Keepalive),
    /// The answer of the leader to a `Keepalive`.
    KeepaliveOk(KeepaliveOk),
    /// To the leader: readers on this member see everything up to `index`.
    Applied { index: LogIndex },
    /// To the leader: a request that only the leader can evaluate.
    Request(Box<TxRequest>),
    /// To the origin: the request failed with these errors. This leader will not write it to the
    /// log.
    Abort {
        txid: TxId,
        term: Term,
        #[serde(with = "serde_bytes")]
        errors: Vec<u8>,
    },
    /// To the origin: the request changes nothing. The origin replies when it has applied
    /// `read_index`.
    Unchanged { txid: TxId, term: Term, read_index: LogIndex },
    /// To the origin: the wait for the acknowledgement is over. `missing` are the members that have
    /// not applied the change in time.
    AckDone { txid: TxId, missing: Vec<Incarnation> },
    /// To the leader: report when the members have applied the commit at `index`, at the latest
    /// after `within_ms`. If the leader changes, the new one gets this message too (PROTOCOL F21).
    AwaitAck { txid: TxId, index: LogIndex, within_ms: u64 },
    /// To a node that was removed from the cluster: it gets no further messages.
    Removed,
    /// Obsolete and ignored. See `ScopedPrepare`.
    RetiredPrepare,
    /// To the leader: the verdict of the participants.
    Verdict { term: Term, slot: u64, kind: PrepareKind, verdict: Verdict },
    /// To a member whose participants were asked to validate a change: the validation has ended, and the
    /// change was not committed. The participants release what they have prepared.
    SlotAbort { term: Term, slot: u64 },
    /// To the member that serves the session: a query whether it is open.
    SessionQuery { session: SessionKey },
    /// The answer to `SessionQuery`.
    SessionReply { session: SessionKey, open: bool },
    /// The agent of the sender is busy with a long computation. The transport sends this message in
    /// its place, for a limited time. This delays elections, but extends no read lease (PROTOCOL
    /// F12).
    Working,
    /// To all members: the sender has diverged. Its data have the digest `found`, but the log entry
    /// at `index` states another one (PROTOCOL A7).
    Diverged { index: LogIndex, found: Digest },
    /// From the leader: a majority has the data that the entry states, so the receiver must request
    /// a snapshot.
    Resync { index: LogIndex },
    /// To a member that has just sent its `Hello`: the log contains a later boot of the member, so
    /// its disk is an older copy.
    StaleDisk,
    /// To the leader: a request to remove this member. It will join again as a new incarnation,
    /// with the token of this digest (PROTOCOL M3).
    Quarantined { token: Digest },
    /// To all members: the members that the sender reaches, including itself (PROTOCOL L12).
    Reachable(BTreeSet<Incarnation>),
    /// To a member with participants: let them validate a change (PROTOCOL L13).
    ScopedPrepare(Box<Prepare>, Box<ValidationScope>),
    /// A `Request` for the view of the member with this name.
    RequestForView(SmolStr, Box<TxRequest>),
    /// Replaces `ScopedPrepare` while data are node-local: the diff changes the view of this member.
    PrepareForView(SmolStr, Box<Prepare>, Box<ValidationScope>),
    /// To all members: the virtual addresses of this term and all earlier ones are released, so the
    /// next leader may set them at once (PROTOCOL VA3).
    Vacated { term: Term },
    /// To all members: the settings of the sender (PROTOCOL G5).
    Settings(CommonSettings),
    /// Obsolete and ignored. See `ModelOffer`.
    RetiredOffer,
    /// From the leader to the members that have made an offer: start again with other models (PROTOCOL K3).
    SwitchModels(SwitchOrder),
    /// To the leader: the setting `leader-preference` of a member that is fit to lead (PROTOCOL L15).
    LeaderPreference(u8),
    /// From a member that takes over: join its new lineage with a token of this secret (PROTOCOL T9).
    FollowTakeover([u8; 16]),
    /// Health reports, relayed requests and application state, which are not in the log.
    Shared(Box<SharedMessage>),
    /// A `Request` or `RequestForView` with conditions.
    ConditionalRequest((ClientEtags, Vec<(KeyPath, Digest)>), Option<SmolStr>, Box<TxRequest>),
    /// To all members: this boot of the sender has other models in its files than it serves (PROTOCOL K1, K5).
    ModelOffer { boot: u64, offer: Box<ModelOffer>, forecast: SwitchForecast },
    /// From the leader to the senders of `ModelOffer`.
    DryRun(DryRunRequest),
    /// To the other card of a pair.
    Pair(PairReport),
    /// A `KeepaliveOk` that supports only virtual addresses behind a gate (PROTOCOL VA9).
    /// `is_cleared` says that those of earlier terms are gone.
    GatedKeepaliveOk { ok: KeepaliveOk, is_cleared: bool },
    /// From the leader of `term`: a query when the virtual addresses of earlier terms expire
    /// (PROTOCOL VA9).
    ExpiryQuery { term: Term },
    /// The answer to `ExpiryQuery`.
    ExpiryReply { term: Term, within_ms: u64 },
    /// To the leader of this term: the sender has received this entry, and answers no read before it
    /// has applied it (PROTOCOL ACK).
    Receipt(LogPosition),
    /// To all members: whether the sender's active-only applications may still run (PROTOCOL AO3).
    Activity(ActivityReport),
    /// From the leader to a voter: this entry is on the leader's disk, so the voter may commit it (ST).
    Stored(LogPosition),
    /// Replaces `ConditionalRequest` if the conditions have an exemption. From the feature level `KNOWN_VALIDATORS` on.
    ExemptRequest(Box<ChangeConditions>, Option<SmolStr>, Box<TxRequest>),
    /// To the leader: whether a validator responds. From the feature level `KNOWN_VALIDATORS` on.
    Validator(ValidatorStatus),
}

/// Reports that a registered validator responds again (true), or has missed a deadline (false).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValidatorStatus {
    pub(crate) name: String,
    pub(crate) is_responsive: bool,
}

/// The last message of a leader before the members start again with other models.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchOrder {
    pub(crate) models: ServedModels,
    /// The last entry of the leader. It is committed, and every reader sees it.
    pub(crate) last: LogPosition,
    /// The latest term whose virtual addresses are released (PROTOCOL VA3).
    pub(crate) vacated_term: Option<Term>,
}

/// The settings that should be equal on all members, by name, as texts for people.
pub type CommonSettings = BTreeMap<String, String>;

/// The connection for a message. Bulk data have a connection of their own, so that they never delay
/// a heartbeat (PROTOCOL F12).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Lane {
    /// Heartbeats, elections and read leases, which are small and urgent.
    Urgent,
    /// Log entries, requests and verdicts of participants.
    Bulk,
}

/// The periodic message of a member, with which it asks for a read lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keepalive {
    /// The time of the sender's clock. The answer contains it again.
    pub(crate) sent: Timestamp,
    pub(crate) applied: LogIndex,
    /// The pending confirmed commit (its `generation`), and the milliseconds since the sender
    /// applied it.
    pub(crate) confirmed: Option<(LogIndex, u64)>,
    /// True if the sender is too slow to lead (PROTOCOL L10).
    pub(crate) is_overloaded: bool,
    /// The free space on the disk of the sender.
    pub(crate) free_space: FreeSpace,
    /// The latest time of the leader's clock that the sender has received in its current term.
    pub(crate) last_seen: Option<(Term, Timestamp)>,
}

/// The answer to a `Keepalive`, which grants a read lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepaliveOk {
    /// The time `sent` of the `Keepalive`.
    pub(crate) sent: Timestamp,
    pub(crate) term: Term,
    pub(crate) commit: LogIndex,
    pub(crate) valid_for_ms: u64,
    /// The time of the leader's clock.
    pub(crate) at: Timestamp,
    /// The members whose disks are too full for changes.
    pub(crate) disks_full: Vec<Incarnation>,
}

/// A request of an origin to the leader of `to_term`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TxRequest {
    pub(crate) to_term: Term,
    /// Contains the number of the origin's lowest open request.
    pub(crate) header: RequestHeader,
    /// The client that made the request, or nobody for a request of an agent.
    pub(crate) identity: Identity,
    /// The locks that the session holds according to its origin, with their fences (PROTOCOL F24).
    pub(crate) held_locks: Vec<(LockTarget, LogIndex)>,
    pub(crate) age: RequestAge,
    /// True if the request is only to be tested and not to be committed.
    pub(crate) test_only: bool,
    pub(crate) comment: Option<String>,
    pub(crate) body: RequestBody,
    /// On the wire, `ConditionalRequest` carries the conditions.
    #[serde(skip)]
    pub(crate) conditions: ChangeConditions,
}

/// The age of a request at the time `at`. In a message, `at` is a time of the leader's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct RequestAge {
    /// The age as far as the client and the origin know it.
    pub(crate) ms: u64,
    /// Additional milliseconds that the request may have been in transit.
    pub(crate) in_transit_ms: u64,
    pub(crate) at: Timestamp,
}

/// The content of a request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum RequestBody {
    /// Operations on running. The leader evaluates them on its head.
    Edit(Arc<Edit>),
    /// Operations on running that apply only if it is still empty.
    Initial(Arc<Edit>),
    /// The whole new running, encoded by `yang::tree`.
    Replace(#[serde(with = "serde_bytes")] Vec<u8>, ExplicitNodes),
    /// A configuration to validate, encoded by `yang::tree`.
    Validate(#[serde(with = "serde_bytes")] Vec<u8>, ExplicitNodes),
    Candidate(Box<CandidateChange>),
    Cancel {
        persist_id: Option<String>,
    },
    /// Restores running as it was at this revision.
    Restore(Revision),
    Lock(LockTarget),
    Unlock(LockTarget),
    SessionEnd(SessionKey),
    Control(Box<Control>),
    Shared(CandidateRequest),
    /// A configuration to validate, as the difference from a revision.
    ValidateChange(Revision, #[serde(with = "serde_bytes")] Vec<u8>, ExplicitNodes),
}

impl RequestBody {
    /// Returns the commit of a candidate, if this is one.
    pub(crate) fn candidate(&self) -> Option<&CandidateChange> {
        if let Self::Candidate(change) = self { Some(change) } else { None }
    }

    /// Returns the revision that its difference refers to, if it has one.
    pub(crate) fn base(&self) -> Option<Revision> {
        if let Self::ValidateChange(base, ..) = self {
            return Some(*base);
        }
        self.candidate().map(|change| change.base)
    }

    /// Returns the size of the encoded data, which must be decoded to use the request.
    pub(crate) fn encoded_bytes(&self) -> usize {
        let size_of_nodes = |explicit: &ExplicitNodes| match explicit {
            ExplicitNodes::Everything => 0,
            ExplicitNodes::Nodes(bytes) => bytes.len(),
        };
        match self {
            Self::Replace(bytes, explicit)
            | Self::Validate(bytes, explicit)
            | Self::ValidateChange(_, bytes, explicit) => {
                bytes.len().saturating_add(size_of_nodes(explicit))
            }
            Self::Candidate(change) => {
                change.diff.len().saturating_add(size_of_nodes(&change.explicit))
            }
            Self::Edit(_)
            | Self::Initial(_)
            | Self::Cancel { .. }
            | Self::Restore(_)
            | Self::Lock(_)
            | Self::Unlock(_)
            | Self::SessionEnd(_)
            | Self::Shared(_)
            | Self::Control(_) => 0,
        }
    }
}

/// A request that does not depend on the configuration data.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Control {
    /// The first request of a boot.
    NodeUp {
        boot: Boot,
        name: String,
        address: String,
        participants: Vec<RegisteredParticipant>,
        schema_id: Digest,
        key: Digest,
        newest_level: FeatureLevel,
    },
    /// A request for another block of session-ids. No session below `lowest` is open.
    SessionIds {
        lowest: SessionId,
    },
    Init {
        cluster_identity: ClusterIdentity,
        address: String,
    },
    Token(Token),
    Policy(Policy),
    Join(Applicant),
    Remove(Incarnation),
    /// A request to transfer leadership to this voter.
    Transfer(Incarnation),
    /// A request to raise the feature level, if all members support the next one.
    FinishUpgrade,
    Layout(LayoutChange),
    Toggle(Toggle),
    Role {
        member: Incarnation,
        stays_learner: bool,
    },
    LearnerToken(Token),
    /// A token for a node that knows the secret (PROTOCOL G2).
    Invite(Token, Invitee),
    HostKeys(Arc<HostKeys>),
    PartialLock(PartialStep<KeyPath>),
    SwitchModels(OnLoss),
    Logins(WebLoginChange),
    /// The site of a flip, and the addresses that it leaves.
    Site(String, Option<String>),
    /// From the feature level `KNOWN_VALIDATORS` on.
    Validators(ValidatorChange),
}

impl Control {
    /// Returns the request for a token with this role.
    pub(crate) fn token(token: Token, is_learner: bool) -> Self {
        if is_learner { Self::LearnerToken(token) } else { Self::Token(token) }
    }
}

/// A node that knows the secret of the cluster, and asks for a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitee {
    pub name: String,
    pub address: String,
    /// After a flip, this counts only at the voting site (PROTOCOL G7).
    pub is_seed: bool,
}

/// A node that asks to join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applicant {
    /// The digest of its join token.
    pub(crate) token: Digest,
    pub(crate) name: String,
    pub(crate) address: String,
    pub(crate) schema_id: Digest,
    /// The digest of its public key.
    pub(crate) key: Digest,
    pub(crate) newest_level: FeatureLevel,
}

/// A commit of the candidate.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct CandidateChange {
    pub(crate) base: Revision,
    /// True if the change conflicts with a newer revision that the sender has.
    pub(crate) conflicts: bool,
    /// The difference from the base, encoded by `yang::tree`.
    #[serde(with = "serde_bytes")]
    pub(crate) diff: Vec<u8>,
    pub(crate) footprint: Footprint,
    pub(crate) explicit: ExplicitNodes,
    pub(crate) parameters: CommitParameters,
    /// True if a confirmed commit was pending when the client sent this commit, and this commit may
    /// confirm it.
    pub(crate) confirms: bool,
}

/// The nodes that a request contains: `ExplicitData` in the form for messages.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum ExplicitNodes {
    Everything,
    /// Encoded by `yang::tree`.
    Nodes(#[serde(with = "serde_bytes")] Vec<u8>),
}

/// A request to the participants of a member to validate a change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Prepare {
    pub(crate) term: Term,
    pub(crate) slot: u64,
    pub(crate) base: Revision,
    pub(crate) base_digest: Digest,
    pub(crate) result_digest: Digest,
    /// Encoded by `yang::tree`.
    #[serde(with = "serde_bytes")]
    pub(crate) diff: Vec<u8>,
    pub(crate) user: String,
    pub(crate) session: Option<SessionId>,
    pub(crate) kind: PrepareKind,
}

/// The position of a validation among the other open ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValidationScope {
    /// Identifies the log entry of the change, whose result can contain other changes too.
    pub(crate) txid: TxId,
    /// The numbers of the receiver's participants that must be asked.
    pub(crate) validators: Vec<u32>,
    /// The open slot on whose result the change is made. `Prepare::base` is then the revision that
    /// this slot is expected to become.
    pub(crate) base_slot: Option<u64>,
    /// The milliseconds that the participants may take together. The leader waits longer than this.
    pub(crate) within_ms: u64,
    /// The policy on the leader. A member with a full disk may know only an earlier one.
    pub(crate) policy: Policy,
}

/// The kind of a request to the participants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrepareKind {
    /// To one participant: which amendments does the change need?
    Rewrite { participant: u32 },
    /// To all participants of the member: is the change valid?
    Validate,
    /// To all participants of the member: is the change valid, and are the resources for it
    /// reserved?
    Prepare,
}

/// The answer of the participants of a member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Verdict {
    Accepted,
    /// Amendments to the change. Only a `Rewrite` has this answer.
    Amend(Edit),
    /// The member knows a newer term or has applied a newer revision. The leader must ask again.
    Stale,
    Refused {
        participant: String,
        reason: String,
    },
    /// A refusal with details for the client.
    RefusedWithDetails(Box<DetailedRefusal>),
    /// A refusal with details and an `error-tag`.
    RefusedWithTag(Box<DetailedRefusal>, String),
    /// An acceptance by a member with required applications.
    AcceptedWith(super::required_validators::RequiredValidators),
}

/// The refusal of a participant, with the `error-app-tag` and the `error-path` for the client.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DetailedRefusal {
    pub(crate) participant: String,
    pub(crate) reason: String,
    pub(crate) app_tag: Option<String>,
    pub(crate) path: Option<InstancePath>,
}

impl From<&str> for DetailedRefusal {
    /// Returns a refusal in the name of a member as a whole.
    fn from(reason: &str) -> Self {
        Self { participant: String::new(), reason: reason.to_owned(), app_tag: None, path: None }
    }
}

impl PeerMessage {
    /// Returns whether it is one of the reports that members repeat.
    pub fn is_report(&self) -> bool {
        matches!(self, Self::Shared(shared) if shared.is_report())
    }

    /// Returns whether it has a `TxRequest`.
    pub(crate) fn is_request(&self) -> bool {
        matches!(
            self,
            Self::Request(_)
                | Self::RequestForView(..)
                | Self::ConditionalRequest(..)
                | Self::ExemptRequest(..)
        )
    }

    /// Returns the connection on which the message is sent.
    pub fn lane(&self) -> Lane {
        match self {
            Self::Consensus { lane, .. } => *lane,
            Self::Hello { .. }
            | Self::Keepalive(_)
            | Self::KeepaliveOk(_)
            | Self::Applied { .. }
            | Self::Receipt(_)
            | Self::Stored(_)
            | Self::Working
            | Self::Diverged { .. }
            | Self::Resync { .. }
            | Self::StaleDisk
            | Self::Reachable(_)
            | Self::Vacated { .. }
            | Self::Settings(_)
            | Self::RetiredOffer
            | Self::ModelOffer { .. }
            | Self::DryRun(_)
            | Self::Pair(_)
            | Self::Activity(_)
            | Self::GatedKeepaliveOk { .. }
            | Self::ExpiryQuery { .. }
            | Self::ExpiryReply { .. }
            | Self::LeaderPreference(_)
            | Self::FollowTakeover(_)
            | Self::Quarantined { .. } => Lane::Urgent,
            Self::Request(_)
            | Self::Abort { .. }
            | Self::Unchanged { .. }
            | Self::AckDone { .. }
            | Self::AwaitAck { .. }
            | Self::Removed
            | Self::RetiredPrepare
            | Self::ScopedPrepare(..)
            | Self::RequestForView(..)
            | Self::ConditionalRequest(..)
            | Self::ExemptRequest(..)
            | Self::Validator(_)
            | Self::PrepareForView(..)
            | Self::Verdict { .. }
            | Self::SlotAbort { .. }
            | Self::SwitchModels(_)
            | Self::Shared(_)
            | Self::SessionQuery { .. }
            | Self::SessionReply { .. } => Lane::Bulk,
        }
    }
}
