//! Backups, and the repair of a member or a cluster that has lost data.

pub(crate) mod backup;
pub(super) mod discarded;
pub(super) mod diverged;
pub(crate) mod factory_reset;
pub(super) mod next_start;
pub(super) mod rejoin;
pub(crate) mod saved_files;
pub(crate) mod takeover;
pub(crate) mod verify;
