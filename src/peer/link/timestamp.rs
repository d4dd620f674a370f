//! The sender's timestamp, appended to each health report (PROTOCOL E1). The decoder of messages
//! ignores trailing bytes, so the agent does not see it.

use crate::runtime::clock;
use quorate_cluster::replication::message::PeerMessage;
use quorate_cluster::replication::message::shared::SharedMessage;
use quorate_model::base::time::WallTime;

/// Follows the timestamp. No report ends like this, because its texts are UTF-8.
const TRAILER: &[u8] = b"\xfftime";

/// Returns whether this kind of message carries a timestamp.
pub(in crate::peer) fn has_timestamp(message: &PeerMessage) -> bool {
    matches!(message, PeerMessage::Shared(shared) if matches!(**shared, SharedMessage::HealthReport(..)))
}

/// Appends the current time to an encoded message.
pub(in crate::peer) fn append(bytes: &mut Vec<u8>) {
    bytes.extend(clock::wall().0.to_be_bytes());
    bytes.extend(TRAILER);
}

/// Returns the timestamp at the end of these bytes. It is valid only if `has_timestamp` holds.
pub(in crate::peer) fn read(bytes: &[u8]) -> Option<WallTime> {
    Some(WallTime(u64::from_be_bytes(*bytes.strip_suffix(TRAILER)?.last_chunk()?)))
}
