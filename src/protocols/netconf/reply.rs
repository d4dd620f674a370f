//! The `<rpc-reply>` message (RFC 6241, 4.2 to 4.4).

use super::framing::Encoder;
use super::rpc::RpcAttributes;
use super::{error, nmda};
use crate::limits::REPLY_CHUNK_BYTES;
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::request::error::RequestError;
use quorate_model::state::operational::monitoring;
use quorate_model::state::read::ReadOutput;
use quorate_model::xml::Writer;
use quorate_model::yang::print::{AFTER_ANY, PrintProgress, Printer, write_etag};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::xpath::Origins;
use std::borrow::Cow;
use std::sync::Arc;

const ELEMENT: &str = "rpc-reply";
/// The first size of the buffer for a reply. It is enough for `<ok/>`.
const SHORT_REPLY_BYTES: usize = 256;

/// Returns a reply with `<ok/>`, without framing.
pub(super) fn ok(attributes: &RpcAttributes) -> Vec<u8> {
    let mut out = Vec::with_capacity(SHORT_REPLY_BYTES);
    let mut writer = Writer::new(&mut out);
    start(&mut writer, attributes);
    let ok = prefixed(attributes, "ok");
    writer.start(&ok);
    attributes.etag.iter().for_each(|etag| write_etag(&mut writer, etag));
    writer.end(&ok).end(&prefixed(attributes, ELEMENT));
    out
}

/// Returns a reply with the output of an operation, without framing. `elements` contains names and
/// texts.
pub(super) fn output(
    attributes: &RpcAttributes,
    namespace: &str,
    elements: &[(&'static str, String)],
) -> Vec<u8> {
    let mut out = Vec::with_capacity(SHORT_REPLY_BYTES);
    let mut writer = Writer::new(&mut out);
    start(&mut writer, attributes);
    for (name, text) in elements {
        writer.start(name).default_namespace(namespace).text(text).end(name);
    }
    writer.end(&prefixed(attributes, ELEMENT));
    out
}

/// Returns a reply with these elements, without framing.
pub(super) fn with_content(attributes: &RpcAttributes, xml: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(SHORT_REPLY_BYTES + xml.len());
    let mut writer = Writer::new(&mut out);
    start(&mut writer, attributes);
    writer.content().extend_from_slice(xml);
    writer.end(&prefixed(attributes, ELEMENT));
    out
}

/// Returns a reply with `errors` in this order, without framing.
pub(super) fn errors(
    attributes: &RpcAttributes,
    errors: &[RequestError],
    schema: &Schema,
) -> Vec<u8> {
    let mut out = Vec::with_capacity(SHORT_REPLY_BYTES);
    let mut writer = Writer::new(&mut out);
    start(&mut writer, attributes);
    for one in errors {
        error::write_error(&mut writer, one, schema);
    }
    writer.end(&prefixed(attributes, ELEMENT));
    out
}

/// Writes the start tag. The namespace of the protocol is the default namespace, because some
/// clients do not understand prefixes.
fn start(writer: &mut Writer<'_>, attributes: &RpcAttributes) {
    writer.start(&prefixed(attributes, ELEMENT)).default_namespace(BASE_NAMESPACE);
    for (prefix, namespace) in &attributes.declarations {
        writer.declare(prefix, namespace);
    }
    for (name, value) in &attributes.attributes {
        writer.attribute(name, value);
    }
}

fn prefixed(attributes: &RpcAttributes, name: &'static str) -> Cow<'static, str> {
    match &*attributes.prefix {
        "" => name.into(),
        prefix => format!("{prefix}:{name}").into(),
    }
}

/// A reply with `<data>`. It is written as fast as the transport accepts it. It refers to the data
/// and does not copy them.
pub struct DataReply {
    encoder: Encoder,
    /// The start tags, which are sent first. They have no framing yet.
    pending: Vec<u8>,
    rest: Rest,
    /// The name of the outermost element.
    element: Cow<'static, str>,
    /// The text between the end tags of `data` and of that element.
    after_data: &'static str,
}

/// The part of the reply that follows `pending`.
enum Rest {
    Tree(Printer),
    /// The text of a module or submodule, and the position of its next byte.
    Schema(Arc<str>, usize),
    /// The end tags and the end of the message.
    End,
    /// Nothing is left, and `pending` already has its framing.
    Nothing,
}

/// The progress of writing a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fill {
    More,
    Done,
}

impl DataReply {
    pub(super) fn new(
        encoder: Encoder,
        attributes: &RpcAttributes,
        output: ReadOutput,
        schema: &Arc<Schema>,
    ) -> Self {
        let mut pending = Vec::with_capacity(SHORT_REPLY_BYTES);
        let mut writer = Writer::new(&mut pending);
        start(&mut writer, attributes);
        writer.start("data");
        attributes.etag.iter().for_each(|etag| write_etag(&mut writer, etag));
        // Managers have code of their own for the `data` of RFC 6241, and read the others as any output.
        let after_data = if matches!(output, ReadOutput::Tree(..)) { "" } else { AFTER_ANY };
        let rest = match output {
            ReadOutput::Tree(tree, late) => {
                Rest::Tree(Printer::new(Arc::clone(schema), &tree).adding(late))
            }
            ReadOutput::Data(tree, late, origins, _) => {
                writer.default_namespace(nmda::NAMESPACE);
                let printer = Printer::new(Arc::clone(schema), &tree).adding(late);
                Rest::Tree(if origins == Origins::Shown { printer.with_origins() } else { printer })
            }
            ReadOutput::Schema(text) => {
                writer.default_namespace(monitoring::NAMESPACE);
                Rest::Schema(text, 0)
            }
        };
        writer.content();
        Self { encoder, pending, rest, element: prefixed(attributes, ELEMENT), after_data }
    }

    /// Returns a reply that is complete and already has its framing.
    pub(super) fn complete(message: Vec<u8>) -> Self {
        let encoder = Encoder::new(super::framing::Framing::EndOfMessage);
        Self {
            encoder,
            pending: message,
            rest: Rest::Nothing,
            element: ELEMENT.into(),
            after_data: "",
        }
    }

    /// Appends the next chunk of about `REPLY_CHUNK_BYTES`, with its framing.
    pub fn fill(&mut self, out: &mut Vec<u8>) -> Fill {
        let Self { encoder, pending, rest, element, after_data } = self;
        if let Rest::Nothing = rest {
            out.append(pending);
            return Fill::Done;
        }
        encoder.write(out, |out| {
            let until = out.len().saturating_add(REPLY_CHUNK_BYTES);
            out.append(pending);
            rest.write(out, until);
            if let Rest::End = rest {
                let end = ["</data>", after_data, "</", element, ">"];
                out.extend(end.into_iter().flat_map(str::bytes));
            }
        });
        if !matches!(rest, Rest::End) {
            return Fill::More;
        }
        encoder.end(out);
        *rest = Rest::Nothing;
        Fill::Done
    }
}

impl Rest {
    /// Appends until `out` contains about `until` bytes. When everything is written, `self` is
    /// `End`.
    fn write(&mut self, out: &mut Vec<u8>, until: usize) {
        match self {
            Self::Tree(printer) => {
                if printer.fill(out, until) == PrintProgress::Done {
                    *self = Self::End;
                }
            }
            Self::Schema(text, at) => {
                let pending = slice_from(text, *at);
                quorate_model::xml::writer::push_text(out, pending);
                *at = at.saturating_add(pending.len());
                if *at >= text.len() {
                    *self = Self::End;
                }
            }
            Self::End | Self::Nothing => {}
        }
    }
}

/// Returns about `REPLY_CHUNK_BYTES` of `text` from the byte `at`. The result ends with a complete
/// character.
fn slice_from(text: &str, at: usize) -> &str {
    let mut end = at.saturating_add(REPLY_CHUNK_BYTES).min(text.len());
    while !text.is_char_boundary(end) {
        end = end.saturating_add(1);
    }
    text.get(at..end).unwrap_or_default()
}

#[cfg(test)]
mod read_tests;
