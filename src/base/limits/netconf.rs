//! Limits of NETCONF: its partial locks, private candidates, files, endpoints and messages.

/// Nodes in one partial lock.
pub(crate) const PARTIAL_LOCK_NODES_MAX: usize = 1_000;
/// Partial locks of one session.
pub(crate) const PARTIAL_LOCKS_MAX: usize = 100;
/// Nodes in the partial locks of all sessions.
pub(crate) const PARTIAL_LOCKED_NODES_MAX: usize = 100_000;
/// Computing steps for the expressions of one partial lock. They take a few seconds.
pub(crate) const PARTIAL_LOCK_STEPS_MAX: u64 = 100_000_000;
/// Bytes of the edits in the private candidate of a NETCONF session.
pub(crate) const PRIVATE_CANDIDATE_BYTES_MAX: usize = 256 << 20;
/// Files in the directory for `<url>`.
pub(crate) const URL_FILES_MAX: usize = 1_000;
/// Bytes of the name of such a file.
pub(crate) const URL_NAME_BYTES_MAX: usize = 200;
/// Addresses at which `/netconf-server` listens, and managers that it calls, each.
pub(crate) const CONFIGURED_ENDPOINTS_MAX: usize = 64;
/// Bytes of a file with certificates, a key or revocation lists.
pub(crate) const CERTIFICATE_FILE_BYTES_MAX: u64 = 16 << 20;
/// Days before the end of a certificate from which there is an alarm, and from which it is major.
pub(crate) const CERTIFICATE_ALARM_DAYS: [u64; 2] = [30, 7];
/// Bytes of a client's `<hello>`, which is parsed on the thread that serves the session.
pub(crate) const HELLO_BYTES_MAX: usize = 256 << 10;
