//! The notifications of dynamic subscriptions, in XML and JSON. Equal subscriptions share the data in them.

use super::patch::{PushEdit, edits, value_at};
use super::selection::DataUpdate;
use super::terms::Parameters;
use crate::base::limits::{REPLY_CHUNK_BYTES, SHORT_MESSAGE_BYTES};
use crate::base::steps::{Steps, Stopped};
use crate::base::time::EventTime;
use crate::document::filter::PUSH_NAMESPACE;
use crate::document::patch::resource_path;
use crate::management::instances::begins_module;
use crate::management::notification::{NAMESPACE, notification_at};
use crate::xml::Writer;
use crate::yang::changes::PreviousEntry;
use crate::yang::json::stream::JsonStream;
use crate::yang::print::{PrintProgress, Printer};
use crate::yang::schema::{Schema, YANG_PUSH};
use crate::yang::tree::{Child, Container, Text, Tree};
use bytes::Bytes;
use std::sync::Arc;

/// The encoding of notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PushEncoding {
    Xml,
    #[cfg_attr(not(feature = "http"), expect(dead_code, reason = "only RESTCONF has it"))]
    Json,
}

/// A notification, in pieces that end between characters.
pub(crate) struct PushMessage(pub(crate) Vec<Bytes>);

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

    /// Appends the children of `root`, as elements or as an object. Each byte is a step.
    fn print(
        self,
        schema: &Arc<Schema>,
        root: Container,
        out: &mut Vec<u8>,
        steps: &Steps<'_>,
    ) -> Result<(), Stopped> {
        let mut drain = |fill: &mut dyn FnMut(&mut Vec<u8>, usize) -> PrintProgress| loop {
            let before = out.len();
            let progress = fill(out, before + SHORT_MESSAGE_BYTES);
            steps.take_count(out.len() - before)?;
            if progress == PrintProgress::Done {
                return Ok(());
            }
        };
        if self == Self::Xml {
            let mut printer = Printer::new(Arc::clone(schema), &Tree { root, ..Tree::default() });
            return drain(&mut |out, until| printer.fill(out, until));
        }
        let mut printer = JsonStream::new(Arc::clone(schema), None, root, Default::default(), None);
        drain(&mut |out, until| printer.fill(out, until))
    }

    /// Returns the content of `datastore-contents`.
    pub(crate) fn contents(
        self,
        schema: &Arc<Schema>,
        update: &DataUpdate,
        steps: &Steps<'_>,
    ) -> Result<Vec<Bytes>, Stopped> {
        let mut out = Vec::new();
        let current = update.current.as_ref().unwrap_or(&update.after);
        self.print(schema, current.root.clone(), &mut out, steps)?;
        Ok(pieces(out.into()))
    }

    /// Returns the entries of the list `edit`.
    pub(crate) fn changes(
        self,
        schema: &Arc<Schema>,
        update: &DataUpdate,
        excluded: &[Text],
        steps: &Steps<'_>,
    ) -> Result<Vec<Bytes>, Stopped> {
        let mut out = Vec::new();
        let wanted = edits(schema, update, steps)?
            .into_iter()
            .filter(|edit| excluded.iter().all(|it| it != edit.operation));
        for (number, edit) in (1_usize..).zip(wanted) {
            let start = self.edit_start(schema, number, &edit);
            steps.take_count(start.len())?;
            out.extend(start.bytes());
            if !matches!(edit.operation, "delete" | "move") {
                out.extend(self.either("<value>", ",\"value\":").bytes());
                match value_at(schema, &update.after, &edit.target) {
                    Some((node, value)) => {
                        let (mut root, at) = (Container::default(), out.len());
                        root.set(node, value);
                        self.print(schema, root, &mut out, steps)?;
                        // The printer omits a namespace that the parent has.
                        if self == Self::Xml && !begins_module(schema, node) {
                            let (name, mut tag) = (&schema.node(node).name, Vec::new());
                            Writer::new(&mut tag)
                                .start(name)
                                .default_namespace(&schema.module_of(node).namespace);
                            out.splice(at..=at + name.len(), tag);
                        }
                    }
                    None => self.print(schema, update.after.root.clone(), &mut out, steps)?,
                }
                out.extend(self.either("</value>", "").bytes());
            }
            out.extend(self.either("</edit>", "}").bytes());
        }
        Ok(pieces(out.into()))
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

    fn message(self, time: EventTime, start: &str, data: Vec<Bytes>, end: &str) -> PushMessage {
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
        PushMessage(match data.as_slice() {
            [only] => vec![[head.as_bytes(), only, tail.as_bytes()].concat().into()],
            _ => [head.into()].into_iter().chain(data).chain([tail.into()]).collect(),
        })
    }

    /// Returns a `push-update` around `contents`, or with a `patch_id` a `push-change-update` around `changes`.
    /// Without data, it says that it is incomplete.
    pub(crate) fn update(
        self,
        id: u32,
        patch_id: Option<u32>,
        update: &DataUpdate,
        data: Option<Vec<Bytes>>,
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
        self.message(update.time, &start, data.unwrap_or_default(), &end)
    }

    /// Returns the whole message for a tree with one notification.
    pub(crate) fn event(self, schema: &Arc<Schema>, time: EventTime, root: Container) -> Vec<u8> {
        let mut out = Vec::new();
        // No event has that many bytes.
        self.print(schema, root, &mut out, &Steps::only(u64::MAX)).unwrap_or_default();
        let braces = self.either(0, 1);
        let content = braces..out.len() - braces;
        self.message(time, "", vec![Bytes::from(out).slice(content)], "").0.concat()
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
        Some(PushMessage(vec![self.event(schema, time, root).into()]))
    }
}

/// Splits a text, so that a session copies only a piece at a time.
fn pieces(mut text: Bytes) -> Vec<Bytes> {
    let next = || {
        let is_inside_character = |it: &&u8| **it & 0xc0 == 0x80;
        let len = REPLY_CHUNK_BYTES
            + text.iter().skip(REPLY_CHUNK_BYTES).take_while(is_inside_character).count();
        (!text.is_empty()).then(|| text.split_to(len.min(text.len())))
    };
    std::iter::from_fn(next).collect()
}
