//! Tests of framing (RFC 6242, 4.2 and 4.3) with valid and invalid input that is split at all
//! places.

use super::{Decoder, Encoder, Framing, FramingError};

const LIMIT: usize = 64;

/// Decodes `pushes`. Returns the messages and the error, if there is one.
fn decode(framing: Framing, pushes: &[&[u8]]) -> (Vec<String>, Option<FramingError>) {
    let mut decoder = Decoder::new(LIMIT);
    decoder.set_framing(framing);
    let mut messages = Vec::new();
    for push in pushes {
        decoder.push(push);
        loop {
            match decoder.next_message() {
                Ok(Some(message)) => messages.push(String::from_utf8(message).unwrap()),
                Ok(None) => break,
                Err(error) => {
                    assert_eq!(decoder.next_message(), Err(error), "an error is final");
                    return (messages, Some(error));
                }
            }
        }
    }
    (messages, None)
}

/// Checks that the decoder returns the same messages wherever the input is split.
#[track_caller]
fn check_splits(framing: Framing, wire: &str, expected: &[&str]) {
    let wire = wire.as_bytes();
    let bytes: Vec<&[u8]> = wire.chunks(1).collect();
    assert_eq!(decode(framing, &bytes), (own(expected), None), "byte by byte");
    for first in 0..=wire.len() {
        for second in first..=wire.len() {
            let parts = [&wire[..first], &wire[first..second], &wire[second..]];
            assert_eq!(decode(framing, &parts), (own(expected), None), "{first} {second}");
        }
    }
}

fn own(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

#[test]
fn chunked_messages_are_decoded_wherever_the_input_is_split() {
    let wire = "\n#4\n<rpc\n#18\n message-id=\"102\"\n\n#3\n/>é\n##\n\n#1\na\n##\n";
    let wire = wire.replace("#3\n/>é", "#4\n/>é");
    check_splits(Framing::Chunked, &wire, &["<rpc message-id=\"102\"\n/>é", "a"]);
}

#[test]
fn newlines_between_messages_are_tolerated() {
    let wire = "\n\n#1\na\n##\n\n\n#2\nbc\n##\n\n\r\n \n#1\nd\n##\n\n";
    check_splits(Framing::Chunked, wire, &["a", "bc", "d"]);
}

#[test]
fn the_delimiter_is_found_wherever_the_input_is_split() {
    check_splits(Framing::EndOfMessage, "a]]>]]>\n]]>b]]]>]]>]]>]]>", &["a", "\n]]>b]", ""]);
}

#[test]
fn one_byte_chunks_are_one_message() {
    let wire: String = "<rpc/>".chars().map(|c| format!("\n#1\n{c}")).collect();
    check_splits(Framing::Chunked, &(wire + "\n##\n"), &["<rpc/>"]);
}

#[test]
fn the_framing_can_change_after_the_hello_within_one_push() {
    let mut decoder = Decoder::new(LIMIT);
    decoder.push(b"<hello/>]]>]]>\n#2\nab\n##\n");
    assert_eq!(decoder.next_message(), Ok(Some(b"<hello/>".to_vec())));
    decoder.set_framing(Framing::Chunked);
    assert_eq!(decoder.next_message(), Ok(Some(b"ab".to_vec())));
    assert_eq!(decoder.next_message(), Ok(None));
}

#[test]
fn bad_chunks_are_refused() {
    for wire in [
        "\n#0\n",
        "\n#01\na\n##\n",
        "\n#4294967296\n",
        "\n#99999999999999999999999\n",
        "\n#-1\n",
        "\n#+1\n",
        "\n#a\n",
        "\n#\n",
        "\n# 1\n",
        "\n#1 \n",
        "\n#1\r\na",
        "#1\na\n##\n",
        "x\n#1\na\n##\n",
        "\n##\n",
        "\n#1\na##\n",
        "\n#1\nab\n##\n",
        "\n#1\na\n\n##\n",
        "\n#1\na\n##\r\n",
        "\n#1\na\n##x",
        "\n#1\na\n###",
        "<rpc/>]]>]]>",
    ] {
        let (_, error) = decode(Framing::Chunked, &[wire.as_bytes()]);
        assert!(matches!(error, Some(FramingError::Invalid(_))), "{wire:?}: {error:?}");
    }
}

#[test]
fn messages_before_an_error_are_returned() {
    let (messages, error) = decode(Framing::Chunked, &[b"\n#1\na\n##\n\n#0\n"]);
    assert_eq!(messages, ["a"]);
    assert!(error.is_some());
}

#[test]
fn a_message_at_the_limit_is_accepted_and_a_longer_one_is_too_big() {
    let too_big = Some(FramingError::TooBig { limit: LIMIT });
    for (bytes, expected) in [(LIMIT, None), (LIMIT + 1, too_big)] {
        let text = "x".repeat(bytes);
        let delimited = format!("{text}]]>]]>");
        assert_eq!(decode(Framing::EndOfMessage, &[delimited.as_bytes()]).1, expected);
        let one = format!("\n#{bytes}\n{text}\n##\n");
        assert_eq!(decode(Framing::Chunked, &[one.as_bytes()]).1, expected);
        let two = format!("\n#1\nx\n#{}\n{}\n##\n", bytes - 1, "x".repeat(bytes - 1));
        assert_eq!(decode(Framing::Chunked, &[two.as_bytes()]).1, expected);
    }
    // The size in the chunk header is enough for the error, even if it is the largest valid size.
    assert_eq!(decode(Framing::Chunked, &[b"\n#4294967295\n"]).1, too_big);
    // A message without an end is refused at the limit.
    assert_eq!(decode(Framing::EndOfMessage, &[&[b'x'; LIMIT + 7]]).1, too_big);
}

fn encode(framing: Framing, parts: &[&str]) -> String {
    let mut encoder = Encoder::new(framing);
    encoder.chunk_bytes_max = 16;
    let mut out = Vec::new();
    parts.iter().for_each(|part| encoder.append(part.as_bytes(), &mut out));
    encoder.end(&mut out);
    String::from_utf8(out).unwrap()
}

#[test]
fn appended_parts_become_chunks() {
    for (parts, wire) in [
        (&["<ok/>"][..], "\n#5\n<ok/>\n##\n"),
        (&["<a>", "", "</a>"], "\n#3\n<a>\n#4\n</a>\n##\n"),
        (&["0123456789abcdef0"], "\n#16\n0123456789abcdef\n#1\n0\n##\n"),
        // The character € has three bytes, and is not split.
        (&["0123456789abcd€x"], "\n#14\n0123456789abcd\n#4\n€x\n##\n"),
    ] {
        assert_eq!(encode(Framing::Chunked, parts), wire);
    }
}

#[test]
fn no_line_of_a_payload_consists_of_two_hashes() {
    for parts in [
        &["##"][..],
        &["a\n##\nb"],
        &["a\n##"],
        &["a\n", "##", "\nb"],
        &["a\n#", "#\nb"],
        &["##\n##\n##"],
        &["a ##\n### b\n## c"],
    ] {
        let wire = encode(Framing::Chunked, parts);
        let ends = wire.lines().filter(|line| *line == "##").count();
        assert_eq!(ends, 1, "{wire:?}");
        assert_eq!(decode(Framing::Chunked, &[wire.as_bytes()]), (vec![parts.concat()], None));
    }
    assert_eq!(encode(Framing::Chunked, &["a ##\n### b"]), "\n#10\na ##\n### b\n##\n");
}

#[test]
fn write_and_append_produce_the_same_bytes() {
    let usual = "x".repeat(10_000);
    let texts = [
        "x".repeat(9_999),
        usual.clone(),
        "x".repeat(99_999),
        "x".repeat(100_000),
        format!("{usual}\n##\n{usual}"),
        format!("{usual}]]>]]>{usual}"),
        format!("{usual}]]>"),
        "]]>".to_owned(),
        String::new(),
    ];
    for framing in [Framing::Chunked, Framing::EndOfMessage] {
        let (mut one, mut other) = (Encoder::new(framing), Encoder::new(framing));
        let (mut written, mut parts) = (Vec::new(), Vec::new());
        for text in &texts {
            one.write(&mut written, |out| out.extend_from_slice(text.as_bytes()));
            other.append(text.as_bytes(), &mut parts);
        }
        one.end(&mut written);
        other.end(&mut parts);
        assert!(written == parts, "{framing:?}");
    }
}

#[test]
fn the_delimiter_in_data_is_escaped_wherever_parts_end() {
    let text = "<a>]]>]]>x]]]>]]]>]]>]]></a>";
    let escaped = "<a>]]>]]&gt;x]]]>]]]>]]&gt;]]></a>]]>]]>";
    for at in 0..=text.len() {
        let (first, second) = text.split_at(at);
        assert_eq!(encode(Framing::EndOfMessage, &[first, second]), escaped, "{at}");
    }
}
