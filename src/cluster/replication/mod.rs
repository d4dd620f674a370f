//! The replicated state and the log entries that change it (`PROTOCOL.md`).

pub mod apply;
pub(crate) mod candidate;
pub mod confirmed_commit;
pub mod entry;
pub mod limits;
pub mod lineage;
pub mod message;
pub(crate) mod required_validators;
pub mod snapshot;
pub mod state;
mod stored_levels;

#[cfg(test)]
mod tests;
