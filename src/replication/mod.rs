//! The replicated state and the log entries that change it (`PROTOCOL.md`).

pub(crate) mod apply;
mod apply_cluster;
mod apply_layout;
mod apply_sessions;
pub(crate) mod candidate;
pub(crate) mod confirmed;
pub(crate) mod entry;
pub(crate) mod fork;
pub(crate) mod founding;
pub(crate) mod limits;
pub(crate) mod message;
pub(crate) mod models;
pub(crate) mod names;
pub(crate) mod pair;
pub(crate) mod revisions;
mod room;
pub(crate) mod shared;
pub(crate) mod snapshot;
pub(crate) mod state;
pub(crate) mod takeover;
pub(crate) mod turnout;
pub(crate) mod web_logins;
pub(crate) mod window;

#[cfg(test)]
mod tests;
