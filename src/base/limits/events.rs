//! The limits of events and subscriptions.

/// Bytes of the event log.
pub(crate) const EVENT_LOG_BYTES_MAX: u64 = 64 << 20;
/// Limits the event log to the size of the file system divided by this number.
pub(crate) const EVENT_LOG_PART: u64 = 32;
/// The number of files in a full event log. Only whole files are deleted.
pub(crate) const EVENT_SEGMENTS: u64 = 16;
/// Bytes of the first file of the event log. The next ones are longer.
pub(crate) const EVENT_SEGMENT_BYTES_MIN: u64 = 32 << 10;
/// Milliseconds after which a stored event is durable.
pub(crate) const EVENT_SYNC_MS: u64 = 1_000;
/// The further milliseconds for the events of sessions and commits.
pub(crate) const EVENT_BATCH_MS: u64 = 59_000;
/// Bytes of the path and the content of an event, as JSON.
pub(crate) const EVENT_BYTES_MAX: usize = 256 << 10;
/// Entries of the list `edit` in a `netconf-config-change`. A longer list is left out.
pub(crate) const EVENT_EDITS_MAX: usize = 100;
/// Events that wait to be stored.
pub(crate) const EVENT_QUEUE_MAX: usize = 32_768;
/// Milliseconds for which a request or a snapshot waits until earlier events are stored.
pub(crate) const EVENT_WAIT_MS: u64 = 10_000;
/// Milliseconds for which the events of commits collect while there is no subscriber.
pub(crate) const EVENT_COLLECT_MS: u64 = 5;
/// The newest records of the event log that are also in memory.
pub(crate) const EVENT_RING_MAX: usize = 1_024;
/// Bytes of these records, and of those that wait because they could not be written.
pub(crate) const EVENT_RING_BYTES_MAX: usize = 1 << 20;
/// Bytes of the records that a subscription takes at once.
pub(crate) const EVENT_READ_BYTES: usize = 16 << 10;
/// Events after `startTime` among which a replay looks for one with exactly this time.
pub(crate) const EVENT_SEARCH_MAX: usize = 1_024;
/// Milliseconds by which an event of one member can be dated ahead of the clock, so that it is later
/// than the event before it.
pub(crate) const EVENT_AHEAD_MS_MAX: u64 = 1_000;
/// Milliseconds by which the time of the last change can be ahead of the clock without an alarm.
pub(crate) const EVENT_SKEW_MS_MAX: u64 = 5_000;
/// Bytes of a `<create-subscription>`. Its filter takes memory as long as the session lasts.
pub(crate) const SUBSCRIPTION_BYTES_MAX: usize = 16 << 10;
/// Milliseconds after which a session stops filtering events, and looks for requests.
pub(crate) const EVENT_TURN_MS: u64 = 5;
