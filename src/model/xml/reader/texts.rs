//! Character data: joins adjacent texts, normalizes line ends, and resolves references (XML 1.0,
//! 2.4, 2.7, 2.11, 4.1).

use super::{Reader, XmlError};
use crate::xml::characters;

impl<'a> Reader<'a> {
    /// Returns whether the text is complete, because an element starts or ends here, or the
    /// document ends.
    pub(super) fn text_ends(&self) -> bool {
        match self.source.as_bytes().get(self.at..) {
            Some([b'<', b'!' | b'?', ..]) => false,
            Some([b'<', ..] | []) | None => true,
            Some([..]) => false,
        }
    }

    /// Adds the character data that was read last. Returns whether it was not empty.
    pub(super) fn add_text(&mut self, from: usize, pending: bool) -> Result<bool, XmlError> {
        let chunk = self.markup(from, 0, 0);
        let special = |word: characters::Word| word.has(b'>') | word.has(b'\r');
        let special = characters::any(chunk.as_bytes(), special);
        if self.depth > 0 && !special {
            return Ok(self.add_chunk(chunk, pending));
        }
        if chunk.contains("]]>") {
            return Err(self.malformed_at(from, "a text contains ]]>"));
        }
        if self.depth == 0 {
            return if crate::xml::is_white_space(chunk) {
                Ok(false)
            } else {
                Err(self.malformed_at(from, "there is text outside the root element"))
            };
        }
        Ok(self.add_lines(chunk, pending))
    }

    /// Adds the CDATA section that was read last. Returns whether it was not empty.
    pub(super) fn add_section(&mut self, from: usize, pending: bool) -> Result<bool, XmlError> {
        if self.depth == 0 {
            return Err(self.malformed_at(from, "there is text outside the root element"));
        }
        let chunk = self.markup(from, "<![CDATA[".len(), "]]>".len());
        Ok(self.add_lines(chunk, pending))
    }

    pub(super) fn add_reference(&mut self, from: usize, pending: bool) -> Result<(), XmlError> {
        let name = self.markup(from, 1, 1);
        let Some(character) = characters::reference(name) else {
            return Err(self.malformed_at(from, "a reference to an unknown entity"));
        };
        if self.depth == 0 {
            return Err(self.malformed_at(from, "there is text outside the root element"));
        }
        self.join(pending).push(character);
        Ok(())
    }

    /// Adds a text without carriage returns. Returns whether it was not empty.
    fn add_chunk(&mut self, chunk: &'a str, pending: bool) -> bool {
        if pending {
            self.join(pending).push_str(chunk);
        } else {
            self.text = chunk;
            self.joined = None;
        }
        !chunk.is_empty()
    }

    /// Adds a text and normalizes its line ends (XML 1.0, 2.11). Returns whether it was not empty.
    fn add_lines(&mut self, chunk: &'a str, pending: bool) -> bool {
        if !chunk.contains('\r') {
            return self.add_chunk(chunk, pending);
        }
        let joined = self.join(pending);
        let mut parts = chunk.split('\r');
        joined.push_str(parts.next().unwrap_or_default());
        for part in parts {
            joined.push('\n');
            joined.push_str(part.strip_prefix('\n').unwrap_or(part));
        }
        true
    }

    /// Returns the joined text, which begins with the text so far if one is `pending`.
    fn join(&mut self, pending: bool) -> &mut String {
        if !pending {
            self.text = "";
            self.joined = None;
        }
        let text = self.text;
        self.joined.get_or_insert_with(|| text.to_owned())
    }
}
