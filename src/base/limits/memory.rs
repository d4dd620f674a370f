//! The memory budget, which `base/memory.rs` divides.

/// The lowest setting for the budget, in MiB.
pub(crate) const MEMORY_MIB_MIN: u64 = 32;

/// Bytes of the budget for the program itself, at least: its code, threads and models.
pub(crate) const MEMORY_OF_PROGRAM: u64 = 16 << 20;

/// Bytes that the program needs beyond those which it has when its models are compiled.
pub(crate) const MEMORY_AFTER_MODELS: u64 = 8 << 20;

/// The least bytes that are divided, however large the models are.
pub(crate) const MEMORY_USABLE_MIN: u64 = 16 << 20;

/// Bytes by which changes of access may let running exceed its share.
pub(crate) const ACCESS_RESERVE_BYTES: usize = 1 << 20;

/// Bytes that one change may take of this reserve.
pub(crate) const ACCESS_CHANGE_BYTES_MAX: usize = 64 << 10;

/// The largest budget in which the allocator saves memory instead of time.
pub(crate) const FRUGAL_BUDGET_MAX: u64 = 256 << 20;

/// Milliseconds between two requests to the allocator for its unused memory.
pub(crate) const GIVE_BACK_PAUSE_MS: u64 = 100;

/// Bytes that an open session takes, with its connection.
pub(crate) const MEMORY_OF_SESSION: usize = 96 << 10;

/// Bytes that a subscription takes without its data.
pub(crate) const MEMORY_OF_SUBSCRIPTION: usize = 4 << 10;

/// Milliseconds for which a client may read nothing while memory is tight. Its reply keeps an old
/// revision in memory.
pub(crate) const TIGHT_STALL_MS: u64 = 2_000;

/// Bytes of one file with earlier revisions. Only whole files are freed.
pub(crate) const SHELF_FILE_BYTES_MAX: u64 = 4 << 20;

/// Bytes of an earlier revision that is not worth a write to the disk.
pub(crate) const SHELF_SHORT_BYTES: usize = 512;

/// Limits the earlier revisions in a snapshot, and those on the shelf, to the size of the file
/// system divided by this number.
pub(crate) const KEPT_DISK_PART: u64 = 32;
