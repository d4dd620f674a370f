//! The rules for changes that are the same in all front ends.

pub(crate) mod attempts;
pub(crate) mod candidate;
pub(crate) mod commit;
pub(super) mod partial_lock;
pub(crate) mod requests;
pub(crate) mod resources;
pub(crate) mod startup;
pub(super) mod transfers;
