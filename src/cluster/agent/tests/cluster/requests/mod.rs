//! Tests of reads, changes and locks through the members of a cluster.

pub(super) mod answers;
pub(super) mod changes;
pub(super) mod confirmed;
pub(super) mod evaluations;
pub(super) mod kill_session;
pub(super) mod outcomes;
pub(super) mod reads;
pub(super) mod receipts;
pub(super) mod waiting;
