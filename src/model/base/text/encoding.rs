//! Decodes a file with configuration or other data, in the encoding that its XML declares.

use super::{TextError, decode, decode_as};
use encoding_rs::Encoding;
use std::borrow::Cow;

/// The bytes in which the declaration must end. Comments can stand before it.
const HEAD_BYTES: usize = 16 << 10;

/// Returns the text of a file. A byte order mark counts more than a declaration.
///
/// # Errors
/// The bytes are not valid in that encoding, or it is unknown.
pub fn decode_file(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let head = String::from_utf8_lossy(bytes.get(..HEAD_BYTES).unwrap_or(bytes));
    let Some(label) = declared_encoding(&head) else { return decode(bytes) };

    match Encoding::for_label_no_replacement(label.as_bytes()) {
        // Python's ElementTree declares this, and people then edit the file.
        Some(_) if label.to_ascii_lowercase().ends_with("ascii") => decode(bytes),
        // This turns UTF-16 into UTF-8, because a declaration that could be read is not in UTF-16.
        Some(encoding) => decode_as(encoding.output_encoding(), bytes),
        None if bytes.is_ascii() => decode(bytes),
        None => {
            let reason = format!("the encoding {label:?} is not known; save the file as UTF-8");
            Err(TextError { line: 1, reason: reason.into() })
        }
    }
}

fn declared_encoding(xml: &str) -> Option<&str> {
    let (declaration, _) = at_declaration(xml)?.0.split_once("?>")?;
    declaration.split_once("encoding")?.1.split(['"', '\'']).nth(1)
}

/// Returns XML from its declaration on, if only comments come before that, and the text before it.
pub(crate) fn at_declaration(xml: &str) -> Option<(&str, &str)> {
    let mut rest = xml.trim_start();
    while let Some(comment) = rest.strip_prefix("<!--") {
        rest = comment.split_once("-->")?.1.trim_start();
    }
    rest.starts_with("<?xml").then_some((rest, xml.strip_suffix(rest)?))
}

#[cfg(test)]
mod tests {
    use super::at_declaration;

    #[track_caller]
    fn check(label: &str, content: &[u8], expected: Result<&str, &str>) {
        let declaration = format!("<?xml version='1.0' encoding='{label}'?>\n");
        let file = [declaration.as_bytes(), content].concat();
        match (super::decode_file(&file), expected) {
            (Ok(text), Ok(expected)) => assert_eq!(text, declaration + expected),
            (Err(error), Err(expected)) => assert!(error.to_string().contains(expected), "{error}"),
            (other, _) => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_declared_encoding_counts() {
        check("windows-1251", b"\xcc\xee\xf1\xea\xe2\xe0", Ok("Москва"));
        check("ISO-8859-1", b"B\xfcro", Ok("Büro"));
        check("Shift_JIS", b"\x93\x8c\x8b\x9e", Ok("東京"));
        check("UTF-8", b"B\xfcro", Err("line 2: this is not valid UTF-8"));
        check("unknown", b"B\xfcro", Err("is not known"));
    }

    #[test]
    fn ascii_and_utf_16_without_a_mark_mean_utf_8() {
        for label in ["us-ascii", "UTF-16"] {
            check(label, "Büro".as_bytes(), Ok("Büro"));
            check(label, b"B\xfcro", Err("save the file as UTF-8"));
        }
    }

    #[test]
    fn only_comments_may_precede_the_declaration() {
        assert_eq!(at_declaration("<!-- a -->\n<?xml?>"), Some(("<?xml?>", "<!-- a -->\n")));
        assert_eq!(at_declaration("<a/><?xml?>"), None);
        assert_eq!(at_declaration("<!-- <?xml?>"), None);
    }
}
