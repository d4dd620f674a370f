//! Classes of characters (XML 1.0, 2.2 and 2.3).

/// Returns whether the byte is white space (2.3).
pub(super) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r')
}

/// Eight bytes that are checked at once. A loop over single bytes would be slow, because the release
/// build optimizes for size when it links, and then makes no SIMD instructions.
#[derive(Clone, Copy)]
pub(super) struct Word(u64);

impl Word {
    #[inline]
    fn new(bytes: [u8; 8]) -> Self {
        Self(u64::from_ne_bytes(bytes))
    }

    /// Returns whether one of the bytes has this value.
    #[inline]
    pub(super) fn has(self, byte: u8) -> bool {
        Self(self.0 ^ Self::new([byte; 8]).0).has_below(1)
    }

    /// Returns whether one of the bytes is less than `limit`, which must be at most 0x80. Such a
    /// byte borrows in the subtraction, and so gets a high bit that it did not have.
    #[inline]
    pub(super) fn has_below(self, limit: u8) -> bool {
        let difference = self.0.wrapping_sub(Self::new([limit; 8]).0);
        difference & !self.0 & Self::new([0x80; 8]).0 != 0
    }
}

/// Returns whether `found` is true for any word of the bytes.
///
/// Some bytes are in two words, and a short text is padded with spaces. So `found` must be false for
/// a space.
#[inline]
pub(super) fn any(bytes: &[u8], found: impl Fn(Word) -> bool) -> bool {
    let (words, _) = bytes.as_chunks();
    words.iter().any(|word| found(Word::new(*word))) || found(last_word(bytes))
}

/// Returns the last eight bytes, or a word with all bytes of a shorter text.
#[inline]
fn last_word(bytes: &[u8]) -> Word {
    if let Some(last) = bytes.last_chunk() {
        return Word::new(*last);
    }
    if let (Some([a, b, c, d]), Some([e, f, g, h])) = (bytes.first_chunk(), bytes.last_chunk()) {
        return Word::new([*a, *b, *c, *d, *e, *f, *g, *h]);
    }

    let at = |index: usize| bytes.get(index).copied().unwrap_or(b' ');
    Word::new([at(0), at(1), at(2), b' ', b' ', b' ', b' ', b' '])
}

/// Returns whether a document may contain the character, literally or as a reference (2.2).
pub(super) fn is_char(character: char) -> bool {
    match character {
        '\t' | '\n' | '\r' => true,
        '\0'..='\u{1F}' | '\u{FFFE}' | '\u{FFFF}' => false,
        _ => true,
    }
}

/// Returns the position of the first character that is not allowed in a document.
pub(super) fn first_forbidden(text: &str) -> Option<usize> {
    let suspicious = |byte: &u8| matches!(byte, ..b'\t' | 0x0B | 0x0C | 0x0E..b' ' | 0xEF);
    let (words, rest) = text.as_bytes().as_chunks();
    let unusual = words.iter().filter(|word| !is_printable_ascii(**word));
    if !unusual.flatten().chain(rest).any(suspicious) {
        return None;
    }
    text.char_indices().find(|(_, character)| !is_char(*character)).map(|(at, _)| at)
}

/// Returns whether all bytes are from 0x20 to 0x7F. A lower one borrows in the subtraction, and so gets its high bit.
fn is_printable_ascii(bytes: [u8; 8]) -> bool {
    let word = u64::from_ne_bytes(bytes);
    (word | word.wrapping_sub(0x2020_2020_2020_2020)) & 0x8080_8080_8080_8080 == 0
}

/// Returns whether the text is a name without a colon (Namespaces in XML, 3).
pub(super) fn is_ncname(name: &str) -> bool {
    if let [first, rest @ ..] = name.as_bytes()
        && (first.is_ascii_alphabetic() || *first == b'_')
        && rest.iter().all(|byte| is_ascii_in_name(*byte))
    {
        return true;
    }
    let mut characters = name.chars();
    characters.next().is_some_and(starts_name) && characters.all(is_in_name)
}

/// Returns whether the byte is an ASCII character that is allowed in names, apart from the colon.
pub(super) fn is_ascii_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_')
}

/// `NameStartChar` (2.3) without the colon.
fn starts_name(character: char) -> bool {
    matches!(character,
        'A'..='Z' | 'a'..='z' | '_' | '\u{C0}'..='\u{D6}' | '\u{D8}'..='\u{F6}'
        | '\u{F8}'..='\u{2FF}' | '\u{370}'..='\u{37D}' | '\u{37F}'..='\u{1FFF}'
        | '\u{200C}'..='\u{200D}' | '\u{2070}'..='\u{218F}' | '\u{2C00}'..='\u{2FEF}'
        | '\u{3001}'..='\u{D7FF}' | '\u{F900}'..='\u{FDCF}' | '\u{FDF0}'..='\u{FFFD}'
        | '\u{10000}'..='\u{EFFFF}')
}

/// `NameChar` (2.3) without the colon.
pub(super) fn is_in_name(character: char) -> bool {
    starts_name(character)
        || matches!(character,
            '0'..='9' | '-' | '.' | '\u{B7}' | '\u{300}'..='\u{36F}' | '\u{203F}'..='\u{2040}')
}

/// Returns the character for a reference `&name;`: one of the five predefined entities, or a
/// character by its number (4.1, 4.6).
pub(super) fn reference(name: &str) -> Option<char> {
    let code = match name {
        "lt" => return Some('<'),
        "gt" => return Some('>'),
        "amp" => return Some('&'),
        "apos" => return Some('\''),
        "quot" => return Some('"'),
        _ => name.strip_prefix('#')?,
    };
    let number = match code.strip_prefix('x') {
        Some(hexadecimal) if hexadecimal.bytes().all(|digit| digit.is_ascii_hexdigit()) => {
            u32::from_str_radix(hexadecimal, 16).ok()?
        }
        None if code.bytes().all(|digit| digit.is_ascii_digit()) => code.parse().ok()?,
        Some(_) | None => return None,
    };
    char::from_u32(number).filter(|character| is_char(*character))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_find_exactly_the_wanted_bytes_at_every_position() {
        let wanted = |word: Word| word.has_below(b' ') | word.has(b'<') | word.has(0xEF);
        assert!(!any(b"", wanted));

        for filler in [b' ', b'=', 0x80, 0xEE, 0xFF] {
            for length in 1..=17 {
                for (at, byte) in (0..length).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
                    let mut bytes = vec![filler; length];
                    bytes[at] = byte;

                    let expected = matches!(byte, ..b' ' | b'<' | 0xEF);
                    assert_eq!(any(&bytes, wanted), expected, "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn names_follow_the_xml_recommendation() {
        for name in ["a", "_", "if-name", "a.b", "A1", "größe", "名前", "\u{10000}x", "a\u{B7}"]
        {
            assert!(is_ncname(name), "{name}");
        }
        for name in ["", "1a", "-a", ".a", "a:b", "a b", "a/", "\u{B7}a", "é\u{D7}", "a\u{2028}"] {
            assert!(!is_ncname(name), "{name}");
        }
    }

    #[test]
    fn only_predefined_entities_and_allowed_numbers_are_references() {
        for (name, expected) in [
            ("lt", Some('<')),
            ("quot", Some('"')),
            ("#65", Some('A')),
            ("#x1F600", Some('\u{1F600}')),
            ("#13", Some('\r')),
            ("#0", None),
            ("#x1F", None),
            ("#xD800", None),
            ("#xFFFF", None),
            ("#x110000", None),
            ("#99999999999999", None),
            ("#+65", None),
            ("#x+41", None),
            ("#X41", None),
            ("#", None),
            ("#x", None),
            ("nbsp", None),
            ("", None),
        ] {
            assert_eq!(reference(name), expected, "{name}");
        }
    }

    #[test]
    fn forbidden_characters_are_found_at_every_position() {
        for padding in [0, 1, 31, 32, 33, 100] {
            let clean = "x".repeat(padding) + "\t\r\n\u{7F}\u{FFFD}\u{FF01}";
            assert_eq!(first_forbidden(&clean), None);
            for bad in ["\0", "\u{8}", "\u{1F}", "\u{FFFE}", "\u{FFFF}"] {
                let text = clean.clone() + bad + "tail";
                assert_eq!(first_forbidden(&text), Some(clean.len()), "{bad:?} {padding}");
            }
        }
    }
}
