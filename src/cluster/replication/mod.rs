//! The replicated state and the log entries that change it (`PROTOCOL.md`).

pub mod activity;
pub mod apply;
mod apply_candidate;
mod apply_cluster;
mod apply_layout;
mod apply_sessions;
pub(crate) mod candidate;
pub(crate) mod candidate_step;
pub mod confirmed;
pub(crate) mod editors;
pub mod entry;
pub(crate) mod footing;
pub mod fork;
pub mod founding;
pub mod history_marks;
pub mod limits;
pub(crate) mod lost_edits;
pub mod message;
pub mod models;
pub(crate) mod names;
pub mod outcomes;
pub(crate) mod pair;
pub mod revisions;
mod room;
pub mod shared;
pub mod snapshot;
pub mod state;
mod stored_levels;
pub mod takeover;
pub(crate) mod turnout;
pub mod validators;
pub mod voting_site;
pub mod web_logins;
pub(crate) mod window;

#[cfg(test)]
mod tests;
