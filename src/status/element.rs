//! The elements of a NETCONF reply, by their names.

use quorate_model::xml::{Event, Reader, XmlError};
use std::str::FromStr;

/// An XML element of a reply.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct XmlElement {
    name: String,
    text: String,
    children: Vec<XmlElement>,
    /// The applications that a reply names as not having applied the change, with their members.
    unapplied: Option<String>,
    /// The validators that a reply names as not having checked it.
    unchecked_by: Option<String>,
    /// True for a reply with the attribute `provisional`.
    pub(crate) is_provisional: bool,
}

impl XmlElement {
    /// Returns the sentences about the applications that a reply names.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let facts =
            [("could not check", &self.unchecked_by), ("have not applied", &self.unapplied)];
        facts.into_iter().filter_map(|(fact, names)| {
            Some(format!(
                "These applications {fact} it: {}. See: quorate applications",
                names.as_ref()?
            ))
        })
    }

    pub(crate) fn parse(document: &[u8]) -> Result<Self, XmlError> {
        let mut reader = Reader::new(document)?;
        // Elements whose end has not been read yet, from the outside to the inside. The first
        // contains the document.
        let (mut open, mut top) = (Vec::new(), Self::default());
        loop {
            match reader.next()? {
                Event::Start => {
                    let name = reader.name().to_owned();
                    let value = |name| {
                        reader.attributes().find(|it| it.name == name).map(|it| it.value.to_owned())
                    };
                    let unapplied = value("application").map(|names| match value("member") {
                        Some(members) => format!("{names} on {members}"),
                        None => names,
                    });
                    let is_provisional = reader.attributes().any(|it| it.name == "provisional");
                    let unchecked_by = value("unchecked-by");
                    let element =
                        Self { name, unapplied, unchecked_by, is_provisional, ..Self::default() };
                    open.push(std::mem::replace(&mut top, element));
                }
                Event::Text => top.text.push_str(reader.text()),
                Event::End => {
                    let outer = open.pop().unwrap_or_default();
                    let ended = std::mem::replace(&mut top, outer);
                    top.children.push(ended);
                }
                Event::Eof => return Ok(top.children.pop().unwrap_or_default()),
            }
        }
    }

    /// Returns the first child with this name.
    pub(crate) fn child(&self, name: &str) -> Option<&Self> {
        self.all(name).next()
    }

    /// Returns all children with this name.
    pub(crate) fn all(&self, name: &str) -> impl Iterator<Item = &Self> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// Returns the text of the child with this name.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.child(name).map(Self::text)
    }

    /// Returns the texts of all children with this name.
    pub(crate) fn texts(&self, name: &str) -> Vec<String> {
        self.all(name).map(|child| child.text().to_owned()).collect()
    }

    /// Returns the text of the element.
    pub(crate) fn text(&self) -> &str {
        self.text.trim()
    }

    /// Returns the parsed value of the child with this name. Returns `None` if the child is missing
    /// or its value is not valid.
    pub(crate) fn get<T: FromStr>(&self, name: &str) -> Option<T> {
        self.value(name)?.parse().ok()
    }
}
