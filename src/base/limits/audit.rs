//! The limits of the audit trail and of traces.

/// Bytes of the paths in the line of a commit, and of other text that a user has chosen.
pub(crate) const AUDIT_TEXT_BYTES_MAX: usize = 2048;

/// Steps in which the agent's thread compares two revisions for the line of a commit.
pub(crate) const AUDIT_DIFF_STEPS_MAX: u64 = 2048;

/// Bytes of a request, and of a reply, in a trace.
pub(crate) const TRACE_BYTES_MAX: usize = 16 << 10;

/// Bytes of a line for syslog, without its header. By default, rsyslog takes 8096 with it.
pub(crate) const SYSLOG_LINE_BYTES_MAX: usize = 7 << 10;

/// Lines that wait for one syslog receiver.
pub(crate) const SYSLOG_QUEUE_MAX: usize = 4096;

/// Bytes after which no more lines join those that are sent together over TCP or TLS.
pub(crate) const SYSLOG_BATCH_BYTES: usize = 1 << 20;

/// Connections that may break over the same lines. A receiver may hang up because of one of them.
pub(crate) const SYSLOG_SENDS_MAX: usize = 2;

/// Milliseconds for which a syslog receiver may be silent while it is called or written to.
pub(crate) const SYSLOG_PATIENCE_MS: u32 = 10_000;

/// Milliseconds between two attempts to reach a syslog receiver.
pub(crate) const SYSLOG_RETRY_MS: u64 = 1_000;

/// Milliseconds for which an agent that stops waits for its syslog receivers.
pub(crate) const SYSLOG_FLUSH_MS: u64 = 1_000;

/// Bytes of delivered lines that are sent again if the receiver resets the connection. This is twice
/// the default buffer of a socket.
pub(crate) const SYSLOG_REPEATED_BYTES_MAX: usize = 256 << 10;
