//! The form in which the texts of others stand in header fields and trailers.

use crate::limits::WARNING_FIELD_BYTES_MAX;
use percent_encoding::{CONTROLS, utf8_percent_encode};

const ELLIPSIS: &str = "...";

/// Returns a text in which the characters that a field cannot have are percent-encoded.
pub(super) fn encoded(text: &str) -> String {
    utf8_percent_encode(text, CONTROLS).to_string()
}

/// Percent-encodes and shortens a warning. Clients and proxies refuse a reply with long fields, so
/// a request that has succeeded would look failed.
pub(super) fn encoded_warning(text: &str) -> String {
    let whole = encoded(text);
    if whole.len() <= WARNING_FIELD_BYTES_MAX {
        return whole;
    }

    let mut short = String::new();
    for character in text.chars() {
        let next = encoded(character.encode_utf8(&mut [0; 4]));
        if short.len() + next.len() + ELLIPSIS.len() > WARNING_FIELD_BYTES_MAX {
            break;
        }
        short += &next;
    }
    short + ELLIPSIS
}

#[cfg(test)]
mod tests {
    use super::{WARNING_FIELD_BYTES_MAX, encoded_warning};
    use percent_encoding::percent_decode_str;

    #[test]
    fn a_long_warning_ends_behind_a_whole_character() {
        let fitting = "a".repeat(WARNING_FIELD_BYTES_MAX);
        assert_eq!(encoded_warning(&fitting), fitting);

        let short = encoded_warning(&"失敗".repeat(500));
        assert!(short.len() <= WARNING_FIELD_BYTES_MAX);
        assert!(percent_decode_str(&short).decode_utf8().unwrap().ends_with("失..."));
    }
}
