//! Prints the data in the body of a reply.

use crate::limits::REPLY_CHUNK_BYTES;
use crate::restconf::NAMESPACE;
use crate::restconf::error::HttpError;
use crate::restconf::media::Encoding;
use quorate_model::request::export_mark::{PARTIAL_JSON_START, PARTIAL_NAMESPACE, PARTIAL_PREFIX};
use quorate_model::request::instances::begins_module;
use quorate_model::xml::Writer;
use quorate_model::yang::json::stream::JsonStream;
use quorate_model::yang::origin::DataOrigin;
use quorate_model::yang::print::{LateDefaults, PrintProgress, Printer};
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Child, Container, Tree};
use std::sync::Arc;

/// Data for a reply.
#[derive(Default)]
pub struct ReplyData {
    pub content: Container,
    pub late: LateDefaults,
    /// The origin that the outermost nodes inherit, if origins are shown.
    pub origin: Option<DataOrigin>,
}

/// A body that is printed in chunks, so that its length does not matter.
pub struct BodyChunks {
    /// The beginning of the next chunk.
    buffer: Vec<u8>,
    /// `None` if there is no more than `buffer`.
    printer: Option<AnyPrinter>,
    /// The text that follows the output of the printer.
    end: &'static str,
}

enum AnyPrinter {
    Json(JsonStream),
    Xml(Printer),
}

impl From<Vec<u8>> for BodyChunks {
    fn from(buffer: Vec<u8>) -> Self {
        Self { buffer, printer: None, end: "" }
    }
}

impl BodyChunks {
    /// Returns the body for a datastore, or for the output of an operation.
    pub fn wrapped(
        schema: &Arc<Schema>,
        encoding: Encoding,
        operation: Option<NodeId>,
        data: ReplyData,
    ) -> Self {
        let module = operation.map(|operation| schema.module_of(operation));
        let name = if operation.is_some() { "output" } else { "data" };
        let printer = AnyPrinter::new(schema, encoding, operation, data);

        match encoding {
            Encoding::Json => {
                let module_name = module.map_or("ietf-restconf", |module| &module.name);
                let start = format!("{{\"{module_name}:{name}\":");
                Self::begin(start.into(), printer, "}\n")
            }
            Encoding::Xml => {
                let namespace = module.map_or(NAMESPACE, |module| &module.namespace);
                let mut start = Vec::new();
                Writer::new(&mut start).start(name).default_namespace(namespace).content();

                let end = if operation.is_some() { "</output>\n" } else { "</data>\n" };
                Self::begin(start, printer, end)
            }
        }
    }

    /// Returns the body for a datastore of which access rules may hide a part.
    pub fn partial(schema: &Arc<Schema>, encoding: Encoding, data: ReplyData) -> Self {
        let printer = AnyPrinter::new(schema, encoding, None, data);

        match encoding {
            Encoding::Json => Self::begin(PARTIAL_JSON_START.into(), printer, "}\n"),
            Encoding::Xml => {
                let mut start = Vec::new();
                let mut writer = Writer::new(&mut start);
                writer.start("data").default_namespace(NAMESPACE);
                writer.declare(PARTIAL_PREFIX, PARTIAL_NAMESPACE).content();

                Self::begin(start, printer, "</data>\n")
            }
        }
    }

    /// Returns the body for the instances of one node.
    ///
    /// # Errors
    /// XML can have only one (RFC 8040, 4.3).
    pub fn for_node(
        schema: &Arc<Schema>,
        encoding: Encoding,
        node: NodeId,
        instances: Child,
        mut data: ReplyData,
    ) -> Result<Self, HttpError> {
        let count = match &instances {
            Child::List(entries) => entries.len(),
            Child::LeafList(values) => values.len(),
            Child::Leaf(_) | Child::Container(_) | Child::Any(_) => 1,
        };
        if encoding == Encoding::Xml && count != 1 {
            return Err(HttpError::invalid(
                "a reply in XML has exactly one entry: name it, read the parent, or accept JSON",
            ));
        }

        data.content = Container::default();
        data.content.set(node, instances);
        // Only configuration has an origin (RFC 8342, 5.3.4).
        let origin = if schema.node(node).config { data.origin } else { None };

        let printer = AnyPrinter::new(schema, encoding, None, data);
        let mut body = Self::begin(Vec::new(), printer, "\n");
        if encoding == Encoding::Xml {
            body.add_inherited(schema, node, origin);
        }
        Ok(body)
    }

    /// Adds to the first tag the attributes that the printer leaves to the parent.
    fn add_inherited(&mut self, schema: &Schema, node: NodeId, origin: Option<DataOrigin>) {
        let name = &schema.node(node).name;
        let mut start = Vec::new();
        let mut writer = Writer::new(&mut start);
        writer.start(name);
        if !begins_module(schema, node) {
            writer.default_namespace(&schema.module_of(node).namespace);
        }

        let first_tag = self.buffer.split(|byte| *byte == b'>').next().unwrap_or_default();
        if let Some(origin) = origin
            && memchr::memmem::find(first_tag, b":origin=").is_none()
        {
            writer.declare("ietf-origin", "urn:ietf:params:xml:ns:yang:ietf-origin");
            writer.attribute("ietf-origin:origin", &format!("ietf-origin:{}", origin.name()));
        }

        // Only `<name` is replaced, so the attributes from the printer stay.
        self.buffer.splice(..=name.len(), start);
    }

    fn begin(buffer: Vec<u8>, printer: AnyPrinter, end: &'static str) -> Self {
        let mut body = Self { buffer, printer: Some(printer), end };
        body.fill();
        body
    }

    fn fill(&mut self) {
        let progress = match &mut self.printer {
            Some(AnyPrinter::Json(printer)) => printer.fill(&mut self.buffer, REPLY_CHUNK_BYTES),
            Some(AnyPrinter::Xml(printer)) => printer.fill(&mut self.buffer, REPLY_CHUNK_BYTES),
            None => return,
        };
        if progress == PrintProgress::Done {
            self.printer = None;
            self.buffer.extend(self.end.bytes());
        }
    }

    /// Returns whether at most one chunk is left.
    pub fn is_short(&self) -> bool {
        self.printer.is_none()
    }
}

impl Iterator for BodyChunks {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        if self.buffer.is_empty() {
            self.fill();
        }

        let chunk = std::mem::take(&mut self.buffer);
        if chunk.is_empty() { None } else { Some(chunk) }
    }
}

impl AnyPrinter {
    fn new(
        schema: &Arc<Schema>,
        encoding: Encoding,
        owner: Option<NodeId>,
        data: ReplyData,
    ) -> Self {
        let schema = Arc::clone(schema);
        let ReplyData { content, late, origin } = data;

        match encoding {
            Encoding::Json => Self::Json(JsonStream::new(schema, owner, content, late, origin)),
            Encoding::Xml => {
                let tree = Tree { root: content, ..Tree::default() };
                let printer = Printer::new(schema, &tree).adding(late);
                Self::Xml(if origin.is_some() { printer.with_origins() } else { printer })
            }
        }
    }
}
