//! Converts stored data that were written in an earlier format, or under other models.

pub(super) mod conversion;
pub(super) mod converter;
pub(super) mod directory;
pub(super) mod dry_run;
pub(super) mod encryption;
pub(super) mod handover;
pub(super) mod set_aside;
pub(super) mod stored_models;
