//! The state that all roles track outside the log: the head, validators, lost edits and memory.

pub(super) mod candidate_losses;
pub(super) mod candidate_memory;
pub(super) mod head;
pub(super) mod memory_capacity;
pub(super) mod validators;
