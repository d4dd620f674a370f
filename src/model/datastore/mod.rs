//! Datastores (RFC 8342) and the effect of an edit on a data tree (RFC 6241, 7.2; RFC 7950, 7 and
//! 8.3).

pub mod ages;
pub mod apply;
mod apply_at;
mod apply_entries;
mod apply_packed;
pub mod candidate;
pub mod choices;
pub mod conditions;
pub mod edit;
mod edit_entry;
mod entry_block;
mod entry_packer;
pub mod footprint;
mod footprint_of_diff;
mod graft;
pub mod layout;
pub mod merge;
pub mod named_footprint;
pub mod new_values;
pub(crate) mod operation;
pub mod overlay;
pub mod partial_locks;
pub mod running;
pub mod stated;
pub mod store;
pub mod unseen_removals;

#[cfg(test)]
mod apply_tests;
#[cfg(test)]
mod candidate_tests;
#[cfg(test)]
mod footprint_tests;
#[cfg(test)]
mod laws;
#[cfg(test)]
mod rfc_example_tests;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
