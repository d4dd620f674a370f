//! The interface between the agent and applications.

#[deny(missing_docs)]
pub mod change;
pub mod hook;
#[deny(missing_docs)]
pub mod participant;
