//! The time of the sender behind each report (PROTOCOL E1). The decoder of messages ignores bytes at
//! the end, so the agent does not see it.

use crate::runtime::clock;
use quorate_cluster::replication::message::PeerMessage;
use quorate_cluster::replication::shared::SharedMessage;
use quorate_model::base::time::WallTime;

/// Follows the time. No report ends like this, because its texts are UTF-8.
const TRAILER: &[u8] = b"\xfftime";

/// Returns whether a message carries the time.
pub(super) fn has_timestamp(message: &PeerMessage) -> bool {
    matches!(message, PeerMessage::Shared(shared) if matches!(**shared, SharedMessage::HealthReport(..)))
}

/// Adds the time to the encoding of such a message.
pub(super) fn append(bytes: &mut Vec<u8>) {
    bytes.extend(clock::wall().0.to_be_bytes());
    bytes.extend(TRAILER);
}

/// Returns the time at the end of these bytes. It counts only if they are such a message.
pub(super) fn read(bytes: &[u8]) -> Option<WallTime> {
    Some(WallTime(u64::from_be_bytes(*bytes.strip_suffix(TRAILER)?.last_chunk()?)))
}
