//! Decodes a script while it arrives. It is UTF-8, unless a byte order mark says otherwise.

use encoding_rs::{Decoder, DecoderResult, UTF_8};
use std::collections::VecDeque;

/// Stands for an invalid byte. No UTF-8 has it, so the line with it is refused in its turn.
const INVALID: u8 = 0xff;

/// The state between two chunks of a script.
pub(super) struct ScriptDecoder(Decoder);

impl ScriptDecoder {
    pub(super) fn new() -> Self {
        Self(UTF_8.new_decoder())
    }

    /// Appends the UTF-8 of the next bytes to `output`. No call may follow one with `is_last`.
    pub(super) fn decode(&mut self, mut bytes: &[u8], is_last: bool, output: &mut VecDeque<u8>) {
        let mut buffer = [0; 1 << 10];
        loop {
            let (result, read, written) =
                self.0.decode_to_utf8_without_replacement(bytes, &mut buffer, is_last);
            bytes = bytes.get(read..).unwrap_or_default();
            output.extend(buffer.iter().take(written));

            match result {
                DecoderResult::InputEmpty => return,
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(length, _) => {
                    output.extend(std::iter::repeat_n(INVALID, length.into()));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{ScriptDecoder, VecDeque};

    /// Decodes a script that arrives byte by byte.
    #[track_caller]
    fn check(script: &[u8], expected: &[u8]) {
        let (mut decoder, mut output) = (ScriptDecoder::new(), VecDeque::new());
        for byte in script {
            decoder.decode(&[*byte], false, &mut output);
        }
        decoder.decode(&[], true, &mut output);
        assert_eq!(output, expected);
    }

    #[test]
    fn only_a_byte_order_mark_changes_the_encoding() {
        check("\u{feff}ü\n".as_bytes(), "ü\n".as_bytes());
        check(b"\xff\xfe\xfc\0\n\0", "ü\n".as_bytes());
        check(b"B\xfcro\n\xc3", b"B\xffro\n\xff");
    }
}
