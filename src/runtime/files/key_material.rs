//! Derives the storage key and the secret of the seeds from their files.
//!
//! **This is a stored format.** Another result would make encrypted data unreadable, or split a cluster.
//! So it keeps its own way to read text, which nothing else may use.

use encoding_rs::{Encoding, UTF_16BE, UTF_16LE, WINDOWS_1252};
use quorate_model::base::text::ENCRYPTED_LINE;

/// Returns the secret in a key file. The encoding and the white space of a text do not count, so that an
/// editor cannot change the key. In a binary file, all bytes count.
pub(in crate::runtime) fn storage_secret(bytes: Vec<u8>) -> Vec<u8> {
    match decode_text(&bytes) {
        Some(text) if text.is_ascii() => text.split_whitespace().flat_map(str::bytes).collect(),
        Some(_) | None => bytes,
    }
}

/// Returns the secret in a `secret-file`, or `None` if the file is not text.
pub(crate) fn seed_secret(bytes: &[u8]) -> Option<String> {
    Some(decode_text(bytes)?.split_whitespace().collect())
}

fn decode_text(bytes: &[u8]) -> Option<String> {
    let wide = |encoding: &'static Encoding, bytes| {
        encoding.decode_without_bom_handling_and_without_replacement(bytes).map(String::from)
    };
    let text = match bytes {
        _ if bytes.starts_with(ENCRYPTED_LINE) => return None,
        [0xff, 0xfe, rest @ ..] | rest @ [1..=255, 0, ..] => wide(UTF_16LE, rest)?,
        [0xfe, 0xff, rest @ ..] | rest @ [0, 1..=255, ..] => wide(UTF_16BE, rest)?,
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => {
            let mut text = String::new();
            for chunk in rest.utf8_chunks() {
                text += chunk.valid();
                text += &WINDOWS_1252.decode_without_bom_handling(chunk.invalid()).0;
            }
            text
        }
    };
    (!text.contains('\0')).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::{seed_secret, storage_secret};

    /// Checks a file against the two secrets that release 0.1.8 takes from it.
    #[track_caller]
    fn check(file: &[u8], storage: Option<&[u8]>, seeds: Option<&str>) {
        assert_eq!(storage_secret(file.to_vec()), storage.unwrap_or(file));
        assert_eq!(seed_secret(file).as_deref(), seeds);
    }

    #[test]
    fn ascii_gives_the_same_secret_in_each_encoding() {
        for file in [
            &b"a b\r\n"[..],
            b"\xef\xbb\xbfab",
            b"\xff\xfea\0b\0\n\0",
            b"\xfe\xff\0a\0b",
            b"a\0b\0",
            b"\0a\0b",
        ] {
            check(file, Some(b"ab"), Some("ab"));
        }
    }

    #[test]
    fn other_text_is_a_binary_storage_key_and_windows_1252_for_seeds() {
        check("ü €\n".as_bytes(), None, Some("ü€"));
        check(b"\xfc\xa0\x80\x81\xc3\xbc\xe2\x82", None, Some("ü€\u{81}üâ‚"));
        check(b"\xff\xfe\xfc\0", None, Some("ü"));
    }

    #[test]
    fn a_binary_file_is_no_secret_for_seeds() {
        for file in [&b"ab\0"[..], b"a\0b", b"\xff\xfe\0\xd8a\0", b"\0\0ab"] {
            check(file, None, None);
        }
    }
}
