//! Consensus. This is the only module that uses the `raft` crate.
//!
//! `RaftNode` wraps the state machine of the crate in an interface with our own types. It does no
//! I/O: a `Ready` says what must be written, sent and applied, and in which order. The types here
//! and the tests beside them enforce this order.

mod batch;
mod election;
mod entry;
mod follower_commit;
mod forced_change;
mod large;
mod log_matching;
mod logger;
mod membership;
mod message;
mod node;
mod ready;
mod start;
mod status;
mod store;
mod transfer;
mod witnesses;

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod test_cluster;
#[cfg(test)]
mod tests;

#[cfg(any(test, feature = "sim", feature = "testing"))]
pub(crate) use election::SplitMix64;
pub(crate) use entry::HardState;
pub use entry::{
    EntryKind, EntryPayload, LogEntry, LogPosition, LogWrite, RecoveredLog, SnapshotMeta,
};
pub(crate) use forced_change::is_leader_frame;
pub use membership::{ConfState, MembershipChange};
pub(crate) use membership::{MembershipError, RoleChange};
pub(crate) use message::{MessageKind, Outgoing, StepError};
pub use node::SnapshotDelivery;
pub(crate) use node::{ProposeError, RaftNode};
pub use ready::ReadyNumber;
pub(crate) use ready::{CommittedEntry, EntryToApply, Ready, WaitForSync};
pub use start::RaftConfig;
pub(crate) use start::RaftStartError;
pub(crate) use status::{PeerState, RaftStatus, Role};
