//! The rules for changes that are the same in all front ends.

pub(crate) mod attempts;
pub(crate) mod commit;
