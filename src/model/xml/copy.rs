//! Copies a part of a document, so that the copy can be used on its own.

use super::reader::{Event, Reader, XmlError};
use super::writer::{Escaping, escape};
use super::{characters, is_white_space};
use crate::base::limits::{ATTRIBUTES_MAX, COPIED_DECLARATIONS_MAX, COPY_GROWTH_MAX};
use std::collections::BTreeMap;

/// The state of a copy that is being written.
///
/// Prefixes do not change. A declaration outside the copied part is repeated on the outermost
/// elements of the copy, if their names, attributes or texts use it.
struct ContentCopy<'a> {
    out: String,
    /// True if a start tag was written without its `>`.
    open: bool,
    /// Prefix and local name of each open element of the copy.
    names: Vec<(&'a str, &'a str)>,
    /// The number of declarations in scope outside the copied part.
    outside: usize,
    /// The declarations from outside that the outermost element uses: prefix and position in the
    /// scope.
    used: BTreeMap<&'a str, usize>,
    /// True if an element in the copy has no namespace because no default namespace is declared.
    /// The copy then needs `xmlns=""`.
    unnamed: bool,
    /// The position in `out` where the declarations of the outermost element are inserted.
    declarations_at: usize,
    /// The number of attributes and declarations that the outermost element itself has.
    attributes: usize,
    /// The largest number of declarations in scope at a place in the outermost element, without
    /// those from outside.
    scope: usize,
}

impl Reader<'_> {
    /// Reads to the end of the element whose `Event::Start` was returned last, and returns its
    /// content as XML that declares every prefix that it uses. Comments, processing instructions,
    /// and white space around the child elements are left out.
    ///
    /// # Errors
    /// Also fails if the copy would exceed a limit for documents, because of declarations that it
    /// repeats. So a copy can always be read again.
    pub fn copy_content(&mut self) -> Result<String, XmlError> {
        let mut copy = ContentCopy::new(self.scope().len());
        copy.read_to_end(self)?;
        Ok(copy.out)
    }
}

impl<'a> ContentCopy<'a> {
    fn new(outside: usize) -> Self {
        Self {
            out: String::new(),
            open: false,
            names: Vec::new(),
            outside,
            used: BTreeMap::new(),
            unnamed: false,
            declarations_at: 0,
            attributes: 0,
            scope: 0,
        }
    }

    /// Copies up to the end of the element that contains the copied part.
    fn read_to_end(&mut self, reader: &mut Reader<'a>) -> Result<(), XmlError> {
        let level = self.names.len();
        loop {
            match reader.next()? {
                Event::Start => self.start(reader),
                Event::Text if self.names.is_empty() && is_white_space(reader.text()) => {}
                Event::Text => self.text(reader),
                Event::End | Event::Eof if self.names.len() == level => return Ok(()),
                Event::End | Event::Eof => self.end(reader)?,
            }
        }
    }

    fn start(&mut self, reader: &Reader<'a>) {
        self.close_tag();
        let (prefix, name) = (reader.prefix(), reader.name());
        self.out.push('<');
        self.push_name(prefix, name);
        if self.names.is_empty() {
            self.declarations_at = self.out.len();
            self.used.clear();
            self.unnamed = false;
            self.attributes = reader.attributes().count() + reader.declarations().count();
            self.scope = 0;
        }
        self.scope = self.scope.max(reader.scope().len().saturating_sub(self.outside));
        self.names.push((prefix, name));
        for (prefix, namespace) in reader.declarations() {
            self.declare(prefix, namespace);
        }
        self.record_prefix(reader, prefix);
        for attribute in reader.attributes() {
            self.out.push(' ');
            self.push_name(attribute.prefix, attribute.name);
            self.push_value(attribute.value);
            if !attribute.prefix.is_empty() {
                self.record_prefix(reader, attribute.prefix);
            }
            self.record_prefixes_in(reader, attribute.value);
        }
        self.open = true;
    }

    fn text(&mut self, reader: &Reader<'a>) {
        self.close_tag();
        self.record_prefixes_in(reader, reader.text());
        escape(reader.text(), Escaping::Content, |part| self.out.push_str(part));
    }

    fn end(&mut self, reader: &mut Reader<'a>) -> Result<(), XmlError> {
        let Some((prefix, name)) = self.names.pop() else { return Ok(()) };
        if self.open {
            self.open = false;
            self.out.push_str("/>");
        } else {
            self.out.push_str("</");
            self.push_name(prefix, name);
            self.out.push('>');
        }
        if self.names.is_empty() {
            let repeated = self.used.len().saturating_add(usize::from(self.unnamed));
            for (count, max, what) in [
                (self.attributes, ATTRIBUTES_MAX, "attributes and namespaces of an element"),
                (self.scope, COPIED_DECLARATIONS_MAX, "namespaces in an anydata or anyxml node"),
            ] {
                if count.saturating_add(repeated) > max {
                    return Err(XmlError::Limit { position: reader.position(), what, max });
                }
            }
            let rest = self.out.split_off(self.declarations_at);
            if self.unnamed {
                self.declare("", "");
            }
            for at in std::mem::take(&mut self.used).into_values() {
                if let Some((prefix, namespace)) = reader.scope().declaration(at) {
                    self.declare(prefix, namespace);
                }
            }
            reader.repeated_bytes += self.out.len().saturating_sub(self.declarations_at);
            let max = reader.position().saturating_mul(COPY_GROWTH_MAX);
            if reader.repeated_bytes > max {
                let what = "bytes of repeated namespaces in anydata and anyxml nodes";
                return Err(XmlError::Limit { position: reader.position(), what, max });
            }
            self.out.push_str(&rest);
        }
        Ok(())
    }

    fn close_tag(&mut self) {
        if self.open {
            self.open = false;
            self.out.push('>');
        }
    }

    fn push_name(&mut self, prefix: &str, name: &str) {
        if !prefix.is_empty() {
            self.out.push_str(prefix);
            self.out.push(':');
        }
        self.out.push_str(name);
    }

    fn push_value(&mut self, value: &str) {
        self.out.push_str("=\"");
        escape(value, Escaping::Attribute, |part| self.out.push_str(part));
        self.out.push('"');
    }

    fn declare(&mut self, prefix: &str, namespace: &str) {
        self.out.push_str(if prefix.is_empty() { " xmlns" } else { " xmlns:" });
        self.out.push_str(prefix);
        self.push_value(namespace);
    }

    /// Records that a name with this prefix is used here.
    fn record_prefix(&mut self, reader: &Reader<'a>, prefix: &str) {
        match reader.scope().find(prefix) {
            Some(at) if at < self.outside => {
                if let Some((prefix, _)) = reader.scope().declaration(at) {
                    self.used.insert(prefix, at);
                }
            }
            None if prefix.is_empty() => self.unnamed = true,
            Some(_) | None => {}
        }
    }

    /// Records every word before a colon as a prefix, because the text may contain qualified names.
    fn record_prefixes_in(&mut self, reader: &Reader<'a>, text: &str) {
        let mut pieces = text.split(':');
        pieces.next_back();
        for piece in pieces {
            let word = piece.rsplit(|character| !characters::is_in_name(character)).next();
            if let Some(word) = word.filter(|word| !word.is_empty()) {
                self.record_prefix(reader, word);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If a copy exceeded the limits, the agent could not read data that it has accepted.
    #[test]
    fn a_copy_never_exceeds_the_limits_for_documents() {
        let some =
            |count: usize, text: fn(usize) -> String| (0..count).map(text).collect::<String>();
        let declared = |count| some(count, |n| format!(" xmlns:p{n}='{n}'"));
        let copy = |document: &str| {
            let mut reader = Reader::new(document.as_bytes()).unwrap();
            reader.next().unwrap();
            let content = reader.copy_content()?;
            let mut copied = Reader::new(content.as_bytes()).unwrap();
            while copied.next().expect("a copy can be read") != Event::Eof {}
            Ok::<_, XmlError>(())
        };
        for (count, fits) in [(32, true), (33, false)] {
            let attributes = some(count, |n| format!(" p{n}:a='1'"));
            let document = format!("<a xmlns='u'{}><p0:b{attributes}/></a>", declared(count));
            assert_eq!(copy(&document).is_ok(), fits, "{count} attributes");
        }
        for (levels, fits) in [(2, true), (3, false)] {
            let (inner, end) =
                (format!("<b{}>", declared(60)).repeat(levels), "</b>".repeat(levels));
            assert_eq!(copy(&format!("<a>{inner}{end}</a>")).is_ok(), fits, "{levels} levels");
        }
    }

    /// Otherwise a short message could take all memory, in one node or in many.
    #[test]
    fn repeated_declarations_are_limited_by_the_length_of_the_document() {
        let copy = |namespace_bytes: usize, nodes: usize, children: usize| {
            let node = format!("<x>{}</x>", "<b/>".repeat(children));
            let document =
                format!("<a xmlns='{}'>{}</a>", "u".repeat(namespace_bytes), node.repeat(nodes));
            let mut reader = Reader::new(document.as_bytes()).unwrap();
            reader.next().unwrap();
            (0..nodes).all(|_| reader.next().is_ok() && reader.copy_content().is_ok())
        };
        assert!(copy(100, 1, 1000) && copy(100, 1000, 1));
        assert!(!copy(10_000, 1, 1000) && !copy(10_000, 1000, 1));
    }

    #[test]
    fn copies_declare_the_outer_prefixes_that_they_use() {
        for (document, expected) in [
            ("<a><b/></a>", "<b xmlns=\"\"/>"),
            ("<a xmlns='u'><b/> <c/></a>", "<b xmlns=\"u\"/><c xmlns=\"u\"/>"),
            ("<a xmlns='u'><b xmlns='v'><c/></b></a>", "<b xmlns=\"v\"><c/></b>"),
            ("<a xmlns='u'><b xmlns=''><c/></b></a>", "<b xmlns=\"\"><c/></b>"),
            (
                "<x xmlns:p='1' xmlns:q='2' xmlns:r='3'><p:b q:y='z'/><b>v r:w</b></x>",
                "<p:b xmlns:p=\"1\" xmlns:q=\"2\" q:y=\"z\"/><b xmlns=\"\" xmlns:r=\"3\">v r:w</b>",
            ),
            ("<a xmlns:p='1'><p:b xmlns:p='2'/></a>", "<p:b xmlns:p=\"2\"/>"),
            (
                "<a xmlns:p='1' xmlns='u'><b><p:c/><p:d xmlns:p='3'/></b></a>",
                "<b xmlns=\"u\" xmlns:p=\"1\"><p:c/><p:d xmlns:p=\"3\"/></b>",
            ),
            (
                "<a xmlns='u'><p:b xmlns:p='1'><c xmlns=''/></p:b></a>",
                "<p:b xmlns:p=\"1\"><c xmlns=\"\"/></p:b>",
            ),
            ("<a>1 &lt; <![CDATA[2]]>]]&gt;</a>", "1 &lt; 2]]&gt;"),
            (
                "<a xmlns='u'><b x='&quot;&#10;]]>'> t<!-- c --><c></c>\n</b></a>",
                "<b xmlns=\"u\" x=\"&quot;&#10;]]&gt;\"> t<c/>\n</b>",
            ),
            ("<a/>", ""),
        ] {
            let mut reader = Reader::new(document.as_bytes()).unwrap();
            reader.next().unwrap();
            assert_eq!(reader.copy_content().as_deref(), Ok(expected), "{document}");
            assert_eq!(reader.next(), Ok(Event::Eof));
        }
    }
}
