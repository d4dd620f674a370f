//! The limits of a switch to new models.

/// Milliseconds for which a switch waits for locks and for changes in the candidate of the cluster.
pub(crate) const SWITCH_PATIENCE_MS: u64 = 60_000;
/// Entries by which a member may be behind when a switch begins.
pub(crate) const SWITCH_LAG_ENTRIES: u64 = 16;
/// Milliseconds for which a switch waits for a member that is further behind.
pub(crate) const SWITCH_CATCH_UP_MS: u64 = 5_000;
/// Milliseconds for which the first attempt to switch holds new requests back, so that the open ones can end.
/// Each further attempt waits twice as long, up to `SWITCH_PATIENCE_MS`.
pub(crate) const SWITCH_DRAIN_MS: u64 = 500;
/// Milliseconds between two attempts.
pub(crate) const SWITCH_PAUSE_MS: u64 = 3_000;
/// Milliseconds for which a switch waits for the last entry to be applied, and for the virtual addresses to go.
pub(crate) const SWITCH_STEP_MS: u64 = 200;
/// Milliseconds for which a member with new models keeps NETCONF closed, because the switch may follow at once.
pub(crate) const SWITCH_OPENING_MS: u64 = 500;
/// The same if all members offer these models, and none objects.
pub(crate) const SWITCH_LIKELY_OPENING_MS: u64 = 3_000;
/// Milliseconds that the sessions have for their last replies when a node starts again by itself.
pub(crate) const RESUME_FINISH_MS: u64 = 50;
/// Seconds for which such a node waits until its former threads have released the data directory.
pub(crate) const RESUME_WAIT_S: u64 = 30;
/// Bytes of the log from which a snapshot makes this start faster.
pub(crate) const RESUME_LOG_BYTES: u64 = 64 << 10;
/// Bytes of the texts of all modules that a member sends to another one.
pub(crate) const MODEL_TEXTS_BYTES_MAX: usize = 256 << 20;
/// Modules that an offer names.
pub(crate) const OFFER_NAMES_MAX: usize = 16;
/// The least and the most milliseconds between two dry runs that no leader has ordered.
pub(crate) const DRY_RUN_PAUSE_MS: std::ops::RangeInclusive<u64> = 2_000..=60_000;
/// Within these bounds, the pause after a dry run is this many times as long as the run.
pub(crate) const DRY_RUN_PAUSE_FACTOR: u64 = 4;
/// Parts of the configuration that the result of a dry run names.
pub(crate) const LOSS_PARTS_MAX: usize = 8;
/// Characters of the path and the reason of such a part.
pub(crate) const LOSS_PART_CHARS_MAX: usize = 400;
