//! Log entries. Everything that must last longer than a request is in one of them.

use super::candidate::step::CandidateStep;
use super::candidate::{CandidateAtUpgrade, CandidateUpdate};
use super::limits::LONG_UNDO_BYTES;
use super::state::participants::RegisteredParticipant;
use super::state::validators::ValidatorChange;
use super::state::web_logins::WebLoginChange;
use super::state::{ClusterIdentity, LockTarget, Token};
use crate::level::{self, FeatureLevel};
use crate::raft::EntryPayload;
use crate::replication::confirmed_commit::ConfirmedStep;
use crate::rules::Rules;
use bytes::Bytes;
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{
    Boot, Digest, Incarnation, LogIndex, RequestDigest, Revision, SessionId, SessionKey, Term, TxId,
};
use quorate_model::base::postcard_errors::DecodeError;
use quorate_model::base::time::{LogTime, WallTime};
use quorate_model::datastore::footprint::named::NamedPath;
use quorate_model::datastore::layout::LayoutPaths;
use quorate_model::datastore::partial_locks::PartialStep;
use quorate_model::datastore::running::LocalDifference;
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::check_encoded;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::sync::Arc;

/// A log entry that the leader of `term` has proposed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The feature level in whose formats the entry is written.
    pub level: FeatureLevel,
    /// The term of the proposer. The entry is void if Raft appended it under another term (PROTOCOL
    /// F7).
    pub term: Term,
    pub body: Body,
}

/// The kinds of entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A boot has started. The first such entry of a boot ends the sessions and locks of the
    /// member's earlier boots, and assigns session-ids to the new boot. Later entries of the same
    /// boot report that the member is back after a `NodeDown`, or that its participants have
    /// started.
    NodeUp {
        incarnation: Incarnation,
        boot: Boot,
        /// Rises with each `NodeUp` of the boot. An entry has no effect if its number is not higher
        /// than the last one.
        number: u64,
        name: String,
        address: String,
        participants: Vec<RegisteredParticipant>,
        /// The digest of the member's public key. Ignored if there are other members: the member
        /// then keeps the key that the log already has for it.
        key: Digest,
        /// The newest feature level that the member's program supports.
        newest_level: FeatureLevel,
    },
    /// The member sent nothing for the duration of the session lease. This ends its sessions that
    /// hold a lock or a confirmed commit (PROTOCOL F26).
    NodeDown {
        incarnation: Incarnation,
        boot: u64,
        at: WallTime,
    },
    /// Another block of session-ids for a boot. No session below `lowest` is open, so the blocks
    /// before it are forgotten.
    SessionIds {
        incarnation: Incarnation,
        boot: u64,
        lowest: SessionId,
    },
    /// From this entry on, the data are valid under these YANG modules. A new leader proposes this
    /// entry if its own modules differ from those in the log. Before that, it has checked or
    /// converted the data.
    Schema {
        schema_id: Digest,
        /// The converted running, or `None` if running is valid under the new modules as it is.
        data: Option<Box<ConvertedData>>,
    },
    Decision(Box<Decision>),
    Lock {
        request: RequestHeader,
        target: LockTarget,
    },
    Unlock {
        request: RequestHeader,
        target: LockTarget,
    },
    /// The end of a session. First, its pending confirmed commit is rolled back, unless it has a
    /// persist-id. Then its locks are released. The origin of `request` sends nothing more for the
    /// session (PROTOCOL O3).
    SessionEnd {
        request: RequestHeader,
        session: SessionKey,
    },
    /// The cluster gets a name and a certificate authority, so that other nodes can join.
    Init {
        request: RequestHeader,
        cluster_identity: ClusterIdentity,
        /// The address at which the only member listens for others.
        address: String,
    },
    /// A new join token.
    Token {
        request: RequestHeader,
        token: Token,
    },
    Policy {
        request: RequestHeader,
        policy: Policy,
    },
    /// From this entry on, the cluster uses the formats of this feature level.
    Level {
        request: RequestHeader,
        level: FeatureLevel,
        /// Follows the header of the entry, so that an earlier program can still read the new level.
        #[serde(skip)]
        candidate: CandidateAtUpgrade,
    },
    /// A change of the members' records. This entry is the context of a Raft configuration change.
    Membership {
        request: RequestHeader,
        change: MemberChange,
    },
    Layout {
        request: RequestHeader,
        change: LayoutChange,
    },
    Toggle {
        request: RequestHeader,
        toggle: Toggle,
    },
    /// A new join token for a learner.
    LearnerToken {
        request: RequestHeader,
        token: Token,
    },
    /// An edit of the candidate of the cluster, or the end of its changes.
    Candidate {
        request: RequestHeader,
        step: Option<Box<CandidateStep>>,
    },
    /// The SSH host keys of all members.
    HostKeys {
        request: RequestHeader,
        keys: Arc<HostKeys>,
    },
    /// A partial lock, or its end.
    PartialLock {
        request: RequestHeader,
        step: PartialStep<NamedPath>,
    },
    /// The end of logins, or a new key for cookies.
    Logins {
        request: RequestHeader,
        change: WebLoginChange,
    },
    /// The votes have moved to this site (a site flip).
    Site {
        request: RequestHeader,
        site: SmolStr,
        left_addresses: Option<String>,
    },
    /// From the feature level `ONE_CANDIDATE` on. `Candidate` then only ends the changes.
    CandidateUpdate {
        request: RequestHeader,
        update: CandidateUpdate,
    },
    /// From the feature level `KNOWN_VALIDATORS` on.
    Validators {
        request: RequestHeader,
        change: ValidatorChange,
    },
}

/// A setting that is turned on or off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Toggle {
    /// The cluster refuses the changes of clients.
    ReadOnly(bool),
    /// The origin of the request may lead.
    Leads(bool),
}

/// A change of what is node-local.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LayoutChange {
    /// In the log, this is the whole new layout. In a request, these paths get a class, and the others
    /// keep theirs.
    Paths(LayoutPaths),
    /// The node-local data of this former member are deleted.
    Forget(SmolStr),
}

/// Running in the form that fits new YANG modules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConvertedData {
    pub(crate) at: WallTime,
    /// The line for the history: how the data were converted.
    pub(crate) comment: String,
    /// The tree, encoded by `yang::tree`.
    #[serde(with = "serde_bytes")]
    pub(crate) tree: Vec<u8>,
    /// The node-local data. They follow the header of the entry, if there are any.
    #[serde(skip)]
    pub(crate) local: LocalDifference,
}

/// A change of members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// A node joined as a learner. Its token stays valid until the node has started.
    Joined {
        incarnation: Incarnation,
        name: String,
        address: String,
        token: Digest,
        /// The digest of its public key.
        key: Digest,
    },
    /// These learners became voters: one by a simple change, several by a joint one.
    Promoted { members: Vec<Incarnation> },
    /// The joint configuration ended. The earlier set of voters does not count any more.
    LeftJoint,
    /// A member was removed.
    Removed { incarnation: Incarnation },
    /// A member became a permanent learner, or may be promoted again.
    Role { incarnation: Incarnation, stays_learner: bool },
    /// A card of a pair became a learner at its own request (PROTOCOL P1).
    Yielded { incarnation: Incarnation },
    /// These boots of both cards are armed (P2). This alone changes nothing in Raft.
    Paired { boots: [(Incarnation, Boot); 2] },
    /// The origin has fenced this card, and goes on as the only voter (P4).
    Fenced { incarnation: Incarnation },
}

impl Body {
    /// Returns whether it confirms a pending commit. Every other entry that ends one undoes it.
    pub(crate) fn confirms(&self) -> bool {
        let Self::Decision(decision) = self else { return false };
        matches!(decision.confirmed, Some(ConfirmedStep::Confirm { .. }))
    }

    /// Returns the header of the request that led to the entry, if the entry contains one.
    pub(crate) fn request(&self) -> Option<&RequestHeader> {
        match self {
            Self::Decision(decision) => Some(&decision.request),
            Self::Lock { request, .. }
            | Self::Unlock { request, .. }
            | Self::SessionEnd { request, .. }
            | Self::Init { request, .. }
            | Self::Token { request, .. }
            | Self::LearnerToken { request, .. }
            | Self::Candidate { request, .. }
            | Self::CandidateUpdate { request, .. }
            | Self::HostKeys { request, .. }
            | Self::Logins { request, .. }
            | Self::Validators { request, .. }
            | Self::Site { request, .. }
            | Self::PartialLock { request, .. }
            | Self::Policy { request, .. }
            | Self::Level { request, .. }
            | Self::Layout { request, .. }
            | Self::Toggle { request, .. }
            | Self::Membership { request, .. } => Some(request),
            Self::NodeUp { .. }
            | Self::NodeDown { .. }
            | Self::SessionIds { .. }
            | Self::Schema { .. } => None,
        }
    }
}

/// The origin and identity of a request that led to an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestHeader {
    pub txid: TxId,
    /// The number of the origin's lowest open request. The outcomes of requests with lower numbers
    /// may be forgotten.
    pub lowest_open: u64,
    pub author: Author,
    /// Empty if the author is an agent that acts for nobody.
    pub user: SmolStr,
    pub at: WallTime,
    /// The `message-id` of the request. An outcome can be found by it, or by the `transaction-id`
    /// of the client.
    pub message_id: Option<SmolStr>,
    pub transaction: Option<KeyedRequest>,
}

/// The author of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Author {
    /// The client of a session.
    Session(SessionKey),
    /// The agent of the origin.
    Agent(AgentTask),
}

/// The reason why an agent makes a request itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AgentTask {
    /// The members of the cluster, their boots and their session-ids.
    Membership,
    /// The end of a session.
    SessionEnd,
    /// The first configuration of an empty datastore.
    InitialConfiguration,
    /// The rollback of a confirmed commit that was not confirmed in time.
    Rollback,
    /// A change that the member has made provisionally, while it had no leader (PROTOCOL D8).
    Provisional,
    /// The leader's updates of the candidate (Q6, Q7). From the feature level `ONE_CANDIDATE` on.
    Candidate,
}

impl Author {
    pub(crate) fn session(self) -> Option<SessionKey> {
        match self {
            Self::Session(session) => Some(session),
            Self::Agent(_) => None,
        }
    }

    /// Returns whether the author proposes a provisional change.
    pub(crate) fn is_provisional(self) -> bool {
        self == Self::Agent(AgentTask::Provisional)
    }

    /// Returns whether the author may change running despite the locks of sessions and a pending
    /// confirmed commit. A rollback ends a confirmed commit (RFC 6241, 8.4.1). The initial
    /// configuration is only written to an empty datastore.
    pub(crate) fn bypasses_locks(self) -> bool {
        matches!(self, Self::Agent(AgentTask::Rollback | AgentTask::InitialConfiguration))
    }
}

impl RequestHeader {
    /// Returns the session of the client that made the request, if a client made it.
    pub(crate) fn session(&self) -> Option<SessionKey> {
        self.author.session()
    }
}

/// The idempotency key of a change (`transaction-id`), and the digest of the request that the
/// client sends with it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyedRequest {
    pub name: SmolStr,
    pub request: RequestDigest,
}

/// One transaction on running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    pub request: RequestHeader,
    /// The revision on which the change was evaluated.
    pub base: Revision,
    /// The digest of the data on which the change was evaluated (H0).
    pub base_digest: Digest,
    /// The digest of the data after the change (H1).
    pub result_digest: Digest,
    pub schema_id: Digest,
    /// The locks that the session holds according to its origin, with their fences.
    pub held_locks: Vec<(LockTarget, LogIndex)>,
    pub confirmed: Option<ConfirmedStep>,
    /// The log time at which the leader proposed this entry.
    pub time: LogTime,
    /// The name of the member that received the request.
    pub origin: SmolStr,
    pub comment: Option<String>,
    /// The canonical difference, encoded by `yang::tree`. Empty for a rollback, because apply
    /// restores the tree that the state holds.
    #[serde(skip)]
    pub diff: Bytes,
    /// The member whose view the diff changes, if that is not the origin. It follows the header of the entry.
    #[serde(skip)]
    pub view: Option<SmolStr>,
    /// True if it commits the candidate of the cluster. This follows `view`, which is an empty text then if there is none.
    #[serde(skip)]
    pub empties_candidate: bool,
}

impl Decision {
    /// Returns `running` after the diff. A long diff that returns to `previous` is not decoded, so that
    /// undoing a deletion needs no second copy of the data.
    pub(crate) fn applied_to(
        &self,
        running: &Running,
        previous: Option<&Running>,
        schema: &Schema,
        rules: Rules,
    ) -> Result<Running, String> {
        if let Some(previous) = previous
            && self.diff.len() > LONG_UNDO_BYTES
            && previous.digest(schema) == self.result_digest
        {
            let view = previous.view(self.member());
            return Ok(running.with_view(self.member(), view, rules.local_owner()));
        }
        running.changed(self.member(), &self.diff, schema, rules.local_owner())
    }

    /// Returns whether it cancels or rolls back a confirmed commit.
    pub(crate) fn is_rollback(&self) -> bool {
        matches!(
            self.confirmed,
            Some(ConfirmedStep::Cancel { .. } | ConfirmedStep::Rollback { .. })
        )
    }

    /// Returns the name of the member whose view the diff changes.
    pub(crate) fn member(&self) -> &str {
        self.view.as_ref().unwrap_or(&self.origin)
    }
}

/// Bytes for the length of the header.
const LENGTH_BYTES: usize = 4;
/// Bytes that are allocated for a header. Most headers are not longer.
const HEADER_BYTES_USUAL: usize = 256;
/// The longest diff that `take_encoded` leaves in its entry.
const COPIED_BYTES_MAX: usize = 64 << 10;

/// The reason why bytes are not a valid log entry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a log entry cannot be read: {0}")]
pub struct EntryError(String);

impl Entry {
    /// Returns the entry in the format of the log: the length of the header, the header, the diff.
    pub fn encode(&self) -> Result<Vec<u8>, EntryError> {
        let diff = if let Body::Decision(decision) = &self.body { &*decision.diff } else { &[] };
        let mut bytes = self.encode_header(diff.len())?;
        bytes.extend_from_slice(diff);
        Ok(bytes)
    }

    /// Returns what `encode` returns. A long diff is not copied, but taken out of the entry.
    pub(crate) fn take_encoded(&mut self) -> Result<Vec<u8>, EntryError> {
        let Body::Decision(decision) = &mut self.body else { return self.encode() };
        if decision.diff.len() <= COPIED_BYTES_MAX {
            return self.encode();
        }
        let mut bytes = Vec::from(std::mem::take(&mut decision.diff));
        bytes.splice(..0, self.encode_header(0)?);
        Ok(bytes)
    }

    /// Returns the bytes before the diff, with capacity for `more`.
    fn encode_header(&self, more: usize) -> Result<Vec<u8>, EntryError> {
        let failed = |error: &dyn std::fmt::Display| EntryError(error.to_string());
        let mut start = Vec::with_capacity(LENGTH_BYTES + HEADER_BYTES_USUAL + more);
        start.extend_from_slice(&[0; LENGTH_BYTES]);
        let mut bytes =
            postcard::serialize_with_flavor(self, start).map_err(|error| failed(&error))?;
        if let Body::Decision(decision) = &self.body
            && decision.empties_candidate
        {
            let more = (decision.view.as_deref().unwrap_or_default(), true);
            postcard::to_extend(&more, &mut bytes).map_err(|error| failed(&error))?;
        } else if let Body::Decision(decision) = &self.body
            && let Some(view) = &decision.view
        {
            postcard::to_extend(view, &mut bytes).map_err(|error| failed(&error))?;
        } else if let Body::Schema { data: Some(data), .. } = &self.body
            && !data.local.is_empty()
        {
            postcard::to_extend(&data.local, &mut bytes).map_err(|error| failed(&error))?;
        } else if let Body::Level { candidate, .. } = &self.body
            && *candidate != CandidateAtUpgrade::default()
        {
            postcard::to_extend(candidate, &mut bytes).map_err(|error| failed(&error))?;
        }
        let head = bytes.len().saturating_sub(LENGTH_BYTES);
        let length = u32::try_from(head).map_err(|error| failed(&error))?;
        if let Some(start) = bytes.first_chunk_mut::<LENGTH_BYTES>() {
            *start = length.to_le_bytes();
        }
        Ok(bytes)
    }

    /// Checks that `apply` can read the diff of this entry.
    ///
    /// # Errors
    /// The reason why it cannot.
    pub(crate) fn check(&self, schema: &Schema) -> Result<(), String> {
        let Some(decision) = self.decision_with_diff(schema) else { return Ok(()) };
        check_encoded(&decision.diff, schema).map_err(|error| error.to_string())
    }

    /// Returns the decision, if `apply` reads its diff with these models.
    pub(crate) fn decision_with_diff(&self, schema: &Schema) -> Option<&Decision> {
        let Body::Decision(decision) = &self.body else { return None };
        (!decision.is_rollback() && decision.schema_id == schema.schema_id).then_some(decision)
    }

    /// Decodes an entry.
    pub fn decode(bytes: &[u8]) -> Result<Entry, EntryError> {
        Self::decode_with(bytes, &Bytes::copy_from_slice)
    }

    /// Decodes an entry that may be long. Its diff shares the memory of the payload.
    pub fn decode_shared(payload: &EntryPayload) -> Result<Entry, EntryError> {
        let bytes = Bytes::from_owner(payload.clone());
        Self::decode_with(&bytes, &|diff| bytes.slice_ref(diff))
    }

    fn decode_with(bytes: &[u8], take_diff: &dyn Fn(&[u8]) -> Bytes) -> Result<Entry, EntryError> {
        let short = || EntryError("it ends too early".to_owned());
        let (length, rest) = bytes.split_first_chunk::<LENGTH_BYTES>().ok_or_else(short)?;
        let length = usize::try_from(u32::from_le_bytes(*length))
            .map_err(|error| EntryError(error.to_string()))?;
        let (head, diff) = rest.split_at_checked(length).ok_or_else(short)?;
        let (level, _) = postcard::take_from_bytes::<FeatureLevel>(head)
            .map_err(|error| EntryError(error.to_string()))?;
        if let Some(why) = level.too_new_for(level::NEWEST) {
            return Err(EntryError(why));
        }
        let failed = |error: DecodeError| EntryError(error.to_string());
        let (mut entry, rest) = postcard::take_from_bytes::<Entry>(head).map_err(failed)?;
        let rest = Some(rest).filter(|rest| !rest.is_empty());
        if let Body::Decision(decision) = &mut entry.body {
            decision.diff = take_diff(diff);
            if let Some((view, rest)) =
                rest.map(postcard::take_from_bytes::<SmolStr>).transpose().map_err(failed)?
            {
                decision.empties_candidate = postcard::from_bytes(rest).unwrap_or(false);
                decision.view =
                    Some(view).filter(|it| !decision.empties_candidate || !it.is_empty());
            }
        } else if let (Body::Schema { data: Some(data), .. }, Some(rest)) = (&mut entry.body, rest)
        {
            data.local = postcard::from_bytes(rest).map_err(failed)?;
        } else if let (Body::Level { candidate, .. }, Some(rest)) = (&mut entry.body, rest) {
            *candidate = postcard::from_bytes(rest).map_err(failed)?;
        }
        Ok(entry)
    }
}
