//! The requests of a session that read data.

pub(super) mod compare;
pub(super) mod consistency;
pub(super) mod get_changes;
pub(super) mod history;
pub(crate) mod reads;
