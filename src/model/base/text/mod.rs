//! Turns bytes into text, and compares texts. No encoding is ever guessed.

pub mod encoding;
pub mod screen;
pub mod table;

use encoding_rs::{Encoding, UTF_8};
use std::borrow::Cow;
use std::cmp::Ordering;

/// The reason why bytes are no text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct TextError {
    pub(crate) line: usize,
    pub reason: Cow<'static, str>,
}

/// The first line of a file that the agent has encrypted.
pub const ENCRYPTED_LINE: &[u8] = b"Encrypted by Quorate: see `quorate decrypt`\n";

/// The reason for a line with a carriage return inside. A comment would hide all that follows it.
pub const LONE_RETURN: &str = "a carriage return alone ends no line; save the file with LF or CRLF";

/// A text in which invalid bytes may have been replaced by U+FFFD.
pub struct LossyText<'a> {
    pub text: Cow<'a, str>,
    /// The line of the first such byte.
    pub stray_line: Option<usize>,
}

/// Returns the text of a file or a script. It is UTF-8, unless a byte order mark says otherwise.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    decode_as(UTF_8, bytes)
}

/// Returns whether a text has only ASCII characters, and no control character.
pub fn is_printable_ascii(text: &str) -> bool {
    // Without an early exit, the compiler checks many bytes at once.
    text.bytes().fold(true, |is_printable, byte| is_printable & matches!(byte, b' '..=b'~'))
}

/// Returns the text of a file that has declared its encoding.
pub(crate) fn decode_as<'a>(
    encoding: &'static Encoding,
    bytes: &'a [u8],
) -> Result<Cow<'a, str>, TextError> {
    let (text, used, has_errors) = encoding.decode(bytes);
    let LossyText { text, stray_line } = checked(bytes, text, has_errors)?;
    let Some(line) = stray_line else { return Ok(text) };

    let reason = format!("this is not valid {}; save the file as UTF-8", used.name());
    Err(TextError { line, reason: reason.into() })
}

/// Decodes a kind of file in whose comments invalid bytes are common, and replaces them.
pub fn decode_lossy(bytes: &[u8]) -> Result<LossyText<'_>, TextError> {
    let (text, _, has_errors) = UTF_8.decode(bytes);
    checked(bytes, text, has_errors)
}

/// Returns the text of a request, which must be UTF-8 (RFC 6241, 3; RFC 8040, 5.2).
pub fn decode_request(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let (text, has_errors) = UTF_8.decode_with_bom_removal(bytes);
    match checked(bytes, text, has_errors)? {
        LossyText { text, stray_line: None } => Ok(text),
        LossyText { stray_line: Some(line), .. } => Err(TextError {
            line,
            reason: "this is not valid UTF-8; save or send it as UTF-8".into(),
        }),
    }
}

fn checked<'a>(
    bytes: &[u8],
    text: Cow<'a, str>,
    has_errors: bool,
) -> Result<LossyText<'a>, TextError> {
    if bytes.starts_with(ENCRYPTED_LINE) {
        let reason = "the file is encrypted; `quorate decrypt FILE` prints its content".into();
        return Err(TextError { line: 1, reason });
    }
    if let Some(at) = text.find('\0') {
        let reason = "a zero byte is not text; save the file as UTF-8".into();
        return Err(TextError { line: line_at(&text, at), reason });
    }

    let stray = has_errors.then(|| text.find(char::REPLACEMENT_CHARACTER)).flatten();
    Ok(LossyText { stray_line: stray.map(|at| line_at(&text, at)), text })
}

/// Compares texts as people sort them: `Ethernet2` comes before `Ethernet10`.
pub(crate) fn natural_order(one: &str, other: &str) -> Ordering {
    fn sort_key(text: &str) -> impl Iterator<Item = (bool, usize, &[u8])> {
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

    sort_key(one).cmp(sort_key(other)).then_with(|| one.cmp(other))
}

/// Returns the number of the line that contains the byte `offset`. The first line is 1.
pub fn line_at(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::{decode, decode_lossy, decode_request};

    #[track_caller]
    fn check(bytes: &[u8], expected: Result<&str, usize>) {
        assert_eq!(decode(bytes).as_deref().map_err(|error| error.line), expected);
    }

    #[test]
    fn a_byte_order_mark_names_the_encoding_of_a_file() {
        let text = "a “ü”\n€";
        let marked = format!("\u{feff}{text}");
        check(text.as_bytes(), Ok(text));
        check(marked.as_bytes(), Ok(text));
        assert_eq!(decode_request(marked.as_bytes()).as_deref(), Ok(text));

        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let wide = Vec::from_iter(marked.encode_utf16().flat_map(order));
            check(&wide, Ok(text));
            assert!(decode_request(&wide).is_err());
        }
    }

    #[test]
    fn other_bytes_are_refused_with_their_line() {
        check(b"a\n\xcc\xee\xf1\xea\xe2\xe0", Err(2));
        check(b"ab\ncd\0", Err(2));
        check(b"a\0b\0", Err(1));
        check(b"\xff\xfea\0\n\0b", Err(2));
        check(b"\xff\xfe\0\xd8a\0", Err(1));
    }

    #[test]
    fn stray_bytes_can_be_replaced() {
        let mended = decode_lossy(b"a\n# \xfc").unwrap();
        assert_eq!((&*mended.text, mended.stray_line), ("a\n# \u{fffd}", Some(2)));
        assert_eq!(decode_lossy("\u{fffd}".as_bytes()).unwrap().stray_line, None);
    }
}
