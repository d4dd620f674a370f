//! Records takeovers, and detects a second cluster that a takeover or a second bootstrap has
//! created.

pub(super) mod foreign_cluster;
pub(crate) mod forks;
pub(super) mod lost_members;
