//! Decides which nodes count as members: their keys, their removal, and processes that run on a
//! cloned disk.

pub(super) mod confirmation;
pub(super) mod disk_clones;
pub(super) mod roster;
