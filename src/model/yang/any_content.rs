//! The content of anydata and anyxml as a tree of elements. Data trees store it as text.

use super::schema::{NodeId, Schema};
use super::tree::Text;
use crate::xml::{Event, Reader, XmlError};
use std::ops::Range;

/// An anydata or anyxml node, or an element in it. The XML reader limits the depth.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AnyElement {
    /// Empty if the element has no namespace.
    pub(crate) namespace: Text,
    pub name: Text,
    /// The namespace, name and value of each attribute.
    pub(crate) attributes: Vec<[Text; 3]>,
    /// All text directly in the element.
    pub text: String,
    pub children: Vec<AnyElement>,
    /// The schema node, if the content is top-level data of a module of the agent.
    pub(crate) node: Option<NodeId>,
    /// The canonical value, if `node` accepts the text.
    pub(crate) value: Option<Text>,
    /// The places of the start tag and the end tag in the document.
    pub(crate) tags: [Range<usize>; 2],
}

impl AnyElement {
    /// Returns its text without the white space around it, as anyxml stores it.
    pub(crate) fn stored_text(&self) -> Vec<u8> {
        let mut xml = Vec::new();
        crate::xml::writer::push_text(&mut xml, crate::xml::trim(&self.text));
        xml
    }

    /// Parses stored content. Also returns the document to which `tags` refer.
    pub(crate) fn from_stored(schema: &Schema, xml: &str) -> Option<(Self, String)> {
        let document = format!("<any>{xml}</any>");
        let mut reader = Reader::new(document.as_bytes()).ok()?;
        reader.next().ok()?;
        Some((Self::read(schema, &mut reader).ok()?, document))
    }

    /// Reads the rest of the node whose start tag the reader has just returned.
    ///
    /// # Errors
    /// The document is not well-formed.
    pub fn read(schema: &Schema, reader: &mut Reader<'_>) -> Result<Self, XmlError> {
        let mut open = Vec::new();
        let mut current = Self::default();
        loop {
            let from = reader.position();
            match reader.next()? {
                Event::Start => {
                    let node =
                        schema.child(current.node, reader.namespace(), reader.name()).found();
                    let attributes = reader.attributes();
                    let attributes = attributes.map(|it| {
                        [it.namespace.unwrap_or_default(), it.name, it.value].map(Text::new)
                    });
                    let inner = Self {
                        namespace: reader.namespace().unwrap_or_default().into(),
                        name: reader.name().into(),
                        attributes: attributes.collect(),
                        node: node.filter(|_| open.is_empty() || current.node.is_some()),
                        tags: [from..reader.position(), 0..0],
                        ..Self::default()
                    };
                    open.push(std::mem::replace(&mut current, inner));
                }
                Event::Text => {
                    let node = current.node.filter(|_| current.text.is_empty());
                    current.value = node
                        .and_then(|it| schema.canonical(it, reader.text(), reader.scope()).ok());
                    current.text.push_str(reader.text());
                }
                Event::End | Event::Eof => {
                    current.tags[1] = from..reader.position();
                    let Some(outer) = open.pop() else { return Ok(current) };
                    let complete = std::mem::replace(&mut current, outer);
                    current.children.push(complete);
                }
            }
        }
    }

    /// Returns whether the element directly contains other text than white space.
    pub fn has_text(&self) -> bool {
        !crate::xml::is_white_space(&self.text)
    }

    /// Returns the number of elements below this one.
    pub(crate) fn count(&self) -> usize {
        self.children.iter().map(|child| 1 + child.count()).sum()
    }
}
