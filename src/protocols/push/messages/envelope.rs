//! The header of draft-ietf-netconf-notif-envelope, in place of that of RFC 5277.

use super::{PushEncoding, PushMessage};
use quorate_model::xml::writer::push_text;

const MODULE: &str = "ietf-yp-notification";

impl PushEncoding {
    /// Returns a message in the envelope. Its content stays shared with other subscriptions.
    pub fn enveloped(
        self,
        member: &str,
        number: u32,
        PushMessage(mut chunks): PushMessage,
    ) -> PushMessage {
        let (before_time, after_time, old_end, new_end) = match self {
            // The newline is `AFTER_ANY`.
            Self::Xml => {
                ("<eventTime>", "</eventTime>", "</notification>", "</contents>\n</envelope>")
            }
            Self::Json => (r#""eventTime":""#, r#"","#, "}}", "}}}"),
        };

        chunks.change_first(|first| {
            let (_, rest) = split_at(first, before_time);
            let (time, content) = split_at(rest, after_time);
            let head = self.envelope_head(&String::from_utf8_lossy(time), member, number);
            [head.as_bytes(), content].concat()
        });
        chunks.replace_end(old_end.len(), new_end);
        PushMessage(chunks)
    }

    fn envelope_head(self, time: &str, member: &str, number: u32) -> String {
        match self {
            Self::Xml => {
                let mut name = Vec::new();
                push_text(&mut name, member);
                let name = String::from_utf8_lossy(&name);
                format!(
                    "<envelope xmlns=\"urn:ietf:params:xml:ns:yang:{MODULE}\"><event-time>{time}</event-time>\
                     <hostname>{name}</hostname><sequence-number>{number}</sequence-number><contents>"
                )
            }
            Self::Json => {
                let name = serde_json::Value::from(member);
                format!(
                    r#"{{"{MODULE}:envelope":{{"event-time":"{time}","hostname":{name},"sequence-number":{number},"contents":{{"#
                )
            }
        }
    }
}

/// Returns the bytes before and after the first `separator`.
fn split_at<'a>(bytes: &'a [u8], separator: &str) -> (&'a [u8], &'a [u8]) {
    let at = memchr::memmem::find(bytes, separator.as_bytes()).unwrap_or(bytes.len());
    let (before, rest) = bytes.split_at(at);
    (before, rest.get(separator.len()..).unwrap_or_default())
}
