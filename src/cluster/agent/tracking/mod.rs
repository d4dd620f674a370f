//! What all roles track beside the replicated state: the head, validators, lost edits and memory.

pub(super) mod candidate_losses;
pub(super) mod candidate_memory;
pub(super) mod head;
pub(super) mod memory_capacity;
pub(super) mod validators;
