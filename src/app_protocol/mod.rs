//! The messages of applications, and the decisions about them.

pub(crate) mod accounts;
pub(crate) mod attach;
pub(crate) mod call_home;
pub(crate) mod calls;
pub(crate) mod changes;
pub(crate) mod coverage;
pub(crate) mod delivery;
pub(crate) mod edits;
#[cfg(test)]
mod edits_tests;
#[cfg(test)]
mod fuzz;
pub(crate) mod generated_types;
pub(crate) mod message;
pub(crate) mod offers;
mod planted_bugs;
pub(crate) mod reason_masking;
pub(crate) mod requests;
pub(crate) mod state;
pub(crate) mod trace_masking;
pub(crate) mod upgrade;
mod xml_data;
