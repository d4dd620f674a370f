//! The notifications of subscriptions, in XML and JSON. Equal subscriptions share the data
//! in them.

mod envelope;
mod printer;

use self::printer::TreePrinter;
use super::chunks::Chunks;
use super::parameters::Parameters;
use super::selection::DataUpdate;
use bytes::Bytes;
use quorate_model::base::time::EventTime;
use quorate_model::document::filter::PUSH_NAMESPACE;
use quorate_model::request::events::notification::{NAMESPACE, notification_at};
use quorate_model::xml::writer::push_text;
use quorate_model::yang::print::AFTER_ANY;
use quorate_model::yang::schema::{Schema, YANG_PUSH};
use quorate_model::yang::tree::{Child, Container};
use std::sync::Arc;

/// The beginning of each notification in JSON (RFC 8040, 6.4).
const JSON_START: &str = r#"{"ietf-restconf:notification":{"#;
/// The module of `sysName`, by which collectors tell the senders of notifications apart.
const SEQUENCING: &str = "ietf-notification-sequencing";

/// The encoding of notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PushEncoding {
    Xml,
    Json,
}

/// A notification.
pub struct PushMessage(pub Chunks);

/// The notification that carries an update (RFC 8641, 3.7).
#[derive(Debug, Clone, Copy)]
pub enum UpdateKind {
    /// A `push-update`, with the output of `PushEncoding::contents`.
    Contents,
    /// A `push-change-update`, with the output of `PushEncoding::changes`.
    Changes { patch_id: u32 },
}

/// The text before and after some content.
#[derive(Default)]
struct Envelope {
    head: String,
    tail: String,
}

impl PushEncoding {
    /// Returns the value of the parameter `encoding`.
    pub(super) fn identity(self) -> &'static str {
        match self {
            Self::Xml => "ietf-subscribed-notifications:encode-xml",
            Self::Json => "ietf-subscribed-notifications:encode-json",
        }
    }

    /// Returns the notification for an update of the subscription `id`. If the update was too big
    /// to print, `data` is `None`, and the notification says that it is incomplete.
    pub fn update(
        self,
        id: u32,
        kind: UpdateKind,
        update: &DataUpdate,
        data: Option<Chunks>,
    ) -> PushMessage {
        let Envelope { head, mut tail } = self.data_envelope(kind);
        // A patch reports an invalid value as deleted, so it lacks nothing.
        let lacks_values = update.lacks_values && matches!(kind, UpdateKind::Contents);
        if update.is_incomplete || lacks_values || update.churn.is_incomplete || data.is_none() {
            tail.push_str(match self {
                Self::Xml => "<incomplete-update/>",
                Self::Json => r#","incomplete-update":[null]"#,
            });
        }

        let name = match kind {
            UpdateKind::Contents => "push-update",
            UpdateKind::Changes { .. } => "push-change-update",
        };
        let inner = match self {
            Self::Xml => Envelope {
                head: format!(r#"<{name} xmlns="{PUSH_NAMESPACE}"><id>{id}</id>{head}"#),
                tail: format!("{tail}</{name}>"),
            },
            Self::Json => Envelope {
                head: format!(r#""{YANG_PUSH}:{name}":{{"id":{id},{head}"#),
                tail: format!("{tail}}}"),
            },
        };

        let envelope = self.notification_envelope(update.time, inner);
        PushMessage(data.unwrap_or_default().between(envelope.head.into(), envelope.tail.into()))
    }

    /// Returns the whole message for a tree with one notification.
    pub fn event(self, schema: &Arc<Schema>, time: EventTime, root: Container) -> Vec<u8> {
        let mut printed = Vec::new();
        TreePrinter::new(self, schema, root).fill(&mut printed, usize::MAX);

        let content = match self {
            Self::Xml => printed.as_slice(),
            // The notification shares its object with `eventTime`, so it loses its own braces.
            Self::Json => printed.get(1..printed.len() - 1).unwrap_or_default(),
        };

        let envelope = self.notification_envelope(time, Envelope::default());
        [envelope.head.as_bytes(), content, envelope.tail.as_bytes()].concat()
    }

    /// Returns the notification at `path`, with the content that `fill` gives it. Returns `None`
    /// if the models lack this notification.
    pub fn notice(
        self,
        schema: &Arc<Schema>,
        time: EventTime,
        path: &str,
        fill: impl FnOnce(Parameters) -> Parameters,
    ) -> Option<PushMessage> {
        let (_, node) = notification_at(schema, path)?;
        let parameters = fill(Parameters::empty(schema, node));

        let mut root = Container::default();
        root.set(node, Child::Container(parameters.content));
        Some(PushMessage(Bytes::from(self.event(schema, time, root)).into()))
    }

    /// Returns a message for a configured receiver. It names the member that sends it, and has the
    /// envelope that collectors of UDP-notif expect.
    pub fn sent_by(self, member: &str, PushMessage(mut chunks): PushMessage) -> PushMessage {
        chunks.change_first(|first| match self {
            Self::Xml => {
                let mut name = Vec::new();
                push_text(&mut name, member);
                let start =
                    format!(r#"<sysName xmlns="urn:ietf:params:xml:ns:yang:{SEQUENCING}">"#);

                const TIME_END: &[u8] = b"</eventTime>";
                let end = memchr::memmem::find(first, TIME_END).map_or(0, |at| at + TIME_END.len());
                let (time, rest) = first.split_at(end);
                [time, start.as_bytes(), &name, b"</sysName>", rest].concat()
            }
            Self::Json => {
                let name = serde_json::Value::from(member);
                let start = format!(
                    r#"{{"ietf-notification:notification":{{"{SEQUENCING}:sysName":{name},"#
                );
                [start.as_bytes(), first.get(JSON_START.len()..).unwrap_or_default()].concat()
            }
        });
        PushMessage(chunks)
    }

    fn data_envelope(self, kind: UpdateKind) -> Envelope {
        match (self, kind) {
            (Self::Xml, UpdateKind::Contents) => Envelope {
                head: "<datastore-contents>".to_owned(),
                tail: format!("</datastore-contents>{AFTER_ANY}"),
            },
            (Self::Json, UpdateKind::Contents) => {
                Envelope { head: r#""datastore-contents":"#.to_owned(), tail: String::new() }
            }
            (Self::Xml, UpdateKind::Changes { patch_id }) => Envelope {
                head: format!("<datastore-changes><yang-patch><patch-id>{patch_id}</patch-id>"),
                tail: "</yang-patch></datastore-changes>".to_owned(),
            },
            (Self::Json, UpdateKind::Changes { patch_id }) => Envelope {
                head: format!(
                    r#""datastore-changes":{{"yang-patch":{{"patch-id":"{patch_id}","edit":["#
                ),
                tail: "]}}".to_owned(),
            },
        }
    }

    /// Puts `inner` into the envelope of every notification (RFC 5277, 4; RFC 8040, 6.4).
    fn notification_envelope(self, time: EventTime, inner: Envelope) -> Envelope {
        let time = time.date_and_time();
        let Envelope { head, tail } = inner;

        match self {
            Self::Xml => Envelope {
                head: format!(
                    r#"<notification xmlns="{NAMESPACE}"><eventTime>{time}</eventTime>{head}"#
                ),
                tail: tail + "</notification>",
            },
            Self::Json => Envelope {
                head: format!(r#"{JSON_START}"eventTime":"{time}",{head}"#),
                tail: tail + "}}",
            },
        }
    }
}
