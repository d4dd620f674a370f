//! Runs that follow a script, for situations that random faults hardly ever cause.

pub(super) mod early_commit;
pub(super) mod scenarios;
pub(super) mod shared_candidate;
pub(super) mod validators;
pub(super) mod virtual_ip;
