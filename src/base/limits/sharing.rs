//! The limits of what members share outside the log.

/// Milliseconds between two looks at the waits of commits, and between two repetitions of a report.
pub(crate) const SHARING_LOOK_MS: u64 = 250;
/// Milliseconds between two looks of a member for changes of the alarms that it reports.
pub(crate) const REPORT_LOOK_MS: u64 = 500;
/// Alarms that a member reports to the others.
pub(crate) const REPORTED_ALARMS_MAX: usize = 64;
/// Open requests that a member has relayed to others, and those that it carries out for others.
pub(crate) const RELAYS_MAX: usize = 32;
/// Milliseconds until a relayed request must be answered.
pub(crate) const RELAY_MS: u64 = 60_000;
/// Bytes of a relayed request.
pub(crate) const RELAYED_REQUEST_BYTES_MAX: usize = 4 << 20;
/// Bytes of its reply. It shares a connection with the log, so it must not delay commits for long.
pub(crate) const RELAYED_REPLY_BYTES_MAX: usize = 8 << 20;
/// Bytes of the replicated state of one application, encoded. Each push sends all of them.
pub(crate) const COPY_BYTES_MAX: usize = 4 << 20;
/// Bytes of the replicated state of all members. Pushes on several members at once can exceed it.
pub(crate) const COPIES_BYTES_MAX: usize = 32 << 20;
/// Applications of all members that have replicated state.
pub(crate) const COPIES_MAX: usize = 256;
/// Milliseconds in which a majority must hold pushed state.
pub(crate) const COPY_CONFIRMED_MS: u64 = 5_000;
/// Milliseconds for which a push on a joining node waits for the data of the cluster.
pub(crate) const COPY_JOIN_WAIT_MS: u64 = 60_000;
/// Milliseconds after which a member may ask again for a copy that has not come.
pub(crate) const COPY_WANTED_MS: u64 = 10_000;
/// Milliseconds for which the replicated state of a removed member waits for a new member of the same name.
pub(crate) const COPY_ORPHAN_MS: u64 = 10_000;
/// Milliseconds for which a contact with a member of another cluster is an alarm.
pub(crate) const FOREIGN_MEMBER_MS: u64 = 10_000;
/// Milliseconds between two repetitions of a report or of the settings while a member is idle.
pub(crate) const IDLE_REPEAT_MS: u64 = 2_000;
