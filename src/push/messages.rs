//! The notifications of dynamic subscriptions, in XML and JSON. Equal subscriptions share the data in them.

mod printer;

use self::printer::TreePrinter;
use super::patch::PushEdit;
use super::pieces::Pieces;
use super::selection::DataUpdate;
use super::terms::Parameters;
use crate::base::time::EventTime;
use crate::document::filter::PUSH_NAMESPACE;
use crate::document::patch::resource_path;
use crate::management::notification::{NAMESPACE, notification_at};
use crate::yang::changes::PreviousEntry;
use crate::yang::schema::{Schema, YANG_PUSH};
use crate::yang::tree::{Child, Container};
use bytes::Bytes;
use std::sync::Arc;

/// The encoding of notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PushEncoding {
    Xml,
    #[cfg_attr(not(feature = "http"), expect(dead_code, reason = "only RESTCONF has it"))]
    Json,
}

/// A notification.
pub(crate) struct PushMessage(pub(crate) Pieces);

impl PushEncoding {
    pub(super) fn identity(self) -> &'static str {
        self.either(
            "ietf-subscribed-notifications:encode-xml",
            "ietf-subscribed-notifications:encode-json",
        )
    }

    fn either<T>(self, xml: T, json: T) -> T {
        if self == Self::Xml { xml } else { json }
    }

    /// Returns an edit up to its value. Its paths are percent-encoded, so they need no escapes.
    fn edit_start(
        self,
        schema: &Schema,
        number: usize,
        PushEdit { operation, target, place }: &PushEdit,
    ) -> String {
        let mut text = match self {
            Self::Xml => format!("<edit><edit-id>{number}</edit-id>"),
            Self::Json => {
                format!("{}{{\"edit-id\":\"{number}\"", if number > 1 { "," } else { "" })
            }
        };
        let mut leaf = |name: &str, value: &str| {
            text.extend(self.either(
                ["<", name, ">", value, "</", name, ">"],
                [",\"", name, "\":\"", value, "\"", "", ""],
            ))
        };
        let path = resource_path(schema, target);
        leaf("operation", operation);
        leaf("target", if path.is_empty() { "/" } else { &path });
        match place {
            Some(PreviousEntry(Some(selector))) => {
                let mut point = target.clone();
                point.0.last_mut().into_iter().for_each(|it| it.selector = selector.clone());
                leaf("point", &resource_path(schema, &point));
                leaf("where", "after");
            }
            Some(PreviousEntry(None)) => leaf("where", "first"),
            None => {}
        }
        text
    }

    /// Returns the text before and after the data of a notification.
    fn envelope(self, time: EventTime, start: &str, end: &str) -> [Vec<u8>; 2] {
        let time = time.date_and_time();
        let head = match self {
            Self::Xml => {
                format!("<notification xmlns=\"{NAMESPACE}\"><eventTime>{time}</eventTime>{start}")
            }
            Self::Json => {
                format!("{{\"ietf-restconf:notification\":{{\"eventTime\":\"{time}\",{start}")
            }
        };
        let tail = [end, self.either("</notification>", "}}")].concat();
        [head.into(), tail.into()]
    }

    /// Returns a `push-update` around `contents`, or with a `patch_id` a `push-change-update` around `changes`.
    /// Without data, it says that it is incomplete.
    pub(crate) fn update(
        self,
        id: u32,
        patch_id: Option<u32>,
        update: &DataUpdate,
        data: Option<Pieces>,
    ) -> PushMessage {
        let (inner, close) = match (self, patch_id) {
            (Self::Xml, None) => ("<datastore-contents>".to_owned(), "</datastore-contents>"),
            (Self::Json, None) => ("\"datastore-contents\":".to_owned(), ""),
            (Self::Xml, Some(it)) => (
                format!("<datastore-changes><yang-patch><patch-id>{it}</patch-id>"),
                "</yang-patch></datastore-changes>",
            ),
            (Self::Json, Some(it)) => (
                format!(
                    "\"datastore-changes\":{{\"yang-patch\":{{\"patch-id\":\"{it}\",\"edit\":["
                ),
                "]}}",
            ),
        };
        let name = patch_id.map_or("push-update", |_| "push-change-update");
        let is_incomplete = update.is_incomplete || update.churn.is_incomplete || data.is_none();
        let flag = if is_incomplete {
            self.either("<incomplete-update/>", ",\"incomplete-update\":[null]")
        } else {
            ""
        };
        let (start, end) = match self {
            Self::Xml => (
                format!("<{name} xmlns=\"{PUSH_NAMESPACE}\"><id>{id}</id>{inner}"),
                format!("{close}{flag}</{name}>"),
            ),
            Self::Json => (
                format!("\"{YANG_PUSH}:{name}\":{{\"id\":{id},{inner}"),
                format!("{close}{flag}}}"),
            ),
        };
        let [head, tail] = self.envelope(update.time, &start, &end);
        PushMessage(data.unwrap_or_default().between(head, tail))
    }

    /// Returns the whole message for a tree with one notification.
    pub(crate) fn event(self, schema: &Arc<Schema>, time: EventTime, root: Container) -> Vec<u8> {
        let mut out = Vec::new();
        TreePrinter::new(self, schema, root).fill(&mut out, usize::MAX);
        let braces = self.either(0, 1);
        let content = braces..out.len() - braces;
        let [head, tail] = self.envelope(time, "", "");
        [head.as_slice(), out.get(content).unwrap_or_default(), &tail].concat()
    }

    /// Returns the notification at `path`, with the content that `fill` gives it.
    pub(crate) fn notice(
        self,
        schema: &Arc<Schema>,
        time: EventTime,
        path: &str,
        fill: impl FnOnce(Parameters) -> Parameters,
    ) -> Option<PushMessage> {
        let ((_, node), mut root) = (notification_at(schema, path)?, Container::default());
        root.set(node, Child::Container(fill(Parameters::empty(schema, node)).content));
        Some(PushMessage(Bytes::from(self.event(schema, time, root)).into()))
    }
}
