//! The messages of applications, and the decisions about them.

pub(crate) mod accounts;
pub(crate) mod attach;
pub(crate) mod calls;
pub(crate) mod changed_paths;
pub(crate) mod changes;
pub(crate) mod copy;
pub(crate) mod coverage;
pub(crate) mod delivery;
pub(crate) mod edits;
#[cfg(test)]
mod edits_tests;
#[cfg(test)]
mod fuzz;
pub(crate) mod home_target;
pub(crate) mod later_paths;
pub(crate) mod losses;
pub(crate) mod masking;
pub(crate) mod message;
pub(crate) mod offers;
pub(crate) mod outline;
pub(crate) mod pieces;
mod planted;
pub(crate) mod reasons;
mod replacements;
pub(crate) mod requests;
pub(crate) mod state;
pub(crate) mod state_tree;
#[cfg(test)]
mod tests;
pub(crate) mod trial;
pub(crate) mod types;
mod xml_data;
