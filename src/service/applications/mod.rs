//! Lets the applications follow the configuration, and tells clients and members how far they are.

pub(crate) mod follower;
mod history;
pub(crate) mod members;
pub(crate) mod outcome;
pub(super) mod watch;
