//! Writes well-formed XML. The texts can contain any characters.

use super::characters::{self, Word};

/// The place of a text. It determines which characters must be escaped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Escaping {
    Content,
    Attribute,
}

/// Appends elements to a buffer. Texts and values are escaped. Names are written as they are,
/// because they come from schemas and constants.
#[derive(Debug)]
pub struct Writer<'o> {
    out: &'o mut Vec<u8>,
    /// True if a start tag was written without its `>`.
    open: bool,
}

impl<'o> Writer<'o> {
    /// Creates a writer that appends to `out`.
    pub fn new(out: &'o mut Vec<u8>) -> Self {
        Self { out, open: false }
    }

    /// Writes `<name`. Declarations and attributes may follow.
    pub fn start(&mut self, name: &str) -> &mut Self {
        self.close_tag();
        self.out.push(b'<');
        self.out.extend_from_slice(name.as_bytes());
        self.open = true;
        self
    }

    /// Writes `xmlns="namespace"` into the open start tag.
    pub fn default_namespace(&mut self, namespace: &str) -> &mut Self {
        self.attribute("xmlns", namespace)
    }

    /// Writes `xmlns:prefix="namespace"` into the open start tag.
    pub fn declare(&mut self, prefix: &str, namespace: &str) -> &mut Self {
        self.out.extend_from_slice(b" xmlns:");
        self.out.extend_from_slice(prefix.as_bytes());
        self.value(namespace)
    }

    /// Writes `name="value"` into the open start tag. The name may have a prefix.
    pub fn attribute(&mut self, name: &str, value: &str) -> &mut Self {
        self.out.push(b' ');
        self.out.extend_from_slice(name.as_bytes());
        self.value(value)
    }

    /// Writes a text.
    pub fn text(&mut self, text: &str) -> &mut Self {
        self.close_tag();
        push_text(self.out, text);
        self
    }

    /// Writes the end of the element `name`, which must be the innermost open one: `/>` if it has
    /// no content, otherwise `</name>`.
    pub fn end(&mut self, name: &str) -> &mut Self {
        if self.open {
            self.open = false;
            self.out.extend_from_slice(b"/>");
        } else {
            self.out.extend_from_slice(b"</");
            self.out.extend_from_slice(name.as_bytes());
            self.out.push(b'>');
        }
        self
    }

    /// Writes an element that contains only a text.
    pub fn leaf(&mut self, name: &str, text: &str) -> &mut Self {
        self.start(name).text(text).end(name)
    }

    /// Writes an element without content.
    pub fn empty(&mut self, name: &str) -> &mut Self {
        self.start(name).end(name)
    }

    /// Completes the open start tag, if there is one, and returns the buffer, so that the caller
    /// can append content.
    pub fn content(&mut self) -> &mut Vec<u8> {
        self.close_tag();
        self.out
    }

    fn value(&mut self, value: &str) -> &mut Self {
        self.out.extend_from_slice(b"=\"");
        escape(value, Escaping::Attribute, |part| self.out.extend_from_slice(part.as_bytes()));
        self.out.push(b'"');
        self
    }

    fn close_tag(&mut self) {
        if self.open {
            self.open = false;
            self.out.push(b'>');
        }
    }
}

/// Escapes a text and appends it, so that it contains no markup and no `]]>`. Carriage returns are
/// written as references, because a reader would turn them into line feeds.
#[inline]
pub fn push_text(out: &mut Vec<u8>, text: &str) {
    escape(text, Escaping::Content, |part| out.extend_from_slice(part.as_bytes()));
}

/// Escapes a text and passes it to `push` in chunks. A character that XML does not allow becomes
/// U+FFFD.
#[inline]
pub(super) fn escape(text: &str, escaping: Escaping, push: impl FnMut(&str)) {
    let special = |word: Word| {
        word.has_below(b' ')
            | word.has(b'<')
            | word.has(b'>')
            | word.has(b'&')
            | word.has(b'"')
            | word.has(0xEF)
    };
    let mut push = push;
    if characters::any(text.as_bytes(), special) {
        escape_parts(text, escaping, &mut push);
    } else {
        push(text);
    }
}

fn escape_parts(text: &str, escaping: Escaping, push: &mut dyn FnMut(&str)) {
    let mut rest = text;
    let find = |rest: &str| {
        rest.char_indices().find_map(|(at, character)| {
            replacement(character, escaping).map(|other| (at, character, other))
        })
    };
    while let Some((at, character, other)) = find(rest) {
        push(rest.get(..at).unwrap_or_default());
        push(other);
        rest = rest.get(at.saturating_add(character.len_utf8())..).unwrap_or_default();
    }
    push(rest);
}

/// Returns the replacement for a character that cannot be written literally.
fn replacement(character: char, escaping: Escaping) -> Option<&'static str> {
    match (character, escaping) {
        ('<', _) => Some("&lt;"),
        ('>', _) => Some("&gt;"),
        ('&', _) => Some("&amp;"),
        ('\r', _) => Some("&#13;"),
        ('\n', Escaping::Attribute) => Some("&#10;"),
        ('\t', Escaping::Attribute) => Some("&#9;"),
        ('"', Escaping::Attribute) => Some("&quot;"),
        (_, _) => (!characters::is_char(character)).then_some("\u{FFFD}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(value: &str) -> String {
        let mut out = Vec::new();
        push_text(&mut out, value);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn texts_are_escaped_at_every_position() {
        for (special, expected) in [
            ("<", "&lt;"),
            (">", "&gt;"),
            ("&", "&amp;"),
            ("]]>", "]]&gt;"),
            ("]]>]]>", "]]&gt;]]&gt;"),
            ("\r\n", "&#13;\n"),
            ("\t\n", "\t\n"),
            ("\"'", "\"'"),
            ("\0", "\u{FFFD}"),
            ("\u{1B}", "\u{FFFD}"),
            ("\u{FFFE}", "\u{FFFD}"),
            ("\u{FFFF}", "\u{FFFD}"),
            ("\u{FF01}é\u{1F600}", "\u{FF01}é\u{1F600}"),
        ] {
            for (before, after) in [(0, 0), (1, 1), (31, 40), (32, 32), (33, 0), (100, 3)] {
                let (before, after) = ("b".repeat(before), "a".repeat(after));
                let expected = format!("{before}{expected}{after}");
                assert_eq!(text(&format!("{before}{special}{after}")), expected);
            }
        }
    }

    #[test]
    fn elements_nest_and_attributes_are_escaped() {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out);
        writer.start("a").default_namespace("urn:a&b").declare("p", "urn:\"p\"");
        writer.attribute("p:x", "1 < 2\t\"&\"\n");
        writer.leaf("b", "<").leaf("c", "").empty("d");
        writer.start("g").content().extend_from_slice(b"<h/>");
        writer.end("g").end("a");
        let expected = "<a xmlns=\"urn:a&amp;b\" xmlns:p=\"urn:&quot;p&quot;\" \
            p:x=\"1 &lt; 2&#9;&quot;&amp;&quot;&#10;\"><b>&lt;</b><c></c><d/>\
            <g><h/></g></a>";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }
}
