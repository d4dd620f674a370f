//! The bodies of replies and events.

use super::NAMESPACE;
use super::fault::HttpFault;
use super::media::Encoding;
use super::operation::is_offered;
use super::query::Query;
use super::selection::depth;
use super::uri::Resource;
use crate::base::limits::REPLY_CHUNK_BYTES;
use crate::base::time::EventTime;
use crate::management::instances::begins_module;
use crate::management::notification;
use crate::management::operational::library;
use crate::xml::Writer;
use crate::yang::json::stream::JsonStream;
use crate::yang::origin::DataOrigin;
use crate::yang::print::{LateDefaults, PrintProgress, Printer, print_all};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, Container, Tree};
use serde_json::{Map, json};
use std::sync::Arc;

/// Data for a reply.
#[derive(Default)]
pub(crate) struct ShownData {
    pub(crate) content: Container,
    pub(crate) late: LateDefaults,
    /// The origin that the outermost nodes inherit, if origins are shown.
    pub(crate) origin: Option<DataOrigin>,
}

/// A body that is printed in pieces, so that its length does not matter.
pub(crate) struct BodyPieces {
    /// The beginning of the next piece.
    begun: Vec<u8>,
    /// `None` if there is no more than `begun`.
    printer: Option<AnyPrinter>,
    end: &'static str,
}

enum AnyPrinter {
    Json(JsonStream),
    Xml(Printer),
}

impl From<Vec<u8>> for BodyPieces {
    fn from(begun: Vec<u8>) -> Self {
        Self { begun, printer: None, end: "" }
    }
}

impl BodyPieces {
    /// Returns the body for a datastore, or for the output of an operation.
    pub(crate) fn wrapped(
        schema: &Arc<Schema>,
        encoding: Encoding,
        operation: Option<NodeId>,
        data: ShownData,
    ) -> Self {
        let (module, namespace, name, end) = match operation.map(|it| schema.module_of(it)) {
            Some(module) => (&*module.name, &*module.namespace, "output", "</output>\n"),
            None => ("ietf-restconf", NAMESPACE, "data", "</data>\n"),
        };
        let printer = AnyPrinter::new(schema, encoding, operation, data);
        if encoding == Encoding::Json {
            return Self::begin(format!("{{\"{module}:{name}\":").into(), printer, "}\n");
        }
        let mut start = Vec::new();
        Writer::new(&mut start).start(name).default_namespace(namespace).content();
        Self::begin(start, printer, end)
    }

    /// Returns the body for the instances of one node.
    ///
    /// # Errors
    /// XML can have only one (RFC 8040, 4.3).
    pub(crate) fn of_node(
        schema: &Arc<Schema>,
        encoding: Encoding,
        (node, instances): (NodeId, Child),
        mut data: ShownData,
    ) -> Result<Self, HttpFault> {
        let count = match &instances {
            Child::List(all) => all.len(),
            Child::LeafList(all) => all.len(),
            Child::Leaf(_) | Child::Container(_) | Child::Any(_) => 1,
        };
        if encoding == Encoding::Xml && count != 1 {
            return Err(HttpFault::invalid(
                "a reply in XML has exactly one entry: name it, read the parent, or accept JSON",
            ));
        }
        data.content = Container::default();
        data.content.set(node, instances);
        let origin = data.origin.filter(|_| schema.node(node).config);
        let mut body = Self::begin(Vec::new(), AnyPrinter::new(schema, encoding, None, data), "\n");
        if encoding == Encoding::Xml {
            body.add_inherited(schema, node, origin);
        }
        Ok(body)
    }

    /// Adds to the first tag the attributes that the printer leaves to the parent.
    fn add_inherited(&mut self, schema: &Schema, node: NodeId, origin: Option<DataOrigin>) {
        let (name, mut start) = (&schema.node(node).name, Vec::new());
        let mut writer = Writer::new(&mut start);
        writer.start(name);
        if !begins_module(schema, node) {
            writer.default_namespace(&schema.module_of(node).namespace);
        }
        let tag = self.begun.split(|it| *it == b'>').next().unwrap_or_default();
        if let Some(origin) = origin.filter(|_| memchr::memmem::find(tag, b":origin=").is_none()) {
            writer.declare("ietf-origin", "urn:ietf:params:xml:ns:yang:ietf-origin");
            writer.attribute("ietf-origin:origin", &format!("ietf-origin:{}", origin.name()));
        }
        self.begun.splice(..=name.len(), start);
    }

    fn begin(begun: Vec<u8>, printer: AnyPrinter, end: &'static str) -> Self {
        let mut body = Self { begun, printer: Some(printer), end };
        body.fill();
        body
    }

    fn fill(&mut self) {
        let progress = match &mut self.printer {
            Some(AnyPrinter::Json(printer)) => printer.fill(&mut self.begun, REPLY_CHUNK_BYTES),
            Some(AnyPrinter::Xml(printer)) => printer.fill(&mut self.begun, REPLY_CHUNK_BYTES),
            None => return,
        };
        if progress == PrintProgress::Done {
            self.printer = None;
            self.begun.extend(self.end.bytes());
        }
    }

    /// Returns whether at most one piece is left.
    pub(crate) fn is_short(&self) -> bool {
        self.printer.is_none()
    }
}

impl Iterator for BodyPieces {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        if self.begun.is_empty() {
            self.fill();
        }
        Some(std::mem::take(&mut self.begun)).filter(|it| !it.is_empty())
    }
}

impl AnyPrinter {
    fn new(
        schema: &Arc<Schema>,
        encoding: Encoding,
        owner: Option<NodeId>,
        ShownData { content, late, origin }: ShownData,
    ) -> Self {
        if encoding == Encoding::Json {
            return Self::Json(JsonStream::new(Arc::clone(schema), owner, content, late, origin));
        }
        let printer = Printer::new(Arc::clone(schema), &Tree { root: content, ..Tree::default() })
            .adding(late);
        Self::Xml(if origin.is_some() { printer.with_origins() } else { printer })
    }
}

/// Returns the API resource, or one of its children that is no datastore (RFC 8040, 3.3).
pub(crate) fn api(
    schema: &Schema,
    encoding: Encoding,
    resource: &Resource,
    mut query: Query,
) -> Result<Vec<u8>, HttpFault> {
    const VERSION: &str = "yang-library-version";
    let version =
        schema.module_by_name(library::MODULE).map_or("", |it| &schema.module(it).revision);
    let (is_flat, fields) = (depth(&mut query)? == Some(1), query.text("fields"));
    query.finish()?;
    let name = match resource {
        Resource::LibraryVersion => VERSION,
        Resource::Operations => "operations",
        _ => "restconf",
    };
    let (mut xml, mut members) = (Vec::new(), Map::new());
    let mut writer = Writer::new(&mut xml);
    writer.start(name).default_namespace(NAMESPACE);
    let is_wanted = |name: &str| {
        fields
            .as_ref()
            .map_or(!is_flat, |all| all.split(';').any(|it| it.rsplit(':').next() == Some(name)))
    };
    match resource {
        Resource::LibraryVersion => _ = writer.text(version),
        Resource::Operations => {
            for rpc in schema
                .names
                .rpcs
                .iter()
                .filter(|it| is_offered(schema, **it) && is_wanted(&schema.node(**it).name))
            {
                let (module, name) = (schema.module_of(*rpc), &schema.node(*rpc).name);
                writer.start(name).default_namespace(&module.namespace).end(name);
                members.insert(format!("{}:{name}", module.name), json!([null]));
            }
        }
        _ => {
            for (name, value) in
                [("data", json!({})), ("operations", json!({})), (VERSION, json!(version))]
            {
                if is_wanted(name) {
                    writer.leaf(name, value.as_str().unwrap_or_default());
                    members.insert(name.to_owned(), value);
                }
            }
        }
    }
    writer.end(name);
    let value = if name == VERSION { json!(version) } else { members.into() };
    Ok(if encoding == Encoding::Xml {
        xml
    } else {
        format!("{{\"ietf-restconf:{name}\":{value}}}\n").into()
    })
}

/// Returns a notification as a server-sent event (RFC 8040, 6.4).
pub(crate) fn event(
    schema: &Arc<Schema>,
    encoding: Encoding,
    time: EventTime,
    tree: &Tree,
) -> Vec<u8> {
    let time = time.date_and_time();
    if encoding == Encoding::Xml {
        let content = String::from_utf8_lossy(&print_all(schema, tree))
            .replace('\r', "&#13;")
            .replace('\n', "\ndata: ");
        let namespace = notification::NAMESPACE;
        return format!("data: <notification xmlns=\"{namespace}\"><eventTime>{time}</eventTime>{content}</notification>\n\n").into();
    }
    let mut out = Vec::new();
    JsonStream::new(Arc::clone(schema), None, tree.root.clone(), LateDefaults::default(), None)
        .fill(&mut out, usize::MAX);
    out.splice(
        ..1,
        format!("data: {{\"ietf-restconf:notification\":{{\"eventTime\":\"{time}\",").into_bytes(),
    );
    out.extend(b"}\n\n");
    out
}

/// Returns the event for the notification at `path`, which has no content.
pub(crate) fn empty_event(
    schema: &Arc<Schema>,
    encoding: Encoding,
    time: EventTime,
    path: &str,
) -> Vec<u8> {
    let (mut tree, Some((_, node))) =
        (Tree::default(), notification::notification_at(schema, path))
    else {
        return Vec::new();
    };
    tree.root.set(node, Child::Container(Container::default()));
    event(schema, encoding, time, &tree)
}
