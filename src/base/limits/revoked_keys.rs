//! The limits of the list of revoked SSH keys.

/// Bytes of the file.
pub(crate) const REVOKED_KEYS_BYTES_MAX: u64 = 8 << 20;
/// Milliseconds within which two writes can give a file the same time.
pub(crate) const FILE_TIME_STEP_MS: u64 = 2_000;
