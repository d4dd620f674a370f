//! The events that the agent handles, and the answers that it gives.

use crate::agent::effects::MemberList;
use crate::agent::recovery::split_brain::RejoinPlan;
use crate::agent::sharing::{ShareAnswer, ShareRequest};
use crate::level::FeatureLevel;
use crate::replication::message::Invitee;
use crate::replication::state::Authority;
use crate::replication::state::revisions::RevisionHandle;
use crate::replication::state::web_logins::WebLoginChange;
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::cluster::validators::ValidatorOptions;
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{Digest, Incarnation, Revision, SessionId, SessionKey};
use quorate_model::base::time::WallTime;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::ViewScope;
use quorate_model::request::operations::{ClusterRequest, IdempotencyKey, Request, RevisionName};
use quorate_model::state::view::{Counters, Transport};
use quorate_model::vip::HelperReport;
use quorate_model::vip::fence::FenceCommand;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::sync::Arc;

/// The receiver of an answer. The caller of the agent chooses this number and passes it with the
/// request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReplyTo(pub u64);

/// The client that opens a session.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Client {
    pub identity: Identity,
    pub transport: Transport,
    /// The address of the client, for display, if there is one.
    pub source_host: Option<String>,
    pub login_time: WallTime,
    /// True for a user with `admin = true`, and for a recovery session.
    pub admin: bool,
    /// Only for display.
    #[serde(skip)]
    pub counters: Arc<Counters>,
}

/// Random bytes and keys for one operation on the cluster. The agent cannot create them, because it
/// is deterministic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entropy {
    pub random: [u8; 16],
    /// A new certificate authority, for `cluster-init`.
    pub authority: Option<Authority>,
    /// New host keys, for `set-host-keys`.
    pub host_keys: Option<Arc<HostKeys>>,
}

/// The request of a node to join the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    /// The secret of the join token.
    pub secret: [u8; 16],
    pub name: String,
    /// `host:port` of the node's listener for members.
    pub address: String,
    pub version: String,
    pub schema_id: Digest,
    /// The digest of the node's public key.
    pub key: Digest,
    /// The newest feature level that the node's program supports.
    pub newest_level: FeatureLevel,
}

/// The data with which a member admits a new node. Secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Admission {
    pub incarnation: Incarnation,
    /// The authority of the cluster, which signs the certificate of the new node. Its private key
    /// is not part of the answer to the node.
    pub authority: Authority,
    pub members: MemberList,
}

/// The reason why a session ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum EndCause {
    /// The client sent `<close-session>`.
    Closed,
    /// This session killed it, or the log ended it.
    Killed(Option<SessionId>),
    /// The connection was lost.
    Dropped,
    /// The client sent no hello or no request in time, or stopped reading.
    Timeout,
    BadHello,
    /// The session exceeded another limit, or violated the protocol.
    Failed,
    /// The node stops.
    Shutdown,
    /// The user, or the proof with which it has logged in, is no longer accepted.
    Revoked,
}

impl EndCause {
    /// Returns the value of `termination-reason` (RFC 6470).
    pub fn reason(self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::Killed(_) => "killed",
            Self::Dropped => "dropped",
            Self::Timeout => "timeout",
            Self::BadHello => "bad-hello",
            Self::Failed | Self::Shutdown | Self::Revoked => "other",
        }
    }

    /// Returns whether the session counts in `dropped-sessions` (RFC 6022).
    pub fn is_abnormal(self) -> bool {
        !matches!(self, Self::Closed | Self::Killed(_) | Self::Shutdown)
    }
}

/// An answer of the agent.
#[derive(Debug, Clone, PartialEq)]
pub enum Answer {
    /// The session is open and has this identity.
    Opened(SessionKey),
    /// The request is refused for now, and this is the reason: for example, there are too many
    /// sessions, the node is not ready, or there is no leader.
    Refused(String),
    /// Success. The effect is durable.
    Ok,
    /// Success of a request that is in the history, or that confirms a commit. The effect is durable.
    Committed {
        /// The revision of running after it, if it is in the history.
        revision: Option<Revision>,
        confirms: bool,
        /// The names of the validators that gave no verdict, separated by spaces.
        unchecked_by: Option<String>,
    },
    /// The change is durable and in use on this member, but the cluster may still refuse it.
    Provisional,
    /// The reply to an operation of the cluster module, as pairs of an element name and its text.
    Output(Vec<(&'static str, String)>),
    /// The answer to `SessionEvent::Join`: the node is a member now.
    Admitted(Box<Admission>),
    /// The answer to `SessionEvent::VipReport`: the milliseconds in which the addresses may be set,
    /// and the run of the fence for which the agent waits.
    VipPermit(u64, Option<FenceCommand>),
    /// The answer to `SessionEvent::EarlierRevision`: running at this revision.
    EarlierRevision(Revision, RevisionHandle),
    /// The answer to a test of the operation `rejoin`.
    RejoinPlan(Box<RejoinPlan>),
    /// An answer to `SessionEvent::Share`.
    Shared(ShareAnswer),
    /// At least one error, in the order for the reply. Nothing was changed, unless the error is
    /// `quorate:outcome-unknown`.
    Errors(Vec<RequestError>),
}

#[cfg(any(test, feature = "sim"))]
impl Answer {
    /// Returns the answer as a client of NETCONF sees it, who gets no revision.
    pub(crate) fn without_revision(self) -> Self {
        if let Self::Committed { .. } = self { Self::Ok } else { self }
    }
}

/// An event of a session, or of a node that wants to join.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum SessionEvent {
    Open(Client),
    /// A request. The session sends the next one only after the answer.
    Request {
        session: SessionKey,
        message_id: String,
        request: Request,
        /// The idempotency key of the request.
        transaction: Option<IdempotencyKey>,
        scope: ViewScope,
        /// The conditions that must hold, or else nothing changes.
        conditions: quorate_model::datastore::conditions::ChangeConditions,
    },
    /// An operation of the cluster module.
    Cluster {
        session: SessionKey,
        message_id: String,
        request: ClusterRequest,
        /// The idempotency key of the request.
        transaction: Option<IdempotencyKey>,
        scope: ViewScope,
        /// New random bytes and keys for this operation.
        entropy: Entropy,
    },
    /// A linearizable read. The answer is `Ok` when the published view is new enough, and `Refused`
    /// if this cannot be proven within `wait_ms`.
    Read {
        wait_ms: u64,
    },
    /// A node asks to join, on a connection to the listener for members. The answer is `Admitted`,
    /// `Refused` or `Errors`.
    Join(JoinRequest),
    /// An application offers the first configuration. The answer is `Ok` if it is written, `Output` if the
    /// cluster has a configuration already, and `Refused` if that is not known yet.
    Initial {
        user: SmolStr,
        edit: Edit,
    },
    /// The session has ended. The agent answers this event when the locks of the session are
    /// released and its unconfirmed commit is rolled back.
    Ended(SessionKey),
    /// A report of `quorate attend`, or `None` if its connection is lost.
    VipReport(Option<HelperReport>),
    /// A request for an earlier revision of running. The answer is `EarlierRevision` or `Errors`.
    EarlierRevision(RevisionName),
    /// A node at this site has proved the secret of the cluster. The answer is `Output` with a token of these random bytes,
    /// `Refused` or `Errors`.
    Invite([u8; 16], Invitee, Option<String>),
    /// A request about what members share outside the log. A quarantined node answers with `Refused`.
    Share(ShareRequest),
    /// A sign-out, or the offer of a key for cookies. It needs no session. The answer is `Ok` or `Errors`.
    Logins(WebLoginChange),
    /// A setting that members compare was read again.
    Setting {
        name: String,
        value: String,
    },
    /// An application of this node has attached, or is withdrawn. Without options, it is not a validator.
    Validator(String, Option<ValidatorOptions>),
}

/// A session that the agent ends. Its connection must be closed without another reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionClose {
    pub session: SessionId,
    pub cause: EndCause,
}

/// The sender of a request.
#[derive(Debug, Clone, Copy)]
pub(in crate::agent) struct RequestSender {
    pub(in crate::agent) reply: ReplyTo,
    pub(in crate::agent) session: SessionKey,
}
