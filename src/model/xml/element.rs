//! Reads a small document as a tree.

use super::{Event, Reader};
use crate::base::text::line_at;

/// An element with all its content.
#[derive(Debug, Default)]
pub(crate) struct XmlElement {
    pub(crate) prefix: String,
    pub(crate) name: String,
    pub(crate) namespace: String,
    /// The value of the first attribute without a prefix.
    pub(crate) attribute: Option<String>,
    pub(crate) text: String,
    pub(crate) children: Vec<XmlElement>,
    /// The line in which the start tag ends.
    pub(crate) line: usize,
}

impl XmlElement {
    /// Returns the root element, or the line and the reason of an error. The reader limits the depth.
    pub(crate) fn read(text: &str) -> Result<Self, (usize, String)> {
        let mut reader = Reader::new(text.as_bytes()).map_err(|error| (1, error.to_string()))?;
        let (mut open, mut current, mut line, mut counted) = (Vec::new(), Self::default(), 1, 0);
        loop {
            match reader
                .next()
                .map_err(|error| (line_at(text, reader.position()), error.to_string()))?
            {
                Event::Start => {
                    line += text
                        .get(counted..reader.position())
                        .unwrap_or_default()
                        .matches('\n')
                        .count();
                    counted = reader.position();
                    let [prefix, name, namespace] =
                        [reader.prefix(), reader.name(), reader.namespace().unwrap_or_default()]
                            .map(str::to_owned);
                    let attribute = reader
                        .attributes()
                        .find(|it| it.prefix.is_empty())
                        .map(|it| it.value.to_owned());
                    open.push(std::mem::replace(
                        &mut current,
                        Self { prefix, name, namespace, attribute, line, ..Self::default() },
                    ));
                }
                Event::Text => current.text.push_str(reader.text()),
                Event::End => {
                    let complete = std::mem::replace(&mut current, open.pop().unwrap_or_default());
                    current.children.push(complete);
                }
                Event::Eof => return Ok(current.children.pop().unwrap_or_default()),
            }
        }
    }

    /// Returns the children with this name.
    pub(crate) fn all(&self, name: &'static str) -> impl Iterator<Item = &Self> {
        self.children.iter().filter(move |it| it.name == name)
    }
}
