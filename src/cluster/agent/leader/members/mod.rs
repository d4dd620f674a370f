//! The changes of voters and of leadership that the leader makes by itself.

pub(super) mod handover;
pub(super) mod learners;
pub(in crate::agent) mod pair;
pub(super) mod silent;
