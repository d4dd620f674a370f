//! The connections between members.

use quorate_cluster::limits::LOG_RECORD_BYTES_MAX;
use quorate_model::base::limits::MEMBERS_MAX;

/// Members whose last connection error is remembered, so that each error is logged only once. There
/// is one more entry for all nodes that are not members.
pub(crate) const PEER_LAST_ERRORS_MAX: usize = MEMBERS_MAX + 1;
/// Bytes of a message between members on the prompt connection, which carries short urgent
/// messages.
pub(crate) const PEER_URGENT_BYTES_MAX: usize = 1 << 20;
/// Bytes of a message between members on the bulk connection: a request and its envelope.
pub(crate) const PEER_BULK_BYTES_MAX: usize = LOG_RECORD_BYTES_MAX;
/// Bytes of the long log entries in one message.
pub(crate) const PEER_LARGE_BYTES_MAX: usize = 256 << 20;
/// Bytes of a message that waits for the agent without counting towards the memory budget.
pub(crate) const PEER_UNCOUNTED_BYTES: usize = 16 << 10;
/// Bytes of a message that is encoded and decoded on threads of its own, so that it blocks neither
/// the agent nor its connection.
pub(crate) const PEER_LONG_MESSAGE_BYTES: usize = 1 << 20;
/// Bytes of the first frame of a connection between members, and of each frame of a connection to a
/// node that joins.
pub(crate) const PEER_OPENING_BYTES_MAX: usize = 64 << 10;
/// Bytes that wait to be sent to one member on the prompt connection. Beyond this, messages are
/// dropped. A single message is always accepted.
pub(crate) const PEER_URGENT_QUEUE_BYTES: usize = 4 << 20;
/// Messages from members on prompt connections that wait for the agent. Beyond this, the node stops
/// reading from these connections.
pub(crate) const PEER_URGENT_EVENTS_MAX: usize = 4096;
/// Messages from members on bulk connections that wait for the agent. Beyond this, the node stops
/// reading from these connections.
pub(crate) const PEER_BULK_EVENTS_MAX: usize = 64;
/// Milliseconds between two pings on a connection to another member.
pub(crate) const PEER_PING_MS: u64 = 500;
/// Milliseconds without a message after which a member reports that its agent is busy with a long
/// computation. An election timeout is several times as long.
pub(crate) const PEER_WORKING_MS: u64 = 50;
/// Milliseconds after the last work of the agent until it counts as idle.
pub(crate) const PEER_ACTIVE_MS: u64 = 1_000;
/// Milliseconds for which an agent whose step makes no progress counts as alive.
pub(crate) const AGENT_WORK_MS_MAX: u64 = 10_000;
/// Milliseconds of processor time without a counted step after which members go on without an agent.
pub(crate) const UNCOUNTED_MS_MAX: u64 = 20_000;
/// Milliseconds for which the use of a processor counts as progress. Then it is an endless loop.
pub(crate) const COMPUTING_MS_MAX: u64 = 600_000;
/// Milliseconds per MiB that a write to the log may take. The agent that waits for the write counts
/// as alive for that long. A write of less than one MiB gets no time, because a leader whose disk
/// hangs must be replaced.
pub(crate) const DISK_MS_PER_MIB: u64 = 64;
/// Milliseconds without any progress after which a write to a member fails. Its agent may wait for
/// a slow disk.
pub(crate) const PEER_WRITE_STALL_MS: u64 = 10_000;
/// Milliseconds that a member has to accept the end of a connection that this node closes.
pub(crate) const PEER_CLOSE_MS: u64 = 250;
/// Milliseconds until a connection between members must be authenticated and must have exchanged
/// greetings.
pub(crate) const PEER_HANDSHAKE_MS: u64 = 3_000;
/// Milliseconds that a new connection from a member waits for connections from others, which may
/// know that this member was removed. The others try to connect more often than this.
pub(crate) const PEER_CONFIRMATION_MS: u64 = 2 * PEER_RETRY_MS_MAX;
/// Milliseconds for which a process on a clone of a member's disk stays refused after both were
/// last seen together. So it cannot replace the member while the member reconnects. If the two were
/// seen together for longer than this, the process stays refused until it ends.
pub(crate) const PEER_CLONE_REFUSED_MS: u64 = 60_000;
/// Milliseconds until the first new attempt to connect to a member, roughly. Each further delay is
/// twice as long.
pub(crate) const PEER_RETRY_MS_MIN: u64 = 10;
/// The longest delay between two attempts to connect to a member, in milliseconds.
pub(crate) const PEER_RETRY_MS_MAX: u64 = 1_000;
/// Milliseconds that the older of two members waits for the younger one to connect.
pub(crate) const PEER_YIELD_MS: u64 = 100;
/// Bytes of the header of a snapshot that is sent to a member, and of one chunk of it.
pub(crate) const PEER_SNAPSHOT_FRAME_BYTES_MAX: usize = 4 << 20;
/// Batches of chunks of a snapshot that were received and wait to be written to disk.
pub(crate) const PEER_SNAPSHOT_BATCHES_MAX: usize = 4;
/// Seconds without any progress after which the transfer of a snapshot fails. The disk of the
/// receiver may be slow.
pub(crate) const PEER_SNAPSHOT_STALL_S: u64 = 60;
/// Snapshots that wait to be sent.
pub(crate) const PEER_SNAPSHOTS_MAX: usize = 16;
/// The minimum delay in milliseconds after a failed transfer of a snapshot, before the same member
/// is sent another one.
pub(crate) const PEER_SNAPSHOT_PAUSE_MS_MIN: u64 = 1_000;
/// The maximum of this delay in milliseconds.
pub(crate) const PEER_SNAPSHOT_PAUSE_MS_MAX: u64 = 60_000;

/// Milliseconds by which a report of a member may have been delayed. A greater step is one of a clock.
pub(crate) const CLOCK_DELAY_MS_MAX: i64 = 60_000;
/// Milliseconds for which the offset of a clock counts against later ones that may have been delayed.
pub(crate) const CLOCK_SAMPLE_MS: u64 = 10_000;
