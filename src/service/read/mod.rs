//! The requests of a session that read data.

pub(crate) mod compare;
pub(super) mod consistency;
#[cfg(feature = "http")]
pub(crate) mod cursors;
pub(super) mod device_state;
mod excluded;
pub(super) mod get_changes;
mod history;
pub(super) mod own_state;
pub(crate) mod reads;
pub(super) mod reply_memory;
