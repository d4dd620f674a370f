//! Accepts connections, authenticates their clients, and gives them to a front end.

pub(crate) mod ssh;
pub(crate) mod unix;
