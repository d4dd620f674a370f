//! The messages with which members share what is not in the log (PROTOCOL E1 to E3).

use quorate_model::base::cluster::member_report::MemberReport;
use quorate_model::base::cluster::unapplied::ApplicationReport;
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{Incarnation, SessionId};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// A message about data that members share outside the log. Obsolete variants keep their position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SharedMessage {
    /// Obsolete and ignored. See `HealthReport`.
    RetiredReport,
    /// To one member: carry out this request of a client. It is never sent again.
    Request(Serial, RelayedRequest),
    /// The answer to the `Request` with this serial.
    Reply(Serial, RelayedReply),
    /// The sender holds these versions of replicated state. It may hold more.
    CopyVersions(Vec<(CopyName, Serial)>),
    /// To a member that holds a newer version: send it.
    CopyRequest(CopyName),
    /// The answer to `CopyRequest`. The state was pushed `age_ms` ago. State that was adopted has no bytes.
    Copy {
        name: CopyName,
        serial: Serial,
        age_ms: u64,
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
    },
    /// Obsolete and ignored. See `HealthReport`.
    RetiredDeviceReport,
    /// To all members: the problems and the applications of the sender. It replaces reports with a lower serial.
    HealthReport(Serial, MemberReport, Vec<ApplicationReport>),
}

/// The member and the name of the application that alone changes some replicated state.
pub type CopyName = (Incarnation, SmolStr);

/// A number that rises on its member, also across restarts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Serial {
    pub boot: u64,
    pub number: u64,
}

/// A request that a client has sent to one member for another one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayedRequest {
    pub identity: Identity,
    pub admin: bool,
    /// The address of the client. The local socket has none.
    pub source_host: Option<String>,
    pub session: Option<SessionId>,
    /// True if it changes nothing, so that its outcome cannot be in doubt.
    pub is_read: bool,
    /// The `<rpc>` as the client has sent it. Programs of different versions have different numbers for
    /// the schema nodes of state and operations, so each member parses it itself.
    #[serde(with = "serde_bytes")]
    pub message: Vec<u8>,
}

/// The answer to a relayed request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RelayedReply {
    /// The `<rpc-reply>` for the client, without framing.
    Message {
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
        is_error: bool,
    },
    /// The member has too many such requests, and has not carried this one out.
    Busy,
}

impl SharedMessage {
    pub(crate) fn is_report(&self) -> bool {
        matches!(self, Self::HealthReport(..) | Self::CopyVersions(_))
    }
}

impl Serial {
    /// Advances to the next serial of this boot, and returns it.
    pub(crate) fn advance(&mut self, boot: u64) -> Self {
        *self = Self { boot, number: self.number.saturating_add(1) };
        *self
    }
}
