//! Disaster recovery: a takeover after the loss of a majority, and the repair of a split brain.

pub mod log_replay;
pub mod split_brain;
pub mod takeover;
