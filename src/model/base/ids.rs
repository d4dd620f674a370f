//! Identifiers. Each kind of number has its own type, so that two of them cannot be swapped.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident, $inner:ty) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Default, Serialize, Deserialize)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    };
}

number!(
    /// The number of a committed configuration. Revisions have no gaps; revision 0 is the empty
    /// configuration.
    Revision,
    u64
);
number!(
    /// A Raft term.
    Term,
    u64
);
number!(
    /// A position in the replicated log. The fence of a lock and the generation of a confirmed
    /// commit are log indexes too.
    LogIndex,
    u64
);
number!(
    /// The Raft id of a member. The log assigns it, and it is never reused within a lineage.
    Incarnation,
    u64
);
number!(
    /// The NETCONF session-id in messages (RFC 6241, 8.1): 1 to 2^32-1. It is not reused while the
    /// log exists.
    SessionId,
    u32
);

number!(
    /// The identifier of a cluster, drawn at random when the cluster is founded.
    ClusterId,
    u128
);
number!(
    /// The identifier of one history of a cluster, drawn at random when the cluster is founded.
    Lineage,
    u128
);

/// Distinguishes two requests that a client sends under the same name: the first bytes of the
/// SHA-256 of the request's content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RequestDigest(pub [u8; 8]);

/// One run of a member's process.
///
/// The counter rises with each start of an incarnation. The nonce detects a restored disk: two
/// boots with the same counter have different nonces.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Boot {
    /// Rises by one with each start.
    pub counter: u64,
    /// Drawn at random at each start.
    pub nonce: u64,
}

/// The identifier of a transaction: its origin, the origin's boot, and the number of the request
/// within that boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TxId {
    /// The origin: the member that received the client's request.
    pub incarnation: Incarnation,
    /// The origin's boot counter.
    pub boot: u64,
    /// The number of the request within the boot of the origin; rises by one with each request.
    pub seq: u64,
}

impl fmt::Display for TxId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.incarnation, self.boot, self.seq)
    }
}

impl std::str::FromStr for TxId {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let mut numbers = text.split('.').map(|number| number.parse().map_err(|_e| ()));
        let mut next = || numbers.next().unwrap_or(Err(()));
        let txid = Self { incarnation: Incarnation(next()?), boot: next()?, seq: next()? };
        numbers.next().map_or(Ok(txid), |_| Err(()))
    }
}

/// The identifier of a session in the replicated state. Clients see only its `SessionId`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionKey {
    /// The member that the client is connected to.
    pub incarnation: Incarnation,
    /// The boot counter of this member.
    pub boot: u64,
    /// The NETCONF session-id, which is unique in the cluster.
    pub id: SessionId,
}

impl SessionKey {
    /// Returns whether the client is connected to this boot of a member.
    pub fn is_of(&self, incarnation: Incarnation, boot: u64) -> bool {
        self.incarnation == incarnation && self.boot == boot
    }
}

/// A SHA-256 digest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// Returns the SHA-256 of some bytes.
    pub fn from_content(bytes: &[u8]) -> Self {
        let digest = ring::digest::digest(&ring::digest::SHA256, bytes);
        let mut result = Self::default();
        result.0.copy_from_slice(digest.as_ref());
        result
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
