//! Consensus. This is the only module that uses the `raft` crate.
//!
//! `RaftNode` wraps the state machine of the crate in an interface with our own types. It does no
//! I/O: a `Ready` says what must be written, sent and applied, and in which order. The types here
//! and the tests beside them enforce this order.

mod alone;
mod batch;
mod election;
mod entry;
mod large;
mod logger;
mod matching;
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
mod history_tests;
#[cfg(test)]
mod node_tests;
#[cfg(test)]
mod snapshot_request_tests;
#[cfg(test)]
mod test_cluster;
#[cfg(test)]
mod trap_tests;

pub(crate) use alone::is_frame_of_leader;
pub(crate) use election::SplitMix64;
pub(crate) use entry::{
    EntryKind, EntryPayload, HardState, LogEntry, LogPosition, LogWrite, RecoveredLog, SnapshotMeta,
};
pub(crate) use membership::{ConfState, MembershipChange, MembershipError, RoleChange};
pub(crate) use message::{MessageKind, Outgoing, StepError};
pub(crate) use node::{Delivery, ProposeError, RaftNode, ReadIndexError};
pub(crate) use ready::{CommittedEntry, EntryToApply, ReadState, Ready, ReadyNumber, WaitForSync};
pub(crate) use start::{RaftConfig, RaftStartError};
pub(crate) use status::{PeerState, RaftStatus, Role};
pub(crate) use transfer::TransferError;
