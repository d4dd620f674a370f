//! Decodes the text files of users, in whatever encoding their tools have saved them.

use std::borrow::Cow;
use std::cmp::Ordering;

/// The reason why the bytes of a file are no text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct NotText {
    pub(crate) line: usize,
    reason: &'static str,
}

/// The first line of a file that the agent has encrypted.
pub const ENCRYPTED_LINE: &[u8] = b"Encrypted by Quorate: see `quorate decrypt`\n";

/// The characters that Windows-1252 has in the place of the control characters of Latin-1.
const WINDOWS: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// Returns the text of a file, without a byte order mark. The file is UTF-8 or UTF-16. Bytes that
/// are not valid UTF-8 count as Latin-1, with the additions of Windows.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    if bytes.starts_with(ENCRYPTED_LINE) {
        let reason = "the file is encrypted; `quorate decrypt FILE` prints its content";
        return Err(NotText { line: 1, reason });
    }

    let text = match bytes {
        [0xff, 0xfe, rest @ ..] | rest @ [1..=255, 0, ..] => {
            utf16(rest, u16::from_le_bytes)?.into()
        }
        [0xfe, 0xff, rest @ ..] | rest @ [0, 1..=255, ..] => {
            utf16(rest, u16::from_be_bytes)?.into()
        }
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => utf8_or_latin1(rest),
    };
    match text.find('\0') {
        Some(at) => Err(NotText {
            line: line_at(&text, at),
            reason: "a zero byte is not text; save the file as UTF-8",
        }),
        None => Ok(text),
    }
}

/// Returns whether `decode` takes a file that begins with these two bytes for UTF-16.
pub fn is_utf16(beginning: &[u8]) -> bool {
    matches!(beginning, [0xff, 0xfe] | [0xfe, 0xff] | [1..=255, 0] | [0, 1..=255])
}

/// Compares texts as people sort them: `Ethernet2` comes before `Ethernet10`.
pub(crate) fn natural_order(one: &str, other: &str) -> Ordering {
    fn pieces(text: &str) -> impl Iterator<Item = (bool, usize, &[u8])> {
        let runs = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
        runs.map(|run| {
            if !run.first().is_some_and(u8::is_ascii_digit) {
                return (true, 0, run);
            }
            // Without its leading zeros, a longer number is a larger one.
            let zeros = run.iter().take_while(|digit| **digit == b'0').count();
            let digits = run.get(zeros..).unwrap_or_default();
            (false, digits.len(), digits)
        })
    }

    pieces(one).cmp(pieces(other)).then_with(|| one.cmp(other))
}

/// Returns the number of the line that contains the byte `offset`. The first line is 1.
pub fn line_at(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

/// Reads bytes as UTF-8 where they are valid, and otherwise as Latin-1.
pub fn utf8_or_latin1(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = str::from_utf8(bytes) {
        return text.into();
    }
    let latin1 = |byte: &u8| {
        let added = byte.checked_sub(0x80).and_then(|at| WINDOWS.chars().nth(at.into()));
        added.unwrap_or(char::from(*byte))
    };
    let chunks = bytes.utf8_chunks();
    chunks
        .flat_map(|chunk| chunk.valid().chars().chain(chunk.invalid().iter().map(latin1)))
        .collect()
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let (pairs, rest) = bytes.as_chunks();
    let broken = |text: &str| NotText {
        line: line_at(text, text.len()),
        reason: "this is not valid UTF-16; save the file as UTF-8",
    };
    let mut text = String::with_capacity(pairs.len());
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        text.push(character.ok().ok_or_else(|| broken(&text))?);
    }
    if rest.is_empty() { Ok(text) } else { Err(broken(&text)) }
}

#[cfg(test)]
mod tests {
    #[track_caller]
    fn check(bytes: &[u8], expected: Result<&str, usize>) {
        assert_eq!(super::decode(bytes).as_deref().map_err(|error| error.line), expected);
    }

    #[test]
    fn every_encoding_gives_the_same_text() {
        let text = "a “ü”\n€";
        for marked in [text.to_owned(), format!("\u{feff}{text}")] {
            check(marked.as_bytes(), Ok(text));
            for order in [u16::to_le_bytes, u16::to_be_bytes] {
                check(&marked.encode_utf16().flat_map(order).collect::<Vec<_>>(), Ok(text));
            }
        }
        check(b"a \x93\xfc\x94\n\x80", Ok(text));
        check(b"a \x93\xc3\xbc\x94\n\x80", Ok(text));
    }

    #[test]
    fn other_bytes_are_refused_with_their_line() {
        check(b"ab\ncd\0", Err(2));
        check(b"\xff\xfea\0\n\0b", Err(2));
        check(b"\xff\xfe\0\xd8a\0", Err(1));
    }
}
