//! Mends files that are not well-formed, but have only one meaning. libyang reads them, so users of
//! sysrepo have such files. The positions and lines of all other text stay as they are.

use std::borrow::Cow;

/// Returns JSON without the commas before a closing brace or bracket.
pub(super) fn without_last_commas(json: &str) -> Cow<'_, str> {
    let mut mended = Cow::Borrowed(json);
    let (mut is_in_string, mut is_escaped) = (false, false);
    let (mut previous, mut comma) = (b' ', None);
    for (at, byte) in json.bytes().enumerate() {
        if is_in_string {
            is_in_string = is_escaped || byte != b'"';
            is_escaped = !is_escaped && byte == b'\\';
            continue;
        }
        if byte.is_ascii_whitespace() {
            continue;
        }

        if let (b'}' | b']', Some(comma)) = (byte, comma) {
            mended.to_mut().replace_range(comma..=comma, " ");
        }
        comma = (byte == b',' && !matches!(previous, b'{' | b'[')).then_some(at);
        is_in_string = byte == b'"';
        previous = byte;
    }
    mended
}

#[cfg(test)]
mod tests {
    use super::without_last_commas;

    #[test]
    fn only_commas_after_a_last_value_go() {
        assert_eq!(without_last_commas("{\"a\":[1,\n],}"), "{\"a\":[1 \n] }");
        for unchanged in [r#"{"a":",}","b":"\",]"}"#, "[,]", r#"{"a":"\\","b":1}"#] {
            assert_eq!(without_last_commas(unchanged), unchanged);
        }
    }
}
