//! Datastores (RFC 8342) and the effect of an edit on a data tree (RFC 6241, 7.2; RFC 7950, 7 and
//! 8.3).

pub(crate) mod ages;
pub(crate) mod apply;
mod apply_at;
mod apply_entries;
pub(crate) mod candidate;
pub(crate) mod choices;
pub(crate) mod conditions;
pub(crate) mod edit;
mod edit_entry;
pub(crate) mod footprint;
mod footprint_of_diff;
mod graft;
pub(crate) mod layout;
pub(crate) mod merge;
pub(crate) mod named_footprint;
pub(crate) mod new_values;
mod operation;
pub(crate) mod overlay;
pub(crate) mod partial_locks;
pub(crate) mod running;
pub(crate) mod stated;
pub(crate) mod store;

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
#[cfg(test)]
pub(crate) mod testing;
