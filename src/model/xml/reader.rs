//! A streaming reader. It checks that the document is well-formed and resolves namespaces while it
//! reads. It keeps only the state of the elements that are open.

mod texts;

use super::attributes;
use super::characters;
use super::scope::{Binding, Scope};
use crate::base::limits::{ATTRIBUTES_MAX, DECLARATIONS_MAX, DEPTH_MAX};
use memchr::memchr;
use quick_xml::events::Event as Raw;
use std::borrow::Cow;
use std::error::Error;
use std::io::BufRead;

/// Reads one document from a slice, event by event. After an error, every call returns the same
/// error.
///
/// `prefix`, `name`, `namespace` and `attributes` describe the last `Event::Start`, and `text` the
/// last `Event::Text`. `scope` belongs to the innermost open element. After `Event::End`, it still
/// belongs to the element that has ended, until the next call of `next`.
pub struct Reader<'a> {
    /// The document without its byte order mark and the white space at its beginning.
    source: &'a str,
    /// The number of bytes before `source`.
    skipped: usize,
    inner: quick_xml::Reader<&'a [u8]>,
    /// The number of bytes of `source` that have been read.
    at: usize,
    depth: usize,
    /// True if the root element has ended.
    after_root: bool,
    /// The next events, if a plain element was parsed completely.
    lookahead: Lookahead<'a>,
    /// True if `inner` is positioned directly after a tag.
    behind_tag: bool,
    /// True if the document has no carriage return. Its line ends then need no normalization.
    no_returns: bool,
    /// True if the last event was `Event::End`. The declarations of that element are then still in
    /// scope.
    leaving: bool,
    prefix: &'a str,
    name: &'a str,
    binding: Binding,
    attributes: Vec<RawAttribute<'a>>,
    scope: Scope<'a>,
    text: &'a str,
    /// The text, if it is not a slice of the document.
    joined: Option<String>,
    failure: Option<XmlError>,
    /// The bytes of the declarations that all copies from this document have repeated.
    pub(super) repeated_bytes: usize,
}

/// The rest of an element whose start was returned.
#[derive(Debug, Clone, Copy)]
enum Lookahead<'a> {
    Nothing,
    /// A text without references, and then the end.
    Text(&'a str),
    /// The end. The value is the length of the end tag in bytes.
    End(usize),
}

/// The kind of the next part of the document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    Start,
    /// A text that is not empty. Adjacent texts, references and CDATA sections are joined.
    Text,
    End,
    /// The end of a well-formed document.
    Eof,
}

/// The content of an element.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElementContent {
    /// Only a text, which may be empty. The element has ended.
    Text,
    /// A child element. The reader is positioned after its start.
    Element,
}

/// An attribute that is not a namespace declaration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attribute<'r> {
    /// Empty if the attribute has no prefix.
    pub prefix: &'r str,
    pub name: &'r str,
    /// `None` for an attribute without a prefix (Namespaces in XML, 6.2).
    pub namespace: Option<&'r str>,
    pub value: &'r str,
}

#[derive(Debug)]
struct RawAttribute<'a> {
    prefix: &'a str,
    name: &'a str,
    binding: Binding,
    value: Cow<'a, str>,
}

/// The reason why a document cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum XmlError {
    /// The document is not well-formed, or not allowed in NETCONF (RFC 6241, 3), because it is not
    /// in UTF-8 or has a document type declaration.
    #[error("not well-formed at byte {position}: {reason}")]
    Malformed { position: usize, reason: String },
    /// The document exceeds a limit of `base/limits.rs`.
    #[error("more than {max} {what} at byte {position}")]
    Limit { position: usize, what: &'static str, max: usize },
}

impl<'a> Reader<'a> {
    /// Creates a reader at the beginning of a document.
    ///
    /// # Errors
    /// The document is not in UTF-8, or contains a character that XML does not allow.
    pub fn new(bytes: &'a [u8]) -> Result<Self, XmlError> {
        let text = std::str::from_utf8(bytes).map_err(|error| XmlError::Malformed {
            position: error.valid_up_to(),
            reason: "not UTF-8".to_owned(),
        })?;
        if let Some(position) = characters::first_forbidden(text) {
            let reason = "a character that XML does not allow".to_owned();
            return Err(XmlError::Malformed { position, reason });
        }
        let source = text.strip_prefix('\u{FEFF}').unwrap_or(text);
        let source = source.trim_start_matches([' ', '\t', '\n', '\r']);
        let mut inner = quick_xml::Reader::from_str(source);
        inner.config_mut().check_comments = true;
        Ok(Self {
            source,
            skipped: text.len().saturating_sub(source.len()),
            inner,
            at: 0,
            depth: 0,
            after_root: false,
            lookahead: Lookahead::Nothing,
            behind_tag: false,
            no_returns: memchr(b'\r', source.as_bytes()).is_none(),
            leaving: false,
            repeated_bytes: 0,
            prefix: "",
            name: "",
            binding: Binding::None,
            attributes: Vec::new(),
            scope: Scope::default(),
            text: "",
            joined: None,
            failure: None,
        })
    }

    /// Returns the next event.
    #[expect(clippy::should_implement_trait, reason = "the end of the document is an event, too")]
    pub fn next(&mut self) -> Result<Event, XmlError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let event = self.advance();
        if let Err(failure) = &event {
            self.failure = Some(failure.clone());
        }
        event
    }

    /// Returns how many bytes of the document were read.
    pub fn position(&self) -> usize {
        self.skipped.saturating_add(self.at)
    }

    /// Returns how many elements are open.
    pub fn depth(&self) -> usize {
        self.depth
    }

    /// Returns the prefix of the element, or an empty text.
    pub fn prefix(&self) -> &'a str {
        self.prefix
    }

    /// Returns the local name of the element.
    pub fn name(&self) -> &'a str {
        self.name
    }

    /// Returns the namespace of the element.
    pub fn namespace(&self) -> Option<&str> {
        self.scope.name(self.binding)
    }

    /// Returns whether the element is in no namespace because of `xmlns=""`. This differs from an
    /// element that has no namespace because no default namespace is declared.
    pub fn is_outside_namespaces(&self) -> bool {
        self.prefix.is_empty() && self.scope.is_default_undeclared()
    }

    /// Returns whether the element has attributes, apart from namespace declarations.
    pub fn has_attributes(&self) -> bool {
        !self.attributes.is_empty()
    }

    /// Returns the attributes of the element in document order, without namespace declarations.
    pub fn attributes(&self) -> impl Iterator<Item = Attribute<'_>> {
        self.attributes.iter().map(|attribute| Attribute {
            prefix: attribute.prefix,
            name: attribute.name,
            namespace: self.scope.name(attribute.binding),
            value: &attribute.value,
        })
    }

    /// Returns prefix and namespace of each declaration on the element itself. The prefix of the
    /// default namespace is empty.
    pub fn declarations(&self) -> impl Iterator<Item = (&'a str, &str)> {
        let own = self.scope.own(self.depth);
        (own..self.scope.len()).filter_map(|at| self.scope.declaration(at))
    }

    /// Returns the namespace declarations in scope.
    pub fn scope(&self) -> &Scope<'a> {
        &self.scope
    }

    /// Returns the text of the last `Event::Text`.
    pub fn text(&self) -> &str {
        self.joined.as_deref().unwrap_or(self.text)
    }

    /// Skips the rest of the element whose `Event::Start` was returned last, including its end.
    pub fn skip(&mut self) -> Result<(), XmlError> {
        let outside = self.depth.saturating_sub(1);
        while self.depth > outside {
            self.next()?;
        }
        Ok(())
    }

    /// Reads the content of the element whose `Event::Start` was returned last. If there is only
    /// text, reads to the end of the element, and `text` then returns the text. Otherwise, reads up
    /// to the start of the first child element.
    pub fn content(&mut self) -> Result<ElementContent, XmlError> {
        loop {
            match self.next()? {
                Event::Start => return Ok(ElementContent::Element),
                Event::Text => {}
                Event::End | Event::Eof => return Ok(ElementContent::Text),
            }
        }
    }

    fn advance(&mut self) -> Result<Event, XmlError> {
        if self.leaving {
            self.leaving = false;
            self.scope.leave(self.depth.saturating_add(1));
        }
        match std::mem::replace(&mut self.lookahead, Lookahead::Nothing) {
            Lookahead::Nothing => {}
            Lookahead::Text(text) => {
                self.text = text;
                self.at = self.at.saturating_add(text.len());
                self.lookahead = Lookahead::End(self.name.len().saturating_add("</>".len()));
                return Ok(Event::Text);
            }
            Lookahead::End(tag_len) => {
                self.at = self.at.saturating_add(tag_len);
                return Ok(self.end());
            }
        }
        if self.behind_tag
            && self.no_returns
            && (1..DEPTH_MAX).contains(&self.depth)
            && let Some((name, text)) =
                self.source.get(self.at..).and_then(attributes::plain_element)
        {
            return Ok(self.plain_start(name, text));
        }
        let mut pending = false;
        loop {
            let from = self.at;
            let raw = self.inner.read_event().map_err(|error| self.unreadable(&error))?;
            self.at = usize::try_from(self.inner.buffer_position()).unwrap_or(usize::MAX);
            self.behind_tag = matches!(raw, Raw::Start(_) | Raw::Empty(_) | Raw::End(_));
            match raw {
                Raw::Start(_) => return self.start(from, 1),
                Raw::Empty(_) => {
                    self.lookahead = Lookahead::End(0);
                    return self.start(from, 2);
                }
                Raw::End(_) => return Ok(self.end()),
                Raw::Text(_) => pending |= self.add_text(from, pending)?,
                Raw::CData(_) => pending |= self.add_section(from, pending)?,
                Raw::GeneralRef(_) => {
                    self.add_reference(from, pending)?;
                    pending = true;
                }
                Raw::Comment(_) => {}
                Raw::PI(_) => self.instruction(from)?,
                Raw::Decl(_) => self.declaration(from)?,
                Raw::DocType(_) => {
                    return Err(
                        self.malformed_at(from, "a document type declaration is not allowed")
                    );
                }
                Raw::Eof => return self.eof(),
            }
            if pending && self.text_ends() {
                return Ok(Event::Text);
            }
        }
    }

    /// The error of quick-xml names only the kind of an error. Its source has the details.
    fn unreadable(&self, error: &quick_xml::Error) -> XmlError {
        self.malformed(error.source().unwrap_or(error).to_string())
    }

    fn malformed(&self, reason: impl Into<String>) -> XmlError {
        self.malformed_at(self.at, reason)
    }

    fn malformed_at(&self, at: usize, reason: impl Into<String>) -> XmlError {
        XmlError::Malformed { position: self.skipped.saturating_add(at), reason: reason.into() }
    }

    fn limit(&self, what: &'static str, max: usize) -> XmlError {
        XmlError::Limit { position: self.position(), what, max }
    }

    /// Returns the markup that was read last, without `before` bytes at its beginning and `after`
    /// bytes at its end.
    fn markup(&self, from: usize, before: usize, after: usize) -> &'a str {
        let (begin, end) = (from.saturating_add(before), self.at.saturating_sub(after));
        self.source.get(begin..end).unwrap_or_default()
    }

    fn start(&mut self, from: usize, tail: usize) -> Result<Event, XmlError> {
        if self.after_root {
            return Err(self.malformed_at(from, "a second root element"));
        }
        self.depth = self.depth.saturating_add(1);
        if self.depth > DEPTH_MAX {
            return Err(self.limit("nested elements", DEPTH_MAX));
        }
        self.text = "";
        self.joined = None;
        let (prefix, name, rest) = attributes::split_tag(self.markup(from, 1, tail))
            .ok_or_else(|| self.malformed_at(from, "invalid element name"))?;
        self.attributes.clear();
        if !rest.is_empty() {
            self.read_attributes(rest).map_err(|reason| self.malformed_at(from, reason))?;
            if self.attributes.len() > ATTRIBUTES_MAX {
                return Err(self.limit("attributes of an element", ATTRIBUTES_MAX));
            }
            if self.scope.len() > DECLARATIONS_MAX {
                return Err(self.limit("namespace declarations in scope", DECLARATIONS_MAX));
            }
            self.bind_attributes().map_err(|reason| self.malformed_at(from, reason))?;
        }
        (self.prefix, self.name) = (prefix, name);
        self.binding = self
            .scope
            .resolve(prefix)
            .ok_or_else(|| self.malformed_at(from, "the prefix of an element is not declared"))?;
        Ok(Event::Start)
    }

    /// Starts a plain element like `start`, and moves `inner` past the whole element.
    fn plain_start(&mut self, name: &'a str, text: &'a str) -> Event {
        let (start_len, end_len) = (name.len().saturating_add(2), name.len().saturating_add(3));
        let whole_len = start_len.saturating_add(text.len()).saturating_add(end_len);
        self.inner.stream().consume(whole_len);
        self.at = self.at.saturating_add(start_len);
        self.depth = self.depth.saturating_add(1);
        self.lookahead =
            if text.is_empty() { Lookahead::End(end_len) } else { Lookahead::Text(text) };
        self.text = "";
        self.joined = None;
        self.attributes.clear();
        (self.prefix, self.name) = ("", name);
        self.binding = self.scope.resolve("").unwrap_or(Binding::None);
        Event::Start
    }

    /// Splits a start tag into attributes and declarations. Stops at one attribute more than is
    /// allowed.
    fn read_attributes(&mut self, tag: &'a str) -> Result<(), &'static str> {
        let mut rest = tag;
        for _ in 0..=ATTRIBUTES_MAX {
            let Some((name, written)) = attributes::next_attribute(&mut rest)? else {
                return Ok(());
            };
            let value = attributes::value(written)?;
            let (prefix, name) = attributes::split_qname(name).ok_or("invalid attribute name")?;
            match (prefix, name) {
                ("", "xmlns") => self.scope.declare(self.depth, "", value)?,
                ("xmlns", _) => self.scope.declare(self.depth, name, value)?,
                (_, _) => {
                    let binding = Binding::None;
                    self.attributes.push(RawAttribute { prefix, name, binding, value });
                }
            }
        }
        self.attributes.resize_with(ATTRIBUTES_MAX.saturating_add(1), || RawAttribute {
            prefix: "",
            name: "",
            binding: Binding::None,
            value: Cow::Borrowed(""),
        });
        Ok(())
    }

    fn bind_attributes(&mut self) -> Result<(), &'static str> {
        for attribute in &mut self.attributes {
            if !attribute.prefix.is_empty() {
                attribute.binding = self
                    .scope
                    .resolve(attribute.prefix)
                    .ok_or("the prefix of an attribute is not declared")?;
            }
        }
        let mut rest = self.attributes.as_slice();
        while let Some((first, others)) = rest.split_first() {
            let repeated = |other: &RawAttribute<'_>| {
                other.name == first.name && self.scope.is_same(other.binding, first.binding)
            };
            if others.iter().any(repeated) {
                return Err("an attribute is repeated");
            }
            rest = others;
        }
        Ok(())
    }

    fn end(&mut self) -> Event {
        self.leaving = true;
        self.depth = self.depth.saturating_sub(1);
        self.after_root = self.depth == 0;
        Event::End
    }

    fn eof(&mut self) -> Result<Event, XmlError> {
        match (self.depth, self.after_root) {
            (0, true) => Ok(Event::Eof),
            (0, false) => Err(self.malformed("there is no root element")),
            (_, _) => Err(self.malformed("the document ends inside its root element")),
        }
    }

    fn instruction(&self, from: usize) -> Result<(), XmlError> {
        let (target, _) = attributes::split_name(self.markup(from, 2, 2));
        if !characters::is_ncname(target) || target.eq_ignore_ascii_case("xml") {
            return Err(self.malformed_at(from, "invalid target of a processing instruction"));
        }
        Ok(())
    }

    /// Checks the XML declaration (XML 1.0, 2.8), which is allowed only at the beginning.
    fn declaration(&self, from: usize) -> Result<(), XmlError> {
        if from != 0 {
            return Err(self.malformed_at(from, "the XML declaration is not at the beginning"));
        }
        attributes::check_declaration(self.markup(from, 2, 2))
            .map_err(|reason| self.malformed_at(from, reason))
    }
}

#[cfg(test)]
mod tests;
