//! Notifications as XML (RFC 5277).

use quorate_model::base::time::EventTime;
use quorate_model::request::events::notification::NAMESPACE;

/// Returns a `<notification>` with this XML as its content (RFC 5277, 4).
pub fn message(time: EventTime, content: &[u8]) -> Vec<u8> {
    let time = time.date_and_time();
    let head = format!("<notification xmlns=\"{NAMESPACE}\"><eventTime>{time}</eventTime>");
    [head.as_bytes(), content, b"</notification>"].concat()
}

/// The end of a replay. No filter or access rule applies to this notification, or to the next two.
pub const REPLAY_COMPLETE: &[u8] =
    b"<replayComplete xmlns=\"urn:ietf:params:xml:ns:netmod:notification\"/>";
/// The end of a subscription.
pub const NOTIFICATION_COMPLETE: &[u8] =
    b"<notificationComplete xmlns=\"urn:ietf:params:xml:ns:netmod:notification\"/>";
/// A gap in a replay.
pub const EVENTS_MISSING: &[u8] = b"<events-missing xmlns=\"urn:quorate:notifications\"/>";
