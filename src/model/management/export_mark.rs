//! The line with which an export names the member whose node-local data it contains. It is a comment,
//! or metadata in JSON (RFC 7952), so that readers of files ignore it.

use serde_json::json;

const PHRASE: &str = "with the node-local data of member ";
const ANNOTATION: &str = "\"quorate-cluster:member\"";

/// The number of lines at the beginning of a text among which the mark counts.
const HEAD_LINES: usize = 10;

/// The same in bytes, for the message of a request.
const HEAD_BYTES: usize = 2048;

/// Returns the mark for commands and for text with braces.
pub fn text_mark(member: &str) -> String {
    format!("# {PHRASE}{}", json!(member))
}

/// Returns the mark for XML.
pub fn xml_mark(member: &str) -> String {
    // A comment must not contain two hyphens in a row.
    format!("<!-- {PHRASE}{} -->", json!(member).to_string().replace("--", "-\\u002d"))
}

/// Returns the first member of the outermost JSON object.
pub fn json_mark(member: &str) -> String {
    format!("\"@\": {{{ANNOTATION}: {}}}", json!(member))
}

/// Returns the member that a text names, also after another tool has indented it anew.
pub fn marked_member(text: &str) -> Option<String> {
    let is_json = text.trim_start().starts_with('{');
    let is_xml = text.trim_start().starts_with('<');

    let rest = text.lines().take(HEAD_LINES).find_map(|line| {
        if is_json {
            line.split_once(ANNOTATION)?.1.trim_start().strip_prefix(':')
        } else if is_xml {
            line.split("<!-- ").skip(1).find_map(|comment| comment.strip_prefix(PHRASE))
        } else {
            line.trim_start().strip_prefix("# ")?.strip_prefix(PHRASE)
        }
    })?;
    serde_json::Deserializer::from_str(rest).into_iter().next()?.ok()
}

/// Does the same for a request that contains an export.
pub fn marked_in_request(message: &[u8]) -> Option<String> {
    let head = message.get(..HEAD_BYTES).unwrap_or(message);
    // Few requests have a mark, and each edit comes here.
    memchr::memchr2(b'!', b'@', head)?;
    marked_member(&String::from_utf8_lossy(head))
}

#[cfg(test)]
mod tests {
    use super::{json_mark, marked_member, text_mark, xml_mark};

    #[test]
    fn every_name_is_read_back_from_every_format() {
        for name in ["n1", "a---b-", "rack \"7\" -->"] {
            let texts = [
                format!("# quorate export\r\n{}\r\nset a b", text_mark(name)),
                format!("<config>{}<a/></config>", xml_mark(name)),
                format!("{{{}, \"m:a\": 1}}", json_mark(name)),
            ];
            for text in texts {
                assert_eq!(marked_member(&text).as_deref(), Some(name), "{text}");
            }
            assert_eq!(xml_mark(name).matches("--").count(), 2);
        }
    }

    #[test]
    fn a_value_is_no_mark() {
        assert_eq!(marked_member(&format!("set motd '{}'", text_mark("n1"))), None);
        let json = serde_json::json!({ "m:motd": json_mark("n1") });
        assert_eq!(marked_member(&json.to_string()), None);
    }
}
