//! The limits of the connections, sessions and messages that a node accepts.

/// Bytes of memory for messages of all clients and members that were received and are not processed
/// yet. An edit of 300 MB fits.
pub(crate) const RECEIVED_BYTES_MAX: usize = 512 << 20;
/// The part of `RECEIVED_BYTES_MAX` that is reserved for administrators and members: 4 means a
/// quarter.
pub(crate) const RECEIVED_ADMINISTRATORS_PART: usize = 4;
/// SSH connections that are not authenticated yet. Beyond this, an older one is closed.
pub(crate) const SSH_UNAUTHENTICATED_MAX: usize = 64;
/// Authenticated SSH connections without a session. Beyond this, the oldest one is closed. Clients
/// that use one connection for several sessions leave it open between them.
pub(crate) const SSH_IDLE_MAX: usize = 1024;
/// Sessions that are reserved for administrators. The same number is reserved for administrators at
/// the local socket. If the limit of sessions is low, fewer are reserved.
pub(crate) const ADMISSION_RESERVED_SESSIONS: usize = 16;
/// Sources with reserved connections, because a client from there has authenticated before. Beyond
/// this, the oldest source is forgotten.
pub(crate) const ADMISSION_KNOWN_SOURCES_MAX: usize = 1024;
/// Unauthenticated connections of such a source that are never closed to make room for others.
pub(crate) const ADMISSION_RESERVED_SLOTS: usize = 4;
/// File descriptors that are reserved for the log, snapshots, YANG modules and connections to
/// members.
pub(crate) const RESERVED_FILES: usize = 128;
/// Milliseconds without a refused or closed connection, after which the next one is logged again.
pub(crate) const ADMISSION_EPISODE_MS: u64 = 60_000;
/// Milliseconds without a login after which a new connection of SSH or TLS no longer waits for a slot.
pub(crate) const LOGIN_WAIT_MS: u64 = 3_000;
/// Milliseconds after a displaced connection in which no new one waits.
pub(crate) const LOGIN_FLOOD_MS: u64 = 10_000;
